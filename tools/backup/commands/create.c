/* create: one backup. */
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/common/backup.h"
#include "backup/host/unsaved.h"
#include "backup/records/records.h"
#include "base/io.h"
#include "base/text.h"
#include "service/service.h"

struct create_options {
    backup_place place;
    backup_key_options keys;
    const char *type;
    cx_list components;
    cx_list paths, exclude, exclude_files;
    bool exclude_caches, one_file_system;
    bool from_stdin;
    const char *stdin_filename;
    const char *service;
    const char *cache_dir;
    const char *progress;
    int64_t wait_ms;
    bool allow_missing;
    bool all_names, no_services;
};

static const cx_option options[] = {
    {"path", CX_LIST(struct create_options, paths), "PATH", NULL,
     "back up this directory or file instead of the node"},
    {"exclude", CX_LIST(struct create_options, exclude), "PATTERN", NULL,
     "with --path: leave out what has this name, like '*.tmp' or cache/, or this path, like "
     "/srv/x/old"},
    {"exclude-file", CX_LIST(struct create_options, exclude_files), "FILE", NULL,
     "with --path: such patterns, one a line; # begins a comment line, and !PATTERN keeps what an "
     "earlier line leaves out"},
    {"exclude-caches", CX_FLAG(struct create_options, exclude_caches), NULL, NULL,
     "with --path: leave out what is in directories that have a CACHEDIR.TAG"},
    {"one-file-system", CX_FLAG(struct create_options, one_file_system), NULL, NULL,
     "with --path: leave out what is mounted below a path"},
    {"stdin", CX_FLAG(struct create_options, from_stdin), NULL, NULL,
     "back up what comes on stdin as one file; it must not be empty"},
    {"stdin-filename", CX_TEXT(struct create_options, stdin_filename), "PATH", NULL,
     "the name of that file; default: stdin"},
    {"service", CX_TEXT(struct create_options, service), "SERVICE", NULL,
     "back up what the service file of SERVICE lists: its directories, and what its commands "
     "print"},
    {"all-names", CX_FLAG(struct create_options, all_names), NULL, NULL,
     "back up the node, and each service that need not be stopped for it (the default)"},
    {"no-services", CX_FLAG(struct create_options, no_services), NULL, NULL,
     "back up only the node"},
    {"type", CX_CHOICE(struct create_options, type), "full|incremental|auto", "auto",
     "full reads every file; auto is full when the last full one is a day old"},
    {"component", CX_LIST(struct create_options, components), "C", NULL,
     "only this component: agent_registry, agent_state, message_queues, configuration, "
     "certificates"},
    BACKUP_PLACE_OPTIONS_BUT_SERVICE(struct create_options, place),
    CX_DEST_UPLOAD_OPTION(struct create_options, place.limits),
    CX_DEST_DOWNLOAD_OPTION(struct create_options, place.limits),
    BACKUP_KEY_OPTIONS(struct create_options, keys),
    {"cache-dir", CX_TEXT(struct create_options, cache_dir), "DIR", NULL,
     "directory for what the node remembers of its last backup; default: .cx-backup in data_dir, "
     "or root's own ~/.cache/caxton/backup"},
    {"progress", CX_CHOICE(struct create_options, progress), "auto|json|none", "auto",
     "auto: a bar when stderr is a terminal"},
    {"wait", CX_DURATION(struct create_options, wait_ms), "DUR", "0s",
     "wait this long for another backup of the same name to end; also for the lock of a service "
     "that is to be stopped (else 1h)"},
    {"allow-missing", CX_FLAG(struct create_options, allow_missing), NULL, NULL,
     "go on even if all files of a component or directory, or all backups in a storage location, "
     "are missing since the last backup, or if a first backup has no file"},
    {0},
};

/* With the first backup on a host without a configuration come its keys, as long as there is nothing that older keys
 * could open. */
static bool make_missing_keys(const cx_run *run, const cx_config *config,
                              const struct create_options *option, const backup_repos *repos,
                              cx_err *err)
{
    CX_AUTO(cx_free) char *folder = backup_key_folder(run);
    CX_AUTO(cx_free) char *recipients = backup_key_path(run, backup_recipients_file);
    CX_AUTO(cx_free) char *sign_key = backup_key_path(run, backup_sign_file);

    if ((option->paths.count == 0 && !option->from_stdin) || config->path[0] != '\0' ||
        run->dry_run || option->keys.recipients_file != NULL || option->keys.sign_key != NULL ||
        cx_exists(recipients) || cx_exists(sign_key))
        return true;
    for (size_t i = 0; i < repos->count; i++) {
        cx_minisign_public key;

        if (cx_repo_sign_key(repos->items[i], &key, err)) {
            cx_fail(err, CX_NOT_FOUND, "%s has backups of this host, but their keys are not in %s",
                    cx_dest_name(repos->items[i]->dest), folder);
            return cx_hint(err, "bring the keys back, or make new ones with sudo caxton backup "
                                "keygen: the new ones don't open the old backups");
        }
        if (err->code != CX_NOT_FOUND)
            return false;
    }
    return backup_make_keys(run, err);
}

