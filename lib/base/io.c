#include "base/io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <sodium.h>

#include "base/rights.h"
#include "base/text.h"

enum {
    READ_SIZE = 64 * 1024,
    TEMP_NAME_MAX = 180, /* of the name within the temporary one, which has NAME_MAX bytes itself */
    LINKS_MAX = 8,
    ACL_SIZE_MAX = 64 * 1024,
    TEMP_RANDOM_SIZE = 8, /* bytes: no two stages ever choose the same */
};

static const char temp_mark[] = ".cxtmp-";
static const char access_list[] = "system.posix_acl_access";

/* ---- reading */

/* Opening and reading a FIFO may wait for ever, so only what the shell itself makes of <(...) is
 * read beside regular files. */
static bool open_for_reading(const char *path, int flags, int *fd, struct stat *info, cx_err *err)
{
    CX_AUTO(cx_fd_close)
    int new_fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY | flags);

    if (new_fd < 0)
        return cx_fail_errno(err, "open %s", path) || cx_advise_rights(err, path);
    if (fstat(new_fd, info) < 0)
        return cx_fail_errno(err, "stat %s", path);
    if (S_ISDIR(info->st_mode))
        return cx_fail(err, CX_INVALID, "%s is a directory", path);
    if (!S_ISREG(info->st_mode) && !cx_starts_with(path, "/dev/"))
        return cx_fail(err, CX_INVALID, "%s is not a regular file", path);
    if (!S_ISREG(info->st_mode) && fcntl(new_fd, F_SETFL, 0) < 0)
        return cx_fail_errno(err, "open %s", path);
    *fd = new_fd;
    new_fd = -1;
    return true;
}

/* Reads to the end. What was added is taken away again when it fails. */
static bool read_to_end(int fd, const char *name, size_t size_max, size_t expected, cx_buffer *data,
                        cx_err *err)
{
    size_t before = data->size;

    for (size_t step = expected < size_max ? expected + 1 : READ_SIZE;;) {
        ssize_t count = read(fd, cx_buffer_reserve_raw(data, step), step);

        step = READ_SIZE;
        if (count < 0)
            cx_fail_errno(err, "read %s", name);
        else if ((size_t)count > size_max - (data->size - before))
            cx_fail(err, CX_TOO_LARGE, "%s has more than %zu bytes", name, size_max);
        else if (count > 0) {
            data->size += (size_t)count;
            data->data[data->size] = '\0';
            if (data->capacity - data->size > 1) /* fill what is there before it grows */
                step = data->capacity - data->size - 1;
            continue;
        } else {
            data->data[data->size] = '\0';
            return true;
        }
        data->size = before;
        data->data[before] = '\0';
        return false;
    }
}

/* ---- paths */

/* The folder of a path, as open(2) wants it, and the name in it. */
static bool split_path(const char *path, char **folder, const char **name, cx_err *err)
{
    const char *slash = strrchr(path, '/');

    *name = slash == NULL ? path : slash + 1;
    if (**name == '\0' || strcmp(*name, ".") == 0 || strcmp(*name, "..") == 0)
        return cx_fail(err, CX_INVALID, "'%s' is not the name of a file", path);
    if (slash == NULL)
        *folder = cx_strdup(".");
    else
        *folder = cx_strndup(path, slash == path ? 1 : (size_t)(slash - path));
    return true;
}

static bool sync_parent(const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = NULL;
    const char *name;

    return split_path(path, &folder, &name, err) && cx_sync_folder(folder, err);
}

bool cx_give_to_owner(int fd, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = NULL;
    const char *name;
    struct stat info;

    /* A thread that acts as the owner has made it that user's already. */
    if (geteuid() != 0 || (fstat(fd, &info) == 0 && info.st_uid != 0))
        return true;
    if (!split_path(path, &folder, &name, err))
        return false;
    if (stat(folder, &info) < 0)
        return cx_fail_errno(err, "stat %s", folder);
    if (info.st_uid != 0 && fchown(fd, info.st_uid, info.st_gid) < 0)
        return cx_fail_errno(err, "give %s to the owner of its directory", path);
    return true;
}

/* Adds the permissions that the umask has taken away. A file system without modes refuses that. */
static void undo_umask(int fd, mode_t mode)
{
    struct stat info;

    if ((mode & CX_MODE_MASKED) == 0 && fstat(fd, &info) == 0 && (mode & ~info.st_mode) != 0)
        (void)fchmod(fd, (info.st_mode | mode) & ALLPERMS);
}

