#include "sync.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/settings.h"
#include "config/settings/trust.h"
#include "issued.h"
#include "nodes.h"
#include "state.h"
#include "take.h"
#include "versions.h"

enum {
    FIRST_SYNC_MS = 20000,
    RETRY_MS = 250,
    TRUST_RETRY_MS = 2000,
    STATUS_MS = 3000,
    PACKAGE_MS = 20000,
    HISTORY_MS = 30000, /* for all of it; the next sync goes on */
    SAMPLE = 3,         /* members that are asked although their tags show nothing new */
    TAGS_BYTES_MAX = 4096,
    REFUSALS_MAX = 10,
};

typedef struct sync_run {
    const follow_request *request;
    bool asks_all;
    bool is_own; /* root or the timer has asked for it, not a node */
    const char *ca_url;

    json_t *members;
    cx_api_nodes nodes; /* those that are asked, in random order */
    json_t *statuses;   /* their answers to GET /api/v1/settings */
    json_t *refused;
    size_t member_count, heard_count; /* with this host */
    bool changed, has_fresh_trust;
} sync_run;

static void sync_run_free(sync_run *run)
{
    cx_json_free(&run->members);
    cx_api_nodes_free(&run->nodes);
    cx_json_free(&run->statuses);
    cx_json_free(&run->refused);
}

static size_t random_below(size_t limit)
{
    size_t number;

    cx_random(&number, sizeof number);
    return number % limit;
}

static bool has_majority(const sync_run *run, size_t count)
{
    return 2 * count > run->member_count &&
           2 * (int64_t)count > run->request->config->bootstrap_expect;
}

/* Members whose tags show nothing new count as heard, so that an idle cluster does not cost a connection for each pair. */
static void choose_nodes(sync_run *run)
{
    const cx_config *config = run->request->config;
    CX_AUTO(cx_json_free) json_t *manifest = cx_settings_current(config);
    size_t sampled = 0;

    run->members = follow_members(config);
    run->member_count = run->heard_count = 1;

    CX_AUTO(cx_json_free) json_t *rest = json_copy(run->members);

    for (size_t i = 0; i < FOLLOW_MEMBERS_MAX && json_array_size(rest) > 0; i++) {
        size_t index = random_below(json_array_size(rest));
        const json_t *member = json_array_get(rest, index), *tags = json_object_get(member, "tags");
        const char *id = cx_json_text_or_empty(member, "node_id");
        const char *status = cx_json_text_or_empty(member, "status");
        const char *address = cx_json_text_or_empty(tags, "api");
        cx_settings_rank rank;

        json_array_remove(rest, index);
        if (strcmp(id, config->node_id) == 0 || strcmp(status, "left") == 0 || address[0] == '\0')
            continue;
        run->member_count++;
        if (strcmp(status, "alive") != 0)
            continue;
        if (run->asks_all || json_is_true(json_object_get(member, "remembered")) ||
            (cx_settings_rank_parse(cx_json_text_or_empty(tags, "settings"), &rank) &&
             cx_settings_rank_compare(rank, cx_settings_rank_of(manifest)) > 0) ||
            sampled++ < SAMPLE)
            cx_api_nodes_add(&run->nodes, id, address, status);
        else
            run->heard_count++;
    }
}

/* The state reaches people only through the node, so root's own log says it, too. */
static void report_lost_ca(const follow_request *request, const cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *state = cx_settings_state(request->config);

    if (json_object_get(state, "ca_error") == NULL)
        cx_log_error(request->log, CX_WARN, "ca_unreachable", err);
    follow_state_update(request, json_pack("{s:o}", "ca_error", cx_json_text(err->message)));
}

/* False: the CA has not answered, or the node still lacks a revocation. */
static bool refresh_trust(const sync_run *run)
{
    CX_AUTO(cx_list_free) cx_list addresses = {0};
    bool is_ca_lost = false;
    cx_err err;

    for (size_t i = 0; i < json_array_size(run->members) && i < FOLLOW_MEMBERS_MAX; i++)
        cx_list_add(&addresses, cx_json_text_or_empty(json_array_get(run->members, i), "addr"));
    if (settings_trust_refresh(run->request->config,
                               run->is_own ? &(settings_ca_search){run->ca_url, &addresses} : NULL,
                               &err))
        follow_state_update(run->request, json_pack("{s:o, s:n}", "ca_reached_at",
                                                    cx_json_time(cx_wall_ms()), "ca_error"));
    else if (run->request->config->ca_url[0] == '\0' && run->ca_url == NULL)
        follow_state_update(run->request, json_pack("{s:n}", "ca_error")); /* no CA serves here */
    else
        is_ca_lost = true;
    if (is_ca_lost)
        report_lost_ca(run->request, &err);
    return follow_give_revocations(run->request->config) && !is_ca_lost;
}

