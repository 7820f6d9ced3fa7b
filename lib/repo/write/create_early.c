/* Captures the known SQLite databases before the walk, so that the walk finds each file that a row names. Part of
 * repo/write/create.h. */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/snapshot.h"
#include "repo/write/create_private.h"

struct search {
    struct create *create;
    struct part *part;
    cx_walk walk;
    cx_map *ways; /* the databases, their journals, and the directories above them */
};

struct way_root {
    const struct search *search;
    const cx_walk_root *root;
};

static void note_way(const cx_record *cached, void *arg)
{
    cx_map *ways = arg;

    if (!cached->is_database)
        return;
    for (const char *const *suffix = cx_snapshot_companions; *suffix != NULL; suffix++) {
        CX_AUTO(cx_free) char *companion = cx_format("%s%s", cached->entry.path, *suffix);

        cx_map_put(ways, companion, ways);
    }

    CX_AUTO(cx_free) char *path = cx_strdup(cached->entry.path);

    for (char *end = path + strlen(path); end != NULL; end = strrchr(path, '/')) {
        *end = '\0';
        cx_map_put(ways, path, ways);
    }
}

static bool is_off_the_way(void *arg, const char *above, int folder, const char *name)
{
    const struct way_root *way = arg;
    CX_AUTO(cx_free) char *path = above[0] != '\0' ? cx_path_join(above, name) : cx_strdup(name);

    return cx_map_get(way->search->ways, path) == NULL ||
           (way->root->leaves_out != NULL &&
            way->root->leaves_out(way->root->leaves_out_arg, above, folder, name));
}

/* After a failure the walk tries again, and reports it. */
static bool take_snapshot(struct search *search, const cx_walk_entry *entry, cx_record *early)
{
    const char *name;
    CX_AUTO(cx_fd_close) int folder = cx_walk_open_folder(&search->walk, entry, &name);
    const uint32_t number = ++search->create->snapshots;
    CX_AUTO(cx_free) char *copy = cx_create_snapshot_path(search->create, number);
    struct stat info;
    cx_err ignored;

    if (folder < 0 || !cx_snapshot_is_database(folder, name) ||
        !cx_create_copy_database(search->part, entry, folder, name, copy, &ignored) ||
        stat(copy, &info) < 0) {
        unlink(copy);
        return false;
    }
    early->snapshot = number;
    early->content_bytes = info.st_size;
    return true;
}

static bool take_database(const cx_walk_entry *entry, void *arg, cx_err *err)
{
    struct search *search = arg;
    cx_record cached, early = {.entry.identity = entry->identity};

    if (entry->kind == CX_ENTRY_FILE &&
        cx_cache_find(search->create->cache, search->part->component->name, entry->path, &cached) &&
        cached.is_database && cx_map_get(search->part->early, entry->path) == NULL &&
        (cx_identity_equal(&cached.entry.identity, &entry->identity) ||
         take_snapshot(search, entry, &early)))
        cx_map_put(search->part->early, entry->path,
                   memcpy(cx_alloc(1, sizeof early), &early, sizeof early));
    return cx_create_check_time(search->create, err);
}

void cx_create_capture_early(struct create *create, struct part *part)
{
    const cx_create_component *component = part->component;
    CX_AUTO(cx_map_close) cx_map *ways = cx_map_open();
    struct search search = {create, part, .ways = ways};
    CX_AUTO(cx_free) cx_walk_root *roots = cx_alloc(component->root_count + 1, sizeof *roots);
    CX_AUTO(cx_free) struct way_root *args = cx_alloc(component->root_count + 1, sizeof *args);
    cx_err ignored; /* the walk meets the same */

    if (create->cache == NULL ||
        !cx_cache_read(create->cache, component->name, note_way, ways, &ignored) ||
        cx_map_count(ways) == 0)
        return;
    for (size_t i = 0; i < component->root_count; i++) {
        args[i] = (struct way_root){&search, &component->roots[i]};
        roots[i] = component->roots[i];
        roots[i].leaves_out = is_off_the_way;
        roots[i].leaves_out_arg = &args[i];
    }
    part->early = cx_map_open();
    search.walk = (cx_walk){.take = take_database, .take_arg = &search};
    (void)!cx_walk_run(roots, component->root_count, &search.walk, &ignored);
    cx_walk_free(&search.walk);
}

void cx_create_forget_early(struct part *part)
{
    void *early;

    for (size_t cursor = 0; part->early != NULL && cx_map_next(part->early, &cursor, NULL, &early);)
        cx_free(&early);
    cx_map_close(&part->early);
}
