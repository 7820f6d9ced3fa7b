/* From files to pieces of the stream: part of repo/create.h. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"
#include "base/time.h"
#include "repo/create_private.h"
#include "seal/sha256.h"

enum { READ_TRIES = 3 };

static void free_digest(EVP_MD_CTX **owner)
{
    EVP_MD_CTX_free(*owner);
    *owner = NULL;
}

static void add_progress(struct create *create, int64_t bytes)
{
    create->passed_bytes += bytes;
    cx_progress_set(&create->progress, create->passed_bytes, cx_now_ms());
}

/* ---- one file */

/* Whether the error means that the file is gone. Another file, or a link on the way, may be in
 * its place. */
static bool is_gone(int error)
{
    return error == ENOENT || error == ELOOP || error == ENXIO || error == ENOTDIR ||
           error == EXDEV;
}

static bool open_file(struct create *create, const struct part *part, struct item *item, int *fd,
                      cx_err *err)
{
    /* This database did not change, but other files of its group did, so it is read again. */
    if (item->is_database && item->snapshot == NULL && !cx_create_snapshot(create, part, item, err))
        return false;
    if (item->vanished)
        return true;

    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    CX_AUTO(cx_fd_close)
    int new_fd = item->snapshot != NULL ? open(item->snapshot, flags)
                                        : cx_walk_open(&part->walk, item->entry, flags);
    struct stat info;

    if (new_fd < 0) {
        item->vanished = is_gone(errno);
        return item->vanished || cx_fail_errno(err, "open %s", item->entry->path);
    }
    if (fstat(new_fd, &info) < 0)
        return cx_fail_errno(err, "stat %s", item->entry->path);
    if (!S_ISREG(info.st_mode)) {
        item->vanished = true;
        return true;
    }
    if (item->snapshot == NULL) {
        item->entry->identity = cx_identity_from(&info);
        item->content_bytes = info.st_size;
    }
    *fd = new_fd;
    new_fd = -1;
    return true;
}

/* *fd is -1 when the file is gone, is no file any more, or can't be read. What is read is an open file's
 * own size, which may have changed since the walk; a group's file may not outgrow its group. */
static bool open_item(struct create *create, const struct part *part, struct item *item, int *fd,
                      cx_err *err)
{
    if (item->vanished)
        return true;
    if (!open_file(create, part, item, fd, err))
        return cx_create_leave_out(create, part, item, err);
    if (item->vanished)
        cx_create_note_change(create, part, item);
    return true;
}

/* Looks whether the file is as it was when it was opened. */
static bool look_again(struct item *item, int fd, cx_err *err)
{
    cx_file_identity after;

    if (item->snapshot != NULL)
        return true;
    if (!cx_identity_of(fd, item->entry->path, &after, err))
        return false;
    if (after.size == item->entry->identity.size &&
        after.mtime.tv_sec == item->entry->identity.mtime.tv_sec &&
        after.mtime.tv_nsec == item->entry->identity.mtime.tv_nsec &&
        item->content_bytes == item->entry->identity.size)
        return true;
    item->is_unsettled = true;
    return true;
}

/* A database that nobody used when the tree was walked, and that somebody wrote to while it was read: what was read may
 * be torn, so a snapshot is taken instead. Once only. */
static bool needs_snapshot(const struct part *part, struct item *item)
{
    const char *name;
    CX_AUTO(cx_fd_close) int folder = -1;

    if (!item->is_unsettled || !part->component->is_foreign || item->is_retried)
        return false;
    folder = cx_walk_open_folder(&part->walk, item->entry, &name);
    if (folder < 0 || !cx_snapshot_is_database(folder, name))
        return false;
    item->is_unsettled = false;
    item->is_retried = item->is_database = true;
    return true;
}

/* After the content was read: *again when it must be read once more. */
static bool end_file(struct create *create, const struct part *part, struct item *item, int fd,
                     bool *again, cx_err *err)
{
    if (!look_again(item, fd, err))
        return false;
    *again = needs_snapshot(part, item);
    if (item->is_unsettled)
        cx_create_note_change(create, part, item);
    return true;
}

