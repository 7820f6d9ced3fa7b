#include "repo/read/content.h"

#include <string.h>

#include "base/text.h"
#include "repo/format/dump_list.h"
#include "repo/read/excerpt.h"
#include "repo/read/packs_read.h"
#include "repo/read/segments_read.h"
#include "seal/sha256.h"

bool cx_content_newest(cx_repo *repo, const cx_stored_backups *stored, bool full_only,
                       const cx_minisign_public *key, cx_manifest **manifest, cx_err *err)
{
    for (size_t i = stored->count; i-- > 0;) {
        const cx_stored_backup *backup = &stored->items[i];

        if (!backup->is_complete || backup->is_future ||
            (full_only && !cx_backup_is_full(backup->id)))
            continue;
        if (cx_repo_manifest(repo, backup->id, key, manifest, NULL, err))
            return true;
        if (!cx_repo_is_damage(err))
            return false;
    }
    return true;
}

/* ---- the entries */

static bool check_stored(const char *key, cx_bytes stored, const cx_segment *expected, cx_err *err)
{
    uint8_t digest[CX_SHA256_SIZE];

    cx_sha256_bulk(stored, digest);
    if (stored.size != (size_t)expected->stored_bytes ||
        memcmp(digest, expected->sha256, sizeof digest) != 0)
        return cx_fail(err, CX_CORRUPT, "%s: its content has changed since it was stored", key);
    return true;
}

bool cx_content_stored_index(cx_repo *repo, const cx_manifest *manifest, cx_buffer *stored,
                             cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_repo_backup_key(repo, 1, manifest->id, "index.ndjson.zst.age");
    const int64_t size = manifest->index.stored_bytes;

    if (!cx_dest_get(repo->dest, key, size < CX_INDEX_MAX ? (size_t)size : CX_INDEX_MAX, stored,
                     err))
        return (err->code == CX_NOT_FOUND || err->code == CX_TOO_LARGE) &&
               cx_fail(err, CX_CORRUPT, "%s %s", key,
                       err->code == CX_NOT_FOUND ? "is missing" : "has grown since it was stored");
    return check_stored(key, cx_buffer_bytes(stored), &manifest->index, err);
}

static bool add_block(cx_bytes block, void *arg, cx_err *err)
{
    return cx_index_reader_add(arg, block, err);
}

static bool list_format_1(cx_repo *repo, const cx_manifest *manifest,
                          const cx_age_identities *identities, cx_index_each *each, void *arg,
                          cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    CX_AUTO(cx_index_reader_free) cx_index_reader reader = {.each = each, .arg = arg};
    bool is_read = cx_content_stored_index(repo, manifest, &stored, err);
    cx_err ignored;

    for (size_t i = 0; !is_read && i < repo->other_count; i++) {
        cx_buffer_clear(&stored);
        is_read = cx_content_stored_index(repo->others[i], manifest, &stored, &ignored);
    }
    if (!is_read && err->code == CX_CORRUPT)
        return cx_segments_list(repo, manifest, identities, each, arg, err) ||
               cx_wrap(err, "the index of %s is lost, and its segments can't replace it",
                       manifest->id);
    return is_read && ((cx_unseal_blocks(identities, cx_buffer_bytes(&stored), CX_INDEX_MAX,
                                         add_block, &reader, err) &&
                        cx_index_reader_end(&reader, err)) ||
                       cx_wrap(err, "the index of %s", manifest->id));
}

enum { FEW_PIECES = 20000 };

struct passing {
    cx_index_each *each;
    void *arg;
    cx_err gap; /* the first; code 0: none */
};

static bool pass_entry(const cx_index_entry *entry, cx_bytes pieces, const cx_piece_id *listing,
                       void *arg, cx_err *err)
{
    const struct passing *passing = arg;

    (void)pieces, (void)listing;
    return passing->each(entry, passing->arg, err);
}

static void pass_gap(const char *component, const char *path, const cx_err *reason, void *arg)
{
    struct passing *passing = arg;

    if (passing->gap.code == 0)
        cx_fail(&passing->gap, CX_CORRUPT, "entries of /%s in %s are lost: %s", path, component,
                reason->message);
}

