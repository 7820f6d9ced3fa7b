/* Opens and reads an entry, or runs its command: part of repo/write/create.h. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/proc.h"
#include "repo/files/snapshot.h"
#include "repo/write/create_private.h"

enum { READ_TRIES = 3, ERRORS_MAX = 64 * 1024, READ_SIZE = 1024 * 1024, SILENCE_MS = 1000 };
enum { REFILL_MS = 2000, REFILL_STEP_MS = 50 };

struct cx_item_reader {
    struct create *create;
    const struct part *part;
    cx_record *item;
    cx_slicer *slicer;
    cx_watched_disk disk;
    cx_buffer attributes;
    int folder_fd; /* of the last entry; -1: none */
    cx_buffer folder_path;
    uint32_t folder_root;
};

cx_item_reader *cx_item_reader_open(struct create *create, const struct part *part)
{
    cx_item_reader *reader = cx_alloc(1, sizeof *reader);

    *reader = (cx_item_reader){
        .create = create, .part = part, .slicer = cx_slicer_open(create, part), .folder_fd = -1};
    return reader;
}

void cx_item_reader_close(cx_item_reader **owner)
{
    cx_item_reader *reader = CX_TAKE(*owner);

    if (reader == NULL)
        return;
    cx_slicer_close(&reader->slicer);
    cx_buffer_free(&reader->attributes);
    cx_buffer_free(&reader->folder_path);
    cx_fd_close(&reader->folder_fd);
    cx_free(&reader);
}

/* ---- what commands print */

static bool take_output(void *arg, cx_bytes output, cx_err *err)
{
    cx_item_reader *reader = arg;

    cx_targets_renew(&reader->create->targets); /* a command may say nothing for hours */
    if (output.size == 0)
        return cx_create_check_time(reader->create, err);
    if (reader->item->content_bytes + (int64_t)output.size > CX_CREATE_FILE_BYTES_MAX)
        return cx_fail(err, CX_TOO_LARGE, "it has more bytes than a backup can hold");
    return cx_create_count_bytes(reader->create, (int64_t)output.size, err) &&
           cx_slicer_add(reader->slicer, output, err);
}

static bool read_stdin(cx_item_reader *reader, cx_err *err)
{
    CX_AUTO(cx_free) uint8_t *block = cx_alloc(READ_SIZE, 1);

    for (;;) {
        struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
        const bool is_ready = poll(&input, 1, SILENCE_MS) > 0;
        const ssize_t size = is_ready ? read(STDIN_FILENO, block, READ_SIZE) : 0;

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (size < 0 && errno != EINTR && errno != EAGAIN)
            return cx_fail_errno(err, "read stdin");
        if (is_ready && size == 0)
            break;
        if (!take_output(reader, (cx_bytes){block, size < 0 ? 0 : (size_t)size}, err))
            return false;
    }
    if (reader->item->content_bytes > 0 || reader->create->spec->allow_missing)
        return true;
    cx_fail(err, CX_INVALID, "stdin is empty");
    return cx_hint(err,
                   "has the command before it failed? --allow-missing makes the backup anyway");
}

static bool run_stream(cx_item_reader *reader, const cx_create_stream *stream, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    cx_proc_spec spec = {.argv = stream->argv,
                         .env = stream->env,
                         .timeout_ms = stream->timeout_ms,
                         .output_max = ERRORS_MAX,
                         .take = take_output,
                         .arg = reader};

    if (stream->argv == NULL)
        return read_stdin(reader, err);
    if (!cx_proc_run(&spec, &result, err))
        return cx_wrap(err, "%s", stream->path);
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "%s: its command has not ended in time", stream->path);
    if ((stream->hear != NULL &&
         stream->hear(stream->arg, &result, &reader->create->created->missing)) ||
        result.status == 0)
        return true;
    cx_fail(err, CX_UNAVAILABLE, "%s: its command has failed with exit status %d", stream->path,
            result.status);
    if (stream->failure != NULL)
        *stream->failure = *err;
    return cx_fail(err, err->code, "%s: %.300s", err->message,
                   result.errors.size > 0 ? (const char *)result.errors.data : "it says nothing");
}

