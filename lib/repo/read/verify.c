#include "repo/read/verify.h"

#include <string.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "base/time.h"
#include "repo/needs.h"

enum { UNKNOWN, RIGHT, WRONG }; /* a checked segment's mark */

static void add_problem(cx_verified *verified, const char *object, const char *reason)
{
    if (verified->problems_total++ >= CX_VERIFY_PROBLEMS_MAX)
        return;
    verified->problems =
        cx_realloc(verified->problems, verified->problem_count + 1, sizeof *verified->problems);
    verified->problems[verified->problem_count++] =
        (cx_verify_problem){cx_strdup(object), cx_strdup(reason)};
}

static bool note_damage(cx_verified *verified, const char *object, const cx_err *err)
{
    if (cx_repo_is_damage(err))
        add_problem(verified, object, err->message);
    return cx_repo_is_damage(err);
}

static void add_progress(const cx_verify_spec *spec, cx_verified *verified, int64_t bytes)
{
    verified->read_bytes += bytes;
    if (spec->progress != NULL)
        cx_progress_set(spec->progress, spec->progress->done + bytes, cx_now_ms());
}

/* ---- the objects of format 1 */

static bool check_segment(const cx_verify_spec *spec, const cx_segment *segment,
                          cx_verified *verified, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
    cx_segment_slot *slot =
        spec->checked != NULL ? cx_segments_add(spec->checked, segment->id) : NULL;
    bool is_known = slot != NULL && slot->mark != UNKNOWN &&
                    memcmp(slot->segment.sha256, segment->sha256, 32) == 0;
    bool is_right;

    if (is_known && slot->mark == RIGHT)
        return true;
    is_right = cx_content_stored(spec->repo, segment, &bytes, err);
    add_progress(spec, verified, segment->stored_bytes);
    if (slot != NULL) {
        slot->segment = *segment;
        slot->mark = is_right ? RIGHT : WRONG;
    }
    if (is_right)
        return true;

    CX_AUTO(cx_free) char *object = cx_segment_object(segment->id);
    CX_AUTO(cx_free) char *key = cx_repo_key(spec->repo, "%s", object);

    return err->code != CX_PERMISSION &&
           note_damage(verified, key, err); /* a refusal is no damage */
}

/* A segment that serves many files is one object: checked once, and named once. */
static bool is_repeated(cx_segments *seen, const cx_segment *segment)
{
    cx_segment_slot *slot = cx_segments_add(seen, segment->id);
    bool is_repeated = slot->mark != 0 && memcmp(slot->segment.sha256, segment->sha256, 32) == 0;

    slot->segment = *segment;
    slot->mark = 1;
    return is_repeated;
}

static bool check_segments(const cx_verify_spec *spec, const cx_manifest *manifest,
                           cx_verified *verified, cx_err *err)
{
    CX_AUTO(cx_segments_close) cx_segments *seen = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer index = {0};
    CX_AUTO(cx_free)
    char *key = cx_repo_backup_key(spec->repo, 1, manifest->id, "index.ndjson.zst.age");
    CX_AUTO(cx_free) char *note = cx_repo_backup_key(spec->repo, 1, manifest->id, "damaged");
    cx_object object;
    uint64_t salt;

    if (!cx_content_stored_index(spec->repo, manifest, &index, err) &&
        !note_damage(verified, key, err))
        return false;
    cx_random(&salt, sizeof salt);
    seen = cx_segments_open(salt);
    for (size_t i = 0; i < manifest->component_count; i++)
        for (size_t j = 0; j < manifest->components[i].segment_count; j++) {
            const cx_segment *segment = &manifest->components[i].segments[j];

            if (cx_interrupted())
                return cx_fail(err, CX_INTERRUPTED, "interrupted");
            if (!is_repeated(seen, segment) && !check_segment(spec, segment, verified, err))
                return false;
        }
    if (verified->problems_total == 0 && cx_dest_stat(spec->repo->dest, note, &object, err))
        (void)!cx_dest_remove(spec->repo->dest, note, err);
    return true;
}

/* ---- the objects of format 2 */

struct counting {
    const cx_verify_spec *spec;
    cx_verified *verified;
    int64_t files, bytes;
    int64_t last_bytes; /* of the entry under way */
    cx_err reason;      /* of the first loss */
};