static bool collect_pieces(const cx_index_entry *entry, cx_bytes pieces, const cx_piece_id *listing,
                           void *arg, cx_err *err)
{
    cx_buffer *ids = ((struct passing *)arg)->arg;

    (void)entry, (void)listing;
    if (pieces.size > 0)
        cx_buffer_add(ids, pieces.data, pieces.size);
    return ids->size / sizeof(cx_piece_id) <= FEW_PIECES ||
           cx_fail(err, CX_TOO_LARGE, "too many pieces");
}

/* Returns an excerpt with the pieces of the files in a small scope; else NULL. */
static cx_catalog *excerpt_files(cx_repo *repo, const cx_manifest *manifest,
                                 const cx_age_identities *identities, const cx_scope *scope)
{
    CX_AUTO(cx_buffer_free) cx_buffer ids = {0};
    CX_AUTO(cx_catalog_close) cx_catalog *files = cx_catalog_open(repo);
    const cx_packs_lister lister = {collect_pieces, pass_gap, &(struct passing){.arg = &ids},
                                    .scope = scope};
    cx_err ignored;

    if (scope == NULL || scope->glob == NULL || !cx_excerpt_pays(repo, manifest, 0) ||
        !cx_packs_list(repo, manifest, identities, &lister, &ignored) ||
        !cx_excerpt_load(files, manifest, &ids, &ignored))
        return NULL;
    return CX_TAKE(files);
}

bool cx_content_list(cx_repo *repo, const cx_manifest *manifest,
                     const cx_age_identities *identities, const cx_scope *scope, bool names_packs,
                     cx_index_each *each, void *arg, cx_err *err)
{
    struct passing passing = {.each = each, .arg = arg};
    CX_AUTO(cx_catalog_close) cx_catalog *files = NULL;

    if (manifest->format == 1)
        return list_format_1(repo, manifest, identities, each, arg, err);
    if (names_packs)
        files = excerpt_files(repo, manifest, identities, scope);
    if (!cx_packs_list(
            repo, manifest, identities,
            &(cx_packs_lister){pass_entry, pass_gap, &passing, names_packs, scope, files}, err))
        return false;
    *err = passing.gap;
    return passing.gap.code == 0;
}

/* ---- the index in memory */

static const char *keep_component(cx_content_index *index, const char *name)
{
    if (index->components.count == 0 ||
        strcmp(index->components.items[index->components.count - 1], name) != 0)
        cx_list_add(&index->components, name);
    return index->components.items[index->components.count - 1];
}

static bool add_entry(const cx_index_entry *from, void *arg, cx_err *err)
{
    cx_content_index *index = arg;
    cx_content_entry *entry;
    size_t size = from->segment_count * sizeof *from->segments;

    (void)err;
    if (index->count == index->capacity) {
        index->capacity = index->capacity == 0 ? 256 : index->capacity * 2;
        index->entries = cx_realloc(index->entries, index->capacity, sizeof *index->entries);
    }
    entry = &index->entries[index->count++];
    *entry = (cx_content_entry){
        .component = keep_component(index, from->component),
        .path = cx_strdup(from->meta.path),
        .target = from->meta.kind == CX_ENTRY_HARD_LINK ? cx_strdup(from->meta.target) : NULL,
        .kind = from->meta.kind,
        .is_sparse = from->meta.is_sparse,
        .size = from->meta.size,
        .segment_count = from->segment_count,
    };
    memcpy(entry->sha256, from->sha256, sizeof entry->sha256);
    if (size > 0)
        entry->segments = memcpy(cx_alloc(size, 1), from->segments, size);
    return true;
}

/* One block of memory, with the pieces and the texts behind it. */
struct listed {
    cx_file_entry meta;
    cx_attributes attributes;
    uint8_t rest[];
};

