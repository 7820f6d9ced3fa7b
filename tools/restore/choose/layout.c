/* Which components of a backup are restored, and which folders they replace. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "choose.h"
#include "repo/files/snapshot.h"
#include "service/service.h"

static bool choose_components(restore_job *job, const cx_list *names, cx_err *err)
{
    const cx_manifest *manifest = job->backup->manifest;
    const cx_host_view *view = &job->backup->view;
    const bool has_only_files =
        restore_is_in_place(job) || (view->is_of_host && (view->used > 1 || job->glob == NULL));

    for (size_t i = 0; i < names->count; i++) {
        if (cx_manifest_find(manifest, names->items[i]) == NULL) {
            /* The second half of a service's restore may be only its last command. */
            if (strcmp(names->items[i], cx_manifest_streams) == 0 &&
                restore_last_command(job->service) != NULL)
                continue;
            cx_fail(err, CX_NOT_FOUND, "backup %s has no component %s", manifest->id,
                    names->items[i]);
            return cx_hint(err, "sudo caxton backup show %s", manifest->id);
        }
        cx_list_add(&job->components, names->items[i]);
    }
    /* In place, configuration and certificates only when they are asked for: yesterday's would undo
     * what was renewed or revoked since. */
    for (size_t i = 0; names->count == 0 && i < manifest->component_count; i++)
        if ((job->target != NULL && !has_only_files) ||
            (job->service != NULL || has_only_files
                 ? strcmp(manifest->components[i].name, cx_manifest_files) == 0
                 : restore_is_data(manifest->components[i].name)))
            cx_list_add(&job->components, manifest->components[i].name);
    return true;
}

static void add_place(restore_job *job, const char *path, const char *prefix, bool is_file)
{
    restore_place *place = restore_add_place(job, path);

    place->prefix = prefix;
    place->is_file = is_file;
}

/* Refuses a place that holds what the next restore needs, such as backups or keys: what a
 * restore replaces is moved aside and deleted later. */
static bool check_places(const restore_job *job, cx_err *err)
{
    const cx_list *needed = &job->backup->needed;

    for (size_t i = 0; i < job->place_count; i++)
        for (size_t j = 0; j < needed->count; j++) {
            const restore_place *place = &job->places[i];
            const char *path = place->merged_into != NULL ? place->merged_into : place->path;

            if (place->is_file || (place->merged_into != NULL && restore_is_partial(job)) ||
                !cx_exists(needed->items[j]) || !cx_exists(path) ||
                (!cx_path_is_within(needed->items[j], path) &&
                 !cx_path_is_within(path, needed->items[j])))
                continue;
            cx_fail(err, CX_INVALID, "replacing %s would remove %s, which the next restore needs",
                    path, needed->items[j]);
            return cx_hint(err,
                           "restore a part with --path, or into a new directory with --target");
        }
    return true;
}

/* The configuration file is the first entry of its component, whatever its name was. */
static const char *find_config(const restore_job *job)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->count; i++)
        if (strcmp(index->entries[i].component, "configuration") == 0)
            return index->entries[i].path;
    return "config/config.yaml";
}

/* Sorted, so that a folder comes before what is in it. */
static void list_service_paths(const json_t *service, cx_list *sorted)
{
    const json_t *path;
    size_t i;

    json_array_foreach (json_object_get(json_object_get(service, "backup"), "paths"), i, path)
        cx_list_take(sorted, restore_without_last_slashes(json_string_value(path)));
    cx_list_sort(sorted);
}

static bool is_folder(const char *path)
{
    struct stat info;

    return stat(path, &info) == 0 && S_ISDIR(info.st_mode);
}

bool restore_is_below_path(const char *path, const char *described)
{
    CX_AUTO(cx_free) char *folder = restore_without_last_slashes(described);

    return cx_source_is_below(path, folder);
}

bool restore_check_way(const restore_job *job, const char *path, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *services = NULL;
    const json_t *service, *outer;
    size_t i, j;

    if (job->backup->is_roots)
        return true;
    if (!cx_services_load(job->config, &services, err))
        return false;
    json_array_foreach (services, i, service)
        json_array_foreach (json_object_get(json_object_get(service, "backup"), "paths"), j,
                            outer) {
            const char *folder = json_string_value(outer);

            if (!restore_is_below_path(path, folder) || !is_folder(folder) ||
                cx_path_is_within(path, folder))
                continue;
            cx_fail(err, CX_PERMISSION,
                    "%s leads out of %s through a link, which a restore of %s can have made", path,
                    folder, cx_json_text_or_empty(service, "service"));
            return cx_hint(err, "remove the link, or restore with --target DIR");
        }
    return true;
}

