#include "api/client.h"

#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/client_private.h"
#include "api/credentials.h"
#include "base/interrupt.h"
#include "base/io.h"
#include "base/json_exact.h"
#include "base/text.h"
#include "base/time.h"
#include "config/advice.h"
#include "config/workstation.h"
#include "http/client.h"
#include "pki/order.h"

enum {
    SKEW_MS = 5000, /* a Date header has whole seconds and the way takes time: below it is noise */
    PARALLEL_MAX = 64,
    QUESTIONS_PARALLEL_MAX = 256, /* a node that hangs holds as many as it is asked questions */
    RETRY_AFTER_MAX_SECONDS = 3600,
};

struct cx_api {
    const cx_config *config;
    cx_tls *tls;
    cx_http *http;
    api_credentials credentials;
    int64_t skew_ms;
    int64_t connect_timeout_ms;
    bool keeps_connections;
};

/* One transfer; the request points into it. */
struct call {
    char *url;
    char *content_type;
    const char *headers[4];
    cx_tls_peer peer;
    cx_http_request request;
    cx_json_types types; /* of its answer */
};

static void call_free(struct call *call)
{
    cx_free(&call->url);
    cx_free(&call->content_type);
}

static void prepare_call(cx_api *api, const cx_api_node *node, const char *method, const char *path,
                         const char *content_type, cx_bytes body, int64_t timeout_ms,
                         struct call *call)
{
    CX_AUTO(cx_free) char *route = cx_format("%s %s", method, path);
    size_t count = 0;

    call->types = cx_json_types_find(route);
    call->url = cx_format("https://%s%s", node->api_addr, path);
    if (content_type != NULL) {
        call->content_type = cx_format("Content-Type: %s", content_type);
        call->headers[count++] = call->content_type;
    }
    call->headers[count++] = "Accept: application/json";
    call->peer =
        (cx_tls_peer){.tls = api->tls, .node_id = node->node_id[0] != '\0' ? node->node_id : NULL};
    call->request = (cx_http_request){
        .method = method,
        .url = call->url,
        .headers = call->headers,
        .body = body,
        .answer_max = CX_API_ANSWER_MAX,
        .timeout_ms = timeout_ms,
        .connect_timeout_ms = api->connect_timeout_ms,
        .tls_hook = cx_tls_client_hook,
        .tls_arg = &call->peer,
        .tls_identity = api->keeps_connections ? cx_tls_identity(&call->peer) : NULL,
    };
}

static bool is_about_certificates(cx_code code)
{
    return code == CX_CERT_EXPIRED || code == CX_CERT_INVALID || code == CX_REVOKED ||
           code == CX_UNAUTHENTICATED;
}

/* Why there was no HTTP answer: TLS's own reason when it gave one, and what to do about it. */
static bool explain_failure(const cx_api *api, const cx_api_node *node, const cx_tls_peer *peer,
                            const cx_err *error, cx_err *err)
{
    *err = peer->error.code != CX_OK ? peer->error : *error;
    if (is_about_certificates(err->code) && llabs(api->skew_ms) >= SKEW_MS)
        cx_hint(err, "the clocks differ by %" PRId64 " s; set both by NTP", api->skew_ms / 1000);
    else if (err->code == CX_UNAVAILABLE && cx_config_is_workstation(api->config))
        cx_hint(err, "caxton cluster members shows who is alive; --node NODE asks another node");
    else if (err->code == CX_UNAVAILABLE && strcmp(node->node_id, api->config->node_id) == 0)
        cx_advise_start(err, api->config->run_dir, "cx-node");
    else if (err->code == CX_UNAVAILABLE && err->hint[0] == '\0')
        cx_hint(err, "is cx-node running there? caxton cluster members shows who is alive");
    return cx_api_wrap(err, node);
}

static void measure_skew(cx_api *api, int64_t peer_date_ms)
{
    if (peer_date_ms > 0)
        api->skew_ms = (peer_date_ms - cx_wall_ms()) / 1000 * 1000;
}

