/* refresh: brings the certificates of this host up to date with the CA. A failure of one certificate
 * does not keep the others from their turn. */
#include "base/io.h"
#include "ca/files/cert_files.h"
#include "ca/files/people.h"
#include "commands.h"
#include "pki/authority.h"
#include "pki/san.h"
#include "service/notes.h"
#include "service/service.h"

struct refresh_options {
    ca_key_options ca;
    const char *url;
    const char *fingerprint;
    const char *folder;
    bool services_only;
    bool force;
};

static const cx_option options[] = {
    {"services", CX_FLAG(struct refresh_options, services_only), NULL, NULL,
     "only the services and people of this host, not its node"},
    {"dir", CX_TEXT(struct refresh_options, folder), "DIR", NULL,
     "only this directory, which caxton security issue has made, such as ~/.config/caxton"},
    {"force", CX_FLAG(struct refresh_options, force), NULL, NULL,
     "renew also certificates that are valid for long"},
    {"url", CX_TEXT(struct refresh_options, url), "https://HOST:PORT", NULL,
     "ask this cx-ca serve (default: ca_url of the configuration, else the CA of this host)"},
    {"fingerprint", CX_TEXT(struct refresh_options, fingerprint), "SHA256", NULL,
     "know that server by the authority with this fingerprint, not by ca.crt: after a new CA that "
     "this host has missed"},
    CA_KEY_OPTIONS(struct refresh_options, ca),
    {0},
};

struct refresh {
    cx_run *run;
    const struct refresh_options *option;
    const cx_config *config;
    const ca_source *source;
    json_t *results;
    bool changed;
};

static bool renew_holder(const ca_source *source, ca_holder *holder, cx_err *err)
{
    holder->renewed = ca_source_renew(source, holder->key, &holder->cert, err);
    if (holder->renewed || holder->service == NULL || !ca_source_has_lapsed(err))
        return holder->renewed;

    const char *name = cx_json_text_or_empty(holder->service, "service");
    CX_AUTO(cx_free) char *names = cx_sans_options(&holder->names);

    return cx_hint(
        err,
        "`sudo caxton security renew-host`. Or sudo caxton security certify %s --approve on the "
        "CA's host, elsewhere with a token of caxton security token create --service %s%s",
        name, name, names);
}

static bool renew_if_due(const struct refresh *refresh, ca_holder *holder, cx_err *err)
{
    const ca_source *source = refresh->source;

    if (!ca_source_check(source, holder->cert, err))
        return false;
    if ((refresh->option->force || ca_source_is_due(source, holder->cert)) &&
        !renew_holder(source, holder, err))
        return false;
    return ca_holder_write_cert(holder, source, err);
}

static bool refresh_holder(const struct refresh *refresh, ca_holder *holder, cx_err *err)
{
    cx_err second_fault;

    if (holder->cert == NULL || holder->key == NULL)
        return cx_fail(err, CX_NOT_FOUND, "%s is missing or empty",
                       holder->cert == NULL ? holder->cert_path : holder->key_path);
    if (holder->service != NULL && !ca_holder_check_identity(holder, err))
        return false;
    /* The files of another CA stay as they are. Only the CA can tell them from those of its retired authorities. */
    if (cx_authority_of(refresh->source->certs, holder->cert) == NULL) {
        if (refresh->option->folder != NULL ||
            (holder->dry_run && refresh->option->fingerprint == NULL))
            return ca_source_check(refresh->source, holder->cert, err);
        if (!renew_holder(refresh->source, holder, err) || holder->dry_run)
            return holder->renewed;
    }
    if (!cx_cert_check_key(holder->cert, holder->cert_path, holder->key, holder->key_path, err) ||
        !ca_holder_write_trust(holder, refresh->source, err))
        return false;
    if (renew_if_due(refresh, holder, err))
        return ca_holder_reload(holder, refresh->config->node_id, err);
    /* A new revocation list is loaded even if the renewal fails. Only the first error is reported. */
    if (!ca_holder_reload(holder, refresh->config->node_id, &second_fault))
        holder->reload_failure.code = CX_OK;
    return false;
}

