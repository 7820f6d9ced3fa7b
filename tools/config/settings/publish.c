#include "publish.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <event2/event.h>

#include "api/entry.h"
#include "base/time.h"
#include "config/settings.h"
#include "difference.h"
#include "http/client.h"
#include "lease/client.h"
#include "stale.h"
#include "trust.h"

enum {
    LEASE_MS = 10000, /* an apply that was killed holds up the next one this long */
    LEASE_WAIT_MS = 30000,
    SEND_MS = 60000,
    USE_MS = 30000,
    POLL_MS = 50,
    POLL_CALL_MS = 3000,
    PARALLEL_MAX = 32,
    REMARKS_MAX = 100, /* lines of another person's difference */
};

/* How the version fares on one host. */
struct delivery {
    bool is_sending;
    bool is_saved;
    cx_err error; /* of sending */
};

struct publication {
    cx_run *run;
    settings_survey *survey;
    const settings_change *change;
    settings_version base, next; /* the newest version; the new one, if any */
    const settings_version *target;
    bool needs_version;
    struct delivery *deliveries; /* one for each host of the survey */
};

static void publication_free(struct publication *publication)
{
    settings_version_free(&publication->base);
    settings_version_free(&publication->next);
    cx_free(&publication->deliveries);
}

static void remark_difference(settings_survey *survey, const char *parent,
                              const settings_files *files, const settings_version *newest)
{
    CX_AUTO(settings_version_free) settings_version old = {0};
    CX_AUTO(cx_json_free) json_t *history = NULL;
    cx_err ignored;

    if (settings_survey_ask(survey, true, &ignored))
        history = settings_survey_history(survey);

    const char *id = cx_json_text_or_empty(settings_history_find(history, parent), "id");
    bool has_parent = (id[0] != '\0' || strcmp(parent, "0") == 0) &&
                      settings_survey_fetch(survey, id, &old, &ignored);
    CX_AUTO(cx_free)
    char *difference = settings_difference(has_parent ? &old.files : files, &newest->files);
    char *rest = difference;

    cx_remark(survey->run, "version %lld differs from %s:", (long long)newest->number,
              has_parent ? "the one that you began with" : "your files");
    for (int i = 0; i < REMARKS_MAX && rest != NULL && rest[0] != '\0'; i++)
        cx_remark(survey->run, "%s", strsep(&rest, "\n"));
}

static bool fail_conflict(struct publication *publication, const char *parent, cx_err *err)
{
    const settings_version *newest = &publication->base;
    CX_AUTO(cx_buffer_free) cx_buffer changes = {0};
    const json_t *change;
    size_t i;

    if (newest->number == 0)
        return cx_fail(err, CX_NOT_FOUND, "the settings have no version yet, so not %s", parent);
    cx_buffer_add_text(&changes, "");
    json_array_foreach (json_object_get(newest->manifest, "changes"), i, change)
        cx_buffer_addf(&changes, "%s%s %s", i == 0 ? ": " : ", ",
                       cx_json_text_or_empty(change, "change"),
                       cx_json_text_or_empty(change, "path"));
    remark_difference(publication->survey, parent, publication->change->files, newest);
    cx_fail(err, CX_BUSY, "%s has applied version %lld meanwhile, at %s%s",
            cx_json_text_or_empty(newest->manifest, "by"), (long long)newest->number,
            cx_json_text_or_empty(newest->manifest, "at"), (char *)changes.data);
    return cx_hint(err, "your change was not applied; add that change to yours, and apply again");
}

/* Fetches the newest version, and decides whether a new one is needed and allowed. */
static bool compare_with_newest(struct publication *publication, const char *parent, cx_err *err)
{
    settings_survey *survey = publication->survey;
    settings_version *base = &publication->base;

    if (!settings_survey_fetch(survey, survey->newest.id, base, err))
        return false;

    CX_AUTO(cx_json_free)
    json_t *changes = settings_files_changes(&base->files, publication->change->files);
    CX_AUTO(cx_free) char *number = cx_format("%lld", (long long)base->number);

    publication->target = base;
    publication->needs_version = json_array_size(changes) > 0 || !survey->is_newest_valid ||
                                 publication->change->starts_epoch ||
                                 publication->change->recovery != NULL;
    return !publication->needs_version || strcmp(parent, base->id) == 0 ||
           strcmp(parent, number) == 0 || fail_conflict(publication, parent, err);
}

