#include "settings.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/settings.h"
#include "loop/pool.h"
#include "loop/timer.h"
#include "service/dropped.h"

enum {
    LOOK_MS = 5000,
    SOON_MS = 1000, /* while something is under way */
    PING_MS = 2000,
    POKE_MS = 60 * 1000,
    POKE_PAUSE_MAX_MS = 10000, /* a member that announces a false rank causes a sync so often */
    SETTINGS_READS_MAX = 128,
    CALLER_READS_MAX = 16, /* so that no caller shuts the others out */
    HISTORY_MAX = 20,
    ID_LENGTH = 2 * CX_SHA256_SIZE,
};

struct node_settings {
    node_settings_options options;
    cx_pool *pool;
    struct event *timer;
    json_t *status;
    json_t *read_counts;        /* of the reads under way, by caller */
    cx_settings_rank announced; /* the highest of the living members */
    json_t *tags, *poked_tags;  /* this node's, and those at the last poke */
    int64_t poke_at_ms, poke_pause_ms;
    bool is_poking, has_rank_tag;
};

typedef struct read_job {
    node_settings *settings;
    node_settings_part part;
    char *id, *who;
    node_settings_done *done; /* NULL: a look of our own */
    void *arg;
    json_t *status;
    cx_buffer text;
    cx_err err;
} read_job;

/* ---- in the worker */

static bool read_stored(const cx_config *config, const char *directory, const char *id,
                        cx_buffer *text, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_format("%s/%s.json", directory, id);
    CX_AUTO(cx_free) char *path = cx_settings_path(config, name);

    if (strlen(id) != ID_LENGTH || strspn(id, "0123456789abcdef") != ID_LENGTH ||
        !cx_settings_opted_in(config) || !cx_exists(path))
        return cx_fail(err, CX_NOT_FOUND, "%s has no version %.64s of the settings",
                       config->node_id, id);
    return cx_read_file(path, CX_SETTINGS_LINE_MAX, text, err);
}

static bool read_stored_json(const cx_config *config, const char *directory, const char *id,
                             json_t **json, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    return read_stored(config, directory, id, &text, err) &&
           cx_json_parse(cx_buffer_bytes(&text), CX_SETTINGS_LINE_MAX, id, json, err);
}

/* The orders from this version backwards, as far as they are kept. */
static json_t *read_history(const cx_config *config, const char *newest_id)
{
    CX_AUTO(cx_free) char *id = cx_strdup(newest_id);
    json_t *orders = json_array();
    cx_err ignored;

    while (json_array_size(orders) < HISTORY_MAX) {
        CX_AUTO(cx_json_free) json_t *stored = NULL, *manifest = NULL;

        if (!read_stored_json(config, "orders", id, &stored, &ignored) ||
            !cx_json_parse(
                cx_bytes_of(cx_json_text_or_empty(json_object_get(stored, "order"), "text")),
                CX_SETTINGS_LINE_MAX, id, &manifest, &ignored))
            break;
        json_array_append(orders, json_object_get(stored, "order"));
        cx_free(&id);
        id = cx_strdup(cx_json_text_or_empty(manifest, "parent"));
    }
    return orders;
}

static bool is_running(long pid)
{
    return pid > 0 && pid <= INT32_MAX && (kill((pid_t)pid, 0) == 0 || errno == EPERM);
}

/* The daemons that run, but have not loaded this version yet. */
static json_t *list_waiting(const cx_config *config, const char *id, const json_t *state)
{
    CX_AUTO(cx_free) char *watcher_path = cx_config_run(config, "watch.settings");
    CX_AUTO(cx_free) char *results_path = cx_config_results(config);
    CX_AUTO(cx_buffer_free) cx_buffer watcher = {0};
    CX_AUTO(cx_json_free) json_t *results = NULL;
    json_t *waiting = json_array();
    cx_err ignored;

    if (!cx_json_has_text(state, "finished_id", id))
        json_array_append_new(waiting, json_string("follower"));
    if (cx_read_file(watcher_path, 2 * ID_LENGTH, &watcher, &ignored) &&
        is_running(strtol((char *)watcher.data, NULL, 10)) &&
        strstr((char *)watcher.data, id) == NULL)
        json_array_append_new(waiting, json_string("watcher"));
    if (cx_json_read_file(results_path, CX_SETTINGS_LINE_MAX, &results, &ignored) &&
        is_running(cx_json_int_or_zero(results, "pid")) &&
        !cx_json_has_text(results, "settings_id", id))
        json_array_append_new(waiting, json_string("checks"));
    return waiting;
}