/* Takes the answer's body. */
static void take_answer(const struct call *call, cx_http_answer *from, cx_api_answer *answer)
{
    CX_AUTO(cx_free) char *retry_after = cx_http_header(from, "Retry-After");

    *answer = (cx_api_answer){.status = from->status,
                              .retry_after_ms = -1,
                              .peer_date_ms = from->peer_date_ms,
                              .types = call->types};
    answer->body = from->body;
    from->body = (cx_buffer){0};
    if (retry_after != NULL && retry_after[0] >= '0' && retry_after[0] <= '9') {
        long seconds = strtol(retry_after, NULL, 10);

        if (seconds > RETRY_AFTER_MAX_SECONDS)
            seconds = RETRY_AFTER_MAX_SECONDS;
        answer->retry_after_ms = (int64_t)seconds * 1000;
    }
}

static bool has_address(const cx_api_node *node, cx_err *err)
{
    if (node->api_addr[0] != '\0')
        return true;
    cx_fail(err, CX_UNAVAILABLE, "%s: it announces no API address", node->node_id);
    return cx_hint(err, "is cx-node running there?");
}

/* ---- calls on a loop */

struct pending_call {
    cx_api *api;
    cx_api_nodes node; /* a copy of the one */
    struct call call;
    cx_api_done *done;
    void *arg;
};

static void on_answer(cx_http_answer *http_answer, void *arg)
{
    struct pending_call *pending_call = arg;
    const cx_api_node *node = &pending_call->node.items[0];
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_api_answer_free) cx_api_answer raw = {0};
    cx_err error = {0};

    if (http_answer->status == 0) {
        explain_failure(pending_call->api, node, &pending_call->call.peer, &http_answer->error,
                        &error);
    } else {
        measure_skew(pending_call->api, http_answer->peer_date_ms);
        take_answer(&pending_call->call, http_answer, &raw);
        if (!cx_api_answer_json(&raw, &answer, &error))
            cx_api_wrap(&error, node);
    }
    pending_call->done(&answer, answer != NULL ? NULL : &error, pending_call->arg);
    cx_api_nodes_free(&pending_call->node);
    call_free(&pending_call->call);
    cx_free(&pending_call);
}

/* ---- many calls at once */

/* bodies: NULL, or JSON text for each question. answers[i].status is 0 where errors[i] says why no answer came. */
static bool ask_all(cx_api *api, const char *method, const char *const *bodies,
                    const cx_api_question *questions, size_t count, size_t parallel_max,
                    int64_t timeout_ms, cx_api_answer *answers, cx_err *errors, cx_err *err)
{
    CX_AUTO(cx_free) struct call *calls = cx_alloc(count, sizeof *calls);
    CX_AUTO(cx_free) cx_http_request *requests = cx_alloc(count, sizeof *requests);
    CX_AUTO(cx_free) cx_http_answer *http_answers = cx_alloc(count, sizeof *http_answers);
    CX_AUTO(cx_free) size_t *question_of = cx_alloc(count, sizeof *question_of);
    size_t asked = 0;

    for (size_t i = 0; i < count; i++) {
        cx_bytes body = cx_bytes_of(bodies != NULL ? bodies[i] : NULL);

        answers[i] = (cx_api_answer){0};
        if (!has_address(questions[i].node, &errors[i]))
            continue;
        prepare_call(api, questions[i].node, method, questions[i].path,
                     body.size > 0 ? "application/json" : NULL, body, timeout_ms, &calls[asked]);
        requests[asked] = calls[asked].request;
        question_of[asked++] = i;
    }

    bool done =
        asked == 0 || cx_http_do_all(api->http, requests, asked, parallel_max, http_answers, err);

    for (size_t i = 0; i < asked; i++) {
        size_t at = question_of[i];

        if (http_answers[i].status == 0) {
            explain_failure(api, questions[at].node, &calls[i].peer, &http_answers[i].error,
                            &errors[at]);
        } else {
            measure_skew(api, http_answers[i].peer_date_ms);
            take_answer(&calls[i], &http_answers[i], &answers[at]);
        }
        cx_http_answer_free(&http_answers[i]);
        call_free(&calls[i]);
    }
    return done;
}

/* ---- public */

enum caller { DAEMON, PERSON, NODE };

static bool open_api(const cx_config *config, enum caller caller, cx_api **api, cx_err *err)
{
    CX_AUTO(cx_api_close) cx_api *new_api = cx_alloc(1, sizeof *new_api);
    const api_credentials *with = &new_api->credentials;

    new_api->config = config;
    new_api->http = cx_http_open();
    if (caller == NODE)
        api_credentials_of_node(config, &new_api->credentials);
    else if (!api_credentials_find(config, caller == PERSON, &new_api->credentials, err))
        return false;
    if (!cx_tls_open(&(cx_tls_files){.ca = with->ca,
                                     .cert = with->cert,
                                     .key = with->key,
                                     .crl = with->crl,
                                     .cluster = config->cluster},
                     &new_api->tls, err))
        return false;
    *api = CX_TAKE(new_api);
    return true;
}

