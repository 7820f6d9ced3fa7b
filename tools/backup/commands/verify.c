/* verify: reads backups back. */
#include "repo/read/verify.h"

#include <string.h>

#include "backup/common/backup.h"
#include "backup/findings/findings.h"
#include "base/text.h"
#include "base/time.h"
#include "command/kit_keys.h"
#include "command/kit_note.h"

enum { DAMAGED_SHOWN = 5 };

struct verify_options {
    backup_place place;
    const char *identity;
    cx_kit_options kit;
    const char *trusted_key;
    const char *progress;
    bool latest;
    bool all, all_names, no_services;
};

static const cx_option options[] = {
    {"latest", CX_FLAG(struct verify_options, latest), NULL, NULL, "the newest one (the default)"},
    {"all-names", CX_FLAG(struct verify_options, all_names), NULL, NULL,
     "the newest of the node and of each service (the default)"},
    {"no-services", CX_FLAG(struct verify_options, no_services), NULL, NULL,
     "only the node's own backups"},
    {"all", CX_FLAG(struct verify_options, all), NULL, NULL, "every one"},
    CX_KIT_OPTIONS(struct verify_options, kit),
    {"identity", CX_TEXT(struct verify_options, identity), "FILE", NULL,
     "age identity: check the content, too"},
    {"trusted-key", CX_TEXT(struct verify_options, trusted_key), "FILE", NULL,
     "minisign public key of the node; default: sign.pub of the node's keys, else the one in the "
     "storage, which proves that a backup is intact but not who made it"},
    BACKUP_PLACE_OPTIONS(struct verify_options, place),
    CX_DEST_DOWNLOAD_OPTION(struct verify_options, place.limits),
    {"progress", CX_CHOICE(struct verify_options, progress), "auto|json|none", "auto",
     "auto: a bar when stderr is a terminal"},
    {0},
};

static bool choose_backups(cx_run *run, const struct verify_options *option, cx_repo *repo,
                           cx_list *ids, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list chosen = {0};

    if (run->arg_count > 0) {
        if (option->all || option->latest)
            return cx_fail(err, CX_USAGE, "verify: an ID, --latest or --all, not two of them");
        for (size_t i = 0; i < run->arg_count; i++)
            cx_list_add(ids, run->args[i]);
        return true;
    }
    if (!backup_choose_ids(repo, option->all, !option->no_services, &chosen, err))
        return false;
    for (size_t i = chosen.count; i-- > 0;)
        cx_list_add(ids, chosen.items[i]);
    return true;
}

/* One backup in the document of `verify`. */
static json_t *verified_to_json(const char *id, const cx_verified *verified,
                                const cx_age_recipients *today)
{
    json_t *problems = json_array();

    for (size_t i = 0; i < verified->problem_count; i++)
        json_array_append_new(
            problems, json_pack("{s:o, s:o}", "object", cx_json_text(verified->problems[i].object),
                                "reason", cx_json_text(verified->problems[i].reason)));
    return json_pack("{s:s, s:b, s:b, s:o, s:I, s:I, s:I, s:I, s:o, s:o}", "id", id, "ok",
                     verified->problems_total == 0, "content", verified->has_content,
                     "opens_for_all", backup_opens_for_all(&verified->recipients, today),
                     "segments", (json_int_t)verified->segments, "files",
                     (json_int_t)verified->files, "read_bytes", (json_int_t)verified->read_bytes,
                     "problem_count", (json_int_t)verified->problems_total, "problems", problems,
                     "lost", verified->has_content ? cx_json_texts(&verified->lost) : json_null());
}

/* A table has no room for the reasons. */
static void remark_problems(const cx_run *run, const cx_repo *repo, const json_t *backups)
{
    const json_t *backup;
    size_t at, damaged = 0;

    json_array_foreach (backups, at, backup) {
        const json_t *first = json_array_get(json_object_get(backup, "problems"), 0);

        if (first != NULL && damaged++ < DAMAGED_SHOWN)
            cx_remark(run, "%s: %s", cx_json_text_or_empty(backup, "id"),
                      cx_json_text_or_empty(first, "reason"));
    }
    if (damaged > 0)
        cx_remark(run,
                  "--json names every problem, --identity the lost files. The next backup stores "
                  "again what this host still has; a good copy repairs all of it: sudo caxton "
                  "backup copy --all --repo OTHER --to %s",
                  cx_dest_name(repo->dest));
}

