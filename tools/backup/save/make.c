/* Makes a backup of this node: which files belong to which component, which type of backup it
 * is, and what is noted about it. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/common/backup.h"
#include "backup/findings/findings.h"
#include "backup/host/rest.h"
#include "backup/host/rest_memo.h"
#include "backup/host/unsaved.h"
#include "backup/services/pause.h"
#include "base/io.h"
#include "base/scratch.h"
#include "base/time.h"
#include "command/kit_note.h"
#include "command/source.h"
#include "repo/home.h"
#include "repo/read/content.h"
#include "service/notes.h"
#include "service/service.h"

enum { AUTO_FULL_MS = 24 * 60 * 60 * 1000, ROOTS_MAX = 6, REMARKS_MAX = 10, REMARK_PATH_MAX = 200 };

#define FINDINGS CX_FINDINGS_NAME ".*"

/* Names in data_dir that do not belong to the agents' state: files of other components, files
 * that only make sense while a process runs, and files that must never go back in time (which
 * messages are done, which leases the node granted, who belongs to the cluster). */
static const char *const not_agent_state[] = {
    "registry.db",    "registry.db-*", "queues.db",
    "queues.db-*",    ".cx-backup",    ".cx-restore.*",
    "..cx-restore.*", "backup.json",   "drill.json",
    "node.lock",      "lost+found",    ".backup.json.cxtmp-*",
    ".*.cxtmp-*",     "starts.*",      "leases.*",
    "gossip.state",   FINDINGS,        NULL,
};

struct layout { /* components of a node and where they are */
    cx_create_component components[5];
    cx_walk_root roots[5][ROOTS_MAX];
    size_t count;
    char *registry, *queues, *config_name, *needs;
    char *ca_paths[ROOTS_MAX - 1], *ca_names[ROOTS_MAX - 1];
    bool lacks_ca; /* it is root's, and we are not */
    cx_list paths; /* of what is not the node's, */
    cx_walk_root *files;
    backup_rest rest; /* if the service is the rest of the host */
    json_t *kit_note;
    cx_named_files named;
    cx_walk_root *named_roots;
    cx_user data_user, certs_user; /* whose rights root uses for these directories */
};

static void free_layout(struct layout *layout)
{
    cx_free(&layout->registry);
    cx_json_free(&layout->kit_note);
    cx_free(&layout->queues);
    cx_free(&layout->needs);
    cx_free(&layout->config_name);
    for (size_t i = 0; i < CX_COUNT(layout->ca_paths); i++) {
        cx_free(&layout->ca_paths[i]);
        cx_free(&layout->ca_names[i]);
    }
    cx_list_free(&layout->paths);
    cx_free(&layout->files);
    backup_rest_close(&layout->rest);
    cx_named_files_free(&layout->named);
    cx_free(&layout->named_roots);
    cx_user_free(&layout->data_user);
    cx_user_free(&layout->certs_user);
}

static void add_component(struct layout *layout, const char *name, cx_walk_root first,
                          cx_walk_root second)
{
    cx_walk_root *roots = layout->roots[layout->count];

    roots[0] = first;
    roots[1] = second;
    layout->components[layout->count++] = (cx_create_component){
        .name = name, .roots = roots, .root_count = second.path != NULL ? 2 : 1};
}

static bool is_below(const char *path, const char *folder)
{
    char real_path[PATH_MAX], real_folder[PATH_MAX];
    size_t size;

    if (realpath(path, real_path) == NULL || realpath(folder, real_folder) == NULL)
        return false;
    size = strlen(real_folder);
    return strncmp(real_path, real_folder, size) == 0 && real_path[size] == '/';
}

/* The CA has a folder and, in the package, a user of its own. Its files alone are taken: the folder may
 * hold the whole configuration. A restore puts them into cert_dir/ca, where adopt-ca finds them. What this
 * user may not read is named as missing; but a CA that is root's was never in the backups of others, which
 * stay good ones. */
