#include "added_rules.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "place.h"
#include "restore/recover/fate.h"
#include "service/packaged.h"
#include "service/service.h"

const char restore_never_saved[] = "no backup has such a file";
const char restore_read_in_part[] =
    "the backup could not read everything, so it may have been there";

/* They are read when the first entry is judged: most restores have none. */
struct restore_rules {
    cx_host_layer *today; /* what each service of this host would save; is_vague: it is not known */
    size_t count;
    bool lacks_services;
    cx_packaged packaged;
    cx_list own; /* cx's directories, keys and repositories, as in a backup */
};

static void add_own(restore_rules *rules, const char *path, const char *ending)
{
    CX_AUTO(cx_free) char *full_path = cx_format("%s%s", path, ending);
    CX_AUTO(cx_free) char *real = realpath(full_path, NULL);

    if (real != NULL && real[1] != '\0')
        cx_list_add(&rules->own, real + 1);
}

static void describe_layer(cx_host_layer *layer, const json_t *service)
{
    const json_t *backup = json_object_get(service, "backup"), *item;
    size_t at;
    cx_err ignored;

    layer->is_vague = !cx_exclude_describe(&layer->exclude, backup, &ignored);
    json_array_foreach (json_object_get(backup, "keep"), at, item)
        cx_exclude_add(&layer->exclude, json_string_value(item));
    json_array_foreach (json_object_get(backup, "paths"), at, item)
        cx_list_take(&layer->roots, cx_source_path(json_string_value(item)) ?: cx_strdup(""));
    if (cx_service_is_rest(service))
        cx_list_add(&layer->roots, "");
}

static restore_rules *open_rules(const restore_job *job)
{
    const cx_config *config = job->config;
    restore_rules *rules = cx_alloc(1, sizeof *rules);
    CX_AUTO(cx_json_free) json_t *services = NULL;
    cx_err ignored;

    rules->lacks_services =
        config->path[0] != '\0' && !cx_services_load(config, &services, &ignored);
    rules->today = cx_alloc(json_array_size(services) + 1, sizeof *rules->today);
    for (; rules->count < json_array_size(services); rules->count++)
        describe_layer(&rules->today[rules->count], json_array_get(services, rules->count));
    rules->packaged = cx_packaged_read("/var/lib/dpkg");
    add_own(rules, "/etc/caxton", "");
    add_own(rules, config->cert_dir, "");
    add_own(rules, config->data_dir, "");
    add_own(rules, config->data_dir, "-services");
    add_own(rules, config->data_dir, "-settings");
    for (size_t i = 0; i < job->backup->needed.count; i++)
        add_own(rules, job->backup->needed.items[i], "");
    return rules;
}

void restore_rules_close(restore_rules **owner)
{
    restore_rules *rules = *owner;

    if (rules == NULL)
        return;
    for (size_t i = 0; i < rules->count; i++)
        cx_host_layer_free(&rules->today[i]);
    cx_free(&rules->today);
    cx_packaged_free(&rules->packaged);
    cx_list_free(&rules->own);
    cx_free(owner);
}

/* Asks only the layer's paths and patterns, whatever else it may leave out. */
static bool is_within_rules(const cx_host_layer *layer, const restore_candidate *candidate)
{
    cx_host_layer plain = *layer;

    plain.is_vague = false;
    return cx_host_layer_covers(&plain, candidate->path, S_ISDIR(candidate->info->stx_mode));
}

/* ---- then */

/* Finds the newest backup that would have had the entry; NULL: all leave it out. */
static const cx_host_layer *find_layer(cx_host_view *view, const restore_candidate *candidate)
{
    for (cx_host_layer *layer = view->layers; layer < view->layers + view->count; layer++) {
        if (cx_source_find_above(&layer->roots, candidate->path) == NULL)
            continue;
        cx_host_layer_read_rules(view->source, layer);
        if (is_within_rules(layer, candidate))
            return layer;
    }
    return NULL;
}

static bool is_born_after(const struct statx *info, const cx_manifest *manifest)
{
    const struct statx_timestamp born = info->stx_btime;
    const int64_t seconds = manifest->created_ms / 1000;

    return (info->stx_mask & STATX_BTIME) != 0 &&
           (born.tv_sec > seconds ||
            (born.tv_sec == seconds && born.tv_nsec / 1000000 > manifest->created_ms % 1000));
}