/* Up to size bytes at the end of the buffer; fewer only at the end of the file. */
static bool read_more(int fd, const char *path, size_t size, cx_buffer *buffer, size_t *read_size,
                      cx_err *err)
{
    uint8_t *to = cx_buffer_reserve_raw(buffer, size);

    *read_size = 0;
    while (*read_size < size) {
        ssize_t count = read(fd, to + *read_size, size - *read_size);

        if (count < 0 && errno == EINTR && !cx_interrupted())
            continue;
        if (count < 0)
            return cx_fail_errno(err, "read %s", path);
        if (count == 0)
            break;
        *read_size += (size_t)count;
    }
    buffer->size += *read_size;
    return true;
}

static void add_zeros(cx_buffer *buffer, size_t size)
{
    memset(cx_buffer_reserve_raw(buffer, size), 0, size);
    buffer->size += size;
}

/* Owner, mode and ACL are read from the open file, because the walk may have seen another one. */
static void read_attributes(const struct part *part, struct item *item, cx_attributes *attributes)
{
    CX_AUTO(cx_fd_close)
    int fd = cx_walk_open(&part->walk, item->entry, O_PATH);
    struct stat info;

    if (fd < 0 || fstat(fd, &info) < 0 ||
        (info.st_mode & S_IFMT) != cx_walk_type(item->entry->kind))
        return;
    item->entry->identity.mode = info.st_mode & 07777;
    item->entry->identity.uid = info.st_uid;
    item->entry->identity.gid = info.st_gid;
    cx_attributes_read(fd, attributes);
}

static bool give_header(void *arg, cx_bytes *piece, cx_err *err)
{
    cx_bytes *rest = arg;

    (void)err;
    *piece = *rest;
    *rest = (cx_bytes){0};
    return true;
}

/* Reads a header as a restore will. */
static void check_header(struct create *create, const cx_tar_entry *written, cx_bytes header)
{
    CX_AUTO(cx_tar_close) cx_tar_reader *reader = cx_tar_open(give_header, &header);
    cx_tar_entry entry;
    bool found = false;
    cx_err err;

    if (create->header_error.code != 0 || cx_tar_next(reader, &entry, &found, &err))
        return;
    cx_wrap(&err, "no restore could read the header of %s", written->path);
    create->header_error = err;
}

/* file: what is open of the entry; -1: nothing, or a snapshot of it. */
static void add_header(struct create *create, const struct part *part, struct item *item, int file,
                       cx_buffer *stream)
{
    CX_AUTO(cx_attributes_free) cx_attributes attributes = {0};
    size_t start = stream->size;
    cx_tar_entry entry;

    if (file >= 0)
        cx_attributes_read(file, &attributes);
    else if (item->entry->kind != CX_TAR_LINK && item->entry->kind != CX_TAR_HARD_LINK &&
             item->stream == NULL)
        read_attributes(part, item, &attributes);
    item->mode = cx_attributes_mode(&attributes, item->entry->identity.mode);
    entry = cx_create_tar_entry(create, item);
    entry.attributes = &attributes;
    cx_tar_add_header(&entry, stream);
    check_header(create, &entry, (cx_bytes){stream->data + start, stream->size - start});
    create->created->attributes_left_out += attributes.left_out;
}

/* ---- groups of small files */

static bool add_small_file(struct create *create, const struct part *part, struct item *item,
                           cx_buffer *group, cx_err *err)
{
    size_t before = group->size;

    for (int tries = 1;; tries++) {
        CX_AUTO(cx_fd_close) int fd = -1;
        size_t size, content_at, read_size;
        bool again = false;

        group->size = before;
        if (!open_item(create, part, item, &fd, err))
            return false;
        if (item->vanished)
            return true;
        if (item->content_bytes > CX_CUT_GROUP_MAX) /* it grew; what it had is whole */
            item->content_bytes = CX_CUT_GROUP_MAX;
        size = (size_t)item->content_bytes;

        add_header(create, part, item, item->snapshot != NULL ? -1 : fd, group);
        content_at = group->size;
        if (!read_more(fd, item->entry->path, size, group, &read_size, err)) {
            group->size = before;
            return cx_create_leave_out(create, part, item, err);
        }
        if (read_size < size && tries < READ_TRIES) /* cut shorter at this moment */
            continue;
        add_zeros(group, size - read_size);
        cx_sha256_bulk((cx_bytes){group->data + content_at, size}, item->sha256);
        cx_tar_add_padding(item->content_bytes, group);
        create->created->read_bytes += item->content_bytes;
        if (!end_file(create, part, item, fd, &again, err))
            return false;
        if (!again)
            return true;
    }
}

