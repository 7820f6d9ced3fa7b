#include "repo/running.h"

#include <string.h>

#include "base/map.h"
#include "base/time.h"
#include "repo/holder.h"

enum { LEASE_MS = 60 * 60 * 1000, RENEW_MS = LEASE_MS / 4 };

struct cx_running {
    cx_repo *repo;
    char *id;
    int renewals;
    int64_t renewed_ms;
};

static char *make_first_key(const cx_repo *repo, const char *id)
{
    return cx_repo_key(repo, "v2/running/%s.0", id);
}

bool cx_running_begin(cx_repo *repo, const char *id, const char *owner, const char *reason,
                      const cx_list *seen, cx_running **running, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *holder = cx_holder_describe(owner, reason, LEASE_MS);
    CX_AUTO(cx_free) char *key = make_first_key(repo, id);

    json_object_set_new(holder, "seen", cx_json_texts(seen));
    if (!cx_holder_put(repo, key, holder, CX_PUT_WHOLE, err))
        return false;
    *running = cx_alloc(1, sizeof **running);
    **running = (cx_running){.repo = repo, .id = cx_strdup(id), .renewed_ms = cx_now_ms()};
    return true;
}

bool cx_running_check(cx_running *running, cx_err *err)
{
    CX_AUTO(cx_free) char *key = make_first_key(running->repo, running->id);
    cx_object object;

    if (cx_dest_stat(running->repo->dest, key, &object, err))
        return true;
    if (err->code != CX_NOT_FOUND)
        return false;
    cx_fail(err, CX_BUSY,
            "%s: prune has taken this run for dead, and may have removed what it needs",
            cx_dest_name(running->repo->dest));
    return cx_hint(err, "it gave no sign of life for an hour; run it again");
}

bool cx_running_is_due(const cx_running *running, int64_t now_ms)
{
    return now_ms - running->renewed_ms >= RENEW_MS;
}

bool cx_running_renew(cx_running *running, int64_t now_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *key = NULL;

    if (!cx_running_is_due(running, now_ms))
        return true;
    running->renewed_ms = now_ms;
    key = cx_repo_key(running->repo, "v2/running/%s.%d", running->id, ++running->renewals);
    return cx_running_check(running, err) &&
           cx_dest_put(running->repo->dest, key, cx_bytes_of(""), CX_PUT_REPLACE, err);
}

void cx_running_end(cx_running **owner, bool is_silent)
{
    cx_running *running = CX_TAKE(*owner);
    CX_AUTO(cx_free) char *key = NULL;
    cx_err ignored;

    if (running == NULL)
        return;
    key = cx_repo_key(running->repo, "v2/running/%s.done", running->id);
    if (!is_silent)
        (void)!cx_dest_put(running->repo->dest, key, cx_bytes_of(""), CX_PUT_REPLACE, &ignored);
    cx_free(&running->id);
    cx_free(&running);
}

/* ---- those of others */

struct listing {
    const cx_repo *repo;
    const cx_stored_backups *stored;
    cx_writers_scope scope;
    cx_writers *writers;
    size_t prefix_size;
    cx_map *numbers; /* of the writers by id, from 1 */
};

static bool is_in_scope(const struct listing *listing, const char *id)
{
    CX_AUTO(cx_free) char *name = cx_backup_name(id, listing->repo->node_id);

    if (listing->scope == CX_WRITERS_ALL)
        return true;
    for (size_t i = 0; i < listing->stored->count; i++)
        if (listing->stored->items[i].is_complete && strcmp(listing->stored->items[i].id, id) == 0)
            return false;
    return cx_repo_has_name(listing->repo, &(cx_stored_backup){.name = name});
}