static bool save_tags(const sync_run *run, cx_err *err)
{
    const cx_config *config = run->request->config;
    CX_AUTO(cx_free) char *path = cx_settings_path(config, "tags.json");
    CX_AUTO(cx_json_free) json_t *tags = NULL, *saved = NULL;
    CX_AUTO(cx_free) char *text = NULL;
    json_t *member;
    size_t i;

    json_array_foreach (run->members, i, member)
        if (tags == NULL && cx_json_has_text(member, "node_id", config->node_id))
            tags = cx_settings_lasting_tags(json_object_get(member, "tags"));
    if (!json_is_object(tags))
        return true;
    text = cx_json_line(tags);
    return strlen(text) > TAGS_BYTES_MAX ||
           (cx_json_read_file(path, TAGS_BYTES_MAX, &saved, err) && json_equal(tags, saved)) ||
           cx_replace(path, 0644, cx_bytes_of(text), err);
}

static void note_refusal(sync_run *run, size_t node, const cx_err *err)
{
    if (json_array_size(run->refused) < REFUSALS_MAX)
        json_array_append_new(run->refused, json_pack("{s:o, s:o}", "node_id",
                                                      cx_json_text(run->nodes.items[node].node_id),
                                                      "reason", cx_json_text(err->message)));
}

static bool fetch_version(const sync_run *run, size_t node, const char *id,
                          settings_version *version, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/settings/%s", id);
    CX_AUTO(cx_json_free)
    json_t *answers = follow_ask(run->request->config, &run->nodes.items[node], 1,
                                 &(follow_question){path, NULL, SETTINGS_PACKAGE_MAX, PACKAGE_MS});
    const json_t *package = json_array_get(answers, 0);

    if (json_is_null(package))
        return cx_fail(err, CX_TIMEOUT, "the node did not send version %.12s", id);
    if (json_object_get(package, "error") != NULL)
        return cx_err_from_json(package, err);
    return settings_version_parse(package, version, err) &&
           ((strcmp(version->id, id) == 0 && version->is_whole) ||
            cx_fail(err, CX_PROTOCOL, "the node sent something else than version %.12s", id));
}

/* Reads each node's order into offers[], if it is valid and newer than the version in force. */
static void read_offers(sync_run *run, const settings_version *current, settings_version *offers)
{
    for (size_t i = 0; i < run->nodes.count; i++) {
        const json_t *status = json_array_get(run->statuses, i);
        cx_err err;

        run->heard_count += !json_is_null(status);
        if (!json_is_object(json_object_get(status, "order")))
            continue;

        bool is_parsed = settings_version_parse(status, &offers[i], &err);

        if (is_parsed && settings_version_compare(&offers[i], current) <= 0) {
            settings_version_free(&offers[i]);
        } else if (!is_parsed || !follow_verify(run->request->config, &offers[i], &err)) {
            note_refusal(run, i, &err);
            settings_version_free(&offers[i]);
        }
    }
}

/* Tries the offers, the newest first, until a node delivers what it has offered. */
static bool take_best_offer(sync_run *run, settings_version *offers, cx_err *err)
{
    for (size_t tries = 0; tries < run->nodes.count; tries++) {
        CX_AUTO(settings_version_free) settings_version version = {0};
        size_t best = 0;

        for (size_t i = 1; i < run->nodes.count; i++)
            if (settings_version_compare(&offers[i], &offers[best]) > 0)
                best = i;
        if (offers[best].manifest == NULL)
            break;
        if (fetch_version(run, best, offers[best].id, &version, err) &&
            follow_verify(run->request->config, &version, err))
            return follow_apply(run->request, &version, &run->changed, err) ||
                   err->code == CX_EXISTS; /* a still newer one has come meanwhile */
        note_refusal(run, best, err);
        settings_version_free(&offers[best]);
    }
    return true;
}

