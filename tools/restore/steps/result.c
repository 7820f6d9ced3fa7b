#include "result.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/shell_word.h"
#include "base/time.h"
#include "cli/terminal.h"
#include "config/settings.h"

enum { OLDER_PART_MS = 24 * 60 * 60 * 1000 };

/* What was replaced, as long as it is there. */
static const char *previous_of(const restore_place *place)
{
    return place->old != NULL && cx_exists(place->old) ? place->old : NULL;
}

static json_t *withheld_to_json(const restore_job *job)
{
    json_t *list = json_array();

    for (size_t i = 0; i < job->withheld.count; i++)
        json_array_append_new(list, json_pack("{s:o, s:o}", "path",
                                              cx_json_text(job->withheld.items[i].path), "reason",
                                              cx_json_text(job->withheld.items[i].error.message)));
    return list;
}

static void remark_withheld(const cx_run *run, const restore_job *job)
{
    for (size_t i = 0; i < job->withheld.count && i < RESTORE_REMARKS_MAX; i++)
        cx_remark(run, "%.200s has fewer rights than in the backup: %s",
                  job->withheld.items[i].path, job->withheld.items[i].error.message);
    if (job->withheld.total > RESTORE_REMARKS_MAX)
        cx_remark(run, "%zu more have fewer rights: `withheld` in the result names up to %d",
                  job->withheld.total - RESTORE_REMARKS_MAX, CX_FAULTS_MAX);
}

static size_t count_replaced(const restore_job *job)
{
    size_t unchanged = restore_count_unchanged(&job->present);

    for (size_t i = 0; unchanged > 0 && i < job->place_count; i++)
        unchanged -=
            job->places[i].is_file && restore_is_unchanged(&job->present, job->places[i].prefix);
    return job->replaced > unchanged ? job->replaced - unchanged : 0;
}

json_t *restore_make_result(const cx_run *run, const restore_job *job, json_t *left_out,
                            bool started)
{
    json_t *restored = json_array();
    json_t *places = json_array();
    const char *previous = NULL;
    const bool is_whole = job->backup->lost == NULL && restore_count_lacks(left_out) == 0;

    for (size_t i = 0; i < job->components.count; i++)
        json_array_append_new(restored, json_string(job->components.items[i]));
    for (size_t i = 0; i < job->place_count; i++) {
        const restore_place *place = &job->places[i];

        if (!place->is_used && !run->dry_run)
            continue;
        if (previous_of(place) != NULL) /* the data's is the last */
            previous = place->old;
        json_array_append_new(
            places,
            json_pack("{s:o, s:o}", "path",
                      cx_json_text(place->merged_into != NULL ? place->merged_into : place->named),
                      "previous", cx_json_text(previous_of(place))));
    }
    return json_pack(
        "{s:b, s:s, s:s, s:o, s:o, s:o, s:o, s:b, s:b, s:I, s:o, s:I, s:I, s:I, s:o, s:I, s:I, "
        "s:I, s:I, s:O, s:I, s:o, s:s, s:o}",
        "changed", is_whole || json_array_size(places) > 0, "id", job->backup->manifest->id,
        "node_id", job->backup->manifest->node_id, "created_at",
        cx_json_time(job->backup->manifest->created_ms), "restored", restored, "places", places,
        "previous", cx_json_text(previous), "verified",
        job->damaged.total == 0 && job->backup->lost == NULL, "started", started, "missing_count",
        (json_int_t)cx_host_view_count_missing(&job->backup->view, false), "unread",
        cx_host_view_list_missing(&job->backup->view), "attributes_lost",
        (json_int_t)job->attributes_lost, "not_carried_over", (json_int_t)job->left.total,
        "withheld_count", (json_int_t)job->withheld.total, "withheld", withheld_to_json(job),
        "replaced_count", (json_int_t)count_replaced(job), "unchanged_count",
        (json_int_t)restore_count_unchanged(&job->present), "adjusted_count",
        (json_int_t)restore_count_adjusted(&job->present), "fetched_bytes",
        (json_int_t)job->present.fetched_bytes, "left_out", left_out, "lacking_count",
        (json_int_t)restore_count_lacks(left_out), "ids", cx_host_view_ids(&job->backup->view),
        "local_time",
        cx_time_for_people(job->backup->manifest->created_ms / 1000, (char[CX_TIME_TEXT_SIZE]){0}),
        "duration_seconds", cx_json_figure((double)(cx_now_ms() - run->started_ms) / 1000));
}

