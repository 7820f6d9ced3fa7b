/* Completes a stage that replaces a directory as a whole: what stays is carried over, and the stage gets the old owner.
 *
 * Excluded files and mounted disks stay. So do caches whose CACHEDIR.TAG is in the backup, with exclude_caches, and lost+found
 * and the files of restores if only root can open them. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "place.h"
#include "policy/findings.h"
#include "repo/files/snapshot.h"
#include "repo/files/walk.h"

enum { COPY_SIZE = 1024 * 1024, EXCEPT_MAX = 16 };

static const char lease_mark_name[] = "leases.carried"; /* see mark_leases */

/* What else than a folder of files belongs to one component alone. */
static const struct {
    const char *component;
    const char *file;
    const char *companions;
} databases[] = {{"agent_registry", "registry.db", "registry.db-*"},
                 {"message_queues", "queues.db", "queues.db-*"}};

/* Never carried over: they belong to a process, or to the files as they were. */
static const char *const left_behind[] = {"node.lock", ".cx-backup"};

static bool is_selected(const restore_job *job, const char *component)
{
    return cx_list_has(&job->components, component);
}

/* Top names of the old folder that the backup replaces, or that nobody wants. */
static void list_exceptions(const restore_job *job, const char *except[EXCEPT_MAX])
{
    size_t count = 0;

    for (size_t i = 0; i < CX_COUNT(left_behind); i++)
        except[count++] = left_behind[i];
    except[count++] = restore_mark_name;
    for (size_t i = 0; i < CX_COUNT(databases) && job->glob == NULL; i++)
        if (is_selected(job, databases[i].component) && !restore_is_lost(job, databases[i].file)) {
            except[count++] = databases[i].file;
            except[count++] = databases[i].companions;
        }
    except[count] = NULL;
}

bool restore_covers_data(const restore_job *job, const char *path)
{
    for (size_t i = 0; i < CX_COUNT(left_behind); i++)
        if (strcmp(path, left_behind[i]) == 0)
            return false;
    for (size_t i = 0; i < CX_COUNT(databases); i++)
        if (strcmp(path, databases[i].file) == 0 ||
            cx_snapshot_is_companion(path, databases[i].file))
            return is_selected(job, databases[i].component);
    /* backup.json tells when the last backup was made, drill.json how the last drill went. */
    return is_selected(job, "agent_state") && strcmp(path, "backup.json") != 0 &&
           strcmp(path, "drill.json") != 0 && !cx_starts_with(path, CX_FINDINGS_NAME) &&
           !restore_is_never_restored(path);
}

/* Holes stay holes: a file of a few bytes may say that it has terabytes. */
static bool copy_content(int fd, const char *path, cx_extract *extract, int64_t size, cx_err *err)
{
    CX_AUTO(cx_free) uint8_t *buffer = cx_alloc(size < COPY_SIZE ? (size_t)size : COPY_SIZE, 1);
    int64_t at = 0;

    while (at < size) {
        off_t data = lseek(fd, at, SEEK_DATA);
        ssize_t size_read;

        if (data < 0 && errno != ENXIO) /* the file system knows of no holes */
            data = at;
        if (data < 0 || data > size)
            data = size;
        if (data > at && !cx_extract_hole(extract, data - at, err))
            return false;
        at = data;
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        size_read = at == size ? 0
                               : pread(fd, buffer,
                                       size - at < COPY_SIZE ? (size_t)(size - at) : COPY_SIZE, at);
        if (size_read < 0)
            return cx_fail_errno(err, "read %s", path);
        if (size_read == 0)
            break;
        if (!cx_extract_data(extract, (cx_bytes){buffer, (size_t)size_read}, err))
            return false;
        at += size_read;
    }
    return true;
}