static bool take_newest(sync_run *run, cx_err *err)
{
    CX_AUTO(settings_version_free) settings_version current = {0};
    CX_AUTO(cx_free) settings_version *offers = cx_alloc(run->nodes.count, sizeof *offers);
    bool ok;

    if (!follow_store_current(run->request->config, &current, err))
        return false;
    run->statuses =
        follow_ask(run->request->config, run->nodes.items, run->nodes.count,
                   &(follow_question){"/api/v1/settings", NULL, FOLLOW_ORDER_MAX, STATUS_MS});
    read_offers(run, &current, offers);
    ok = take_best_offer(run, offers, err);
    for (size_t i = 0; i < run->nodes.count; i++)
        settings_version_free(&offers[i]);
    return ok;
}

/* An earlier version needs no valid signer any more: its id stands in its successor. */
static bool fetch_earlier(const sync_run *run, const char *id, int64_t deadline_ms,
                          settings_version *version)
{
    const cx_config *config = run->request->config;
    CX_AUTO(cx_fd_close) int lock = -1;
    cx_err ignored;

    for (size_t i = 0; i < run->nodes.count && cx_now_ms() < deadline_ms; i++) {
        settings_version_free(version);
        if (json_is_object(json_object_get(json_array_get(run->statuses, i), "order")) &&
            fetch_version(run, i, id, version, &ignored))
            return follow_store_lock(config, &lock, &ignored) &&
                   follow_store_keep(config, version, &ignored);
    }
    return false;
}

static void complete_history(const sync_run *run, const settings_version *current)
{
    CX_AUTO(cx_free) char *id = cx_strdup(current->parent);
    int64_t deadline_ms = cx_now_ms() + HISTORY_MS;

    for (int count = 1; count < FOLLOW_VERSIONS_KEPT && id[0] != '\0'; count++) {
        CX_AUTO(settings_version_free) settings_version version = {0};
        cx_err ignored;

        if (!follow_store_read(run->request->config, id, false, &version, &ignored) &&
            !fetch_earlier(run, id, deadline_ms, &version))
            return;
        cx_free(&id);
        id = cx_strdup(version.parent);
    }
}

/* A version that was applied while the CA was down has none, and after a rotation it has one of the old authority. */
static void complete_countersignature(const sync_run *run, const settings_version *current)
{
    const cx_config *config = run->request->config;
    const json_t *own = json_object_get(current->package, "countersignature");
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_json_free) json_t *state = cx_settings_state(config), *from_ca = NULL;
    char signing_id[CX_KEY_ID_SIZE];
    cx_err ignored; /* the state shows that the countersignature is missing */

    if (!settings_trust_signing_id(config, signing_id, &ignored) ||
        cx_json_has_text(own, "authority", signing_id))
        return;
    if ((run->ca_url != NULL || json_object_get(state, "ca_error") == NULL) &&
        settings_trust_countersign(config, run->ca_url, ca,
                                   json_object_get(current->package, "order"), own, false, &from_ca,
                                   &ignored))
        follow_adopt_countersignature(run->request, from_ca);
    for (size_t i = 0; from_ca == NULL && i < run->nodes.count; i++)
        follow_adopt_countersignature(
            run->request, json_object_get(json_array_get(run->statuses, i), "countersignature"));
}

/* After choose_nodes. is_last: the first sync of this start is over now, even without a majority. */
static bool sync_host(sync_run *run, bool is_last, cx_err *err)
{
    const follow_request *request = run->request;
    CX_AUTO(settings_version_free) settings_version current = {0};
    cx_err later; /* a version that can't be applied is the error that matters most */
    bool ok;

    run->refused = json_array();
    run->has_fresh_trust = refresh_trust(run);
    if (run->is_own)
        follow_note_issued(request);
    ok = save_tags(run, err);
    ok = take_newest(run, err) && ok;
    /* Not for a node: it could have a hook that fails run again and again, with the lock. */
    ok = (!run->is_own || follow_finish(request, ok ? err : &later)) && ok;
    ok = follow_store_grant(request->config, ok ? err : &later) && ok;
    if (is_last || has_majority(run, run->heard_count))
        follow_state_update(request, json_pack("{s:o}", "synced_at", cx_json_time(cx_wall_ms())));
    if (follow_store_current(request->config, &current, &later) && current.manifest != NULL) {
        complete_countersignature(run, &current);
        complete_history(run, &current);
    }
    return ok;
}

