#include "repo/prune/prune.h"

#include <string.h>

#include "base/interrupt.h"
#include "base/time.h"
#include "repo/prune/prune_private.h"
#include "repo/removals.h"

enum { BACKUPS_AT_ONCE = 16 };

static void close_prune(struct prune *prune)
{
    cx_repo_lock_release(&prune->lock);
    cx_stored_backups_free(&prune->stored);
    cx_segments_close(&prune->segments);
    cx_json_free(&prune->pending);
    cx_writers_free(&prune->writers);
    cx_marks_free(&prune->marks);
    cx_list_free(&prune->good_names);
}

/* A storage that is over its quota takes no lock, from anybody. Then it must do that nobody holds one. */
static bool take_lock(struct prune *prune, cx_err *err)
{
    const cx_prune_spec *spec = prune->spec;

    do {
        if (cx_repo_lock_take(spec->repo, "cx-backup prune", "prune", spec->lock_wait_ms,
                              &prune->lock, err))
            return true;
    } while (err->code == CX_IO && cx_prune_make_room(prune));
    return err->code == CX_IO && cx_repo_lock_await(spec->repo, spec->lock_wait_ms, err);
}

bool cx_prune_check_lock(struct prune *prune, size_t number, cx_err *err)
{
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (prune->lock == NULL)
        return prune->spec->dry_run || number % CX_PRUNE_BATCH != 0 || take_lock(prune, err);
    return (number % CX_PRUNE_BATCH != 0 || cx_repo_lock_held(prune->lock, err)) &&
           cx_repo_lock_renew(prune->lock, cx_now_ms(), err);
}

bool cx_prune_remove_keys(struct prune *prune, cx_list *keys, cx_err *err)
{
    const bool is_done = prune->spec->dry_run || keys->count == 0 ||
                         (cx_prune_check_lock(prune, 0, err) &&
                          cx_dest_remove_all(prune->spec->repo->dest, keys, err));

    cx_list_free(keys);
    return is_done;
}

/* ---- backups */

static bool add_key(const cx_object *object, void *arg, cx_err *err)
{
    (void)err;
    cx_list_add(arg, object->key);
    return true;
}

/* The mark tells a later run that the signature was removed on purpose. Without room for it, the spare keeps the backup
 * signed to the end. */
static bool remove_backup(cx_dest *dest, const char *prefix, cx_err *err)
{
    CX_AUTO(cx_free) char *signature = cx_format("%smanifest.json.minisig", prefix);
    CX_AUTO(cx_free) char *manifest = cx_format("%smanifest.json", prefix);
    CX_AUTO(cx_free) char *mark = cx_format("%sremoved", prefix);
    CX_AUTO(cx_list_free) cx_list keys = {0};

    if (!cx_dest_put(dest, mark, cx_bytes_of(""), CX_PUT_REPLACE, err) && err->code != CX_IO)
        return false; /* on a full disk it has to work without */
    if (!cx_dest_remove(dest, signature, err) || !cx_dest_remove(dest, manifest, err) ||
        !cx_dest_list(dest, prefix, add_key, &keys, err))
        return false;
    for (size_t i = 0; i < keys.count; i++)
        if (strcmp(keys.items[i], mark) != 0 && !cx_dest_remove(dest, keys.items[i], err))
            return false;
    return cx_dest_remove(dest, mark, err);
}

static bool list_removals(const struct prune *prune)
{
    CX_AUTO(cx_list_free) cx_list ids = {0};
    cx_err ignored;

    for (size_t i = 0; i < prune->pruned->count; i++)
        if (!prune->pruned->backups[i].kept)
            cx_list_add(&ids, prune->pruned->backups[i].id);
    return prune->spec->dry_run || cx_removals_add(prune->spec->repo, &ids, &ignored);
}

static bool remove_backups(struct prune *prune, cx_err *err)
{
    cx_repo *repo = prune->spec->repo;
    cx_pruned *pruned = prune->pruned;

    if (!prune->spec->dry_run && prune->spec->before_removal != NULL)
        prune->spec->before_removal(prune->spec, pruned, prune->spec->arg);
    prune->owes_list = !list_removals(prune);
    for (size_t i = 0; i < pruned->count;) {
        CX_AUTO(cx_list_free) cx_list prefixes = {0};

        for (; i < pruned->count && prefixes.count < BACKUPS_AT_ONCE; i++) {
            const cx_stored_backup *stored = &prune->stored.items[pruned->backups[i].stored];

            if (!pruned->backups[i].kept)
                cx_list_take(&prefixes, cx_repo_backup_key(repo, stored->format, stored->id, ""));
        }
        if (!prune->spec->dry_run && prefixes.count > 0 &&
            (!cx_prune_check_lock(prune, 0, err) ||
             !cx_dest_remove_with(repo->dest, &prefixes, remove_backup, err)))
            return false;
        pruned->backups_removed += prefixes.count;
    }
    return true;
}