/* Gossip may not know a member that is down. Unless some host has not opted in, all that the lease counts are voters. */
static size_t count_majority(const settings_survey *survey, size_t expected)
{
    size_t voters = settings_survey_voters(survey);

    for (size_t i = 0; i < survey->count; i++)
        if (!survey->hosts[i].has_opted_in && !survey->hosts[i].has_left)
            expected = 0;
    return (voters > expected ? voters : expected) / 2 + 1;
}

/* Without the CA, hosts still take the version from a valid owner, and get the countersignature later. */
static bool countersign(const settings_survey *survey, settings_version *version, bool is_needed,
                        cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list urls = {0};
    const json_t *order = json_object_get(version->package, "order");
    json_t *countersignature = NULL;
    bool is_signed = settings_trust_countersign(survey->config, NULL, survey->ca, order, NULL,
                                                is_needed, &countersignature, err);

    api_ca_urls(survey->config, &urls);
    for (size_t i = 1; i < urls.count && !is_signed && !api_is_answer_of_ca(err); i++) {
        cx_err failure = {0};

        is_signed = settings_trust_countersign(survey->config, urls.items[i], survey->ca, order,
                                               NULL, is_needed, &countersignature, &failure);
        if (is_signed)
            cx_remark(survey->run, "the CA has moved: set ca_url in %s to %s", survey->config->path,
                      urls.items[i]);
        else if (api_is_answer_of_ca(&failure))
            *err = failure;
    }
    if (is_signed)
        return json_object_set_new(version->package, "countersignature", countersignature) == 0;
    if (is_needed || err->code == CX_REVOKED || err->code == CX_PERMISSION ||
        err->code == CX_INTERRUPTED)
        return cx_wrap(err, "the CA does not countersign the version");
    cx_remark(survey->run, "the CA has not countersigned the version; hosts ask it later: %s",
              err->message);
    return true;
}

static bool sign_next(struct publication *publication, int64_t fence, cx_err *err)
{
    const settings_survey *survey = publication->survey;
    const settings_draft draft = {.cluster = survey->config->cluster,
                                  .parent = &publication->base,
                                  .files = publication->change->files,
                                  .lease_fence = fence,
                                  .starts_epoch = publication->change->starts_epoch,
                                  .by = survey->person.name,
                                  .message = publication->change->message,
                                  .is_whole = publication->change->directory != NULL &&
                                              publication->change->parent == NULL,
                                  .at_ms = cx_wall_ms(),
                                  .recovery = publication->change->recovery,
                                  .cert = survey->credentials.cert,
                                  .key = survey->credentials.key};

    publication->target = &publication->next;
    return settings_version_make(&draft, &publication->next, err) &&
           countersign(survey, &publication->next, draft.starts_epoch, err);
}

static void on_sent(json_t **answer, const cx_err *error, void *arg)
{
    struct delivery *delivery = arg;

    delivery->is_sending = false;
    delivery->is_saved = *answer != NULL;
    if (!delivery->is_saved)
        delivery->error = *error;
}

/* Returns how many have saved the version. On a lease's loop, the lease is renewed however long a host takes. */
static size_t send_version(struct publication *publication, struct event_base *loop)
{
    const settings_survey *survey = publication->survey;
    CX_AUTO(cx_http_loop_close)
    cx_http_loop *http = cx_http_loop_open(loop, PARALLEL_MAX);
    size_t saved = 0;

    for (size_t i = 0; i < survey->count; i++) {
        const settings_host *host = &survey->hosts[i];
        struct delivery *delivery = &publication->deliveries[i];

        delivery->is_saved = settings_host_uses(host, publication->target);
        delivery->is_sending = !delivery->is_saved && settings_host_absence(host) == NULL;
        if (delivery->is_sending)
            cx_api_call_on(survey->api, http, host->node.items, "PUT", SETTINGS_ROUTE,
                           publication->target->package,
                           cx_timeout_within(publication->run, SEND_MS), on_sent, delivery);
    }
    for (size_t i = 0; i < survey->count; i++) {
        while (publication->deliveries[i].is_sending && !cx_interrupted())
            event_base_loop(loop, EVLOOP_ONCE);
        saved += publication->deliveries[i].is_saved;
    }
    return saved;
}

