#include "repo/catalog.h"

#include <string.h>

#include "base/text.h"
#include "repo/doubts.h"
#include "repo/fetch.h"
#include "repo/format/line.h"

static const char spare_note[] = ".spare";

cx_catalog *cx_catalog_open(cx_repo *repo)
{
    cx_catalog *catalog = cx_alloc(1, sizeof *catalog);

    *catalog = (cx_catalog){.repo = repo, .object_end = 1, .piece_end = 1};
    cx_random(&catalog->salt, sizeof catalog->salt);
    return catalog;
}

cx_catalog *cx_repo_catalog(cx_repo *repo)
{
    if (repo->catalog == NULL)
        repo->catalog = cx_catalog_open(repo);
    return repo->catalog;
}

void cx_catalog_close(cx_catalog **owner)
{
    cx_catalog *catalog = CX_TAKE(*owner);

    if (catalog == NULL)
        return;
    cx_catalog_close(&catalog->listings);
    for (size_t at = 0; at < catalog->kept.size; at += sizeof(cx_fetched *))
        cx_fetched_free((cx_fetched **)(catalog->kept.data + at));
    cx_buffer_free(&catalog->kept);
    cx_doubts_free(catalog);
    cx_free(&catalog->objects);
    cx_free(&catalog->pieces);
    cx_free(&catalog->by_name.items);
    cx_free(&catalog->by_id.items);
    cx_free(&catalog->cache);
    cx_free(&catalog);
}

/* ---- the two tables */

/* Names and ids come from outside, so their places depend on a random number. */
static size_t find_first_slot(const cx_catalog *catalog, const cx_slots *slots, uint32_t number,
                              const uint8_t *key)
{
    const bool is_name = slots == &catalog->by_name;
    uint64_t hash = catalog->salt;

    if (key == NULL)
        key = is_name ? catalog->objects[number].name : catalog->pieces[number].id.bytes;
    for (size_t at = 0; at < (is_name ? CX_PACK_NAME_SIZE : sizeof(cx_piece_id)); at += 8) {
        uint64_t word;

        memcpy(&word, key + at, sizeof word);
        hash = (hash ^ word) * (catalog->salt | 1);
        hash ^= hash >> 29;
    }
    return (size_t)hash;
}

static void fill_slot(const cx_catalog *catalog, cx_slots *slots, uint32_t number)
{
    size_t at = find_first_slot(catalog, slots, number, NULL);

    while (slots->items[at & (slots->size - 1)] != 0)
        at++;
    slots->items[at & (slots->size - 1)] = number;
}

static void add_slot(const cx_catalog *catalog, cx_slots *slots, uint32_t number)
{
    if (++slots->count > slots->size / 8 * 5) {
        CX_AUTO(cx_free) uint32_t *old = slots->items;
        const size_t old_size = slots->size;

        slots->size = old_size == 0 ? 1024 : 2 * old_size;
        slots->items = cx_alloc(slots->size, sizeof *slots->items);
        for (size_t i = 0; i < old_size; i++)
            if (old[i] != 0)
                fill_slot(catalog, slots, old[i]);
    }
    fill_slot(catalog, slots, number);
}

/* The number in the next slot that may have the key; 0: there is none. */
static uint32_t read_slot(const cx_catalog *catalog, const cx_slots *slots, const uint8_t *key,
                          size_t *cursor)
{
    if (slots->size == 0)
        return 0;
    return slots
        ->items[(find_first_slot(catalog, slots, 0, key) + (*cursor)++) & (slots->size - 1)];
}

/* Makes room for the item number `end`: twice as much at each power of two. */
static void *grow_array(void *items, uint32_t end, size_t size)
{
    return (end & (end - 1)) == 0 ? cx_realloc(items, 2 * (size_t)end, size) : items;
}

uint32_t cx_catalog_find(const cx_catalog *catalog, const uint8_t name[CX_PACK_NAME_SIZE])
{
    size_t cursor = 0;
    uint32_t number;

    do
        number = read_slot(catalog, &catalog->by_name, name, &cursor);
    while (number != 0 && memcmp(catalog->objects[number].name, name, CX_PACK_NAME_SIZE) != 0);
    return number;
}

