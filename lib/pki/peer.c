#include "pki/peer.h"

#include "base/text.h"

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
