/* save, fetch: the directory of a procedure goes to the cluster, and comes back on any host. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "commands.h"
#include "config/settings.h"
#include "config/workstation.h"
#include "pki/order.h"
#include "runs/client.h"
#include "runs/journal.h"

static const char *const file_names[] = {CX_JOURNAL_RECORDS, CX_JOURNAL_PARAMETERS};

struct fetch_options {
    bool allow_untrusted;
};

static const cx_option fetch_options[] = {
    {"allow-untrusted", CX_FLAG(struct fetch_options, allow_untrusted), NULL, NULL,
     "write the files although they are not trusted; read their commands before you run any"},
    {0},
};

static bool read_directory(const char *directory, const char *node_id, json_t **record, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *files = json_object();

    for (size_t i = 0; i < CX_COUNT(file_names); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(directory, file_names[i]);
        CX_AUTO(cx_buffer_free) cx_buffer text = {0};

        if (!cx_read_file(path, CX_RUN_FILE_MAX, &text, err))
            return false;
        json_object_set_new(
            files, file_names[i],
            cx_json_text_n(text.size > 0 ? (const char *)text.data : "", text.size));
    }
    return cx_journal_to_run(files, node_id, cx_wall_ms(), record, err);
}

static bool save_directory(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *record = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *text = NULL;
    const char *lock = getenv("CX_LOCK_NAME"), *fence = getenv("CX_LOCK_FENCE");
    cx_runs_reach reach = {.is_majority = true};
    json_t *order = NULL;

    (void)parsed;
    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !read_directory(run->args[0], cx_runs_own_node(config), &record, err))
        return false;
    if (lock != NULL && fence != NULL)
        cx_run_set_lease(record, lock, strtoll(fence, NULL, 10));
    text = cx_journal_signed_text(record);
    if (!cx_api_sign(api, text, &order, err))
        return false;
    json_object_set_new(record, "order", order);
    if (!run->dry_run && !(cx_run_is_watched(record) ? cx_runs_save_for_host : cx_runs_save)(
                             api, record, cx_timeout_for(run, CX_RUNS_CALL_MS), &reach, err))
        return false;
    document = json_pack("{s:b, s:O, s:I, s:b, s:b}", "changed", run->dry_run || reach.nodes > 0,
                         "run_id", json_object_get(record, "id"), "nodes", (json_int_t)reach.nodes,
                         "majority", reach.is_majority, "all_nodes_keep_runs", !reach.has_old_node);
    run->answer_no = !reach.is_majority;
    return cx_emit(run, document, err);
}

/* The CA that root has pinned, where there is one: the node's user can change the other copy. */
static bool open_trust(const cx_api *api, cx_trust **trust, cx_err *err)
{
    const cx_config *config = cx_api_config(api);
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, "trust/ca.crt");
    CX_AUTO(cx_free) char *crl = cx_settings_path(config, "trust/crl.pem");

    if (cx_config_is_workstation(config) || access(ca, R_OK) < 0)
        return cx_api_trust(api, trust, err);
    return cx_trust_open(ca, crl, config->cluster, trust, err);
}

/* The certificate is judged now. One that has expired still says who has signed, but gives the journal no trust. */
static bool find_signer(const cx_api *api, const json_t *record, cx_identity *signer,
                        bool *has_expired, cx_err *err)
{
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_free) char *wanted = cx_journal_signed_text(record);
    const json_t *order = json_object_get(record, "order");
    const char *text = NULL;
    int64_t now_ms = cx_wall_ms(), last_ms;

    if (json_object_get(record, "files") == NULL)
        return cx_fail(err, CX_INVALID, "it has no journal that you may read");
    if (!open_trust(api, &trust, err) || !cx_order_text(order, &text, err) ||
        !cx_order_certificate(order, &cert, err))
        return false;
    if (strcmp(text, wanted) != 0)
        return cx_fail(err, CX_INVALID, "its journal is not the one that was signed");
    last_ms = cx_cert_not_after_ms(cert) - 1;
    *has_expired = now_ms > last_ms;
    return cx_order_signer(order, trust, *has_expired ? last_ms : now_ms, false, signer, err);
}