static bool set_folder_rights(const char *path, mode_t mode, cx_err *err)
{
    CX_AUTO(cx_fd_close)
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0)
        return geteuid() != 0 || cx_fail_errno(err, "open %s", path);
    undo_umask(fd, mode);
    return cx_give_to_owner(fd, path, err);
}

static bool make_folder(const char *path, mode_t mode, bool *changed, cx_err *err)
{
    struct stat info;

    if (mkdir(path, mode & ALLPERMS) == 0) {
        *changed = true;
        return set_folder_rights(path, mode, err) && sync_parent(path, err);
    }
    /* Not only EEXIST: what is on a read-only file system or in a foreign folder may be there. */
    int number = errno;

    if (stat(path, &info) == 0) {
        if (S_ISDIR(info.st_mode))
            return true;
        return cx_fail(err, CX_EXISTS, "%s exists and is not a directory", path);
    }
    errno = number;
    return cx_fail_errno(err, "make directory %s", path) || cx_advise_rights(err, path);
}

/* ---- stages */

static bool is_temp_name(const char *name)
{
    const char *mark = NULL;

    if (name[0] != '.')
        return false;
    for (const char *at = strstr(name, temp_mark); at != NULL; at = strstr(at + 1, temp_mark))
        mark = at;
    if (mark == NULL || mark == name)
        return false;

    const char *rest = mark + strlen(temp_mark);
    size_t digits = strspn(rest, "0123456789");

    if (digits == 0 || rest[digits] != '-')
        return false;
    rest += digits + 1;
    return strlen(rest) == 2 * TEMP_RANDOM_SIZE && strspn(rest, "0123456789abcdef") == strlen(rest);
}

static char *temp_name(const char *name)
{
    uint8_t random[TEMP_RANDOM_SIZE];

    cx_random(random, sizeof(random));

    CX_AUTO(cx_free) char *digits = cx_hex((cx_bytes){random, sizeof(random)});

    return cx_format(".%.*s%s%ld-%s", TEMP_NAME_MAX, name, temp_mark, (long)getpid(), digits);
}

static bool fail_to_create(cx_err *err, const char *path)
{
    bool missing = errno == ENOENT || errno == ENOTDIR;

    cx_fail_errno(err, "create %s", path);
    if (missing)
        err->code = CX_CANT_CREATE;
    return cx_advise_rights(err, path);
}

/* In such a directory (chattr +a) no name can be removed or renamed, so a stage has none until it is whole. */
static bool is_append_only(int folder)
{
    struct statx about;

    return statx(folder, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &about) == 0 &&
           (about.stx_attributes & STATX_ATTR_APPEND) != 0;
}

static int link_unnamed(const cx_stage *stage)
{
    CX_AUTO(cx_free) char *path = cx_format("/proc/self/fd/%d", stage->fd);

    return linkat(AT_FDCWD, path, stage->dir_fd, stage->name, AT_SYMLINK_FOLLOW);
}

static bool rename_stage(cx_stage *stage, cx_err *err)
{
    if ((stage->temp != NULL ? renameat(stage->dir_fd, stage->temp, stage->dir_fd, stage->name)
                             : link_unnamed(stage)) < 0) {
        if (stage->temp == NULL && errno == EEXIST)
            errno = EPERM;
        return cx_fail_errno(err, "replace %s", stage->path);
    }
    cx_free(&stage->temp);
    return true;
}

/* Gives the staged file its name; it stays linked under the temporary one. */
static bool link_stage(cx_stage *stage, cx_err *err)
{
    if (fsync(stage->fd) < 0)
        return cx_fail_errno(err, "fsync %s", stage->path);
    if ((stage->temp != NULL ? linkat(stage->dir_fd, stage->temp, stage->dir_fd, stage->name, 0)
                             : link_unnamed(stage)) < 0) {
        if (errno == EEXIST)
            return cx_fail(err, CX_EXISTS, "%s exists already", stage->path);
        return cx_fail_errno(err, "create %s", stage->path);
    }
    if (stage->temp != NULL && unlinkat(stage->dir_fd, stage->temp, 0) < 0)
        return cx_fail_errno(err, "remove the temporary name of %s", stage->path);
    cx_free(&stage->temp);
    if (fsync(stage->dir_fd) < 0)
        return cx_fail_errno(err, "fsync the directory of %s", stage->path);
    return true;
}

/* ---- public */

