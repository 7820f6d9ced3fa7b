#include "repo/read/extract.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/walk.h"
#include "repo/read/extract_private.h"

enum {
    HOLE_SIZE = 4096, /* what a file system takes for a few bytes */
    WRITE_OUT_BYTES = 4 * 1024 * 1024,
    SMALL_MAX = 256 * 1024, /* bytes of a file that is left to a thread */
};

void cx_extract_close_parent(struct parent *parent)
{
    cx_fd_close(&parent->fd);
    cx_free(&parent->path);
    parent->is_known = false;
}

static void free_ids(cx_map **ids)
{
    void *id;

    for (size_t at = 0; cx_map_next(*ids, &at, NULL, &id);)
        cx_free(&id);
    cx_map_close(ids);
}

void cx_extract_close_files(cx_extract *extract)
{
    for (size_t i = 0; i < extract->cached_count && i < CACHED_FILES; i++)
        cx_fd_close(&extract->cached[i]);
    extract->cached_count = 0;
}

bool cx_extract_open(const char *folder, cx_extract **extract, cx_err *err)
{
    cx_extract *new_extract;
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0)
        return cx_fail_errno(err, "open directory %s", folder);
    new_extract = cx_alloc(1, sizeof *new_extract);
    *new_extract = (cx_extract){.top = fd,
                                .name = cx_strdup(folder),
                                .is_root = geteuid() == 0,
                                .parent.fd = -1,
                                .file = -1,
                                .users = cx_map_open(),
                                .groups = cx_map_open()};
    *extract = new_extract;
    return true;
}

void cx_extract_close(cx_extract **owner)
{
    cx_extract *extract = CX_TAKE(*owner);

    if (extract == NULL)
        return;
    cx_flow_close(&extract->flow);
    cx_flow_close(&extract->flushing);
    cx_extract_drop_batch(extract->batch);
    for (size_t i = 0; i < extract->folder_count; i++) {
        cx_free(&extract->folders[i].path);
        cx_attributes_free(&extract->folders[i].attributes);
    }
    cx_attributes_free(&extract->attributes.attributes);
    cx_faults_free(&extract->withheld);
    cx_free(&extract->folders);
    cx_fd_close(&extract->top);
    cx_extract_close_parent(&extract->parent);
    cx_fd_close(&extract->file);
    cx_extract_close_files(extract);
    cx_free(&extract->path);
    cx_free(&extract->name);
    free_ids(&extract->users);
    free_ids(&extract->groups);
    cx_free(&extract);
}

void cx_extract_set_owner(cx_extract *extract, uid_t uid, gid_t gid)
{
    extract->has_owner = true;
    extract->uid = uid;
    extract->gid = gid;
}

void cx_extract_trust(cx_extract *extract)
{
    extract->is_trusted = true;
}

void cx_extract_keep_root(cx_extract *extract)
{
    extract->keeps_root = true;
}

void cx_extract_open_parents(cx_extract *extract)
{
    extract->has_open_parents = true;
}

bool cx_extract_owner(const cx_extract *extract, uid_t *uid, gid_t *gid)
{
    *uid = extract->uid;
    *gid = extract->gid;
    return extract->has_owner;
}

bool cx_extract_fail(const cx_extract *extract, const char *path, cx_err *err)
{
    if (errno == ELOOP || errno == EXDEV || errno == ENOTDIR)
        return cx_fail(err, CX_INVALID, "%s/%s: its path leads through a link", extract->name,
                       path);
    if (errno == EEXIST)
        return cx_fail(err, CX_INVALID, "%s/%s is listed twice", extract->name, path);
    return cx_fail_errno(err, "restore %s/%s", extract->name, path);
}

