/* Pruning format 2, beside backups that are under way: "Backups beside prune" in doc/contributing/backup-format.md. */
#include <string.h>

#include "base/map.h"
#include "repo/prune/prune_private.h"

enum {
    MARK_OBJECTS_MIN = 32, /* on a full disk, one block may be all that is free */
    UPLOAD_GRACES = 30,    /* so many grace periods may a backup take, over many cuts */
};

bool cx_prune_open_packs(struct prune *prune, cx_err *err)
{
    cx_catalog *catalog = prune->catalog = cx_repo_catalog(prune->spec->repo);

    if (!cx_catalog_list(catalog, err) || !cx_marks_read(catalog, &prune->marks, err))
        return false;
    for (uint32_t i = 1; i < catalog->object_end; i++) {
        catalog->objects[i].tally = 0;
        catalog->objects[i].is_chosen = false;
    }
    return true;
}

bool cx_prune_count_packs(struct prune *prune, const cx_manifest *manifest, int step,
                          struct counted *counted, cx_err *err)
{
    CX_AUTO(cx_needs_free) cx_needs needs = {0};

    if (!cx_catalog_needs(prune->catalog, manifest, &needs, err))
        return false;
    for (size_t i = 0; i < cx_numbers_count(&needs.objects); i++) {
        cx_packed *object = &prune->catalog->objects[cx_numbers_items(&needs.objects)[i]];

        /* More indexes may be loaded by now, so a stand-in may be one that was never counted. It goes with the next run. */
        if (step > 0 || i < needs.own_count)
            object->tally += (uint32_t)step;
        object->is_chosen = true;
    }
    counted->is_known = !needs.is_partial;
    counted->lost = cx_numbers_count(&needs.lost);
    for (size_t i = 0; i < manifest->index_count; i++)
        if (cx_catalog_count_good(prune->catalog,
                                  cx_catalog_find(prune->catalog, manifest->indexes[i].name)) == 0)
            counted->lost += (size_t)manifest->indexes[i].piece_count;
    return true;
}

static int64_t find_arrival_ms(const cx_packed *object)
{
    return object->copies[0].arrived_ms != 0 ? object->copies[0].arrived_ms
                                             : object->copies[1].arrived_ms;
}

size_t cx_prune_count_unexplained_packs(const struct prune *prune)
{
    size_t count = 0;

    for (uint32_t i = 1; i < prune->catalog->object_end; i++)
        count += find_arrival_ms(&prune->catalog->objects[i]) != 0 &&
                 !prune->catalog->objects[i].is_marked;
    return count;
}

/* ---- marking */

static bool is_over(const struct prune *prune, int64_t since_ms)
{
    return (since_ms < prune->now_ms ? prune->now_ms - since_ms : 0) >= prune->spec->grace_ms;
}

/* Whether it is of a backup that has not ended. */
static bool is_unfinished(const struct prune *prune, const cx_packed *object)
{
    return !object->is_chosen && !prune->catalog->objects[object->index].is_chosen;
}

/* The upkeep runs only on a host that will try again. Another machine sees that by what has arrived lately. */
static bool does_upload_go_on(const struct prune *prune)
{
    for (uint32_t i = 1; i < prune->catalog->object_end; i++) {
        const cx_packed *object = &prune->catalog->objects[i];

        if (is_unfinished(prune, object) && !object->is_marked && find_arrival_ms(object) != 0 &&
            !is_over(prune, find_arrival_ms(object)))
            return true;
    }
    return prune->spec->is_timed;
}

/* A marked pack would be stored again. So what a backup has stored that is still under way, or was interrupted, is left for it. */
static bool is_awaited(const struct prune *prune, const cx_packed *object, bool goes_on)
{
    const int64_t age_ms = prune->now_ms - find_arrival_ms(object);

    if (!is_unfinished(prune, object))
        return false;
    for (size_t i = 0; i < prune->writers.count; i++)
        if (prune->writers.items[i].is_alive &&
            find_arrival_ms(object) >= prune->writers.items[i].began_ms)
            return true;
    return goes_on && (age_ms > 0 ? age_ms : 0) / UPLOAD_GRACES < prune->spec->grace_ms;
}