/* A hard link leads to a file that came before. If that name was gone when it was read, could not be read, or had become
 * another file, the content comes with this name. Tells whether it does. */
static bool becomes_file(struct part *part, struct item *item)
{
    cx_walk_entry *entry = item->entry;
    struct item *file = &part->items[entry->file];

    if (entry->kind != CX_TAR_HARD_LINK)
        return false;
    if (file->stand_in != 0) {
        file = &part->items[file->stand_in];
        entry->file = (uint32_t)(file - part->items);
        cx_free(&entry->target);
        entry->target = cx_strdup(file->entry->path);
        cx_sha256(cx_bytes_of(entry->target), item->sha256);
        item->cached_count = 0;
        return becomes_file(part, item);
    }
    if (!file->vanished && file->entry->identity.inode == item->entry->identity.inode &&
        file->entry->identity.device == item->entry->identity.device)
        return false;
    file->stand_in = (uint32_t)(item - part->items);
    cx_free(&entry->target);
    entry->kind = CX_TAR_FILE;
    item->content_bytes = item->entry->identity.size;
    item->cached_count = 0;
    return true;
}

static bool add_group(struct create *create, struct part *part, size_t first, size_t count,
                      cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer group = {0};
    size_t piece = cx_pieces_count(create->stream), bytes = 0;

    for (size_t i = first; i < first + count; i++)
        bytes += cx_tar_size(part->items[i].content_bytes);
    cx_buffer_reserve_raw(&group, bytes);
    for (size_t i = first; i < first + count; i++) {
        struct item *item = &part->items[i];

        item->first_piece = piece;
        item->piece_count = 1;
        (void)becomes_file(part, item);
        if (item->entry->kind != CX_TAR_FILE) {
            add_header(create, part, item, -1, &group);
        } else if (!add_small_file(create, part, item, &group, err)) {
            return false;
        }
        add_progress(create, item->content_bytes);
        /* The size of a group is known before its attributes are, which can be large. */
        if (group.size >= CX_SEGMENT_MAX / 2) {
            if (!cx_pieces_add(create->stream, &group, err))
                return false;
            piece = cx_pieces_count(create->stream);
        }
    }
    return group.size == 0 || cx_pieces_add(create->stream, &group, err);
}

/* ---- large files */

/* A file that can't be read completely is left out of the backup. */
static bool add_content(struct create *create, const struct part *part, struct item *item, int fd,
                        EVP_MD_CTX *digest, cx_err *err)
{
    /* Several pieces are read at once, so that little has to be moved to the window's start. */
    const size_t piece_max = item->is_database ? CX_CUT_BLOCK : CX_CUT_MAX;
    const size_t window_max = item->is_database ? CX_CUT_BLOCK : 3 * CX_CUT_MAX;
    cx_buffer *window = &create->window;
    int64_t left = item->content_bytes; /* to read */
    size_t used = 0;                    /* of the window */

    cx_buffer_clear(window);
    while (left > 0 || used < window->size) {
        CX_AUTO(cx_buffer_free) cx_buffer piece = {0};
        cx_bytes next;

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (left > 0 && window->size - used < piece_max) {
            size_t wanted = window_max - (window->size - used), read_size = 0;

            if ((int64_t)wanted > left)
                wanted = (size_t)left;
            cx_buffer_consume(window, used);
            used = 0;
            if (!read_more(fd, item->entry->path, wanted, window, &read_size, err)) {
                cx_pieces_forget(create->stream, item->first_piece);
                return cx_create_leave_out(create, part, item, err);
            }
            add_zeros(window, wanted - read_size); /* cut shorter while it was read */
            left -= (int64_t)wanted;
        }
        next = (cx_bytes){window->data + used, window->size - used};
        if (!item->is_database)
            next.size = cx_cut_content(&create->cutter, next);
        used += next.size;
        EVP_DigestUpdate(digest, next.data, next.size);
        cx_buffer_reserve_raw(&piece, next.size + CX_TAR_BLOCK);
        cx_buffer_add(&piece, next.data, next.size);
        if (left == 0 && used == window->size)
            cx_tar_add_padding(item->content_bytes, &piece);
        if (!cx_pieces_add(create->stream, &piece, err))
            return false;
        add_progress(create, (int64_t)next.size);
        cx_targets_renew(&create->targets, cx_now_ms());
    }
    return true;
}

