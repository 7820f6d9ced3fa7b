#include "repo/files/tar.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <archive.h>
#include <archive_entry.h>

static const mode_t types[] = {
    [CX_ENTRY_FILE] = AE_IFREG,
    [CX_ENTRY_FOLDER] = AE_IFDIR,
    [CX_ENTRY_LINK] = AE_IFLNK,
    [CX_ENTRY_PIPE] = AE_IFIFO,
    [CX_ENTRY_CHARACTER_DEVICE] = AE_IFCHR,
    [CX_ENTRY_BLOCK_DEVICE] = AE_IFBLK,
};

/* ---- writing */

struct cx_tar_writer {
    struct archive *archive;
};

static la_ssize_t append_bytes(struct archive *archive, void *stream, const void *data, size_t size)
{
    (void)archive;
    cx_buffer_add(stream, data, size);
    return (la_ssize_t)size;
}

cx_tar_writer *cx_tar_begin(cx_buffer *stream)
{
    cx_tar_writer *writer = cx_alloc(1, sizeof *writer);

    writer->archive = archive_write_new();
    archive_write_set_format_gnutar(writer->archive);
    archive_write_set_bytes_per_block(writer->archive,
                                      0); /* libarchive then keeps no copy of a secret */
    archive_write_open(writer->archive, stream, NULL, append_bytes, NULL);
    return writer;
}

bool cx_tar_add(cx_tar_writer *writer, const cx_file_entry *entry, cx_bytes content, cx_err *err)
{
    struct archive_entry *header = archive_entry_new();
    bool is_written;

    archive_entry_copy_pathname(header, entry->path);
    archive_entry_copy_symlink(header, entry->target);
    archive_entry_set_mode(header, types[entry->kind] | entry->mode);
    archive_entry_set_mtime(header, entry->mtime_seconds, 0);
    archive_entry_set_size(header, (int64_t)content.size);
    is_written = archive_write_header(writer->archive, header) == ARCHIVE_OK &&
                 archive_write_data(writer->archive, content.data, content.size) >= 0;
    archive_entry_free(header);
    return is_written || cx_fail(err, CX_INVALID, "tar stream: %s: %s", entry->path,
                                 archive_error_string(writer->archive) ?: "it can't be added");
}

void cx_tar_end(cx_tar_writer **owner)
{
    CX_AUTO(cx_free) cx_tar_writer *writer = CX_TAKE(*owner);

    if (writer != NULL)
        archive_write_free(writer->archive);
}

/* ---- reading */

enum { BLOCK = 512, MODE_OFFSET = 100, TYPE_OFFSET = 156, HEADERS_MAX = 4 * CX_ATTRIBUTES_MAX };

struct cx_tar_reader {
    struct archive *archive; /* NULL before the first entry */
    cx_tar_fill *fill;
    void *arg;
    bool has_fill_failed;
    cx_err fill_error;
    cx_bytes rest;        /* of the last piece of `fill` */
    uint64_t body_left;   /* bytes of content and padding that libarchive has not got */
    cx_buffer headers;    /* what it has got after them */
    int64_t content_left; /* bytes of the entry that were not taken */
    char *path;
    cx_attributes attributes;
};

/* Headers are given block by block, so that `headers` holds those of one entry and nothing else. */
static la_ssize_t give_piece(struct archive *archive, void *arg, const void **data)
{
    cx_tar_reader *reader = arg;
    size_t size;

    (void)archive;
    if (reader->headers.size > HEADERS_MAX)
        reader->has_fill_failed =
            !cx_fail(&reader->fill_error, CX_CORRUPT, "tar stream: a header is too long");
    else if (reader->rest.size == 0)
        reader->has_fill_failed = !reader->fill(reader->arg, &reader->rest, &reader->fill_error);
    if (reader->has_fill_failed || reader->rest.size == 0)
        return reader->has_fill_failed ? ARCHIVE_FATAL : 0;
    size = MIN(reader->rest.size, reader->body_left ?: BLOCK - reader->headers.size % BLOCK);
    *data = reader->rest.data;
    reader->rest = (cx_bytes){reader->rest.data + size, reader->rest.size - size};
    if (reader->body_left > 0)
        reader->body_left -= size;
    else
        cx_buffer_add(&reader->headers, *data, size);
    return (la_ssize_t)size;
}

static bool fail_reading(const cx_tar_reader *reader, cx_err *err)
{
    if (!reader->has_fill_failed)
        return cx_fail(err, CX_CORRUPT, "tar stream, at byte %" PRId64 ": %s",
                       archive_filter_bytes(reader->archive, 0),
                       archive_error_string(reader->archive) ?: "it is cut");
    *err = reader->fill_error;
    return false;
}

static bool start_reading(cx_tar_reader *reader)
{
    reader->archive = archive_read_new();
    archive_read_support_format_tar(reader->archive);
    archive_read_support_format_empty(reader->archive);
    return archive_read_open(reader->archive, reader, NULL, give_piece, NULL) == ARCHIVE_OK;
}