static bool ping_follower(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *request = json_pack("{s:s}", "op", "ping"), *answer = NULL;
    cx_err ignored;

    return cx_settings_ask(config, request, PING_MS, &answer, &ignored);
}

static json_t *read_status(const cx_config *config, bool pings)
{
    static const char *const of_state[] = {"failed",           "ca_error",  "ca_reached_at",
                                           "countersigned_by", "synced_at", "issued"};
    bool is_following = pings && ping_follower(config), opted_in = cx_settings_opted_in(config);
    CX_AUTO(cx_json_free) json_t *manifest = cx_settings_current(config), *stored = NULL;
    CX_AUTO(cx_json_free) json_t *state = opted_in ? cx_settings_state(config) : NULL;
    CX_AUTO(cx_config_free) cx_config *present = NULL;
    const char *id = cx_json_text_or_empty(manifest, "id");
    json_t *waiting = manifest != NULL ? list_waiting(config, id, state) : json_array(), *status;
    char rank[CX_SETTINGS_RANK_SIZE];
    cx_err ignored;

    (void)!read_stored_json(config, "orders", id, &stored, &ignored);
    cx_settings_rank_text(cx_settings_rank_of(manifest), rank);
    status = json_pack("{s:s, s:b, s:b, s:O?, s:O?, s:s?, s:O?, s:O?, s:O?, s:O?, s:b, s:o, s:o}",
                       "node_id", config->node_id, "opted_in", opted_in, "following", is_following,
                       "version", json_object_get(manifest, "version"), "id",
                       json_object_get(manifest, "id"), "rank", opted_in ? rank : NULL, "by",
                       json_object_get(manifest, "by"), "at", json_object_get(manifest, "at"),
                       "order", json_object_get(stored, "order"), "countersignature",
                       json_object_get(stored, "countersignature"), "in_use",
                       manifest != NULL && json_array_size(waiting) == 0, "waiting_for", waiting,
                       "overrides", cx_settings_overrides(config));
    json_object_set_new(status, "dropped", cx_services_dropped(config));
    /* The CA may have moved since the node has started. */
    (void)!cx_config_load(config->path, false, &present, &ignored);
    json_object_set_new(status, "ca_url",
                        cx_json_text_or_null((present != NULL ? present : config)->ca_url));
    for (size_t i = 0; i < CX_COUNT(of_state); i++)
        json_object_set_new(status, of_state[i],
                            json_pack("O?", json_object_get(state, of_state[i])));
    return status;
}

static void hide_secrets(json_t *package)
{
    json_t *files = json_object_get(package, "files"), *content;
    const char *path;
    void *next;

    json_object_del(package, "salt");
    json_object_foreach_safe(files, next, path, content) if (cx_starts_with(path, "secrets/"))
        json_object_del(files, path);
}

static void do_read(void *arg)
{
    read_job *job = arg;
    const cx_config *config = job->settings->options.config;
    CX_AUTO(cx_json_free) json_t *document = NULL;

    switch (job->part) {
    case NODE_SETTINGS_PACKAGE:
        (void)!read_stored(config, "versions", job->id, &job->text, &job->err);
        return;
    case NODE_SETTINGS_PUBLIC_PACKAGE:
        if (!read_stored_json(config, "versions", job->id, &document, &job->err))
            return;
        hide_secrets(document);
        break;
    case NODE_SETTINGS_STATUS:
    case NODE_SETTINGS_HISTORY:
        job->status = read_status(config, job->done != NULL || cx_settings_opted_in(config));
        document = json_copy(job->status);
        if (job->part == NODE_SETTINGS_HISTORY)
            json_object_set_new(document, "history",
                                read_history(config, cx_json_text_or_empty(document, "id")));
    }

    CX_AUTO(cx_free) char *text = cx_json_line(document);

    cx_buffer_add_text(&job->text, text);
}