static bool add_object(const cx_object *object, void *arg, cx_err *err)
{
    struct listing *listing = arg;
    cx_writers *writers = listing->writers;
    const char *name = object->key + listing->prefix_size, *dot = strrchr(name, '.');
    CX_AUTO(cx_free) char *id = dot == NULL ? NULL : cx_strndup(name, (size_t)(dot - name));
    cx_writer *writer;

    (void)err;
    if (id == NULL || !is_in_scope(listing, id))
        return true;
    if (cx_map_get(listing->numbers, id) == NULL) {
        writers->items = cx_realloc(writers->items, writers->count + 1, sizeof *writers->items);
        writers->items[writers->count++] = (cx_writer){.id = cx_strdup(id), .is_alive = true};
        cx_map_put(listing->numbers, id, (void *)writers->count);
    }
    writer = &writers->items[(size_t)cx_map_get(listing->numbers, id) - 1];
    cx_list_add(&writer->keys, object->key);
    writer->is_alive &= strcmp(dot, ".done") != 0;
    if (strcmp(dot, ".0") == 0)
        writer->began_ms = object->arrived_ms;
    if (object->arrived_ms > writer->renewed_ms)
        writer->renewed_ms = object->arrived_ms;
    return true;
}

bool cx_writers_read(cx_repo *repo, const cx_stored_backups *stored, cx_writers_scope scope,
                     int64_t now_ms, cx_writers *writers, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(repo, "v2/running/");
    CX_AUTO(cx_map_close) cx_map *numbers = cx_map_open();

    cx_writers_free(writers);
    if (!cx_dest_list(repo->dest, prefix, add_object,
                      &(struct listing){repo, stored, scope, writers, strlen(prefix), numbers},
                      err))
        return false;
    for (size_t i = 0; i < writers->count; i++) {
        cx_writer *writer = &writers->items[i];
        CX_AUTO(cx_free) char *key = make_first_key(repo, writer->id);

        if (writer->is_alive && !cx_holder_read(repo, key, &writer->holder, err))
            return false;
        writer->is_gone =
            writer->holder == NULL ||
            cx_holder_is_dead(repo, writer->holder, LEASE_MS, writer->renewed_ms, now_ms);
        writer->is_alive = !writer->is_gone;
    }
    for (size_t i = 0; i < stored->count; i++) {
        const size_t number = (size_t)cx_map_get(numbers, stored->items[i].id);

        if (number != 0 && stored->items[i].is_complete) {
            writers->items[number - 1].is_alive = false;
            cx_json_free(&writers->items[number - 1].holder);
        }
    }
    return true;
}

bool cx_writers_clear(cx_repo *repo, const cx_writers *writers, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list firsts = {0};
    CX_AUTO(cx_list_free) cx_list others = {0};

    for (size_t i = 0; i < writers->count; i++) {
        const cx_writer *writer = &writers->items[i];

        if (writer->is_gone)
            cx_list_take(&firsts, make_first_key(repo, writer->id));
        for (size_t j = 0; writer->is_gone && j < writer->keys.count; j++)
            if (!cx_ends_with(writer->keys.items[j], ".0"))
                cx_list_add(&others, writer->keys.items[j]);
    }
    return cx_dest_remove_all(repo->dest, &firsts, err) &&
           cx_dest_remove_all(repo->dest, &others, err);
}

bool cx_writers_have_seen(const cx_writers *writers, const char *mark)
{
    for (size_t i = 0; i < writers->count; i++)
        if (writers->items[i].is_alive &&
            (mark == NULL ||
             !cx_json_list_has(json_object_get(writers->items[i].holder, "seen"), mark)))
            return false;
    return true;
}

bool cx_writers_is_alive(const cx_writers *writers, const char *id)
{
    for (size_t i = 0; i < writers->count; i++)
        if (strcmp(writers->items[i].id, id) == 0)
            return writers->items[i].is_alive;
    return false;
}

void cx_writers_free(cx_writers *writers)
{
    for (size_t i = 0; i < writers->count; i++) {
        cx_free(&writers->items[i].id);
        cx_json_free(&writers->items[i].holder);
        cx_list_free(&writers->items[i].keys);
    }
    cx_free(&writers->items);
    writers->count = 0;
}
