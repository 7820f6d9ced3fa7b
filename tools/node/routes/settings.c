/* /api/v1/settings: the node as the courier of the cluster's settings. It judges no package: root does. */
#include <stdio.h>
#include <string.h>

#include "routes.h"

enum { TAKE_MS = 3 * 60 * 1000 }; /* the follower may set up timers and backups first */

static void on_read(cx_bytes text, const cx_err *err, void *call)
{
    if (err != NULL)
        node_answer_error(call, err);
    else
        node_answer_bytes(call, 200, "application/json", text);
}

static void on_taken(json_t *answer, const cx_err *err, void *arg)
{
    node_call *call = arg;

    node_settings_look(call->node->settings);
    snprintf(call->id, sizeof call->id, "%s", cx_json_text_or_empty(answer, "id"));
    if (answer == NULL)
        node_answer_error(call, err);
    else
        node_answer_changed(call, json_is_true(json_object_get(answer, "changed")), 200,
                            json_incref(answer));
}

void node_get_settings(node_call *call)
{
    const char *history = cx_exchange_query(call->exchange, "history");
    bool has_history =
        history != NULL && (strcmp(history, "1") == 0 || strcmp(history, "true") == 0);

    node_settings_read(call->node->settings,
                       has_history ? NODE_SETTINGS_HISTORY : NODE_SETTINGS_STATUS, NULL,
                       call->who_text, on_read, call);
}

void node_get_settings_version(node_call *call)
{
    bool reads_secrets = call->who.kind == CX_IDENTITY_NODE || call->who.is_owner;

    node_settings_read(call->node->settings,
                       reads_secrets ? NODE_SETTINGS_PACKAGE : NODE_SETTINGS_PUBLIC_PACKAGE,
                       call->id, call->who_text, on_read, call);
}

/* The body is not parsed here: megabytes of JSON would hold up the loop. */
void node_put_settings(node_call *call)
{
    cx_bytes body = cx_exchange_body(call->exchange);
    CX_AUTO(cx_buffer_free) cx_buffer request = {0};
    cx_err err;

    if (call->dry_run) {
        cx_fail(&err, CX_INVALID, "dry_run: a node can't try out settings");
        node_answer_error(call, &err);
        return;
    }
    cx_buffer_add_text(&request, "{\"op\":\"take\",\"package\":");
    cx_buffer_add(&request, body.data, body.size);
    cx_buffer_add_text(&request, "}");
    for (uint8_t *at = request.data, *end = at + request.size;
         (at = memchr(at, '\n', (size_t)(end - at))) != NULL;)
        *at = '\r'; /* the same to JSON, and no end of the request's line */
    node_relay_ask(call->node->relay, (const char *)request.data, TAKE_MS, on_taken, call);
}