/* The list of unused segments of format 1 can go too: it only tells since when, so the grace period begins anew. */
bool cx_prune_make_room(struct prune *prune)
{
    cx_repo *repo = prune->spec->repo;
    CX_AUTO(cx_free) char *reserve = cx_repo_key(repo, "v2/reserve");
    CX_AUTO(cx_free) char *list = cx_repo_key(repo, "prune.json");
    cx_err ignored;

    if (prune->has_made_room)
        return false;
    prune->has_made_room = true;
    return cx_dest_remove(repo->dest, reserve, &ignored) &&
           (prune->lock != NULL || cx_dest_remove(repo->dest, list, &ignored));
}

/* Unfinished objects that killed writers have left. Those of a writer that begins later are younger than now. */
static bool sweep_leftovers(const struct prune *prune, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(prune->spec->repo, "%s", "");

    return prune->spec->dry_run || !cx_writers_have_seen(&prune->writers, NULL) ||
           cx_dest_sweep(prune->spec->repo->dest, prefix, prune->now_ms, err);
}

static bool read_writers(void *arg, cx_err *err)
{
    struct prune *prune = arg;

    return cx_writers_read(prune->spec->repo, &prune->stored, CX_WRITERS_ALL, prune->now_ms,
                           &prune->writers, err);
}

static bool open_segments(void *prune, cx_err *err)
{
    return cx_prune_open_segments(prune, err);
}

/* The packs are listed after the backups, so that the listing has all that those need. It runs alone, since it may take
 * every handle that an SFTP server allows. */
static bool look_around(struct prune *prune, cx_err *err)
{
    cx_repo *repo = prune->spec->repo;
    const cx_dest_errand errands[] = {{read_writers, prune}, {open_segments, prune}};

    prune->host_ms = cx_wall_ms();
    return cx_dest_now(repo->dest, &prune->now_ms, err) &&
           cx_repo_every_backup(repo, &prune->stored, err) &&
           cx_dest_run_errands(repo->dest, errands, CX_COUNT(errands), err) &&
           cx_prune_open_packs(prune, err);
}

bool cx_prune(const cx_prune_spec *spec, cx_pruned *pruned, cx_err *err)
{
    CX_AUTO(close_prune) struct prune prune = {.spec = spec, .pruned = pruned};
    bool is_done;

    *pruned = (cx_pruned){0};
    if (!cx_repo_check_exists(spec->repo, err) || (!spec->dry_run && !take_lock(&prune, err)) ||
        !look_around(&prune, err))
        return false;
    prune.all_names = spec->all_names || cx_repo_is_name_open(spec->repo, &prune.stored);
    if (!cx_prune_plan(&prune, err))
        return false;
    if (pruned->clock_problem != NULL) /* only what a person has named goes */
        is_done = remove_backups(&prune, err);
    else /* A run counts as ended by its signature, so what it has left goes before that does. */
        is_done = sweep_leftovers(&prune, err) &&
                  (spec->dry_run || cx_writers_clear(spec->repo, &prune.writers, err)) &&
                  remove_backups(&prune, err) &&
                  (prune.is_held[1] || cx_prune_remove_segments(&prune, err)) &&
                  (prune.is_held[2] || cx_prune_remove_packs(&prune, err));
    if (prune.owes_list) /* a full storage may have room by now */
        list_removals(&prune);
    return is_done;
}

void cx_pruned_free(cx_pruned *pruned)
{
    for (size_t i = 0; i < pruned->count; i++) {
        cx_free(&pruned->backups[i].id);
        cx_free(&pruned->backups[i].name);
        cx_free(&pruned->backups[i].problem);
    }
    cx_free(&pruned->backups);
    cx_free(&pruned->clock_problem);
    cx_list_free(&pruned->other_names);
    *pruned = (cx_pruned){0};
}