static bool count_fetched(const cx_fetched *fetched, void *arg, cx_err *err)
{
    const struct counting *counting = arg;

    (void)err;
    add_progress(counting->spec, counting->verified, fetched->read_bytes);
    return true;
}

/* Reads what was not read yet. Damage can make further packs needed, which are then read too. */
static bool check_packs(const cx_verify_spec *spec, const cx_manifest *manifest,
                        cx_verified *verified, cx_err *err)
{
    cx_catalog *catalog = cx_repo_catalog(spec->repo);
    CX_AUTO(cx_needs_free) cx_needs needs = {0};
    CX_AUTO(cx_buffer_free) cx_buffer unread = {0};

    do {
        cx_buffer_clear(&unread);
        if (!cx_catalog_needs(catalog, manifest, &needs, err))
            return err->code == CX_CORRUPT && note_damage(verified, manifest->id, err);
        for (size_t i = 0; i < cx_numbers_count(&needs.objects); i++)
            if (!catalog->objects[cx_numbers_items(&needs.objects)[i]].is_checked)
                cx_numbers_add(&unread, cx_numbers_items(&needs.objects)[i]);
        if (!cx_fetch_each(&(cx_fetch_spec){.catalog = catalog, .checks = true}, &unread,
                           count_fetched, &(struct counting){.spec = spec, .verified = verified},
                           err))
            return false;
    } while (unread.size > 0);
    for (size_t i = 0; i < cx_numbers_count(&needs.faulty); i++) {
        const uint32_t number = cx_numbers_items(&needs.faulty)[i];
        const cx_packed *object = &catalog->objects[number];
        const bool has_other_copy =
            cx_packed_copies(object) == 2 && cx_catalog_count_good(catalog, number) == 1;
        CX_AUTO(cx_free)
        char *key = cx_packed_key(spec->repo, object,
                                  has_other_copy && cx_catalog_has_copy(catalog, number, 0));

        cx_catalog_fail(catalog, number, err);
        if (has_other_copy)
            cx_wrap(err, "no file is lost, since it is stored twice");
        add_problem(verified, key, err->message);
    }
    cx_catalog_write_notes(catalog, true);
    return true;
}

/* ---- content */

static bool count_entry(void *arg, const cx_file_entry *entry, cx_err *err)
{
    struct counting *counting = arg;

    (void)err;
    counting->files += entry->kind == CX_ENTRY_FILE;
    counting->bytes += counting->last_bytes = entry->size;
    return true;
}

static bool uncount_file(void *arg, cx_err *err)
{
    struct counting *counting = arg;

    (void)err;
    counting->files--;
    counting->bytes -= counting->last_bytes;
    return true;
}

static bool ignore_data(void *arg, cx_bytes piece, cx_err *err)
{
    (void)arg, (void)piece, (void)err;
    return true;
}

static bool ignore_end(void *arg, cx_err *err)
{
    (void)arg, (void)err;
    return true;
}

static void count_read(void *arg, int64_t bytes)
{
    const struct counting *counting = arg;

    add_progress(counting->spec, counting->verified, bytes);
}

static void count_lost(void *arg, const char *component, const char *path, const cx_err *reason)
{
    struct counting *counting = arg;

    (void)component;
    cx_list_add(&counting->verified->lost, path);
    if (counting->reason.code == 0)
        cx_fail(&counting->reason, CX_CORRUPT, "/%s: %s", path, reason->message);
}

static bool check_component(const cx_verify_spec *spec, const cx_manifest *manifest,
                            const cx_content_index *index, const cx_manifest_component *component,
                            cx_verified *verified, cx_err *err)
{
    struct counting counting = {.spec = spec, .verified = verified};
    const cx_content_sink sink = {count_entry, ignore_data, ignore_end, uncount_file,
                                  .arg = &counting};
    const cx_content_spec content = {
        .repo = spec->repo,
        .manifest = manifest,
        .index = index,
        .identities = spec->identities,
        .sink = &sink,
        .passed = count_read,
        .passed_arg = &counting,
        .lost = count_lost,
        .lost_arg = &counting,
    };

    if (!cx_content_read(&content, component, err))
        return err->code != CX_PERMISSION && note_damage(verified, component->name, err);
    verified->files += (size_t)counting.files;
    if (counting.reason.code != 0)
        add_problem(verified, component->name, counting.reason.message);
    else if (counting.files != component->files || counting.bytes != component->bytes)
        add_problem(verified, component->name,
                    "the number or size of its files differs from the manifest");
    return true;
}

