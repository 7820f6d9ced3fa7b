#include "discard.h"

#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "old.h"
#include "repo/files/walk.h"
#include "service/old_copies.h"
#include "service/restores.h"

/* Whether there is a repository in the folder, whoever knows of it. */
static bool has_backups(const char *folder, bool *has, cx_err *err)
{
    static const char mark[] = "/repo.json";
    const cx_walk_root root = {.path = folder, .name = "", .raw = true};
    CX_AUTO(cx_walk_free) cx_walk walk = {0};
    struct stat info;

    *has = false;
    if (lstat(folder, &info) < 0 || !S_ISDIR(info.st_mode))
        return true;
    if (!cx_walk_all(&root, 1, &walk, err))
        return false;
    for (size_t i = 0; i < walk.count && !*has; i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(folder, walk.entries[i].path);
        size_t size = strlen(path);

        if (!cx_ends_with(path, mark))
            continue;
        path[size - strlen(mark)] = '\0';

        CX_AUTO(cx_free) char *backups = cx_path_join(path, "backups");
        CX_AUTO(cx_free) char *format_2 = cx_path_join(path, "v2");

        *has = cx_exists(backups) || cx_exists(format_2);
    }
    return true;
}

bool restore_is_unfinished(const cx_config *config, const char *id)
{
    CX_AUTO(cx_json_free) json_t *notes = cx_restores_unfinished(config);
    const json_t *note;
    size_t at;

    json_array_foreach (notes, at, note)
        if (id[0] != '\0' ? cx_json_has_text(note, "id", id)
                          : json_object_get(note, "paths") == NULL)
            return true;
    return false;
}

/* A removal that is cut off leaves a part of the copy, which no take-back may take for the whole. */
static void end_way_back(restore_way_back *owner, const json_t *copy)
{
    cx_err ignored; /* the disk may be full */

    if (json_object_get(copy, "is_stage") == NULL &&
        restore_way_back_read(owner->config, owner->id, &owner->record, &ignored) &&
        json_object_set_new(owner->record, "is_discarded", json_true()) == 0)
        (void)!restore_way_back_save(owner, &ignored);
}

bool restore_discard_copy(const cx_run *run, const cx_config *config, const char *own_id,
                          const json_t *copy, json_t *removed, cx_err *err)
{
    const char *path = cx_json_text_or_empty(copy, "path"),
               *id = cx_json_text_or_empty(copy, "restore");
    const bool claims = id[0] != '\0' && strcmp(id, own_id ?: "") != 0 && !run->dry_run;
    CX_AUTO(restore_way_back_close) restore_way_back owner = {config, .claim_fd = -1};
    bool has = false;
    cx_err why_not;

    if ((claims && !restore_way_back_open(&owner, id, &why_not, err)) ||
        restore_is_unfinished(config, id)) {
        cx_remark(run, "%s is kept: its restore is at work, or has not ended", path);
        return true;
    }
    if (!has_backups(path, &has, err))
        return false;
    if (has) {
        cx_remark(run,
                  "%s is kept: there are backups in it; move them to a place that no restore "
                  "replaces",
                  path);
        return true;
    }
    json_array_append(removed, json_object_get(copy, "path"));
    if (run->dry_run)
        return true;
    if (claims)
        end_way_back(&owner, copy);
    return restore_remove_copy(path, err);
}

static const char *why_all_stay(const restore_job *job)
{
    if (job->left.total > 0)
        return "some of it could not be copied to the new directory";
    if (job->lacks_patterns)
        return "backup.exclude_file could not be read, so it may have files that no backup has";
    if (restore_count_missing(job->backup) > 0 || job->backup->lost != NULL)
        return "it may have files that the backup lacks";
    return NULL;
}

/* Lists the job's own copy also where it keeps no notes. */
static bool list_copies(const restore_job *job, const restore_place *place, json_t *chosen,
                        cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *copies = cx_old_copies_list(job->config);
    CX_AUTO(cx_free) char *origin = restore_name_origin(job, place);
    CX_AUTO(cx_list_free) cx_list paths = {0};
    json_t *copy;
    size_t at;

    if (restore_is_of_node(job) &&
        !restore_list_old_of_node(place->merged_into ?: place->named, &paths, err))
        return false;
    json_array_foreach (copies, at, copy)
        if (job->way_back->claim_fd >= 0 && json_object_get(copy, "restore") != NULL &&
            cx_source_is_below(cx_json_text_or_empty(copy, "of"), origin))
            json_array_append(chosen, copy);
    if (place->old != NULL)
        cx_list_add(&paths, place->old);
    for (size_t i = 0; i < paths.count; i++)
        json_array_append_new(chosen, json_pack("{s:o, s:s}", "path", cx_json_text(paths.items[i]),
                                                "restore", job->way_back->id));
    return true;
}

bool restore_discard_old(const cx_run *run, const restore_job *job, json_t *removed, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *chosen = json_array();
    const json_t *copy;
    size_t at;

    if (why_all_stay(job) != NULL) {
        cx_remark(run, "the old data is kept, because %s", why_all_stay(job));
        return true;
    }
    for (size_t i = 0; i < job->place_count; i++)
        if (!list_copies(job, &job->places[i], chosen, err))
            return false;
    json_array_foreach (chosen, at, copy)
        if (cx_exists(cx_json_text_or_empty(copy, "path")) &&
            !restore_discard_copy(run, job->config, job->way_back->id, copy, removed, err))
            return false;
    return true;
}

void restore_discard_stages(const restore_way_back *way_back)
{
    CX_AUTO(cx_json_free) json_t *copies = cx_old_copies_list(way_back->config);
    const json_t *copy;
    cx_err ignored; /* it is still listed */
    size_t at;

    json_array_foreach (copies, at, copy)
        if (way_back->claim_fd >= 0 && json_object_get(copy, "is_stage") != NULL &&
            cx_json_has_text(copy, "restore", way_back->id))
            (void)!cx_remove_tree(cx_json_text_or_empty(copy, "path"), &ignored);
}

void restore_tell_discarded(json_t *removed, json_t *document)
{
    json_object_set_new(document, "discarded", json_integer((json_int_t)json_array_size(removed)));
    json_object_set(document, "discarded_copies", removed);
}
