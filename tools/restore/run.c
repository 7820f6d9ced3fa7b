/* run: restores a backup. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "config/settings.h"
#include "restore.h"
#include "service/service.h"

enum { SERVER_NAME_MAX = 200 }; /* as in 17/main/NAME */

struct run_options {
    cx_source_options source;
    restore_services services;
    const char *target;
    cx_list components;
    const char *progress;
    bool discard_old;
    bool with_rights, with_search_path;
    bool partial;
    bool exact;
    const char *service;
    const char *database, *database_as, *database_stream;
    const char *recovery;
};

static const cx_option options[] = {
    CX_SOURCE_OPTIONS_BUT_SERVICE(struct run_options, source),
    {"target", CX_TEXT(struct run_options, target), "DIR", NULL,
     "restore into this directory, and leave the node alone; what is there and not in the backup "
     "stays; / puts backed-up directories back in their place"},
    {"service", CX_TEXT(struct run_options, service), "SERVICE", NULL,
     "restore this service: its directories with its units stopped, then what its commands "
     "printed, with only its database running; a service file that the host lacks comes from the "
     "backup"},
    {"database", CX_TEXT(struct run_options, database), "NAME", NULL,
     "restore only this database of PostgreSQL or MariaDB from a service's dump; --service is "
     "needed only if several have dumps"},
    {"as", CX_TEXT(struct run_options, database_as), "NAME", NULL,
     "with --database: load it under this new name; nothing is stopped"},
    {"stream", CX_TEXT(struct run_options, database_stream), "NAME", NULL,
     "with --database: the dump to take it from, if several of the service have that name"},
    {"component", CX_LIST(struct run_options, components), "C", NULL,
     "only this component; default: everything in the node's data directory (with --target: "
     "everything)"},
    {"path", CX_TEXT(struct run_options, source.path), "GLOB", NULL,
     "only paths that match, or that are in a matching directory, from all backups of the "
     "host; without --target they go back in their place; everything else stays as it is"},
    {"exact", CX_FLAG(struct run_options, exact), NULL, NULL,
     "with --path: move the files that were added since the backup into the kept copy, which is in "
     "no backup"},
    RESTORE_SERVICE_OPTIONS(struct run_options, services),
    {"discard-old", CX_FLAG(struct run_options, discard_old), NULL, NULL,
     "if the restore succeeds, remove the old data that this and earlier restores replaced"},
    {"partial", CX_FLAG(struct run_options, partial), NULL, NULL,
     "restore the node or the service although the backup has lost files; their present copies "
     "stay"},
    {"with-rights", CX_FLAG(struct run_options, with_rights), NULL, NULL,
     "for directories that are not the node's: also bring back set-uid programs, capabilities, "
     "devices, and root's links in directories of others. Use it only if nobody but root could "
     "make the backup. It is the default for a backup that this host has signed with today's "
     "sign.key, if only root can read that and --trusted-key is not given"},
    {"with-search-path", CX_FLAG(struct run_options, with_search_path), NULL, NULL,
     RESTORE_SEARCH_PATH_HELP},
    {"recovery", CX_TEXT(struct run_options, recovery), "FILE", NULL,
     "for caxton recover: its plan, by which a new host keeps its own disks, network and login"},
    {"progress", CX_CHOICE(struct run_options, progress), "auto|json|none", "auto",
     "auto: a bar when stderr is a terminal"},
    {0},
};

/* After a failure. What the caller says is why the restore failed. */
static void start_node_again(const cx_run *run, const struct run_options *option,
                             const restore_job *job, bool *started)
{
    cx_err err;

    if (!restore_start(run, job->config, &option->services, true, started, &err) && !*started)
        cx_remark(run, "the node is stopped, and could not be started again: %s", err.message);
}

static bool writes_to_node(const restore_job *job)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_free) char *data_dir = realpath(job->config->data_dir, NULL);

    for (size_t i = 0; i < job->place_count; i++)
        if (cx_path_is_within(job->places[i].merged_into ?: job->places[i].path,
                              job->config->data_dir))
            return true;
    for (size_t i = 0; data_dir != NULL && i < index->count; i++)
        if (cx_source_is_below(index->entries[i].path, data_dir + 1) &&
            restore_wants(job, index->entries[i].path))
            return true;
    return false;
}

/* Files that go back in their place by --path are seldom the node's. */
static bool needs_stop(const struct run_options *option, const restore_job *job)
{
    return option->target == NULL &&
           (job->target == NULL || option->services.stop_command != NULL ||
            option->services.start_command != NULL || writes_to_node(job));
}

/* If the node was stopped here, it is started again in every case, with the old data or with the
 * new. */