/* Takes them from the pax records "SIZE KEY=VALUE\n" before `end`. */
static void read_attributes(const char *record, const char *end, cx_attributes *to)
{
    for (size_t size; record < end; record += size) {
        char *blank;
        const char *equals;

        size = strtoul(record, &blank, 10);
        if (size > (size_t)(end - record) || blank + 2 >= record + size)
            return; /* the padding */
        equals = memchr(blank + 1, '=', (size_t)(record + size - blank - 2));
        if (equals != NULL && cx_attributes_has_key(blank + 1, (size_t)(equals - blank - 1))) {
            CX_AUTO(cx_free) char *key = cx_strndup(blank + 1, (size_t)(equals - blank - 1));

            cx_attributes_add(
                to, key,
                (cx_bytes){(const uint8_t *)equals + 1, (size_t)(record + size - equals - 2)});
        }
    }
}

static cx_entry_kind find_kind(struct archive_entry *header)
{
    if (archive_entry_hardlink(header) != NULL)
        return CX_ENTRY_HARD_LINK;
    for (size_t kind = 0; kind < CX_COUNT(types); kind++)
        if (types[kind] != 0 && types[kind] == archive_entry_filetype(header))
            return (cx_entry_kind)kind;
    return CX_ENTRY_FILE;
}

static const char *text_or_null(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static bool read_entry(cx_tar_reader *reader, struct archive_entry *header, cx_file_entry *entry,
                       cx_err *err)
{
    const cx_entry_kind kind = find_kind(header);
    const char *path = archive_entry_pathname(header) ?: "";
    const size_t headers_size = reader->headers.size;
    CX_AUTO(cx_free) char *headers = cx_buffer_take_text(&reader->headers);

    if (headers_size < BLOCK)
        return cx_fail(err, CX_CORRUPT, "tar stream: %.100s begins within another entry", path);

    const char *last_block = headers + headers_size - BLOCK;

    cx_free(&reader->path);
    reader->path = cx_strndup(path, strlen(path) - cx_ends_with(path, "/"));
    reader->content_left = kind == CX_ENTRY_FILE ? archive_entry_size(header) : 0;
    reader->body_left = roundup((uint64_t)reader->content_left, (uint64_t)BLOCK);
    cx_attributes_free(&reader->attributes);
    if (headers[TYPE_OFFSET] == 'x')
        read_attributes(headers + BLOCK, last_block, &reader->attributes);
    *entry = (cx_file_entry){
        .kind = kind,
        .path = reader->path,
        .target = text_or_null(archive_entry_hardlink(header) ?: archive_entry_symlink(header)),
        .mode = strtoul(last_block + MODE_OFFSET, NULL, 8) & 07777,
        .uid = archive_entry_uid(header),
        .gid = archive_entry_gid(header),
        .user = text_or_null(archive_entry_uname(header)),
        .group = text_or_null(archive_entry_gname(header)),
        .size = reader->content_left,
        .mtime_seconds = archive_entry_mtime(header),
        .mtime_ns = archive_entry_mtime_nsec(header),
        .attributes = &reader->attributes,
        .device_major = (uint32_t)archive_entry_rdevmajor(header),
        .device_minor = (uint32_t)archive_entry_rdevminor(header),
    };
    if (entry->mtime_seconds < 0 && entry->mtime_ns > 0) { /* libarchive reads -1.75 as -1 + 0.75 */
        entry->mtime_seconds--;
        entry->mtime_ns = 1000000000 - entry->mtime_ns;
    }
    if (kind == CX_ENTRY_LINK && entry->target == NULL)
        return cx_fail(err, CX_CORRUPT, "tar stream: the link %.100s has no target", path);
    return cx_entry_check_path(entry->path, err) &&
           (kind != CX_ENTRY_HARD_LINK || cx_entry_check_path(entry->target ?: "", err));
}

cx_tar_reader *cx_tar_open(cx_tar_fill *fill, void *arg)
{
    cx_tar_reader *reader = cx_alloc(1, sizeof *reader);

    *reader = (cx_tar_reader){.fill = fill, .arg = arg};
    return reader;
}

void cx_tar_close(cx_tar_reader **owner)
{
    CX_AUTO(cx_free) cx_tar_reader *reader = CX_TAKE(*owner);

    if (reader == NULL)
        return;
    archive_read_free(reader->archive);
    cx_buffer_free(&reader->headers);
    cx_free(&reader->path);
    cx_attributes_free(&reader->attributes);
}

bool cx_tar_next(cx_tar_reader *reader, cx_file_entry *entry, bool *found, cx_err *err)
{
    struct archive_entry *header = NULL;
    const int status = reader->archive != NULL || start_reading(reader)
                           ? archive_read_next_header(reader->archive, &header)
                           : ARCHIVE_FATAL;

    /* libarchive warns of a long name that is not ASCII, and keeps its bytes. */
    *found = status == ARCHIVE_OK || status == ARCHIVE_WARN;
    if (reader->has_fill_failed || (!*found && status != ARCHIVE_EOF))
        return fail_reading(reader, err);
    return !*found || read_entry(reader, header, entry, err);
}

bool cx_tar_content(cx_tar_reader *reader, cx_bytes *piece, cx_err *err)
{
    const void *data = NULL;
    size_t size = 0;
    la_int64_t offset;

    /* At the end libarchive would read the padding, which may be in a damaged segment although the file is whole. */
    if (reader->content_left > 0 &&
        (archive_read_data_block(reader->archive, &data, &size, &offset) != ARCHIVE_OK ||
         size == 0))
        return fail_reading(reader, err);
    reader->content_left -= (int64_t)size;
    *piece = (cx_bytes){data, size};
    return true;
}
