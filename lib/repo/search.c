#include "repo/search.h"

#include <stdlib.h>
#include <string.h>

#include "repo/flow.h"

enum {
    BACKUPS_MIN = 8, /* fewer are read sooner than all the rest is listed */
    OBJECT_MAX = 256 * 1024,
    TOTAL_MAX = 32 * 1024 * 1024,
};

struct wanted {
    char *key;
    int64_t size; /* by a listing; 0: not known */
    cx_buffer *bytes;
};

struct reading {
    cx_repo *repo;
    cx_buffer wanted;
    _Atomic size_t total;
};

static void add_wanted(struct reading *reading, char *key, int64_t size)
{
    cx_buffer_add(&reading->wanted, &(struct wanted){key, size, NULL}, sizeof(struct wanted));
}

/* Exactly the indexes and the packs of listings have a spare. Readers ask for the first copy. */
static bool want_first_copy(const cx_object *spare, void *arg, cx_err *err)
{
    struct reading *reading = arg;
    const char *name = strrchr(spare->key, '/') + 1;

    (void)err;
    if (spare->size <= OBJECT_MAX && name[strspn(name, "0123456789abcdef")] == '.' &&
        name[0] != '.')
        add_wanted(reading,
                   cx_ends_with(name, ".age")
                       ? cx_repo_key(reading->repo, "v2/packs/%.2s/%s", name, name)
                       : cx_repo_key(reading->repo, "v2/index/%s", name),
                   spare->size);
    return true;
}

static int compare_sizes(const void *a, const void *b)
{
    const struct wanted *left = a, *right = b;

    return (left->size > right->size) - (left->size < right->size);
}

static bool read_object(void *job, void *arg, cx_err *err)
{
    struct wanted *wanted = job;
    struct reading *reading = arg;
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};

    if (reading->total > TOTAL_MAX)
        return true;
    if (!cx_dest_get(reading->repo->dest, wanted->key, OBJECT_MAX, &bytes, err))
        return err->code == CX_NOT_FOUND || err->code == CX_TOO_LARGE;
    reading->total += bytes.size;
    wanted->bytes = cx_alloc(1, sizeof *wanted->bytes);
    *wanted->bytes = bytes;
    bytes = (cx_buffer){0};
    return true;
}

static void leave_wanted(void *job)
{
    (void)job;
}

static void read_objects(struct reading *reading, struct wanted *items, size_t count)
{
    const cx_flow_spec spec = {.threads = cx_dest_count_threads(reading->repo->dest),
                               .jobs_max = 1,
                               .work = read_object,
                               .drop = leave_wanted,
                               .arg = reading};
    CX_AUTO(cx_flow_close) cx_flow *flow = NULL;
    cx_err ignored;
    bool goes_on = cx_flow_open(&spec, &flow, &ignored);

    qsort(items, count, sizeof *items, compare_sizes);
    for (size_t i = 0; goes_on && i < count; i++)
        goes_on = cx_flow_put(flow, &items[i], &ignored);
    (void)!(goes_on && cx_flow_finish(flow, &ignored));
}

void cx_search_read_ahead(cx_repo *repo, const cx_list *ids, bool lists)
{
    CX_AUTO(cx_free) char *spares = cx_repo_key(repo, "v2/spare/");
    struct reading reading = {.repo = repo};
    cx_err ignored;

    if (repo->search == NULL) {
        repo->search = cx_alloc(1, sizeof *repo->search);
        *repo->search = (cx_search){.objects = cx_map_open(), .misses = cx_map_open()};
    }
    if (ids->count < (lists ? BACKUPS_MIN : 2) || cx_dest_folder(repo->dest) != NULL)
        return;
    for (size_t i = 0; i < ids->count; i++)
        add_wanted(&reading, cx_repo_backup_key(repo, CX_MANIFEST_FORMAT, ids->items[i], "spare"),
                   0);
    if (lists)
        (void)!cx_dest_list(repo->dest, spares, want_first_copy, &reading, &ignored);

    struct wanted *items = (void *)reading.wanted.data;
    const size_t count = reading.wanted.size / sizeof *items;

    read_objects(&reading, items, count);
    for (size_t i = 0; i < count; i++) {
        cx_buffer *twice = items[i].bytes != NULL
                               ? cx_map_put(repo->search->objects, items[i].key, items[i].bytes)
                               : NULL;

        if (twice != NULL)
            cx_buffer_free(twice);
        cx_free(&twice);
        cx_free(&items[i].key);
    }
    cx_buffer_free(&reading.wanted);
}

void cx_search_begin(cx_repo *repo, const cx_list *ids, bool lists)
{
    if (repo->search == NULL)
        cx_search_read_ahead(repo, ids, lists);
}

void cx_search_close(cx_search **owner)
{
    cx_search *search = CX_TAKE(*owner);
    void *bytes;

    if (search == NULL)
        return;
    for (size_t at = 0; cx_map_next(search->objects, &at, NULL, &bytes);) {
        cx_buffer_free(bytes);
        cx_free(&bytes);
    }
    cx_map_close(&search->objects);
    cx_map_close(&search->misses);
    cx_free(&search);
}

bool cx_repo_get(const cx_repo *repo, const char *key, size_t size_max, cx_buffer *bytes,
                 cx_err *err)
{
    const cx_buffer *ahead = repo->search != NULL ? cx_map_get(repo->search->objects, key) : NULL;

    if (ahead == NULL || ahead->size == 0 || ahead->size > size_max)
        return cx_dest_get(repo->dest, key, size_max, bytes, err);
    cx_buffer_add(bytes, ahead->data, ahead->size);
    return true;
}