static bool check_content(const cx_verify_spec *spec, const cx_manifest *manifest,
                          cx_verified *verified, cx_err *err)
{
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};

    if (!cx_content_load_index(spec->repo, manifest, spec->identities, &index, err))
        return note_damage(verified, manifest->id, err);
    for (size_t i = 0; i < manifest->component_count; i++)
        if (!check_component(spec, manifest, &index, &manifest->components[i], verified, err))
            return false;
    verified->has_content = true;
    return true;
}

static void forget_problems(cx_verified *verified, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        cx_free(&verified->problems[i].object);
        cx_free(&verified->problems[i].reason);
    }
    if (count > 0)
        memmove(verified->problems, verified->problems + count,
                (verified->problem_count - count) * sizeof *verified->problems);
    verified->problem_count -= count;
    verified->problems_total -= count;
}

/* Then the backup exists, though its manifest may be missing. */
static bool has_signature(const cx_repo *repo, const char *id)
{
    for (int format = 1; format <= CX_MANIFEST_FORMAT; format++) {
        CX_AUTO(cx_free) char *key = cx_repo_backup_key(repo, format, id, "manifest.json.minisig");
        cx_object object;
        cx_err ignored;

        if (cx_dest_stat(repo->dest, key, &object, &ignored))
            return true;
    }
    return false;
}

static bool check_copies(const cx_verify_spec *spec, const char *id, cx_verified *verified,
                         cx_err *err)
{
    cx_manifest_flaw flaw;

    if (!cx_repo_mend_manifest(spec->repo, id, spec->key, true, &flaw, err))
        return false;
    /* A writer stores the signature last, and may have been killed before. */
    if (flaw.object[0] == '\0' ||
        (flaw.reason.code == CX_NOT_FOUND && !has_signature(spec->repo, id)))
        return true;
    *err = flaw.reason;
    if (err->code == CX_PERMISSION && !cx_minisign_is_other_key(err))
        return false;
    cx_wrap(err, "no file is lost, since the manifest is stored twice");
    return note_damage(verified, flaw.object, err);
}

bool cx_verify_backup(const cx_verify_spec *spec, const char *id, cx_verified *verified,
                      cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    size_t of_content;

    if (!cx_check_backup_id(id, err))
        return false;
    if (!cx_repo_manifest(spec->repo, id, spec->key, &manifest, NULL, err)) {
        CX_AUTO(cx_free) char *key = cx_repo_backup_key(spec->repo, 1, id, "manifest.json");
        cx_object object;
        cx_err absent;

        if (!cx_dest_stat(spec->repo->dest, key, &object, &absent)) {
            cx_free(&key);
            key = cx_repo_backup_key(spec->repo, CX_MANIFEST_FORMAT, id, "manifest.json");
        }
        if (err->code == CX_NOT_FOUND && !has_signature(spec->repo, id))
            return false;
        return note_damage(verified, key, err);
    }
    verified->recipients = manifest->recipients;
    for (size_t i = 0; i < manifest->component_count; i++)
        verified->segments += (size_t)manifest->components[i].object_count;
    if (manifest->format > 1 && !cx_repo_catalog(spec->repo)->is_listed &&
        !cx_catalog_list(spec->repo->catalog, err))
        return false;
    if (spec->identities != NULL && !check_content(spec, manifest, verified, err))
        return false;
    of_content = verified->problem_count;
    if (manifest->format == 1 && spec->identities != NULL && of_content == 0)
        return true;
    if (!(manifest->format == 1 ? check_segments : check_packs)(spec, manifest, verified, err))
        return false;
    /* Wrong content is mostly caused by a damaged object, which is then what is named. */
    if (verified->problem_count > of_content)
        forget_problems(verified, of_content);
    return manifest->format == 1 || check_copies(spec, id, verified, err);
}

void cx_verified_free(cx_verified *verified)
{
    forget_problems(verified, verified->problem_count);
    cx_free(&verified->problems);
    cx_list_free(&verified->lost);
    *verified = (cx_verified){0};
}
