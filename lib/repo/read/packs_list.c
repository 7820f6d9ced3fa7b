/* From the listings of a backup to its entries: part of repo/read/packs_read.h. */
#include <string.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "repo/files/walk.h"
#include "repo/format/listing.h"
#include "repo/read/excerpt.h"
#include "repo/read/packs_read.h"
#include "repo/read/sift.h"
#include "repo/search.h"

struct listing {
    const cx_packs_lister *lister;
    const cx_catalog *catalog;
    cx_pieces *pieces;
    cx_search *search; /* if it skips misses; else NULL */
    size_t gaps;
    const char *component;
    size_t entries; /* of the component; a few listings that name each other can claim any number */
    cx_buffer path, names;
    const cx_scope *scope; /* NULL: the whole component */
    /* A file is first looked for by the order of names, without a word to the lister. */
    enum { WALKING, GUESSING, GUESSED } mode;
    bool has_guessed_right;
    cx_buffer way; /* the ids of the listings' pieces that the guess has taken */
};

static void free_listing(struct listing *listing)
{
    cx_pieces_close(&listing->pieces);
    cx_buffer_free(&listing->path);
    cx_buffer_free(&listing->names);
    cx_buffer_free(&listing->way);
}

static const char *current_path(const struct listing *listing)
{
    return listing->path.size > 0 ? (const char *)listing->path.data : "";
}

/* False unless it is damage. */
static bool note_gap(struct listing *listing, const cx_err *reason)
{
    listing->gaps++;
    if (cx_fetch_is_damage(reason) && listing->mode != GUESSING)
        listing->lister->gap(listing->component, current_path(listing), reason,
                             listing->lister->arg);
    return cx_fetch_is_damage(reason);
}

/* A list that is lost leaves a folder with a gap, and a file too short, which shows when it is read. */
static bool read_lists(struct listing *listing, cx_bytes lists, bool is_folder, cx_reach reach,
                       cx_buffer *ids, cx_err *err)
{
    for (size_t at = 0; at < lists.size; at += sizeof(cx_piece_id)) {
        cx_bytes list;

        if (reach == CX_REACH_WAY)
            cx_pieces_trim(listing->pieces);
        if (cx_pieces_get(listing->pieces, (const cx_piece_id *)(lists.data + at), NULL, &list,
                          err) &&
            cx_listing_read_ids(list, ids, err))
            continue;
        if (is_folder ? !note_gap(listing, err) : !cx_fetch_is_damage(err))
            return false;
    }
    return true;
}

static void name_packs(struct listing *listing, cx_bytes ids, cx_index_entry *entry)
{
    const cx_catalog *files = entry->meta.kind == CX_ENTRY_FILE ? listing->lister->files : NULL;
    const cx_catalog *catalog = files != NULL ? files : listing->catalog;
    uint32_t last = 0;

    cx_buffer_clear(&listing->names);
    for (size_t at = 0; at < ids.size; at += sizeof(cx_piece_id)) {
        const cx_piece_id *id = (const cx_piece_id *)(ids.data + at);
        const cx_piece *place = files != NULL ? cx_catalog_next_place(files, id, &(size_t){0})
                                              : cx_pieces_find(listing->pieces, id);

        if (place == NULL || place->pack == last)
            continue;
        last = place->pack;
        cx_buffer_add(&listing->names, catalog->objects[last].name, CX_PACK_NAME_SIZE);
    }
    entry->segments = (const void *)listing->names.data;
    entry->segment_count = listing->names.size / CX_PACK_NAME_SIZE;
}

static void keep_way(const struct listing *listing, cx_buffer *ids)
{
    size_t size = 0;

    for (size_t at = 0; at < ids->size; at += sizeof(cx_piece_id))
        if (memmem(listing->way.data, listing->way.size, ids->data + at, sizeof(cx_piece_id)) !=
            NULL) {
            memmove(ids->data + size, ids->data + at, sizeof(cx_piece_id));
            size += sizeof(cx_piece_id);
        }
    ids->size = size;
}

/* Leaves of a directory on the way only the pieces that lead on. */
static void narrow_folder(struct listing *listing, cx_buffer *ids)
{
    const size_t size = listing->path.size;

    switch (listing->mode) {
    case WALKING:
        cx_sift_by_scope(listing->pieces, listing->scope, current_path(listing), ids);
        break;
    case GUESSING:
        if (size > 0) /* the top has the saved paths, in no order */
            cx_sift_by_order(listing->pieces, listing->scope->glob + size + 1, ids);
        if (ids->size > 0)
            cx_buffer_add(&listing->way, ids->data, ids->size);
        break;
    case GUESSED: keep_way(listing, ids); break;
    }
}

static bool list_folder(struct listing *listing, cx_reach reach, cx_buffer *ids, cx_err *err);