/* ---- on the loop */

static bool wants_sync(const node_settings *settings)
{
    cx_settings_rank own;

    return cx_settings_rank_parse(node_settings_tag(settings), &own) &&
           (cx_settings_rank_compare(settings->announced, own) > 0 ||
            (settings->tags != NULL && !json_equal(settings->tags, settings->poked_tags)));
}

static void on_poked(json_t *answer, const cx_err *err, void *arg)
{
    node_settings *settings = arg;
    int64_t pause_ms = json_is_true(json_object_get(answer, "changed")) || !wants_sync(settings)
                           ? 0
                           : 2 * settings->poke_pause_ms + SOON_MS;

    if (err != NULL)
        cx_json_free(&settings->poked_tags);
    settings->is_poking = false;
    settings->poke_pause_ms = pause_ms < POKE_PAUSE_MAX_MS ? pause_ms : POKE_PAUSE_MAX_MS;
    settings->poke_at_ms = cx_now_ms() + settings->poke_pause_ms;
    node_settings_look(settings);
}

static void poke_follower(node_settings *settings)
{
    if (settings->is_poking || cx_now_ms() < settings->poke_at_ms || !wants_sync(settings) ||
        !json_is_true(json_object_get(settings->status, "following")))
        return;
    settings->is_poking = true;
    cx_json_free(&settings->poked_tags);
    settings->poked_tags = json_incref(settings->tags);
    node_relay_ask(settings->options.relay, "{\"op\":\"sync\",\"poke\":true}", POKE_MS, on_poked,
                   settings);
}

/* Root may have fetched the version by itself, with no request to audit, also while the node was stopped. */
static void audit_version(const node_settings *settings)
{
    const json_t *status = settings->status;
    CX_AUTO(cx_free)
    char *detail = cx_format("version %" PRId64 ", by %s", cx_json_int_or_zero(status, "version"),
                             cx_json_text_or_empty(status, "by"));

    if (!json_is_string(json_object_get(status, "id")))
        return;
    node_audit_write(settings->options.audit,
                     &(node_audit_entry){"", "", "", "settings_in_force",
                                         cx_json_text_or_empty(status, "id"), "ok", detail},
                     NULL, NULL);
}

static void take_status(node_settings *settings, json_t *status)
{
    CX_AUTO(cx_json_free) json_t *before = settings->status;

    settings->status = status;
    if (!json_equal(json_object_get(before, "rank"), json_object_get(status, "rank"))) {
        audit_version(settings);
        settings->options.changed(settings->options.arg);
    }

    bool is_settled =
        node_settings_tag(settings) == NULL ||
        (json_is_true(json_object_get(status, "following")) && !wants_sync(settings) &&
         json_array_size(json_object_get(status, "waiting_for")) == 0);

    cx_timer_set(settings->timer, is_settled ? LOOK_MS : SOON_MS);
    poke_follower(settings);
}

static int64_t count_reads(node_settings *settings, const char *who, int change)
{
    int64_t count = cx_json_int_or_zero(settings->read_counts, who) + change;

    if (count == 0)
        json_object_del(settings->read_counts, who);
    else
        json_object_set_new(settings->read_counts, who, json_integer(count));
    return count;
}

static void end_read(void *arg)
{
    read_job *job = arg;

    count_reads(job->settings, job->who, -1);
    if (job->status != NULL && job->settings->timer != NULL)
        take_status(job->settings, CX_TAKE(job->status));
    if (job->done != NULL)
        job->done(cx_buffer_bytes(&job->text), job->err.code == CX_OK ? NULL : &job->err, job->arg);
    cx_json_free(&job->status);
    cx_buffer_free(&job->text);
    cx_free(&job->id);
    cx_free(&job->who);
    cx_free(&job);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    node_settings *settings = arg;

    (void)fd, (void)what;
    cx_timer_set(settings->timer, LOOK_MS);
    node_settings_read(settings, NODE_SETTINGS_STATUS, NULL, "", NULL, NULL);
}