/* The header is a piece of its own: a log that grew has another size in it, and the same first
 * million bytes. */
static bool add_large_file(struct create *create, const struct part *part, struct item *item,
                           cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    CX_AUTO(free_digest) EVP_MD_CTX *digest = EVP_MD_CTX_new();
    CX_AUTO(cx_buffer_free) cx_buffer header = {0};
    bool again = false;

    item->first_piece = cx_pieces_count(create->stream);
    if (!open_item(create, part, item, &fd, err))
        return false;
    if (item->vanished)
        return true;
    EVP_DigestInit_ex(digest, EVP_sha256(), NULL);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);

    add_header(create, part, item, item->snapshot != NULL ? -1 : fd, &header);
    if (!cx_pieces_add(create->stream, &header, err) ||
        !add_content(create, part, item, fd, digest, err))
        return false;
    if (item->vanished)
        return true;
    if (!end_file(create, part, item, fd, &again, err))
        return false;
    if (again) {
        cx_pieces_forget(create->stream, item->first_piece);
        return add_large_file(create, part, item, err);
    }
    EVP_DigestFinal_ex(digest, item->sha256, NULL);
    item->piece_count = cx_pieces_count(create->stream) - item->first_piece;
    create->created->read_bytes += item->content_bytes;
    if (item->snapshot != NULL)
        unlink(item->snapshot); /* the room may be needed for the next */
    return true;
}

/* ---- what commands print */

enum { ERRORS_MAX = 64 * 1024 };

struct printing { /* a command's output on its way */
    struct create *create;
    struct item *item;
    EVP_MD_CTX *digest;
};

/* Puts the first piece of the window into the stream. */
static bool add_window_piece(struct printing *printing, cx_err *err)
{
    struct create *create = printing->create;
    CX_AUTO(cx_buffer_free) cx_buffer piece = {0};
    size_t size = cx_cut_content(&create->cutter, cx_buffer_bytes(&create->window));

    cx_buffer_add(&piece, create->window.data, size);
    cx_buffer_consume(&create->window, size);
    EVP_DigestUpdate(printing->digest, piece.data, size);
    printing->item->content_bytes += (int64_t)size;
    add_progress(create, (int64_t)size);
    cx_targets_renew(&create->targets, cx_now_ms());
    return cx_create_take_spare_segment(create, err) && cx_pieces_add(create->stream, &piece, err);
}

static bool take_output(void *arg, cx_bytes output, cx_err *err)
{
    struct printing *printing = arg;
    cx_buffer *window = &printing->create->window;

    /* A command may say nothing, or little, for longer than the repository's lock lasts. */
    cx_targets_renew(&printing->create->targets, cx_now_ms());
    if (output.size > 0)
        cx_buffer_add(window, output.data, output.size);
    return window->size < CX_CUT_MAX || add_window_piece(printing, err);
}

static bool run_stream(const cx_create_stream *stream, struct printing *printing, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    cx_proc_spec spec = {.argv = stream->argv,
                         .env = stream->env,
                         .timeout_ms = stream->timeout_ms,
                         .output_max = ERRORS_MAX,
                         .take = take_output,
                         .arg = printing};

    if (!cx_proc_run(&spec, &result, err))
        return cx_wrap(err, "%s", stream->path);
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "%s: its command has not ended in time", stream->path);
    return result.status == 0 ||
           cx_fail(err, CX_UNAVAILABLE, "%s: its command has failed with exit status %d: %.300s",
                   stream->path, result.status,
                   result.errors.size > 0 ? (const char *)result.errors.data : "it says nothing");
}

/* The header comes last, since it has the size. */
static bool add_stream(struct create *create, const struct part *part, struct item *item,
                       cx_err *err)
{
    CX_AUTO(free_digest) EVP_MD_CTX *digest = EVP_MD_CTX_new();
    CX_AUTO(cx_buffer_free) cx_buffer header = {0};
    CX_AUTO(cx_buffer_free) cx_buffer padding = {0};
    struct printing printing = {create, item, digest};

    item->first_piece = cx_pieces_count(create->stream);
    item->content_bytes = 0;
    EVP_DigestInit_ex(digest, EVP_sha256(), NULL);
    cx_buffer_clear(&create->window);
    if (!create->spec->dry_run && !run_stream(item->stream, &printing, err))
        return false;
    while (create->window.size > 0)
        if (!add_window_piece(&printing, err))
            return false;
    EVP_DigestFinal_ex(digest, item->sha256, NULL);
    cx_tar_add_padding(item->content_bytes, &padding);
    add_header(create, part, item, -1, &header);
    if ((padding.size > 0 && !cx_pieces_add(create->stream, &padding, err)) ||
        !cx_pieces_insert(create->stream, item->first_piece, &header, err))
        return false;
    item->piece_count = cx_pieces_count(create->stream) - item->first_piece;
    create->created->read_bytes += item->content_bytes;
    return true;
}