/* Each part of the way that is missing is made: a single file can be restored without its folders. */
static bool make_parents(const cx_extract *extract, const char *parent, int *made, cx_err *err)
{
    CX_AUTO(cx_free) char *part = cx_strdup(parent);
    CX_AUTO(cx_fd_close) int fd = dup(extract->top);

    for (char *at = part; at != NULL && fd >= 0;) {
        char *slash = strchr(at, '/');

        if (slash != NULL)
            *slash = '\0';
        if (mkdirat(fd, at, 0700) == 0 ? extract->has_open_parents && fchmodat(fd, at, 0755, 0) < 0
                                       : errno != EEXIST)
            return cx_extract_fail(extract, parent, err);

        int next = cx_open_beneath(fd, at, O_RDONLY | O_DIRECTORY, 0);

        cx_fd_close(&fd);
        fd = next;
        at = slash == NULL ? NULL : slash + 1;
    }
    if (fd < 0)
        return cx_extract_fail(extract, parent, err);
    *made = fd;
    fd = -1;
    return true;
}

/* Opens the folder of the path; most entries are in the same one as the last. */
bool cx_extract_open_parent(const cx_extract *extract, struct parent *parent, const char *path,
                            const char **name, cx_err *err)
{
    const char *slash = strrchr(path, '/');
    const size_t size = slash == NULL ? 0 : (size_t)(slash - path);
    CX_AUTO(cx_free) char *folder = NULL;

    *name = slash == NULL ? path : slash + 1;
    if (parent->path != NULL && strncmp(parent->path, path, size) == 0 &&
        parent->path[size] == '\0')
        return true;
    cx_extract_close_parent(parent);
    folder = cx_strndup(path, size);
    parent->fd = cx_open_beneath(extract->top, size == 0 ? "." : folder, O_PATH | O_DIRECTORY, 0);
    if (parent->fd < 0 && errno == ENOENT && !make_parents(extract, folder, &parent->fd, err))
        return false;
    if (parent->fd < 0)
        return cx_extract_fail(extract, path, err);
    parent->path = CX_TAKE(folder);
    return true;
}

/* ---- entries */

static void keep_folder(cx_extract *extract, const char *path)
{
    if (extract->folder_count == extract->folder_capacity) {
        extract->folder_capacity =
            extract->folder_capacity == 0 ? 64 : extract->folder_capacity * 2;
        extract->folders =
            cx_realloc(extract->folders, extract->folder_capacity, sizeof *extract->folders);
    }
    extract->folders[extract->folder_count] = extract->attributes;
    extract->attributes.attributes = (cx_attributes){0}; /* the folder has them now */
    extract->folders[extract->folder_count++].path = cx_strdup(path);
}

/* The file is one that this restore has made: nobody else can put anything into the folder meanwhile. */
static bool begin_hard_link(cx_extract *extract, const cx_file_entry *entry, const char *name,
                            cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    CX_AUTO(cx_free) char *held = NULL;
    struct stat info;

    if (!cx_entry_check_path(entry->target, err))
        return false;
    fd = cx_open_beneath(extract->top, entry->target, O_PATH, 0);
    if (fd < 0 && !cx_extract_wait(extract, err)) /* a thread may have yet to make it */
        return false;
    if (fd < 0)
        fd = cx_open_beneath(extract->top, entry->target, O_PATH, 0);
    if (fd < 0 || fstat(fd, &info) < 0 || !S_ISREG(info.st_mode))
        return cx_fail(err, CX_INVALID,
                       "%s/%s is a hard link to %s, which is not a file in the backup",
                       extract->name, entry->path, entry->target);
    held = cx_beneath_path(fd, NULL);
    return linkat(AT_FDCWD, held, extract->parent.fd, name, AT_SYMLINK_FOLLOW) == 0 ||
           cx_extract_fail(extract, entry->path, err);
}

/* A pipe or a device. It is not opened: that could do something. */
static bool begin_special(cx_extract *extract, const cx_file_entry *entry, const char *name,
                          cx_err *err)
{
    const struct folder *attributes = &extract->attributes;
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, attributes->mtime};
    dev_t device = makedev(entry->device_major, entry->device_minor);
    CX_AUTO(cx_fd_close) int fd = -1;

    if (entry->kind != CX_ENTRY_PIPE && !(extract->is_trusted && extract->is_root)) {
        cx_extract_withhold(extract, entry, "it is a device, and is not restored");
        return true;
    }
    if (mknodat(extract->parent.fd, name, cx_walk_type(entry->kind) | 0600, device) < 0)
        return cx_extract_fail(extract, entry->path, err);
    fd = openat(extract->parent.fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 ||
        (extract->is_root && fchownat(extract->parent.fd, name, attributes->uid, attributes->gid,
                                      AT_SYMLINK_NOFOLLOW) < 0) ||
        fchmodat(extract->parent.fd, name, attributes->mode, 0) < 0)
        return cx_extract_fail(extract, entry->path, err);
    extract->lost += cx_attributes_apply(&attributes->attributes, fd);
    return utimensat(extract->parent.fd, name, times, AT_SYMLINK_NOFOLLOW) == 0 ||
           cx_extract_fail(extract, entry->path, err);
}