void restore_remark_faults(const cx_run *run, const restore_job *job)
{
    for (size_t i = 0; i < job->damaged.count; i++)
        cx_remark(run, "%.200s was damaged before the backup, and is restored as it was: %s",
                  job->damaged.items[i].path, job->damaged.items[i].error.message);
    for (size_t i = 0; i < job->left.count; i++)
        cx_remark(run, "%.200s could not be copied and is only in the old directory: %s",
                  job->left.items[i].path, job->left.items[i].error.message);
    if (job->attributes_lost > 0)
        cx_remark(run,
                  "%zu ACLs or extended attributes could not be set: this file system or user "
                  "can't have them, or their backup is damaged",
                  job->attributes_lost);
    for (size_t i = 0; i < job->cleared.count; i++)
        cx_remark(run,
                  "/%s was closed to the users who get it, so its files that the backup lacks are "
                  "in the kept copy",
                  job->cleared.items[i]);
    remark_withheld(run, job);
}

/* What no backup is meant to have is many paths with one reason. */
static void remark_on_purpose(const cx_run *run, const json_t *left_out)
{
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const json_t *item;
    size_t at, count = 0;

    json_array_foreach (left_out, at, item)
        if (json_object_get(item, "on_purpose") != NULL && count++ < RESTORE_REMARKS_MAX)
            cx_buffer_addf(&names, "%s%s", count > 1 ? ", " : "",
                           cx_json_text_or_empty(item, "name"));
    if (count > RESTORE_REMARKS_MAX)
        cx_buffer_addf(&names, " and %zu more", count - RESTORE_REMARKS_MAX);
    if (count > 0)
        cx_remark(run, "left out of the backups on purpose: %s", (const char *)names.data);
}

/* A restore can end well and still not do what the user is after. */
static void remark_on_path(const cx_run *run, const restore_job *job, const json_t *left_out)
{
    const cx_content_entry *entry = restore_find_entry(job, cx_manifest_files, job->glob);

    if (job->glob[0] == '*' && !job->is_literal)
        cx_remark(run, "the pattern matches in every directory; ./ before it means this one");
    if (job->earlier_job == NULL && (entry == NULL || entry->kind != CX_ENTRY_LINK) &&
        job->present.fetched_bytes == 0 &&
        count_replaced(job) + restore_count_adjusted(&job->present) == 0 &&
        restore_count_lacks(left_out) == 0 && job->backup->lost == NULL &&
        json_object_size(job->added.sizes) + job->added.spared_count == 0)
        cx_remark(run,
                  "no file differed from this backup in /%s. If the damage is older, choose a time "
                  "for --at with sudo caxton backup find",
                  job->glob);
}

/* The path of a file in a layer is var/lib/cx-layers/NAME.ID, and then that in the container. A restore writes only to the host. */
static void remark_on_layer(const cx_run *run, const restore_job *job)
{
    static const char layers[] = "var/lib/cx-layers";

    if (!cx_source_is_below(job->glob, layers))
        return;

    const char *layer = job->glob + strlen(layers) + (job->glob[strlen(layers)] == '/');
    const char *inside = strchrnul(layer, '/');
    const char *dot = memrchr(layer, '.', (size_t)(inside - layer));

    if (dot == NULL || !job->is_literal) {
        cx_remark(run,
                  "no container has changed: the files are in /%s on this host. To put one into "
                  "its container: `sudo docker cp FILE CONTAINER:DIRECTORY`",
                  layers);
        return;
    }

    CX_AUTO(cx_free) char *copy = cx_format("/%s%s", job->glob, *inside == '\0' ? "/." : "");
    CX_AUTO(cx_free) char *name = cx_strndup(layer, (size_t)(dot - layer));
    CX_AUTO(cx_free)
    char *directory =
        cx_format("%s:%.*s/", name, (int)((strrchr(inside, '/') ?: inside) - inside), inside);
    CX_AUTO(cx_free) char *from = cx_shell_word(copy), *to = cx_shell_word(directory);

    cx_remark(run,
              "the container %s is unchanged: the copy is on this host. To put it into the "
              "container: `sudo docker cp %s %s`",
              name, from, to);
}

/* The result has the time of the newest backup. Another may be far older, such as that of a service whose backups fail. */
static void remark_older_parts(const cx_run *run, const cx_host_view *view)
{
    for (size_t i = 0; i < view->count; i++) {
        const cx_manifest *part = view->layers[i].manifest;

        if (view->layers[i].has_path &&
            view->main->manifest->created_ms - part->created_ms > OLDER_PART_MS)
            cx_remark(run, "a part is older: backup %s has it as of %s", part->id,
                      cx_time_for_people(part->created_ms / 1000, (char[CX_TIME_TEXT_SIZE]){0}));
    }
}

