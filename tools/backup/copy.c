/* copy: backups as they stand, to another destination. */
#include <string.h>

#include "backup.h"
#include "base/interrupt.h"
#include "base/text.h"
#include "base/time.h"
#include "records.h"
#include "repo/lock.h"

struct copy_options {
    backup_place place;
    const char *to;
    const char *trusted_key;
    const char *progress;
    int64_t wait_ms;
    bool all;
    bool latest;
};

static const cx_option options[] = {
    {"to", CX_TEXT(struct copy_options, to), "DEST", NULL, "the destination to copy to"},
    {"all", CX_FLAG(struct copy_options, all), NULL, NULL, "every backup"},
    {"latest", CX_FLAG(struct copy_options, latest), NULL, NULL, "the newest one (the default)"},
    {"trusted-key", CX_TEXT(struct copy_options, trusted_key), "FILE", NULL,
     "minisign public key of the node; default: as for cx-backup verify"},
    BACKUP_PLACE_OPTIONS(struct copy_options, place),
    CX_DEST_UPLOAD_OPTION(struct copy_options, place.limits),
    CX_DEST_DOWNLOAD_OPTION(struct copy_options, place.limits),
    {"progress", CX_CHOICE(struct copy_options, progress), "auto|json|none", "auto",
     "auto: a bar when stderr is a terminal"},
    {"wait", CX_DURATION(struct copy_options, wait_ms), "DUR", "0s",
     "wait this long for another writer to end"},
    {0},
};

struct copying {
    cx_repo *from, *to;
    cx_repo_lock *lock; /* of `to`; NULL in a dry run */
    cx_minisign_public key;
    /* Segments at `to`; mark is 1 when a manifest there names the segment, with its digest. */
    cx_segments *known_segments;
    cx_progress progress;
    int64_t stored_bytes;
    bool dry_run;
};

static void close_copying(struct copying *copying)
{
    cx_repo_lock_release(&copying->lock);
    cx_segments_close(&copying->known_segments);
    cx_repo_close(&copying->to);
    cx_repo_close(&copying->from);
}

/* Reads which segments the destination has, and their digests from its manifests. */
static bool read_known_segments(struct copying *copying, const cx_stored_backups *stored,
                                cx_err *err)
{
    if (!cx_repo_segments(copying->to, &copying->known_segments, err))
        return false;
    for (size_t i = 0; i < cx_segments_count(copying->known_segments); i++)
        cx_segments_at(copying->known_segments, i)->mark = 0;
    for (size_t i = 0; i < stored->count; i++) {
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

        if (!stored->items[i].is_complete)
            continue;
        if (!cx_repo_manifest(copying->to, stored->items[i].id, NULL, &manifest, NULL, err))
            return false;
        for (size_t j = 0; j < manifest->component_count; j++)
            for (size_t k = 0; k < manifest->components[j].segment_count; k++) {
                const cx_segment *segment = &manifest->components[j].segments[k];
                cx_segment_slot *slot = cx_segments_find(copying->known_segments, segment->id);

                if (slot != NULL) {
                    slot->segment = *segment;
                    slot->mark = 1;
                }
            }
    }
    return true;
}

static bool put_segment(struct copying *copying, const cx_segment *segment, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    CX_AUTO(cx_free) char *object = cx_segment_object(segment->id);
    CX_AUTO(cx_free) char *key = cx_repo_key(copying->to, "%s", object);
    cx_segment_slot *slot = cx_segments_find(copying->known_segments, segment->id);

    if (slot != NULL && slot->mark == 1) {
        if (memcmp(slot->segment.sha256, segment->sha256, sizeof segment->sha256) == 0)
            return true;
        cx_fail(err, CX_EXISTS, "%s: %s exists with other content, which a backup there needs",
                cx_dest_name(copying->to->dest), object);
        return cx_hint(err, "the node itself writes to this destination; copy to another one");
    }
    copying->stored_bytes += segment->stored_bytes;
    cx_progress_set(&copying->progress, copying->stored_bytes, cx_now_ms());
    if (copying->dry_run)
        return true;
    if (!cx_content_stored(copying->from, segment, &stored, err) ||
        !cx_dest_put(copying->to->dest, key, cx_buffer_bytes(&stored), CX_PUT_LATER, err))
        return false;
    slot = cx_segments_add(copying->known_segments, segment->id);
    slot->segment = *segment;
    slot->mark = 1;
    return true;
}

static bool copy_object(const struct copying *copying, const char *id, const char *name,
                        size_t size_max, cx_err *err)
{
    CX_AUTO(cx_free) char *from = cx_repo_key(copying->from, "backups/%s/%s", id, name);
    CX_AUTO(cx_free) char *to = cx_repo_key(copying->to, "backups/%s/%s", id, name);
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};

    return cx_dest_get(copying->from->dest, from, size_max, &bytes, err) &&
           cx_dest_put(copying->to->dest, to, cx_buffer_bytes(&bytes), CX_PUT_REPLACE, err);
}