bool cx_api_open(const cx_config *config, cx_api **api, cx_err *err)
{
    return open_api(config, DAEMON, api, err);
}

bool cx_api_open_person(const cx_config *config, cx_api **api, cx_err *err)
{
    return open_api(config, PERSON, api, err);
}

bool cx_api_open_node(const cx_config *config, cx_api **api, cx_err *err)
{
    return open_api(config, NODE, api, err);
}

void cx_api_close(cx_api **owner)
{
    cx_api *api = *owner;

    if (api == NULL)
        return;
    cx_http_close(&api->http);
    cx_tls_close(&api->tls);
    api_credentials_free(&api->credentials);
    cx_free(owner);
}

bool cx_api_start(const char *config_path, cx_config **config, cx_api **api, cx_err *err)
{
    return cx_config_load_client(config_path, false, config, err) &&
           cx_api_open_person(*config, api, err);
}

const cx_config *cx_api_config(const cx_api *api)
{
    return api->config;
}

void cx_api_keep_connections(cx_api *api)
{
    api->keeps_connections = true;
}

void cx_api_limit_connecting(cx_api *api, int64_t timeout_ms)
{
    api->connect_timeout_ms = timeout_ms;
}

bool cx_api_wrap(cx_err *err, const cx_api_node *node)
{
    const char *name = cx_api_node_name(node);
    size_t size = strlen(name);

    if (strncmp(err->message, name, size) == 0 && strchr(": ", err->message[size]) != NULL)
        return false;
    return cx_wrap(err, "%s", name);
}

bool cx_api_call(cx_api *api, const cx_api_node *node, const char *method, const char *path,
                 const json_t *body, int64_t timeout_ms, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_free) char *text = body != NULL ? cx_json_line(body) : NULL;
    CX_AUTO(cx_api_answer_free) cx_api_answer raw = {0};

    if (!cx_api_call_raw(api, node, method, path, body != NULL ? "application/json" : NULL,
                         text != NULL ? cx_bytes_of(text) : (cx_bytes){0}, timeout_ms, &raw, err))
        return false;
    if (!cx_api_answer_json(&raw, answer, err))
        return cx_api_wrap(err, node);
    return true;
}

bool cx_api_call_raw(cx_api *api, const cx_api_node *node, const char *method, const char *path,
                     const char *content_type, cx_bytes body, int64_t timeout_ms,
                     cx_api_answer *answer, cx_err *err)
{
    CX_AUTO(call_free) struct call call = {0};
    CX_AUTO(cx_http_answer_free) cx_http_answer http_answer = {0};
    cx_err why = {0};

    if (!has_address(node, err))
        return false;
    prepare_call(api, node, method, path, content_type, body, timeout_ms, &call);
    if (!cx_http_do(api->http, &call.request, &http_answer, &why))
        return explain_failure(api, node, &call.peer, &why, err);
    measure_skew(api, http_answer.peer_date_ms);
    take_answer(&call, &http_answer, answer);
    return true;
}

bool cx_api_identity(const cx_api *api, cx_identity *who, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *cert = NULL;

    return cx_cert_read(api->credentials.cert, &cert, err) && cx_cert_identity(cert, who, err);
}

bool cx_api_trust(const cx_api *api, cx_trust **trust, cx_err *err)
{
    return cx_trust_open(api->credentials.ca, api->credentials.crl, NULL, trust, err);
}

bool cx_api_sign(const cx_api *api, const char *text, json_t **order, cx_err *err)
{
    return cx_order_sign(text, api->credentials.cert, api->credentials.key, order, err);
}

void cx_api_answer_free(cx_api_answer *answer)
{
    cx_buffer_free(&answer->body);
}