bool cx_read_file(const char *path, size_t size_max, cx_buffer *data, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    struct stat info;

    if (strcmp(path, "-") == 0)
        return read_to_end(STDIN_FILENO, "stdin", size_max, READ_SIZE, data, err);
    if (!open_for_reading(path, 0, &fd, &info, err))
        return false;
    if (S_ISREG(info.st_mode) && (uintmax_t)info.st_size > size_max)
        return cx_fail(err, CX_TOO_LARGE, "%s has %jd bytes, at most %zu are allowed", path,
                       (intmax_t)info.st_size, size_max);
    return read_to_end(fd, path, size_max, (size_t)info.st_size, data, err);
}

/* The buffer gets its room at once, so that growing leaves no copy of the secret behind; the one of
 * a failed attempt is wiped. */
static bool read_secret(const char *path, mode_t forbidden, size_t size_max, cx_buffer *data,
                        cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    struct stat info;
    size_t before = data->size;

    if (!open_for_reading(path, O_NOFOLLOW, &fd, &info, err))
        return false;
    if (!S_ISREG(info.st_mode))
        return cx_fail(err, CX_INVALID, "%s is not a regular file", path);
    if ((info.st_mode & forbidden) != 0) {
        cx_fail(err, CX_PERMISSION, "%s may be used by others than its owner (mode %04o)", path,
                (unsigned)info.st_mode & 07777U);
        return cx_hint(err, "chmod 600 %s", path);
    }
    if ((uintmax_t)info.st_size > size_max)
        return cx_fail(err, CX_TOO_LARGE, "%s has %jd bytes, at most %zu are allowed", path,
                       (intmax_t)info.st_size, size_max);

    size_t size = (size_t)info.st_size;
    uint8_t *to = cx_buffer_reserve(data, size + 1);
    size_t done = 0;

    while (done <= size) {
        ssize_t count = read(fd, to + done, size + 1 - done);

        if (count < 0 || (count == 0 && done < size) || done + (size_t)count > size) {
            if (count < 0)
                cx_fail_errno(err, "read %s", path);
            else
                cx_fail(err, CX_BUSY, "%s changed while it was read", path);
            sodium_memzero(to, size + 1);
            data->data[before] = '\0';
            return false;
        }
        if (count == 0)
            break;
        done += (size_t)count;
    }
    data->size += size;
    data->data[data->size] = '\0';
    return true;
}

void cx_read_plain_file(const char *path, size_t size_max, cx_buffer *data)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct stat info;
    char piece[4096];
    ssize_t size;

    if (fd < 0 || fstat(fd, &info) < 0 || !S_ISREG(info.st_mode))
        return;
    while (data->size < size_max && (size = read(fd, piece, sizeof piece)) > 0)
        cx_buffer_add(data, piece, (size_t)size);
}

bool cx_read_secret_file(const char *path, size_t size_max, cx_buffer *data, cx_err *err)
{
    return read_secret(path, S_IRWXG | S_IRWXO, size_max, data, err);
}

bool cx_read_group_secret(const char *path, size_t size_max, cx_buffer *data, cx_err *err)
{
    return read_secret(path, S_IWGRP | S_IXGRP | S_IRWXO, size_max, data, err);
}

