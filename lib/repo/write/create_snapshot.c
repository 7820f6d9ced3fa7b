/* Capturing the databases among a component's files: part of repo/write/create.h. */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "repo/write/create_private.h"

enum { DATABASE_PAGE_MIN = 512 };

/* A database is whole pages, so most other files need not be opened to be told from one. */
static bool may_be_database(const cx_walk_entry *entry)
{
    return entry->is_database || (entry->identity.size >= DATABASE_PAGE_MIN &&
                                  entry->identity.size % DATABASE_PAGE_MIN == 0);
}

char *cx_create_snapshot_path(const struct create *create, uint32_t number)
{
    return cx_format("%s/snapshot-%u", create->scratch, number);
}

/* The node's own databases are worth nothing without a snapshot. After the walk, journals can't be added. */
static bool may_save_plain(const struct part *part, const cx_record *item)
{
    const cx_walk_root *root = &part->component->roots[item->entry.root];
    const bool is_walking = part->walk.take != NULL;

    return (part->component->is_foreign || strcmp(item->entry.path, root->name) != 0) &&
           (is_walking || !item->entry.is_database);
}

static void save_plain(struct create *create, const struct part *part, cx_record *item,
                       const cx_err *why)
{
    const bool is_of_disk = why->code == CX_IO;
    char *text = cx_format("%s%s%s", why->message, is_of_disk ? "; snapshots are made in " : "",
                           is_of_disk ? create->spec->cache_dir : "");
    CX_AUTO(cx_free) char *earlier = cx_map_put(part->plain, item->entry.path, text);
    cx_err reason;

    cx_fail(&reason, why->code, "saved as it is, without a snapshot: %s", text);
    cx_faults_add(&create->created->changed, part->component->name, item->entry.path, &reason);
    item->is_retried = true;
}

/* Root lets the user who can write a database parse it. An owner who can't reach the file in root's own directory is no such user. */
bool cx_create_copy_database(const struct part *part, const cx_walk_entry *entry, int folder,
                             const char *name, const char *copy, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_beneath_path(folder, name);
    const cx_user *reader = part->component->roots[entry->root].reader;
    struct stat above;

    if (reader != NULL)
        return cx_snapshot_take_as(reader, folder, name, copy, err);
    if (geteuid() != 0 || entry->identity.uid == 0 ||
        (fstat(folder, &above) == 0 && above.st_uid == 0 && (above.st_mode & 011) == 0))
        return cx_snapshot_take(path, copy, err);

    CX_AUTO(cx_user_free) cx_user owner = cx_user_by_id(entry->identity.uid, entry->identity.gid);

    return cx_snapshot_take_as(&owner, folder, name, copy, err);
}

bool cx_create_snapshot(struct create *create, const struct part *part, cx_record *item,
                        cx_err *err)
{
    const char *name;
    CX_AUTO(cx_fd_close) int folder = -1;
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_free) char *copy = NULL;
    struct stat info;

    item->is_database = false;
    if (!may_be_database(&item->entry))
        return true;
    folder = cx_walk_open_folder(&part->walk, &item->entry, &name);
    if (folder < 0) {
        item->vanished = true;
        cx_create_note_change(create, part, item);
        return true;
    }
    if (!item->entry.is_database && !cx_snapshot_is_database(folder, name))
        return true;
    path = cx_beneath_path(folder, name);
    copy = cx_create_snapshot_path(create, ++create->snapshots);
    if (!cx_create_copy_database(part, &item->entry, folder, name, copy, err)) {
        CX_AUTO(cx_free) char *known_as = cx_walk_path(part->component->roots, &item->entry);

        unlink(copy);
        /* It only looks like one. */
        if (err->code == CX_CORRUPT && !item->entry.is_database)
            return true;
        cx_beneath_explain(path, known_as, err);
        if (cx_interrupted() || !may_save_plain(part, item))
            return cx_wrap(err, "component %s", part->component->name);
        save_plain(create, part, item, err);
        return true;
    }
    if (stat(copy, &info) < 0)
        return cx_fail_errno(err, "stat %s", copy);
    item->snapshot = create->snapshots;
    item->is_database = true;
    item->content_bytes = info.st_size;
    return true;
}

/* The path of the database that a journal with this path belongs to; else the path itself. Caller owns. */
static char *strip_journal(const char *path)
{
    for (const char *const *suffix = cx_snapshot_companions; *suffix != NULL; suffix++)
        if (cx_ends_with(path, *suffix))
            return cx_strndup(path, strlen(path) - strlen(*suffix));
    return cx_strdup(path);
}

void cx_create_check_plain(struct create *create, const struct part *part, cx_record *item,
                           const cx_file_identity *walked)
{
    const bool has_changed =
        item->vanished ? walked->size > 0
                       : item->has_changed || !cx_identity_same_file(walked, &item->entry.identity);
    const bool is_database = cx_map_get(part->plain, item->entry.path) != NULL;
    CX_AUTO(cx_free) char *database = NULL;
    CX_AUTO(cx_free) char *why = NULL;
    cx_err reason;

    if (!has_changed)
        return;
    database = is_database ? cx_strdup(item->entry.path) : strip_journal(item->entry.path);
    why = cx_map_remove(part->plain, database);
    if (why == NULL || (is_database && item->vanished))
        return;
    item->has_changed = true;
    cx_fail(&reason, CX_BUSY,
            "%s. The database got no snapshot and was written to, so it may be corrupt", why);
    cx_faults_add_doubt(&create->created->missing, part->component->name, database, &reason);
}

void cx_create_forget_plain(struct part *part)
{
    void *why;

    for (size_t cursor = 0; part->plain != NULL && cx_map_next(part->plain, &cursor, NULL, &why);)
        cx_free(&why);
    cx_map_close(&part->plain);
}