static void add_ca(const cx_config *config, struct layout *layout)
{
    static const char *const names[] = {"ca.key", "ca.crt", "ca.db", "audit.log", "crl.pem"};
    static const char *const link[] = {"ca", NULL}; /* that led to the CA's folder */
    CX_AUTO(cx_free) char *key = cx_path_join(config->ca_dir, names[0]);
    CX_AUTO(cx_free) char *within = cx_path_join(config->cert_dir, "ca");
    cx_walk_root *roots = layout->roots[layout->count - 1];
    struct stat info;
    bool is_other;

    if (!cx_exists(key) || is_below(key, config->cert_dir))
        return;
    if (eaccess(key, R_OK) != 0 && stat(key, &info) == 0 && info.st_uid == 0) {
        layout->lacks_ca = true;
        return;
    }
    is_other = lstat(within, &info) == 0 && S_ISDIR(info.st_mode);
    roots[0].except = is_other ? NULL : link;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        layout->ca_paths[i] = cx_path_join(config->ca_dir, names[i]);
        layout->ca_names[i] = cx_format("certs/%s/%s", is_other ? "authority" : "ca", names[i]);
        roots[i + 1] = (cx_walk_root){.path = layout->ca_paths[i],
                                      .name = layout->ca_names[i],
                                      .optional = true,
                                      .may_be_closed = true};
    }
    layout->components[layout->count - 1].root_count = ROOTS_MAX;
}

/* The paths in the stream: what belongs into data_dir is at the top, so that by hand it comes back
 * right there. */
static void lay_out(const cx_config *config, struct layout *layout)
{
    const char *slash = strrchr(config->path, '/');
    const cx_walk_root none = {0};

    layout->data_user = cx_user_below_root(config->data_dir);
    layout->certs_user = cx_user_below_root(config->cert_dir);

    const cx_user *node = layout->data_user.uid != 0 ? &layout->data_user : NULL;

    layout->registry = cx_config_data(config, "registry.db");
    layout->queues = cx_config_data(config, "queues.db");
    layout->config_name = cx_format("config/%s", slash != NULL ? slash + 1 : config->path);
    add_component(
        layout, "agent_registry",
        (cx_walk_root){
            .path = layout->registry, .name = "registry.db", .optional = true, .reader = node},
        none);
    add_component(layout, "agent_state",
                  (cx_walk_root){.path = config->data_dir,
                                 .name = "",
                                 .except = not_agent_state,
                                 .every_kind = true,
                                 .reader = node},
                  none);
    add_component(
        layout, "message_queues",
        (cx_walk_root){
            .path = layout->queues, .name = "queues.db", .optional = true, .reader = node},
        none);
    if (config->path[0] != '\0')
        add_component(layout, "configuration",
                      (cx_walk_root){.path = config->path, .name = layout->config_name},
                      (cx_walk_root){.path = config->policy_dir,
                                     .name = "config/policies",
                                     .optional = true,
                                     .every_kind = true});
    add_component(
        layout, "certificates",
        (cx_walk_root){.path = config->cert_dir,
                       .name = "certs",
                       .optional = true,
                       .every_kind = true,
                       .reader = layout->certs_user.uid != 0 ? &layout->certs_user : NULL},
        none);
    add_ca(config, layout);
}