/* ---- what is taken over */

/* Whether the group's old segment can be used again: no file of the group changed, the segment
 * holds nothing else, and every destination has it. */
static bool can_take_over(struct create *create, const struct item *items, size_t count)
{
    const cx_cache_segment *segments;

    if (!create->takes_over || items->cached_count == 0)
        return false;
    segments = &cx_cache_get_head(create->cache)->segments[items->first_cached];
    if (segments->entries != count)
        return false;
    for (size_t i = 0; i < count; i++)
        if (items[i].first_cached != items->first_cached ||
            items[i].cached_count != items->cached_count)
            return false;
    for (size_t i = 0; i < items->cached_count; i++)
        if (!cx_targets_have(&create->targets, segments[i].id))
            return false;
    return true;
}

static void take_over(struct create *create, struct item *items, size_t count)
{
    const cx_cache_segment *segments =
        &cx_cache_get_head(create->cache)->segments[items->first_cached];
    size_t piece = cx_pieces_count(create->stream);
    int64_t bytes = 0;

    for (size_t i = 0; i < items->cached_count; i++)
        cx_pieces_take_over(create->stream, segments[i].id, segments[i].size);
    for (size_t i = 0; i < count; i++) {
        items[i].first_piece = piece;
        items[i].piece_count = items->cached_count;
        bytes += items[i].content_bytes;
    }
    add_progress(create, bytes);
}

/* ---- the component */

static bool is_large(const struct item *item)
{
    return item->stream != NULL ||
           (item->entry->kind == CX_TAR_FILE && item->content_bytes >= CX_CUT_LARGE);
}

/* How many entries from here on are one group. */
static size_t group_count(const struct create *create, const struct part *part, size_t first)
{
    size_t bytes = 0, at = first;

    if (is_large(&part->items[first]))
        return 1;
    while (at < part->walk.count && !is_large(&part->items[at])) {
        const struct item *item = &part->items[at++];
        size_t size = cx_tar_size(item->content_bytes);

        bytes += size;
        if (bytes >= CX_CUT_GROUP_MAX || cx_cut_after(&create->cutter, item->entry->path, size) ||
            cx_cut_splits(&create->cutter, item->entry->path, at - first, bytes))
            break;
    }
    return at - first;
}

/* Only files of earlier groups have been read yet. */
static bool has_new_file(struct part *part, size_t first, size_t count)
{
    bool has = false;

    for (size_t i = first; i < first + count; i++)
        if (part->walk.entries[i].kind == CX_TAR_HARD_LINK && part->walk.entries[i].file < first)
            has = becomes_file(part, &part->items[i]) || has;
    return has;
}

bool cx_create_write_part(struct create *create, struct part *part, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer end = {0};

    part->first_piece = cx_pieces_count(create->stream);
    for (size_t at = 0, count; at < part->walk.count; at += count) {
        struct item *items = &part->items[at];
        bool added;

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        cx_targets_renew(&create->targets, cx_now_ms());
        count = group_count(create, part, at);
        if (has_new_file(part, at, count)) {
            count = 0; /* the group is another one now */
            continue;
        }
        if (can_take_over(create, items, count)) {
            take_over(create, items, count);
            continue;
        }
        added = items->stream != NULL ? add_stream(create, part, items, err)
                : is_large(items)     ? add_large_file(create, part, items, err)
                                      : add_group(create, part, at, count, err);
        if (!added)
            return false;
    }
    /* The end of the stream is a piece of its own, because it is always the same. */
    cx_tar_add_end(&end);
    if (!cx_pieces_add(create->stream, &end, err))
        return false;
    part->piece_end = cx_pieces_count(create->stream);
    return true;
}