/* Opens what the walk saw. Others may put something else there: what is not of the same kind is not copied. */
static bool open_entry(const cx_walk *walk, const cx_walk_entry *entry, int *fd,
                       cx_file_identity *identity, cx_err *err)
{
    CX_AUTO(cx_fd_close)
    int opened = cx_walk_open(
        walk, entry, entry->kind == CX_ENTRY_FILE ? O_RDONLY | O_NONBLOCK | O_NOCTTY : O_PATH);
    struct stat info;

    if (opened < 0 && errno != ELOOP && errno != EXDEV && errno != ENOTDIR)
        return cx_fail_errno(err, "open %s", entry->path);
    if (opened < 0 || fstat(opened, &info) < 0 ||
        (info.st_mode & S_IFMT) != cx_walk_type(entry->kind))
        return cx_fail(err, CX_PERMISSION,
                       "it was replaced by another file, or there is a link in its path");
    if (!cx_identity_of(opened, entry->path, identity, err))
        return false;
    *fd = opened;
    opened = -1;
    return true;
}

/* What can't be opened any more stays in the old folder alone. */
static bool copy_entry(restore_job *job, const cx_walk *walk, const cx_walk_entry *entry,
                       cx_extract *extract, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    CX_AUTO(cx_attributes_free) cx_attributes attributes = {0};
    cx_file_identity identity;

    if (!open_entry(walk, entry, &fd, &identity, err)) {
        cx_faults_add(&job->left, NULL, entry->path, err);
        return true;
    }
    if (entry->kind != CX_ENTRY_LINK)
        cx_attributes_read(fd, &attributes);

    cx_file_entry meta = {
        .kind = entry->kind,
        .path = entry->path,
        .target = entry->target,
        .mode = cx_attributes_mode(&attributes, identity.mode),
        .uid = identity.uid,
        .gid = identity.gid,
        .size = identity.size,
        .mtime_seconds = identity.mtime.tv_sec,
        .mtime_ns = identity.mtime.tv_nsec,
        .attributes = &attributes,
    };

    return cx_extract_begin(extract, &meta, err) &&
           (entry->kind != CX_ENTRY_FILE ||
            copy_content(fd, entry->path, extract, identity.size, err)) &&
           cx_extract_end(extract, err);
}

/* By what the backup has, even if that is nothing. */
static bool is_replaced(const restore_job *job, const restore_place *place, const char *path)
{
    CX_AUTO(cx_free) char *staged = cx_path_join(place->inside, path);
    CX_AUTO(cx_free)
    char *saved = place->prefix[0] != '\0' ? cx_path_join(place->prefix, path) : cx_strdup(path);

    for (size_t i = 0; i < job->databases.count; i++)
        if (cx_snapshot_is_companion(staged, job->databases.items[i]) &&
            cx_exists(job->databases.items[i]))
            return true;
    return cx_exists(staged) ||
           (job->glob == NULL && (!place->is_data || restore_covers_data(job, path)) &&
            !restore_is_lost(job, saved));
}

/* Whether the folder was restored only because something in it was. Then it gets the attributes
 * of the old one. */
static bool is_only_parent(const restore_job *job, const restore_place *place, const char *path)
{
    CX_AUTO(cx_free) char *staged = cx_path_join(place->inside, path);
    struct stat info;

    return job->glob != NULL && lstat(staged, &info) == 0 && S_ISDIR(info.st_mode) &&
           !restore_asks_for(job, path);
}

/* Marks the copied leases as the latest ones. Without the mark, the node would take them for an
 * old copy. */
static bool mark_leases(const restore_place *place, cx_err *err)
{
    CX_AUTO(cx_free) char *leases = cx_path_join(place->inside, "leases.db");
    CX_AUTO(cx_free) char *mark = cx_path_join(place->inside, lease_mark_name);

    return !cx_exists(leases) || cx_replace(mark, 0600, (cx_bytes){0}, err);
}