static int count_subjects(const struct create_options *option)
{
    return (option->paths.count > 0) + (option->components.count > 0) + (option->service != NULL) +
           option->from_stdin + option->no_services;
}

static bool check_options(const struct create_options *option, cx_err *err)
{
    if (count_subjects(option) + option->all_names > 1)
        return cx_fail(err, CX_USAGE,
                       "create: --path, --stdin, --component, --service, --all-names or "
                       "--no-services, not two of them");
    if (option->stdin_filename != NULL && !option->from_stdin)
        return cx_fail(err, CX_USAGE, "create: --stdin-filename needs --stdin");
    if (option->paths.count == 0 && (option->exclude.count + option->exclude_files.count > 0 ||
                                     option->exclude_caches || option->one_file_system))
        return cx_fail(err, CX_USAGE,
                       "create: --exclude, --exclude-file, --exclude-caches and --one-file-system "
                       "need a --path");
    if (option->paths.count == 0 && !option->from_stdin && option->place.name != NULL)
        return cx_fail(err, CX_USAGE, "create: --name needs a --path, or --stdin");
    return option->place.name == NULL || cx_check_id("--name", option->place.name, err);
}

/* Waits for the first byte, and leaves it there. A command that has failed often prints nothing. */
static bool check_stdin(cx_err *err)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    struct stat info;
    int waiting = 0;

    if (isatty(STDIN_FILENO))
        return cx_fail(err, CX_USAGE, "--stdin: stdin is a terminal") ||
               cx_hint(err, "COMMAND | caxton backup create --stdin");
    if (fstat(STDIN_FILENO, &info) < 0 || poll(&input, 1, -1) < 0)
        return cx_interrupted() ? cx_fail(err, CX_INTERRUPTED, "interrupted")
                                : cx_fail_errno(err, "--stdin");
    if (S_ISBLK(info.st_mode) ||
        (S_ISREG(info.st_mode) ? lseek(STDIN_FILENO, 0, SEEK_CUR) < info.st_size
                               : ioctl(STDIN_FILENO, FIONREAD, &waiting) == 0 && waiting > 0))
        return true;
    return cx_fail(err, CX_INVALID, "--stdin: stdin is empty, so no backup was made") ||
           cx_hint(err, "check that the command before it works");
}

static bool read_stdin(const cx_run *run, const char *filename, backup_content *content,
                       cx_err *err)
{
    const char *path = filename != NULL ? filename + strspn(filename, "/") : "stdin";

    if (!cx_entry_check_path(path, err))
        return cx_wrap(err, "--stdin-filename");
    content->stdin_path = path;
    content->commands = cx_alloc(1, sizeof *content->commands);
    content->streams = cx_alloc(1, sizeof *content->streams);
    content->streams[content->stream_count++] =
        (cx_create_stream){.path = path, .timeout_ms = run->timeout_ms};
    return run->dry_run || check_stdin(err);
}

/* Of --path or --stdin, or of the description of --service. */
static bool read_content(const cx_run *run, const cx_config *config,
                         const struct create_options *option, const json_t *service,
                         backup_content *content, cx_err *err)
{
    for (size_t i = 0; i < option->paths.count; i++)
        cx_list_add(&content->paths, option->paths.items[i]);
    for (size_t i = 0; i < option->exclude_files.count; i++)
        if (!cx_exclude_add_file(&content->exclude, option->exclude_files.items[i], err))
            return cx_wrap(err, "--exclude-file");
    for (size_t i = 0; i < option->exclude.count; i++)
        cx_exclude_add(&content->exclude, option->exclude.items[i]);
    content->exclude.caches = option->exclude_caches;
    content->exclude.mounts = option->one_file_system;
    if (option->from_stdin)
        return read_stdin(run, option->stdin_filename, content, err);
    if (option->service == NULL)
        return true;
    if (!backup_describe(config, service, content, err))
        return false;
    for (size_t i = 0; i < content->stream_count; i++)
        content->streams[i].timeout_ms = run->timeout_ms;
    if (content->is_elsewhere)
        cx_remark(run, "another host has the primary of %s: its streams are backed up there",
                  option->service);
    if (content->paths.count > 0 || content->stream_count > 0)
        return true;
    cx_fail(err, CX_NOT_FOUND, "service %s: there is nothing to back up on this host",
            option->service);
    return content->is_elsewhere
               ? false
               : cx_hint(err, "its service file needs backup.paths or backup.streams");
}