/* In the stream a path is the one on disk without its first slash, as in every tar file. */
static void lay_out_files(const backup_content *content, struct layout *layout)
{
    if (content->stream_count > 0)
        layout->components[layout->count++] =
            (cx_create_component){.name = cx_manifest_streams,
                                  .is_foreign = true,
                                  .streams = content->streams,
                                  .stream_count = content->stream_count};
    if (content->stdin_path != NULL)
        cx_list_add(&layout->paths, content->stdin_path);
    if (content->paths.count == 0)
        return;
    for (size_t i = 0; i < content->paths.count; i++) {
        const char *given = content->paths.items[i];
        CX_AUTO(cx_free) char *typed = cx_format("%s%s", given[0] == '/' ? "" : "./", given);
        CX_AUTO(cx_free) char *clean = cx_source_path(typed);
        CX_AUTO(cx_free) char *path = cx_format("/%s", clean != NULL ? clean : "");

        if (!cx_list_has(&layout->paths, path))
            cx_list_take(&layout->paths, CX_TAKE(path));
    }
    cx_list_sort(&layout->paths);
    layout->files = cx_alloc(layout->paths.count, sizeof *layout->files);
    for (size_t i = 0; i < layout->paths.count; i++)
        layout->files[i] = (cx_walk_root){.path = layout->paths.items[i],
                                          .name = layout->paths.items[i] + 1,
                                          .exclude = &content->exclude,
                                          .leaves_out = cx_kit_note_has,
                                          .leaves_out_arg = layout->kit_note,
                                          .may_be_closed = true,
                                          .every_kind = true};
    layout->components[layout->count++] = (cx_create_component){.name = cx_manifest_files,
                                                                .roots = layout->files,
                                                                .root_count = layout->paths.count,
                                                                .is_foreign = true};
    if (layout->rest.note != NULL) {
        layout->files[0] = layout->rest.root;
        layout->components[layout->count - 1].lacks = &layout->rest.lacks;
    }
}

/* The same folders, or the same --stdin-filename, have the same name, which tells nobody what they are. */
static char *name_files(const struct layout *layout, const cx_naming *naming)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    uint8_t digest[CX_SEGMENT_ID_SIZE];

    for (size_t i = 0; i < layout->paths.count; i++)
        cx_buffer_addf(&text, "%s\n", layout->paths.items[i]);
    cx_segment_id(naming, cx_buffer_bytes(&text), digest);
    return cx_format("%s-%02x%02x%02x", layout->files != NULL ? "files" : "stdin", digest[0],
                     digest[1], digest[2]);
}

static bool choose_components(struct layout *layout, const cx_list *names, cx_err *err)
{
    size_t kept = 0;

    if (names == NULL || names->count == 0)
        return true;
    for (size_t i = 0; i < names->count; i++) {
        bool known = false;

        for (size_t j = 0; j < layout->count; j++)
            known = known || strcmp(layout->components[j].name, names->items[i]) == 0;
        if (!known) {
            cx_fail(err, CX_USAGE, "there is no component %s", names->items[i]);
            return cx_hint(err, "agent_registry, agent_state, message_queues, configuration, "
                                "certificates");
        }
    }
    for (size_t i = 0; i < layout->count; i++)
        if (cx_list_has(names, layout->components[i].name))
            layout->components[kept++] = layout->components[i];
    layout->count = kept;
    return true;
}

/* Chooses the type by what the destinations have. A full backup is due if there is none, if the
 * last one is a day old, or if it is for other recipients than today's. A destination that can't
 * be read has no influence. */
static const char *choose_type(const backup_repos *repos, const backup_keys *keys, const char *type,
                               bool *recipients_changed)
{
    const char *due = "incremental";
    bool is_auto = strcmp(type, "auto") == 0;
    cx_minisign_public key;

    cx_minisign_public_of(keys->sign_key, &key);
    for (size_t i = 0; i < repos->count; i++) {
        CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};
        CX_AUTO(backup_free_newest) backup_newest newest = {0};
        cx_err ignored;

        if (!cx_repo_backups(repos->items[i], &stored, &ignored) ||
            !cx_content_newest(repos->items[i], &stored, false, &key, &newest.last, &ignored) ||
            (is_auto &&
             !cx_content_newest(repos->items[i], &stored, true, &key, &newest.last_full, &ignored)))
            continue;
        if (newest.last != NULL && !backup_is_for(newest.last, &keys->recipients))
            *recipients_changed = true;
        if (newest.last_full == NULL || !backup_is_for(newest.last_full, &keys->recipients) ||
            cx_wall_ms() - newest.last_full->created_ms >= AUTO_FULL_MS)
            due = "full";
    }
    return is_auto ? due : type;
}