/* As for a file, its time is that of the last byte. A move takes the duration of a dump from that. */
static bool read_stream(cx_item_reader *reader, cx_record *item, cx_err *err)
{
    if (!cx_slicer_begin(reader->slicer, item, err) ||
        (!reader->create->spec->dry_run &&
         !run_stream(reader, &reader->part->component->streams[item->stream - 1], err)))
        return false;
    item->entry.identity.mtime.tv_sec = time(NULL);
    return cx_slicer_end(reader->slicer, err);
}

/* ---- entries on disk */

/* As cx_walk_open. Most entries are in the folder of the one before. */
static int open_entry(cx_item_reader *reader, int flags)
{
    const cx_walk_entry *entry = &reader->item->entry;
    const cx_walk *walk = &reader->part->walk;
    const char *name = strrchr(entry->path, '/');
    cx_bytes folder = {(const uint8_t *)entry->path,
                       name == NULL ? 0 : (size_t)(name - entry->path)};

    if (name == NULL || folder.size < walk->tops[entry->root].name_size)
        return cx_walk_open(walk, entry, flags);
    if (reader->folder_fd < 0 || reader->folder_root != entry->root ||
        !cx_bytes_equal(folder, cx_buffer_bytes(&reader->folder_path))) {
        cx_fd_close(&reader->folder_fd);
        cx_buffer_clear(&reader->folder_path);
        cx_buffer_add(&reader->folder_path, folder.data, folder.size);
        reader->folder_root = entry->root;
        reader->folder_fd = cx_walk_open_folder(walk, entry, &name);
    }
    return reader->folder_fd < 0 ? -1
                                 : cx_walk_open_in(walk, entry, reader->folder_fd,
                                                   entry->path + folder.size + 1, flags);
}

/* file: what is open of the entry; -1: nothing, or a snapshot of it. Owner, mode and ACL are read from one descriptor, because
 * the walk may have seen another file. */
static void read_attributes(cx_item_reader *reader, int file)
{
    cx_record *item = reader->item;
    cx_file_identity *identity = &item->entry.identity;
    CX_AUTO(cx_attributes_free) cx_attributes attributes = {0};
    CX_AUTO(cx_fd_close) int fd = file >= 0 ? -1 : open_entry(reader, O_PATH);
    struct stat info;

    if (fd >= 0 && fstat(fd, &info) == 0 &&
        (info.st_mode & S_IFMT) == cx_walk_type(item->entry.kind)) {
        identity->mode = info.st_mode & 07777;
        identity->uid = info.st_uid;
        identity->gid = info.st_gid;
        file = fd;
    }
    if (file >= 0)
        cx_attributes_read(file, &attributes);
    cx_buffer_clear(&reader->attributes);
    cx_listing_add_attributes(&attributes, &reader->attributes);
    item->attributes = cx_buffer_bytes(&reader->attributes);
    item->mode = cx_attributes_mode(&attributes, identity->mode);
    reader->create->created->attributes_left_out += attributes.left_out;
}

/* Whether the error means that the file is gone. Another file, or a link on the way, may be in its place. */
static bool is_gone(int error)
{
    return error == ENOENT || error == ELOOP || error == ENXIO || error == ENOTDIR ||
           error == EXDEV;
}