/* problem NULL: all is well. */
static void add_result(struct refresh *refresh, const char *name, const ca_holder *holder,
                       const char *status, const cx_err *problem)
{
    json_t *result = json_pack("{s:o, s:s}", "name", cx_json_text(name), "status", status);

    json_object_update_new(result, ca_holder_describe(holder));
    json_array_append_new(refresh->results, result);
    refresh->changed |= holder->changed || holder->renewed;
    if (problem == NULL)
        return;
    json_object_update_new(result, cx_err_to_json(problem));
    refresh->run->answer_no = true;
    cx_remark(refresh->run, "%s: %s%s%s", name, problem->message,
              problem->hint[0] != '\0' ? "; " : "", problem->hint);
}

static bool refresh_folder(struct refresh *refresh, const char *folder, cx_err *err)
{
    for (cx_identity_kind kind = 0; cx_identity_kind_word(kind) != NULL; kind++) {
        const char *name = cx_identity_kind_word(kind);
        CX_AUTO(cx_free) char *path = cx_format("%s/%s.crt", folder, name);
        CX_AUTO(ca_holder_close) ca_holder holder = {.lock = -1};
        cx_err problem = {0};

        if (!cx_exists(path))
            continue;
        if (ca_holder_open_folder(refresh->run, folder, kind, &holder, &problem) &&
            refresh_holder(refresh, &holder, &problem))
            add_result(refresh, name, &holder, "ok", NULL);
        else
            add_result(refresh, name, &holder, "failed", &problem);
    }
    return json_array_size(refresh->results) > 0 ||
           cx_fail(err, CX_NOT_FOUND, "%s has no node.crt, operator.crt or service.crt", folder);
}

/* A failure is only reported: a revoked person, or a user's own files, must not fail the timer. The CA's host announces the end. */
static json_t *refresh_people(struct refresh *refresh, const cx_list *folders)
{
    json_t *results = json_array();

    for (size_t i = 0; i < folders->count; i++) {
        CX_AUTO(ca_holder_close) ca_holder holder = {.lock = -1};
        cx_err problem = {0};
        bool is_ok = ca_holder_open_folder(refresh->run, folders->items[i], CX_IDENTITY_OPERATOR,
                                           &holder, &problem) &&
                     refresh_holder(refresh, &holder, &problem);
        json_t *result = ca_holder_describe(&holder);

        if (!is_ok)
            json_object_update_new(result, cx_err_to_json(&problem));
        json_array_append_new(results, result);
        refresh->changed |= holder.changed || holder.renewed;
    }
    return results;
}

static bool check_approved(const ca_holder *holder, const char *service, cx_err *err)
{
    const char *missing = holder->cert != NULL ? ca_holder_missing_name(holder) : "a certificate";

    if (missing == NULL)
        return true;
    cx_fail(err, CX_PERMISSION, "nobody has approved %s for this service", missing);
    return cx_hint(err, "run sudo caxton security certify %s with --approve or --token-file",
                   service);
}

/* For the service's check `certificate`. problem NULL: the service has loaded its certificate. */
static void note_renewal(const struct refresh *refresh, const json_t *service,
                         cx_service_renewal loaded, const cx_err *problem)
{
    cx_err err;

    if (!refresh->run->dry_run && json_object_get(service, "certificate") != NULL &&
        !cx_service_renewal_write(refresh->config, cx_json_text_or_empty(service, "service"),
                                  loaded, problem, &err))
        cx_remark(refresh->run, "%s", err.message);
}

