#include "repo/read/pieces.h"

#include <string.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "repo/doubts.h"
#include "repo/read/excerpt.h"

/* Packs that were fetched for one piece are kept for the next ones. Listings of many hourly backups lie in many small packs. */
enum { KEPT_MAX = 1024, KEPT_BYTES_MAX = 64 * 1024 * 1024, TRIMMED_BYTES = 1536 * 1024 };

struct source {
    cx_catalog *catalog;
    bool is_excerpt;
    bool lacks_named; /* the indexes of the manifest are still to be loaded */
    cx_err failure;   /* why it is not asked any more; code 0: it is */
};

struct kept {
    const struct source *source;
    cx_fetched *fetched;
};

struct step { /* of a trail */
    const cx_catalog *catalog;
    uint32_t piece;
};

struct search {
    const cx_piece_id *id;
    bool takes_doubted;
    cx_buffer *trail;
    cx_bytes *piece;
    cx_err *damage; /* gets the first reason why a place does not have the piece */
};

struct cx_pieces {
    const cx_manifest *manifest;
    const cx_age_identities *identities;
    struct source *sources; /* an excerpt if there is one, the repository itself, the others */
    struct source *own;     /* the repository itself */
    size_t source_count;
    const cx_fetched *offered;
    struct kept kept[KEPT_MAX]; /* the one that was used last comes last */
    size_t kept_count, kept_bytes;
};

static bool is_searching(const cx_pieces *pieces)
{
    return pieces->own->catalog->repo->search != NULL;
}

/* Between the backups of a search, the catalog has the packs. */
static void take_packs_back(cx_pieces *pieces)
{
    cx_buffer *kept = &pieces->sources[0].catalog->kept;

    for (size_t at = 0; at < kept->size; at += sizeof(cx_fetched *)) {
        cx_fetched *fetched = *(cx_fetched **)(kept->data + at);

        pieces->kept[pieces->kept_count++] = (struct kept){pieces->sources, fetched};
        pieces->kept_bytes += fetched->pack.content.size;
    }
    cx_buffer_clear(kept);
}

bool cx_pieces_open(cx_repo *repo, const cx_manifest *manifest, const cx_age_identities *identities,
                    cx_catalog *excerpt, cx_buffer *ids, cx_pieces **pieces, cx_err *err)
{
    cx_pieces *opened = *pieces = cx_alloc(1, sizeof *opened);

    opened->manifest = manifest;
    opened->identities = identities;
    opened->sources = cx_alloc(2 + repo->other_count, sizeof *opened->sources);
    if (excerpt != NULL)
        opened->sources[opened->source_count++] =
            (struct source){.catalog = excerpt, .is_excerpt = true};
    opened->own = &opened->sources[opened->source_count];
    opened->own->lacks_named = excerpt != NULL;
    for (size_t i = 0; i <= repo->other_count; i++)
        opened->sources[opened->source_count++].catalog =
            cx_repo_catalog(i == 0 ? repo : repo->others[i - 1]);
    take_packs_back(opened);
    if (excerpt != NULL ? cx_excerpt_load(excerpt, manifest, ids, err)
                        : cx_catalog_mark_uses(repo->catalog, manifest, err)) {
        cx_doubts_list(repo);
        return true;
    }
    opened->sources[0].failure = *err;
    return repo->other_count > 0 && err->code != CX_INTERRUPTED;
}

void cx_pieces_close(cx_pieces **owner)
{
    cx_pieces *pieces = CX_TAKE(*owner);

    if (pieces == NULL)
        return;
    for (size_t i = 0; i < pieces->source_count; i++)
        if (pieces->sources[i].failure.code == 0)
            cx_catalog_write_notes(pieces->sources[i].catalog, false);
    for (struct kept *kept = pieces->kept; kept < pieces->kept + pieces->kept_count; kept++)
        if (is_searching(pieces) && kept->source == pieces->sources && kept->fetched->is_read)
            cx_buffer_add(&pieces->sources[0].catalog->kept, &kept->fetched, sizeof(cx_fetched *));
        else
            cx_fetched_free(&kept->fetched);
    cx_free(&pieces->sources);
    cx_free(&pieces);
}

bool cx_pieces_is_down(const cx_pieces *pieces)
{
    return pieces->sources[0].failure.code != 0;
}

/* A note may be wrong or forged, so only what this process has read counts. */
static bool is_worth_reading(const cx_catalog *catalog, uint32_t pack)
{
    return !catalog->objects[pack].is_checked || cx_catalog_count_good(catalog, pack) > 0;
}

