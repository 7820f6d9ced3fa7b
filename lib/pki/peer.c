#include "pki/peer.h"

#include "base/text.h"

enum { ANSWER_MAX = 16 * 1024 * 1024 };

struct asked {
    char *node_id;
    cx_tls_peer tls;
    cx_http_done *done;
    void *arg;
};

static void on_answer(cx_http_answer *answer, void *arg)
{
    struct asked *asked = arg;

    if (answer->status == 0 && asked->tls.error.code != CX_OK)
        answer->error = asked->tls.error;
    asked->done(answer, asked->arg);
    cx_free(&asked->node_id);
    cx_free(&asked);
}

void cx_peer_ask(cx_http_loop *http, const cx_peer *peer, const cx_http_request *request,
                 cx_http_done *done, void *arg)
{
    struct asked *asked = cx_alloc(1, sizeof *asked);
    CX_AUTO(cx_free) char *url = cx_format("https://%s%s", peer->api, peer->path);
    cx_http_request tls_request = *request;

    asked->node_id = cx_strdup(peer->node_id);
    asked->tls = (cx_tls_peer){.tls = peer->tls, .node_id = asked->node_id};
    asked->done = done;
    asked->arg = arg;
    tls_request.url = url;
    tls_request.tls_hook = cx_tls_client_hook;
    tls_request.tls_arg = &asked->tls;
    tls_request.tls_identity = cx_tls_identity(&asked->tls);
    cx_http_loop_start(http, &tls_request, on_answer, asked);
}

bool cx_peer_call(const cx_peer *peer, const json_t *body, int64_t timeout_ms, json_t **document,
                  cx_err *err)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    cx_tls_peer tls = {.tls = peer->tls, .node_id = peer->node_id};
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_http_answer_free) cx_http_answer answer = {0};
    CX_AUTO(cx_free) char *url = cx_format("https://%s%s", peer->api, peer->path);
    CX_AUTO(cx_free_secret) char *text = body != NULL ? cx_json_line(body) : NULL;
    CX_AUTO(cx_json_free) json_t *parsed = NULL;
    const cx_http_request request = {.url = url,
                                     .headers = headers,
                                     .body = text != NULL ? cx_bytes_of(text) : (cx_bytes){0},
                                     .answer_max = ANSWER_MAX,
                                     .timeout_ms = timeout_ms,
                                     .tls_hook = cx_tls_client_hook,
                                     .tls_arg = &tls};

    if (!cx_http_do(http, &request, &answer, err)) {
        if (tls.error.code != CX_OK)
            *err = tls.error;
        return false;
    }
    if (!cx_json_parse(cx_buffer_bytes(&answer.body), ANSWER_MAX, "the answer", &parsed, err))
        return false;
    if (answer.status != 200)
        return cx_err_from_json(parsed, err);
    *document = CX_TAKE(parsed);
    return true;
}