static bool swap_data(cx_run *run, const struct run_options *option, restore_job *job,
                      bool *started, cx_err *err)
{
    bool stopped = false, swapped;

    *started = false;
    if (!needs_stop(option, job))
        return restore_swap(job, err);
    if (!restore_stop(run, job->config, &option->services, &stopped, err)) {
        if (stopped)
            start_node_again(run, option, job, started);
        return false;
    }
    swapped = restore_swap(job, err);
    cx_fd_close(&job->node_lock_fd);
    if (!swapped) {
        if (stopped)
            start_node_again(run, option, job, started);
        return false;
    }
    if (restore_start(run, job->config, &option->services, stopped, started, err))
        return true;
    cx_wrap(err, "the data is restored");
    return cx_hint(err, "the old data is kept: sudo caxton restore verify lists it");
}

/* Nothing is stopped when all that was asked for is lost. */
static bool has_something_to_swap(const restore_job *job)
{
    for (size_t i = 0; i < job->place_count; i++)
        if (job->places[i].is_used)
            return true;
    return job->place_count > 0 && job->backup->lost == NULL;
}

static bool compare_places(const cx_run *run, restore_job *job, cx_err *err)
{
    if (job->place_count == 0)
        return true;
    job->progress = cx_progress_start(job->progress_kind, "comparing", 0, cx_now_ms());
    if ((!run->dry_run && !restore_lock(job, err)) || !restore_find_present(job, err))
        return false;
    if (job->progress.done > 0)
        cx_progress_end(&job->progress, cx_now_ms());
    if (!restore_find_added(job, err))
        return false;
    restore_announce_added(run, job);
    return true;
}

static bool stage_folders(cx_run *run, restore_job *job, cx_err *err)
{
    const int64_t missing = restore_count_missing(job->backup);

    job->progress = cx_progress_start(job->progress_kind, "restoring",
                                      job->present.fetched_file_bytes, cx_now_ms());
    if (!restore_make_stages(job, err))
        return false;
    if (!restore_fill_stages(job, err))
        return restore_keep_stages(job, err);
    job->progress.done = job->progress.total; /* hard links and lost files have no bytes */
    cx_progress_end(&job->progress, cx_now_ms());
    if (missing > 0)
        cx_remark(run,
                  "%lld files or directories could not be read when the backup was made, and are "
                  "not in it",
                  (long long)missing);
    return true;
}

static bool has_description(const cx_config *config, const char *service)
{
    CX_AUTO(cx_free) char *name = cx_format("services/%s.yaml", service);
    CX_AUTO(cx_free) char *path = cx_settings_resolve(config, name);

    return cx_exists(path);
}

/* Opens the backup that the options name, and for a restore of a service in place its description. */
static bool open_backup(const cx_run *run, const struct run_options *option, restore_job *job,
                        json_t **service, cx_err *err)
{
    cx_source_options source = option->source;
    bool needs_description = option->service != NULL && option->target == NULL;

    source.is_look = option->target != NULL;
    if (option->service != NULL)
        source.name = option->service;
    if (needs_description && !cx_service_find(job->config, option->service, service, err) &&
        (err->code != CX_NOT_FOUND || has_description(job->config, option->service)))
        return false;
    if (!restore_open(run, job->config, &source, true, job->backup, err))
        return needs_description && *service == NULL
                   ? cx_wrap(err, "this host has no service %s", option->service)
                   : restore_explain_absence(job, err);
    return !needs_description || *service != NULL ||
           restore_take_description(run, job->config, job->backup, option->service, service, err);
}

/* With the root directory as the target, the backup alone would say where root writes. So the host's description says it. */
static bool confine_to_service(const cx_run *run, const struct run_options *option,
                               restore_job *job, json_t **service, cx_err *err)
{
    job->target = option->target;
    if (option->service == NULL || option->target == NULL || geteuid() != 0 ||
        !job->backup->is_key_shared || !cx_path_is_within("/", option->target))
        return true;
    if (!cx_service_find(job->config, option->service, service, err))
        return cx_hint(err, "other users than root can sign backups on this host: let the backup "
                            "say where to write by naming the key, --trusted-key FILE");
    job->target = NULL;
    cx_remark(run, "only the files that the service file of %s names are restored",
              option->service);
    return true;
}

static bool follow_recovery(const cx_run *run, restore_job *job, const char *plan, cx_err *err)
{
    const restore_recovery_spec spec = {.plan = plan,
                                        .backup = job->backup,
                                        .is_dry_run = run->dry_run,
                                        .is_in_place =
                                            job->target == NULL || restore_is_in_place(job),
                                        .is_of_service = job->service != NULL,
                                        .gives_rights = job->gives_rights,
                                        .attributes_lost = &job->attributes_lost};

    return restore_choose_by_fate(&spec, &job->recovery, err);
}