uint32_t cx_catalog_add_unnamed(cx_catalog *catalog)
{
    catalog->objects = grow_array(catalog->objects, catalog->object_end, sizeof *catalog->objects);
    catalog->objects[0] = catalog->objects[catalog->object_end] = (cx_packed){0};
    return catalog->object_end++;
}

void cx_catalog_set_name(cx_catalog *catalog, uint32_t number,
                         const uint8_t name[CX_PACK_NAME_SIZE])
{
    memcpy(catalog->objects[number].name, name, CX_PACK_NAME_SIZE);
    add_slot(catalog, &catalog->by_name, number);
}

uint32_t cx_catalog_add(cx_catalog *catalog, const uint8_t name[CX_PACK_NAME_SIZE])
{
    uint32_t number = cx_catalog_find(catalog, name);

    if (number == 0)
        cx_catalog_set_name(catalog, number = cx_catalog_add_unnamed(catalog), name);
    return number;
}

cx_piece *cx_catalog_add_piece(cx_catalog *catalog, const cx_piece_id *id, uint32_t pack)
{
    catalog->pieces = grow_array(catalog->pieces, catalog->piece_end, sizeof *catalog->pieces);
    catalog->pieces[catalog->piece_end] =
        (cx_piece){.id = *id,
                   .pack = pack,
                   .line = pack,
                   .number = (uint16_t)catalog->objects[pack].piece_count++};
    add_slot(catalog, &catalog->by_id, catalog->piece_end);
    return &catalog->pieces[catalog->piece_end++];
}

uint32_t cx_catalog_index_of(const cx_catalog *catalog, const cx_piece *place)
{
    return catalog->objects[place->line].index;
}

cx_piece *cx_catalog_next_place(const cx_catalog *catalog, const cx_piece_id *id, size_t *cursor)
{
    for (uint32_t number; (number = read_slot(catalog, &catalog->by_id, id->bytes, cursor)) != 0;)
        if (memcmp(&catalog->pieces[number].id, id, sizeof *id) == 0)
            return &catalog->pieces[number];
    return NULL;
}

/* ---- objects in the storage */

size_t cx_packed_copies(const cx_packed *object)
{
    return object->is_index || object->has_spare ? 2 : 1;
}

char *cx_packed_key(const cx_repo *repo, const cx_packed *object, size_t copy)
{
    CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){object->name, sizeof object->name});

    if (object->is_index)
        return cx_repo_key(repo, "v2/%s/%s.ndjson.zst", copy == 0 ? "index" : "spare", hex);
    return copy == 0 ? cx_repo_key(repo, "v2/packs/%.2s/%s.zst.age", hex, hex)
                     : cx_repo_key(repo, "v2/spare/%s.zst.age", hex);
}

static char *make_note_key(const cx_catalog *catalog, uint32_t number, size_t copy)
{
    CX_AUTO(cx_free)
    char *hex = cx_hex((cx_bytes){catalog->objects[number].name, CX_PACK_NAME_SIZE});

    return cx_repo_key(catalog->repo, "v2/damaged/%s%s", hex, copy == 0 ? "" : spare_note);
}

bool cx_catalog_has_copy(const cx_catalog *catalog, uint32_t number, size_t copy)
{
    const cx_packed *object = &catalog->objects[number];
    const cx_copy *stored = &object->copies[copy];

    return !stored->is_bad &&
           (!catalog->is_listed ||
            (stored->arrived_ms != 0 &&
             (object->stored_bytes == 0 || stored->listed_bytes == object->stored_bytes)));
}

size_t cx_catalog_count_good(const cx_catalog *catalog, uint32_t number)
{
    size_t count = 0;

    for (size_t i = 0; i < cx_packed_copies(&catalog->objects[number]); i++)
        count += cx_catalog_has_copy(catalog, number, i);
    return count;
}