/* ---- public */

bool node_settings_open(const node_settings_options *options, node_settings **result, cx_err *err)
{
    CX_AUTO(node_settings_close) node_settings *settings = cx_alloc(1, sizeof *settings);

    settings->options = *options;
    settings->read_counts = json_object();
    settings->status = read_status(options->config, cx_settings_opted_in(options->config));
    audit_version(settings);
    settings->timer = evtimer_new(options->loop, on_timer, settings);
    cx_timer_set(settings->timer, SOON_MS);
    if (!cx_pool_open(options->loop, 1, SETTINGS_READS_MAX, &settings->pool, err))
        return false;
    *result = CX_TAKE(settings);
    return true;
}

void node_settings_close(node_settings **owner)
{
    node_settings *settings = *owner;

    if (settings == NULL)
        return;
    event_free(CX_TAKE(settings->timer));
    cx_pool_close(&settings->pool);
    cx_json_free(&settings->status);
    cx_json_free(&settings->read_counts);
    cx_json_free(&settings->tags);
    cx_json_free(&settings->poked_tags);
    cx_free(owner);
}

const char *node_settings_tag(const node_settings *settings)
{
    return json_string_value(json_object_get(settings->status, "rank"));
}

bool node_settings_has_stale_tag(const node_settings *settings)
{
    return settings->has_rank_tag && node_settings_tag(settings) == NULL;
}

json_t *node_settings_summary(const node_settings *settings)
{
    json_t *summary = json_copy(settings->status);

    json_object_del(summary, "order");
    json_object_del(summary, "countersignature");
    return summary;
}

void node_settings_members(node_settings *settings, const json_t *members)
{
    bool has_wanted = wants_sync(settings);
    json_t *member;
    size_t i;

    settings->announced = (cx_settings_rank){0};
    json_array_foreach (members, i, member) {
        json_t *tags = json_object_get(member, "tags");
        cx_settings_rank rank;
        bool has_rank = cx_settings_rank_parse(cx_json_text_or_empty(tags, "settings"), &rank);

        if (cx_json_has_text(member, "node_id", settings->options.config->node_id)) {
            cx_json_free(&settings->tags);
            settings->tags = cx_settings_lasting_tags(tags);
            settings->has_rank_tag = has_rank;
        } else if (cx_json_has_text(member, "status", "alive") && has_rank &&
                   cx_settings_rank_compare(rank, settings->announced) > 0) {
            settings->announced = rank;
        }
    }
    if (node_settings_has_stale_tag(settings))
        settings->options.changed(settings->options.arg);
    /* During an apply, the owner's own request is about to arrive. */
    if (!has_wanted && wants_sync(settings)) {
        if (settings->poke_at_ms < cx_now_ms() + SOON_MS / 2)
            settings->poke_at_ms = cx_now_ms() + SOON_MS / 2;
        cx_timer_set(settings->timer, SOON_MS);
    }
}

void node_settings_look(node_settings *settings)
{
    cx_timer_set(settings->timer, 0);
}

void node_settings_read(node_settings *settings, node_settings_part part, const char *id,
                        const char *who, node_settings_done *done, void *arg)
{
    read_job *job = cx_alloc(1, sizeof *job);

    *job = (read_job){.settings = settings,
                      .part = part,
                      .id = cx_strdup(id),
                      .who = cx_strdup(who),
                      .done = done,
                      .arg = arg};
    if (count_reads(settings, who, 1) <= CALLER_READS_MAX &&
        cx_pool_add(settings->pool, do_read, end_read, job))
        return;
    cx_fail(&job->err, CX_BUSY, "too many requests for the settings are waiting");
    end_read(job);
}