/* No backup has a link in the place of a described path. The next restore would follow it. */
static bool check_kind(const restore_job *job, const cx_content_entry *entry, cx_err *err)
{
    if (entry->kind != CX_ENTRY_LINK || job->backup->is_roots)
        return true;
    cx_fail(err, CX_INVALID, "in backup %s, /%s is a link; nothing was restored",
            job->backup->manifest->id, entry->path);
    return cx_hint(err, "look at the backup with --target DIR, or choose an older one");
}

/* A dump of PostgreSQL may go into a server of a newer version, whose configuration the backup lacks. */
static void add_kept_patterns(restore_job *job)
{
    const json_t *keep = json_object_get(json_object_get(job->service, "backup"), "keep"), *item;
    const char *name;
    size_t at;

    json_array_foreach (keep, at, item)
        cx_exclude_add(&job->exclude, json_string_value(item));
    json_object_foreach (restore_streams_of(job->service), name, item)
        if (keep == NULL && cx_ends_with(restore_find_loader(item) ?: "", "postgresql"))
            cx_exclude_add(&job->exclude, "/etc/postgresql/*/*/");
}

/* The first path of a Compose project is its directory. */
static void find_project(restore_job *job)
{
    const json_t *paths = json_object_get(json_object_get(job->service, "backup"), "paths"), *unit;
    CX_AUTO(cx_free) char *first = cx_source_path(json_string_value(json_array_get(paths, 0)));
    size_t at;

    json_array_foreach (json_object_get(job->service, "unit"), at, unit)
        job->has_containers |= cx_starts_with(json_string_value(unit), "compose-project@");
    if (job->has_containers && first != NULL)
        job->project = restore_find_entry(job, cx_manifest_files, first);
}

static void spare_read_only_path(restore_job *job, const char *path)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        CX_AUTO(cx_free) char *live = cx_format("/%s", entry->path);

        if (cx_source_is_below(live, path) && restore_wants(job, entry->path))
            restore_spare_read_only(job, entry, live, entry->kind != CX_ENTRY_LINK);
    }
}

/* The directories that the description names, as far as the backup has them. One that is in another of them comes back with
 * that one. A directory that exists is merged into: an exchange would take along what is mounted in it, and what no backup
 * has on purpose. */
static bool lay_out_service(restore_job *job, cx_err *err)
{
    cx_list *paths = &job->paths;
    cx_err ignored; /* the file of patterns may be among what was lost */

    job->lacks_patterns =
        !cx_exclude_describe(&job->exclude, json_object_get(job->service, "backup"), &ignored);
    add_kept_patterns(job);
    find_project(job);
    list_service_paths(job->service, paths);
    for (size_t at = 0; at < paths->count; at++) {
        const char *path = paths->items[at];
        const cx_content_entry *entry = restore_find_entry(job, cx_manifest_files, path + 1);
        bool is_within = false;

        for (size_t i = 0; i < at && !is_within; i++)
            is_within = cx_source_is_below(path, paths->items[i]) &&
                        !cx_list_has(&job->absent, paths->items[i]);
        if (is_within || (job->recovery.is_active && !restore_wants(job, path + 1)))
            continue;
        if (job->place_count == RESTORE_PLACES_MAX)
            return cx_fail(err, CX_TOO_LARGE, "more than %d directories", RESTORE_PLACES_MAX);
        if (path[1] == '\0' && job->recovery.is_active) {
            return restore_plan_merge(job, path, "", err);
        } else if (entry == NULL) {
            if (!restore_is_lost(job, path + 1))
                cx_list_add(&job->absent, path);
        } else if (!check_kind(job, entry, err) || !restore_check_way(job, path, err)) {
            return false;
        } else if (entry->kind == CX_ENTRY_FOLDER && is_folder(path)) {
            if (!restore_plan_merge(job, path, path + 1, err))
                return false;
        } else if (restore_is_read_only(path)) {
            spare_read_only_path(job, path);
        } else {
            add_place(job, path, entry->path, entry->kind != CX_ENTRY_FOLDER);
        }
    }
    return true;
}

