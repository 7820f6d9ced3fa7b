/* save, fetch: the directory of a procedure goes to the cluster, and comes back on any host. */
#include "cluster_copy.h"
#include "commands.h"
#include "directory.h"

struct fetch_options {
    bool allow_untrusted;
};

static const cx_option fetch_options[] = {
    {"allow-untrusted", CX_FLAG(struct fetch_options, allow_untrusted), NULL, NULL,
     "write the files although they are not trusted; read their commands before you run any"},
    {0},
};

static bool save_directory(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *record = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_runs_reach reach = {.is_majority = true};

    (void)parsed;
    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !journal_sign(api, run->args[0], &record, err))
        return false;
    if (!run->dry_run &&
        !journal_send(api, record, cx_timeout_for(run, CX_RUNS_CALL_MS), &reach, err))
        return false;
    document = json_pack("{s:b, s:O, s:I, s:b}", "changed", run->dry_run || reach.nodes > 0,
                         "run_id", json_object_get(record, "id"), "nodes", (json_int_t)reach.nodes,
                         "majority", reach.is_majority);
    run->answer_no = !reach.is_majority;
    return cx_emit(run, document, err);
}

static bool fetch_directory(cx_run *run, const void *parsed, cx_err *err)
{
    const struct fetch_options *option = parsed;
    const char *directory = run->args[1];
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(journal_copy_free) journal_copy copy = {0};
    CX_AUTO(cx_json_free) json_t *local = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    bool is_newer, changes;
    cx_err ignored;

    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !journal_fetch_copy(api, run->args[0], cx_timeout_for(run, CX_RUNS_CALL_MS), &copy, err))
        return false;
    is_newer = !journal_read_files(directory, CX_JSON_DOCUMENT_MAX, &local, &ignored) ||
               journal_copy_is_further(&copy, local);
    changes = is_newer && (copy.is_trusted || option->allow_untrusted);
    if (changes && !run->dry_run &&
        !journal_write_files(directory, json_object_get(copy.run, "files"), err))
        return false;
    document =
        json_pack("{s:b, s:O, s:O, s:b, s:b, s:{s:s, s:s}}", "changed", changes, "run_id",
                  json_object_get(copy.run, "id"), "status", json_object_get(copy.run, "status"),
                  "newer", is_newer, "trusted", copy.is_trusted, "signed_by", "name",
                  copy.signer.name, "role", journal_signer_role(&copy));
    json_object_set_new(document, "signer_expired", json_boolean(copy.signer_has_expired));
    json_object_set_new(document, "signed_by_caller", json_boolean(copy.is_signed_by_caller));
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
