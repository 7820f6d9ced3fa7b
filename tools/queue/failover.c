/* Goes on through other nodes while the configured one restarts or is away. */
#include <string.h>

#include "api/entry.h"
#include "base/time.h"
#include "config/sender.h"
#include "config/workstation.h"
#include "queue.h"

enum { MEMBERS_MS = 2000, TRY_MS = 5000 };

static bool is_outage(const cx_err *err)
{
    return err->code == CX_UNAVAILABLE || err->code == CX_DRAINING || err->code == CX_TIMEOUT ||
           err->code == CX_IO || err->code == CX_PROTOCOL;
}

/* New reference; NULL: no node is known. */
static json_t *list_nodes(const cx_api_scope *scope)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;

    if (cx_config_is_sender(scope->config))
        return cx_sender_read_nodes(scope->config->path);
    if (!cx_config_is_workstation(scope->config))
        return cx_api_local_members(scope->config);
    return cx_api_cluster(scope->api, MEMBERS_MS, &cluster, &(cx_err){0})
               ? json_incref(json_object_get(cluster, "members"))
               : NULL;
}

static void add_others(cx_api_scope *scope)
{
    CX_AUTO(cx_json_free) json_t *nodes = list_nodes(scope);
    const json_t *node;
    size_t i;

    json_array_foreach (nodes, i, node)
        if (!cx_json_has_text(node, "node_id", scope->nodes.items[0].node_id) &&
            cx_api_member_address(node)[0] != '\0' && !cx_json_has_text(node, "status", "left") &&
            !cx_json_has_text(node, "status", "failed"))
            cx_api_nodes_add(&scope->nodes, cx_json_text_or_empty(node, "node_id"),
                             cx_api_member_address(node), "");
}

static void move_first_to_end(cx_api_nodes *nodes)
{
    cx_api_node first = nodes->items[0];

    memmove(nodes->items, nodes->items + 1, (nodes->count - 1) * sizeof first);
    nodes->items[nodes->count - 1] = first;
}

/* A node passes nothing on that comes with another node's certificate, except by the route for that. */
static bool needs_relay(const cx_api_scope *scope)
{
    cx_identity who;

    return scope->nodes.count > 1 && cx_api_identity(scope->api, &who, &(cx_err){0}) &&
           who.kind == CX_IDENTITY_NODE && strcmp(who.name, scope->nodes.items[0].node_id) != 0;
}

/* Posts to the first node. False: no answer came, or one that says to go elsewhere. */
static bool post_once(const cx_api_scope *scope, const queue_request *request, int64_t timeout_ms,
                      cx_api_answer *answer, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *ignored = NULL;
    CX_AUTO(cx_free)
    char *path =
        cx_format("/api/v1/messages%s%s", needs_relay(scope) ? "/relay" : "", request->query);

    return cx_api_call_raw(scope->api, scope->nodes.items, "POST", path, request->content_type,
                           request->body, timeout_ms, answer, err) &&
           ((answer->status != 503 && answer->status != 405) ||
            cx_api_answer_json(answer, &ignored, err));
}

bool queue_post(cx_api_scope *scope, const queue_retry *retry, const queue_request *request,
                cx_api_answer *answer, cx_err *err)
{
    int64_t deadline_ms = cx_now_ms() + request->timeout_ms;

    /* A host that is off does not refuse, and must not use up the time of the others. */
    if (cx_config_is_sender(scope->config))
        cx_api_limit_connecting(scope->api, TRY_MS);
    if (post_once(scope, request, request->timeout_ms, answer, err) || !retry->tries_others ||
        !is_outage(err) || cx_now_ms() >= deadline_ms)
        return answer->status != 0;
    if (scope->nodes.count == 1)
        add_others(scope);
    for (size_t i = 1; i < scope->nodes.count; i++) {
        CX_AUTO(cx_api_answer_free) cx_api_answer other = {0};
        int64_t left_ms = deadline_ms - cx_now_ms();
        cx_err why = {0};

        move_first_to_end(&scope->nodes);
        if (left_ms > 0 && post_once(scope, request, left_ms, &other, &why)) {
            cx_api_answer_free(answer);
            *answer = other;
            other = (cx_api_answer){0};
            return true;
        }
    }
    move_first_to_end(&scope->nodes);
    return answer->status != 0;
}

void queue_choose_node(const cx_target *target, cx_api_scope *scope, const char *id)
{
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/messages/%s", id);
    cx_api_nodes chosen = {0};

    if (target->node != NULL || target->all || !cx_config_is_sender(scope->config))
        return;
    add_others(scope);
    for (size_t i = 0; scope->nodes.count > 1 && i < scope->nodes.count; i++) {
        CX_AUTO(cx_json_free) json_t *message = NULL;
        cx_err why;

        if (cx_api_call(scope->api, scope->nodes.items, "GET", path, NULL,
                        scope->timeout_ms < TRY_MS ? scope->timeout_ms : TRY_MS, &message, &why) ||
            !is_outage(&why))
            break;
        move_first_to_end(&scope->nodes);
    }
    cx_api_nodes_add(&chosen, scope->nodes.items[0].node_id, scope->nodes.items[0].api_addr, "");
    cx_api_nodes_free(&scope->nodes);
    scope->nodes = chosen;
}