static json_t *components_to_json(const cx_created *created)
{
    json_t *components = json_array();

    for (size_t i = 0; i < created->component_count; i++) {
        const cx_created_component *component = &created->components[i];

        json_array_append_new(components, json_pack("{s:s, s:I, s:I, s:I}", "name", component->name,
                                                    "files", (json_int_t)component->files, "bytes",
                                                    (json_int_t)component->bytes, "segments",
                                                    (json_int_t)component->segments));
    }
    return components;
}

static json_t *targets_to_json(const cx_created *created, bool dry_run)
{
    json_t *targets = json_array();

    for (size_t i = 0; i < created->target_count; i++) {
        const cx_created_target *target = &created->targets[i];
        json_t *json = json_pack(
            "{s:o, s:I, s:I, s:I, s:I, s:b}", "repo", cx_json_text(target->dest), "new_segments",
            (json_int_t)target->new_segments, "stored_bytes", (json_int_t)target->stored_bytes,
            "checked_bytes", (json_int_t)target->checked_bytes, "damaged_segments",
            (json_int_t)target->damaged_segments, "verified", !target->failed && !dry_run);

        if (target->failed) {
            CX_AUTO(cx_json_free) json_t *error = cx_err_to_json(&target->error);

            json_object_set(json, "error", json_object_get(error, "error"));
        }
        json_array_append_new(targets, json);
    }
    return targets;
}

static json_t *faults_to_json(const cx_faults *faults)
{
    json_t *list = json_array();

    for (size_t i = 0; i < faults->count; i++)
        json_array_append_new(list,
                              json_pack("{s:s, s:o, s:o}", "component", faults->items[i].component,
                                        "path", cx_json_text(faults->items[i].path), "reason",
                                        cx_json_text(faults->items[i].error.message)));
    return list;
}

static json_t *created_to_json(const cx_run *run, const char *type, bool recipients_changed,
                               const cx_created *created)
{
    size_t new_segments = 0, damaged_segments = 0;
    int64_t stored_bytes = 0, checked_bytes = 0;

    for (size_t i = 0; i < created->target_count; i++) {
        new_segments += created->targets[i].new_segments;
        stored_bytes += created->targets[i].stored_bytes;
        damaged_segments += created->targets[i].damaged_segments;
        checked_bytes += created->targets[i].checked_bytes;
    }
    return json_pack(
        "{s:b, s:s, s:s, s:s?, s:o, s:b, s:o, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o, "
        "s:I, s:o, s:I, s:o, s:I, s:o, s:b, s:o}",
        "changed", !run->dry_run, "id", created->id, "type", type, "parent", created->parent,
        "created_at", cx_json_time(created->created_ms), "recipients_changed", recipients_changed,
        "components", components_to_json(created), "files", (json_int_t)created->files, "bytes",
        (json_int_t)created->bytes, "new_segments", (json_int_t)new_segments, "stored_bytes",
        (json_int_t)stored_bytes, "read_bytes", (json_int_t)created->read_bytes, "checked_bytes",
        (json_int_t)checked_bytes, "damaged_segments", (json_int_t)damaged_segments, "skipped",
        (json_int_t)created->skipped, "changed_while_read", (json_int_t)created->changed.total,
        "changed_files", faults_to_json(&created->changed), "missing_count",
        (json_int_t)created->missing.total, "missing", faults_to_json(&created->missing),
        "emptied_count", (json_int_t)created->emptied.total, "emptied",
        faults_to_json(&created->emptied), "attributes_left_out",
        (json_int_t)created->attributes_left_out, "duration_seconds",
        cx_json_figure((double)(cx_now_ms() - run->started_ms) / 1000), "verified",
        created->targets_failed == 0 && created->missing.total == 0 && !run->dry_run,
        "destinations", targets_to_json(created, run->dry_run));
}

