/* certify: the first certificate of a described service, or one with other names. The description only
 * asks for names. A token approves them, or an operator who has the CA's key. */
#include <stdio.h>
#include <string.h>

#include "base/io.h"
#include "ca/files/cert_files.h"
#include "ca/records/leaf.h"
#include "commands.h"
#include "pki/authority.h"
#include "pki/csr.h"
#include "pki/san.h"
#include "pki/token.h"
#include "service/notes.h"
#include "service/service.h"

struct certify_options {
    ca_key_options ca;
    const char *token_file;
    bool approve;
    bool force;
};

static const cx_option options[] = {
    {"token-file", CX_TEXT(struct certify_options, token_file), "FILE", NULL,
     "holds a token of caxton security token create --service; `-` for standard input"},
    {"approve", CX_FLAG(struct certify_options, approve), NULL, NULL,
     "on the CA's host: you approve the names and `sends_to` of the service file"},
    {"force", CX_FLAG(struct certify_options, force), NULL, NULL,
     "replace a certificate of another CA, or of another service"},
    CA_KEY_OPTIONS(struct certify_options, ca),
    {0},
};

static bool read_token(const char *path, cx_token *token, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};

    return cx_read_file(path, CX_TOKEN_TEXT_MAX, &text, err) &&
           cx_token_parse((const char *)text.data, token, err);
}

static bool fail_unapproved(const char *service, const ca_holder *holder, cx_err *err)
{
    CX_AUTO(cx_free) char *names = cx_sans_options(&holder->names);

    cx_fail(err, CX_USAGE, "one of --token-file and --approve is needed");
    return cx_hint(err,
                   "the CA's host makes a token: sudo caxton security token create --service %s%s",
                   service, names);
}

static bool ask_with_token(const ca_source *source, const cx_token *token, const char *service,
                           const char *node_id, ca_holder *holder, cx_err *err)
{
    CX_AUTO(cx_free) char *names = cx_sans_text(&holder->names);
    CX_AUTO(cx_free) char *agents = cx_sans_agents_text(&holder->names);
    CX_AUTO(cx_buffer_free) cx_buffer request = {0};
    CX_AUTO(cx_json_free) json_t *body = NULL, *answer = NULL;
    const char *pem;

    if (!cx_csr_make(holder->key, node_id, &request, err))
        return false;
    body = json_pack("{s:s, s:s, s:s, s:s, s:s*, s:s}", "token_id", token->id, "secret",
                     token->secret, "service", service, "names", names, "sends_to", agents,
                     "csr_pem", (const char *)request.data);
    return ca_source_call(source, "/certify", body, &answer, err) &&
           cx_json_need_text(answer, "the CA's answer", "certificate_pem", &pem, err) &&
           cx_cert_from_pem(cx_bytes_of(pem), "the CA's answer", &holder->cert, err) &&
           cx_cert_check_key(holder->cert, "the CA's answer", holder->key, holder->key_path, err);
}

static bool sign_here(const ca_source *source, const char *service, const char *node_id,
                      ca_holder *holder, cx_err *err)
{
    CX_AUTO(ca_leaf_request_free) ca_leaf_request leaf_request = {0};
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    bool is_new;

    if (!ca_leaf_request_for_service(service, &holder->names, CA_LEAF_VALIDITY_MS, &leaf_request,
                                     err) ||
        !ca_store_open(source->run, source->options, &store, err))
        return false;
    ca_leaf_request_bind(&leaf_request, store);
    snprintf(store->kept_on, sizeof store->kept_on, "%s", node_id);
    return ca_leaf_make(store, holder->key, &leaf_request, "issued", false, &holder->cert, &is_new,
                        err);
}

static bool is_certified(const ca_source *source, const ca_holder *holder)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    cx_err ignored;

    if (holder->cert == NULL || holder->key == NULL)
        return false;
    cx_cert_sans(holder->cert, &names);
    return cx_sans_equal(&names, &holder->names) && ca_holder_check_identity(holder, &ignored) &&
           cx_cert_check_key(holder->cert, "", holder->key, "", &ignored) &&
           ca_source_check(source, holder->cert, &ignored) &&
           !ca_source_is_due(source, holder->cert);
}