/* A directory of the node is exchanged in one step, unless it is a mount point. */
static bool add_node_folder(restore_job *job, const char *path, const char *prefix, cx_err *err)
{
    const size_t first = job->place_count;
    struct statx info;

    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &info) < 0 ||
        (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0)
        add_place(job, path, prefix, false);
    else if (!restore_plan_merge(job, path, prefix, err))
        return false;
    for (size_t i = first; i < job->place_count; i++)
        job->places[i].is_data = prefix[0] == '\0';
    return true;
}

static bool has_name(const char *path)
{
    const char *name = restore_name(path);

    return name[0] != '\0' && strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}

/* A new target appears in one step. One that exists is merged into. */
static bool lay_out_target(restore_job *job, cx_err *err)
{
    CX_AUTO(cx_free) char *target = restore_without_last_slashes(job->target);
    bool has_files = cx_manifest_find(job->backup->manifest, cx_manifest_files) != NULL;

    if (!has_name(target) && !(has_files && cx_exists(target))) {
        cx_fail(err, CX_USAGE, "--target: '%s' does not name a directory", job->target);
        return cx_hint(err, "give its name, like /tmp/restored");
    }
    for (size_t i = 0; i < job->backup->needed.count && !restore_is_in_place(job); i++)
        if (cx_exists(job->backup->needed.items[i]) &&
            cx_path_is_within(target, job->backup->needed.items[i]))
            return cx_fail(err, CX_INVALID, "--target: %s is in %s, which the next restore needs",
                           target, job->backup->needed.items[i]);
    if (restore_is_settings(job, target, ""))
        return cx_fail(err, CX_INVALID, "--target: only cx-config follow writes in %s", target);
    if (!cx_exists(target)) {
        add_place(job, target, "", false);
        return true;
    }
    return restore_plan_merge(job, target, "", err);
}

/* A path that exists, here or in the backup, is no pattern. */
static bool is_literal(const restore_job *job)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_free) char *live = cx_format("/%s", job->glob);

    for (size_t i = 0; i < index->count; i++)
        if (cx_source_is_below(index->entries[i].path, job->glob))
            return true;
    return cx_scope_is_path(&(cx_scope){.glob = job->glob}) || lstat(live, &(struct stat){0}) == 0;
}

static bool check_glob(const restore_job *job, cx_err *err)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; job->glob != NULL && i < index->count; i++)
        if (restore_asks_for(job, index->entries[i].path))
            return true;
    return job->glob == NULL || job->backup->lost != NULL ||
           cx_fail(err, CX_NOT_FOUND, "no path of backup %s matches %s", job->backup->manifest->id,
                   job->glob);
}

bool restore_lay_out(restore_job *job, const cx_list *names, cx_err *err)
{
    const cx_config *config = job->config;
    bool has_data = false;

    job->lock_fd = job->node_lock_fd = -1;
    if (!choose_components(job, names, err))
        return false;
    restore_add_gaps(job);
    job->is_literal = job->glob != NULL && is_literal(job);
    if (!check_glob(job, err) || !restore_prepare_added(job, err))
        return false;
    if (job->recovery.is_active && !job->recovery.takes_any)
        return true;
    if (!restore_is_of_node(job)) /* a node needs all of its data */
        job->spared = cx_map_open();
    if (job->target != NULL)
        return lay_out_target(job, err);
    if (job->service != NULL)
        return (names->count > 0 && !cx_list_has(names, cx_manifest_files)) ||
               (lay_out_service(job, err) && check_places(job, err));
    if (cx_list_has(&job->components, "configuration")) {
        add_place(job, config->path[0] != '\0' ? config->path : "/etc/caxton/config.yaml",
                  find_config(job), true);
        job->places[0].is_config = true;
        if (!add_node_folder(job, config->policy_dir, "config/policies", err))
            return false;
    }
    if (cx_list_has(&job->components, "certificates") &&
        !add_node_folder(job, config->cert_dir, "certs", err))
        return false;
    for (size_t i = 0; i < job->components.count; i++)
        has_data |= restore_is_data(job->components.items[i]);
    if (has_data && !add_node_folder(job, config->data_dir, "", err))
        return false;
    if (job->place_count == 0 && !job->is_plan) {
        cx_fail(err, CX_USAGE,
                "--target is missing: backup %s has nothing of a node's data directory",
                job->backup->manifest->id);
        return cx_hint(
            err,
            "--target DIR restores into a directory; --path PATH puts one path back in its place");
    }
    return check_places(job, err);
}
