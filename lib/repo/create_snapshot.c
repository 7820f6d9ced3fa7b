/* Capturing the databases among a component's files: part of repo/create.h. */
#include <errno.h>
#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "repo/create_private.h"
#include "repo/files/beneath.h"

enum { COPY_TRIES = 3, DATABASE_PAGE_MIN = 512 };

/* A database is whole pages, so most other files need not be opened to be told from one. */
static bool is_database(int folder, const char *name, const struct item *item)
{
    if (item->entry->is_database)
        return true;
    return item->entry->identity.size >= DATABASE_PAGE_MIN &&
           item->entry->identity.size % DATABASE_PAGE_MIN == 0 &&
           cx_snapshot_is_database(folder, name);
}

static bool copy_file(const char *from, const char *to, cx_err *err)
{
    CX_AUTO(cx_fd_close) int in = open(from, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    CX_AUTO(cx_fd_close) int out = -1;
    ssize_t copied;

    if (in < 0)
        return errno == ENOENT || cx_fail_errno(err, "open %s", from);
    out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (out < 0)
        return cx_fail_errno(err, "create %s", to);
    while ((copied = sendfile(out, in, NULL, INT32_MAX)) != 0)
        if (copied < 0)
            return cx_fail_errno(err, "copy %s", from);
        else if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
    return true;
}

static const char *const database_parts[] = {"", "-wal", "-journal"};

/* When the files of a database were written last, and how large they are. */
struct database_state {
    struct stat parts[CX_COUNT(database_parts)];
};

static struct database_state look_at_database(const char *path)
{
    struct database_state state = {0};

    for (size_t i = 0; i < CX_COUNT(database_parts); i++) {
        CX_AUTO(cx_free) char *part = cx_format("%s%s", path, database_parts[i]);

        (void)lstat(part, &state.parts[i]);
    }
    return state;
}

static bool is_same_state(const struct database_state *a, const struct database_state *b)
{
    for (size_t i = 0; i < CX_COUNT(a->parts); i++)
        if (a->parts[i].st_size != b->parts[i].st_size ||
            a->parts[i].st_mtim.tv_sec != b->parts[i].st_mtim.tv_sec ||
            a->parts[i].st_mtim.tv_nsec != b->parts[i].st_mtim.tv_nsec)
            return false;
    return true;
}

static bool copy_database(const char *path, const char *to, cx_err *err)
{
    for (size_t i = 0; i < CX_COUNT(database_parts); i++) {
        CX_AUTO(cx_free) char *part = cx_format("%s%s", path, database_parts[i]);
        CX_AUTO(cx_free) char *copy = cx_format("%s%s", to, database_parts[i]);

        if (!copy_file(part, copy, err))
            return false;
    }
    return true;
}

/* To read a database in WAL mode SQLite has to write beside it. Where nobody can, a copy of its files is
 * read. They may be written to by another mount: then they are copied again. */
static bool snapshot_read_only(const struct create *create, const char *path, const char *copy,
                               cx_err *err)
{
    CX_AUTO(cx_free) char *folder = cx_path_join(create->scratch, "read-only");
    CX_AUTO(cx_free) char *files = cx_path_join(folder, "database");

    for (int tries = 0; tries < COPY_TRIES; tries++) {
        struct database_state before = look_at_database(path), after;

        if (!cx_remove_tree(folder, err) || !cx_make_folders(folder, 0700, NULL, err) ||
            !copy_database(path, files, err))
            return false;
        after = look_at_database(path);
        if (is_same_state(&before, &after))
            return cx_snapshot_take(files, copy, err) && cx_remove_tree(folder, err);
    }
    return cx_fail(err, CX_BUSY,
                   "database %s: another process writes to it, and this mount is read-only", path);
}

static bool take_snapshot(const struct create *create, const char *path, const char *copy,
                          cx_err *err)
{
    if (access(path, W_OK) < 0 && errno == EROFS)
        return snapshot_read_only(create, path, copy, err);
    return cx_snapshot_take(path, copy, err);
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
    if (!take_snapshot(create, path, copy, err)) {
        CX_AUTO(cx_free) char *known_as = cx_walk_path(part->component->roots, item->entry);

        unlink(copy);
        /* It only looks like one. */
        if (err->code == CX_CORRUPT && !item->entry->is_database)
            return true;
        cx_beneath_explain(path, known_as, err);
        return cx_wrap(err, "component %s", part->component->name);
    }
    if (stat(copy, &info) < 0)
        return cx_fail_errno(err, "stat %s", copy);
    item->snapshot = CX_TAKE(copy);
    item->is_database = true;
    item->content_bytes = info.st_size;
    return true;
}
