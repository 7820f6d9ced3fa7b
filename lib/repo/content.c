#include "repo/content.h"

#include <string.h>

#include "base/text.h"
#include "repo/segments_read.h"
#include "seal/sha256.h"

bool cx_content_newest(cx_repo *repo, const cx_stored_backups *stored, bool full_only,
                       const cx_minisign_public *key, cx_manifest **manifest, cx_err *err)
{
    for (size_t i = stored->count; i-- > 0;) {
        const cx_stored_backup *backup = &stored->items[i];

        if (!backup->is_complete || (full_only && !cx_backup_is_full(backup->id)))
            continue;
        if (cx_repo_manifest(repo, backup->id, key, manifest, NULL, err)) {
            /* If the node's clock was ahead, the data still can't be younger than its arrival. */
            if ((*manifest)->created_ms > backup->arrived_ms)
                (*manifest)->created_ms = backup->arrived_ms;
            return true;
        }
        if (!cx_content_is_damage(err))
            return false;
    }
    return true;
}

/* ---- the index */

static char *index_key(const cx_repo *repo, const char *id)
{
    return cx_repo_key(repo, "backups/%s/index.ndjson.zst.age", id);
}

static bool check_stored(const char *key, cx_bytes stored, const cx_segment *expected, cx_err *err)
{
    uint8_t digest[CX_SHA256_SIZE];

    cx_sha256_bulk(stored, digest);
    if (stored.size != (size_t)expected->stored_bytes ||
        memcmp(digest, expected->sha256, sizeof digest) != 0)
        return cx_fail(err, CX_CORRUPT, "%s: its content has changed since it was stored", key);
    return true;
}

bool cx_content_stored_index(cx_repo *repo, const char *id, const cx_segment *expected,
                             cx_buffer *stored, cx_err *err)
{
    CX_AUTO(cx_free) char *key = index_key(repo, id);

    return cx_dest_get(repo->dest, key, CX_INDEX_MAX, stored, err) &&
           check_stored(key, cx_buffer_bytes(stored), expected, err);
}

bool cx_content_read_index(cx_repo *repo, const cx_manifest *manifest,
                           const cx_age_identities *identities, cx_buffer *lines, cx_err *err)
{
    CX_AUTO(cx_free)
    char *key = index_key(repo, manifest->id);
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};

    if (!cx_content_stored_index(repo, manifest->id, &manifest->index, &stored, err))
        return false;
    /* Without an identity only the stored bytes can be checked. */
    return identities == NULL ||
           cx_unseal(identities, cx_buffer_bytes(&stored), CX_INDEX_MAX, lines, err) ||
           cx_wrap(err, "%s", key);
}

static bool add_entry(const cx_index_entry *from, void *arg, cx_err *err)
{
    cx_content_index *index = arg;
    cx_content_entry *entry;
    size_t size = from->segment_count * sizeof *from->segments;

    (void)err;
    if (index->count == 0 ||
        strcmp(index->entries[index->count - 1].component, from->component) != 0)
        cx_list_add(&index->components, from->component);
    if (index->count == index->capacity) {
        index->capacity = index->capacity == 0 ? 256 : index->capacity * 2;
        index->entries = cx_realloc(index->entries, index->capacity, sizeof *index->entries);
    }
    entry = &index->entries[index->count++];
    *entry = (cx_content_entry){
        .component = index->components.items[index->components.count - 1],
        .path = cx_strdup(from->tar.path),
        .target = from->tar.kind == CX_TAR_HARD_LINK ? cx_strdup(from->tar.target) : NULL,
        .kind = from->tar.kind,
        .is_sparse = from->tar.is_sparse,
        .size = from->tar.size,
        .segments = cx_alloc(from->segment_count, sizeof *entry->segments),
        .segment_count = from->segment_count,
    };
    memcpy(entry->sha256, from->sha256, sizeof entry->sha256);
    memcpy(entry->segments, from->segments, size);
    return true;
}

bool cx_content_parse_index(cx_bytes lines, cx_content_index *index, cx_err *err)
{
    return cx_index_read(lines, add_entry, index, err);
}

static bool add_block(cx_bytes block, void *arg, cx_err *err)
{
    return cx_index_reader_add(arg, block, err);
}

bool cx_content_list(cx_repo *repo, const cx_manifest *manifest,
                     const cx_age_identities *identities, cx_index_each *each, void *arg,
                     cx_err *err)
{
    CX_AUTO(cx_free) char *key = index_key(repo, manifest->id);
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    CX_AUTO(cx_index_reader_free) cx_index_reader reader = {.each = each, .arg = arg};

    if (!cx_content_stored_index(repo, manifest->id, &manifest->index, &stored, err))
        return false;
    return (cx_unseal_blocks(identities, cx_buffer_bytes(&stored), CX_INDEX_MAX, add_block, &reader,
                             err) &&
            cx_index_reader_end(&reader, err)) ||
           cx_wrap(err, "%s", key);
}

bool cx_content_load_index(cx_repo *repo, const cx_manifest *manifest,
                           const cx_age_identities *identities, cx_content_index *index,
                           cx_err *err)
{
    return cx_content_list(repo, manifest, identities, add_entry, index, err);
}

void cx_content_index_free(cx_content_index *index)
{
    for (size_t i = 0; i < index->count; i++) {
        cx_free(&index->entries[i].path);
        cx_free(&index->entries[i].target);
        cx_free(&index->entries[i].segments);
    }
    cx_free(&index->entries);
    cx_list_free(&index->components);
    *index = (cx_content_index){0};
}

/* ---- segments */

bool cx_content_stored(cx_repo *repo, const cx_segment *segment, cx_buffer *stored, cx_err *err)
{
    CX_AUTO(cx_free) char *object = cx_segment_object(segment->id);
    CX_AUTO(cx_free) char *key = cx_repo_key(repo, "%s", object);

    if (!cx_dest_get(repo->dest, key, CX_SEGMENT_STORED_MAX, stored, err)) {
        if (err->code == CX_NOT_FOUND)
            cx_fail(err, CX_CORRUPT, "%s is missing", key);
        return false;
    }
    return check_stored(key, cx_buffer_bytes(stored), segment, err);
}

bool cx_content_is_damage(const cx_err *err)
{
    switch (err->code) {
    case CX_CORRUPT:
    case CX_MALFORMED:
    case CX_INVALID:
    case CX_NOT_FOUND:
    case CX_TOO_LARGE:
    case CX_PERMISSION: return true;
    default: return false;
    }
}

bool cx_content_segment(cx_repo *repo, const cx_segment *segment,
                        const cx_age_identities *identities, cx_buffer *content, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    CX_AUTO(cx_free) char *object = cx_segment_object(segment->id);
    size_t before = content->size;

    if (!cx_content_stored(repo, segment, &stored, err))
        return false;
    if (!cx_unseal(identities, cx_buffer_bytes(&stored), CX_SEGMENT_MAX, content, err))
        return cx_wrap(err, "%s", object);
    if ((int64_t)(content->size - before) != segment->size)
        return cx_fail(err, CX_CORRUPT, "%s: %zu bytes of content, the manifest says %lld", object,
                       content->size - before, (long long)segment->size);
    return true;
}

bool cx_content_read(const cx_content_spec *spec, const cx_manifest_component *component,
                     cx_err *err)
{
    return cx_segments_read(spec, component, err);
}
