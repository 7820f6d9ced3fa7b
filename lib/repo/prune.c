#include "repo/prune.h"

#include <string.h>
#include <time.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "base/time.h"
#include "repo/content.h"
#include "repo/lock.h"

enum {
    FORMAT = 1,
    PENDING_MAX = CX_JSON_DOCUMENT_MAX,
    PENDING_COUNT_MAX = PENDING_MAX / 90, /* an entry has up to 88 bytes */
    BATCH = 100,                          /* removals between two looks at the lock */
};

struct prune {
    const cx_prune_spec *spec;
    cx_pruned *pruned;
    cx_repo_lock *lock;
    cx_stored_backups stored;
    cx_segments
        *segments;   /* that are stored; a slot's mark counts how often kept manifests name it */
    json_t *pending; /* id in hex -> since when, in milliseconds of the storage's clock */
    int64_t now_ms;
    bool all_names;
    bool is_shared; /* other backups may be under way */
};

static void close_prune(struct prune *prune)
{
    cx_repo_lock_release(&prune->lock);
    cx_stored_backups_free(&prune->stored);
    cx_segments_close(&prune->segments);
    cx_json_free(&prune->pending);
}

static bool check_lock(struct prune *prune, size_t number, cx_err *err)
{
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (prune->lock == NULL)
        return true;
    return (number % BATCH != 0 || cx_repo_lock_held(prune->lock, err)) &&
           cx_repo_lock_renew(prune->lock, cx_now_ms(), err);
}

/* ---- which backups go */

/* Adds to the marks of the segments that a manifest names. Returns how many of them are missing or have another size. */
static size_t count_uses(struct prune *prune, const cx_manifest *manifest, int step)
{
    size_t lost = 0;

    for (size_t i = 0; i < manifest->component_count; i++)
        for (size_t j = 0; j < manifest->components[i].segment_count; j++) {
            const cx_segment *segment = &manifest->components[i].segments[j];
            cx_segment_slot *slot = cx_segments_find(prune->segments, segment->id);

            if (slot != NULL)
                slot->mark += step;
            lost += slot == NULL || slot->segment.stored_bytes != segment->stored_bytes;
        }
    return lost;
}

static bool is_discarded(const struct prune *prune, const char *id)
{
    return prune->spec->discard != NULL && cx_list_has(prune->spec->discard, id);
}

static bool is_chosen(const struct prune *prune, const cx_stored_backup *stored)
{
    return prune->all_names || cx_repo_has_name(prune->spec->repo, stored);
}

/* Whether it is, or was, a whole backup. */
static bool is_finished(const cx_stored_backup *stored)
{
    return stored->is_complete ||
           (stored->has_manifest && stored->index_bytes > 0 && !stored->is_removed);
}

/* Counts the uses of a backup's segments. Fails when it is not known which these are. */
static bool read_backup(struct prune *prune, const cx_stored_backup *stored, cx_manifest **manifest,
                        size_t *lost, cx_err *err)
{
    if (*manifest == NULL &&
        !cx_repo_manifest(prune->spec->repo, stored->id, NULL, manifest, NULL, err)) {
        cx_wrap(err, "nothing was removed, since backup %s is unreadable and may need any segment",
                stored->id);
        return cx_hint(err, "if it stays so, cx-backup prune --discard %s gives this backup up",
                       stored->id);
    }
    *lost = count_uses(prune, *manifest, 1);
    return true;
}

static const char *word_for_unsigned(const cx_err *failure)
{
    if (cx_minisign_is_other_key(failure))
        return "other_key";
    return failure->code == CX_PERMISSION || !cx_content_is_damage(failure) ? "unreadable"
                                                                            : "damaged";
}

