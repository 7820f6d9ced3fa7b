/* Capturing the databases among a component's files: part of repo/create.h. */
#include "repo/create_snapshot.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"

enum { DATABASE_PAGE_MIN = 512 };

/* A database is whole pages, so most other files need not be opened to be told from one. */
static bool is_database(int folder, const char *name, const struct item *item)
{
    if (item->entry->is_database)
        return true;
    return item->entry->identity.size >= DATABASE_PAGE_MIN &&
           item->entry->identity.size % DATABASE_PAGE_MIN == 0 &&
           cx_snapshot_is_database(folder, name);
}

/* The node's own databases are worth nothing without a snapshot. Once the stream is being written, journals can't be added. */
static bool may_save_plain(const struct create *create, const struct part *part,
                           const struct item *item)
{
    const cx_walk_root *root = &part->component->roots[item->entry->root];

    return (part->component->is_foreign || strcmp(item->entry->path, root->name) != 0) &&
           (create->stream == NULL || !item->entry->is_database);
}

static void save_plain(struct create *create, const struct part *part, struct item *item,
                       const cx_err *why)
{
    cx_err reason;

    cx_fail(&reason, why->code, "saved as it is, without a snapshot: %s", why->message);
    cx_faults_add(&create->created->changed, part->component->name, item->entry->path, &reason);
    item->is_retried = true;
}

bool cx_create_snapshot(struct create *create, const struct part *part, struct item *item,
                        cx_err *err)
{
    const char *name;
    CX_AUTO(cx_fd_close) int folder = cx_walk_open_folder(&part->walk, item->entry, &name);
    CX_AUTO(cx_free) char *path = cx_beneath_path(folder, name);
    CX_AUTO(cx_free)
    char *copy = cx_format("%s/snapshot-%zu", create->scratch, create->snapshots++);
    struct stat info;

    item->is_database = false;
    if (folder < 0) {
        item->vanished = true;
        cx_create_note_change(create, part, item);
        return true;
    }
    if (!is_database(folder, name, item))
        return true;
    if (!cx_snapshot_take(path, copy, err)) {
        CX_AUTO(cx_free) char *known_as = cx_walk_path(part->component->roots, item->entry);

        unlink(copy);
        /* It only looks like one. */
        if (err->code == CX_CORRUPT && !item->entry->is_database)
            return true;
        cx_beneath_explain(path, known_as, err);
        if (err->code == CX_INTERRUPTED || !may_save_plain(create, part, item))
            return cx_wrap(err, "component %s", part->component->name);
        save_plain(create, part, item, err);
        return true;
    }
    if (stat(copy, &info) < 0)
        return cx_fail_errno(err, "stat %s", copy);
    item->snapshot = CX_TAKE(copy);
    item->is_database = true;
    item->content_bytes = info.st_size;
    return true;
}

bool cx_create_add_journals(struct part *part, cx_err *err)
{
    const size_t count = part->walk.count;

    for (size_t i = 0; i < count; i++)
        if (part->items[i].is_retried && part->walk.entries[i].is_database &&
            (!cx_walk_add_companion(&part->walk, i, "-wal", err) ||
             !cx_walk_add_companion(&part->walk, i, "-journal", err)))
            return false;
    part->items = cx_realloc(part->items, part->walk.count + 1, sizeof *part->items);
    for (size_t i = 0; i < part->walk.count; i++) {
        cx_walk_entry *entry = &part->walk.entries[i];

        if (i >= count)
            part->items[i] =
                (struct item){.mode = entry->identity.mode, .content_bytes = entry->identity.size};
        part->items[i].entry = entry;
    }
    return true;
}