bool cx_extract_begin(cx_extract *extract, const cx_file_entry *entry, cx_err *err)
{
    const char *name;

    extract->is_small = false;
    if (!cx_entry_check_path(entry->path, err))
        return false;
    if (entry->kind == CX_ENTRY_HARD_LINK)
        return cx_extract_open_parent(extract, &extract->parent, entry->path, &name, err) &&
               begin_hard_link(extract, entry, name, err);
    cx_attributes_free(&extract->attributes.attributes);
    extract->attributes = cx_extract_choose_attributes(extract, entry);
    if (entry->kind == CX_ENTRY_FOLDER)
        keep_folder(extract, entry->path);
    /* An ACL stays with this thread, because names are looked up for it. */
    extract->is_small = entry->kind == CX_ENTRY_FOLDER || entry->kind == CX_ENTRY_LINK ||
                        (entry->kind == CX_ENTRY_FILE && entry->size <= SMALL_MAX &&
                         !entry->is_sparse && extract->attributes.attributes.count == 0);
    if (extract->is_small)
        return cx_extract_begin_small(extract, entry, err);
    if (!cx_extract_open_parent(extract, &extract->parent, entry->path, &name, err))
        return false;
    cx_free(&extract->path);
    extract->path = cx_strdup(entry->path);
    if (entry->kind != CX_ENTRY_FILE)
        return begin_special(extract, entry, name, err);
    extract->is_sparse = entry->is_sparse;
    extract->written = 0;
    extract->unstarted_bytes = 0;
    extract->file = openat(extract->parent.fd, name, NEW_FILE_FLAGS, 0600);
    return extract->file >= 0 || cx_extract_fail(extract, entry->path, err);
}

static bool is_zero(cx_bytes bytes)
{
    return bytes.data[0] == 0 && memcmp(bytes.data, bytes.data + 1, bytes.size - 1) == 0;
}

/* How many bytes up to the end of a block, or of the piece, and whether they are zeros. */
static size_t next_block(int64_t at, cx_bytes piece, bool *is_hole)
{
    size_t size = HOLE_SIZE - (size_t)(at % HOLE_SIZE);

    if (size > piece.size)
        size = piece.size;
    *is_hole = is_zero((cx_bytes){piece.data, size});
    return size;
}

/* Passes over blocks of zeros, which become holes. */
static bool write_sparse(cx_extract *extract, cx_bytes piece, cx_err *err)
{
    while (piece.size > 0) {
        bool is_hole, next_is_hole;
        size_t size = next_block(extract->written, piece, &is_hole);

        while (size < piece.size) {
            size_t next =
                next_block(extract->written + (int64_t)size,
                           (cx_bytes){piece.data + size, piece.size - size}, &next_is_hole);

            if (next_is_hole != is_hole)
                break;
            size += next;
        }
        if (is_hole && lseek(extract->file, (off_t)size, SEEK_CUR) < 0)
            return cx_extract_fail(extract, extract->path, err);
        if (!is_hole &&
            !cx_write_all(extract->file, (cx_bytes){piece.data, size}, extract->path, err))
            return false;
        extract->written += (int64_t)size;
        piece = (cx_bytes){piece.data + size, piece.size - size};
    }
    return true;
}

/* The disk starts on a large file now, so that the flush in the end has less to wait for. */
static void start_writing(cx_extract *extract, size_t bytes_min)
{
    if (extract->unstarted_bytes < bytes_min)
        return;
    (void)sync_file_range(extract->file, 0, 0, SYNC_FILE_RANGE_WRITE);
    extract->unstarted_bytes = 0;
}