/* Good is what is readable and signed, and of which the index and every segment is there with its size. */
static bool judge_backup(struct prune *prune, const cx_stored_backup *stored,
                         cx_retention_backup *backup, cx_pruned_backup *pruned, cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    cx_err failure;
    bool is_signed = cx_repo_manifest(prune->spec->repo, stored->id, prune->spec->key, &manifest,
                                      NULL, &failure);
    size_t lost = 0;

    if (!read_backup(prune, stored, &manifest, &lost, err))
        return is_discarded(prune, stored->id);
    pruned->reason = is_signed ? "damaged" : word_for_unsigned(&failure);
    if (!is_signed)
        pruned->problem = cx_strdup(failure.message);
    else if (lost > 0)
        pruned->problem = cx_format("%zu of its segments are missing or have another size", lost);
    else if (stored->index_bytes != manifest->index.stored_bytes)
        pruned->problem = cx_strdup("its index is missing or has another size");
    backup->is_good = pruned->problem == NULL;
    backup->is_partial = manifest->missing > 0;
    pruned->is_counted = true;
    return true;
}

static void note_date(cx_retention_backup *backup)
{
    const int64_t day_seconds = 24 * 60 * 60;
    time_t seconds = (time_t)(backup->created_ms / 1000);
    struct tm local;

    if (localtime_r(&seconds, &local) == NULL)
        return;
    backup->day = ((int64_t)seconds + local.tm_gmtoff) / day_seconds;
    backup->month = (int64_t)(local.tm_year - 70) * 12 + local.tm_mon;
}

/* A request that would be ignored is refused. */
static bool check_discard(const struct prune *prune, cx_err *err)
{
    const cx_list *discard = prune->spec->discard;

    for (size_t i = 0; discard != NULL && i < discard->count; i++) {
        const cx_stored_backup *stored = NULL;

        for (size_t j = 0; j < prune->stored.count && stored == NULL; j++)
            if (strcmp(prune->stored.items[j].id, discard->items[i]) == 0)
                stored = &prune->stored.items[j];
        if (stored == NULL || is_chosen(prune, stored))
            continue;
        cx_fail(err, CX_USAGE, "%s is a backup of %s", stored->id,
                stored->name != NULL ? stored->name : "the node itself");
        return stored->name != NULL ? cx_hint(err, "add --name %s", stored->name)
                                    : cx_hint(err, "leave --name out");
    }
    return true;
}

/* Adds the backups of one name to the result, each with what becomes of it. */
static bool plan_name(struct prune *prune, const char *name, cx_err *err)
{
    const cx_prune_spec *spec = prune->spec;
    const size_t most = prune->stored.count + 1;
    CX_AUTO(cx_free) cx_retention_backup *backups = cx_alloc(most, sizeof *backups);
    CX_AUTO(cx_free) cx_retention_reason *reasons = cx_alloc(most, sizeof *reasons);
    cx_pruned_backup *planned = &prune->pruned->backups[prune->pruned->count];
    size_t count = 0;

    for (size_t i = 0; i < prune->stored.count; i++) {
        const cx_stored_backup *stored = &prune->stored.items[i];

        if (!is_chosen(prune, stored) || !cx_stored_has_name(stored, name))
            continue;
        backups[count] = (cx_retention_backup){
            .arrived_ms = stored->arrived_ms,
            .is_full = stored->is_complete && cx_backup_is_full(stored->id),
            .created_ms = stored->created_ms,
        };
        note_date(&backups[count]);
        planned[count] = (cx_pruned_backup){.id = cx_strdup(stored->id),
                                            .name = cx_strdup(name),
                                            .is_full = backups[count].is_full,
                                            .arrived_ms = stored->arrived_ms,
                                            .kept = true};
        prune->pruned->count++;
        if (!is_finished(stored)) {
            /* This backup may still be under way, by a process that lost the lock. */
            planned[count].kept = prune->now_ms - stored->arrived_ms < spec->grace_ms;
            planned[count].reason = "incomplete";
        } else if (!check_lock(prune, 1, err) ||
                   !judge_backup(prune, stored, &backups[count], &planned[count], err)) {
            return false;
        }
        count++;
    }
    cx_retention_plan(backups, count, &spec->retention, prune->now_ms, reasons);
    for (size_t i = 0; i < count; i++)
        if (is_discarded(prune, planned[i].id) &&
            !(name == NULL && cx_retention_is_last(backups, count, i))) {
            planned[i].kept = false;
            planned[i].reason = "discarded";
        } else if (backups[i].is_good) {
            planned[i].kept = cx_retention_keeps(reasons[i]);
            planned[i].reason = cx_retention_word(reasons[i]);
        }
    return true;
}

