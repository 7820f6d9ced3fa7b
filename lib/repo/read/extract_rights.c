/* Which owner, mode and attributes an entry gets: part of repo/read/extract.h. */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/read/extract_private.h"

/* The number that the name has on this host; without such a name the number of the backup. */
static uint32_t find_id(cx_map *known, const char *name, bool is_group, int64_t id)
{
    int64_t *here = name != NULL ? cx_map_get(known, name) : NULL;

    if (name != NULL && here == NULL) {
        const struct passwd *user = is_group ? NULL : getpwnam(name);
        const struct group *group = is_group ? getgrnam(name) : NULL;

        here = cx_alloc(1, sizeof *here);
        *here = user != NULL ? user->pw_uid : group != NULL ? group->gr_gid : INT64_C(-1);
        cx_map_put(known, name, here);
    }
    return (uint32_t)(here != NULL && *here >= 0 ? *here : id);
}

static void find_owner(cx_extract *extract, const cx_file_entry *entry, struct folder *attributes)
{
    attributes->uid = find_id(extract->users, entry->user, false, entry->uid);
    attributes->gid = find_id(extract->groups, entry->group, true, entry->gid);
    /* chown(2) takes this number as "no change", which would leave the entry to root. So it
     * counts as root. */
    if (attributes->uid == (uid_t)-1)
        attributes->uid = 0;
    if (attributes->gid == (gid_t)-1)
        attributes->gid = 0;
}

void cx_extract_see_folder(cx_extract *extract, const cx_file_entry *entry)
{
    struct folder attributes = {0};

    find_owner(extract, entry, &attributes);
    if (!extract->has_owner)
        cx_extract_set_owner(extract, attributes.uid, attributes.gid);
}

void cx_extract_withhold(cx_extract *extract, const cx_file_entry *entry, const char *reason)
{
    cx_err why;

    cx_fail(&why, CX_PERMISSION, "%s", reason);
    cx_faults_add(&extract->withheld, NULL, entry->path, &why);
}

/* The group that comes in the place of root's was among the others before. An ACL says of the group itself what it
 * may, so with one the group stays. */
static void drop_root_owner(cx_extract *extract, const cx_file_entry *entry,
                            struct folder *attributes)
{
    if (!extract->has_owner)
        cx_extract_set_owner(extract, attributes->uid, attributes->gid);
    if (extract->uid == 0 || attributes->uid != 0 ||
        (extract->keeps_root && entry->kind != CX_ENTRY_LINK))
        return;
    attributes->uid = extract->uid;
    if (attributes->gid == 0 &&
        (entry->attributes == NULL || !cx_attributes_have_acl(entry->attributes))) {
        attributes->gid = extract->gid;
        attributes->mode &= ~(mode_t)070 | (attributes->mode & 07) << 3;
    }
    cx_extract_withhold(extract, entry,
                        "it belonged to root, and now belongs to the directory's owner");
}

struct folder cx_extract_choose_attributes(cx_extract *extract, const cx_file_entry *entry)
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
    /* On a directory these bits only choose the group of new files. */
    if (entry->kind != CX_ENTRY_LINK && entry->kind != CX_ENTRY_FOLDER &&
        (attributes.mode & (S_ISUID | S_ISGID)) != 0) {
        attributes.mode &= 01777;
        cx_extract_withhold(extract, entry, "its set-uid and set-gid bits are gone");
    }
    if (entry->attributes != NULL &&
        cx_attributes_copy(entry->attributes,
                           extract->is_root && extract->uid == 0 ? CX_RIGHTS_ROOTS : CX_RIGHTS_NONE,
                           &attributes.attributes) > 0)
        cx_extract_withhold(extract, entry,
                            "its capabilities, or attributes that only root sets, are gone");
    return attributes;
}

bool cx_extract_set_attributes(const cx_extract *extract, int fd, const struct folder *attributes,
                               size_t *lost)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, attributes->mtime};

    if ((extract->is_root && fchown(fd, attributes->uid, attributes->gid) < 0) ||
        fchmod(fd, attributes->mode) < 0)
        return false;
    *lost += cx_attributes_apply(&attributes->attributes, fd);
    return futimens(fd, times) == 0;
}

static bool has_attribute(const cx_attributes *attributes, const cx_attribute *wanted)
{
    for (size_t i = 0; attributes != NULL && i < attributes->count; i++) {
        const cx_attribute *item = &attributes->items[i];

        if (strcmp(item->key, wanted->key) == 0)
            return cx_bytes_equal((cx_bytes){item->value, item->size},
                                  (cx_bytes){wanted->value, wanted->size});
    }
    return false;
}

