#include "repo/read/sift.h"

#include <stdlib.h>
#include <string.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "repo/format/listing.h"

enum { ALWAYS_KEPT = 4 }; /* pieces of a listing that is too short to search */

struct turn {
    uint32_t pack, piece;
};

static int compare_turns(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct turn));
}

/* Replaces `text` by the piece. */
static bool copy_piece(cx_pieces *pieces, const cx_piece_id *id, cx_buffer *text)
{
    cx_bytes piece;
    cx_err ignored;

    if (cx_interrupted() || !cx_pieces_get(pieces, id, NULL, &piece, &ignored))
        return false;
    cx_buffer_clear(text);
    cx_buffer_add(text, piece.data, piece.size);
    cx_pieces_trim(pieces);
    return true;
}

static bool may_have_wanted(const cx_scope *scope, const char *folder, cx_buffer *text)
{
    CX_AUTO(cx_buffer_free) cx_buffer path = {0};

    for (char *line = (char *)text->data; line < (char *)text->data + text->size;) {
        cx_file_entry entry;

        if (!cx_listing_skim(&line, &entry))
            return true;
        cx_buffer_clear(&path);
        cx_buffer_add_text(&path, folder);
        cx_buffer_add_text(&path, folder[0] != '\0' ? "/" : "");
        cx_buffer_add_text(&path, entry.path);
        if (cx_scope_judge(scope, (const char *)path.data, entry.kind == CX_ENTRY_FOLDER) !=
            CX_REACH_NONE)
            return true;
    }
    return false;
}

/* Whether the piece can be read, and begins with a name up to `limit`. */
static bool begins_by(cx_pieces *pieces, const cx_piece_id *id, const char *limit, bool *is_read)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_file_entry entry;

    *is_read = *is_read && copy_piece(pieces, id, &text) &&
               cx_listing_skim(&(char *){(char *)text.data}, &entry);
    return *is_read && strcmp(entry.path, limit) <= 0;
}

void cx_sift_by_scope(cx_pieces *pieces, const cx_scope *scope, const char *folder, cx_buffer *ids)
{
    cx_piece_id *items = (void *)ids->data;
    const size_t count = ids->size / sizeof *items;
    size_t kept = 0;

    if (count <= ALWAYS_KEPT)
        return;

    CX_AUTO(cx_free) struct turn *turns = cx_alloc(count, sizeof *turns);
    CX_AUTO(cx_free) bool *stays = cx_alloc(count, sizeof *stays);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    for (uint32_t i = 0; i < count; i++) {
        const cx_piece *place = cx_pieces_find(pieces, &items[i]);

        turns[i] = (struct turn){place != NULL ? place->pack : 0, i};
    }
    qsort(turns, count, sizeof *turns, compare_turns);
    for (size_t i = 0; i < count; i++)
        stays[turns[i].piece] = !copy_piece(pieces, &items[turns[i].piece], &text) ||
                                may_have_wanted(scope, folder, &text);
    for (size_t i = 0; i < count; i++)
        if (stays[i])
            items[kept++] = items[i];
    ids->size = kept * sizeof *items;
}

void cx_sift_by_order(cx_pieces *pieces, const char *path, cx_buffer *ids)
{
    CX_AUTO(cx_free) char *name = cx_strndup(path, strcspn(path, "/"));
    CX_AUTO(cx_free) char *last = cx_format("%s%s", name, strchr(path, '/') != NULL ? "" : "-wal");
    cx_piece_id *items = (void *)ids->data;
    const size_t count = ids->size / sizeof *items;
    size_t first = 0, end = count;
    bool is_read = true;

    if (count <= ALWAYS_KEPT)
        return;
    while (end - first > 1) {
        const size_t middle = first + (end - first) / 2;

        if (begins_by(pieces, &items[middle], name, &is_read))
            first = middle;
        else
            end = middle;
    }
    while (end < count && begins_by(pieces, &items[end], last, &is_read))
        end++;
    ids->size = is_read ? (end - first) * sizeof *items : 0;
    memmove(items, items + first, ids->size);
}