static bool plan_job(const cx_run *run, const struct run_options *option, restore_job *job,
                     json_t **service, json_t *left_out, cx_err *err)
{
    const char *path = option->source.path;
    CX_AUTO(cx_free) char *glob = cx_source_path(path);
    const bool is_named =
        run->arg_count > 0 || option->service != NULL || option->source.name != NULL;
    bool has_files;

    job->added.is_exact = option->exact;
    if (option->exact && path != NULL && path[0] == '/' && !restore_check_exact_path(path, err))
        return false;
    if (path != NULL && path[0] != '\0' && glob == NULL &&
        (option->target == NULL || (!is_named && cx_is_same_file(option->target, "/"))))
        return cx_fail(err, CX_USAGE, "--path %s means everything: give --target, or leave it out",
                       path);
    if (run->arg_count > 0 && !cx_check_backup_id(run->args[0], err))
        return path != NULL || option->source.at != NULL
                   ? cx_hint(err, "put quotes around a pattern, and around a day with its time")
                   : cx_hint(
                         err,
                         "for a file, write --path before it; for a database, --database; for a "
                         "service, --service");
    job->backup->accepts_loss = option->partial || option->target != NULL || path != NULL;
    job->backup->skips_files =
        option->components.count > 0 && !cx_list_has(&option->components, cx_manifest_files);
    if (!open_backup(run, option, job, service, err) ||
        !confine_to_service(run, option, job, service, err))
        return false;
    job->glob = job->backup->source.glob;
    has_files = cx_manifest_find(job->backup->manifest, cx_manifest_files) != NULL;
    job->service = *service;
    if (cx_service_is_rest(job->service)) {
        if (job->glob == NULL)
            return cx_fail(err, CX_USAGE,
                           "the rest of a host is not restored over a running one") ||
                   cx_hint(err,
                           "restore a part with --path, or all into a directory with --target; "
                           "sudo caxton recover brings it back on a new host");
        job->service = NULL;
    }
    if (restore_is_of_node(job) && job->glob != NULL && has_files)
        job->target = "/";
    if (job->glob != NULL && restore_is_in_place(job) && option->recovery == NULL &&
        option->services.stop_command == NULL)
        restore_find_untouched(job, left_out);
    job->gives_rights = has_files && (option->with_rights || job->backup->has_true_rights);
    job->discards_old = option->discard_old;
    job->uses_search_path = option->with_search_path;
    job->resume.takes_default =
        run->arg_count == 0 && !option->source.latest && option->source.at == NULL;
    if (job->database.is_chosen &&
        cx_manifest_find(job->backup->manifest, cx_manifest_streams) == NULL)
        return cx_fail(err, CX_NOT_FOUND, "backup %s has no dump", job->backup->manifest->id) ||
               cx_hint(err, "leave --service out, or name the database's own; on several hosts, "
                            "that of the primary has the dumps");
    if ((option->recovery != NULL && !follow_recovery(run, job, option->recovery, err)) ||
        !restore_lay_out(job, &option->components, err) ||
        (job->service != NULL && job->glob == NULL && !job->database.is_chosen &&
         !restore_take_certificate(run, job, err)))
        return false;
    return job->place_count > 0 || job->backup->lost != NULL || job->recovery.is_active ||
           job->untouched.count > 0 || (job->spared != NULL && cx_map_count(job->spared) > 0) ||
           (job->service != NULL && job->glob == NULL) ||
           cx_fail(err, CX_NOT_FOUND,
                   "what is asked for of backup %s has no place on this host: give --target DIR",
                   job->backup->manifest->id);
}

static bool wants_streams(const struct run_options *option, const restore_job *job)
{
    return job->service != NULL && option->target == NULL && job->glob == NULL &&
           (option->components.count == 0 || cx_list_has(&option->components, cx_manifest_streams));
}

static bool has_dumps(const struct run_options *option, const restore_job *job)
{
    return wants_streams(option, job) &&
           cx_manifest_find(job->backup->manifest, cx_manifest_streams) != NULL;
}

