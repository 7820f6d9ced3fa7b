#include "repo/target.h"

#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "repo/content.h"
#include "repo/format/line.h"

enum {
    NAMES_MAX = 64,                             /* names that are tried for one segment */
    SAVE_CACHE_AFTER_BYTES = 256 * 1024 * 1024, /* at most this is stored again after a crash */
    CACHE_BYTES_MAX = 1024 * 1024 * 1024,
    HEAD_BYTES_MAX = 16 * 1024 * 1024,
    CACHE_FORMAT = 1,
    SAVE_BYTES_PER_SEGMENT =
        4096,             /* a large cache is saved more rarely: each segment is a line in it */
    BACKUPS_SPARE = 1000, /* for those that are under way */
};

/* The state of a segment at one destination: the `mark` of its slot. */
enum {
    ABSENT,
    PRESENT,   /* stored by an earlier run */
    CLAIMED,   /* a thread is about to store it */
    UNTRUSTED, /* an object has its name, but is damaged or of unknown origin */
    CHECKING,  /* a thread is reading it back */
    VERIFIED,  /* stored or read back by this run */
};

static void unlock_mutex(pthread_mutex_t **owner)
{
    pthread_mutex_unlock(*owner);
}

/* ---- the cache: a local file that lists what earlier runs have stored */

static char *cache_path(const cx_repo *repo, const char *cache_dir)
{
    CX_AUTO(cx_free)
    char *place = cx_format("%s\n%s\n%s", cx_dest_name(repo->dest), repo->cluster, repo->node_id);
    uint8_t digest[CX_SHA256_SIZE];

    cx_sha256(cx_bytes_of(place), digest);

    CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){digest, 8});
    CX_AUTO(cx_free) char *name = cx_format("stored-%s.ndjson", hex);

    return cx_path_join(cache_dir, name);
}

static void remember_segment(cx_segments *known, const cx_segment *segment)
{
    cx_segments_add(known, segment->id)->segment = *segment;
}

static void remember_manifest(cx_segments *known, const cx_manifest *manifest)
{
    for (size_t i = 0; i < manifest->component_count; i++)
        for (size_t j = 0; j < manifest->components[i].segment_count; j++)
            remember_segment(known, &manifest->components[i].segments[j]);
}

/* False if the cache is missing or damaged. */
static bool read_cache(cx_target *target, cx_segments *known)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *head = NULL;
    cx_scan scan = {0};
    cx_err ignored;
    size_t at;
    const json_t *id;

    if (!cx_read_file(target->cache_path, CACHE_BYTES_MAX, &text, &ignored))
        return false;
    scan.at = strchrnul((const char *)text.data, '\n');
    if (!cx_json_parse((cx_bytes){text.data, (size_t)(scan.at - (const char *)text.data)},
                       HEAD_BYTES_MAX, "", &head, &ignored))
        return false;
    json_array_foreach (json_object_get(head, "backups"), at, id)
        if (json_is_string(id))
            cx_list_add(&target->backups, json_string_value(id));
    cx_scan_text(&scan, "\n");
    while (!scan.failed && scan.at < (const char *)text.data + text.size) {
        cx_segment segment;

        cx_scan_hex(&scan, "[", segment.id, sizeof segment.id);
        cx_scan_hex(&scan, ",", segment.sha256, sizeof segment.sha256);
        segment.size = (int64_t)cx_scan_number(&scan, ",");
        segment.stored_bytes = (int64_t)cx_scan_number(&scan, ",");
        cx_scan_text(&scan, "]\n");
        remember_segment(known, &segment);
    }
    return !scan.failed;
}

static bool write_cache(cx_target *target, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    json_t *backups = json_array();
    CX_AUTO(cx_json_free) json_t *head = NULL;
    CX_AUTO(cx_free) char *line = NULL;

    for (size_t i = 0; i < target->backups.count; i++)
        json_array_append_new(backups, json_string(target->backups.items[i]));
    head = json_pack("{s:i, s:o, s:o}", "format", CACHE_FORMAT, "repo",
                     cx_json_text(cx_dest_name(target->repo->dest)), "backups", backups);
    line = cx_json_line(head);
    cx_buffer_addf(&text, "%s\n", line);
    for (size_t i = 0; i < cx_segments_count(target->segments); i++) {
        const cx_segment_slot *slot = cx_segments_at(target->segments, i);
        const cx_segment *segment = &slot->segment;

        if (slot->mark != PRESENT && slot->mark != VERIFIED)
            continue;
        cx_line_add_hex(&text, "[", (cx_bytes){segment->id, sizeof segment->id});
        cx_line_add_hex(&text, ",", (cx_bytes){segment->sha256, sizeof segment->sha256});
        cx_line_add_int(&text, ",", segment->size);
        cx_line_add_int(&text, ",", segment->stored_bytes);
        cx_buffer_add_text(&text, "]\n");
    }
    return cx_replace(target->cache_path, 0600, cx_buffer_bytes(&text), err);
}

