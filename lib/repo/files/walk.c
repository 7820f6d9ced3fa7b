#include "repo/files/walk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"

/* A file may have any time: those before 1677 and after 2262 don't fit. */
static int64_t to_ns(struct timespec time)
{
    int64_t ns;

    if (__builtin_mul_overflow((int64_t)time.tv_sec, 1000000000, &ns) ||
        __builtin_add_overflow(ns, time.tv_nsec, &ns))
        return time.tv_sec < 0 ? INT64_MIN : INT64_MAX;
    return ns;
}

cx_file_identity cx_identity_from(const struct stat *info)
{
    return (cx_file_identity){
        .device = info->st_dev,
        .inode = info->st_ino,
        .size = info->st_size,
        .mtime = info->st_mtim,
        .ctime_ns = to_ns(info->st_ctim),
        .mode = info->st_mode & 07777,
        .uid = info->st_uid,
        .gid = info->st_gid,
        .is_sparse = S_ISREG(info->st_mode) && info->st_blocks * 512 < info->st_size,
    };
}

mode_t cx_walk_type(cx_entry_kind kind)
{
    switch (kind) {
    case CX_ENTRY_FILE:
    case CX_ENTRY_HARD_LINK: return S_IFREG;
    case CX_ENTRY_FOLDER: return S_IFDIR;
    case CX_ENTRY_LINK: return S_IFLNK;
    case CX_ENTRY_PIPE: return S_IFIFO;
    case CX_ENTRY_CHARACTER_DEVICE: return S_IFCHR;
    case CX_ENTRY_BLOCK_DEVICE: return S_IFBLK;
    }
    return 0;
}

static bool kind_of(const struct stat *info, bool every_kind, cx_entry_kind *kind)
{
    const cx_entry_kind last = every_kind ? CX_ENTRY_BLOCK_DEVICE : CX_ENTRY_LINK;

    for (*kind = CX_ENTRY_FILE; *kind <= last; (*kind)++)
        if ((info->st_mode & S_IFMT) == cx_walk_type(*kind))
            return true;
    return false;
}

bool cx_identity_of(int fd, const char *path, cx_file_identity *identity, cx_err *err)
{
    struct stat info;

    if (fstat(fd, &info) < 0)
        return cx_fail_errno(err, "stat %s", path);
    *identity = cx_identity_from(&info);
    return true;
}

bool cx_identity_same_file(const cx_file_identity *a, const cx_file_identity *b)
{
    return a->device == b->device && a->inode == b->inode && a->size == b->size &&
           a->mtime.tv_sec == b->mtime.tv_sec && a->mtime.tv_nsec == b->mtime.tv_nsec &&
           a->ctime_ns == b->ctime_ns && a->mode == b->mode && a->uid == b->uid && a->gid == b->gid;
}

bool cx_identity_equal(const cx_file_identity *a, const cx_file_identity *b)
{
    return cx_identity_same_file(a, b) && a->wal_size == b->wal_size &&
           a->wal_mtime_ns == b->wal_mtime_ns;
}

/* ---- one folder */

static bool matches_pattern(const char *name, const char *pattern)
{
    size_t size = strlen(pattern);

    if (size > 0 && pattern[size - 1] == '*')
        return strncmp(name, pattern, size - 1) == 0;
    return strcmp(name, pattern) == 0;
}

static bool is_left_out(const char *name, const char *const *except)
{
    for (; except != NULL && *except != NULL; except++)
        if (matches_pattern(name, *except))
            return true;
    return false;
}

/* On failure names has what was read until then. */
static bool read_names(int fd, const char *path, const char *const *except, cx_list *names,
                       cx_err *err)
{
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    CX_AUTO(cx_close_directory) DIR *directory = copy < 0 ? NULL : fdopendir(copy);
    size_t capacity = 0;
    int failure;

    if (directory == NULL) {
        cx_fd_close(&copy);
        return cx_fail_errno(err, "read directory %s", path);
    }
    for (const struct dirent *entry; (errno = 0, entry = readdir(directory)) != NULL;) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            is_left_out(entry->d_name, except))
            continue;
        if (names->count == capacity) {
            capacity = capacity == 0 ? 64 : capacity * 2;
            names->items = cx_realloc(names->items, capacity, sizeof *names->items);
        }
        names->items[names->count++] = cx_strdup(entry->d_name);
    }
    failure = errno;
    cx_list_sort(names);
    errno = failure;
    return failure == 0 || cx_fail_errno(err, "read directory %s", path);
}