/* The kernel grants a lease for reading only on a file that nobody can write to by a descriptor. Some file systems never do. */
bool cx_extract_may_have_writers(int fd)
{
    CX_AUTO(cx_free) char *path = cx_beneath_path(fd, NULL);
    CX_AUTO(cx_fd_close) int file = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    /* A writer that comes now raises a signal: SIGURG is ignored. */
    return file < 0 || fcntl(file, F_SETSIG, SIGURG) < 0 || fcntl(file, F_SETLEASE, F_RDLCK) < 0;
}

/* Only a fresh file may get rights beyond its owner's. And cx_attributes_apply removes only ACLs. */
static bool can_take_rights(const cx_file_entry *entry, const cx_attributes *present)
{
    CX_AUTO(cx_attributes_free) cx_attributes harmless = {0};

    for (size_t i = 0; i < present->count; i++)
        if (!cx_starts_with(present->items[i].key, "SCHILY.acl.") &&
            !has_attribute(entry->attributes, &present->items[i]))
            return false;
    return (entry->mode & (S_ISUID | S_ISGID)) == 0 &&
           (entry->attributes == NULL ||
            cx_attributes_copy(entry->attributes, CX_RIGHTS_ROOTS, &harmless) == 0);
}

/* Tells whether a file has the owner, mode and attributes of the entry. */
static bool has_rights(cx_extract *extract, const cx_file_entry *entry, const struct stat *info,
                       const cx_attributes *present)
{
    struct folder wanted = {.uid = geteuid(), .gid = info->st_gid};

    if (extract->is_root)
        find_owner(extract, entry, &wanted);
    for (size_t i = 0; i < present->count; i++)
        if (!has_attribute(entry->attributes, &present->items[i]))
            return false;
    return info->st_uid == wanted.uid && info->st_gid == wanted.gid &&
           cx_attributes_mode(present, info->st_mode & 07777) == entry->mode &&
           present->count == (entry->attributes != NULL ? entry->attributes->count : 0);
}

cx_fit cx_extract_compare(cx_extract *extract, const cx_file_entry *entry, int fd,
                          const struct stat *info)
{
    CX_AUTO(cx_attributes_free) cx_attributes present = {0};
    bool is_right;

    if (S_ISREG(info->st_mode))
        cx_attributes_read(fd, &present);
    is_right = has_rights(extract, entry, info, &present);
    if (is_right && info->st_mtim.tv_sec == entry->mtime_seconds &&
        info->st_mtim.tv_nsec == entry->mtime_ns)
        return CX_FIT_SAME;
    if (!S_ISREG(info->st_mode) || info->st_nlink != 1 ||
        (!extract->is_root && info->st_uid != geteuid()))
        return CX_FIT_NONE;
    return is_right || can_take_rights(entry, &present) ? CX_FIT_ADJUSTABLE : CX_FIT_NONE;
}

static bool adjust_file(cx_extract *extract, const cx_file_entry *entry, int fd)
{
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT},
                                      {(time_t)entry->mtime_seconds, (long)entry->mtime_ns}};
    CX_AUTO(cx_attributes_free) cx_attributes present = {0};
    struct stat info;

    if (fstat(fd, &info) < 0)
        return false;
    cx_attributes_read(fd, &present);
    if (has_rights(extract, entry, &info, &present))
        return futimens(fd, times) == 0;
    /* Its owner may have written to it since it was compared, which takes such rights away. */
    if (S_ISREG(info.st_mode) && !can_take_rights(entry, &present))
        return errno = EBUSY, false;
    cx_attributes_free(&extract->attributes.attributes);
    extract->attributes = cx_extract_choose_attributes(extract, entry);
    return cx_extract_set_attributes(extract, fd, &extract->attributes, &extract->lost);
}

bool cx_extract_adjust(cx_extract *extract, const cx_file_entry *entry, int fd, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_beneath_path(fd, NULL);
    CX_AUTO(cx_fd_close) int file = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    return (file >= 0 && adjust_file(extract, entry, file)) ||
           cx_fail_errno(err, "restore the owner and mode of %s", entry->path);
}

size_t cx_extract_lost(const cx_extract *extract)
{
    return extract->lost;
}

const cx_faults *cx_extract_withheld(const cx_extract *extract)
{
    return &extract->withheld;
}