bool cx_extract_data(cx_extract *extract, cx_bytes piece, cx_err *err)
{
    if (extract->is_small) {
        cx_buffer_add(&extract->batch->content, piece.data, piece.size);
        return true;
    }
    if (extract->is_sparse ? !write_sparse(extract, piece, err)
                           : !cx_write_all(extract->file, piece, extract->path, err))
        return false;
    extract->unstarted_bytes += piece.size;
    start_writing(extract, WRITE_OUT_BYTES);
    return true;
}

bool cx_extract_hole(cx_extract *extract, int64_t size, cx_err *err)
{
    off_t end;

    if (extract->is_small) {
        memset(cx_buffer_reserve_raw(&extract->batch->content, (size_t)size), 0, (size_t)size);
        extract->batch->content.size += (size_t)size;
        return true;
    }
    extract->written += size;
    end = lseek(extract->file, size, SEEK_CUR);
    return (end >= 0 && ftruncate(extract->file, end) == 0) ||
           cx_extract_fail(extract, extract->path, err);
}

/* Closes the file, but only when some more are written. By then it is on the disk, and its pages can hold the next files. So a
 * large restore takes little memory from others, and does not touch new memory all the time, which is slow in a virtual machine. */
static void close_later(cx_extract *extract)
{
    int *oldest = &extract->cached[extract->cached_count % CACHED_FILES];

    if (extract->cached_count++ >= CACHED_FILES) {
        (void)posix_fadvise(*oldest, 0, 0, POSIX_FADV_DONTNEED);
        cx_fd_close(oldest);
    }
    *oldest = extract->file;
    extract->file = -1;
}

bool cx_extract_end(cx_extract *extract, cx_err *err)
{
    bool done;

    if (extract->file < 0)
        return true;
    done =
        ((!extract->is_sparse || ftruncate(extract->file, extract->written) == 0) &&
         cx_extract_set_attributes(extract, extract->file, &extract->attributes, &extract->lost)) ||
        cx_extract_fail(extract, extract->path, err);
    start_writing(extract, SMALL_MAX);
    close_later(extract);
    return done;
}

bool cx_extract_remove(cx_extract *extract, const char *path, bool *removed, cx_err *err)
{
    const char *name;

    cx_fd_close(&extract->file);
    cx_extract_close_files(extract); /* else it might keep its room on the disk */
    if (!cx_entry_check_path(path, err) || !cx_extract_wait(extract, err) ||
        !cx_extract_open_parent(extract, &extract->parent, path, &name, err))
        return false;
    *removed = unlinkat(extract->parent.fd, name, 0) == 0;
    return *removed || errno == ENOENT || errno == EISDIR || errno == ENAMETOOLONG ||
           cx_extract_fail(extract, path, err);
}

bool cx_extract_take(cx_extract *extract, const cx_file_entry *entry, int folder, bool *is_taken,
                     cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = cx_open_beneath(folder, entry->path, O_PATH, 0);
    const char *name;

    if (!cx_extract_open_parent(extract, &extract->parent, entry->path, &name, err))
        return false;
    *is_taken = fd >= 0 && renameat(folder, entry->path, extract->parent.fd, name) == 0;
    return !*is_taken || cx_extract_adjust(extract, entry, fd, err);
}

bool cx_extract_finish(cx_extract *extract, cx_err *err)
{
    cx_extract_close_files(extract);
    if (!cx_extract_wait(extract, err))
        return false;
    /* From the inside out. */
    for (size_t i = extract->folder_count; i-- > 0;) {
        const struct folder *folder = &extract->folders[i];
        CX_AUTO(cx_fd_close)
        int fd = cx_open_beneath(extract->top, folder->path, O_RDONLY | O_DIRECTORY, 0);

        if (fd < 0 || !cx_extract_set_attributes(extract, fd, folder, &extract->lost))
            return cx_extract_fail(extract, folder->path, err);
    }
    return cx_extract_flush(extract, err);
}