/* ---- opening */

/* Reads the manifests that are new since the cache was written, and forgets those that are
 * gone. Manifests that this node did not sign are not trusted. */
static bool learn_manifests(cx_target *target, const cx_minisign_public *sign_key,
                            cx_segments *known, cx_err *err)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};
    CX_AUTO(cx_list_free) cx_list seen = {0};

    if (!cx_repo_all_backups(target->repo, &stored, err))
        return false;
    if (stored.count >= CX_REPO_BACKUPS_MAX - BACKUPS_SPARE) {
        cx_fail(err, CX_TOO_LARGE, "%s has %zu backups of this node and can't take more",
                cx_dest_name(target->repo->dest), stored.count);
        return cx_hint(err, "cx-backup prune removes old ones");
    }
    for (size_t i = 0; i < stored.count; i++) {
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
        const char *id = stored.items[i].id;

        if (!stored.items[i].is_complete)
            continue;
        target->has_own_backups |= cx_repo_has_name(target->repo, &stored.items[i]);
        if (!cx_list_has(&target->backups, id)) {
            if (!cx_repo_manifest(target->repo, id, sign_key, &manifest, NULL, err)) {
                if (!cx_content_is_damage(err) && err->code != CX_CONFIG)
                    return false;
                continue;
            }
            remember_manifest(known, manifest);
        }
        cx_list_add(&seen, id);
    }
    cx_list_free(&target->backups);
    target->backups = seen;
    seen = (cx_list){0};
    return true;
}

/* Lists the stored segments. Only those that are in `known` with the same size are trusted. */
static bool match_segments(cx_target *target, const cx_segments *known, cx_err *err)
{
    if (!cx_repo_segments(target->repo, &target->segments, err))
        return false;
    for (size_t i = 0; i < cx_segments_count(target->segments); i++) {
        cx_segment_slot *slot = cx_segments_at(target->segments, i);
        const cx_segment_slot *known_slot = cx_segments_find(known, slot->segment.id);

        slot->mark = UNTRUSTED;
        if (known_slot != NULL && known_slot->segment.stored_bytes == slot->segment.stored_bytes) {
            slot->segment = known_slot->segment;
            slot->mark = PRESENT;
        }
    }
    return true;
}

/* Refuses a repository inside a folder that is backed up: a restore would replace it with the
 * folder, and every backup would contain all earlier ones. */
static bool check_place(const cx_repo *repo, const char *const *replaced, cx_err *err)
{
    const char *folder = cx_dest_folder(repo->dest);

    for (; folder != NULL && replaced != NULL && *replaced != NULL; replaced++)
        if (cx_path_is_within(folder, *replaced)) {
            cx_fail(err, CX_INVALID, "%s: backups can't be in %s, since a restore replaces it",
                    folder, *replaced);
            return cx_hint(err, "choose another directory, preferably on another disk; existing "
                                "backups can be moved there");
        }
    return true;
}

/* A disk that is not mounted looks like an empty destination. So a new repository is not begun
 * where there was one before, unless an operator allows it. */
static bool check_history(const cx_target *target, cx_err *err)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};

    if (target->backups.count == 0)
        return true;
    if (!cx_repo_all_backups(target->repo, &stored, err))
        return false;
    for (size_t i = 0; i < stored.count; i++)
        if (cx_list_has(&target->backups, stored.items[i].id))
            return true;
    cx_fail(err, CX_UNAVAILABLE, "%s had backups of this node (%zu), and none of them exists now",
            cx_dest_name(target->repo->dest), target->backups.count);
    return cx_hint(err, "is the disk mounted? If they are gone for good: cx-backup create "
                        "--allow-missing begins anew");
}