static bool publish_under_lease(struct publication *publication, cx_lease_client *lease,
                                const char *parent, cx_err *err)
{
    settings_survey *survey = publication->survey;
    size_t present = 0;

    if (!settings_survey_ask(survey, false, err) || !cx_lease_tend(lease, err))
        return false;
    publication->deliveries = cx_alloc(survey->count, sizeof *publication->deliveries);

    CX_AUTO(cx_json_free) json_t *description = cx_lease_describe(lease);
    int64_t expected = cx_json_int_or_zero(description, "expected");
    size_t majority = count_majority(survey, (size_t)expected);

    if (!settings_survey_has_majority(survey, expected))
        return cx_fail(err, CX_NO_MAJORITY, "no majority of the nodes tells its version") ||
               cx_hint(err, "nothing was changed; caxton config status shows the hosts");
    for (size_t i = 0; i < survey->count; i++)
        present += settings_host_absence(&survey->hosts[i]) == NULL;
    if (present < majority) {
        cx_fail(err, CX_NO_MAJORITY,
                "%zu of the hosts that have opted in answer, and %zu are needed", present,
                majority);
        return cx_hint(err, "nothing was changed; caxton config status shows the hosts");
    }
    if (!compare_with_newest(publication, parent, err) ||
        (publication->needs_version && !sign_next(publication, cx_lease_fence(lease), err)) ||
        !cx_lease_tend(lease, err))
        return false;

    size_t saved = send_version(publication, cx_lease_loop(lease));

    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED,
                       "interrupted: caxton config status shows each host's version");
    if (saved > 0 && saved < majority)
        cx_remark(publication->run,
                  "only %zu hosts have the version, and %zu are a majority: apply it again", saved,
                  majority);
    return cx_lease_tend(lease, err) ||
           cx_hint(err, "another apply may replace this version: see caxton config history");
}

static bool publish_in_turn(struct publication *publication, const char *parent, cx_err *err)
{
    cx_api *api = publication->survey->api;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes granters = {0};
    CX_AUTO(cx_lease_close) cx_lease_client *lease = NULL;
    CX_AUTO(cx_free) char *owner = NULL;
    cx_lease_request request = {
        .name = "settings", .reason = "cx-config apply", .ttl_ms = LEASE_MS};
    int64_t expected;
    cx_err ignored;

    if (!cx_mark_of(getpid(), &request.mark, err) ||
        !cx_lease_granters(api, CX_LEASE_CALL_MS, &granters, &expected, err))
        return false;
    request.owner = owner = cx_mark_owner(&request.mark);
    if (!cx_lease_open(api, &granters, expected, &request, &lease, err))
        return false;
    /* Wait for another apply, but not for a majority that is not there. */
    if (!cx_lease_acquire(lease, 0, NULL, NULL, err) &&
        (err->code != CX_BUSY ||
         !cx_lease_acquire(lease, cx_timeout_within(publication->run, LEASE_WAIT_MS), NULL, NULL,
                           err)))
        return cx_wrap(err, "nothing was changed");

    bool is_done = publish_under_lease(publication, lease, parent, err);

    (void)!cx_lease_release(lease, &ignored); /* else it runs out by itself */
    return is_done;
}

static bool publish_epoch(struct publication *publication, const char *parent, cx_err *err)
{
    struct event_base *loop;

    publication->deliveries = cx_alloc(publication->survey->count, sizeof *publication->deliveries);
    if (!compare_with_newest(publication, parent, err) || !sign_next(publication, 0, err))
        return false;
    if ((loop = event_base_new()) == NULL)
        return cx_fail(err, CX_INTERNAL, "can't create an event loop");
    send_version(publication, loop);
    event_base_free(loop);
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted: run this again");
}

/* Whether the host uses the version, or one that was applied after it. */
static bool has_arrived(const settings_host *host, const settings_version *version)
{
    cx_settings_rank rank;

    return settings_host_uses(host, version) ||
           (cx_settings_rank_parse(cx_json_text_or_empty(host->answer, "rank"), &rank) &&
            cx_settings_rank_compare(rank, cx_settings_rank_of(version->manifest)) > 0);
}

