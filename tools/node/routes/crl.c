/* /api/v1/cluster/crl: the CA's list of revoked certificates. Anybody may bring it who may do anything here: the CA has
 * signed it, and a list that would undo a revocation is not taken. The CA reads it back, in case its own records are from
 * an old copy. */
#include "base/io.h"
#include "node/store/storage.h"
#include "pki/trust.h"
#include "routes.h"

typedef struct crl_job {
    node_job job;
    node_call *call;
    char *ca, *path, *pem;
    bool changed;
} crl_job;

static bool crl_work(node_storage *storage, node_job *base, cx_err *err)
{
    crl_job *job = (crl_job *)base;

    (void)storage;
    return cx_trust_is_newer_crl(job->ca, job->path, job->pem, &job->changed, err) &&
           (!job->changed || job->call->dry_run ||
            cx_replace(job->path, 0644, cx_bytes_of(job->pem), err));
}

/* A list on disk refuses nobody until it is loaded. With a revoked or expired own certificate, it is loaded too. */
static bool load_crl(node_self *node, cx_err *err)
{
    return cx_tls_reload(node->tls, NULL, err) || err->code == CX_REVOKED ||
           err->code == CX_CERT_EXPIRED || cx_wrap(err, "the list is saved, but not in use");
}

static void crl_done(node_job *base)
{
    crl_job *job = (crl_job *)base;
    node_call *call = job->call;

    if (base->ok && load_crl(call->node, &base->err))
        node_answer_changed(call, job->changed, 200,
                            json_pack("{s:b, s:s, s:b}", "changed", job->changed, "node_id",
                                      call->node->config->node_id, "enforced",
                                      !call->dry_run || !job->changed));
    else
        node_answer_error(call, &base->err);
    cx_free(&job->ca);
    cx_free(&job->path);
    cx_free(&job->pem);
    cx_free(&job);
}

typedef struct read_job {
    node_job job;
    node_call *call;
    char *crl_path, *cert_path;
    cx_buffer crl, cert;
} read_job;

/* The certificate is written anew, since its file may hold the key too. */
static bool read_work(node_storage *storage, node_job *base, cx_err *err)
{
    read_job *job = (read_job *)base;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;

    (void)storage;
    return (cx_read_file(job->crl_path, CX_CERTS_BYTES_MAX, &job->crl, err) ||
            err->code == CX_NOT_FOUND) &&
           cx_cert_read(job->cert_path, &cert, err) && cx_cert_to_pem(cert, &job->cert, err);
}

static json_t *text_or_null(const cx_buffer *text)
{
    return text->size > 0 ? cx_json_text_n((const char *)text->data, text->size) : json_null();
}

static void read_done(node_job *base)
{
    read_job *job = (read_job *)base;

    if (base->ok)
        node_answer(job->call, 200,
                    json_pack("{s:s, s:o, s:o}", "node_id", job->call->node->config->node_id,
                              "crl_pem", text_or_null(&job->crl), "certificate_pem",
                              text_or_null(&job->cert)));
    else
        node_answer_error(job->call, &base->err);
    cx_free(&job->crl_path);
    cx_free(&job->cert_path);
    cx_buffer_free(&job->crl);
    cx_buffer_free(&job->cert);
    cx_free(&job);
}

void node_get_crl(node_call *call)
{
    read_job *job = cx_alloc(1, sizeof *job);

    job->job = (node_job){.work = read_work, .done = read_done, .no_transaction = true};
    job->call = call;
    job->crl_path = cx_config_cert(call->node->config, "crl.pem");
    job->cert_path = cx_config_cert(call->node->config, "node.crt");
    node_storage_add(call->node->storage, &job->job);
}

void node_put_crl(node_call *call)
{
    const cx_config *config = call->node->config;
    cx_bytes body = cx_exchange_body(call->exchange);
    CX_AUTO(cx_json_free) json_t *document = NULL;
    const char *pem;
    crl_job *job;
    cx_err err;

    if (!cx_json_parse(body, CX_CERTS_BYTES_MAX, "body", &document, &err) ||
        !cx_json_need_text(document, "body", "crl_pem", &pem, &err)) {
        node_answer_error(call, &err);
        return;
    }
    job = cx_alloc(1, sizeof *job);
    job->job = (node_job){.work = crl_work, .done = crl_done, .no_transaction = true};
    job->call = call;
    job->ca = cx_config_cert(config, "ca.crt");
    job->path = cx_config_cert(config, "crl.pem");
    job->pem = cx_strdup(pem);
    node_storage_add(call->node->storage, &job->job);
}
