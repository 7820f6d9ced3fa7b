/* From the content of one entry to its pieces and its digest: part of repo/write/create.h.
 *
 * A piece is compared with its source after it has got its id and has gone into the digest. The packer compares each sealed pack
 * with these ids. So a bit that flips anywhere on the way is noticed. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "base/interrupt.h"
#include "repo/files/holes.h"
#include "repo/files/snapshot.h"
#include "repo/format/dump_list.h"
#include "repo/write/create_private.h"

enum {
    READ_SIZE = 1024 * 1024,
    COMPARE_SIZE = 64 * 1024,
    /* So many zeros are hashed in a moment, and the file keeps the SHA-256 that other programs compute. */
    HASHED_HOLES_MAX = 256 * 1024 * 1024,
};

struct cx_slicer {
    struct create *create;
    const struct part *part;
    cx_record *item;
    int fd; /* -1: a command's output */
    EVP_MD *sha256;
    EVP_MD_CTX *digest;
    cx_buffer window; /* of the content; it ends at item->content_bytes */
    size_t used;      /* of the window: these bytes are in pieces */
    bool is_cut;      /* the data since the last hole has a piece already */
    bool has_pages;   /* it is a SQLite file, with a snapshot or without */
    cx_buffer ids;
    cx_dump_list databases;
};

cx_slicer *cx_slicer_open(struct create *create, const struct part *part)
{
    cx_slicer *slicer = cx_alloc(1, sizeof *slicer);

    *slicer = (cx_slicer){.create = create,
                          .part = part,
                          .sha256 = EVP_MD_fetch(NULL, "SHA256", NULL),
                          .digest = EVP_MD_CTX_new()};
    return slicer;
}

void cx_slicer_close(cx_slicer **owner)
{
    cx_slicer *slicer = CX_TAKE(*owner);

    if (slicer == NULL)
        return;
    EVP_MD_CTX_free(slicer->digest);
    EVP_MD_free(slicer->sha256);
    cx_buffer_free(&slicer->window);
    cx_buffer_free(&slicer->ids);
    cx_dump_list_free(&slicer->databases);
    cx_free(&slicer);
}

/* Returns fewer bytes only at the file's end, and -1 with errno. Adds those that were not in a hole to *read_bytes. */
static ssize_t read_at(const cx_slicer *slicer, int64_t at, uint8_t *to, size_t size,
                       int64_t *read_bytes)
{
    size_t done = 0;

    if (slicer->item->entry.identity.is_sparse) {
        done = (size_t)(cx_holes_skip(slicer->fd, at, at + (int64_t)size) - at);
        memset(to, 0, done);
    }
    for (ssize_t count = 1; done < size && count > 0; done += (size_t)count) {
        while ((count = pread(slicer->fd, to + done, size - done, at + (int64_t)done)) < 0)
            if (errno != EINTR || cx_interrupted())
                return -1;
        *read_bytes += count;
    }
    return (ssize_t)done;
}

/* The kernel still has these pages, so the disk is not read twice. */
static bool is_in_file(const cx_slicer *slicer, int64_t at, cx_bytes piece)
{
    uint8_t block[COMPARE_SIZE];
    int64_t ignored = 0;

    for (size_t done = 0; done < piece.size; done += sizeof block) {
        const size_t size = piece.size - done < sizeof block ? piece.size - done : sizeof block;

        if (read_at(slicer, at + (int64_t)done, block, size, &ignored) != (ssize_t)size ||
            memcmp(block, piece.data + done, size) != 0)
            return false;
    }
    return true;
}

static int64_t count_cut_bytes(const cx_slicer *slicer)
{
    return slicer->item->content_bytes - (int64_t)(slicer->window.size - slicer->used);
}

static bool add_piece(cx_slicer *slicer, cx_piece_kind kind, cx_bytes piece, cx_err *err)
{
    cx_packer *packer = slicer->create->packer;
    cx_record *item = slicer->item;
    const int64_t at = count_cut_bytes(slicer);

    if (!cx_packer_add(packer, kind, piece, &slicer->ids, NULL, err))
        return false;
    EVP_DigestUpdate(slicer->digest, piece.data, piece.size);
    slicer->used += piece.size;
    slicer->is_cut = true;
    cx_create_add_progress(slicer->create, (int64_t)piece.size);
    if (slicer->fd >= 0 && is_in_file(slicer, at, piece))
        return true;
    /* Without a source to compare with, at least the digest and the id must be of the same bytes. */
    item->has_changed = slicer->fd >= 0;
    return cx_packer_check_last(packer, piece, &slicer->ids, err);
}