/* Afterwards the segments' marks count only the backups that stay. */
static bool plan_backups(struct prune *prune, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    cx_pruned *pruned = prune->pruned;
    size_t lost;

    for (size_t i = 0; i < cx_segments_count(prune->segments); i++)
        cx_segments_at(prune->segments, i)->mark = 0;
    pruned->backups = cx_alloc(prune->stored.count + 1, sizeof *pruned->backups);
    cx_stored_names(&prune->stored, &names);
    if (!prune->all_names && prune->spec->repo->name == NULL)
        cx_stored_names(&prune->stored, &pruned->other_names);
    for (size_t i = 0; i <= names.count; i++)
        if (!plan_name(prune, i == 0 ? NULL : names.items[i - 1], err))
            return false;
    for (size_t i = 0; i < prune->stored.count && !prune->is_shared; i++) {
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
        const cx_stored_backup *other = &prune->stored.items[i];

        if (!is_chosen(prune, other) && is_finished(other) &&
            (!check_lock(prune, 1, err) || !read_backup(prune, other, &manifest, &lost, err)))
            return false;
    }
    for (size_t i = 0; i < pruned->count; i++) {
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

        if (pruned->backups[i].kept || !pruned->backups[i].is_counted)
            continue;
        if (!cx_repo_manifest(prune->spec->repo, pruned->backups[i].id, NULL, &manifest, NULL, err))
            return false;
        count_uses(prune, manifest, -1);
    }
    return true;
}

/* ---- segments that nobody names */

static char *pending_key(const struct prune *prune)
{
    return cx_repo_key(prune->spec->repo, "prune.json");
}

/* A damaged list is replaced by a new one: every segment then waits for another grace period. */
static bool read_pending(struct prune *prune, cx_err *err)
{
    CX_AUTO(cx_free) char *key = pending_key(prune);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    json_t *since;
    cx_err ignored;

    prune->pending = json_object();
    if (!cx_dest_get(prune->spec->repo->dest, key, PENDING_MAX, &text, err))
        return err->code == CX_NOT_FOUND || err->code == CX_TOO_LARGE;
    if (!cx_json_parse(cx_buffer_bytes(&text), PENDING_MAX, key, &document, &ignored))
        return true;
    since = json_object_get(document, "unnamed_since_ms");
    if (json_is_object(since)) {
        cx_json_free(&prune->pending);
        prune->pending = json_incref(since);
    }
    return true;
}

static bool write_pending(struct prune *prune, cx_err *err)
{
    CX_AUTO(cx_free) char *key = pending_key(prune);
    CX_AUTO(cx_json_free)
    json_t *document =
        json_pack("{s:i, s:O}", "format", FORMAT, "unnamed_since_ms", prune->pending);
    CX_AUTO(cx_free) char *line = cx_json_line(document);
    CX_AUTO(cx_free) char *text = cx_format("%s\n", line);

    return cx_dest_put(prune->spec->repo->dest, key, cx_bytes_of(text), CX_PUT_REPLACE, err);
}

/* Since when nothing names a segment. A time in the future is wrong and counts as now. */
static int64_t unnamed_since_ms(const struct prune *prune, const char *id)
{
    const json_t *since = json_object_get(prune->pending, id);

    return json_is_integer(since) && json_integer_value(since) < prune->now_ms
               ? json_integer_value(since)
               : prune->now_ms;
}