/* The old data is discarded last: until the streams are loaded it may still be needed. */
static bool restore_job_data(cx_run *run, const struct run_options *option, restore_job *job,
                             json_t *loaded, bool *started, size_t *discarded, cx_err *err)
{
    CX_AUTO(cx_scratch_close) cx_scratch streams = {0};
    bool is_service = job->service != NULL && option->target == NULL;
    /* `--component files --no-services` is the first half of a restore, as in a recovery. */
    bool has_last_command = is_service && job->glob == NULL && !restore_is_copy(&job->database) &&
                            restore_last_command(job->service) != NULL &&
                            (wants_streams(option, job) || !option->services.no_services);

    if ((has_dumps(option, job) && !restore_open_dumps(job, &streams, err)) ||
        !restore_check_room(run, job, streams.path != NULL ? &streams : NULL, err) ||
        (streams.path != NULL && !restore_fetch_streams(job, &streams, err)) ||
        (job->database.is_chosen && !restore_pick_database(run, job, streams.path, err)))
        return false;
    if (job->place_count > 0 && !stage_folders(run, job, err)) {
        streams.stays = job->resume.keeps_stages;
        return false;
    }
    if (!restore_check_usable(run, job->backup, err))
        return false;

    bool swaps = has_something_to_swap(job);

    if (is_service && (swaps || streams.path != NULL || has_last_command)) {
        if (!restore_replace_service(run, job, &option->services, swaps, streams.path, loaded, err))
            return false;
        *started = true;
    } else if (swaps && !swap_data(run, option, job, started, err)) {
        return false;
    }
    restore_remark_faults(run, job);
    restore_placed_forget(&job->recovery.placed, job->spared);
    /* What damage has cost keeps its earlier content, which the list must not take for the new one. */
    return (job->backup->lost != NULL || restore_recovery_finish(&job->recovery, err)) &&
           (!has_last_command || restore_run_last_command(run, job, err)) &&
           (!option->discard_old || restore_discard_old(run, job, discarded, err));
}

/* Does what a dry run can: it stops nothing, so it leaves out the holders that the restore would stop. */
static bool try_job(const cx_run *run, const struct run_options *option, restore_job *job,
                    cx_err *err)
{
    const cx_scratch unopened = {0};
    const bool is_service = job->service != NULL && option->target == NULL;
    const bool stops = !option->services.no_services && (is_service || needs_stop(option, job));

    if (!restore_check_room(run, job, has_dumps(option, job) ? &unopened : NULL, err))
        return false;
    if (stops && option->services.stop_command != NULL) {
        cx_remark(run, "only the restore itself finds out who holds files after --stop-command");
        return true;
    }
    if (stops && is_service)
        restore_list_writers(job->service, &job->held.stopped);
    else if (stops)
        cx_list_add(&job->held.stopped, "cx-node.service");
    return restore_spare_held(job, err);
}

/* Turns --database into a restore of the service's streams. `option` borrows *service and `streams`. */
static bool choose_database(struct run_options *option, restore_job *job, char **service,
                            cx_list *streams, cx_err *err)
{
    if (option->database == NULL)
        return (option->database_as == NULL && option->database_stream == NULL) ||
               cx_fail(err, CX_USAGE, "--as and --stream need a --database");
    if (option->target != NULL || option->source.path != NULL || option->components.count > 0)
        return cx_fail(err, CX_USAGE,
                       "--database does not go with --target, --path or --component");
    if (option->database[0] == '/' && cx_exists(option->database))
        return cx_fail(err, CX_NOT_FOUND, "--database takes the name of a database in a dump") ||
               cx_hint(err, "a SQLite database is a file: use --path %s", option->database);
    if (!restore_check_database_name("--database", option->database, SERVER_NAME_MAX, err) ||
        (option->database_as != NULL &&
         !restore_check_database_name("--as", option->database_as, 0, err)))
        return false;
    option->service = option->service ?: option->source.name;
    if (option->service == NULL && !restore_find_database_service(job->config, service, err))
        return false;
    option->service = option->service ?: *service;
    cx_list_add(streams, cx_manifest_streams);
    option->components = *streams;
    job->database.is_chosen = true;
    job->database.name = option->database;
    job->database.stream = option->database_stream;
    if (option->database_as != NULL && strcmp(option->database_as, option->database) != 0)
        job->database.copy_name = option->database_as;
    return true;
}