char *cx_follow_own_links(const char *path)
{
    char *reached = cx_strdup(path);

    for (int i = 0; i < LINKS_MAX; i++) {
        /* Owner and target are read from one descriptor: nobody can swap the link in between. */
        CX_AUTO(cx_fd_close) int fd = open(reached, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        char target[PATH_MAX] = "";
        struct stat info;

        if (fd < 0 || fstat(fd, &info) < 0 || !S_ISLNK(info.st_mode) ||
            (info.st_uid != 0 && info.st_uid != geteuid()) ||
            readlinkat(fd, "", target, sizeof target - 1) < 0)
            break;

        CX_AUTO(cx_free) char *link = reached;
        const char *slash = target[0] == '/' ? NULL : strrchr(link, '/');

        reached = cx_format("%.*s%s", slash ? (int)(slash + 1 - link) : 0, link, target);
    }
    return reached;
}

bool cx_replace(const char *path, mode_t mode, cx_bytes bytes, cx_err *err)
{
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;

    return cx_stage_open(path, mode, &stage, err) && cx_write_all(stage->fd, bytes, path, err) &&
           cx_stage_commit(stage, err);
}

/* Owner first: until then only we may read what is written. */
static bool take_over_rights(int from, int to, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *list = cx_alloc(1, ACL_SIZE_MAX);
    struct stat old, new;

    if (fstat(from, &old) < 0 || fstat(to, &new) < 0)
        return cx_fail_errno(err, "stat %s", path);
    if ((new.st_uid != old.st_uid || new.st_gid != old.st_gid) &&
        fchown(to, old.st_uid, old.st_gid) < 0 && (old.st_mode & S_IROTH) == 0)
        return cx_fail_errno(err, "keep the owner of %s", path);
    if (fchmod(to, old.st_mode & 0777) < 0)
        return cx_fail_errno(err, "keep the mode of %s", path);

    ssize_t size = fgetxattr(from, access_list, list, ACL_SIZE_MAX);

    /* Without the list, the mode alone would open the file to its group. */
    if (size > 0 && fsetxattr(to, access_list, list, (size_t)size, 0) < 0)
        return cx_fail_errno(err, "keep the access list of %s", path);
    return true;
}

bool cx_rewrite(const char *path, cx_bytes bytes, cx_err *err)
{
    CX_AUTO(cx_fd_close) int old = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;

    if (old < 0)
        return cx_fail_errno(err, "open %s", path) || cx_advise_rights(err, path);
    return cx_stage_open(path, 0600, &stage, err) && take_over_rights(old, stage->fd, path, err) &&
           cx_write_all(stage->fd, bytes, path, err) && cx_stage_commit(stage, err);
}

bool cx_create(const char *path, mode_t mode, cx_bytes bytes, cx_err *err)
{
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;

    return cx_stage_open(path, mode, &stage, err) && cx_write_all(stage->fd, bytes, path, err) &&
           link_stage(stage, err);
}

bool cx_stage_open(const char *path, mode_t mode, cx_stage **stage, cx_err *err)
{
    CX_AUTO(cx_stage_close) cx_stage *new_stage = NULL;
    CX_AUTO(cx_free) char *folder = NULL;
    const char *name;

    if (!split_path(path, &folder, &name, err))
        return false;
    new_stage = cx_alloc(1, sizeof(*new_stage));
    *new_stage =
        (cx_stage){.fd = -1, .dir_fd = -1, .name = cx_strdup(name), .path = cx_strdup(path)};
    new_stage->dir_fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (new_stage->dir_fd < 0)
        return fail_to_create(err, path);

    CX_AUTO(cx_free) char *temp = is_append_only(new_stage->dir_fd) ? NULL : temp_name(name);

    new_stage->fd =
        temp == NULL
            ? openat(new_stage->dir_fd, ".", O_RDWR | O_TMPFILE | O_CLOEXEC, mode & ALLPERMS)
            : openat(new_stage->dir_fd, temp, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
                     mode & ALLPERMS);
    if (new_stage->fd < 0)
        return fail_to_create(err, path);
    new_stage->temp = CX_TAKE(temp);
    undo_umask(new_stage->fd, mode);
    if (!cx_give_to_owner(new_stage->fd, path, err))
        return false;
    *stage = CX_TAKE(new_stage);
    return true;
}

bool cx_stage_commit(cx_stage *stage, cx_err *err)
{
    if (fsync(stage->fd) < 0)
        return cx_fail_errno(err, "fsync %s", stage->path);
    if (!rename_stage(stage, err))
        return false;
    /* The new name is only on disk when the folder is. */
    if (fsync(stage->dir_fd) < 0)
        return cx_fail_errno(err, "fsync the directory of %s", stage->path);
    return true;
}

bool cx_stage_commit_all(cx_stage *const *stages, size_t count, cx_err *err)
{
    if (count == 0)
        return true;
    if (syncfs(stages[0]->fd) < 0)
        return cx_fail_errno(err, "flush the file system of %s", stages[0]->path);
    for (size_t i = 0; i < count; i++)
        if (!rename_stage(stages[i], err))
            return false;
    if (syncfs(stages[0]->dir_fd) < 0)
        return cx_fail_errno(err, "flush the file system of %s", stages[0]->path);
    return true;
}

void cx_stage_close(cx_stage **owner)
{
    cx_stage *stage = *owner;

    if (stage == NULL)
        return;
    if (stage->temp != NULL)
        unlinkat(stage->dir_fd, stage->temp, 0);
    cx_fd_close(&stage->fd);
    cx_fd_close(&stage->dir_fd);
    cx_free(&stage->temp);
    cx_free(&stage->name);
    cx_free(&stage->path);
    cx_free(owner);
}

bool cx_write_all(int fd, cx_bytes bytes, const char *name, cx_err *err)
{
    while (bytes.size > 0) {
        ssize_t written = write(fd, bytes.data, bytes.size);

        if (written < 0 && errno != EINTR)
            return cx_fail_errno(err, "write %s", name);
        if (written > 0)
            bytes = (cx_bytes){bytes.data + written, bytes.size - (size_t)written};
    }
    return true;
}

bool cx_make_folders(const char *path, mode_t mode, bool *changed, cx_err *err)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path);
    bool is_new = false;
    size_t end = 0;

    if (path[0] == '\0')
        return cx_fail(err, CX_INVALID, "the name of a directory is empty");
    for (;;) {
        end += strspn(path + end, "/");
        if (path[end] == '\0')
            break;
        end += strcspn(path + end, "/");
        part[end] = '\0';
        if (!make_folder(part, mode, &is_new, err))
            return false;
        part[end] = path[end];
    }
    if (changed != NULL)
        *changed = is_new;
    return true;
}