static bool open_target(cx_target *target, const cx_targets_spec *spec, cx_err *err)
{
    CX_AUTO(cx_segments_close) cx_segments *known = NULL;
    uint64_t salt;

    cx_random(&salt, sizeof salt);
    known = cx_segments_open(salt);
    if (!read_cache(target, known)) {
        cx_list_free(&target->backups);
        cx_segments_close(&known);
        known = cx_segments_open(salt);
    }
    return check_place(target->repo, spec->replaced, err) &&
           (spec->allow_missing || check_history(target, err)) &&
           (spec->dry_run || (cx_repo_prepare(target->repo, spec->sign_key, cx_wall_ms(), err) &&
                              cx_repo_lock_share(target->repo, "cx-backup create", spec->reason,
                                                 spec->wait_ms, &target->lock, err))) &&
           learn_manifests(target, spec->sign_key, known, err) &&
           match_segments(target, known, err);
}

void cx_targets_open(cx_targets *targets, const cx_targets_spec *spec)
{
    *targets = (cx_targets){.items = cx_alloc(spec->repo_count, sizeof *targets->items),
                            .count = spec->repo_count,
                            .naming = spec->naming,
                            .sign_key = spec->sign_key};
    pthread_mutex_init(&targets->mutex, NULL);
    pthread_cond_init(&targets->checked, NULL);
    for (size_t i = 0; i < targets->count; i++) {
        cx_target *target = &targets->items[i];
        cx_err err;

        target->repo = spec->repos[i];
        cx_dest_allow_new(target->repo->dest);
        target->cache_path = cache_path(target->repo, spec->cache_dir);
        if (!open_target(target, spec, &err))
            cx_targets_fail(targets, i, &err);
    }
}

void cx_targets_close(cx_targets *targets)
{
    if (targets->items == NULL)
        return;
    for (size_t i = 0; i < targets->count; i++) {
        cx_target *target = &targets->items[i];
        cx_err ignored;

        if (target->lock != NULL && target->segments != NULL && !target->finished &&
            cx_dest_flush(target->repo->dest, &ignored))
            (void)!write_cache(target, &ignored);
        cx_repo_lock_release(&target->lock);
        cx_segments_close(&target->segments);
        cx_list_free(&target->backups);
        cx_free(&target->cache_path);
    }
    pthread_mutex_destroy(&targets->mutex);
    pthread_cond_destroy(&targets->checked);
    cx_free(&targets->items);
}

void cx_targets_fail(cx_targets *targets, size_t at, const cx_err *err)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &targets->mutex;
    cx_target *target = &targets->items[at];

    pthread_mutex_lock(locked);
    if (!target->failed)
        target->error = *err;
    target->failed = true;
}

bool cx_targets_alive(cx_targets *targets, cx_err *err)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &targets->mutex;

    pthread_mutex_lock(locked);
    for (size_t i = 0; i < targets->count; i++)
        if (!targets->items[i].failed)
            return true;
    *err = targets->items[0].error;
    return false;
}

void cx_targets_renew(cx_targets *targets, int64_t now_ms)
{
    for (size_t i = 0; i < targets->count; i++) {
        cx_target *target = &targets->items[i];
        cx_err err;

        if (target->lock != NULL && !cx_repo_lock_renew(target->lock, now_ms, &err))
            cx_targets_fail(targets, i, &err);
    }
}

/* ---- segments */

static bool is_everywhere(const cx_targets *targets, const uint8_t *id)
{
    for (size_t i = 0; i < targets->count; i++) {
        const cx_target *target = &targets->items[i];
        const cx_segment_slot *slot =
            target->failed ? NULL : cx_segments_find(target->segments, id);

        if (!target->failed && (slot == NULL || (slot->mark != PRESENT && slot->mark != CLAIMED &&
                                                 slot->mark != VERIFIED)))
            return false;
    }
    return true;
}

bool cx_targets_have(cx_targets *targets, const uint8_t id[CX_SEGMENT_ID_SIZE])
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &targets->mutex;

    pthread_mutex_lock(locked);
    return is_everywhere(targets, id);
}

