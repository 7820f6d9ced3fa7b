#include "repo/files/extract.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/walk.h"

enum {
    HOLE_SIZE = 4096, /* what a file system takes for a few bytes */
    WRITE_OUT_BYTES = 4 * 1024 * 1024,
};

struct folder { /* whose attributes come last: writing into it would change them */
    char *path;
    mode_t mode;
    uid_t uid;
    gid_t gid;
    struct timespec mtime;
    cx_attributes attributes;
};

struct known_name { /* the user or group that was looked up last: each look-up reads a file */
    char *name;
    bool exists;
    uint32_t id;
};

struct cx_extract {
    int top;
    char *name;
    bool is_root;
    bool is_trusted; /* nothing is withheld */
    bool has_open_parents;
    bool has_owner; /* is known whose the folder will be */
    uid_t uid;
    gid_t gid;
    struct folder *folders;
    size_t folder_count, folder_capacity;
    int parent; /* of the last entry, */
    char *parent_path;
    int file; /* the entry under way, when it is a file */
    bool is_sparse;
    int64_t written;        /* bytes of that file, holes included */
    size_t unstarted_bytes; /* written since the last sync_file_range */
    char *path;
    struct folder attributes; /* of the entry under way; its path is not used */
    size_t lost;              /* extended attributes */
    cx_faults withheld;
    struct known_name user, group;
};

bool cx_extract_open(const char *folder, cx_extract **extract, cx_err *err)
{
    cx_extract *new_extract;
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0)
        return cx_fail_errno(err, "open directory %s", folder);
    new_extract = cx_alloc(1, sizeof *new_extract);
    *new_extract = (cx_extract){
        .top = fd, .name = cx_strdup(folder), .is_root = geteuid() == 0, .parent = -1, .file = -1};
    *extract = new_extract;
    return true;
}