/* SQLite uses only a regular file. What else has such a name is an entry like any other. */
static bool has_file(int folder, const cx_list *names, const char *name)
{
    struct stat info;

    return bsearch(&name, names->items, names->count, sizeof *names->items, cx_compare_texts) !=
               NULL &&
           fstatat(folder, name, &info, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(info.st_mode);
}

/* "queues.db" of "queues.db-wal", if that is a database here; NULL else. */
static char *database_of(int folder, const cx_list *names, const char *name)
{
    size_t size = strlen(name);

    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        size_t tail = strlen(cx_snapshot_companions[i]);

        if (size <= tail || strcmp(name + size - tail, cx_snapshot_companions[i]) != 0)
            continue;

        CX_AUTO(cx_free) char *base = cx_strndup(name, size - tail);

        if (has_file(folder, names, name) && has_file(folder, names, base) &&
            cx_snapshot_is_database(folder, base))
            return CX_TAKE(base);
    }
    return NULL;
}

/* Whether the name at this place begins a later one, as a database's name begins that of its -wal.
 * The names are sorted, so the next name tells. */
static bool begins_next_name(const cx_list *names, size_t at)
{
    return at + 1 < names->count &&
           strncmp(names->items[at], names->items[at + 1], strlen(names->items[at])) == 0;
}

static void note_database(int folder, const cx_list *names, const char *name, cx_walk_entry *entry)
{
    CX_AUTO(cx_free) char *wal = cx_format("%s-wal", name);
    CX_AUTO(cx_free) char *journal = cx_format("%s-journal", name);
    struct stat info;

    if ((!has_file(folder, names, wal) && !has_file(folder, names, journal)) ||
        !cx_snapshot_is_database(folder, name))
        return;
    entry->is_database = true;
    if (fstatat(folder, wal, &info, AT_SYMLINK_NOFOLLOW) == 0) {
        entry->identity.wal_size = info.st_size;
        entry->identity.wal_mtime_ns = to_ns(info.st_mtim);
    } else if (fstatat(folder, journal, &info, AT_SYMLINK_NOFOLLOW) == 0) {
        entry->identity.wal_mtime_ns = to_ns(info.st_mtim);
    }
}

/* ---- the tree */

/* The entry's texts stay the caller's. */
static bool add_entry(cx_walk *walk, cx_walk_entry entry, const char *path, cx_err *err)
{
    if (walk->total++ >= CX_WALK_ENTRIES_MAX)
        return cx_fail(err, CX_TOO_LARGE, "more than %d files", CX_WALK_ENTRIES_MAX);
    entry.path = (char *)(uintptr_t)path;
    if (walk->take != NULL)
        return walk->take(&entry, walk->take_arg, err);
    if (walk->count == walk->capacity) {
        walk->capacity = walk->capacity == 0 ? 256 : walk->capacity * 2;
        walk->entries = cx_realloc(walk->entries, walk->capacity, sizeof *walk->entries);
    }
    entry.path = cx_strdup(path);
    entry.target = cx_strdup(entry.target);
    walk->entries[walk->count++] = entry;
    return true;
}

static void free_entry(cx_walk_entry *entry)
{
    cx_free(&entry->path);
    cx_free(&entry->target);
}

static bool read_link(int folder, const char *name, const char *path, cx_walk_entry *entry,
                      cx_err *err)
{
    char target[PATH_MAX];
    ssize_t size = readlinkat(folder, name, target, sizeof target);

    if (size < 0)
        return cx_fail_errno(err, "read the link %s", path);
    if (size == (ssize_t)sizeof target)
        return cx_fail(err, CX_TOO_LARGE, "the link %s has too long a target", path);
    entry->target = cx_strndup(target, (size_t)size);
    return true;
}

struct place { /* a folder of the walk */
    const cx_walk_root *root;
    uint32_t number; /* of the root */
    int depth;
    uint64_t device;
};

/* File systems that the kernel makes up: there is nothing to restore in them. */
static bool is_kernels(int fd)
{
    static const unsigned magics[] = {
        PROC_SUPER_MAGIC, SYSFS_MAGIC,    CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC,
        DEBUGFS_MAGIC,    TRACEFS_MAGIC,  SECURITYFS_MAGIC,   DEVPTS_SUPER_MAGIC,
        BPF_FS_MAGIC,     EFIVARFS_MAGIC, PSTOREFS_MAGIC,     BINFMTFS_MAGIC,
    };
    struct statfs about;

    for (size_t i = 0; fstatfs(fd, &about) == 0 && i < CX_COUNT(magics); i++)
        if ((unsigned)about.f_type == magics[i])
            return true;
    return false;
}