/* The key is written first, so that an interrupted run can use its token again. */
static bool get_certificate(const ca_source *source, const cx_token *token, const char *service,
                            const char *node_id, ca_holder *holder, cx_err *err)
{
    if (is_certified(source, holder))
        return true;
    cx_cert_free(&holder->cert);
    holder->renewed = true;
    if (holder->dry_run)
        return true;
    if (ca_holder_make_key(holder, err) &&
        (source->url != NULL ? ask_with_token(source, token, service, node_id, holder, err)
                             : sign_here(source, service, node_id, holder, err)))
        return true;
    if (err->code == CX_REVOKED)
        cx_hint(err, "remove %s and run this again: it makes a new key", holder->key_path);
    return false;
}

static bool certify_service(cx_run *run, const void *parsed, cx_err *err)
{
    const struct certify_options *option = parsed;
    const char *name = run->args[0];
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *service = NULL, *document = NULL;
    CX_AUTO(cx_token_wipe) cx_token token = {0};
    CX_AUTO(ca_source_free) ca_source source = {.run = run, .options = &option->ca};
    CX_AUTO(ca_holder_close) ca_holder holder = {.lock = -1};
    cx_err unnoted;

    if ((option->token_file != NULL && !read_token(option->token_file, &token, err)) ||
        !cx_config_load(run->config_path, run->config_is_default, &config, err) ||
        !cx_service_find(config, name, &service, err) ||
        !ca_holder_open_service(run, config, service, &holder, err))
        return false;
    if (option->approve == (option->token_file != NULL))
        return fail_unapproved(name, &holder, err);
    if (!option->approve)
        ca_source_choose(run, &option->ca, config, token.url, config->cert_dir, &source);
    if (!ca_source_fetch(&source, holder.crl_path != NULL, err)) {
        if (option->approve && err->code == CX_NOT_FOUND)
            cx_hint(err, "--approve is for the CA's host; other hosts need --token-file");
        return false;
    }
    if (holder.cert != NULL && !option->force && cx_authority_of(source.certs, holder.cert) == NULL)
        return cx_fail(err, CX_EXISTS, "%s is signed by another CA", holder.cert_path) ||
               cx_hint(err, "--force replaces it");
    if (holder.cert != NULL && !option->force && !ca_holder_check_identity(&holder, err))
        return false;
    if (!get_certificate(&source, &token, name, config->node_id, &holder, err) ||
        !ca_holder_write_trust(&holder, &source, err) ||
        (holder.cert != NULL && !ca_holder_write_cert(&holder, &source, err)) ||
        !ca_holder_reload(&holder, config->node_id, err))
        return cx_wrap(err, "%s", name);
    if (!run->dry_run &&
        !cx_service_renewal_write(config, name, ca_holder_loaded(&holder), NULL, &unnoted))
        cx_remark(run, "%s", unnoted.message);
    if (config->ca_url[0] == '\0' && (!option->approve || option->ca.passphrase_file != NULL))
        cx_remark(run, "the timer needs ca_url in %s to renew this certificate", config->path);
    document = ca_holder_describe(&holder);
    ca_leaf_put_names(document, &holder.names); /* a dry run shows what would be approved */
    json_object_set_new(document, "name", json_string(name));
    return cx_emit(run, document, err);
}

const cx_command ca_certify = {
    .name = "certify",
    .arguments = "SERVICE|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "service"},
    .summary = "give a service of this host the certificate that its service file asks for",
    .description =
        "Makes the key on this host, writes the files with their owner and mode, and reloads the "
        "service. From then on `caxton security refresh` renews the certificate. Run it again when "
        "the service file has other names, or other agents in `sends_to`.",
    .options = options,
    .options_size = sizeof(struct certify_options),
    .changes = true,
    .run = certify_service,
};
