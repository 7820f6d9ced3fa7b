/* The content of a component. After many backups, the small files of a directory lie in many packs. So files are read in the
 * order of their packs, and each pack is fetched once. */
#include "repo/read/packs_read.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "base/interrupt.h"
#include "base/map.h"
#include "repo/read/excerpt.h"
#include "repo/read/held_packs.h"
#include "repo/read/pieces.h"

enum { HEAD_BLOCK = 1024 * 1024 };

struct step {
    uint32_t rank, entry;
};

struct reading {
    const cx_content_spec *spec;
    const char *component;
    cx_catalog *catalog; /* the excerpt, or the repository's */
    cx_catalog *excerpt; /* NULL: none */
    cx_pieces *pieces;
    cx_buffer files, hard_links; /* of struct step; of numbers in the index */
    cx_held_packs *packs;        /* of the pieces of the files */
    cx_map *lost;                /* files, by path */
    cx_map *known;               /* all files; only where there are gaps */
    EVP_MD *sha256;
    EVP_MD_CTX *digest;
    cx_buffer trail; /* of the file under way */
};

struct attempt {     /* to read a file */
    bool is_planned; /* the threads fetch its packs */
    bool has_passed_data, is_wrong;
    int64_t left;   /* bytes */
    cx_bytes piece; /* that was read last, */
    int64_t hole;   /* or the size of that hole */
    cx_err damage;  /* code 0: none */
};

static void free_reading(struct reading *reading)
{
    cx_pieces_close(&reading->pieces);
    cx_held_packs_close(&reading->packs);
    cx_catalog_close(&reading->excerpt);
    cx_buffer_free(&reading->files);
    cx_buffer_free(&reading->hard_links);
    cx_buffer_free(&reading->trail);
    cx_map_close(&reading->lost);
    cx_map_close(&reading->known);
    EVP_MD_CTX_free(reading->digest);
    EVP_MD_free(reading->sha256);
}

static bool is_wanted(const struct reading *reading, const cx_content_entry *entry)
{
    return strcmp(entry->component, reading->component) == 0 &&
           (reading->spec->filter == NULL ||
            reading->spec->filter(entry, reading->spec->filter_arg));
}

static bool report_lost(const struct reading *reading, const char *path, cx_err *reason)
{
    const cx_content_spec *spec = reading->spec;

    if (spec->lost == NULL) {
        reason->code = CX_CORRUPT;
        return cx_wrap(reason, "component %s, /%s", reading->component, path);
    }
    spec->lost(spec->lost_arg, reading->component, path, reason);
    return true;
}

/* ---- the order */

static int compare_steps(const void *a, const void *b)
{
    const struct step *left = a, *right = b;

    if (left->rank != right->rank)
        return left->rank < right->rank ? -1 : 1;
    return left->entry < right->entry ? -1 : left->entry > right->entry;
}

static uint32_t find_pack(const struct reading *reading, const cx_piece_id *id)
{
    const cx_piece *place = cx_pieces_find(reading->pieces, id);

    return place == NULL ? 0 : place->pack;
}

/* How many pieces of a file this host has already. */
static size_t count_head(const struct reading *reading, const cx_content_entry *file)
{
    const cx_content_head *head = reading->spec->head;

    return head != NULL && head->file == file && head->piece_count < file->piece_count &&
                   !file->listed->has_holes && !file->is_narrowed
               ? head->piece_count
               : 0;
}

static bool plan_fetches(struct reading *reading, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer row = {0};
    struct step *steps = (void *)reading->files.data;
    const size_t count = reading->files.size / sizeof *steps;

    if (count > 1)
        qsort(steps, count, sizeof *steps, compare_steps);
    for (size_t i = 0; i < count; i++) {
        const cx_content_entry *file = &reading->spec->index->entries[steps[i].entry];

        for (size_t j = count_head(reading, file); j < file->piece_count; j++)
            cx_numbers_add(&row, find_pack(reading, &file->pieces[j]));
    }
    return cx_held_packs_open(&(cx_fetch_spec){reading->catalog, reading->spec->identities, false},
                              &row, &reading->packs, err);
}

/* The files of a pack come when the first of them is due. Returns the entries without content, which come before all. */
static void plan_entries(struct reading *reading, cx_buffer *first)
{
    const cx_content_index *index = reading->spec->index;
    CX_AUTO(cx_free) uint32_t *ranks = cx_alloc(reading->catalog->object_end, sizeof *ranks);

    for (uint32_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        uint32_t pack;

        if (reading->known != NULL && entry->kind == CX_ENTRY_FILE)
            cx_map_put(reading->known, entry->path, reading);
        if (!is_wanted(reading, entry))
            continue;
        if (entry->piece_count == 0) {
            cx_numbers_add(entry->kind == CX_ENTRY_HARD_LINK ? &reading->hard_links : first, i);
            continue;
        }
        pack = entry->piece_count == 1 ? find_pack(reading, entry->pieces) : 0;
        if (pack == 0 || ranks[pack] == 0)
            ranks[pack] = (uint32_t)((i + index->count - reading->spec->first) % index->count) + 1;
        cx_buffer_add(&reading->files, &(struct step){ranks[pack], i}, sizeof(struct step));
    }
}