/* Copies the segments first, then the manifest: what a manifest names is always there. */
static bool copy_backup(struct copying *copying, const char *id, cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

    if (!cx_repo_manifest(copying->from, id, &copying->key, &manifest, NULL, err))
        return false;
    for (size_t i = 0; i < manifest->component_count; i++)
        for (size_t j = 0; j < manifest->components[i].segment_count; j++) {
            if (cx_interrupted())
                return cx_fail(err, CX_INTERRUPTED, "interrupted");
            if (!put_segment(copying, &manifest->components[i].segments[j], err) ||
                (copying->lock != NULL && !cx_repo_lock_renew(copying->lock, cx_now_ms(), err)))
                return false;
        }
    if (copying->dry_run)
        return true;
    return cx_dest_flush(copying->to->dest, err) && cx_repo_lock_held(copying->lock, err) &&
           copy_object(copying, id, "index.ndjson.zst.age", CX_INDEX_MAX, err) &&
           copy_object(copying, id, "manifest.json", CX_MANIFEST_MAX, err) &&
           copy_object(copying, id, "manifest.json.minisig", CX_MINISIGN_FILE_MAX, err);
}

static bool has_backup(const cx_stored_backups *stored, const char *id)
{
    for (size_t i = 0; i < stored->count; i++)
        if (stored->items[i].is_complete && strcmp(stored->items[i].id, id) == 0)
            return true;
    return false;
}

static bool choose_backups(const cx_run *run, const struct copy_options *option, cx_repo *from,
                           cx_list *ids, cx_err *err)
{
    for (size_t i = 0; i < run->arg_count; i++)
        cx_list_add(ids, run->args[i]);
    return ids->count > 0 || backup_choose_ids(from, option->all, ids, err);
}

static bool prepare_copy(const struct copy_options *option, struct copying *copying, cx_err *err)
{
    cx_dest_allow_new(copying->to->dest);
    return copying->dry_run || (cx_repo_prepare(copying->to, &copying->key, cx_wall_ms(), err) &&
                                cx_repo_lock_take(copying->to, "cx-backup copy", "copy",
                                                  option->wait_ms, &copying->lock, err));
}

static bool open_copying(const cx_run *run, const struct copy_options *option,
                         const cx_config *config, struct copying *copying, cx_err *err)
{
    bool is_trusted = false;

    return backup_open_repo(config, &option->place, &copying->from, err) &&
           backup_trusted_key(run, option->trusted_key, copying->from, &copying->key, &is_trusted,
                              err) &&
           cx_repo_open(option->to,
                        &(cx_repo_owner){.cluster = copying->from->cluster,
                                         .node_id = copying->from->node_id},
                        &copying->to, err) &&
           backup_limit(config, &option->place.limits, copying->to, err) &&
           prepare_copy(option, copying, err);
}

static bool copy_backups(cx_run *run, const void *parsed, cx_err *err)
{
    const struct copy_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(close_copying) struct copying copying = {.dry_run = run->dry_run};
    CX_AUTO(cx_stored_backups_free) cx_stored_backups copied_before = {0};
    CX_AUTO(cx_list_free) cx_list ids = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    json_t *copied = json_array();

    document = json_pack("{s:b, s:o}", "changed", false, "copied", copied);
    if (option->to == NULL)
        return cx_fail(err, CX_USAGE, "copy: --to is missing");
    if (!backup_config(run, &config, err) || !open_copying(run, option, config, &copying, err) ||
        !choose_backups(run, option, copying.from, &ids, err) ||
        !cx_repo_all_backups(copying.to, &copied_before, err) ||
        !read_known_segments(&copying, &copied_before, err))
        return false;
    copying.progress =
        cx_progress_start(run->quiet ? "none" : option->progress, "copying", 0, cx_now_ms());
    for (size_t i = 0; i < ids.count; i++) {
        if (has_backup(&copied_before, ids.items[i]))
            continue;
        if (!copy_backup(&copying, ids.items[i], err))
            return cx_wrap(err, "copy %s", ids.items[i]);
        json_array_append_new(copied, json_string(ids.items[i]));
    }
    cx_progress_end(&copying.progress, cx_now_ms());
    if (!run->dry_run && !record_copy_all(copying.from, copying.to, err))
        return cx_wrap(err, "copy the records for a recovery");
    json_object_set_new(document, "changed",
                        json_boolean(json_array_size(copied) > 0 && !run->dry_run));
    json_object_set_new(document, "stored_bytes", json_integer(copying.stored_bytes));
    json_object_set_new(document, "repo", cx_json_text(cx_dest_name(copying.from->dest)));
    json_object_set_new(document, "to", cx_json_text(cx_dest_name(copying.to->dest)));
    backup_add_place(run, copying.to, document);
    return cx_emit(run, document, err);
}

const cx_command backup_copy = {
    .name = "copy",
    .arguments = "[ID…|-]",
    .ids = {.kind = "backup", .mode = CX_IDS_ALL},
    .summary = "copy backups unchanged to another destination",
    .description =
        "Nothing is decrypted or encrypted again, so no identity is needed. Signatures and digests "
        "are checked while copying. What the destination has already is not copied again. "
        "The records that caxton recover needs are copied, too.",
    .options = options,
    .options_size = sizeof(struct copy_options),
    .changes = true,
    .run = copy_backups,
};