/* Notes the last complete backup, for the node's API and the check backup_age. */
static void write_note(const cx_run *run, const cx_config *config, const cx_create_spec *spec,
                       const cx_created *created, const json_t *left_out)
{
    cx_err err;
    CX_AUTO(cx_free) char *path = cx_config_data(config, "backup.json");
    CX_AUTO(cx_json_free) json_t *earlier = backup_read_note(path);
    CX_AUTO(cx_json_free)
    json_t *note =
        json_pack("{s:o, s:s, s:s, s:o}", "last_success_at", cx_json_time(created->created_ms),
                  "id", created->id, "type", spec->type, "copies",
                  backup_add_copies(earlier, spec, created, left_out));
    CX_AUTO(cx_free) char *line = cx_json_line(note);
    CX_AUTO(cx_free) char *text = cx_format("%s\n", line);

    if (!cx_replace(path, 0644, cx_bytes_of(text), &err))
        cx_remark(run,
                  "the backup is complete, but could not be noted for the check backup_age: %s",
                  err.message);
}

/* The caller notes how the backup went, and reports a note that can't be written. */
static void note_service_copies(const cx_config *config, const char *service,
                                const cx_create_spec *spec, const cx_created *created,
                                const json_t *left_out)
{
    CX_AUTO(cx_json_free) json_t *note = cx_service_backup_read(config, service);
    cx_err ignored;

    (void)!cx_service_backup_set_copies(config, service,
                                        backup_add_copies(note, spec, created, left_out), &ignored);
}

/* list: where the result has all of them. */
static void remark_faults(const cx_run *run, const cx_faults *faults, const char *what,
                          const char *list)
{
    for (size_t i = 0; i < faults->count && i < REMARKS_MAX; i++) {
        const cx_fault *fault = &faults->items[i];
        bool is_long = strlen(fault->path) > REMARK_PATH_MAX;

        cx_remark(run, "%s%.*s%s of %s: %s", what, REMARK_PATH_MAX, fault->path, is_long ? "…" : "",
                  fault->component, fault->error.message);
    }
    if (faults->total > REMARKS_MAX)
        cx_remark(run, "%s%zu more; `%s` in the result names up to %d", what,
                  faults->total - REMARKS_MAX, list, CX_FAULTS_MAX);
}

static void remark_results(const cx_run *run, const cx_created *created)
{
    if (created->cache_missing)
        cx_remark(run, "there is no record of an earlier backup on this node: every file is read");
    if (created->skipped > 0)
        cx_remark(run, "left out: %zu sockets, pipes or devices", created->skipped);
    remark_faults(run, &created->missing, "not in the backup: ", "missing");
    remark_faults(run, &created->emptied, "", "emptied");
    remark_faults(run, &created->changed, "", "changed_files");
    remark_faults(run, &created->changed_silently, "", "changed_silently");
    if (created->cache_error.code != 0)
        cx_remark(run, "the next backup has to read every file: %s", created->cache_error.message);
    if (created->attributes_left_out > 0)
        cx_remark(run,
                  "left out: %zu extended attributes that only their file system understands, "
                  "or that are too large",
                  created->attributes_left_out);
    for (size_t i = 0; i < created->target_count; i++)
        if (created->targets[i].damaged_segments > 0)
            cx_remark(run,
                      "%s: %zu stored objects were damaged or missing, and what this host still "
                      "has of them was stored again; sudo caxton backup verify --all says whether "
                      "that has repaired all backups",
                      created->targets[i].dest, created->targets[i].damaged_segments);
    for (size_t i = 0; i < created->component_count; i++)
        if (created->components[i].files == 0)
            cx_remark(run, "component %s has no file", created->components[i].name);
        else if (created->components[i].bytes == 0 && !run->dry_run &&
                 strcmp(created->components[i].name, cx_manifest_streams) == 0)
            cx_remark(run, "the commands `save` have printed nothing: is the dump really empty?");
}

