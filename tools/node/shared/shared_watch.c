/* Keeps up to date what the next connection is checked against: the node's CA and revocation list, and what it has
 * seen of its store. */
#include <string.h>

#include "seen.h"
#include "shared_private.h"

/* Runs in the worker thread. The loop leaves `saving` and `save_error` alone meanwhile. */
static void save_work(void *arg)
{
    node_shared *shared = arg;

    shared->save_error = (cx_err){0};
    (void)!shared_seen_write(shared->options.data_dir, &shared->saving, &shared->save_error);
}

static void save_done(void *arg)
{
    node_shared *shared = arg;
    bool has_failed = shared->save_error.code != CX_OK;

    if (has_failed && !shared->save_has_failed)
        cx_log_error(shared->options.log, CX_ERROR, "store_not_remembered", &shared->save_error);
    shared->save_has_failed = has_failed;
    shared->is_unsaved |= has_failed;
    shared->is_saving = false;
}

static void save_seen(node_shared *shared)
{
    if (!shared->is_unsaved || shared->is_saving)
        return;
    shared->saving = shared->checks.seen;
    shared->is_saving = cx_pool_add(shared->saver, save_work, save_done, shared);
    shared->is_unsaved = !shared->is_saving;
}

bool shared_watch_open(node_shared *shared, cx_err *err)
{
    shared->checks.trust = cx_trust_keep((cx_trust *)cx_tls_trust(shared->options.tls));
    return shared_seen_read(shared->options.data_dir, &shared->checks.seen, err) &&
           cx_pool_open(shared->options.loop, 1, 1, &shared->saver, err);
}

void shared_watch_close(node_shared *shared)
{
    cx_pool_close(&shared->saver);
    if (shared->is_unsaved) {
        shared->saving = shared->checks.seen;
        save_work(shared);
        save_done(shared);
    }
    cx_trust_close(&shared->checks.trust);
}

void shared_watch_tick(node_shared *shared)
{
    const cx_trust *trust = cx_tls_trust(shared->options.tls);

    save_seen(shared);
    if (trust == shared->checks.trust)
        return;
    cx_trust_close(&shared->checks.trust);
    shared->checks.trust = cx_trust_keep((cx_trust *)trust);
    shared_link_check(shared->writer);
    shared_link_check(shared->reader);
}

void shared_watch_greeted(node_shared *shared)
{
    const shared_mark *found = shared_link_found(shared->writer);
    shared_mark *seen = &shared->checks.seen;
    bool was_accepted = seen->id[0] != '\0' && found->accepted_at_ms > seen->accepted_at_ms;

    if (seen->id[0] != '\0' && !was_accepted)
        return;
    *seen = *found;
    seen->lane_version = 0; /* the sequence also counts what was never committed */
    shared->is_unsaved = true;
    if (!was_accepted)
        return;
    cx_log_write(shared->options.log, CX_WARN, "store_accepted", "{s:s, s:o}", "store_id", seen->id,
                 "accepted_at", cx_json_time(seen->accepted_at_ms));
    shared->options.replaced(shared->options.arg);
}

void shared_watch_news(node_shared *shared, const json_t *list)
{
    static const char *const growing[] = {"session",    "accepted", "processed", "failed",
                                          "duplicates", "retried",  "purged"};
    shared_mark *seen = &shared->checks.seen;
    const json_t *news;
    size_t i;

    json_array_foreach (list, i, news) {
        int64_t changes = 0, version = cx_json_int_or_zero(news, "version");

        for (size_t j = 0; j < CX_COUNT(growing); j++)
            changes += cx_json_int_or_zero(json_object_get(news, "totals"), growing[j]);
        shared->is_unsaved |= changes > seen->changes || version > seen->lane_version;
        seen->changes = changes > seen->changes ? changes : seen->changes;
        seen->lane_version = version > seen->lane_version ? version : seen->lane_version;
    }
}