static int rank_place(const cx_catalog *catalog, const cx_piece *place)
{
    return cx_doubts_has(catalog, place) ? -1 : place->uses;
}

const cx_piece *cx_pieces_find(const cx_pieces *pieces, const cx_piece_id *id)
{
    const cx_catalog *catalog = pieces->sources[0].catalog;
    const cx_piece *found = NULL;
    size_t cursor = 0;

    for (const cx_piece *place; (place = cx_catalog_next_place(catalog, id, &cursor)) != NULL;)
        if (is_worth_reading(catalog, place->pack) &&
            (found == NULL || rank_place(catalog, place) > rank_place(catalog, found)))
            found = place;
    return found;
}

void cx_pieces_offer(cx_pieces *pieces, const cx_fetched *fetched)
{
    pieces->offered = fetched;
    if (fetched != NULL && !fetched->is_read && !cx_fetch_is_damage(&fetched->error))
        pieces->sources[0].failure = fetched->error;
}

static struct kept take_kept(cx_pieces *pieces, size_t at)
{
    const struct kept kept = pieces->kept[at];

    memmove(&pieces->kept[at], &pieces->kept[at + 1], (--pieces->kept_count - at) * sizeof kept);
    pieces->kept_bytes -= kept.fetched->pack.content.size;
    return kept;
}

static void drop_oldest(cx_pieces *pieces, size_t bytes_max)
{
    while (pieces->kept_count == KEPT_MAX ||
           (pieces->kept_count > 1 && pieces->kept_bytes > bytes_max)) {
        struct kept oldest = take_kept(pieces, 0);

        cx_fetched_free(&oldest.fetched);
    }
}

void cx_pieces_trim(cx_pieces *pieces)
{
    if (!is_searching(pieces))
        drop_oldest(pieces, TRIMMED_BYTES);
}

/* A pack that is at hand, or with may_fetch any; it may be one that could not be read. NULL: neither. */
static const cx_fetched *find_pack(cx_pieces *pieces, const struct source *source, uint32_t number,
                                   bool may_fetch)
{
    struct kept found = {source, NULL};

    if (source == pieces->sources && pieces->offered != NULL && pieces->offered->number == number)
        return pieces->offered;
    for (size_t i = pieces->kept_count; i-- > 0 && found.fetched == NULL;)
        if (pieces->kept[i].source == source && pieces->kept[i].fetched->number == number)
            found = take_kept(pieces, i);
    if (found.fetched == NULL && !may_fetch)
        return NULL;
    if (found.fetched == NULL)
        found.fetched =
            cx_fetch(&(cx_fetch_spec){source->catalog, pieces->identities, false}, number);
    drop_oldest(pieces, KEPT_BYTES_MAX);
    pieces->kept[pieces->kept_count++] = found;
    pieces->kept_bytes += found.fetched->pack.content.size;
    return found.fetched;
}

static bool try_places(cx_pieces *pieces, struct source *source, const struct search *search,
                       bool may_fetch)
{
    const cx_catalog *catalog = source->catalog;
    cx_err *damage = search->damage;
    size_t cursor = 0;

    for (const cx_piece *place;
         (place = cx_catalog_next_place(catalog, search->id, &cursor)) != NULL;) {
        if (!search->takes_doubted && cx_doubts_has(catalog, place))
            continue;

        const cx_fetched *fetched = find_pack(pieces, source, place->pack,
                                              may_fetch && source->failure.code == 0 &&
                                                  is_worth_reading(source->catalog, place->pack));

        if (fetched != NULL && fetched->is_read) {
            const struct step step = {catalog, (uint32_t)(place - catalog->pieces)};

            *search->piece = cx_pack_piece(&fetched->pack, place->number);
            if (search->trail != NULL)
                cx_buffer_add(search->trail, &step, sizeof step);
            return true;
        }
        if (fetched != NULL && !cx_fetch_is_damage(&fetched->error))
            source->failure = fetched->error;
        else if (fetched != NULL && damage->code == 0)
            *damage = fetched->error;
        else if (may_fetch && damage->code == 0 && source->failure.code == 0)
            cx_catalog_fail(source->catalog, place->pack, damage);
    }
    return false;
}