/* Makes the list for this run. Segments that do not fit into it begin their grace period in a later run. */
static void update_pending(struct prune *prune)
{
    json_t *next = json_object();

    for (size_t i = 0; i < cx_segments_count(prune->segments); i++) {
        const cx_segment_slot *slot = cx_segments_at(prune->segments, i);
        CX_AUTO(cx_free) char *id = NULL;

        if (slot->mark != 0 || json_object_size(next) == PENDING_COUNT_MAX)
            continue;
        id = cx_hex((cx_bytes){slot->segment.id, CX_SEGMENT_ID_SIZE});
        json_object_set_new(next, id, json_integer(unnamed_since_ms(prune, id)));
    }
    cx_json_free(&prune->pending);
    prune->pending = next;
}

/* Segments without any backup mean that the list of backups is wrong, unless an earlier run has removed the last one. */
static bool check_has_backups(const struct prune *prune, cx_err *err)
{
    for (size_t i = 0; i < prune->stored.count; i++)
        if (is_finished(&prune->stored.items[i]))
            return true;
    for (size_t i = 0; i < cx_segments_count(prune->segments) && !prune->spec->allow_missing; i++) {
        CX_AUTO(cx_free)
        char *id =
            cx_hex((cx_bytes){cx_segments_at(prune->segments, i)->segment.id, CX_SEGMENT_ID_SIZE});

        if (json_object_get(prune->pending, id) != NULL)
            continue;
        cx_fail(err, CX_CORRUPT, "nothing was removed: %s has %zu segments, but lists no backup",
                cx_dest_name(prune->spec->repo->dest), cx_segments_count(prune->segments));
        return cx_hint(err, "if no backup was ever finished there, or all are gone for good, "
                            "--allow-missing removes the segments");
    }
    return true;
}

static bool remove_segments(struct prune *prune, cx_err *err)
{
    const cx_prune_spec *spec = prune->spec;

    for (size_t i = 0; i < cx_segments_count(prune->segments); i++) {
        const cx_segment_slot *slot = cx_segments_at(prune->segments, i);
        CX_AUTO(cx_free) char *id = NULL;
        CX_AUTO(cx_free) char *object = NULL;
        CX_AUTO(cx_free) char *key = NULL;

        if (slot->mark != 0)
            continue;
        id = cx_hex((cx_bytes){slot->segment.id, CX_SEGMENT_ID_SIZE});
        if (prune->now_ms - unnamed_since_ms(prune, id) < spec->grace_ms) {
            prune->pruned->segments_pending++;
            continue;
        }
        object = cx_segment_object(slot->segment.id);
        key = cx_repo_key(spec->repo, "%s", object);
        if (!spec->dry_run && (!check_lock(prune, prune->pruned->segments_removed, err) ||
                               !cx_dest_remove(spec->repo->dest, key, err)))
            return false;
        json_object_del(prune->pending, id);
        prune->pruned->segments_removed++;
        prune->pruned->bytes_removed += slot->segment.stored_bytes;
    }
    return true;
}

/* ---- backups */

static bool add_key(const cx_object *object, void *arg, cx_err *err)
{
    (void)err;
    cx_list_add(arg, object->key);
    return true;
}

/* The mark tells a later run that the signature was removed on purpose. */
static bool remove_backup(struct prune *prune, const char *id, cx_err *err)
{
    cx_repo *repo = prune->spec->repo;
    CX_AUTO(cx_free) char *prefix = cx_repo_key(repo, "backups/%s/", id);
    CX_AUTO(cx_free) char *signature = cx_format("%smanifest.json.minisig", prefix);
    CX_AUTO(cx_free) char *mark = cx_format("%sremoved", prefix);
    CX_AUTO(cx_list_free) cx_list keys = {0};

    if (!cx_dest_put(repo->dest, mark, cx_bytes_of(""), CX_PUT_REPLACE, err) && err->code != CX_IO)
        return false; /* on a full disk it has to work without */
    if (!cx_dest_remove(repo->dest, signature, err) ||
        !cx_dest_list(repo->dest, prefix, add_key, &keys, err))
        return false;
    for (size_t i = 0; i < keys.count; i++)
        if (strcmp(keys.items[i], mark) != 0 && !cx_dest_remove(repo->dest, keys.items[i], err))
            return false;
    return cx_dest_remove(repo->dest, mark, err);
}