/* The caller's rights must not serve somebody who has fewer. A caller with a node's certificate is root on a host. */
static bool is_trusted_by(const cx_identity *signer, const cx_identity *caller)
{
    return signer->is_owner ||
           (signer->kind == CX_IDENTITY_OPERATOR && caller->kind == CX_IDENTITY_OPERATOR &&
            !caller->is_owner && signer->role >= caller->role);
}

/* The rev is taken from the signed files, not from what a node says. */
static bool is_further(const json_t *record, const char *directory, bool *result, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *fetched = NULL;
    CX_AUTO(cx_json_free) json_t *local = NULL;
    cx_err ignored;

    if (!cx_journal_to_run(json_object_get(record, "files"), "", cx_wall_ms(), &fetched, err))
        return false;
    *result = !read_directory(directory, "", &local, &ignored) ||
              cx_json_int_or_zero(fetched, "rev") > cx_json_int_or_zero(local, "rev");
    return json_equal(json_object_get(fetched, "id"), json_object_get(record, "id")) ||
           cx_fail(err, CX_INVALID, "its parameters are those of another run");
}

/* run.json comes last: without it, the directory is no run. */
static bool write_directory(const json_t *record, const char *directory, cx_err *err)
{
    if (!cx_make_folders(directory, 0700, NULL, err))
        return false;
    for (size_t i = 0; i < CX_COUNT(file_names); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(directory, file_names[i]);
        const char *text = cx_json_text_or_empty(json_object_get(record, "files"), file_names[i]);

        if (!cx_replace(path, 0600, cx_bytes_of(text), err))
            return false;
    }
    return true;
}

static bool fetch_directory(cx_run *run, const void *parsed, cx_err *err)
{
    const struct fetch_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *record = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_identity signer = {0}, caller;
    bool is_newer = false, has_expired = false, is_trusted, changes;

    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !cx_api_identity(api, &caller, err) ||
        !cx_runs_get(api, run->args[0], cx_timeout_for(run, CX_RUNS_CALL_MS), &record, err))
        return false;
    if (!find_signer(api, record, &signer, &has_expired, err) ||
        !is_further(record, run->args[1], &is_newer, err))
        return cx_wrap(err, "run %s", run->args[0]);
    is_trusted = !has_expired && is_trusted_by(&signer, &caller);
    changes = is_newer && (is_trusted || option->allow_untrusted);
    if (changes && !run->dry_run && !write_directory(record, run->args[1], err))
        return false;
    document = json_pack("{s:b, s:O, s:O, s:b, s:b, s:{s:s, s:s}}", "changed", changes, "run_id",
                         json_object_get(record, "id"), "status", json_object_get(record, "status"),
                         "newer", is_newer, "trusted", is_trusted, "signed_by", "name", signer.name,
                         "role",
                         signer.kind == CX_IDENTITY_OPERATOR ? cx_identity_role_word(&signer)
                                                             : cx_identity_kind_word(signer.kind));
    json_object_set_new(document, "signer_expired", json_boolean(has_expired));
    json_object_set_new(
        document, "signed_by_caller",
        json_boolean(signer.kind == caller.kind && strcmp(signer.name, caller.name) == 0));
    run->answer_no = is_newer && !changes;
    return cx_emit(run, document, err);
}

const cx_command runs_save = {
    .name = "save",
    .arguments = "DIR",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "sign the journal of a procedure and send it to all nodes; procedures call it",
    .description =
        "DIR has run.json and journal.ndjson, each up to 1 MiB. The run counts as running "
        "while the lock of the calling `cx-lock run` is held. The exit status is 1 when "
        "no majority of the nodes has stored it.",
    .changes = true,
    .run = save_directory,
};

const cx_command runs_fetch = {
    .name = "fetch",
    .arguments = "ID DIR",
    .arguments_min = 2,
    .arguments_max = 2,
    .summary = "write the journal of a procedure to DIR, if it is newer; procedures call it",
    .description = "A journal is trusted if an owner has signed it, or an operator with at least "
                   "your role, and if that certificate is still valid. The exit status is 1 when a "
                   "newer journal is not written because it "
                   "is not trusted.",
    .options = fetch_options,
    .options_size = sizeof(struct fetch_options),
    .changes = true,
    .run = fetch_directory,
};