struct cache { /* the folder of what is remembered */
    char *path;
    cx_scratch temporary;
};

static void close_cache(struct cache *cache)
{
    cx_scratch_close(&cache->temporary);
    cx_free(&cache->path);
}

/* Where the cache is. What the node's user can change must not decide what root backs up: so the data folder has it only for
 * that user's own backups of the node. Root's name for that cache is no service's. */
static char *cache_path(const cx_config *config, const backup_job *job, const char *name,
                        bool is_in_data)
{
    CX_AUTO(cx_free)
    char *folder = job->cache_dir != NULL ? cx_strdup(job->cache_dir)
                   : is_in_data           ? backup_cache_dir(config)
                                          : cx_backup_cache_folder();

    if (name != NULL)
        return cx_path_join(folder, name);
    return job->cache_dir != NULL || is_in_data
               ? CX_TAKE(folder)
               : cx_format("%s/.node-%s-%s", folder, config->cluster, config->node_id);
}

char *backup_upkeep_dir(const cx_config *config)
{
    CX_AUTO(cx_user_free) cx_user node = cx_user_below_root(config->data_dir);

    return cache_path(config, &(backup_job){0}, NULL,
                      node.uid == 0 && config->path[0] != '\0' &&
                          access(config->data_dir, W_OK) == 0);
}

/* The data folder may be read-only, like a mounted snapshot. Then the cache needs another place. */
static bool choose_cache(const cx_run *run, const cx_config *config, const backup_job *job,
                         const char *name, struct cache *cache, cx_err *err)
{
    CX_AUTO(cx_user_free) cx_user node = cx_user_below_root(config->data_dir);
    const bool is_in_data = name == NULL && node.uid == 0;
    cx_err ignored;

    cache->path = cache_path(config, job, name, is_in_data);
    if (job->cache_dir != NULL ||
        (!is_in_data && cx_make_folders(cache->path, 0700, NULL, &ignored)))
        return true;
    if (is_in_data && (access(cx_exists(cache->path) ? cache->path : config->data_dir, W_OK) == 0 ||
                       (errno != EROFS && errno != EACCES)))
        return true;
    cx_remark(run,
              "%s can't be written to, so every file is read each time: choose another directory "
              "with --cache-dir",
              cache->path);
    cx_free(&cache->path);
    if (!cx_scratch_open(NULL, "cx-backup-", &cache->temporary, err))
        return false;
    cache->path = cx_strdup(cache->temporary.path);
    return true;
}

static void remark_keys(const cx_run *run)
{
    cx_remark(run, "the recipients may have changed since the last backup: everything is stored "
                   "again, so that only today's recipients can open it; check that the recovery "
                   "kit has one of their identities");
}

static void add_settings(const cx_config *config, struct layout *layout)
{
    for (size_t i = 0; i < layout->count; i++)
        if (strcmp(layout->components[i].name, "configuration") == 0) {
            cx_named_files_of_node(config, &layout->named);
            layout->named_roots = backup_add_named(&layout->named, &layout->components[i]);
        }
}

static void add_description(const cx_config *config, const json_t *service, struct layout *layout)
{
    cx_create_component *component = &layout->components[layout->count++];
    cx_walk_root *needs = layout->roots[layout->count - 1];

    *needs = layout->rest.note != NULL
                 ? (cx_walk_root){.path = layout->needs, .name = "cx-service/host.json"}
                 : (cx_walk_root){
                       .path = layout->needs, .name = "cx-service/needs.json", .optional = true};
    *component = (cx_create_component){.name = cx_manifest_description,
                                       .roots = needs,
                                       .root_count = layout->needs != NULL,
                                       .is_foreign = true};
    cx_named_files_of_service(config, service, &layout->named);
    layout->named_roots = backup_add_named(&layout->named, component);
}