/* A host may opt in long after the follower has started. */
static bool is_start_over(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *state = cx_settings_state(config);
    int64_t started_ms;
    cx_err ignored;

    return cx_time_parse(cx_json_text_or_empty(state, "started_at"), &started_ms, &ignored) &&
           cx_wall_ms() - started_ms > FIRST_SYNC_MS;
}

/* At a boot, the first sync often ends before the CA or the own node listens. A revoked certificate must not work until
 * the next one. */
static void retry_trust(const follow_request *request)
{
    int64_t deadline_ms = cx_now_ms() + FIRST_SYNC_MS;

    while (cx_now_ms() < deadline_ms) {
        poll(NULL, 0, TRUST_RETRY_MS);

        CX_AUTO(sync_run_free)
        sync_run run = {
            .request = request, .is_own = true, .members = follow_members(request->config)};

        if (!cx_settings_opted_in(request->config) || refresh_trust(&run))
            return;
    }
}

/* ---- public */

bool follow_sync(const follow_request *request, json_t **answer, cx_err *err)
{
    bool is_thorough = request->is_trusted && !json_is_true(json_object_get(request->body, "poke"));
    CX_AUTO(sync_run_free)
    sync_run run = {.request = request, .asks_all = is_thorough, .is_own = is_thorough};

    if (request->is_trusted && !cx_json_get_text(request->body, "request", "url", &run.ca_url, err))
        return false;
    choose_nodes(&run);
    if (!sync_host(&run, is_thorough || is_start_over(request->config), err))
        return false;

    CX_AUTO(cx_json_free) json_t *manifest = cx_settings_current(request->config);
    CX_AUTO(cx_json_free) json_t *state = cx_settings_state(request->config);

    *answer = json_pack(
        "{s:b, s:s, s:O?, s:O?, s:b, s:O, s:O?, s:O?, s:O?}", "changed", run.changed, "node_id",
        request->config->node_id, "version", json_object_get(manifest, "version"), "id",
        json_object_get(manifest, "id"), "majority", has_majority(&run, run.heard_count), "refused",
        run.refused, "ca_error", json_object_get(state, "ca_error"), "countersigned_by",
        json_object_get(state, "countersigned_by"), "failed", json_object_get(state, "failed"));
    json_object_set_new(*answer, "authorities", settings_trust_fingerprints(request->config));
    return true;
}

void follow_sync_by_timer(const char *config_path, const cx_log *log, bool is_first)
{
    int64_t deadline_ms = cx_now_ms() + (is_first ? FIRST_SYNC_MS : 0), pause_ms = RETRY_MS;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    bool is_done = false;
    cx_err err;

    alarm(FOLLOW_SYNC_SECONDS);
    if (!cx_config_load(config_path, false, &config, &err)) {
        cx_log_error(log, CX_ERROR, "config_bad", &err);
        return;
    }

    const follow_request request = {.config = config, .log = log, .fd = -1, .is_trusted = true};

    while (!is_done && cx_settings_opted_in(config)) {
        CX_AUTO(sync_run_free) sync_run run = {.request = &request, .is_own = true};
        bool is_last = cx_now_ms() >= deadline_ms;

        choose_nodes(&run);
        if (is_last || has_majority(&run, run.heard_count + run.nodes.count)) {
            bool ok = sync_host(&run, is_last, &err);

            is_done = is_last || has_majority(&run, run.heard_count);
            if (is_done && !ok)
                cx_log_error(log, CX_WARN, "settings_sync_failed", &err);
            if (is_done && json_array_size(run.refused) > 0)
                cx_log_write(log, CX_WARN, "settings_refused", "{s:O}", "refused", run.refused);
            if (is_done && is_first && !run.has_fresh_trust)
                retry_trust(&request);
            pause_ms += RETRY_MS;
        }
        if (!is_done)
            poll(NULL, 0, (int)pause_ms);
    }
}
