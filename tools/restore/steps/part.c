#include "part.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "config/settings.h"
#include "restore/place/discard.h"
#include "result.h"
#include "service/service.h"

enum { SERVER_NAME_MAX = 200 }; /* as in 17/main/NAME */

/* After a failure. What the caller says is why the restore failed. */
static void start_node_again(const cx_run *run, const restore_options *option,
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
static bool needs_stop(const restore_options *option, const restore_job *job)
{
    return option->target == NULL &&
           (job->target == NULL || option->services.stop_command != NULL ||
            option->services.start_command != NULL || writes_to_node(job));
}

/* If the node was stopped here, it is started again in every case, with the old data or with the
 * new. */
static bool swap_data(const cx_run *run, const restore_options *option, restore_job *job,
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
    restore_remark_earlier(run, job);
    if (!restore_find_added(job, err))
        return false;
    restore_announce_added(run, job);
    return true;
}

static bool stage_folders(restore_job *job, cx_err *err)
{
    job->progress = cx_progress_start(job->progress_kind, job->is_asked ? "fetching" : "restoring",
                                      job->present.fetched_file_bytes, cx_now_ms());
    if (!restore_make_stages(job, err))
        return false;
    if (!restore_fill_stages(job, err))
        return restore_keep_stages(job, err);
    job->progress.done = job->progress.total; /* hard links and lost files have no bytes */
    cx_progress_end(&job->progress, cx_now_ms());
    return true;
}

static bool has_description(const cx_config *config, const char *service)
{
    CX_AUTO(cx_free) char *name = cx_format("services/%s.yaml", service);
    CX_AUTO(cx_free) char *path = cx_settings_resolve(config, name);

    return cx_exists(path);
}

/* Opens the backup that the options name, and for a restore of a service in place its description. */
static bool open_backup(const cx_run *run, const restore_options *option, restore_job *job,
                        json_t **service, cx_err *err)
{
    cx_source_options source = option->source;
    bool needs_description = option->service != NULL && option->target == NULL;

    source.is_look = option->target != NULL;
    source.completes = true;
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
static bool confine_to_service(const cx_run *run, const restore_options *option, restore_job *job,
                               json_t **service, cx_err *err)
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

static bool plan_job(const cx_run *run, const restore_options *option, restore_job *job,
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
        return job->database.is_chosen
                   ? cx_hint(err, "for one table, load the database under another name with --as")
               : path != NULL || option->source.at != NULL
                   ? cx_hint(err, "write --path before each path, and quotes around a pattern or a "
                                  "day with its time")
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

static bool wants_streams(const restore_options *option, const restore_job *job)
{
    return job->service != NULL && option->target == NULL && job->glob == NULL &&
           (option->components.count == 0 || cx_list_has(&option->components, cx_manifest_streams));
}

static bool has_dumps(const restore_options *option, const restore_job *job)
{
    return wants_streams(option, job) &&
           cx_manifest_find(job->backup->manifest, cx_manifest_streams) != NULL;
}

/* Does what a dry run can: it stops nothing, so it leaves out the holders that the restore would stop. */
static bool try_job(const cx_run *run, const restore_options *option, restore_job *job, cx_err *err)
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

/* Turns --database into a restore of the service's streams. `option` borrows `streams`. */
static bool choose_database(restore_options *option, restore_job *job, cx_list *streams,
                            cx_err *err)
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
    if (option->service == NULL)
        return cx_fail(err, CX_NOT_FOUND,
                       "no service of this host has a dump of PostgreSQL, MariaDB or MySQL");
    cx_list_add(streams, cx_manifest_streams);
    option->components = *streams;
    job->database.is_chosen = true;
    job->database.name = option->database;
    job->database.stream = option->database_stream;
    if (option->database_as != NULL && strcmp(option->database_as, option->database) != 0)
        job->database.copy_name = option->database_as;
    return true;
}

/* ---- the steps */

static bool fetch_part(const cx_run *run, restore_part *part, cx_err *err)
{
    restore_job *job = &part->job;
    cx_scratch *dumps = &part->dumps;

    if ((has_dumps(&part->option, job) && !restore_open_dumps(job, dumps, err)) ||
        !restore_check_room(run, job, dumps->path != NULL ? dumps : NULL, err) ||
        (dumps->path != NULL && !restore_fetch_streams(job, dumps, err)) ||
        (job->database.is_chosen && !restore_pick_database(run, job, dumps->path, err)))
        return false;
    if (job->place_count > 0 && !stage_folders(job, err)) {
        dumps->stays = job->resume.keeps_stages;
        return false;
    }
    return restore_check_usable(run, job->backup, err);
}

static bool open_part(const cx_run *run, const cx_config *config, const restore_options *option,
                      const restore_part *earlier, restore_part *part, cx_err *err)
{
    restore_job *job = &part->job;

    *part = (restore_part){.option = *option, .left_out = json_array(), .loaded = json_array()};
    if (option->service != NULL)
        part->option.service = part->service_name = cx_strdup(option->service);
    job->config = config;
    job->backup = &part->backup;
    job->way_back = option->way_back;
    job->earlier_job = earlier != NULL ? &earlier->job : NULL;
    job->progress_kind = run->quiet ? "none" : option->progress;
    job->lock_fd = job->node_lock_fd = -1;
    job->held.left_out = part->left_out;
    if (!choose_database(&part->option, job, &part->streams, err) ||
        !plan_job(run, &part->option, job, &part->service, part->left_out, err))
        return false;
    if (job->database.is_chosen)
        restore_narrow_dumps(job);
    restore_list_left_out(job, part->option.components.count == 0, part->left_out);
    return true;
}

/* Opens and fetches the part from the one service that has its database, which only the dumps tell. */
static bool search_database(const cx_run *run, const cx_config *config, restore_options option,
                            const cx_list *services, restore_part *part, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer reasons = {0};
    const char *found = NULL;

    for (size_t i = 0; i < services->count; i++) {
        CX_AUTO(restore_part_close) restore_part other = {0};
        restore_part *tried = found == NULL ? part : &other;

        option.service = services->items[i];
        if (open_part(run, config, &option, NULL, tried, err) && fetch_part(run, tried, err)) {
            if (found != NULL)
                return cx_fail(err, CX_USAGE, "both %s and %s have a database %s", found,
                               option.service, option.database) ||
                       cx_hint(err, "choose one with --service; nothing was restored");
            found = option.service;
        } else if (err->code == CX_NOT_FOUND) {
            cx_buffer_addf(&reasons, "; %s: %s", option.service, err->message);
            restore_part_close(tried);
        } else {
            return cx_wrap(err, "%s", option.service) ||
                   cx_hint(err,
                           "with --service, only that one's dump is read; nothing was restored");
        }
    }
    return found != NULL || cx_fail(err, CX_NOT_FOUND, "no dump has a database %s%s",
                                    option.database, (const char *)reasons.data);
}

bool restore_part_open(const cx_run *run, const cx_config *config, const restore_options *given,
                       const restore_part *earlier, restore_part *part, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list services = {0};
    CX_AUTO(cx_free)
    char *of_id = run->arg_count > 0
                      ? cx_backup_name(run->args[0], given->source.node_id ?: config->node_id)
                      : NULL;
    restore_options option = *given;

    if (option.database != NULL)
        option.service = option.service ?: option.source.name ?: of_id;
    if (option.database != NULL && option.service == NULL) {
        if (!restore_list_database_services(config, &services, err))
            return false;
        if (services.count > 1)
            return search_database(run, config, option, &services, part, err);
        option.service = services.count > 0 ? services.items[0] : NULL;
    }
    return open_part(run, config, &option, earlier, part, err);
}

void restore_part_close(restore_part *part)
{
    if (part->job.config == NULL)
        return;
    cx_scratch_close(&part->dumps);
    restore_job_close(&part->job);
    restore_close(&part->backup);
    cx_list_free(&part->streams);
    cx_json_free(&part->loaded);
    cx_json_free(&part->left_out);
    cx_json_free(&part->service);
    cx_free(&part->service_name);
    part->job.config = NULL;
}

bool restore_part_stops_node(const restore_part *part)
{
    return needs_stop(&part->option, &part->job);
}

bool restore_part_fetch(const cx_run *run, restore_part *part, cx_err *err)
{
    /* A search for its database has fetched it. */
    if (part->dumps.path != NULL ||
        (compare_places(run, &part->job, err) && (run->dry_run || fetch_part(run, part, err))))
        return true;
    restore_explain(&part->job, err);
    return false;
}

bool restore_part_try(const cx_run *run, restore_part *part, cx_err *err)
{
    if (!try_job(run, &part->option, &part->job, err))
        return false;
    if (part->job.glob != NULL && restore_is_in_place(&part->job))
        restore_list_replaced(&part->job);
    return true;
}

bool restore_part_has_dumps(const restore_part *part)
{
    return has_dumps(&part->option, &part->job);
}

bool restore_part_has_files(const restore_part *part)
{
    return has_something_to_swap(&part->job);
}

static bool is_of_service(const restore_part *part)
{
    return part->job.service != NULL && part->option.target == NULL;
}

/* `--component files --no-services` is the first half of a restore, as in a recovery. */
static bool has_last_command(const restore_part *part)
{
    const restore_job *job = &part->job;

    return is_of_service(part) && job->glob == NULL && !restore_is_copy(&job->database) &&
           restore_last_command(job->service) != NULL &&
           (wants_streams(&part->option, job) || !part->option.services.no_services);
}

bool restore_part_replace(const cx_run *run, restore_part *part, cx_err *err)
{
    const bool swaps = restore_part_has_files(part);

    part->started =
        is_of_service(part) && (swaps || part->dumps.path != NULL || has_last_command(part));
    if (part->started ? restore_replace_service(run, &part->job, &part->option.services, swaps,
                                                part->dumps.path, part->loaded, err)
                      : !swaps || swap_data(run, &part->option, &part->job, &part->started, err))
        return true;
    restore_explain(&part->job, err);
    return false;
}

bool restore_part_finish(const cx_run *run, restore_part *part, cx_err *err)
{
    restore_job *job = &part->job;

    restore_remark_faults(run, job);
    restore_placed_forget(&job->recovery.placed, job->spared);
    /* What damage has cost keeps its earlier content, which the list must not take for the new one. */
    return (job->backup->lost != NULL || restore_recovery_finish(&job->recovery, err)) &&
           (!has_last_command(part) || restore_run_last_command(run, job, err));
}

bool restore_part_is_lacking(const restore_part *part)
{
    const restore_job *job = &part->job;

    return job->damaged.total > 0 || (job->added.is_exact && job->added.is_incomplete) ||
           restore_count_lacks(part->left_out) > 0;
}

json_t *restore_part_tell(cx_run *run, restore_part *part)
{
    restore_job *job = &part->job;
    json_t *document;

    restore_remark_result(run, job, part->left_out);
    document = restore_make_result(run, job, part->left_out, part->started);
    json_object_set_new(document, "restart", restore_list_restarts(&job->held));
    if (job->glob != NULL && restore_is_in_place(job))
        json_object_set_new(document, "replaced", cx_json_texts(&job->replaced_paths));
    restore_tell_added(job, document);
    restore_tell_lost(run, job->backup, document);
    if (job->recovery.is_active)
        json_object_set(document, "recovery", job->recovery.fates);
    if (job->database.is_chosen && part->dumps.path == NULL)
        cx_remark(run, "only the restore itself finds out whether the dump has this database");
    if (job->database.is_chosen)
        json_object_update_new(document,
                               json_pack("{s:o, s:o}", "database", cx_json_text(job->database.name),
                                         "database_as", cx_json_text(job->database.copy_name)));
    run->answer_no |= restore_part_is_lacking(part);
    if (run->dry_run) {
        json_object_set_new(document, "changed", json_false());
        json_object_set_new(document, "verified", json_false());
        return document;
    }
    if (json_array_size(part->loaded) > 0)
        json_object_set_new(document, "changed", json_true());
    json_object_set(document, "loaded", part->loaded);
    json_object_set_new(document, "messages",
                        job->messages != NULL ? json_incref(job->messages) : json_null());
    restore_tell_undone(run, job);
    return document;
}

bool restore_part_run(cx_run *run, restore_part *part, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL, *discarded = json_array();
    CX_AUTO(cx_fd_close) int lock_fd = -1;
    restore_job *job = &part->job;

    if (!restore_part_fetch(run, part, err) || (run->dry_run && !restore_part_try(run, part, err)))
        return false;
    if (!run->dry_run &&
        !((!is_of_service(part) ||
           restore_await_backup(run, job->config, part->service_name, &lock_fd, err)) &&
          restore_part_replace(run, part, err)))
        return false;
    cx_fd_close(&lock_fd);
    if (!run->dry_run && !(restore_part_finish(run, part, err) &&
                           (!job->discards_old || restore_part_is_lacking(part) ||
                            restore_discard_old(run, job, discarded, err))))
        return false;
    document = restore_part_tell(run, part);
    restore_tell_discarded(discarded, document);
    return cx_emit(run, document, err) && restore_check_whole(&part->backup, err);
}