static bool store_content(const cx_run *run, const cx_config *config,
                          const struct create_options *option, const backup_content *content,
                          json_t **document, cx_err *err)
{
    CX_AUTO(backup_close_keys) backup_keys keys = {0};
    CX_AUTO(backup_close_repos) backup_repos repos = {0};
    backup_place place = option->place;
    backup_job job = {
        .type = option->type,
        .components = &option->components,
        .content = option->paths.count > 0 || option->from_stdin || option->service != NULL
                       ? content
                       : NULL,
        .cache_dir = option->cache_dir,
        .progress = run->quiet ? "none" : option->progress,
        .reason = "create",
        .allow_missing = option->allow_missing,
        .wait_ms = option->wait_ms,
        .turn_wait_ms = option->wait_ms ?: BACKUP_TURN_WAIT_MS,
    };

    place.is_written = true;
    if (option->service != NULL)
        place.name = option->service;
    if ((place.repos.count == 0 && !backup_check_not_replaced(config, err)) ||
        !backup_open_repos(config, &place, &repos, err) ||
        ((job.content == NULL || place.name != NULL) &&
         !backup_check_recovered(run, repos.items[0]->node_id, place.name, false, err)) ||
        !make_missing_keys(run, config, option, &repos, err) ||
        !backup_open_keys(run, &option->keys, &keys, err))
        return false;
    backup_store_records(run, config, &place.repos);
    if ((place.repos.count == 0 && !backup_check_not_moving(run, err)) ||
        !backup_make(run, config, &repos, &keys, &job, document, err))
        return false;
    if (option->allow_missing) /* an emptied storage has taken no records before the backup */
        backup_store_records(run, config, &place.repos);
    return true;
}

static const json_t *find_failure(const json_t *document)
{
    const json_t *destination;
    size_t i;

    json_array_foreach (json_object_get(document, "destinations"), i, destination)
        if (backup_failure_of(destination) != NULL)
            return destination;
    return document;
}

/* No alert when the backup is another host's job, another backup is under way, or a person has ended this one. */
static void note_error(const cx_run *run, const cx_config *config, const char *service,
                       const backup_content *content, const cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *result = cx_err_to_json(err);

    if (content->is_elsewhere && content->paths.count == 0)
        backup_note_service(run, config, service, NULL, content);
    else if (err->code != CX_BUSY && err->code != CX_INTERRUPTED && err->code != CX_USAGE)
        backup_note_service(run, config, service, result, content);
}

static void report_created(const cx_run *run, const cx_config *config, const char *service,
                           const json_t *document)
{
    CX_AUTO(cx_json_free)
    json_t *result = json_pack("{s:o, s:o}", "name", cx_json_text_or_null(service), "id",
                               cx_json_text(cx_json_text_or_empty(document, "id")));
    CX_AUTO(cx_json_free) json_t *results = json_pack("[O]", result);

    if (find_failure(document) != NULL)
        json_object_set_new(
            result, "error",
            json_pack("{s:o}", "message", cx_json_text(backup_failure_of(find_failure(document)))));
    backup_report(run, config, results, !run->answer_no);
}

/* A backup of some paths, or of stdin, is a person's own. */
static bool is_of_cluster(const struct create_options *option)
{
    return option->paths.count == 0 && !option->from_stdin;
}

/* Makes one backup, and notes and reports how it went. Sets run->answer_no. */
static bool create_one(cx_run *run, const struct create_options *option, const cx_config *config,
                       const json_t *service, json_t **document, cx_err *err)
{
    CX_AUTO(backup_content_free) backup_content content = {0};

    if (!read_content(run, config, option, service, &content, err) ||
        !store_content(run, config, option, &content, document, err)) {
        if (service != NULL)
            note_error(run, config, option->service, &content, err);
        if (content.is_elsewhere && content.paths.count == 0)
            return option->all_names; /* among others, it is no failure */
        if (is_of_cluster(option))
            backup_report_error(run, config, err);
        return false;
    }
    if (service != NULL)
        backup_note_service(run, config, option->service, find_failure(*document), &content);
    /* A backup that some destinations don't have, or that lacks files, must not count as a
     * success. */
    run->answer_no = !run->dry_run && !json_is_true(json_object_get(*document, "verified"));
    if (is_of_cluster(option))
        report_created(run, config, option->service, *document);
    return true;
}

