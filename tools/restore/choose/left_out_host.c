/* What a restore from the view of the host leaves, below its path. A lack is what the user expects back and does not get. What is in
 * no backup on purpose is only named. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/shell_word.h"
#include "choose.h"
#include "service/packaged.h"
#include "service/service.h"

struct survey {
    restore_job *job;
    cx_host_view *view;
    const char *glob;
    const cx_host_layer *rest; /* NULL: none */
    json_t *left_out;
};

/* Tells whether the glob means something at or below this path. */
static bool is_touched(const struct survey *survey, const char *path)
{
    const char *glob = survey->glob;

    return glob == NULL || cx_scope_names(glob, path) || cx_source_is_below(glob, path);
}

/* Tells whether a backup beside the rest stands for this directory. */
static bool is_saved_elsewhere(const struct survey *survey, const char *path)
{
    for (size_t i = 0; i < survey->view->count; i++)
        if (!survey->view->layers[i].is_rest &&
            cx_source_find_above(&survey->view->layers[i].roots, path) != NULL)
            return true;
    return cx_list_has(&survey->rest->linked, path);
}

/* ---- what the rest has left to other backups */

static void add_dumped(const struct survey *survey, const char *path, const json_t *dumped)
{
    const char *service = cx_json_text_or_empty(dumped, "service");
    CX_AUTO(cx_free) char *command = restore_format_command(survey->job, "--service", service);

    restore_add_lack(survey->left_out, path, "it is a database, which is saved as a dump", command);
}

/* Adds the lack if a service file of this host names the directory, perhaps by a link. */
static bool add_described(const struct survey *survey, const char *path, const json_t *services)
{
    const json_t *service, *named;
    size_t i, j;

    json_array_foreach (services, i, service)
        json_array_foreach (json_object_get(json_object_get(service, "backup"), "paths"), j,
                            named) {
            CX_AUTO(cx_free) char *real = realpath(json_string_value(named), NULL);
            CX_AUTO(cx_free) char *stored = cx_source_path(json_string_value(named));

            if (real == NULL || stored == NULL || strcmp(real, path) != 0)
                continue;

            const bool is_linked = strcmp(stored, path + 1) != 0;
            const char *below = cx_source_path_below(survey->glob ?: "", path + 1) ?: "";
            CX_AUTO(cx_free) char *typed = cx_format("/%s%s%s", stored, *below ? "/" : "", below);
            CX_AUTO(cx_free) char *command = restore_format_command(survey->job, "--path", typed);

            restore_add_lack(survey->left_out, path,
                             is_linked ? "its service saves it by way of a link"
                                       : "its service has no backup of it from that time",
                             is_linked ? command : "sudo caxton backup list");
            return true;
        }
    return false;
}

/* What earlier restores have put aside is nothing that the user misses. */
static bool is_old_copy(const char *path)
{
    return fnmatch("*.old-????????T??????Z-????", path, 0) == 0;
}

static void add_holes(const struct survey *survey)
{
    const json_t *facts = survey->rest->facts, *hole;
    const cx_config *config = survey->job->config;
    CX_AUTO(cx_json_free) json_t *services = NULL;
    size_t at;
    cx_err ignored; /* the directories of services are then named like the others */

    if (cx_source_is_own(survey->view->source))
        (void)!cx_services_load(config, &services, &ignored);
    json_array_foreach (json_object_get(facts, "dumped"), at, hole) {
        const char *path = cx_json_text_or_empty(hole, "path");

        if (path[0] == '/' && is_touched(survey, path + 1) &&
            !json_is_true(json_object_get(hole, "keeps_files")))
            add_dumped(survey, path, hole);
    }
    json_array_foreach (json_object_get(facts, "left_out"), at, hole) {
        const char *path = json_string_value(hole) ?: "";

        if (path[0] != '/' || !is_touched(survey, path + 1) || is_old_copy(path) ||
            cx_json_find(survey->left_out, "name", path) != NULL ||
            is_saved_elsewhere(survey, path + 1) || add_described(survey, path, services))
            continue;
        restore_add_left_out(
            survey->left_out, "path", path,
            strcmp(path, config->data_dir) == 0
                ? "it is cx's own data, which sudo caxton restore --latest restores"
                : restore_on_purpose);
    }
}

/* ---- packages */

/* Tells whether the rest lacks the file only because a package has it. It has all of /etc, and all of a package without a source.
 * A directory that it lacks was not there at the time. */
static bool is_left_to_package(const struct survey *survey, const cx_map *restored,
                               const char *path, const cx_packaged_file *file)
{
    CX_AUTO(cx_free) char *folder = restore_parent(path);

    return cx_scope_names(survey->glob, path) && cx_map_get(restored, path) == NULL &&
           (cx_map_get(restored, folder) != NULL || !cx_scope_names(survey->glob, folder)) &&
           !cx_source_is_below(path, "etc") && cx_host_layer_covers(survey->rest, path, false) &&
           !cx_json_list_has(json_object_get(survey->rest->facts, "sourceless"),
                             file->package->name);
}

static bool is_intact(const char *path, const cx_packaged_file *file)
{
    return file->has_md5 ? cx_packaged_has_content(path, file)
                         : lstat(path, &(struct stat){0}) == 0;
}