bool cx_api_answer_json(const cx_api_answer *answer, json_t **document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    cx_bytes body = cx_buffer_bytes(&answer->body);
    cx_err parse = {0};
    bool parsed = cx_json_parse(body, CX_API_ANSWER_MAX, "the node's answer", &json, &parse);

    if (answer->status >= 400) {
        if (parsed && json_object_get(json, "error") != NULL)
            return cx_err_from_json(json, err);
        return cx_fail(err, cx_code_from_http(answer->status), "HTTP status %d", answer->status);
    }
    if (!parsed) {
        *err = parse;
        return false;
    }
    if (!json_is_object(json))
        return cx_fail(err, CX_PROTOCOL, "the node's answer is not a JSON object");
    if (!cx_json_types_admit(answer->types, json, err))
        return cx_wrap(err, "invalid answer") ||
               cx_hint(err, "no release of cx answers that: the node is damaged, or somebody else "
                            "has its key");
    cx_json_keep_payloads(json, body);
    *document = CX_TAKE(json);
    return true;
}

bool cx_api_call_all(cx_api *api, const cx_api_nodes *nodes, const char *method, const char *path,
                     const json_t *body, int64_t timeout_ms, json_t **answers, cx_err *errors,
                     cx_err *err)
{
    CX_AUTO(cx_free) char *text = body != NULL ? cx_json_line(body) : NULL;
    CX_AUTO(cx_free) cx_api_question *questions = cx_alloc(nodes->count, sizeof *questions);
    CX_AUTO(cx_free) cx_api_answer *raw_answers = cx_alloc(nodes->count, sizeof *raw_answers);
    CX_AUTO(cx_free) const char **bodies = cx_alloc(nodes->count, sizeof *bodies);
    bool done;

    for (size_t i = 0; i < nodes->count; i++) {
        questions[i] = (cx_api_question){&nodes->items[i], path};
        bodies[i] = text;
    }
    done = ask_all(api, method, bodies, questions, nodes->count, PARALLEL_MAX, timeout_ms,
                   raw_answers, errors, err);
    for (size_t i = 0; i < nodes->count; i++) {
        answers[i] = NULL;
        if (raw_answers[i].status != 0 &&
            !cx_api_answer_json(&raw_answers[i], &answers[i], &errors[i]))
            cx_api_wrap(&errors[i], &nodes->items[i]);
        cx_api_answer_free(&raw_answers[i]);
    }
    return done;
}

bool cx_api_ask_all(cx_api *api, const cx_api_question *questions, size_t count, int64_t timeout_ms,
                    cx_api_answer *answers, cx_err *errors, cx_err *err)
{
    return ask_all(api, "GET", NULL, questions, count, QUESTIONS_PARALLEL_MAX, timeout_ms, answers,
                   errors, err);
}

bool api_put_all(cx_api *api, const cx_api_question *questions, const char *const *bodies,
                 size_t count, int64_t timeout_ms, cx_api_answer *answers, cx_err *errors,
                 cx_err *err)
{
    return ask_all(api, "PUT", bodies, questions, count, PARALLEL_MAX, timeout_ms, answers, errors,
                   err);
}

void cx_api_call_on(cx_api *api, cx_http_loop *http, const cx_api_node *node, const char *method,
                    const char *path, const json_t *body, int64_t timeout_ms, cx_api_done *done,
                    void *arg)
{
    CX_AUTO(cx_free) char *text = body != NULL ? cx_json_line(body) : NULL;
    struct pending_call *pending_call;
    cx_err error = {0};

    if (!has_address(node, &error)) {
        done(&(json_t *){NULL}, &error, arg);
        return;
    }
    pending_call = cx_alloc(1, sizeof *pending_call);
    *pending_call = (struct pending_call){.api = api, .done = done, .arg = arg};
    cx_api_nodes_add(&pending_call->node, node->node_id, node->api_addr, node->status);
    prepare_call(api, &pending_call->node.items[0], method, path,
                 body != NULL ? "application/json" : NULL,
                 text != NULL ? cx_bytes_of(text) : (cx_bytes){0}, timeout_ms, &pending_call->call);
    cx_http_loop_start(http, &pending_call->call.request, on_answer, pending_call);
}

bool cx_api_pause(int64_t ms, cx_err *err)
{
    if (!cx_interrupted())
        (void)poll(NULL, 0, ms <= 0 ? 0 : ms < INT_MAX ? (int)ms : INT_MAX);
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

bool cx_api_check_message_id(const char *id, cx_err *err)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._:-";
    size_t size = strlen(id);

    if (size == 0 || size > CX_API_MESSAGE_ID_MAX || strspn(id, allowed) != size || id[0] == '.')
        return cx_fail(err, CX_INVALID, "message id: 1 to %d of A-Z a-z 0-9 . _ : -",
                       CX_API_MESSAGE_ID_MAX);
    return true;
}