static bool add_listed(const cx_index_entry *from, cx_bytes pieces, const cx_piece_id *listing,
                       void *arg, cx_err *err)
{
    cx_content_index *index = arg;
    cx_file_entry meta = from->meta;
    const char **texts[] = {&meta.target, &meta.user, &meta.group, &meta.databases};
    size_t size = pieces.size;
    cx_content_entry *entry;
    struct listed *listed;
    char *to;

    for (size_t i = 0; i < CX_COUNT(texts); i++)
        size += *texts[i] == NULL ? 0 : strlen(*texts[i]) + 1;
    listed = cx_alloc(1, sizeof *listed + size);
    to = pieces.size > 0 ? mempcpy(listed->rest, pieces.data, pieces.size) : listed->rest;
    for (size_t i = 0; i < CX_COUNT(texts); i++)
        if (*texts[i] != NULL) {
            *texts[i] = strcpy(to, *texts[i]);
            to += strlen(to) + 1;
        }
    (void)add_entry(from, index, err);
    entry = &index->entries[index->count - 1];
    (void)cx_attributes_copy(meta.attributes, CX_RIGHTS_ALL, &listed->attributes);
    meta.attributes = &listed->attributes;
    meta.path = entry->path;
    listed->meta = meta;
    entry->listing = *listing;
    entry->listed = &listed->meta;
    entry->pieces = (const cx_piece_id *)listed->rest;
    entry->piece_count = pieces.size / sizeof(cx_piece_id);
    return true;
}

void cx_content_narrow_dump(cx_content_entry *dump, const char *database)
{
    struct listed *listed = (struct listed *)dump->listed;

    if (listed == NULL || listed->meta.databases == NULL)
        return;
    cx_dump_list_narrow(CX_TAKE(listed->meta.databases), database, (cx_piece_id *)listed->rest,
                        &dump->piece_count, &dump->size);
    dump->is_narrowed = dump->size < listed->meta.size;
    listed->meta.size = dump->size;
}

static void add_gap(const char *component, const char *path, const cx_err *reason, void *arg)
{
    cx_content_index *index = arg;

    index->gaps = cx_realloc(index->gaps, index->gap_count + 1, sizeof *index->gaps);
    index->gaps[index->gap_count++] =
        (cx_content_gap){keep_component(index, component), cx_strdup(path), *reason};
}

bool cx_content_load_index(cx_repo *repo, const cx_manifest *manifest,
                           const cx_age_identities *identities, cx_content_index *index,
                           cx_err *err)
{
    return cx_content_load_scope(repo, manifest, identities, &(cx_scope){0}, index, err);
}

bool cx_content_load_scope(cx_repo *repo, const cx_manifest *manifest,
                           const cx_age_identities *identities, const cx_scope *scope,
                           cx_content_index *index, cx_err *err)
{
    CX_AUTO(cx_map_close) cx_map *files = cx_map_open();
    cx_scope wider = *scope;
    const cx_packs_lister lister = {add_listed, add_gap, index, .scope = &wider};

    if (manifest->format == 1)
        return list_format_1(repo, manifest, identities, add_entry, index, err);
    if (!cx_packs_list(repo, manifest, identities, &lister, err))
        return false;
    for (size_t i = 0; i < index->count; i++)
        if (index->entries[i].target != NULL &&
            !cx_scope_names(scope->glob, index->entries[i].target))
            cx_scope_add_file(files, index->entries[i].target);
    if (cx_map_count(files) == 0)
        return true;
    cx_content_index_free(index);
    wider.files = files;
    return cx_packs_list(repo, manifest, identities, &lister, err);
}

void cx_content_index_free(cx_content_index *index)
{
    for (size_t i = 0; i < index->count; i++) {
        cx_content_entry *entry = &index->entries[i];

        if (entry->listed != NULL)
            cx_attributes_free(&((struct listed *)entry->listed)->attributes);
        cx_free(&entry->listed);
        cx_free(&entry->path);
        cx_free(&entry->target);
        cx_free(&entry->segments);
    }
    for (size_t i = 0; i < index->gap_count; i++)
        cx_free(&index->gaps[i].path);
    cx_free(&index->gaps);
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
    return spec->manifest->format == 1 ? cx_segments_read(spec, component, err)
                                       : cx_packs_read(spec, component, err);
}