static bool is_in_cache(const restore_candidate *candidate)
{
    return candidate->has_saved_tag ||
           cx_exclude_is_cache(&(cx_exclude){.caches = true}, candidate->folder);
}

static const char *judge_by_backup(const restore_job *job, const cx_host_layer *layer,
                                   const restore_candidate *candidate)
{
    const bool has_rules = layer->facts != NULL || layer->description != NULL;
    const json_t *backup = json_object_get(layer->description, "backup");

    if (layer->is_unsure || job->backup->view.unread.count > 0 ||
        (layer->is_described && !has_rules) || restore_is_lost(job, candidate->path))
        return restore_read_in_part;
    if ((backup == NULL || json_is_true(json_object_get(backup, "exclude_caches"))) &&
        is_in_cache(candidate))
        return "it is in a directory with a CACHEDIR.TAG";
    if (json_is_true(json_object_get(backup, "one_file_system")) && candidate->is_saved_empty)
        return "its directory may have been another mount, which the backup did not enter";
    /* A backup by --path does not tell its patterns, and an exclude_file may have changed. */
    if ((!has_rules || json_is_string(json_object_get(backup, "exclude_file"))) &&
        !is_born_after(candidate->info, layer->manifest))
        return "it may be older than the backup, which may have left it out";
    return NULL;
}

/* ---- today */

/* The service with the innermost path decides. */
static const char *judge_by_services(const restore_rules *rules, const restore_candidate *candidate)
{
    const cx_host_layer *layer = NULL;
    size_t longest = 0;

    for (size_t i = 0; i < rules->count; i++) {
        const char *root = cx_source_find_above(&rules->today[i].roots, candidate->path);

        if (root != NULL && strlen(root) >= longest) {
            layer = &rules->today[i];
            longest = strlen(root);
        }
    }
    if (rules->lacks_services || (layer != NULL && layer->is_vague))
        return "a service file or its exclude_file can't be read, and may leave it out";
    if (layer != NULL && (!is_within_rules(layer, candidate) ||
                          cx_exclude_is_cache(&layer->exclude, candidate->folder)))
        return "today's backups leave it out";
    return NULL;
}

/* ---- in any case */

static bool has_name_of_restore(const char *name)
{
    return strstr(name, restore_merge_name) != NULL || strcmp(name, "lost+found") == 0 ||
           fnmatch("*.@(old|new)-????????T??????Z-????*", name, FNM_EXTMATCH) == 0;
}

/* Anybody can use these names, so what another user has made with them is named. A lock is empty, and is its directory's owner's. */
static const char *judge_name_of_restore(const struct statx *info)
{
    return info->stx_uid == 0 || info->stx_uid == geteuid() ||
                   (S_ISREG(info->stx_mode) && info->stx_size == 0)
               ? restore_never_saved
               : "it has the name of a copy that a restore has kept";
}

const char *restore_why_spared(restore_job *job, const restore_candidate *candidate)
{
    const char *path = candidate->path;
    const struct statx *info = candidate->info;

    if (S_ISSOCK(info->stx_mode))
        return restore_never_saved;
    if (has_name_of_restore(restore_name(path)))
        return judge_name_of_restore(info);

    const cx_host_layer *layer = find_layer(&job->backup->view, candidate);

    if (layer == NULL)
        return restore_never_saved;

    const restore_rules *rules = job->added.rules = job->added.rules ?: open_rules(job);
    CX_AUTO(cx_free) char *enclosed = cx_format("/%s/", path);

    if (cx_source_find_above(&rules->own, path) != NULL)
        return restore_never_saved;
    /* The rest of a host has the unchanged files of packages only in /etc. */
    if (!S_ISDIR(info->stx_mode) && cx_map_get(rules->packaged.files, path) != NULL)
        return layer->is_rest && !cx_source_is_below(path, "etc") ? restore_never_saved
                                                                  : "it belongs to a package";
    if (strstr(enclosed, "/.ssh/") != NULL)
        return "somebody may need it to log in";
    if (restore_is_of_machine(path))
        return "it belongs to this machine";
    return judge_by_backup(job, layer, candidate) ?: judge_by_services(rules, candidate);
}
