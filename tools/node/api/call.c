#include "call.h"

#include <string.h>

#include <openssl/ssl.h>

#include "runs/author.h"

static void free_call(node_call *call)
{
    cx_json_free(&call->document);
    cx_free(&call);
}

static void give_answer(void *arg)
{
    node_call *call = arg;

    if (call->exchange != NULL) {
        if (call->status == 503)
            cx_exchange_add_header(call->exchange, "Retry-After", "1");
        cx_exchange_answer_json(call->exchange, call->status, call->document);
    }
    free_call(call);
}

static void audit_and_answer(node_call *call, const char *result, const char *detail)
{
    if (call->route->verb == NULL || call->dry_run) {
        give_answer(call);
        return;
    }
    node_audit_write(call->node->audit,
                     &(node_audit_entry){.who = call->who_text,
                                         .role = node_role(&call->who),
                                         .from = call->from,
                                         .action = call->route->verb,
                                         .target = call->id,
                                         .result = result,
                                         .detail = detail},
                     give_answer, call);
}

static bool hides_words(const node_call *call)
{
    return call->who.kind == CX_IDENTITY_OPERATOR && call->who.role < CX_ROLE_OPERATOR;
}

static void on_relayed(json_t *answer, const cx_err *err, void *call)
{
    if (answer == NULL)
        node_answer_error(call, err);
    else
        node_answer_changed(call, !json_is_false(json_object_get(answer, "changed")), 200,
                            json_incref(answer));
}

void node_answer(node_call *call, int status, json_t *document)
{
    node_answer_changed(call, true, status, document);
}

void node_answer_changed(node_call *call, bool changed, int status, json_t *document)
{
    call->status = status;
    call->document = document;
    audit_and_answer(call, changed ? "ok" : "unchanged", "");
}

void node_answer_error(node_call *call, const cx_err *err)
{
    /* What we say "usage" to is a method that the path does not know. */
    call->status = err->code == CX_USAGE ? 405 : cx_code_to_http(err->code);
    call->document = cx_err_to_json(err);
    audit_and_answer(call, "failed", err->message);
}

void node_answer_bytes(node_call *call, int status, const char *content_type, cx_bytes body)
{
    if (call->exchange != NULL)
        cx_exchange_answer(call->exchange, status, content_type, body);
    free_call(call);
}

void node_answer_by_follower(node_call *call, json_t *request, int64_t timeout_ms)
{
    CX_AUTO(cx_free) char *text = cx_json_line(request);

    cx_json_free(&request);
    node_relay_ask(call->node->relay, text, timeout_ms, on_relayed, call);
}

json_t *node_hide_message(const node_call *call, json_t *message)
{
    if (hides_words(call) || call->is_peer) {
        const char *error = cx_json_text_or_empty(message, "error");

        node_hide(message, "content");
        node_hide(message, "reply");
        if (strstr(error, NODE_ANSWERED "later: ") || strstr(error, NODE_ANSWERED "failed: "))
            node_hide(message, "error");
    }
    return message;
}

json_t *node_hide_agent(const node_call *call, json_t *agent)
{
    json_t *command = json_object_get(agent, "command");
    CX_AUTO(cx_json_free) json_t *program = json_incref(json_array_get(command, 0));

    if (!hides_words(call))
        return agent;
    node_hide(agent, "last_error");
    if (json_array_size(command) > 1) {
        node_hide(agent, "command");
        json_object_set_new(agent, "command", json_pack("[O, s]", program, "(hidden)"));
    }
    return agent;
}

void node_hide_run(const node_call *call, json_t *run)
{
    if (!hides_words(call))
        return;
    node_hide(run, "output");
    json_object_del(run, "files");
    json_object_del(run, "order");
}

void node_hide_task(const node_call *call, json_t *task)
{
    json_t *finding;
    size_t at;

    if (!hides_words(call))
        return;
    if (cx_json_has_text(task, "status", "failed"))
        node_hide(task, "summary");
    json_array_foreach (json_object_get(task, "findings"), at, finding) {
        node_hide(finding, "subject");
        node_hide(finding, "message");
    }
}

json_t *node_call_author(const node_call *call)
{
    char serial[CX_SERIAL_SIZE];

    cx_cert_serial(SSL_get0_peer_certificate(cx_exchange_ssl(call->exchange)), serial);
    return cx_author_new(&call->who, serial);
}

node_audit_entry node_call_audit_entry(const node_call *call, const char *action,
                                       const char *result, const char *detail)
{
    return (node_audit_entry){.who = call->who_text,
                              .role = node_role(&call->who),
                              .from = call->from,
                              .action = action,
                              .target = call->id,
                              .result = result,
                              .detail = detail};
}
