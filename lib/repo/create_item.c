/* What a backup says about one item: its tar header, or why it is missing or changed. */
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "repo/create_private.h"

static const int64_t seconds_max = INT64_MAX / 1000; /* 292 million years */

/* ---- owners' names */

static const char *find_owner_name(struct owner_names *names, uint32_t id, bool is_group)
{
    struct owner_name *found = NULL;

    for (size_t i = 0; i < names->count && found == NULL; i++)
        if (names->items[i].id == id && names->items[i].is_group == is_group)
            found = &names->items[i];
    if (found == NULL) {
        const struct passwd *user = is_group ? NULL : getpwuid(id);
        const struct group *group = is_group ? getgrgid(id) : NULL;

        names->items = cx_realloc(names->items, names->count + 1, sizeof *names->items);
        found = &names->items[names->count++];
        *found = (struct owner_name){id, is_group,
                                     cx_strdup(user != NULL    ? user->pw_name
                                               : group != NULL ? group->gr_name
                                                               : NULL)};
    }
    return found->name;
}

void cx_create_free_names(struct owner_names *names)
{
    for (size_t i = 0; i < names->count; i++)
        cx_free(&names->items[i].name);
    cx_free(&names->items);
    *names = (struct owner_names){0};
}

cx_tar_entry cx_create_tar_entry(struct create *create, const struct item *item)
{
    const cx_file_identity *identity = &item->entry->identity;
    cx_tar_entry entry = {
        .kind = item->entry->kind,
        .path = item->entry->path,
        .target = item->entry->target,
        .mode = item->mode,
        .uid = identity->uid,
        .gid = identity->gid,
        .user = find_owner_name(&create->names, identity->uid, false),
        .group = find_owner_name(&create->names, identity->gid, true),
        .size = item->content_bytes,
        .mtime_seconds = identity->mtime.tv_sec,
        .mtime_ns = identity->mtime.tv_nsec,
        .device_major = major(item->entry->device),
        .device_minor = minor(item->entry->device),
        .is_sparse =
            item->entry->kind == CX_TAR_FILE && item->snapshot == NULL && identity->is_sparse,
    };
    int64_t wal_seconds = identity->wal_mtime_ns / 1000000000;

    /* A database's newest changes may be only in its -wal file. */
    if (identity->wal_size > 0 && wal_seconds >= entry.mtime_seconds) {
        entry.mtime_seconds = wal_seconds;
        entry.mtime_ns = identity->wal_mtime_ns % 1000000000;
    }
    if (entry.mtime_seconds > seconds_max || entry.mtime_seconds < -seconds_max)
        entry.mtime_seconds = entry.mtime_seconds < 0 ? -seconds_max : seconds_max;
    return entry;
}

/* ---- what can't be read */

bool cx_create_leave_out(struct create *create, const struct part *part, struct item *item,
                         const cx_err *err)
{
    const cx_walk_root *root = &part->component->roots[item->entry->root];

    if (err->code == CX_INTERRUPTED ||
        (strcmp(item->entry->path, root->name) == 0 && !root->may_be_closed))
        return false;
    cx_faults_add(&create->created->missing, part->component->name, item->entry->path, err);
    item->vanished = true;
    return true;
}

void cx_create_note_change(struct create *create, const struct part *part, const struct item *item)
{
    cx_err reason;

    cx_fail(&reason, CX_BUSY,
            item->vanished ? "it was removed before it was read"
                           : "it changed while it was read, and is read again next time");
    cx_faults_add(&create->created->changed, part->component->name, item->entry->path, &reason);
}