bool restore_carry_over(restore_job *job, restore_place *place, cx_err *err)
{
    CX_AUTO(cx_extract_close) cx_extract *extract = NULL;
    CX_AUTO(cx_walk_free) cx_walk walk = {0};
    CX_AUTO(cx_free) bool *is_copied = NULL;
    const char *except[EXCEPT_MAX];
    cx_walk_root root = {.path = place->path,
                         .name = "",
                         .except = except,
                         .optional = true,
                         .raw = true,
                         .every_kind = true};

    /* A place that is replaced as a whole keeps only what the backup has lost. */
    if (place->is_file || (!place->is_data && job->glob == NULL && job->backup->lost == NULL))
        return true;
    list_exceptions(job, except);
    if (!cx_walk_run(&root, 1, &walk, err) || !cx_extract_open(place->inside, &extract, err))
        return false;
    is_copied = cx_alloc(walk.count + 1, sizeof *is_copied);
    cx_extract_set_owner(extract, 0, 0); /* what is root's here is so in truth */
    for (size_t i = 0; i < walk.faults.count; i++)
        if (!is_replaced(job, place, walk.faults.items[i].path))
            cx_faults_add(&job->left, NULL, walk.faults.items[i].path, &walk.faults.items[i].error);
    for (size_t i = 0; i < walk.count; i++) {
        cx_walk_entry *entry = &walk.entries[i];
        size_t left = job->left.total;

        if (is_replaced(job, place, entry->path) &&
            (entry->kind != CX_ENTRY_FOLDER || !is_only_parent(job, place, entry->path)))
            continue;
        /* A second name keeps the old content if the first one is restored, or can't be copied. */
        if (entry->kind == CX_ENTRY_HARD_LINK && !is_copied[entry->file]) {
            entry->kind = CX_ENTRY_FILE;
            cx_free(&entry->target);
        }
        if (!copy_entry(job, &walk, entry, extract, err))
            return cx_wrap(err, "carry over");
        is_copied[i] = job->left.total == left;
    }
    if (!cx_extract_finish(extract, err))
        return false;
    restore_note_faults(job, extract);
    return mark_leases(place, err);
}

/* The old folder's owner, mode and ACL; without one what the backup says. */
static void choose_access(const restore_place *place, restore_place *access)
{
    CX_AUTO(cx_fd_close) int fd = open(place->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct stat info;

    if (fd < 0 || fstat(fd, &info) < 0) {
        *access = (restore_place){.has_owner = place->has_owner,
                                  .uid = place->uid,
                                  .gid = place->gid,
                                  .has_mode = place->has_mode,
                                  .mode = place->mode};
        (void)cx_attributes_copy(&place->attributes, CX_RIGHTS_NONE, &access->attributes);
        return;
    }
    *access = (restore_place){
        .has_owner = true, .uid = info.st_uid, .gid = info.st_gid, .has_mode = true};
    cx_attributes_read(fd, &access->attributes);
    access->mode = cx_attributes_mode(&access->attributes, info.st_mode & 07777);
}

bool restore_hand_over(restore_job *job, const restore_place *place, cx_err *err)
{
    static const char *const ours[] = {restore_mark_name, lease_mark_name};
    restore_place access;
    CX_AUTO(cx_fd_close)
    int fd = open(place->inside, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    bool done = fd >= 0;

    choose_access(place, &access);
    if (geteuid() == 0 && access.has_owner) {
        for (size_t i = 0; i < CX_COUNT(ours) && done; i++)
            done = fchownat(fd, ours[i], access.uid, access.gid, AT_SYMLINK_NOFOLLOW) == 0 ||
                   errno == ENOENT;
        done = done && fchown(fd, access.uid, access.gid) == 0;
    }
    done = done && (!access.has_mode || fchmod(fd, access.mode) == 0);
    if (done && access.has_mode)
        job->attributes_lost += cx_attributes_apply(&access.attributes, fd);
    cx_attributes_free(&access.attributes);
    return done || cx_fail_errno(err, "give %s to its owner", place->inside);
}