static size_t choose_mean(const cx_slicer *slicer)
{
    return slicer->has_pages || slicer->item->stream != 0
               ? cx_cut_fine_size(count_cut_bytes(slicer))
               : CX_CUT_MEAN;
}

/* Returns how many bytes make the next cut sure. A small window stays in the CPU's cache. */
static size_t count_needed(const cx_slicer *slicer)
{
    return (slicer->is_cut ? 4 * choose_mean(slicer) : CX_CUT_MAX) + CX_DUMP_BEHIND_MAX;
}

/* Takes the next piece of a large file or dump from the window, which has all that the cut depends on. It ends by the offset `end`. */
static bool cut_piece(cx_slicer *slicer, int64_t end, cx_err *err)
{
    const cx_record *item = slicer->item;
    const int64_t at = count_cut_bytes(slicer);
    cx_bytes piece = {slicer->window.data + slicer->used, (size_t)(end - at)};

    if (at == 0)
        slicer->has_pages = item->stream == 0 && cx_snapshot_is_header(piece);

    const size_t mean = choose_mean(slicer);

    if (!slicer->has_pages)
        piece.size = cx_cut_content(&slicer->create->cutter, mean, piece);
    else if (piece.size > mean)
        piece.size = mean;
    return add_piece(slicer, mean < CX_CUT_MEAN ? CX_PIECE_FINE : CX_PIECE_PART, piece, err);
}

/* Makes pieces of the window: of all of it at the end, else as long as each cut is sure. */
static bool cut_window(cx_slicer *slicer, bool has_ended, cx_err *err)
{
    if (!slicer->is_cut && has_ended && slicer->window.size > 0 &&
        slicer->window.size < CX_CUT_LARGE &&
        !add_piece(slicer, CX_PIECE_FILE, cx_buffer_bytes(&slicer->window), err))
        return false;
    while (slicer->window.size - slicer->used >= (has_ended ? 1 : count_needed(slicer)))
        if (!cut_piece(slicer, slicer->item->content_bytes, err))
            return false;
    /* Seldom, so that little is moved to the window's start. */
    if (slicer->used == slicer->window.size || slicer->used >= 2 * count_needed(slicer)) {
        cx_buffer_consume(&slicer->window, slicer->used);
        slicer->used = 0;
    }
    return cx_create_check_time(slicer->create, err);
}

bool cx_slicer_begin(cx_slicer *slicer, cx_record *item, cx_err *err)
{
    cx_buffer_clear(&slicer->window);
    cx_buffer_clear(&slicer->ids);
    cx_dump_list_free(&slicer->databases);
    slicer->item = item;
    slicer->fd = -1;
    slicer->used = 0;
    slicer->is_cut = slicer->has_pages = item->has_holes = item->has_changed = false;
    item->content_bytes = 0;
    return EVP_DigestInit_ex(slicer->digest, slicer->sha256, NULL) == 1 ||
           cx_fail(err, CX_INTERNAL, "OpenSSL has no SHA-256");
}

static bool cut_dump_at(void *arg, int64_t at, size_t *piece_count, cx_err *err)
{
    cx_slicer *slicer = arg;

    while (count_cut_bytes(slicer) < at)
        if (!cut_piece(slicer, at, err))
            return false;
    *piece_count = slicer->ids.size / sizeof(cx_piece_id);
    return true;
}

bool cx_slicer_add(cx_slicer *slicer, cx_bytes output, cx_err *err)
{
    cx_buffer_add(&slicer->window, output.data, output.size);
    slicer->item->content_bytes += (int64_t)output.size;
    slicer->create->created->read_bytes += (int64_t)output.size;
    return cx_dump_list_add(&slicer->databases, output, cut_dump_at, slicer, err) &&
           cut_window(slicer, false, err);
}