/* Whether the entry is none of this root's: it is excluded, closed, or another root. */
static bool is_no_part(const cx_walk *walk, struct place place, const char *path,
                       const struct stat *info)
{
    const cx_walk_root *roots = place.root - place.number;
    const cx_exclude *exclude = place.root->exclude;
    bool is_folder = S_ISDIR(info->st_mode);

    if (exclude != NULL && cx_exclude_has(exclude, path, is_folder))
        return true;
    for (size_t i = 0; is_folder && i < walk->closed_count; i++)
        if (walk->closed[i].device == info->st_dev && walk->closed[i].inode == info->st_ino)
            return true;
    for (size_t i = 0; i < walk->top_count; i++)
        if (i != place.number && strcmp(roots[i].name, path) == 0)
            return true;
    return false;
}

/* Leaves out an entry that can't be read. If the entry is a root, the walk fails. */
static bool leave_out(cx_walk *walk, struct place place, const char *path, const cx_err *err)
{
    if (strcmp(path, place.root->name) == 0)
        return false;
    cx_faults_add(&walk->faults, NULL, path, err);
    return true;
}

static bool may_read(const cx_walk_root *root, const char *path, cx_err *err)
{
    return root->may_read == NULL || root->may_read(root->may_read_arg, path, err);
}

static bool walk_folder(cx_walk *walk, struct place place, int fd, const char *name, cx_err *err);

struct first_name {
    uint32_t number; /* of its entry */
    char path[];
};

static void close_with_values(cx_map **map)
{
    void *value;

    for (size_t cursor = 0; *map != NULL && cx_map_next(*map, &cursor, NULL, &value);)
        cx_free(&value);
    cx_map_close(map);
}

static void forget_root(cx_walk *walk)
{
    close_with_values(&walk->names);
    close_with_values(&walk->owners);
}

static char *make_inode_key(const struct stat *info)
{
    return cx_format("%llx %llx", (unsigned long long)info->st_dev,
                     (unsigned long long)info->st_ino);
}

/* A further name of a file adds no bytes. */
static int64_t count_new_bytes(const cx_walk *walk, const struct stat *info)
{
    CX_AUTO(cx_free)
    char *key = S_ISREG(info->st_mode) && info->st_nlink > 1 ? make_inode_key(info) : NULL;

    return S_ISREG(info->st_mode) && (key == NULL || cx_map_get(walk->names, key) == NULL)
               ? info->st_size
               : 0;
}

/* Adds an entry to its owner's amount, unless that would pass the root's limit. */
static bool charge_owner(cx_walk *walk, const cx_walk_root *root, const char *path,
                         const struct stat *info, cx_err *err)
{
    const cx_walk_amount *max = &root->owner_max;
    cx_walk_amount *amount;
    int64_t bytes;
    char uid[16];

    if (max->entries == 0)
        return true;
    bytes = count_new_bytes(walk, info);
    snprintf(uid, sizeof uid, "%u", info->st_uid);
    amount = cx_map_get(walk->owners, uid);
    if (amount == NULL) {
        amount = cx_alloc(1, sizeof *amount);
        cx_map_put(walk->owners, uid, amount);
    }
    if (amount->entries == max->entries || bytes > max->bytes - amount->bytes)
        return cx_fail(err, CX_TOO_LARGE,
                       "with /%.200s, the user %s has more %s than a backup can hold", path, uid,
                       amount->entries == max->entries ? "files" : "bytes");
    amount->entries++;
    amount->bytes += bytes;
    return true;
}

/* Whether the file has come before by another name of this root. */
static bool note_hard_link(cx_walk *walk, const struct stat *info, const char *path,
                           cx_walk_entry *entry)
{
    CX_AUTO(cx_free) char *key = make_inode_key(info);
    struct first_name *first = cx_map_get(walk->names, key);

    if (first == NULL) {
        first = cx_alloc(1, sizeof *first + strlen(path) + 1);
        first->number = (uint32_t)walk->total;
        strcpy(first->path, path);
        cx_map_put(walk->names, key, first);
        return false;
    }
    entry->kind = CX_ENTRY_HARD_LINK;
    entry->file = first->number;
    entry->target = cx_strdup(first->path);
    return true;
}