void cx_extract_close(cx_extract **owner)
{
    cx_extract *extract = CX_TAKE(*owner);

    if (extract == NULL)
        return;
    for (size_t i = 0; i < extract->folder_count; i++) {
        cx_free(&extract->folders[i].path);
        cx_attributes_free(&extract->folders[i].attributes);
    }
    cx_attributes_free(&extract->attributes.attributes);
    cx_faults_free(&extract->withheld);
    cx_free(&extract->folders);
    cx_fd_close(&extract->top);
    cx_fd_close(&extract->parent);
    cx_fd_close(&extract->file);
    cx_free(&extract->parent_path);
    cx_free(&extract->path);
    cx_free(&extract->name);
    cx_free(&extract->user.name);
    cx_free(&extract->group.name);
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

static bool fail_entry(const cx_extract *extract, const char *path, cx_err *err)
{
    if (errno == ELOOP || errno == EXDEV || errno == ENOTDIR)
        return cx_fail(err, CX_INVALID, "%s/%s: its path leads through a link", extract->name,
                       path);
    if (errno == EEXIST)
        return cx_fail(err, CX_INVALID, "%s/%s is listed twice", extract->name, path);
    return cx_fail_errno(err, "restore %s/%s", extract->name, path);
}

/* Each part of the way that is missing is made: a single file can be restored without its folders. */
static bool make_parents(cx_extract *extract, const char *parent, cx_err *err)
{
    CX_AUTO(cx_free) char *part = cx_strdup(parent);
    CX_AUTO(cx_fd_close) int fd = dup(extract->top);

    for (char *at = part; at != NULL && fd >= 0;) {
        char *slash = strchr(at, '/');

        if (slash != NULL)
            *slash = '\0';
        if (mkdirat(fd, at, 0700) == 0 ? extract->has_open_parents && fchmodat(fd, at, 0755, 0) < 0
                                       : errno != EEXIST)
            return fail_entry(extract, parent, err);

        int next = cx_open_beneath(fd, at, O_RDONLY | O_DIRECTORY, 0);

        cx_fd_close(&fd);
        fd = next;
        at = slash == NULL ? NULL : slash + 1;
    }
    if (fd < 0)
        return fail_entry(extract, parent, err);
    cx_fd_close(&extract->parent);
    extract->parent = fd;
    fd = -1;
    return true;
}

/* Opens the folder of the path; most entries are in the same one as the last. */
static bool open_parent(cx_extract *extract, const char *path, const char **name, cx_err *err)
{
    const char *slash = strrchr(path, '/');
    CX_AUTO(cx_free)
    char *parent = slash == NULL ? cx_strdup("") : cx_strndup(path, (size_t)(slash - path));

    *name = slash == NULL ? path : slash + 1;
    if (extract->parent_path != NULL && strcmp(extract->parent_path, parent) == 0)
        return true;
    cx_free(&extract->parent_path);
    cx_fd_close(&extract->parent);
    extract->parent = parent[0] == '\0'
                          ? dup(extract->top)
                          : cx_open_beneath(extract->top, parent, O_RDONLY | O_DIRECTORY, 0);
    if (extract->parent < 0 && errno == ENOENT && !make_parents(extract, parent, err))
        return false;
    if (extract->parent < 0)
        return fail_entry(extract, path, err);
    extract->parent_path = CX_TAKE(parent);
    return true;
}

/* ---- attributes */

/* The number that the name has on this host; without such a name the number of the backup. */
static uint32_t find_id(struct known_name *known, const char *name, bool is_group, int64_t id)
{
    if (name == NULL)
        return (uint32_t)id;
    if (known->name == NULL || strcmp(known->name, name) != 0) {
        const struct passwd *user = is_group ? NULL : getpwnam(name);
        const struct group *group = is_group ? getgrnam(name) : NULL;

        cx_free(&known->name);
        known->name = cx_strdup(name);
        known->exists = user != NULL || group != NULL;
        known->id = user != NULL ? user->pw_uid : group != NULL ? group->gr_gid : 0;
    }
    return known->exists ? known->id : (uint32_t)id;
}

static void find_owner(cx_extract *extract, const cx_tar_entry *entry, struct folder *attributes)
{
    attributes->uid = find_id(&extract->user, entry->user, false, entry->uid);
    attributes->gid = find_id(&extract->group, entry->group, true, entry->gid);
    /* chown(2) takes this number as "no change", which would leave the entry to root. So it
     * counts as root. */
    if (attributes->uid == (uid_t)-1)
        attributes->uid = 0;
    if (attributes->gid == (gid_t)-1)
        attributes->gid = 0;
}

void cx_extract_see_folder(cx_extract *extract, const cx_tar_entry *entry)
{
    struct folder attributes = {0};

    find_owner(extract, entry, &attributes);
    if (!extract->has_owner)
        cx_extract_set_owner(extract, attributes.uid, attributes.gid);
}

static void withhold_entry(cx_extract *extract, const cx_tar_entry *entry, const char *reason)
{
    cx_err why;

    cx_fail(&why, CX_PERMISSION, "%s", reason);
    cx_faults_add(&extract->withheld, NULL, entry->path, &why);
}

/* The group that comes in the place of root's was among the others before. An ACL says of the group itself what it
 * may, so with one the group stays. */
static void drop_root_owner(cx_extract *extract, const cx_tar_entry *entry,
                            struct folder *attributes)
{
    if (!extract->has_owner)
        cx_extract_set_owner(extract, attributes->uid, attributes->gid);
    if (extract->uid == 0 || attributes->uid != 0)
        return;
    attributes->uid = extract->uid;
    if (attributes->gid == 0 &&
        (entry->attributes == NULL || !cx_attributes_have_acl(entry->attributes))) {
        attributes->gid = extract->gid;
        attributes->mode &= ~(mode_t)070 | (attributes->mode & 07) << 3;
    }
    withhold_entry(extract, entry, "it belonged to root, and now belongs to the directory's owner");
}

static struct folder attributes_of(cx_extract *extract, const cx_tar_entry *entry)
{
    struct folder attributes = {
        .mode = entry->mode,
        .mtime = {.tv_sec = (time_t)entry->mtime_seconds, .tv_nsec = (long)entry->mtime_ns}};

    if (extract->is_root)
        find_owner(extract, entry, &attributes);
    if (extract->is_trusted) {
        if (entry->attributes != NULL)
            (void)cx_attributes_copy(entry->attributes, CX_RIGHTS_ALL, &attributes.attributes);
        return attributes;
    }
    if (extract->is_root)
        drop_root_owner(extract, entry, &attributes);
    if (entry->kind != CX_TAR_LINK && (attributes.mode & (S_ISUID | S_ISGID)) != 0) {
        attributes.mode &= 01777;
        withhold_entry(extract, entry, "its set-uid and set-gid bits are gone");
    }
    if (entry->attributes != NULL &&
        cx_attributes_copy(entry->attributes,
                           extract->is_root && extract->uid == 0 ? CX_RIGHTS_ROOTS : CX_RIGHTS_NONE,
                           &attributes.attributes) > 0)
        withhold_entry(extract, entry,
                       "its capabilities, or attributes that only root sets, are gone");
    return attributes;
}

static bool set_attributes(cx_extract *extract, int fd, const struct folder *attributes)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, attributes->mtime};

    if ((extract->is_root && fchown(fd, attributes->uid, attributes->gid) < 0) ||
        fchmod(fd, attributes->mode) < 0)
        return false;
    extract->lost += cx_attributes_apply(&attributes->attributes, fd);
    return futimens(fd, times) == 0;
}