/* ---- entries */

/* Offers the pack of the next piece. */
static bool pass_piece(struct reading *reading, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;
    const cx_fetched *pack;
    int64_t read_bytes;

    if (cx_pieces_is_down(reading->pieces))
        cx_held_packs_stop(reading->packs);
    cx_pieces_offer(reading->pieces, NULL);
    if (!cx_held_packs_next(reading->packs, &pack, &read_bytes, err))
        return false;
    if (spec->passed != NULL && read_bytes > 0)
        spec->passed(spec->passed_arg, read_bytes);
    cx_pieces_offer(reading->pieces, pack);
    return true;
}

static void compare_digest(struct reading *reading, const cx_content_entry *file,
                           struct attempt *attempt)
{
    uint8_t digest[sizeof file->sha256];

    if (file->is_narrowed) {
        if (cx_pieces_has_doubt(&reading->trail))
            cx_fail(&attempt->damage, CX_CORRUPT, "an earlier reading has found it wrong");
        return;
    }
    attempt->is_wrong = EVP_DigestFinal_ex(reading->digest, digest, NULL) != 1 ||
                        memcmp(digest, file->sha256, sizeof digest) != 0;
    if (attempt->is_wrong)
        cx_fail(&attempt->damage, CX_CORRUPT,
                "its content does not have the SHA-256 of its listing");
}

static bool read_piece(struct reading *reading, const cx_content_entry *file, const cx_piece_id *id,
                       struct attempt *attempt, cx_err *err)
{
    attempt->hole = file->listed->has_holes ? cx_hole_size(id) : 0;
    attempt->piece = (cx_bytes){id->bytes, sizeof id->bytes};
    if (attempt->hole == 0 &&
        !cx_pieces_get(reading->pieces, id, &reading->trail, &attempt->piece, err)) {
        attempt->damage = *err;
        return cx_fetch_is_damage(err);
    }
    EVP_DigestUpdate(reading->digest, attempt->piece.data, attempt->piece.size);
    attempt->left -= attempt->hole > 0 ? attempt->hole : (int64_t)attempt->piece.size;
    return true;
}

static bool feed_sink(const cx_content_sink *sink, struct attempt *attempt, cx_err *err)
{
    if (sink == NULL || attempt->damage.code != 0)
        return true;
    attempt->has_passed_data = true;
    if (attempt->hole > 0)
        return sink->hole == NULL || sink->hole(sink->arg, attempt->hole, err);
    return sink->data(sink->arg, attempt->piece, err);
}

/* A head that is too short leaves the file too short, which counts as wrong. */
static bool read_head(struct reading *reading, struct attempt *attempt, cx_err *err)
{
    const cx_content_head *head = reading->spec->head;
    CX_AUTO(cx_free) uint8_t *block = cx_alloc(HEAD_BLOCK, 1);

    attempt->hole = 0;
    for (int64_t at = 0; at < head->size; at += HEAD_BLOCK) {
        const ssize_t size =
            pread(head->fd, block,
                  head->size - at < HEAD_BLOCK ? (size_t)(head->size - at) : HEAD_BLOCK, at);

        if (size <= 0)
            break;
        (void)fallocate(head->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, size);
        attempt->piece = (cx_bytes){block, (size_t)size};
        attempt->left -= size;
        EVP_DigestUpdate(reading->digest, block, (size_t)size);
        if (!feed_sink(reading->spec->sink, attempt, err))
            return false;
    }
    return true;
}

/* The sink gets the last piece only after the comparison, so it never sees a byte of a wrong small file. */
static bool read_content(struct reading *reading, const cx_content_entry *file,
                         struct attempt *attempt, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;
    const cx_content_sink *sink = spec->sink;
    const size_t first = attempt->is_planned ? count_head(reading, file) : 0;

    attempt->damage.code = 0;
    attempt->has_passed_data = attempt->is_wrong = false;
    attempt->left = file->size;
    cx_buffer_clear(&reading->trail);
    EVP_DigestInit_ex(reading->digest, reading->sha256, NULL);
    if (first > 0 && !read_head(reading, attempt, err))
        return false;
    for (size_t i = first; i < file->piece_count; i++) {
        if (attempt->is_planned && !pass_piece(reading, err))
            return false;
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (attempt->damage.code != 0 || attempt->left < 0)
            continue;
        if (!read_piece(reading, file, &file->pieces[i], attempt, err) ||
            (attempt->left > 0 && !feed_sink(sink, attempt, err)))
            return false;
        if (spec->reached != NULL && attempt->left > 0 && attempt->damage.code == 0)
            spec->reached(spec->reached_arg,
                          &(cx_content_head){file, i + 1, file->size - attempt->left, -1});
    }
    if (attempt->damage.code == 0 && attempt->left != 0) {
        cx_fail(&attempt->damage, CX_CORRUPT,
                "its list of pieces is lost, or does not fit its size");
        /* A file with many pieces has lists, and the loss of one is noted by itself. */
        attempt->is_wrong = attempt->left < 0 || file->size <= CX_PACK_MAX;
    } else if (attempt->damage.code == 0) {
        compare_digest(reading, file, attempt);
    }
    return file->piece_count == 0 || feed_sink(sink, attempt, err);
}