bool cx_catalog_fail(const cx_catalog *catalog, uint32_t number, cx_err *err)
{
    const cx_packed *object = &catalog->objects[number];
    const size_t copy = cx_packed_copies(object) > 1 && cx_catalog_has_copy(catalog, number, 0);
    CX_AUTO(cx_free) char *key = cx_packed_key(catalog->repo, object, copy);

    if (!object->is_index && cx_catalog_has_copy(catalog, number, copy))
        return cx_fail(err, CX_CORRUPT, "%s: a file that was read from it had a wrong SHA-256",
                       key);
    if (catalog->is_listed && object->copies[copy].arrived_ms == 0)
        return cx_fail(err, CX_CORRUPT, "%s is missing", key);
    return cx_fail(err, CX_CORRUPT, "%s: its content has changed since it was stored", key);
}

struct listing {
    cx_catalog *catalog;
    size_t prefix_size;
    struct note {
        uint32_t number;
        bool is_spare;
        int64_t arrived_ms;
    } * notes;
    uint32_t note_count;
};

static void free_listing(struct listing *listing)
{
    cx_free(&listing->notes);
}

/* Objects with other keys than ours are ignored. */
static bool add_listed(const cx_object *listed, void *arg, cx_err *err)
{
    struct listing *listing = arg;
    cx_catalog *catalog = listing->catalog;
    cx_scan scan = {.at = listed->key + listing->prefix_size};
    const bool is_note = cx_scan_if(&scan, "damaged/"), is_spare = cx_scan_if(&scan, "spare/");
    cx_packed found = {0}, *object;

    (void)err;
    scan.at = strrchr(listed->key, '/') + 1;
    for (size_t i = 0; i < sizeof found.name; i++)
        found.name[i] = cx_scan_byte(&scan);
    if (scan.failed || (is_note && cx_doubts_take_key(catalog, listed->key)))
        return true;
    if (is_note) {
        listing->notes =
            grow_array(listing->notes, listing->note_count + 1, sizeof *listing->notes);
        listing->notes[listing->note_count++] =
            (struct note){cx_catalog_add(catalog, found.name), strcmp(scan.at, spare_note) == 0,
                          listed->arrived_ms};
        return true;
    }
    found.is_index = scan.at[0] == '.' && scan.at[1] == 'n';

    CX_AUTO(cx_free) char *key = cx_packed_key(catalog->repo, &found, is_spare);

    if (strcmp(key, listed->key) != 0)
        return true;

    const uint32_t number = cx_catalog_add(catalog, found.name);

    object = &catalog->objects[number];
    if (object->is_index != found.is_index &&
        (object->stored_bytes != 0 || object->copies[!is_spare].arrived_ms != 0))
        return true;
    object->is_index = found.is_index;
    object->has_spare |= is_spare;
    object->copies[is_spare].arrived_ms = listed->arrived_ms != 0 ? listed->arrived_ms : 1;
    object->copies[is_spare].listed_bytes =
        listed->size < UINT32_MAX ? (uint32_t)listed->size : UINT32_MAX;
    return true;
}

/* Reads an object that seems to have been stored again after its note: a wrong clock, or a copy of the storage, looks the same. */
static bool is_still_damaged(const cx_catalog *catalog, const cx_packed *object, size_t copy)
{
    CX_AUTO(cx_free) char *key = cx_packed_key(catalog->repo, object, copy);
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    uint8_t digest[CX_PACK_NAME_SIZE];
    cx_err ignored;

    if (!cx_dest_get(catalog->repo->dest, key, CX_PACK_STORED_MAX, &stored, &ignored))
        return true;
    cx_sha256(cx_buffer_bytes(&stored), digest);
    return memcmp(digest, object->name, sizeof digest) != 0;
}

bool cx_catalog_list(cx_catalog *catalog, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(catalog->repo, "v2/");
    CX_AUTO(free_listing) struct listing listing = {catalog, strlen(prefix), NULL, 0};

    for (uint32_t i = 1; i < catalog->object_end; i++)
        for (size_t j = 0; j < 2; j++)
            catalog->objects[i].copies[j] =
                (cx_copy){.is_bad = catalog->objects[i].copies[j].is_bad};
    catalog->is_listed = catalog->has_all_signed = false;
    if (!cx_dest_list(catalog->repo->dest, prefix, add_listed, &listing, err))
        return false;
    catalog->is_listed = true;
    for (uint32_t i = 0; i < listing.note_count; i++) {
        cx_packed *object = &catalog->objects[listing.notes[i].number];
        cx_copy *copy = &object->copies[listing.notes[i].is_spare];

        copy->note = listing.notes[i].arrived_ms >= copy->arrived_ms ||
                             is_still_damaged(catalog, object, listing.notes[i].is_spare)
                         ? CX_NOTE_VALID
                         : CX_NOTE_STALE;
        copy->is_bad |= copy->note == CX_NOTE_VALID && !object->is_checked;
    }
    return true;
}