/* Changes to the name that only backups of this name use: if this is a guest, or if a guest has stored it so. */
static bool take_guest_name(const cx_targets *targets, uint8_t id[CX_SEGMENT_ID_SIZE])
{
    const char *name = targets->items[0].repo->name;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    uint8_t guest_id[CX_SEGMENT_ID_SIZE];
    bool is_taken = false;

    cx_buffer_add(&text, id, CX_SEGMENT_ID_SIZE);
    cx_buffer_addf(&text, "guest %s", name != NULL ? name : "");
    cx_segment_id(targets->naming, cx_buffer_bytes(&text), guest_id);
    for (size_t i = 0; i < targets->count; i++) {
        const cx_target *target = &targets->items[i];

        is_taken |= !target->failed && (cx_repo_lock_is_guest(target->lock) ||
                                        cx_segments_find(target->segments, guest_id) != NULL);
    }
    if (is_taken)
        memcpy(id, guest_id, sizeof guest_id);
    return is_taken;
}

static bool is_untrusted(const cx_targets *targets, const uint8_t *id)
{
    for (size_t i = 0; i < targets->count; i++) {
        const cx_target *target = &targets->items[i];
        const cx_segment_slot *slot =
            target->failed ? NULL : cx_segments_find(target->segments, id);

        if (slot != NULL && slot->mark == UNTRUSTED)
            return true;
    }
    return false;
}

/* Reads and checks the object without holding the mutex. If it can't be read, the destination
 * has failed. */
static bool is_intact(cx_targets *targets, size_t at, const cx_segment *segment)
{
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    cx_err err;

    if (cx_content_stored(targets->items[at].repo, segment, &stored, &err))
        return true;
    if (!cx_content_is_damage(&err))
        cx_targets_fail(targets, at, &err);
    return false;
}

/* Verifies the stored segment, or waits for the thread that does. The caller holds the mutex.
 * True: the mutex was released meanwhile, so the caller must look again. */
static bool check_stored(cx_targets *targets, size_t at, const uint8_t *id)
{
    cx_target *target = &targets->items[at];
    cx_segment_slot *slot = target->failed ? NULL : cx_segments_find(target->segments, id);
    cx_segment segment;
    bool intact;

    if (slot != NULL && slot->mark == CHECKING) {
        pthread_cond_wait(&targets->checked, &targets->mutex);
        return true;
    }
    if (slot == NULL || slot->mark != PRESENT)
        return false;
    slot->mark = CHECKING;
    segment = slot->segment;
    pthread_mutex_unlock(&targets->mutex);
    intact = is_intact(targets, at, &segment);
    pthread_mutex_lock(&targets->mutex);
    cx_segments_find(target->segments, id)->mark = intact ? VERIFIED : UNTRUSTED;
    target->checked_segments++;
    target->checked_bytes += segment.stored_bytes;
    target->damaged_segments += !intact && !target->failed;
    pthread_cond_broadcast(&targets->checked);
    return true;
}

/* Finds the first name under which every destination has either this very segment or nothing. */
static bool find_name(cx_targets *targets, uint8_t id[CX_SEGMENT_ID_SIZE], cx_err *err)
{
    bool is_guest_name = false;

    for (int names = 1; names < NAMES_MAX;) {
        uint8_t next[CX_SEGMENT_ID_SIZE];
        bool waited = false;

        for (size_t i = 0; targets->checks && i < targets->count; i++)
            waited |= check_stored(targets, i, id);
        if (waited)
            continue;
        if (!is_guest_name && !is_everywhere(targets, id) && take_guest_name(targets, id)) {
            is_guest_name = true;
            continue;
        }
        if (!is_untrusted(targets, id))
            return true;
        names++;
        cx_segment_id(targets->naming, (cx_bytes){id, CX_SEGMENT_ID_SIZE}, next);
        memcpy(id, next, sizeof next);
    }
    return cx_fail(err, CX_EXISTS,
                   "all possible names of a segment are used by objects of unknown origin");
}

bool cx_targets_claim(cx_targets *targets, uint8_t id[CX_SEGMENT_ID_SIZE], uint32_t *to_store,
                      cx_err *err)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &targets->mutex;

    *to_store = 0;
    pthread_mutex_lock(locked);
    if (!find_name(targets, id, err))
        return false;
    for (size_t i = 0; i < targets->count; i++) {
        cx_target *target = &targets->items[i];
        cx_segment_slot *slot = target->failed ? NULL : cx_segments_add(target->segments, id);

        if (slot == NULL || slot->mark != ABSENT)
            continue;
        slot->mark = CLAIMED;
        target->new_segments++;
        *to_store |= UINT32_C(1) << i;
    }
    return true;
}