static json_t *left_out_to_json(const cx_config *config, const struct layout *layout)
{
    cx_named_files all = {.left_out = json_array()};

    if (layout->named.left_out != NULL)
        json_array_extend(all.left_out, layout->named.left_out);
    if (layout->lacks_ca)
        cx_named_files_leave_out(&all, config->ca_dir, false, "the CA is root's");
    return all.left_out;
}

/* An interim backup keeps the needs that were last found, unless the host has changed since. Returns their file; caller owns. */
static char *find_needs(const cx_run *run, const cx_config *config, const backup_job *job)
{
    static const char suffix[] = ".needs-stamp.json";
    const char *name = cx_json_text_or_empty(job->content->service, "service");
    CX_AUTO(cx_free) char *stamp = job->is_frequent ? backup_memo_stamp(config) : NULL;
    CX_AUTO(cx_json_free) json_t *earlier = cx_note_read(config, name, suffix), *note = NULL;
    char *path;
    cx_err ignored; /* the next backup then asks again */

    if (stamp != NULL && job->is_interim && cx_json_has_text(earlier, "stamp", stamp))
        return cx_strdup(json_string_value(json_object_get(earlier, "path")));
    path = backup_write_needs(run, config, job->content->service);
    note = json_pack("{s:i, s:s, s:s?}", "format", 1, "stamp", stamp ?: "", "path", path);
    if (stamp != NULL && !json_equal(note, earlier))
        (void)!cx_note_write(config, name, suffix, note, false, &ignored);
    return path;
}

/* Notes what a recovery must know beside the service's files. */
static bool note_needs(const cx_run *run, const cx_config *config, const backup_job *job,
                       struct layout *layout, cx_err *err)
{
    const json_t *service = job->content->service;
    const backup_rest_spec spec = {config,
                                   json_object_get(service, "backup"),
                                   run->dry_run,
                                   job->allow_missing && !run->dry_run,
                                   job->is_frequent && !run->dry_run,
                                   job->is_interim};

    if (!cx_service_is_rest(service)) {
        layout->needs = run->dry_run ? NULL : find_needs(run, config, job);
        return true;
    }
    return backup_rest_open(&spec, &layout->rest, err) &&
           (run->dry_run || backup_rest_write_note(config, &layout->rest, &layout->needs, err));
}

/* The node's components, or the job's content. */
static bool choose_content(const cx_config *config, const backup_repos *repos,
                           const backup_keys *keys, const backup_job *job, struct layout *layout,
                           cx_err *err)
{
    CX_AUTO(cx_free) char *name = NULL;

    if (job->content == NULL) {
        lay_out(config, layout);
        if (!choose_components(layout, job->components, err))
            return false;
        add_settings(config, layout);
        if (cx_exists(config->data_dir)) /* else the cache's folder would make it */
            return true;
        cx_fail(err, CX_NOT_FOUND, "%s: there is nothing to back up", config->data_dir);
        return cx_hint(err, "this host has no node; --path DIR backs up a directory");
    }
    layout->kit_note = cx_note_read(config, "kit", ".json");
    lay_out_files(job->content, layout);
    if (job->content->service != NULL)
        add_description(config, job->content->service, layout);
    name = name_files(layout, &keys->names);
    for (size_t i = 0; i < repos->count; i++)
        if (repos->items[i]->name == NULL)
            repos->items[i]->name = cx_strdup(name);
    return true;
}