bool cx_slicer_end(cx_slicer *slicer, cx_err *err)
{
    if (!cut_window(slicer, true, err))
        return false;
    EVP_DigestFinal_ex(slicer->digest, slicer->item->sha256, NULL);
    slicer->item->pieces = cx_buffer_bytes(&slicer->ids);
    slicer->item->databases = (const char *)slicer->databases.text.data;
    return true;
}

/* ---- files */

/* Whether the file is as it was when its reading began. */
static bool is_settled(const cx_slicer *slicer)
{
    cx_file_identity now;
    cx_err ignored;

    return slicer->item->snapshot != 0 || (cx_identity_of(slicer->fd, "", &now, &ignored) &&
                                           cx_identity_equal(&now, &slicer->item->entry.identity));
}

static bool skip_hole(cx_slicer *slicer, int64_t size, cx_err *err)
{
    cx_record *item = slicer->item;
    const int64_t bytes =
        cx_holes_skip(slicer->fd, item->content_bytes, size) - item->content_bytes;
    const cx_piece_id id = cx_hole_id(bytes);

    if (bytes == 0)
        return true;
    if (!cut_window(slicer, true, err))
        return false;
    cx_buffer_add(&slicer->ids, &id, sizeof id);
    EVP_DigestUpdate(slicer->digest, &id, sizeof id);
    slicer->is_cut = false;
    item->has_holes = true;
    item->content_bytes += bytes;
    cx_create_add_progress(slicer->create, bytes);
    return true;
}

/* Adds some of the data before `end` to the window. Lowers *size if the file was cut. */
static bool read_more(cx_slicer *slicer, int64_t end, int64_t *size, cx_err *err)
{
    cx_record *item = slicer->item;
    const int64_t left = end - item->content_bytes;
    const size_t wanted = left < READ_SIZE ? (size_t)left : READ_SIZE;
    const ssize_t count =
        read_at(slicer, item->content_bytes, cx_buffer_reserve_raw(&slicer->window, wanted), wanted,
                &slicer->create->created->read_bytes);

    if (count < 0)
        return cx_fail_errno(err, "read %s", item->entry.path);
    slicer->window.size += (size_t)count;
    item->content_bytes += count;
    if ((size_t)count < wanted) {
        *size = item->content_bytes;
        item->has_changed = true;
    }
    return slicer->ids.size / sizeof(cx_piece_id) + slicer->window.size / CX_CUT_MIN + 1 <
               CX_LISTING_PIECES_MAX ||
           cx_fail(err, CX_TOO_LARGE, "it has more pieces and holes than a backup can hold");
}

static bool is_mostly_holes(const cx_record *item, int fd, int64_t size)
{
    const int64_t bytes =
        item->entry.identity.is_sparse && item->snapshot == 0 ? cx_holes_count_bytes(fd, size) : 0;

    return bytes > HASHED_HOLES_MAX && bytes > size / 2;
}

bool cx_slicer_read(cx_slicer *slicer, cx_record *item, int fd, bool stops_at_change, cx_err *err)
{
    int64_t size = item->content_bytes;
    int64_t hole = is_mostly_holes(item, fd, size) ? cx_holes_find(fd, 0, size) : size;

    if (!cx_slicer_begin(slicer, item, err))
        return false;
    slicer->fd = fd;
    /* Reading ahead would fill the memory with the zeros of holes. */
    if (size >= CX_CUT_LARGE)
        (void)posix_fadvise(fd, 0, 0, hole < size ? POSIX_FADV_RANDOM : POSIX_FADV_SEQUENTIAL);
    while (item->content_bytes < size) {
        if (!cut_window(slicer, false, err))
            return false;
        if (item->content_bytes == hole) {
            if (!skip_hole(slicer, size, err))
                return false;
            hole = cx_holes_find(fd, item->content_bytes + 1, size);
        }
        if (!read_more(slicer, hole, &size, err))
            return cx_create_leave_out(slicer->create, slicer->part, item, err);
        item->has_changed = item->has_changed || !is_settled(slicer);
        if (item->has_changed && stops_at_change)
            return true;
    }
    return cx_slicer_end(slicer, err);
}