/* listing->path is that of the entry, and `piece` has its line. */
static bool list_entry(struct listing *listing, const cx_piece_id *piece, cx_listed *listed,
                       cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer from_lists = {0};
    const bool is_folder = listed->meta.kind == CX_ENTRY_FOLDER;
    const cx_reach reach = listing->scope == NULL
                               ? CX_REACH_INSIDE
                               : cx_scope_judge(listing->scope, current_path(listing), is_folder);
    cx_index_entry entry = {.component = listing->component, .meta = listed->meta};
    cx_buffer *ids = listed->are_lists ? &from_lists : &listed->ids;

    if (++listing->entries > CX_WALK_ENTRIES_MAX + CX_MANIFEST_COMPONENTS_MAX)
        return cx_fail(err, CX_TOO_LARGE, "component %s has more than %d entries",
                       listing->component, CX_WALK_ENTRIES_MAX);
    if (reach == CX_REACH_NONE)
        return true;
    if (listing->mode == GUESSING && reach == CX_REACH_INSIDE) {
        listing->has_guessed_right |=
            !is_folder && strcmp(current_path(listing), listing->scope->glob) == 0;
        return true;
    }
    if (listed->are_lists &&
        !read_lists(listing, cx_buffer_bytes(&listed->ids), is_folder, reach, ids, err))
        return false;
    entry.meta.path = current_path(listing);
    memcpy(entry.sha256, listed->sha256, sizeof entry.sha256);
    if (listing->lister->names_packs)
        name_packs(listing, cx_buffer_bytes(ids), &entry);
    return (listing->mode == GUESSING ||
            listing->lister->entry(&entry, (cx_bytes){ids->data, is_folder ? 0 : ids->size}, piece,
                                   listing->lister->arg, err)) &&
           (!is_folder || list_folder(listing, reach, ids, err));
}

static bool list_lines(struct listing *listing, const cx_piece_id *id, cx_bytes piece, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer copy = {0};
    CX_AUTO(cx_listed_free) cx_listed listed = {0};
    const size_t folder_size = listing->path.size;

    cx_buffer_add(&copy, piece.data, piece.size);
    for (char *text = (char *)copy.data; text < (char *)copy.data + copy.size;) {
        if (!cx_listing_read(&text, &listed, err)) {
            cx_pieces_doubt_one(listing->pieces, id);
            return cx_wrap(err, "component %s, /%s", listing->component, current_path(listing));
        }
        cx_buffer_add_text(&listing->path, folder_size > 0 ? "/" : "");
        cx_buffer_add_text(&listing->path, listed.meta.path);
        if ((listing->path.size >= CX_ENTRY_PATH_MAX &&
             !cx_entry_check_path(current_path(listing), err)) ||
            !list_entry(listing, id, &listed, err))
            return false;
        listing->path.data[listing->path.size = folder_size] = '\0';
    }
    return true;
}

/* Names a piece in its place, for cx_search.misses; NULL: misses are not kept. Caller owns. */
static char *name_miss(const struct listing *listing, const cx_piece_id *id)
{
    if (listing->search == NULL || listing->mode != WALKING)
        return NULL;

    CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){id->bytes, sizeof id->bytes});

    return cx_format("%s %s/%s", hex, listing->component, current_path(listing));
}

static bool list_folder(struct listing *listing, cx_reach reach, cx_buffer *ids, cx_err *err)
{
    bool has_gap = false;

    if (reach == CX_REACH_WAY)
        narrow_folder(listing, ids);
    for (size_t at = 0; at < ids->size; at += sizeof(cx_piece_id)) {
        const cx_piece_id *id = (const cx_piece_id *)(ids->data + at);
        CX_AUTO(cx_free) char *miss = name_miss(listing, id);
        const size_t findings = miss != NULL ? listing->search->hits + listing->gaps : 0;
        cx_bytes piece;

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (miss != NULL && cx_map_get(listing->search->misses, miss) != NULL)
            continue;
        if (cx_pieces_get(listing->pieces, id, NULL, &piece, err)) {
            if (!list_lines(listing, id, piece, err))
                return false;
            if (miss != NULL && listing->search->hits + listing->gaps == findings)
                cx_map_put(listing->search->misses, miss, listing->search);
        } else if (!(has_gap = has_gap ? cx_fetch_is_damage(err) : note_gap(listing, err))) {
            return false;
        }
    }
    return true;
}

static bool list_top(struct listing *listing, const cx_manifest_component *component, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer ids = {0};
    const cx_reach reach = listing->scope != NULL ? CX_REACH_WAY : CX_REACH_INSIDE;

    listing->entries = 0;
    return read_lists(listing, cx_buffer_bytes(&component->lists), true, reach, &ids, err) &&
           list_folder(listing, reach, &ids, err);
}

static bool list_component(struct listing *listing, const cx_manifest_component *component,
                           cx_err *err)
{
    const cx_scope *scope = listing->lister->scope;

    listing->component = component->name;
    listing->scope = cx_scope_narrows(scope, component->name) ? scope : NULL;
    listing->mode = GUESSING;
    listing->has_guessed_right = false;
    if (listing->scope != NULL && cx_scope_is_path(scope) && !list_top(listing, component, err))
        return false;
    listing->mode = listing->has_guessed_right ? GUESSED : WALKING;
    return list_top(listing, component, err);
}

bool cx_packs_list(cx_repo *repo, const cx_manifest *manifest, const cx_age_identities *identities,
                   const cx_packs_lister *lister, cx_err *err)
{
    CX_AUTO(free_listing)
    struct listing listing = {.lister = lister, .catalog = cx_repo_catalog(repo)};
    cx_catalog *excerpt = NULL;

    if (repo->search != NULL && repo->search->skips_misses)
        listing.search = repo->search;
    if ((!lister->names_packs || lister->files != NULL) &&
        (repo->search != NULL || (lister->scope != NULL && lister->scope->glob != NULL)) &&
        cx_excerpt_pays(repo, manifest, 0)) {
        if (repo->catalog->listings == NULL)
            repo->catalog->listings = cx_catalog_open(repo);
        listing.catalog = excerpt = repo->catalog->listings;
    }
    if (!cx_pieces_open(repo, manifest, identities, excerpt, NULL, &listing.pieces, err))
        return false;
    for (size_t i = 0; i < manifest->component_count; i++)
        if (!list_component(&listing, &manifest->components[i], err))
            return false;
    return true;
}