/* names: those of the folder; NULL when no -wal or -journal can be among them. known: what stat(2) says of it; NULL: not asked yet. */
static bool walk_entry(cx_walk *walk, struct place place, int folder, const cx_list *names,
                       const char *name, const char *path, const struct stat *known, cx_err *err)
{
    struct stat info;
    CX_AUTO(free_entry) cx_walk_entry entry = {.root = place.number};

    if (known != NULL)
        info = *known;
    else if (fstatat(folder, name, &info, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT || cx_fail_errno(err, "stat %s", path) ||
               leave_out(walk, place, path, err);
    if (strcmp(path, place.root->name) != 0 && is_no_part(walk, place, path, &info))
        return true;
    entry.identity = cx_identity_from(&info);
    if (!kind_of(&info, place.root->every_kind, &entry.kind)) {
        walk->skipped++;
        return true;
    }
    if ((entry.kind != CX_ENTRY_FOLDER && !may_read(place.root, path, err)) ||
        !cx_entry_check_path(path, err) || !charge_owner(walk, place.root, path, &info, err) ||
        (entry.kind == CX_ENTRY_LINK && !read_link(folder, name, path, &entry, err)))
        return leave_out(walk, place, path, err);
    entry.device = info.st_rdev;
    if (entry.kind == CX_ENTRY_FILE &&
        !(place.root->every_kind && info.st_nlink > 1 &&
          note_hard_link(walk, &info, path, &entry)) &&
        !place.root->raw && names != NULL)
        note_database(folder, names, name, &entry);
    if (!add_entry(walk, entry, path, err))
        return false;
    if (entry.kind != CX_ENTRY_FOLDER ||
        (info.st_dev != place.device && place.root->exclude != NULL && place.root->exclude->mounts))
        return true;

    CX_AUTO(cx_fd_close)
    int fd = cx_walk_open_in(walk, &entry, folder, name, O_RDONLY | O_DIRECTORY);

    if (fd < 0)
        return errno == ENOENT || cx_fail_errno(err, "open directory %s", path) ||
               leave_out(walk, place, path, err);
    if (info.st_dev != place.device && is_kernels(fd))
        return true;
    place.depth++;
    place.device = info.st_dev;
    return walk_folder(walk, place, fd, path, err);
}

static void sift_names(const cx_walk_root *root, int fd, const char *above, cx_list *names)
{
    size_t kept = 0;

    for (size_t i = 0; i < names->count; i++)
        if (root->leaves_out(root->leaves_out_arg, above, fd, names->items[i]))
            cx_free(&names->items[i]);
        else
            names->items[kept++] = names->items[i];
    names->count = kept;
}

static bool walk_folder(cx_walk *walk, struct place place, int fd, const char *name, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    CX_AUTO(cx_buffer_free) cx_buffer path = {0};
    const char *const *except = place.depth == 1 ? place.root->except : NULL;
    CX_AUTO(cx_stat_job_close) cx_stat_job *ahead = NULL;
    size_t folder_size;

    if (place.depth > CX_WALK_DEPTH_MAX) {
        cx_fail(err, CX_TOO_LARGE, "directories are nested more than %d deep", CX_WALK_DEPTH_MAX);
        return leave_out(walk, place, name, err);
    }
    if (place.root->exclude != NULL && cx_exclude_is_cache(place.root->exclude, fd))
        cx_list_add(&names, cx_exclude_cache_tag);
    else if (!read_names(fd, name[0] == '\0' ? "." : name, except, &names, err) &&
             !leave_out(walk, place, name, err))
        return false;
    if (place.root->leaves_out != NULL)
        sift_names(place.root, fd, name, &names);
    if (names.count > 0 && !may_read(place.root, name, err))
        return leave_out(walk, place, name, err);
    cx_buffer_addf(&path, "%s%s", name, name[0] == '\0' ? "" : "/");
    folder_size = path.size;
    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(cx_free)
        char *database = place.root->raw ? NULL : database_of(fd, &names, names.items[i]);
        const cx_list *beside = begins_next_name(&names, i) ? &names : NULL;

        if (i % CX_STAT_AHEAD_MAX == 0) {
            cx_stat_job_close(&ahead);
            ahead = cx_stat_ahead(&walk->helper, fd, names.items + i,
                                  names.count - i < CX_STAT_AHEAD_MAX ? names.count - i
                                                                      : CX_STAT_AHEAD_MAX);
        }
        path.size = folder_size;
        cx_buffer_add_text(&path, names.items[i]);
        if (database == NULL &&
            !walk_entry(walk, place, fd, beside, names.items[i], (const char *)path.data,
                        cx_stat_take(ahead, i % CX_STAT_AHEAD_MAX), err))
            return false;
    }
    return true;
}

/* A root that is a single file. The names beside it are read too, to see whether it is a
 * database. */
static bool walk_file(cx_walk *walk, const cx_walk_root *root, uint32_t number, int folder,
                      const char *name, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    walk->tops[number].file = cx_strdup(name);
    return read_names(folder, root->path, NULL, &names, err) &&
           walk_entry(walk, (struct place){root, number, 1, 0}, folder, &names, name, root->name,
                      NULL, err);
}

/* Opens (O_PATH) a path by a way that no other user can turn to foreign files. A path that begins at a descriptor is held already. */
static bool open_safely(const cx_walk_root *root, int from, const char *path, int *fd, cx_err *err)
{
    if (geteuid() == 0 && !cx_starts_with(root->path, "/proc/self/fd/"))
        return cx_open_way(&(cx_way){.goal = root->path}, from, path, fd, err);
    *fd = openat(from, path, O_PATH | O_CLOEXEC);
    return *fd >= 0 || cx_fail_errno(err, "%s", root->path);
}

static bool walk_root(cx_walk *walk, const cx_walk_root *root, uint32_t number, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_strdup(root->path);
    cx_walk_top *top = &walk->tops[number];
    CX_AUTO(cx_fd_close) int above = -1, reached = -1;
    struct stat info;

    for (size_t size = strlen(path); size > 1 && path[size - 1] == '/'; size--)
        path[size - 1] = '\0';

    const char *slash = strrchr(path, '/');
    const char *name = slash == NULL ? path : slash[1] != '\0' ? slash + 1 : ".";
    CX_AUTO(cx_free)
    char *folder = slash == NULL ? cx_strdup(".") : cx_strndup(path, (size_t)(slash - path) + 1);

    if (!open_safely(root, AT_FDCWD, folder, &above, err))
        return err->code == CX_NOT_FOUND && root->optional;

    const int nofollow =
        geteuid() != 0 || (fstat(above, &info) == 0 && info.st_uid == 0) ? 0 : O_NOFOLLOW;

    if (fstatat(above, name, &info, nofollow != 0 ? AT_SYMLINK_NOFOLLOW : 0) < 0) {
        if (errno == ENOENT && root->optional)
            return true;
        return cx_fail_errno(err, "%s", root->path);
    }
    if (!S_ISDIR(info.st_mode) && root->name[0] == '\0')
        return cx_fail(err, CX_INVALID, "%s is %s", root->path,
                       S_ISLNK(info.st_mode) ? "a link in a directory of another user"
                                             : "no directory");

    bool is_file = !S_ISDIR(info.st_mode);

    if (!open_safely(root, above, is_file || nofollow != 0 ? "." : name, &reached, err))
        return false;
    top->folder = openat(reached, is_file || nofollow == 0 ? "." : name,
                         O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (top->folder < 0)
        return cx_fail_errno(err, "open directory %s", root->path);
    if (is_file)
        return walk_file(walk, root, number, top->folder, name, err);
    if (fstat(top->folder, &info) < 0)
        return cx_fail_errno(err, "stat %s", root->path);
    if (root->name[0] != '\0') {
        cx_walk_entry entry = {
            .kind = CX_ENTRY_FOLDER, .identity = cx_identity_from(&info), .root = number};

        if (!add_entry(walk, entry, root->name, err))
            return false;
    }
    return walk_folder(walk, (struct place){root, number, 1, info.st_dev}, top->folder, root->name,
                       err) ||
           cx_wrap(err, "%s", root->path);
}

bool cx_walk_run(const cx_walk_root *roots, size_t count, cx_walk *walk, cx_err *err)
{
    walk->tops = cx_alloc(count, sizeof *walk->tops);
    for (; walk->top_count < count; walk->top_count++)
        walk->tops[walk->top_count] =
            (cx_walk_top){.folder = -1,
                          .name_size = strlen(roots[walk->top_count].name),
                          .reader = roots[walk->top_count].reader};
    for (size_t i = 0; i < count; i++) {
        forget_root(walk);
        walk->names = cx_map_open();
        walk->owners = cx_map_open();
        if (walk_root(walk, &roots[i], (uint32_t)i, err))
            continue;
        if (!roots[i].may_be_closed || walk->total > CX_WALK_ENTRIES_MAX)
            return false;
        cx_faults_add(&walk->faults, NULL, roots[i].name, err);
    }
    forget_root(walk);
    cx_stat_thread_close(&walk->helper);
    return true;
}

bool cx_walk_all(const cx_walk_root *roots, size_t count, cx_walk *walk, cx_err *err)
{
    if (!cx_walk_run(roots, count, walk, err))
        return false;
    if (walk->faults.count > 0)
        *err = walk->faults.items[0].error;
    return walk->faults.count == 0;
}

cx_walk_entry cx_walk_new_file(char *path)
{
    return (cx_walk_entry){
        .kind = CX_ENTRY_FILE,
        .path = path,
        .identity = {.mode = 0600, .uid = geteuid(), .gid = getegid(), .mtime.tv_sec = time(NULL)}};
}

bool cx_walk_add_companion(cx_walk *walk, const cx_walk_entry *database, const char *suffix,
                           cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("%s%s", database->path, suffix);
    cx_walk_entry entry = {.kind = CX_ENTRY_FILE, .path = path, .root = database->root};
    CX_AUTO(cx_fd_close) int fd = cx_walk_open(walk, &entry, O_PATH);
    struct stat info = {0};
    bool is_open;

    if (fd < 0 && errno == ENOENT)
        return true;
    is_open = (fd >= 0 && fstat(fd, &info) == 0) || cx_fail_errno(err, "open %s", path);
    if (!is_open || !cx_entry_check_path(path, err)) {
        /* The journal of an earlier backup would not fit this database. */
        cx_faults_add_doubt(&walk->faults, NULL, path, err);
        return true;
    }
    if (!S_ISREG(info.st_mode))
        return true;
    entry.identity = cx_identity_from(&info);
    return add_entry(walk, entry, path, err);
}

void cx_walk_free(cx_walk *walk)
{
    cx_faults_free(&walk->faults);
    for (size_t i = 0; i < walk->count; i++)
        free_entry(&walk->entries[i]);
    cx_free(&walk->entries);
    for (size_t i = 0; i < walk->top_count; i++) {
        cx_fd_close(&walk->tops[i].folder);
        cx_free(&walk->tops[i].file);
    }
    cx_free(&walk->tops);
    forget_root(walk);
    cx_stat_thread_close(&walk->helper);
    *walk = (cx_walk){0};
}

/* The entry's path below its root's folder. */
static char *path_below(const cx_walk_top *top, const cx_walk_entry *entry)
{
    const char *rest = entry->path + top->name_size;

    if (top->file != NULL)
        return cx_format("%s%s", top->file, rest);
    rest += rest[0] == '/';
    return cx_strdup(rest[0] != '\0' ? rest : ".");
}

int cx_walk_open_folder(const cx_walk *walk, const cx_walk_entry *entry, const char **name)
{
    const cx_walk_top *top = &walk->tops[entry->root];
    CX_AUTO(cx_free) char *path = path_below(top, entry);
    char *slash = strrchr(path, '/');

    if (slash == NULL) {
        /* A root that is a file may have another name in the stream; its companions do not. */
        *name = top->file != NULL && strcmp(path, top->file) == 0 ? top->file
                : strcmp(path, ".") == 0                          ? "."
                                         : entry->path + strlen(entry->path) - strlen(path);
        return fcntl(top->folder, F_DUPFD_CLOEXEC, 0);
    }
    *slash = '\0';
    *name = strrchr(entry->path, '/') + 1;
    return cx_open_beneath(top->folder, path, O_PATH | O_DIRECTORY, 0);
}

int cx_walk_open_in(const cx_walk *walk, const cx_walk_entry *entry, int folder, const char *name,
                    int flags)
{
    CX_AUTO(cx_thread_stop_acting)
    cx_acting acting = cx_thread_act_as_user(walk->tops[entry->root].reader);

    return openat(folder, name, flags | O_NOFOLLOW | O_CLOEXEC);
}

int cx_walk_open(const cx_walk *walk, const cx_walk_entry *entry, int flags)
{
    const char *name;
    CX_AUTO(cx_fd_close) int folder = cx_walk_open_folder(walk, entry, &name);

    return folder < 0 ? -1 : cx_walk_open_in(walk, entry, folder, name, flags);
}

char *cx_walk_path(const cx_walk_root *roots, const cx_walk_entry *entry)
{
    const cx_walk_root *root = &roots[entry->root];
    size_t size = strlen(root->name);

    if (strcmp(entry->path, root->name) == 0)
        return cx_strdup(root->path);
    return cx_path_join(root->path, entry->path + size + (size > 0));
}