static void refresh_service(struct refresh *refresh, const json_t *service)
{
    const char *name = cx_json_text_or_empty(service, "service");
    CX_AUTO(ca_holder_close) ca_holder holder = {.lock = -1};
    cx_err problem = {0};
    bool is_ok = false;

    if (json_object_get(service, "error") != NULL)
        cx_err_from_json(service, &problem);
    if (problem.code != CX_OK ||
        !ca_holder_open_service(refresh->run, refresh->config, service, &holder, &problem) ||
        (holder.cert != NULL && !refresh_holder(refresh, &holder, &problem)))
        add_result(refresh, name, &holder, "failed", &problem);
    else if (!check_approved(&holder, name, &problem))
        add_result(refresh, name, &holder, "not_approved", &problem);
    else
        is_ok = true;
    if (is_ok)
        add_result(refresh, name, &holder, "ok", NULL);
    else if (holder.reload_failure.code != CX_OK)
        problem = holder.reload_failure;
    note_renewal(refresh, service, ca_holder_loaded(&holder), is_ok ? NULL : &problem);
}

/* The services with a certificate. A description that can't be read may have one, too. */
static bool find_services(const cx_config *config, json_t *services, bool *wants_crl, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *all = NULL;
    json_t *service;
    size_t i;

    if (!cx_services_load(config, &all, err))
        return false;
    json_array_foreach (all, i, service) {
        const json_t *settings = json_object_get(service, "certificate");

        if (settings != NULL || json_object_get(service, "error") != NULL)
            json_array_append(services, service);
        *wants_crl |= json_object_get(settings, "crl") != NULL;
    }
    return true;
}

static bool refresh_certificates(cx_run *run, const void *parsed, cx_err *err)
{
    const struct refresh_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(ca_source_free) ca_source source = {0};
    CX_AUTO(cx_json_free)
    json_t *services = json_array(), *results = json_array(), *document = NULL;
    CX_AUTO(cx_list_free) cx_list homes = {0};
    json_t *people = NULL;
    bool wants_crl = false;
    const json_t *service;
    size_t i;

    if (option->folder != NULL && option->services_only)
        return cx_fail(err, CX_USAGE, "give --dir or --services, not both");
    if (!cx_config_load(run->config_path, run->config_is_default, &config, err) ||
        (option->folder == NULL && !find_services(config, services, &wants_crl, err)))
        return false;

    const char *folder = option->folder != NULL ? option->folder : config->cert_dir;
    struct refresh refresh = {run, option, config, &source, results, .changed = false};
    bool has_work = !option->services_only || json_array_size(services) > 0;

    ca_source_choose(run, &option->ca, config, option->url, folder, &source);
    source.fingerprint = option->fingerprint;
    source.node_folder = option->folder == NULL ? config->cert_dir : NULL;
    if ((has_work && !ca_source_fetch(&source, wants_crl, err)) ||
        (!option->services_only && !refresh_folder(&refresh, folder, err))) {
        json_array_foreach (services, i, service)
            note_renewal(&refresh, service, (cx_service_renewal){0}, err);
        return false;
    }
    json_array_foreach (services, i, service)
        refresh_service(&refresh, service);
    if (option->folder == NULL)
        ca_people_list_folders(config, &homes);
    if (homes.count > 0 && (has_work || ca_source_fetch(&source, false, err)))
        people = refresh_people(&refresh, &homes);
    else if (homes.count > 0)
        cx_remark(run, "the certificates of people are not renewed: %s", err->message);
    document = json_pack("{s:b, s:b, s:O, s:o*}", "ok", !run->answer_no, "changed", refresh.changed,
                         "certificates", results, "people", people);
    return cx_emit(run, document, err);
}

const cx_command ca_refresh = {
    .name = "refresh",
    .summary = "bring the certificates of this host and its services up to date",
    .description =
        "Fetches the CA's certificates and its revocation list. Renews a certificate when a third "
        "of its life is left, or when a new authority signs; names and key stay. Reloads the "
        "services whose files changed. Root also does this for ~/.config/caxton of each account. "
        "caxton-certificates.timer runs it every hour, with "
        "--services. Exit status 1: a certificate failed, or lacks a name that its service file "
        "wants.",
    .options = options,
    .options_size = sizeof(struct refresh_options),
    .changes = true,
    .run = refresh_certificates,
};