size_t cx_extract_lost(const cx_extract *extract)
{
    return extract->lost;
}

const cx_faults *cx_extract_withheld(const cx_extract *extract)
{
    return &extract->withheld;
}

/* ---- entries */

static bool begin_folder(cx_extract *extract, const char *path, const char *name, cx_err *err)
{
    if (mkdirat(extract->parent, name, 0700) < 0) {
        struct stat info;

        /* Made before as the way to something. */
        if (errno != EEXIST || fstatat(extract->parent, name, &info, AT_SYMLINK_NOFOLLOW) < 0 ||
            !S_ISDIR(info.st_mode)) {
            errno = EEXIST;
            return fail_entry(extract, path, err);
        }
    }
    if (extract->folder_count == extract->folder_capacity) {
        extract->folder_capacity =
            extract->folder_capacity == 0 ? 64 : extract->folder_capacity * 2;
        extract->folders =
            cx_realloc(extract->folders, extract->folder_capacity, sizeof *extract->folders);
    }
    extract->folders[extract->folder_count] = extract->attributes;
    extract->attributes.attributes = (cx_attributes){0}; /* the folder has them now */
    extract->folders[extract->folder_count++].path = cx_strdup(path);
    return true;
}

static bool begin_link(cx_extract *extract, const cx_tar_entry *entry, const char *name,
                       cx_err *err)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, extract->attributes.mtime};

    if (symlinkat(entry->target, extract->parent, name) < 0)
        return fail_entry(extract, entry->path, err);
    if (extract->is_root && fchownat(extract->parent, name, extract->attributes.uid,
                                     extract->attributes.gid, AT_SYMLINK_NOFOLLOW) < 0)
        return fail_entry(extract, entry->path, err);
    return utimensat(extract->parent, name, times, AT_SYMLINK_NOFOLLOW) == 0 ||
           fail_entry(extract, entry->path, err);
}

/* The file is one that this restore has made: nobody else can put anything into the folder meanwhile. */
static bool begin_hard_link(cx_extract *extract, const cx_tar_entry *entry, const char *name,
                            cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    CX_AUTO(cx_free) char *held = NULL;
    struct stat info;

    if (!cx_tar_check_path(entry->target, err))
        return false;
    fd = cx_open_beneath(extract->top, entry->target, O_PATH, 0);
    if (fd < 0 || fstat(fd, &info) < 0 || !S_ISREG(info.st_mode))
        return cx_fail(err, CX_INVALID,
                       "%s/%s is a hard link to %s, which is not a file in the backup",
                       extract->name, entry->path, entry->target);
    held = cx_beneath_path(fd, NULL);
    return linkat(AT_FDCWD, held, extract->parent, name, AT_SYMLINK_FOLLOW) == 0 ||
           fail_entry(extract, entry->path, err);
}