/* All hosts load the version at the same time, so asking one after another takes no longer. */
static bool wait_for_use(struct publication *publication, cx_err *err)
{
    settings_survey *survey = publication->survey;
    int64_t deadline_ms = cx_now_ms() + cx_timeout_for(publication->run, USE_MS);

    for (size_t i = 0; i < survey->count; i++) {
        settings_host *host = &survey->hosts[i];

        while (publication->deliveries[i].is_saved &&
               !settings_host_uses(host, publication->target)) {
            cx_json_free(&host->answer);
            (void)!cx_api_call(survey->api, host->node.items, "GET", SETTINGS_ROUTE, NULL,
                               POLL_CALL_MS, &host->answer, &host->error);
            if (has_arrived(host, publication->target) || cx_now_ms() >= deadline_ms ||
                settings_host_failure(host, publication->target) != NULL)
                break;
            if (!cx_api_pause(POLL_MS, err))
                return false;
        }
    }
    return true;
}

/* delivery is NULL if nothing was sent: in a dry run, and when no host has opted in. */
static json_t *describe_host(const struct publication *publication, const settings_host *host,
                             const struct delivery *delivery)
{
    const settings_version *target = publication->target;
    const char *state = "failed", *reason = settings_host_absence(host);
    CX_AUTO(cx_free) char *delay = settings_host_delay(host);
    json_t *overrides = json_object_get(host->answer, "overrides");

    if (delivery != NULL && delivery->error.code != CX_OK) {
        reason = delivery->error.message;
    } else if (delivery != NULL && delivery->is_saved) {
        if (has_arrived(host, target))
            state = "applied";
        else if (reason == NULL && (reason = settings_host_failure(host, target)) == NULL)
            reason = delay;
    } else if (host->answer == NULL || settings_survey_voters(publication->survey) > 0) {
        state =
            !publication->needs_version && settings_host_uses(host, target) ? "applied" : "pending";
    }
    return json_pack("{s:s, s:s, s:O*, s:o*}", "node_id", host->node.items->node_id, "state", state,
                     "overrides", json_array_size(overrides) > 0 ? overrides : NULL, "reason",
                     reason != NULL ? cx_json_text(reason) : NULL);
}

static bool print_result(struct publication *publication, cx_err *err)
{
    cx_run *run = publication->run;
    const settings_files *before = &publication->base.files, *after = publication->change->files;
    const settings_survey *survey = publication->survey;
    CX_AUTO(cx_free) char *difference = settings_difference(before, after);
    bool is_changed = run->dry_run && settings_survey_voters(survey) > 0;
    json_t *hosts = json_array();

    for (size_t i = 0; i < survey->count; i++) {
        const struct delivery *delivery =
            publication->deliveries != NULL ? &publication->deliveries[i] : NULL;
        json_t *host = describe_host(publication, &survey->hosts[i], delivery);

        is_changed |= delivery != NULL && delivery->is_saved;
        run->answer_no |= cx_json_has_text(host, "state", "failed");
        json_array_append_new(hosts, host);
    }
    is_changed &= publication->needs_version;

    CX_AUTO(cx_json_free)
    json_t *document = json_pack(
        "{s:b, s:I, s:o*, s:o*, s:o}", "changed", is_changed, "version",
        (json_int_t)publication->base.number + is_changed, "changes",
        run->table ? NULL : settings_files_changes(before, after), "difference",
        run->table && difference[0] == '\0' ? NULL : cx_json_text(difference), "hosts", hosts);

    return cx_emit(run, document, err);
}

bool settings_publish(cx_run *run, settings_survey *survey, const settings_change *change,
                      cx_err *err)
{
    CX_AUTO(publication_free)
    struct publication publication = {.run = run, .survey = survey, .change = change};
    const char *newest = survey->newest.number > 0 ? survey->newest.id : "0";
    CX_AUTO(cx_free) char *parent = cx_strdup(change->parent != NULL ? change->parent : newest);

    if (run->dry_run || settings_survey_voters(survey) == 0)
        return compare_with_newest(&publication, parent, err) && print_result(&publication, err);
    if (!(change->starts_epoch ? publish_epoch : publish_in_turn)(&publication, parent, err))
        return false;
    if (change->directory != NULL)
        settings_note_base(survey, change->directory, publication.target->id,
                           publication.target->number);
    return wait_for_use(&publication, err) && print_result(&publication, err);
}
