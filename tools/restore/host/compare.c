/* Whether a file on disk has the content that it has in a backup. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "host.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"

enum { READ_SIZE = 64 * 1024 };

struct file {
    int fd;
    const char *path;
    off_t at;
};

static bool fail_differs(cx_err *err)
{
    return cx_fail(err, CX_CORRUPT, "its content differs from the backup");
}

bool restore_read_digest(int fd, const char *path, uint8_t digest[32], cx_err *err)
{
    uint8_t block[READ_SIZE];
    EVP_MD_CTX *sum = EVP_MD_CTX_new();
    ssize_t size;

    EVP_DigestInit_ex(sum, EVP_sha256(), NULL);
    while ((size = read(fd, block, sizeof block)) > 0 && !cx_interrupted())
        EVP_DigestUpdate(sum, block, (size_t)size);
    if (size < 0)
        cx_fail_errno(err, "read %s", path);
    else if (size > 0)
        cx_fail(err, CX_INTERRUPTED, "interrupted");
    EVP_DigestFinal_ex(sum, digest, NULL);
    EVP_MD_CTX_free(sum);
    return size == 0;
}

bool restore_compare_digest(int fd, const cx_content_entry *entry, cx_err *err)
{
    uint8_t digest[sizeof entry->sha256];

    return restore_read_digest(fd, entry->path, digest, err) &&
           (memcmp(digest, entry->sha256, sizeof digest) == 0 || fail_differs(err));
}

/* ---- a file with holes: its digest depends on where they were, so it is compared with the stored pieces */

static bool is_entry(const cx_content_entry *entry, void *wanted)
{
    return entry == wanted;
}

static bool rewind_file(void *arg, cx_err *err)
{
    (void)err;
    ((struct file *)arg)->at = 0;
    return true;
}

static bool begin_file(void *arg, const cx_file_entry *entry, cx_err *err)
{
    (void)entry;
    return rewind_file(arg, err);
}

static bool compare_data(void *arg, cx_bytes piece, cx_err *err)
{
    struct file *file = arg;
    CX_AUTO(cx_free) uint8_t *block = cx_alloc(piece.size, 1);
    const ssize_t size = pread(file->fd, block, piece.size, file->at);

    if (size < 0)
        return cx_fail_errno(err, "read %s", file->path);
    file->at += size;
    return cx_bytes_equal(piece, (cx_bytes){block, (size_t)size}) || fail_differs(err);
}

static bool compare_hole(void *arg, int64_t size, cx_err *err)
{
    const uint8_t zeros[READ_SIZE] = {0};
    struct file *file = arg;
    const off_t end = file->at + size;

    while ((file->at = lseek(file->fd, file->at, SEEK_DATA)) >= 0 && file->at < end) {
        const off_t left = end - file->at;

        if (!compare_data(file, (cx_bytes){zeros, left < READ_SIZE ? (size_t)left : READ_SIZE},
                          err))
            return false;
    }
    if (file->at < 0 && errno != ENXIO)
        return cx_fail_errno(err, "read %s", file->path);
    file->at = end;
    return true;
}

bool restore_compare_file(const restore_backup *backup, cx_content_entry *entry, int folder,
                          cx_err *err)
{
    CX_AUTO(cx_fd_close)
    int fd = cx_open_beneath(folder, entry->path, O_RDONLY | O_NONBLOCK | O_NOCTTY, 0);
    const cx_content_sink sink = {.begin = begin_file,
                                  .data = compare_data,
                                  .hole = compare_hole,
                                  .end = rewind_file,
                                  .arg = &(struct file){fd, entry->path, 0}};
    struct stat info;

    if (fd < 0 || fstat(fd, &info) < 0)
        return cx_fail_errno(err, "open %s", entry->path);
    if (!S_ISREG(info.st_mode))
        return cx_fail(err, CX_INVALID, "%s is not a regular file", entry->path);
    if (info.st_size != entry->size)
        return fail_differs(err);
    if (entry->listed == NULL || !entry->listed->has_holes)
        return restore_compare_digest(fd, entry, err);
    return cx_content_read(&(cx_content_spec){.repo = backup->repo,
                                              .manifest = backup->manifest,
                                              .index = &backup->index,
                                              .identities = backup->identities,
                                              .filter = is_entry,
                                              .filter_arg = entry,
                                              .sink = &sink},
                           cx_manifest_find(backup->manifest, entry->component), err);
}

/* ---- SQLite databases */

static bool has_digest(const char *path, const cx_content_entry *entry)
{
    CX_AUTO(cx_fd_close)
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    cx_err ignored;

    return fd >= 0 && restore_compare_digest(fd, entry, &ignored);
}

/* Takes a snapshot as the backup does: root lets the owner of a database parse it. */
static bool take_snapshot(const char *path, const struct stat *info, const char *copy, cx_err *err)
{
    if (geteuid() != 0 || info->st_uid == 0)
        return cx_snapshot_take(path, copy, err);

    CX_AUTO(cx_free) char *parent = restore_parent(path);
    CX_AUTO(cx_fd_close) int folder = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    CX_AUTO(cx_user_free) cx_user owner = cx_user_by_id(info->st_uid, info->st_gid);

    return folder >= 0 && cx_snapshot_take_as(&owner, folder, restore_name(path), copy, err);
}

/* The backup has either the file itself or a snapshot, whose header differs from that of its source. */
bool restore_is_same_database(const char *path, const struct stat *info,
                              const cx_content_entry *entry)
{
    CX_AUTO(cx_free) char *wal = cx_format("%s-wal", path), *copy = NULL;
    CX_AUTO(cx_scratch_close) cx_scratch scratch = {0};
    struct stat log;
    const bool has_log = lstat(wal, &log) == 0 && log.st_size > 0;
    cx_err ignored;

    if (!S_ISREG(info->st_mode) || info->st_size > entry->size ||
        (!has_log && info->st_size != entry->size) || !cx_snapshot_is_database(AT_FDCWD, path))
        return false;
    if (!has_log && has_digest(path, entry))
        return true;
    if (!cx_scratch_open(NULL, "cx-compare-", &scratch, &ignored))
        return false;
    copy = cx_path_join(scratch.path, "database");
    return take_snapshot(path, info, copy, &ignored) && has_digest(copy, entry);
}

static bool pass_entry(void *arg, const cx_file_entry *entry, cx_err *err)
{
    (void)arg, (void)entry, (void)err;
    return true;
}

/* Ends the reading, since the first piece says all. */
static bool judge_head(void *is_database, cx_bytes piece, cx_err *err)
{
    *(bool *)is_database = cx_snapshot_is_header(piece);
    return cx_fail(err, CX_EXISTS, "the beginning is enough");
}

static bool judge_hole(void *is_database, int64_t size, cx_err *err)
{
    (void)size;
    return judge_head(is_database, (cx_bytes){0}, err);
}

static bool pass_end(void *arg, cx_err *err)
{
    return pass_entry(arg, NULL, err);
}

bool restore_may_be_saved_database(const restore_backup *backup, const cx_content_entry *entry)
{
    bool is_database = true;
    const cx_content_sink sink = {.begin = pass_entry,
                                  .data = judge_head,
                                  .hole = judge_hole,
                                  .end = pass_end,
                                  .arg = &is_database};
    const cx_content_spec spec = {.filter = is_entry, .filter_arg = (void *)entry, .sink = &sink};
    cx_err ignored;

    (void)!cx_host_view_read(&backup->view, &spec, entry->component, &ignored);
    return is_database;
}