/* On a full disk it marks as many as there is room for, and fails with IO. */
static bool add_marks(struct prune *prune, const cx_buffer *objects, int64_t since_ms, cx_err *err)
{
    size_t at = 0, most = CX_MARK_OBJECTS_MAX;

    while (at < cx_numbers_count(objects)) {
        const size_t left = cx_numbers_count(objects) - at, count = left < most ? left : most;

        if (cx_marks_add(prune->catalog, cx_numbers_items(objects) + at, count, since_ms,
                         prune->spec->dry_run, &prune->marks, err))
            for (const size_t end = at + count; at < end; at++)
                prune->catalog->objects[cx_numbers_items(objects)[at]].is_marked |=
                    !prune->spec->dry_run;
        else if (err->code == CX_IO && cx_prune_make_room(prune))
            continue;
        else if (err->code != CX_IO || count <= MARK_OBJECTS_MIN)
            return false;
        else
            most = count / 2;
    }
    return true;
}

static void find_unmarked(const struct prune *prune, cx_buffer *unused)
{
    const bool goes_on = does_upload_go_on(prune);

    for (uint32_t i = 1; i < prune->catalog->object_end; i++) {
        const cx_packed *object = &prune->catalog->objects[i];

        if (object->tally == 0 && !object->is_marked && find_arrival_ms(object) != 0 &&
            !is_awaited(prune, object, goes_on))
            cx_numbers_add(unused, i);
    }
}

static bool mark_unused(struct prune *prune, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer unused = {0};

    find_unmarked(prune, &unused);
    return add_marks(prune, &unused, prune->now_ms, err);
}

/* ---- deleting */

/* After the marks are stored: whoever begins from now on reads them. Whoever is not alive has stored the last manifest that it
 * can store, and that is counted now. */
static bool count_latecomers(struct prune *prune, cx_err *err)
{
    cx_repo *repo = prune->spec->repo;
    CX_AUTO(cx_stored_backups_free) cx_stored_backups now = {0};
    CX_AUTO(cx_map_close) cx_map *known = cx_map_open();
    bool is_listed = false; /* what the latecomers have stored */

    if (!cx_writers_read(repo, &prune->stored, CX_WRITERS_ALL, prune->now_ms, &prune->writers,
                         err) ||
        !cx_prune_check_lock(prune, 0, err) || !cx_writers_clear(repo, &prune->writers, err) ||
        !cx_repo_every_backup(repo, &now, err))
        return false;
    for (size_t i = 0; i < prune->stored.count; i++)
        if (prune->stored.items[i].is_complete)
            cx_map_put(known, prune->stored.items[i].id, prune);
    for (size_t i = 0; i < now.count; i++) {
        struct counted counted;

        if (now.items[i].format == 1 || !now.items[i].is_complete ||
            cx_map_get(known, now.items[i].id) != NULL)
            continue;
        if (!is_listed && !(is_listed = cx_catalog_list(prune->catalog, err)))
            return false;
        if (!cx_prune_count(prune, &now.items[i], 1, &counted, err))
            return cx_wrap(err, "backup %s", now.items[i].id);
        if (!counted.is_known)
            return cx_fail(
                err, CX_CORRUPT,
                "no data was removed, since it is not known what the new backup %s needs",
                now.items[i].id);
    }
    return true;
}

static bool delete_objects(struct prune *prune, const cx_buffer *numbers, size_t most, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list keys = {0};

    for (size_t at = 0; at < cx_numbers_count(numbers) && at < most; at++) {
        cx_packed *object = &prune->catalog->objects[cx_numbers_items(numbers)[at]];

        for (size_t i = 0; i < 2; i++) {
            if (object->copies[i].arrived_ms == 0)
                continue;
            cx_list_take(&keys, cx_packed_key(prune->spec->repo, object, i));
            prune->pruned->bytes_removed += object->copies[i].listed_bytes;
            object->copies[i].arrived_ms = 0;
        }
        prune->pruned->segments_removed++;
        if (keys.count >= CX_PRUNE_BATCH && !cx_prune_remove_keys(prune, &keys, err))
            return false;
    }
    return cx_prune_remove_keys(prune, &keys, err);
}