/* Called under the mutex. The segments must be durable before the cache names them. If the
 * cache can't be written, the next run only stores more. */
static bool save_cache(cx_target *target, cx_err *err)
{
    cx_err ignored;

    target->unnoted_bytes = 0;
    if (!cx_dest_flush(target->repo->dest, err))
        return false;
    (void)!write_cache(target, &ignored);
    return true;
}

static void store_segment(cx_targets *targets, size_t at, const cx_segment *segment,
                          cx_bytes stored)
{
    cx_target *target = &targets->items[at];
    CX_AUTO(cx_free) char *object = cx_segment_object(segment->id);
    CX_AUTO(cx_free) char *key = cx_repo_key(target->repo, "%s", object);
    bool saved = true;
    cx_err err;

    if (!cx_dest_put(target->repo->dest, key, stored, CX_PUT_LATER, &err)) {
        cx_targets_fail(targets, at, &err);
        return;
    }
    pthread_mutex_lock(&targets->mutex);

    cx_segment_slot *slot = cx_segments_add(target->segments, segment->id);

    slot->segment = *segment;
    slot->mark = VERIFIED;
    target->stored_bytes += segment->stored_bytes;
    target->unnoted_bytes += segment->stored_bytes;
    if (target->unnoted_bytes >= SAVE_CACHE_AFTER_BYTES &&
        target->unnoted_bytes / SAVE_BYTES_PER_SEGMENT >=
            (int64_t)cx_segments_count(target->segments))
        saved = save_cache(target, &err);
    pthread_mutex_unlock(&targets->mutex);
    if (!saved)
        cx_targets_fail(targets, at, &err);
}

void cx_targets_store(cx_targets *targets, uint32_t to_store, const cx_segment *segment,
                      cx_bytes stored)
{
    for (size_t i = 0; i < targets->count; i++)
        if ((to_store & UINT32_C(1) << i) != 0)
            store_segment(targets, i, segment, stored);
}

cx_segment cx_targets_get_segment(cx_targets *targets, size_t at,
                                  const uint8_t id[CX_SEGMENT_ID_SIZE])
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &targets->mutex;
    const cx_segment_slot *slot;
    cx_segment unknown = {0};

    pthread_mutex_lock(locked);
    slot = cx_segments_find(targets->items[at].segments, id);
    memcpy(unknown.id, id, sizeof unknown.id);
    return slot == NULL ? unknown : slot->segment;
}

/* ---- the end */

static bool check_segments(cx_target *target, const cx_manifest *manifest, cx_err *err)
{
    CX_AUTO(cx_segments_close) cx_segments *stored = NULL;

    if (!cx_repo_segments(target->repo, &stored, err))
        return false;
    for (size_t i = 0; i < manifest->component_count; i++)
        for (size_t j = 0; j < manifest->components[i].segment_count; j++) {
            const cx_segment *segment = &manifest->components[i].segments[j];
            const cx_segment_slot *slot = cx_segments_find(stored, segment->id);

            if (slot == NULL || slot->segment.stored_bytes != segment->stored_bytes) {
                CX_AUTO(cx_free) char *object = cx_segment_object(segment->id);

                return cx_fail(err, CX_CORRUPT, "%s: %s is %s after it was stored",
                               cx_dest_name(target->repo->dest), object,
                               slot == NULL ? "missing" : "of another size");
            }
        }
    return true;
}

static bool finish_target(cx_target *target, const cx_manifest *manifest,
                          const cx_minisign_secret *sign_key, cx_err *err)
{
    cx_err ignored;

    /* The lock is checked before and after: in between, the segments must not have been removed. */
    if (!cx_dest_flush(target->repo->dest, err) || !cx_repo_lock_held(target->lock, err) ||
        !check_segments(target, manifest, err) || !cx_repo_lock_held(target->lock, err) ||
        !cx_repo_put_manifest(target->repo, manifest, sign_key, err))
        return false;
    cx_list_add(&target->backups, manifest->id);
    target->finished = true;
    (void)!write_cache(target, &ignored); /* the next run reads the manifests */
    return true;
}

void cx_targets_finish(cx_targets *targets, size_t at, const cx_manifest *manifest,
                       const cx_minisign_secret *sign_key)
{
    cx_err err;

    if (!targets->items[at].failed && !finish_target(&targets->items[at], manifest, sign_key, &err))
        cx_targets_fail(targets, at, &err);
}