static bool restore_backup_data(cx_run *run, const void *parsed, cx_err *err)
{
    struct run_options chosen = *(const struct run_options *)parsed;
    const struct run_options *option = &chosen;
    CX_AUTO(cx_free) char *database_service = NULL;
    CX_AUTO(cx_list_free) cx_list streams = {0};
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *service = NULL;
    CX_AUTO(restore_close) restore_backup backup = {0};
    CX_AUTO(restore_job_close)
    restore_job job = {.backup = &backup,
                       .progress_kind = run->quiet ? "none" : option->progress,
                       .lock_fd = -1,
                       .node_lock_fd = -1};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_json_free) json_t *left_out = json_array();
    CX_AUTO(cx_json_free) json_t *loaded = json_array();
    CX_AUTO(cx_list_free) cx_list replaced = {0};
    bool is_compared, started = false;
    size_t discarded = 0;

    if (!cx_kit_load_config(run, &option->source.kit, &config, err))
        return false;
    job.config = config;
    job.held.left_out = left_out;
    if (!choose_database(&chosen, &job, &database_service, &streams, err) ||
        !plan_job(run, option, &job, &service, left_out, err))
        return false;
    restore_list_left_out(&job, option->components.count == 0, left_out);
    is_compared = compare_places(run, &job, err);
    if (is_compared && job.glob != NULL && restore_is_in_place(&job))
        restore_list_replaced(&job, &replaced);
    if (!is_compared ||
        !(run->dry_run ? try_job(run, option, &job, err)
                       : restore_job_data(run, option, &job, loaded, &started, &discarded, err))) {
        restore_explain(&job, err);
        return false;
    }
    restore_remark_result(run, &job, left_out);
    document = restore_make_result(run, &job, left_out, started, discarded);
    json_object_set_new(document, "restart", restore_list_restarts(&job.held));
    if (job.glob != NULL && restore_is_in_place(&job))
        json_object_set_new(document, "replaced", restore_tell_replaced(&job, &replaced));
    restore_tell_added(&job, document);
    restore_tell_lost(run, &backup, document);
    if (job.recovery.is_active)
        json_object_set(document, "recovery", job.recovery.fates);
    if (job.database.is_chosen && run->dry_run)
        cx_remark(run, "only the restore itself finds out whether the dump has this database");
    if (job.database.is_chosen)
        json_object_update_new(document,
                               json_pack("{s:o, s:o}", "database", cx_json_text(job.database.name),
                                         "database_as", cx_json_text(job.database.copy_name)));
    run->answer_no = job.damaged.total > 0 || (job.added.is_exact && job.added.is_incomplete) ||
                     restore_count_lacks(left_out) > 0;
    if (run->dry_run) {
        json_object_set_new(document, "changed", json_false());
        json_object_set_new(document, "verified", json_false());
        return cx_emit(run, document, err) && restore_check_whole(&backup, err);
    }
    if (json_array_size(loaded) > 0)
        json_object_set_new(document, "changed", json_true());
    json_object_set(document, "loaded", loaded);
    json_object_set_new(document, "messages",
                        job.messages != NULL ? json_incref(job.messages) : json_null());
    restore_tell_undone(run, &job);
    return cx_emit(run, document, err) && restore_check_whole(&backup, err);
}

const cx_command restore_run = {
    .name = "run",
    .arguments = "[ID|-]",
    .arguments_max = 1,
    .ids = {.kind = "backup", .mode = CX_IDS_ONE},
    .summary = "restore a backup",
    .description =
        "--path FILE brings back a file or a directory, --database NAME one database, --service "
        "NAME a service, and --latest "
        "alone the node's agents and messages. --at TIME chooses an earlier backup.\n\n"
        "A directory comes back from all backups of the host together. The exit status is 1 if a "
        "part of it does not: a database that is saved as a dump or that runs, or a missing or "
        "changed file of a package. `left_out` names each, with its command. A SQLite database "
        "that a process has open is "
        "never replaced; for any other held file, `restart` names what must be restarted.\n\n"
        "With --target or --path, files are merged into what is there: each file appears whole, "
        "and those that it replaces are kept in the directory that `previous` names. A file that "
        "has the right SHA-256 already is not fetched. If the rest does not fit, nothing is "
        "restored, and --dry-run fails too. A restore that was cut off goes on at the next run. "
        "For the node, "
        "everything is read, checked and written into a fresh directory beside the old one while "
        "the node runs; then the node is stopped, the directories are exchanged in one step, and "
        "it is started again. The old data stays as NAME.old-… until --discard-old. If the command "
        "is killed, either the old or the new data is in place, and the next run finishes; a "
        "data_dir that is a mount point is merged into instead. The node's backup can't give "
        "special rights: programs lose set-uid and set-gid bits and capabilities, and in a data "
        "directory "
        "that does not belong to root no file belongs to root afterwards; `withheld` in the result "
        "names these files. For the others, see --with-rights. Every file is compared with its "
        "SHA-256. Damage in the storage costs only "
        "the files in it: `lost` names "
        "them all, and the exit status is 65. With --target or --path the rest comes back; the "
        "node or a service is then left as it is, unless you give --partial.",
    .options = options,
    .options_size = sizeof(struct run_options),
    .changes = true,
    .run = restore_backup_data,
};