/* Deletes a few objects for which the storage takes no mark. No run can begin while it is that full. One that begins as room
 * comes free has seen no mark, so it is ended like a dead one. */
static bool delete_unmarked(struct prune *prune, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer unused = {0};
    cx_repo *repo = prune->spec->repo;

    if (!cx_writers_have_seen(&prune->writers, NULL))
        return cx_fail(err, CX_BUSY, "%s is full, and a backup to it is under way",
                       cx_dest_name(repo->dest)) ||
               cx_hint(err, "prune again when it has ended, or has been silent for an hour");
    find_unmarked(prune, &unused);
    if (!delete_objects(prune, &unused, CX_PRUNE_BATCH / 2, err) ||
        !cx_writers_read(repo, &prune->stored, CX_WRITERS_ALL, prune->now_ms, &prune->writers, err))
        return false;
    for (size_t i = 0; i < prune->writers.count; i++)
        prune->writers.items[i].is_gone |= prune->writers.items[i].is_alive;
    return cx_writers_clear(repo, &prune->writers, err);
}

/* A mark that names something that is used again is replaced, so that backups may use that. */
static bool settle_mark(struct prune *prune, size_t at, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer unused = {0};
    const cx_mark mark = prune->marks.items[at];
    const bool is_due =
        is_over(prune, mark.since_ms) && cx_writers_have_seen(&prune->writers, mark.name);
    bool is_wrong = mark.objects.size == 0;

    for (size_t i = 0; i < cx_numbers_count(&mark.objects); i++) {
        const uint32_t number = cx_numbers_items(&mark.objects)[i];

        if (prune->catalog->objects[number].tally != 0)
            is_wrong = true;
        else if (find_arrival_ms(&prune->catalog->objects[number]) != 0)
            cx_numbers_add(&unused, number);
    }
    if (is_due && !delete_objects(prune, &unused, SIZE_MAX, err))
        return false;
    if (prune->spec->dry_run || (!is_due && !is_wrong))
        return true;
    if (!is_due && !add_marks(prune, &unused, mark.since_ms, err))
        return err->code == CX_IO; /* without room, the old mark stays */
    return cx_marks_remove(prune->spec->repo, mark.name, err);
}

/* Takes one round, unless the storage is full: then each round makes room for the marks of the next. */
static bool mark_and_delete(struct prune *prune, cx_err *err)
{
    for (size_t settled = 0;;) {
        const size_t removed_before = prune->pruned->segments_removed;
        const bool has_room = mark_unused(prune, err);
        const cx_err refusal = *err;

        if ((!has_room && refusal.code != CX_IO) ||
            (!prune->spec->dry_run && !count_latecomers(prune, err)))
            return false;
        for (const size_t count = prune->marks.count; settled < count; settled++)
            if (!settle_mark(prune, settled, err))
                return false;
        if (has_room)
            return true;
        if (prune->pruned->segments_removed > removed_before)
            continue;
        if (prune->spec->grace_ms > 0) {
            *err = refusal;
            return prune->marks.count > 0; /* these will make room in their time */
        }
        if (!delete_unmarked(prune, err))
            return false;
    }
}

static bool has_unused(const struct prune *prune)
{
    for (uint32_t i = 1; i < prune->catalog->object_end; i++)
        if (prune->catalog->objects[i].tally == 0)
            return true;
    return false;
}

bool cx_prune_remove_packs(struct prune *prune, cx_err *err)
{
    const bool dry_run = prune->spec->dry_run;

    /* With nothing to mark or to delete, it does not matter what a latecomer needs. */
    if (prune->marks.count == 0 && !has_unused(prune))
        return true;
    if (!mark_and_delete(prune, err))
        return false;
    for (uint32_t i = 1; i < prune->catalog->object_end; i++) {
        const cx_packed *object = &prune->catalog->objects[i];

        if (object->tally == 0 && find_arrival_ms(object) != 0)
            prune->pruned->segments_pending++;
        else if (object->tally == 0 && !dry_run && !cx_catalog_remove_notes(prune->catalog, i, err))
            return false;
    }
    return true;
}