static void add_broken_package(const struct survey *survey, const char *package,
                               const json_t *paths)
{
    CX_AUTO(cx_free) char *word = cx_shell_word(package);
    CX_AUTO(cx_free) char *command = cx_format("sudo apt reinstall %s", word);
    CX_AUTO(cx_free)
    char *reason =
        json_array_size(paths) == 1
            ? cx_format("this file of the package %s is missing or changed", package)
            : cx_format("this and %zu more files of the package %s are missing or changed",
                        json_array_size(paths) - 1, package);

    restore_add_lack(survey->left_out, json_string_value(json_array_get(paths, 0)), reason,
                     command);
}

/* No backup has the unchanged files of packages, so those of this host are compared with dpkg's sums. */
static void add_packages(const struct survey *survey)
{
    CX_AUTO(cx_packaged_free) cx_packaged packaged = cx_packaged_read("/var/lib/dpkg");
    CX_AUTO(cx_map_close) cx_map *restored = cx_map_open();
    CX_AUTO(cx_list_free) cx_list paths = {0};
    CX_AUTO(cx_json_free) json_t *broken = json_object(); /* their paths, by package */
    const cx_content_index *index = &survey->job->backup->index;
    const bool is_own = cx_source_is_own(survey->view->source);
    const char *name;
    void *value;
    json_t *list;

    for (size_t i = 0; i < index->count; i++)
        cx_map_put(restored, index->entries[i].path, restored);
    for (size_t cursor = 0; cx_map_next(packaged.files, &cursor, &name, &value);)
        if (is_left_to_package(survey, restored, name, value))
            cx_list_take(&paths, cx_format("/%s", name));
    cx_list_sort(&paths);
    for (size_t i = 0; is_own && i < paths.count && !cx_interrupted(); i++) {
        const cx_packaged_file *file = cx_map_get(packaged.files, paths.items[i] + 1);

        if (is_intact(paths.items[i], file))
            continue;
        if (json_object_get(broken, file->package->name) == NULL)
            json_object_set_new(broken, file->package->name, json_array());
        json_array_append_new(json_object_get(broken, file->package->name),
                              cx_json_text(paths.items[i]));
    }
    json_object_foreach (broken, name, list)
        add_broken_package(survey, name, list);
    if (paths.count > 0 && json_object_size(broken) == 0) {
        const cx_packaged_file *first = cx_map_get(packaged.files, paths.items[0] + 1);
        CX_AUTO(cx_free)
        char *reason =
            cx_format("it is one of %zu files here that only their packages have, such as %s",
                      paths.count, first->package->name);

        restore_add_left_out(survey->left_out, "path", paths.items[0], reason);
    }
}

/* ---- each backup */

/* cx's own patterns are for the directories of users. */
static bool is_pattern_near(const struct survey *survey, const char *pattern)
{
    CX_AUTO(cx_free) char *plain = cx_strndup(pattern, strcspn(pattern, "*?[\\"));

    if (pattern[0] == '/')
        return survey->glob == NULL || cx_starts_with(plain + 1, survey->glob) ||
               cx_starts_with(survey->glob, plain + 1);
    if (cx_starts_with(pattern, ".config/caxton") || cx_starts_with(pattern, ".cache/caxton"))
        return survey->glob == NULL || cx_source_is_below(survey->glob, "root") ||
               (cx_source_is_below(survey->glob, "home") &&
                strrchr(survey->glob, '/') <= survey->glob + 4);
    return pattern[0] != '!';
}

static void add_layer(const struct survey *survey, cx_host_layer *layer)
{
    if (layer->roots.count == 0) /* of a removed service */
        return;
    cx_host_layer_read_rules(survey->view->source, layer);
    if (survey->glob != NULL && cx_source_find_above(&layer->holes, survey->glob) != NULL)
        return;
    for (size_t i = 0; i < layer->exclude.patterns.count; i++) {
        const char *pattern = layer->exclude.patterns.items[i];

        if (is_pattern_near(survey, pattern) &&
            cx_json_find(survey->left_out, "name", pattern) == NULL)
            restore_add_left_out(survey->left_out, "pattern", pattern, restore_on_purpose);
    }
    if (layer->overruled > 0) {
        CX_AUTO(cx_free)
        char *reason = cx_format("a newer backup made with --path lacks %zu of its files; choose "
                                 "it by its id",
                                 layer->overruled);

        restore_add_left_out(survey->left_out, "backup", layer->manifest->id, reason);
    }
}

/* Without the rest, the backups may have only parts of a directory. */
static void add_unsaved(const struct survey *survey)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", survey->glob ?: "");

    for (size_t i = 0; i < survey->view->count; i++)
        if (cx_source_find_above(&survey->view->layers[i].roots, path + 1) != NULL)
            return;
    if (survey->view->main != NULL && strpbrk(path, "*?[") == NULL)
        restore_add_left_out(survey->left_out, "path", path,
                             "only parts of it are saved; sudo caxton backup list shows them");
}

void restore_list_left_out_of_host(restore_job *job, json_t *left_out)
{
    cx_host_view *view = &job->backup->view;

    if (view->is_file)
        return;

    const struct survey survey = {job, view, view->source->glob, cx_host_view_rest(view), left_out};

    for (size_t i = 0; i < view->unread.count; i++)
        restore_add_lack(left_out, view->unread.items[i],
                         "this backup can't be read, and may have a part of the path",
                         "sudo caxton backup verify");
    if (survey.rest != NULL) {
        add_holes(&survey);
        if (!cx_source_is_below(survey.glob ?: "", "etc") &&
            cx_source_find_above(&survey.rest->holes, survey.glob ?: "") == NULL)
            add_packages(&survey);
    }
    add_unsaved(&survey);
    for (size_t i = 0; i < view->count; i++)
        add_layer(&survey, &view->layers[i]);
}
