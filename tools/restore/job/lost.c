/* What damage in the storage costs a restore: which paths, and how the user is told. */
#include <string.h>

#include "job.h"

void restore_add_lost(restore_backup *backup, const char *component, const char *path,
                      const cx_err *reason)
{
    CX_AUTO(cx_free) char *key = cx_format("%s%s%s", component, path[0] != '\0' ? "/" : "", path);

    if (backup->lost == NULL) {
        backup->lost = json_array();
        backup->lost_paths = cx_map_open();
    }
    if (cx_map_put(backup->lost_paths, key, backup) == NULL && reason != NULL)
        json_array_append_new(backup->lost,
                              json_pack("{s:s, s:o, s:o}", "component", component, "path",
                                        cx_json_text(path[0] != '\0' ? path : "."), "reason",
                                        cx_json_text(reason->message)));
}

/* A file may be begun twice. */
void restore_add_changed(restore_backup *backup, const char *path)
{
    cx_list *changed = &backup->changed;

    if (changed->count == 0 || strcmp(changed->items[changed->count - 1], path) != 0)
        cx_list_add(changed, path);
}

void restore_add_gaps(const restore_job *job)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->gap_count; i++) {
        const cx_content_gap *gap = &index->gaps[i];

        if (cx_list_has(&job->components, gap->component) && cx_source_gap_hides(gap, job->glob))
            restore_add_lost(job->backup, gap->component, gap->path, &gap->reason);
    }
}

bool restore_is_lost(const restore_job *job, const char *path)
{
    CX_AUTO(cx_free) char *database = restore_database_of(path);

    for (size_t i = 0; job->backup->lost != NULL && i < job->components.count; i++) {
        CX_AUTO(cx_free) char *key = cx_format("%s/%s", job->components.items[i], path);

        for (char *end = key + strlen(key); end != NULL; end = strrchr(key, '/')) {
            *end = '\0';
            if (cx_map_get(job->backup->lost_paths, key) != NULL)
                return true;
        }
    }
    return cx_host_view_lacks(&job->backup->view, database);
}

int64_t restore_count_missing(const restore_backup *backup)
{
    return cx_host_view_count_missing(&backup->view, true);
}

bool restore_check_whole(const restore_backup *backup, cx_err *err)
{
    const json_t *first = json_array_get(backup->lost, 0);
    const size_t count = json_array_size(backup->lost);
    CX_AUTO(cx_free) char *more = count > 1 ? cx_format(" and %zu more", count - 1) : NULL;

    if (count == 0)
        return true;
    cx_fail(err, CX_CORRUPT, "backup %s has lost %.150s%s: %s", backup->manifest->id,
            cx_json_text_or_empty(first, "path"), more != NULL ? more : "",
            cx_json_text_or_empty(first, "reason"));
    return cx_hint(err,
                   "a good copy repairs it: sudo caxton backup copy --all --repo OTHER --to "
                   "%.100s; or take the lost paths from an older backup with --at and --path",
                   cx_dest_name(backup->repo->dest));
}

static void remark_lost(const cx_run *run, const restore_backup *backup, size_t max)
{
    for (size_t i = 0; i < json_array_size(backup->lost) && i < max; i++)
        cx_remark(run, "lost: %s", cx_json_text_or_empty(json_array_get(backup->lost, i), "path"));
}

bool restore_check_usable(const cx_run *run, const restore_backup *backup, cx_err *err)
{
    if (backup->accepts_loss || restore_check_whole(backup, err))
        return true;
    if (run != NULL)
        remark_lost(run, backup, SIZE_MAX); /* no result will name them */
    cx_wrap(err, "nothing was restored");
    return cx_hint(err,
                   "--partial restores the rest, and --at takes an older backup; a good copy "
                   "repairs this one: sudo caxton backup copy --all --repo OTHER --to %.100s",
                   cx_dest_name(backup->repo->dest));
}

static void tell_changed(const cx_run *run, const cx_list *changed, json_t *document)
{
    json_t *paths = json_array();

    for (size_t i = 0; i < changed->count; i++) {
        json_array_append_new(paths, cx_json_text(changed->items[i]));
        if (i < RESTORE_REMARKS_MAX)
            cx_remark(run, "%.200s changed while the backup read it, and may be inconsistent",
                      changed->items[i]);
    }
    if (changed->count > RESTORE_REMARKS_MAX)
        cx_remark(run, "%zu more did: `changed_while_read` in the result (--json) names them all",
                  changed->count - RESTORE_REMARKS_MAX);
    json_object_set_new(document, "changed_while_read", paths);
}

void restore_tell_lost(const cx_run *run, const restore_backup *backup, json_t *document)
{
    const size_t count = json_array_size(backup->lost);

    tell_changed(run, &backup->changed, document);
    json_object_set_new(document, "lost_count", json_integer((json_int_t)count));
    json_object_set_new(document, "lost", count > 0 ? json_incref(backup->lost) : json_array());
    remark_lost(run, backup, RESTORE_REMARKS_MAX);
    if (count > RESTORE_REMARKS_MAX)
        cx_remark(run, "%zu more are lost: `lost` in the result (--json) names them all",
                  count - RESTORE_REMARKS_MAX);
}