/* A pipe or a device. It is not opened: that could do something. */
static bool begin_special(cx_extract *extract, const cx_tar_entry *entry, const char *name,
                          cx_err *err)
{
    const struct folder *attributes = &extract->attributes;
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, attributes->mtime};
    dev_t device = makedev(entry->device_major, entry->device_minor);
    CX_AUTO(cx_fd_close) int fd = -1;

    if (entry->kind != CX_TAR_PIPE && !(extract->is_trusted && extract->is_root)) {
        withhold_entry(extract, entry, "it is a device, and is not restored");
        return true;
    }
    if (mknodat(extract->parent, name, cx_walk_type(entry->kind) | 0600, device) < 0)
        return fail_entry(extract, entry->path, err);
    fd = openat(extract->parent, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 ||
        (extract->is_root && fchownat(extract->parent, name, attributes->uid, attributes->gid,
                                      AT_SYMLINK_NOFOLLOW) < 0) ||
        fchmodat(extract->parent, name, attributes->mode, 0) < 0)
        return fail_entry(extract, entry->path, err);
    extract->lost += cx_attributes_apply(&attributes->attributes, fd);
    return utimensat(extract->parent, name, times, AT_SYMLINK_NOFOLLOW) == 0 ||
           fail_entry(extract, entry->path, err);
}

bool cx_extract_begin(cx_extract *extract, const cx_tar_entry *entry, cx_err *err)
{
    const char *name;

    if (!cx_tar_check_path(entry->path, err) || !open_parent(extract, entry->path, &name, err))
        return false;
    if (entry->kind == CX_TAR_HARD_LINK)
        return begin_hard_link(extract, entry, name, err);
    cx_attributes_free(&extract->attributes.attributes);
    extract->attributes = attributes_of(extract, entry);
    cx_free(&extract->path);
    extract->path = cx_strdup(entry->path);
    if (entry->kind == CX_TAR_FOLDER)
        return begin_folder(extract, entry->path, name, err);
    if (entry->kind == CX_TAR_LINK)
        return begin_link(extract, entry, name, err);
    if (entry->kind != CX_TAR_FILE)
        return begin_special(extract, entry, name, err);
    extract->is_sparse = entry->is_sparse;
    extract->written = 0;
    extract->unstarted_bytes = 0;
    extract->file =
        openat(extract->parent, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    return extract->file >= 0 || fail_entry(extract, entry->path, err);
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
            return fail_entry(extract, extract->path, err);
        if (!is_hole &&
            !cx_write_all(extract->file, (cx_bytes){piece.data, size}, extract->path, err))
            return false;
        extract->written += (int64_t)size;
        piece = (cx_bytes){piece.data + size, piece.size - size};
    }
    return true;
}

bool cx_extract_data(cx_extract *extract, cx_bytes piece, cx_err *err)
{
    if (extract->is_sparse ? !write_sparse(extract, piece, err)
                           : !cx_write_all(extract->file, piece, extract->path, err))
        return false;
    /* The disk starts on a large file now, so that the flush in the end has less to wait for. */
    extract->unstarted_bytes += piece.size;
    if (extract->unstarted_bytes >= WRITE_OUT_BYTES) {
        (void)sync_file_range(extract->file, 0, 0, SYNC_FILE_RANGE_WRITE);
        extract->unstarted_bytes = 0;
    }
    return true;
}

bool cx_extract_hole(cx_extract *extract, int64_t size, cx_err *err)
{
    off_t end = lseek(extract->file, size, SEEK_CUR);

    return (end >= 0 && ftruncate(extract->file, end) == 0) ||
           fail_entry(extract, extract->path, err);
}

bool cx_extract_end(cx_extract *extract, cx_err *err)
{
    bool done;

    if (extract->file < 0)
        return true;
    done = ((!extract->is_sparse || ftruncate(extract->file, extract->written) == 0) &&
            set_attributes(extract, extract->file, &extract->attributes)) ||
           fail_entry(extract, extract->path, err);
    cx_fd_close(&extract->file);
    return done;
}

bool cx_extract_finish(cx_extract *extract, cx_err *err)
{
    /* From the inside out. */
    for (size_t i = extract->folder_count; i-- > 0;) {
        const struct folder *folder = &extract->folders[i];
        CX_AUTO(cx_fd_close)
        int fd = cx_open_beneath(extract->top, folder->path, O_RDONLY | O_DIRECTORY, 0);

        if (fd < 0 || !set_attributes(extract, fd, folder))
            return fail_entry(extract, folder->path, err);
    }
    if (syncfs(extract->top) < 0)
        return cx_fail_errno(err, "flush the file system of %s", extract->name);
    return true;
}