static bool remove_backups(struct prune *prune, cx_err *err)
{
    for (size_t i = 0; i < prune->pruned->count; i++) {
        const cx_pruned_backup *backup = &prune->pruned->backups[i];

        if (backup->kept)
            continue;
        if (!prune->spec->dry_run && (!check_lock(prune, prune->pruned->backups_removed, err) ||
                                      !remove_backup(prune, backup->id, err)))
            return false;
        prune->pruned->backups_removed++;
    }
    return true;
}

/* On a disk that is full there is no room for the lock either. The list of segments that nothing names can go: it only
 * tells since when, so the grace period begins anew. */
static bool take_lock(struct prune *prune, cx_err *err)
{
    const cx_prune_spec *spec = prune->spec;
    CX_AUTO(cx_free) char *key = pending_key(prune);
    cx_err ignored;

    if (cx_repo_lock_take(spec->repo, "cx-backup prune", "prune",
                          spec->shares ? 0 : spec->lock_wait_ms, &prune->lock, err))
        return true;
    prune->is_shared = err->code == CX_BUSY && spec->shares && !spec->all_names;
    if (prune->is_shared)
        return cx_repo_lock_share(spec->repo, "cx-backup prune", "prune", spec->lock_wait_ms,
                                  &prune->lock, err);
    if (err->code != CX_IO)
        return false;
    if (cx_dest_remove(spec->repo->dest, key, &ignored) &&
        cx_repo_lock_take(spec->repo, "cx-backup prune", "prune", spec->lock_wait_ms, &prune->lock,
                          err))
        return true;
    return cx_hint(err, "if the disk is full: remove any small file there first, since the lock "
                        "needs room too");
}

bool cx_prune(const cx_prune_spec *spec, cx_pruned *pruned, cx_err *err)
{
    CX_AUTO(close_prune) struct prune prune = {.spec = spec, .pruned = pruned};
    bool is_noted;

    *pruned = (cx_pruned){0};
    if (!cx_repo_check_exists(spec->repo, err) || (!spec->dry_run && !take_lock(&prune, err)))
        return false;
    if (!cx_repo_all_backups(spec->repo, &prune.stored, err) ||
        !cx_repo_segments(spec->repo, &prune.segments, err))
        return false;
    prune.all_names = spec->all_names || cx_repo_is_name_open(spec->repo, &prune.stored);
    if (!check_discard(&prune, err))
        return false;
    if (prune.stored.count == 0 && cx_segments_count(prune.segments) == 0)
        return true;
    if (!cx_dest_now(spec->repo->dest, &prune.now_ms, err) || !read_pending(&prune, err) ||
        !check_has_backups(&prune, err) || !plan_backups(&prune, err) ||
        !remove_backups(&prune, err))
        return false;
    if (prune.is_shared)
        return true;
    update_pending(&prune);
    /* Stored before anything is removed, so that the times are not lost when this run is killed. Where there is no room
     * for them, removing comes first. */
    is_noted = spec->dry_run || write_pending(&prune, err);
    if (!is_noted && err->code != CX_IO)
        return false;
    if (!remove_segments(&prune, err))
        return false;
    return (is_noted && (spec->dry_run || pruned->segments_removed == 0)) ||
           write_pending(&prune, err);
}

void cx_pruned_free(cx_pruned *pruned)
{
    for (size_t i = 0; i < pruned->count; i++) {
        cx_free(&pruned->backups[i].id);
        cx_free(&pruned->backups[i].name);
        cx_free(&pruned->backups[i].problem);
    }
    cx_free(&pruned->backups);
    cx_list_free(&pruned->other_names);
    *pruned = (cx_pruned){0};
}