/* Opens the file, unless *fd has it from an earlier try: its name may be gone by now. What is read is the open file's own size. */
static bool open_file(cx_item_reader *reader, int *fd, cx_err *err)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    cx_record *item = reader->item;
    CX_AUTO(cx_free) char *snapshot = NULL;
    struct stat info;

    if (item->is_database && item->snapshot == 0 &&
        !cx_create_snapshot(reader->create, reader->part, item, err))
        return false;
    if (item->vanished)
        return true;
    if (item->snapshot != 0) {
        snapshot = cx_create_snapshot_path(reader->create, item->snapshot);
        cx_fd_close(fd);
        *fd = open(snapshot, flags);
        return (*fd >= 0 && unlink(snapshot) == 0) || cx_fail_errno(err, "open %s", snapshot);
    }
    if (*fd < 0)
        *fd = open_entry(reader, flags);
    if (*fd < 0 ? !is_gone(errno) : fstat(*fd, &info) < 0)
        return cx_fail_errno(err, "open %s", item->entry.path);
    item->vanished = *fd < 0 || !S_ISREG(info.st_mode);
    if (item->vanished) {
        cx_create_note_change(reader->create, reader->part, item);
        return true;
    }
    item->entry.identity = cx_identity_from(&info);
    item->content_bytes = info.st_size;
    return info.st_size <= CX_CREATE_FILE_BYTES_MAX ||
           cx_fail(err, CX_TOO_LARGE, "it has more bytes than a backup can hold");
}

/* A database that nobody used when the tree was walked, and that somebody has written to since: what was read may
 * be torn, so a snapshot is taken instead. Once only. */
static bool needs_snapshot(const struct part *part, cx_record *item)
{
    const char *name;
    CX_AUTO(cx_fd_close) int folder = -1;

    if (!part->component->is_foreign || item->is_retried)
        return false;
    folder = cx_walk_open_folder(&part->walk, &item->entry, &name);
    if (folder < 0 || !cx_snapshot_is_database(folder, name))
        return false;
    return item->is_retried = item->is_database = true;
}

/* A program that writes a file anew empties it first. A try in between would save the empty file as one that rests. */
static void await_content(int fd)
{
    struct stat info;

    for (int waited_ms = 0; waited_ms < REFILL_MS; waited_ms += REFILL_STEP_MS) {
        if (cx_interrupted() || fstat(fd, &info) < 0 || info.st_size > 0)
            return;
        (void)poll(NULL, 0, REFILL_STEP_MS);
    }
}

/* A file that changes is read again. The last try keeps what it gets. */
static bool read_file(cx_item_reader *reader, cx_err *err)
{
    cx_record *item = reader->item;
    const cx_file_identity walked = item->entry.identity;
    CX_AUTO(cx_fd_close) int fd = -1;

    for (int tries = 1; tries <= READ_TRIES; tries++) {
        if (!open_file(reader, &fd, err))
            return cx_create_leave_out(reader->create, reader->part, item, err);
        if (item->vanished)
            return true;
        /* A database can rest in the middle of a transaction. */
        if (!cx_identity_same_file(&walked, &item->entry.identity) &&
            needs_snapshot(reader->part, item)) {
            tries = 0;
            continue;
        }
        item->is_watched = item->snapshot == 0 && !item->entry.is_database &&
                           cx_reread_watch(&reader->disk, fd, &item->entry.identity);
        if (!cx_slicer_read(reader->slicer, item, fd, tries < READ_TRIES, err))
            return false;
        if (item->vanished)
            return true;
        if (!item->has_changed)
            break;
        if (item->snapshot != 0)
            return cx_packer_fail_memory(err);
        if (tries < READ_TRIES && item->entry.identity.size > 0)
            await_content(fd);
        if (needs_snapshot(reader->part, item))
            tries = 0;
    }
    item->is_known = !item->has_changed;
    if (item->has_changed)
        cx_create_note_change(reader->create, reader->part, item);
    read_attributes(reader, item->snapshot != 0 ? -1 : fd);
    return true;
}

bool cx_item_read(cx_item_reader *reader, cx_record *item, cx_err *err)
{
    reader->item = item;
    item->is_known = item->entry.kind != CX_ENTRY_FILE;
    item->attributes = item->pieces = (cx_bytes){0};
    if (item->stream != 0)
        return read_stream(reader, item, err);
    if (item->entry.kind == CX_ENTRY_FILE)
        return read_file(reader, err);
    if (item->entry.kind != CX_ENTRY_LINK && item->entry.kind != CX_ENTRY_HARD_LINK)
        read_attributes(reader, -1);
    return true;
}