static void remark_restarts(const cx_run *run, const restore_held *held)
{
    CX_AUTO(cx_json_free) json_t *restarts = restore_list_restarts(held);
    const json_t *item;
    size_t at;

    json_array_foreach (restarts, at, item) {
        const char *command = cx_json_text_or_empty(item, "restart");

        cx_remark(run, "%s keeps the old %s until you %s%s%s", cx_json_text_or_empty(item, "name"),
                  cx_json_text_or_empty(item, "path"),
                  json_object_get(item, "mount") != NULL ? "mount it again" : "restart it",
                  command[0] != '\0' ? ": " : "", command);
    }
}

void restore_remark_result(const cx_run *run, const restore_job *job, const json_t *left_out)
{
    CX_AUTO(cx_json_free)
    json_t *overrides = job->target == NULL ? cx_settings_overrides(job->config) : NULL;
    const json_t *item;
    size_t at;

    /* A backup from before the host opted in brings its local policies back. */
    json_array_foreach (overrides, at, item)
        cx_remark(run, "%s overrides the cluster's settings; remove it to use them",
                  json_string_value(item));
    remark_on_purpose(run, left_out);
    restore_remark_added(run, job);
    if (job->backup->view.is_of_host && job->glob != NULL && restore_is_in_place(job))
        remark_on_path(run, job, left_out);
    if (job->glob != NULL && restore_is_in_place(job))
        remark_on_layer(run, job);
    if (job->is_literal && job->target != NULL && !restore_is_in_place(job))
        cx_remark(run, "the copy is %s/%s", job->target, job->glob);
    remark_older_parts(run, &job->backup->view);
    if (run->table && !run->is_format_given) /* the terminal's view has the rest */
        return;
    if (cx_host_view_count_missing(&job->backup->view, false) > 0)
        cx_remark(run, "the backup lacks what could not be read when it was made");
    for (size_t i = 0; i < job->place_count; i++)
        if (job->places[i].merged_into != NULL && previous_of(&job->places[i]) != NULL)
            cx_remark(run, "the files that were replaced are kept in %s", job->places[i].old);
    remark_restarts(run, &job->held);
    json_array_foreach (left_out, at, item) {
        const char *command = cx_json_text_or_empty(item, "command");

        if (json_object_get(item, "on_purpose") == NULL)
            cx_remark(run, "not restored: %s %s: %s%s%s", cx_json_text_or_empty(item, "kind"),
                      cx_json_text_or_empty(item, "name"), cx_json_text_or_empty(item, "reason"),
                      command[0] != '\0' ? ": " : "", command);
    }
}

static bool is_excluded_by(const char *pattern, const char *path)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path);

    for (char *end = part + strlen(part); end != NULL; end = strrchr(part, '/')) {
        *end = '\0';
        if (cx_exclude_matches(pattern, part, true))
            return true;
    }
    return false;
}

/* Tells whether a directory on the way to the path is a link. Whoever can change a link must not choose what root restores, so it is
 * only named. At an earlier time it may have led elsewhere, so then the link itself is. */
static bool hint_at_real_path(const restore_job *job, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", job->backup->source.glob);
    CX_AUTO(cx_free) char *folder = restore_parent(path), *real = realpath(folder, NULL);

    if (real == NULL || strcmp(real, folder) == 0)
        return false;

    CX_AUTO(cx_free) char *target = cx_path_join(real, restore_name(path));
    struct stat info;

    while (lstat(folder, &info) == 0 && !S_ISLNK(info.st_mode))
        *strrchr(folder, '/') = '\0';

    const bool is_dated = job->backup->source.options.at != NULL;
    CX_AUTO(cx_free)
    char *command = restore_format_command(job, "--path", is_dated ? folder : target);

    cx_hint(err, "the way there has a link%s: %s",
            is_dated ? ", which comes back with all that it led to then" : "", command);
    return true;
}

bool restore_explain_absence(restore_job *job, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *left_out = json_array();
    const json_t *item;
    size_t at;

    if (!job->backup->source.lacks_path || !job->backup->view.is_of_host ||
        hint_at_real_path(job, err))
        return false;
    restore_list_left_out_of_host(job, left_out);
    json_array_foreach (left_out, at, item) {
        const char *command = cx_json_text_or_empty(item, "command");

        if (!cx_json_has_text(item, "kind", "pattern") ||
            is_excluded_by(cx_json_text_or_empty(item, "name"), job->backup->source.glob))
            return cx_hint(err, "%s: %s%s%s", cx_json_text_or_empty(item, "name"),
                           cx_json_text_or_empty(item, "reason"), command[0] != '\0' ? ": " : "",
                           command);
    }
    return false;
}