/* Reads a wrong file again while other places have its pieces, if the sink can start over. */
static bool read_file(struct reading *reading, const cx_content_entry *file,
                      struct attempt *attempt, cx_err *err)
{
    const cx_content_sink *sink = reading->spec->sink;

    for (attempt->is_planned = true; read_content(reading, file, attempt, err);
         attempt->is_planned = false) {
        /* A head is doubted before the storage is. */
        const bool had_head = attempt->is_planned && count_head(reading, file) > 0;

        if (attempt->damage.code == 0) {
            cx_pieces_confirm(&reading->trail);
            return true;
        }
        if (!had_head && (!attempt->is_wrong ||
                          !cx_pieces_doubt(reading->pieces, &reading->trail, &file->listing) ||
                          (attempt->has_passed_data && sink->abandon == NULL)))
            return true;
        if (attempt->has_passed_data &&
            !(sink->abandon(sink->arg, err) && sink->begin(sink->arg, file->listed, err)))
            return false;
    }
    return false;
}

static bool read_entry(struct reading *reading, uint32_t number, cx_err *err)
{
    const cx_content_entry *entry = &reading->spec->index->entries[number];
    const cx_content_sink *sink = reading->spec->sink;
    struct attempt attempt;

    attempt.damage.code = 0;
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (entry->target != NULL &&
        (cx_map_get(reading->lost, entry->target) != NULL ||
         (reading->known != NULL && cx_map_get(reading->known, entry->target) == NULL))) {
        cx_fail(err, CX_CORRUPT, "it is another name of %s, which is lost", entry->target);
        return report_lost(reading, entry->path, err);
    }
    if ((sink != NULL && !sink->begin(sink->arg, entry->listed, err)) ||
        (entry->kind == CX_ENTRY_FILE && !read_file(reading, entry, &attempt, err)))
        return false;
    if (attempt.damage.code == 0)
        return sink == NULL || sink->end(sink->arg, err);
    cx_map_put(reading->lost, entry->path, reading);
    if (reading->spec->lost != NULL && sink != NULL && !sink->abandon(sink->arg, err))
        return false;
    *err = attempt.damage;
    return report_lost(reading, entry->path, err);
}

static bool read_entries(struct reading *reading, const cx_buffer *numbers, cx_err *err)
{
    for (size_t i = 0; i < cx_numbers_count(numbers); i++)
        if (!read_entry(reading, cx_numbers_items(numbers)[i], err))
            return false;
    return true;
}

/* With a filter, the caller knows best which gaps matter. */
static bool report_gaps(struct reading *reading, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;

    for (size_t i = 0; i < spec->index->gap_count; i++) {
        const cx_content_gap *gap = &spec->index->gaps[i];

        if (strcmp(gap->component, reading->component) != 0)
            continue;
        if (reading->known == NULL)
            reading->known = cx_map_open();
        *err = gap->reason;
        if (spec->filter == NULL && !report_lost(reading, gap->path, err))
            return false;
    }
    return true;
}

static bool open_pieces(struct reading *reading, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;
    CX_AUTO(cx_buffer_free) cx_buffer ids = {0};

    for (size_t i = 0; spec->filter != NULL && i < spec->index->count; i++) {
        const cx_content_entry *entry = &spec->index->entries[i];

        if (entry->piece_count > 0 && is_wanted(reading, entry))
            cx_buffer_add(&ids, entry->pieces, entry->piece_count * sizeof *entry->pieces);
    }
    cx_catalog_close(&reading->catalog->listings); /* its memory is needed for packs */
    if (spec->filter != NULL &&
        cx_excerpt_pays(spec->repo, spec->manifest, ids.size / sizeof(cx_piece_id)))
        reading->catalog = reading->excerpt = cx_catalog_open(spec->repo);
    return cx_pieces_open(spec->repo, spec->manifest, spec->identities, reading->excerpt, &ids,
                          &reading->pieces, err);
}

bool cx_packs_read(const cx_content_spec *spec, const cx_manifest_component *component, cx_err *err)
{
    CX_AUTO(free_reading)
    struct reading reading = {.spec = spec,
                              .component = component->name,
                              .catalog = cx_repo_catalog(spec->repo),
                              .lost = cx_map_open()};
    CX_AUTO(cx_buffer_free) cx_buffer first = {0};

    reading.sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
    reading.digest = EVP_MD_CTX_new();
    if (!open_pieces(&reading, err) || !report_gaps(&reading, err))
        return false;
    plan_entries(&reading, &first);
    if (!plan_fetches(&reading, err) || !read_entries(&reading, &first, err))
        return false;
    for (size_t at = 0; at < reading.files.size; at += sizeof(struct step))
        if (!read_entry(&reading, ((const struct step *)(reading.files.data + at))->entry, err))
            return false;
    return read_entries(&reading, &reading.hard_links, err);
}