static bool remove_note(cx_catalog *catalog, uint32_t number, size_t copy, cx_err *err)
{
    CX_AUTO(cx_free) char *key = NULL;

    if (catalog->objects[number].copies[copy].note == CX_NOTE_NONE)
        return true;
    catalog->objects[number].copies[copy].note = CX_NOTE_NONE;
    key = make_note_key(catalog, number, copy);
    return cx_dest_remove(catalog->repo->dest, key, err);
}

bool cx_catalog_remove_notes(cx_catalog *catalog, uint32_t number, cx_err *err)
{
    return remove_note(catalog, number, 0, err) && remove_note(catalog, number, 1, err) &&
           cx_doubts_remove(catalog, number, err);
}

void cx_catalog_write_notes(cx_catalog *catalog, bool clears)
{
    bool can_put = true;
    cx_err ignored;

    cx_doubts_write(catalog, clears);
    for (uint32_t i = 1; i < catalog->object_end; i++)
        for (size_t j = 0; j < cx_packed_copies(&catalog->objects[i]); j++) {
            cx_copy *copy = &catalog->objects[i].copies[j];
            CX_AUTO(cx_free) char *key = NULL;

            if (clears && catalog->objects[i].is_checked && !copy->is_bad)
                clears = remove_note(catalog, i, j, &ignored);
            if (!can_put || !copy->is_bad || copy->note == CX_NOTE_VALID)
                continue;
            key = make_note_key(catalog, i, j);
            can_put =
                cx_dest_put(catalog->repo->dest, key, cx_bytes_of(""), CX_PUT_REPLACE, &ignored);
            copy->note = can_put ? CX_NOTE_VALID : copy->note;
        }
}

struct upload {
    const cx_repo *repo;
    const cx_packed *object;
    size_t copy;
    cx_bytes stored;
    bool *is_stored;
};

static bool put_copy(void *arg, cx_err *err)
{
    const struct upload *upload = arg;
    CX_AUTO(cx_free) char *key = cx_packed_key(upload->repo, upload->object, upload->copy);

    *upload->is_stored = cx_dest_put(upload->repo->dest, key, upload->stored, CX_PUT_LATER, err);
    return *upload->is_stored;
}

bool cx_packed_put(const cx_repo *repo, const cx_packed *object, cx_bytes stored, bool is_stored[2],
                   cx_err *err)
{
    struct upload uploads[2];
    cx_dest_errand errands[2];
    size_t count = 0;

    for (size_t i = 0; i < cx_packed_copies(object); i++)
        if (!is_stored[i]) {
            uploads[i] = (struct upload){repo, object, i, stored, &is_stored[i]};
            errands[count++] = (cx_dest_errand){put_copy, &uploads[i]};
        }
    return cx_dest_run_errands(repo->dest, errands, count, err);
}

bool cx_catalog_put(cx_catalog *catalog, uint32_t number, cx_bytes stored, int64_t *stored_bytes,
                    cx_err *err)
{
    cx_packed *object = &catalog->objects[number];
    bool was_stored[2], is_stored[2];

    object->stored_bytes = (uint32_t)stored.size;
    for (size_t i = 0; i < 2; i++)
        was_stored[i] = is_stored[i] =
            catalog->is_listed && cx_catalog_has_copy(catalog, number, i);

    const bool is_done = cx_packed_put(catalog->repo, object, stored, is_stored, err);

    for (size_t i = 0; i < 2; i++)
        if (is_stored[i] && !was_stored[i]) {
            object->copies[i] =
                (cx_copy){INT64_MAX, object->stored_bytes, object->copies[i].note, false};
            *stored_bytes += (int64_t)stored.size;
        }
    return is_done;
}