/* ---- the whole host */

/* Adds the service to `saved` or `unsaved` of the result; a terminal is told at once. False: it is not saved. */
static bool create_service(cx_run *run, struct create_options option, const cx_config *config,
                           const json_t *listed, json_t *result)
{
    CX_AUTO(cx_json_free) json_t *service = NULL, *document = NULL;
    bool needs_stop = false;
    cx_err err;

    option.service = cx_json_text_or_empty(listed, "service");
    if (cx_service_find(config, option.service, &service, &err)) {
        needs_stop =
            json_array_size(json_object_get(json_object_get(service, "backup"), "stop")) > 0;
        if (needs_stop)
            cx_fail(&err, CX_USAGE, "its backup stops it: sudo caxton backup create --service %s",
                    option.service);
        else if (create_one(run, &option, config, service, &document, &err))
            return document == NULL ||
                   (json_array_append(json_object_get(result, "services"), document) == 0 &&
                    (!run->table || cx_emit(run, document, &err)) && !run->answer_no);
    }
    cx_remark(run, "%s is NOT saved: %s%s%s", option.service, err.message,
              err.hint[0] != '\0' ? "; " : "", err.hint);
    json_array_append_new(json_object_get(result, "unsaved_services"),
                          json_pack("{s:s, s:b, s:o}", "name", option.service, "needs_stop",
                                    needs_stop, "reason", cx_json_text(err.message)));
    return false;
}

/* One that fails does not keep the others from their backup. */
static bool create_all(cx_run *run, struct create_options option, const cx_config *config,
                       const json_t *services, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *node = NULL;
    CX_AUTO(cx_json_free)
    json_t *result = json_pack("{s:[], s:[]}", "services", "unsaved_services");
    const bool has_node = create_one(run, &option, config, NULL, &node, err);
    bool is_whole = !run->answer_no;
    const json_t *service;
    size_t at;

    /* Without sudo, each service would only repeat this error. */
    if (!has_node && err->code == CX_PERMISSION && geteuid() != 0)
        return false;
    if (has_node && run->table && !cx_emit(run, node, err))
        return false;
    option.all_names = true;
    json_array_foreach (services, at, service)
        if (backup_is_described(service) && !cx_interrupted())
            is_whole &= create_service(run, option, config, service, result);
    run->answer_no = !is_whole;
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    backup_note_unsaved(run, config);
    /* Unless all is saved, the timer could stop a service that this command has left alone. */
    if (has_node && !run->dry_run)
        backup_await_status(run, config, is_whole);
    return has_node &&
           (run->table || (json_object_update(node, result) == 0 && cx_emit(run, node, err)));
}

static bool create_backup(cx_run *run, const void *parsed, cx_err *err)
{
    const struct create_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *service = NULL, *services = NULL, *document = NULL;

    /* A move refuses before any service is asked: it has stopped them, and their failure would page after an --undo. */
    if (!check_options(option, err) || !backup_config(run, &config, err) ||
        (option->place.repos.count == 0 && !backup_check_not_moving(run, err)) ||
        (option->service != NULL && !cx_service_find(config, option->service, &service, err)) ||
        !backup_announce(run, config, true, err))
        return false;
    if (count_subjects(option) == 0) {
        backup_look_for_databases(run, config, false);
        return backup_load_services(config, &services, err) &&
               create_all(run, *option, config, services, err);
    }
    if (!create_one(run, option, config, service, &document, err))
        return false;
    if (is_of_cluster(option))
        backup_note_unsaved(run, config);
    return cx_emit(run, document, err);
}

const cx_command backup_create = {
    .name = "create",
    .summary = "back up this host, a service, any directories, or stdin",
    .description =
        "With --path or --stdin it needs no configuration and no node: on such a host, the first "
        "backup makes the keys. Databases are captured as consistent snapshots while the node "
        "runs. What is stored already is not stored again, and every backup can be restored "
        "without any other. A full backup also reads back a thirtieth of what is stored for each "
        "day since the last one, unless the timers do that. What is missing or was found damaged "
        "is stored again. With "
        "several --repo, the backup is written to all of them. Files that can't be read are left "
        "out and named in `missing`. The files that settings name are backed up too; `left_out` "
        "names those that are not. One backup holds 50 TB or 16 million files, and one file up to "
        "16 TB; more is refused before the upload. Backups of different names can run at the same "
        "time, also beside prune. Exit status 1: something is missing, a service is not saved, or "
        "some storage locations did not get the backup; everything else is backed up.",
    .options = options,
    .options_size = sizeof(struct create_options),
    .changes = true,
    .run = create_backup,
};