static int64_t stored_bytes(cx_repo *repo, const char *id)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    int64_t bytes = 0;
    cx_err ignored;

    if (!cx_repo_manifest(repo, id, NULL, &manifest, NULL, &ignored))
        return 0;
    for (size_t i = 0; i < manifest->component_count; i++)
        bytes += manifest->components[i].stored_bytes;
    return bytes;
}

static bool verify_backups(cx_run *run, const void *parsed, cx_err *err)
{
    const struct verify_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_repo_close) cx_repo *repo = NULL;
    CX_AUTO(cx_age_identities_free) cx_age_identities *identities = NULL;
    CX_AUTO(cx_kit_content_free) cx_kit_content kit = {0};
    CX_AUTO(cx_list_free) cx_list ids = {0};
    CX_AUTO(cx_segments_close) cx_segments *checked = NULL;
    CX_AUTO(cx_json_free)
    json_t *document = NULL, *problems = json_object(), *findings = json_array();
    json_t *backups = json_array();
    cx_age_recipients today = {0};
    cx_minisign_public key;
    cx_progress progress;
    bool is_trusted = false, all_right = true;
    uint64_t salt;

    document = json_pack("{s:b, s:b, s:o}", "ok", false, "trusted", false, "backups", backups);
    if (!backup_config(run, &config, err) || !backup_open_repo(config, &option->place, &repo, err))
        return false;
    backup_note_listing(run, repo, NULL);
    if (!choose_backups(run, option, repo, &ids, err) ||
        !backup_read_recipients(run, &today, err) ||
        !backup_trusted_key(run, option->trusted_key, repo, &key, &is_trusted, err) ||
        !cx_kit_read_identities(&option->kit, option->identity, &kit, &identities, err))
        return false;
    cx_kit_note_given(run, option->kit.path, option->kit.passphrase_file);
    cx_random(&salt, sizeof salt);
    checked = cx_segments_open(salt);
    progress =
        cx_progress_start(run->quiet ? "none" : option->progress, "verifying",
                          ids.count == 1 ? stored_bytes(repo, ids.items[0]) : 0, cx_now_ms());
    for (size_t i = 0; i < ids.count; i++) {
        CX_AUTO(cx_verified_free) cx_verified verified = {0};
        cx_verify_spec spec = {repo, &key, identities, checked, &progress};

        if (!cx_verify_backup(&spec, ids.items[i], &verified, err))
            return false;
        backup_add_verified(ids.items[i], &verified, problems);
        json_array_append_new(backups, verified_to_json(ids.items[i], &verified, &today));
        backup_add_place(run, repo, json_array_get(backups, i));
        /* Of all of them the older ones may be for the recipients of their time. */
        all_right = all_right && verified.problems_total == 0 &&
                    ((option->all && i > 0) ||
                     !json_is_false(backup_opens_for_all(&verified.recipients, &today)));
    }
    cx_progress_end(&progress, cx_now_ms());
    if (backup_is_own_key(run, &key))
        backup_note_verified(run, repo, &key, problems);
    if (all_right)
        backup_list_findings(config, &(backup_repos){&repo, 1}, findings);
    backup_remark_findings(run, findings);
    if (run->table)
        remark_problems(run, repo, backups);
    json_object_set_new(document, "ok", json_boolean(all_right));
    json_object_set_new(document, "trusted", json_boolean(is_trusted));
    json_object_set_new(document, "duration_seconds",
                        cx_json_figure((double)(cx_now_ms() - run->started_ms) / 1000));
    run->answer_no = !all_right;
    return cx_emit(run, document, err);
}

const cx_command backup_verify = {
    .name = "verify",
    .arguments = "[ID…|-]",
    .ids = {.kind = "backup", .mode = CX_IDS_ALL, .needs_input = true},
    .summary = "read backups back and name every object that is damaged or missing",
    .description =
        "Without an identity it checks signatures and digests of everything that is stored, and "
        "whether each recipient in the node's recipients.txt can open the backup (with --all: the "
        "newest one). With an identity it also decrypts the backup and compares every file with "
        "its SHA-256, and `lost` names the paths that a restore would lack. Damage is noted in the "
        "storage, so that the next backup stores again what the host still has. Exit status 1: "
        "something is wrong.",
    .options = options,
    .options_size = sizeof(struct verify_options),
    .run = verify_backups,
};