bool cx_sync_folder(const char *path, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0)
        return cx_fail_errno(err, "open directory %s", path);
    if (fsync(fd) < 0)
        return cx_fail_errno(err, "fsync directory %s", path);
    return true;
}

bool cx_remove_file(const char *path, cx_err *err)
{
    if (unlink(path) < 0)
        return errno == ENOENT ? true : cx_fail_errno(err, "remove %s", path);
    return sync_parent(path, err);
}

bool cx_sweep_stages_before(const char *folder, int64_t wall_ms, cx_err *err)
{
    CX_AUTO(cx_close_directory) DIR *directory = opendir(folder);
    bool swept = false;

    if (directory == NULL)
        return errno == ENOENT ? true : cx_fail_errno(err, "open directory %s", folder);
    for (const struct dirent *entry; (errno = 0, entry = readdir(directory)) != NULL;) {
        struct stat info;

        if (!is_temp_name(entry->d_name) ||
            (fstatat(dirfd(directory), entry->d_name, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
             (double)info.st_mtim.tv_sec * 1000 + (double)(info.st_mtim.tv_nsec / 1000000) >=
                 (double)wall_ms))
            continue;
        if (unlinkat(dirfd(directory), entry->d_name, 0) < 0 && errno != ENOENT)
            return cx_fail_errno(err, "remove %s/%s", folder, entry->d_name);
        swept = true;
    }
    if (errno != 0)
        return cx_fail_errno(err, "read directory %s", folder);
    if (swept && fsync(dirfd(directory)) < 0)
        return cx_fail_errno(err, "fsync directory %s", folder);
    return true;
}

bool cx_sweep_stages(const char *folder, cx_err *err)
{
    return cx_sweep_stages_before(folder, INT64_MAX, err);
}

bool cx_exists(const char *path)
{
    struct stat info;

    return lstat(path, &info) == 0;
}

bool cx_is_same_file(const char *path, const char *other)
{
    struct stat a, b;

    return stat(path, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

/* The path without its last part; false when it has only one. */
static bool cut_last_part(char *path)
{
    size_t size = strlen(path);

    while (size > 1 && path[size - 1] == '/')
        size--;
    while (size > 0 && path[size - 1] != '/')
        size--;
    while (size > 1 && path[size - 1] == '/')
        size--;
    if (size == 0 || strlen(path) == size)
        return false;
    path[size] = '\0';
    return true;
}

bool cx_path_is_within(const char *path, const char *folder)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path);
    CX_AUTO(cx_free) char *real = NULL;
    struct stat top, info;

    if (stat(folder, &top) < 0)
        return false;
    while ((real = realpath(part, NULL)) == NULL)
        if (!cut_last_part(part)) {
            real = realpath(path[0] == '/' ? "/" : ".", NULL);
            break;
        }
    if (real == NULL)
        return false;
    do {
        if (stat(real, &info) == 0 && info.st_dev == top.st_dev && info.st_ino == top.st_ino)
            return true;
    } while (cut_last_part(real));
    return false;
}

char *cx_path_join(const char *folder, const char *name)
{
    size_t size = strlen(folder);

    while (size > 1 && folder[size - 1] == '/')
        size--;
    if (size == 0)
        return cx_strdup(name);
    return cx_format("%.*s%s%s", (int)size, folder, folder[size - 1] == '/' ? "" : "/",
                     name + strspn(name, "/"));
}

void cx_fd_close(int *fd)
{
    int number = errno; /* destructors run between a failure and its report */

    if (*fd >= 0)
        close(*fd);
    *fd = -1;
    errno = number;
}