/* Loads the indexes of other backups, which may have the same pieces. */
static bool widen_source(const cx_pieces *pieces, struct source *source)
{
    cx_err failure;

    if (source->is_excerpt || source->failure.code != 0)
        return false;
    if ((source->lacks_named &&
         !cx_catalog_mark_uses(source->catalog, pieces->manifest, &failure)) ||
        !cx_catalog_load_related(source->catalog, pieces->manifest, &failure))
        source->failure = failure;
    source->lacks_named = false;
    return source->failure.code == 0;
}

static bool try_sources(cx_pieces *pieces, const struct search *search)
{
    for (size_t i = 0; i < pieces->source_count; i++) {
        struct source *source = &pieces->sources[i];

        if (source == pieces->own && cx_pieces_is_down(pieces))
            source->failure = pieces->sources[0].failure;
        if (try_places(pieces, source, search, false) || try_places(pieces, source, search, true) ||
            (widen_source(pieces, source) && try_places(pieces, source, search, true)))
            return true;
    }
    return false;
}

bool cx_pieces_get(cx_pieces *pieces, const cx_piece_id *id, cx_buffer *trail, cx_bytes *piece,
                   cx_err *err)
{
    CX_AUTO(cx_free) char *hex = NULL;

    err->code = 0;
    if (try_sources(pieces, &(struct search){id, false, trail, piece, err}) ||
        try_sources(pieces, &(struct search){id, true, trail, piece, err}))
        return true;
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    /* Where the repository itself has no answer, the piece is not known to be lost. */
    if (pieces->own->failure.code != 0)
        *err = pieces->own->failure;
    if (err->code != 0)
        return false;
    hex = cx_hex((cx_bytes){id->bytes, sizeof id->bytes});
    return cx_fail(err, CX_CORRUPT, "no index that can be read has the piece %s", hex);
}

/* ---- what a file's SHA-256 says of its places */

static bool has_place(const cx_catalog *catalog, const cx_piece_id *id, bool is_doubted)
{
    size_t cursor = 0;

    for (const cx_piece *place; (place = cx_catalog_next_place(catalog, id, &cursor)) != NULL;)
        if (cx_doubts_has(catalog, place) == is_doubted)
            return true;
    return false;
}

/* Whether the place stands in for one that is in doubt. */
static bool is_renewed(const struct step *step)
{
    const cx_piece *place = &step->catalog->pieces[step->piece];

    return !cx_doubts_has(step->catalog, place) && has_place(step->catalog, &place->id, true);
}

/* A piece that was stored again is not blamed for an earlier backup, whose listing or other pieces may be wrong. */
static bool doubt_place(const struct step *step)
{
    const cx_piece *place = &step->catalog->pieces[step->piece];

    return (place->uses != 0 || !is_renewed(step)) && cx_doubts_add(step->catalog, place);
}

void cx_pieces_confirm(const cx_buffer *trail)
{
    const struct step *steps = (const void *)trail->data;

    for (size_t i = 0; i < trail->size / sizeof *steps; i++)
        cx_doubts_refute(steps[i].catalog, &steps[i].catalog->pieces[steps[i].piece]);
}

bool cx_pieces_has_doubt(const cx_buffer *trail)
{
    const struct step *steps = (const void *)trail->data;

    for (size_t i = 0; i < trail->size / sizeof *steps; i++)
        if (cx_doubts_has(steps[i].catalog, &steps[i].catalog->pieces[steps[i].piece]))
            return true;
    return false;
}

void cx_pieces_doubt_one(cx_pieces *pieces, const cx_piece_id *id)
{
    CX_AUTO(cx_buffer_free) cx_buffer trail = {0};
    cx_bytes piece;
    cx_err ignored;

    if (cx_pieces_get(pieces, id, &trail, &piece, &ignored))
        doubt_place((const void *)trail.data);
}

bool cx_pieces_doubt(cx_pieces *pieces, const cx_buffer *trail, const cx_piece_id *listing)
{
    const struct step *steps = (const void *)trail->data;
    const size_t count = trail->size / sizeof *steps;
    bool has_new = false, is_all_renewed = true;

    for (size_t i = 0; i < count; i++)
        is_all_renewed = is_all_renewed && is_renewed(&steps[i]);
    if (is_all_renewed)
        cx_pieces_doubt_one(pieces, listing);
    for (size_t i = 0; i < count; i++)
        has_new |= doubt_place(&steps[i]);
    for (size_t i = 0; has_new && i < pieces->source_count; i++)
        for (size_t j = 0; j < count && widen_source(pieces, &pieces->sources[i]); j++)
            if (has_place(pieces->sources[i].catalog, &steps[j].catalog->pieces[steps[j].piece].id,
                          false))
                return true;
    return false;
}