bool backup_make(const cx_run *run, const cx_config *config, const backup_repos *repos,
                 const backup_keys *keys, const backup_job *job, json_t **document, cx_err *err)
{
    CX_AUTO(free_layout) struct layout layout = {0};
    CX_AUTO(cx_created_free) cx_created created = {0};
    bool recipients_changed = job->has_new_recipients;
    CX_AUTO(cx_free) char *upkeep_dir = backup_upkeep_dir(config);
    CX_AUTO(close_cache) struct cache cache = {0};
    const char *const replaced[] = {config->data_dir, config->cert_dir, config->policy_dir, NULL};
    CX_AUTO(cx_free) char *sealed_paths = NULL;
    const char *name;
    CX_AUTO(backup_pause_close) backup_pause pause = {run, config, .lock_fd = -1};
    CX_AUTO(backup_links_free) backup_links links = {.config = config};
    cx_create_spec spec = {
        .components = layout.components,
        .repos = repos->items,
        .repo_count = repos->count,
        .recipients = &keys->recipients,
        .sign_key = keys->sign_key,
        .naming = &keys->naming,
        .see_link = job->content != NULL && job->content->service != NULL &&
                            !cx_service_is_rest(job->content->service)
                        ? backup_see_link
                        : NULL,
        .see_link_arg = &links,
        .version = cx_version,
        .reason = job->reason,
        .progress = job->progress,
        .lock_wait_ms = job->wait_ms,
        .reads_share = job->reads_share,
        .is_frequent = job->is_frequent,
        .is_interim = job->is_interim,
        .followed_by = job->followed_by,
        .allow_missing = job->allow_missing,
        .dry_run = run->dry_run,
    };

    if (!backup_pause_open(&pause, job, &spec, err))
        return false;
    if ((job->content != NULL && job->content->service != NULL &&
         !note_needs(run, config, job, &layout, err)) ||
        !choose_content(config, repos, keys, job, &layout, err))
        return false;
    name = repos->items[0]->name;
    if (layout.paths.count > 0)
        spec.sealed_paths = sealed_paths = cx_seal_paths(&keys->names, &layout.paths);
    spec.component_count = layout.count;
    spec.replaced = name == NULL ? replaced : NULL;
    if (repos->items[0]->view != NULL) { /* a timed run has chosen the type, and does the upkeep */
        spec.type = job->type;
    } else {
        spec.upkeep_dir = job->cache_dir != NULL ? job->cache_dir : upkeep_dir;
        spec.type = choose_type(repos, keys, job->type, &recipients_changed);
    }
    if (!choose_cache(run, config, job, name, &cache, err))
        return false;
    spec.cache_dir = cache.path;
    if (!backup_create_and_note(run, &spec, &created, err))
        return false;
    if (recipients_changed)
        remark_keys(run);
    if (layout.lacks_ca)
        cx_remark(run, "not in the backup: the CA in %s, which is root's. With sudo it is saved",
                  config->ca_dir);
    remark_results(run, &created);
    cx_faults_add_all(&created.missing, cx_manifest_files, &pause.faults);
    backup_remark_left_out(run, layout.named.left_out);
    *document = created_to_json(run, spec.type, recipients_changed, &created);
    for (size_t i = 0; i < created.target_count; i++)
        backup_add_place(run, spec.repos[i],
                         json_array_get(json_object_get(*document, "destinations"), i));
    json_object_set_new(*document, "changed_silently", faults_to_json(&created.changed_silently));
    json_object_set_new(*document, "name", cx_json_text(name));
    json_object_set_new(*document, "left_out", left_out_to_json(config, &layout));
    if (spec.see_link != NULL)
        backup_note_saved(run, &links, job->content->service,
                          json_object_get(*document, "left_out"));
    if (run->dry_run || created.targets_failed == created.target_count ||
        created.missing.total > pause.faults.total)
        return true;
    if (name == NULL)
        write_note(run, config, &spec, &created, json_object_get(*document, "left_out"));
    else if (job->content != NULL && job->content->service != NULL)
        note_service_copies(config, cx_json_text_or_empty(job->content->service, "service"), &spec,
                            &created, layout.named.left_out);
    return true;
}
