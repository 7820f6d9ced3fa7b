#include "settings_checks.h"

#include <inttypes.h>
#include <string.h>

#include "base/time.h"
#include "config/settings.h"
#include "judge.h"

enum {
    SETTINGS_GRACE_MS = 10 * 1000, /* after an apply, and after the start of a node */
    CA_GRACE_MS = 90 * 1000,       /* the follower asks every minute: one failure does not count */
    DETAIL_MAX = 200, /* bytes; alerts cut long messages, and the command stands at the end */
};

/* The newest version that a living node has. Its fields other than rank and node_id are NULL if only gossip tells of it. */
struct newest {
    cx_settings_rank rank;
    const char *node_id; /* NULL: the cluster has no version */
    const json_t *settings, *hosts;
};

static const json_t *settings_of(const json_t *node)
{
    return json_object_get(node, "settings");
}

static bool is_set(const json_t *settings, const char *key)
{
    return json_is_true(json_object_get(settings, key));
}

static bool has_status(const json_t *member, const char *status)
{
    return cx_json_has_text(member, "status", status);
}

/* Clocks differ, so a time that is a little ahead is recent, too. */
static bool is_recent(const json_t *object, const char *key, int64_t wall_ms, int64_t within_ms)
{
    int64_t at_ms = 0;
    cx_err ignored;

    return cx_time_parse(cx_json_text_or_empty(object, key), &at_ms, &ignored) &&
           at_ms > wall_ms - within_ms && at_ms < wall_ms + within_ms;
}

static void add_texts(cx_buffer *text, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_is_string(json_array_get(list, i)))
            cx_buffer_addf(text, "%s%s", i > 0 ? ", " : "",
                           json_string_value(json_array_get(list, i)));
}

static void keep_newer(struct newest *newest, const char *rank_text, const char *node_id,
                       const json_t *settings)
{
    cx_settings_rank rank;

    if (cx_settings_rank_parse(rank_text, &rank) &&
        cx_settings_rank_compare(rank, newest->rank) > 0)
        *newest = (struct newest){.rank = rank, .node_id = node_id, .settings = settings};
}

static struct newest find_newest(const cx_health_node *nodes, size_t count, const json_t *cluster)
{
    struct newest newest = {0};
    const json_t *member;
    size_t at;

    for (size_t i = 0; i < count; i++)
        keep_newer(&newest, cx_json_text_or_empty(settings_of(nodes[i].node), "rank"),
                   nodes[i].node_id, settings_of(nodes[i].node));
    json_array_foreach (json_object_get(cluster, "members"), at, member)
        if (has_status(member, "alive"))
            keep_newer(&newest, cx_json_text_or_empty(json_object_get(member, "tags"), "settings"),
                       cx_json_text_or_empty(member, "node_id"), NULL);
    for (size_t i = 0; i < count; i++) {
        const json_t *results = json_object_get(nodes[i].node, "services");

        if (json_equal(json_object_get(results, "settings_id"),
                       json_object_get(newest.settings, "id")))
            newest.hosts = json_object_get(results, "hosts");
    }
    return newest;
}

/* ---- one host */

static bool is_overridden(const json_t *node, const char *service)
{
    CX_AUTO(cx_free) char *name = cx_format("/services/%s.yaml", service);
    const json_t *path;
    size_t at;

    json_array_foreach (json_object_get(settings_of(node), "overrides"), at, path)
        if (json_is_string(path) && strstr(json_string_value(path), name) != NULL)
            return true;
    return false;
}

static bool has_service(const json_t *node, const char *name)
{
    return cx_json_find(json_object_get(json_object_get(node, "services"), "services"), "service",
                        name) != NULL;
}

/* A fault that does not pass by itself; NULL: none. Caller owns. */
static char *find_fault(const cx_health_node *node, bool has_just_started)
{
    const json_t *settings = settings_of(node->node), *failed = json_object_get(settings, "failed");

    if (!json_is_object(settings))
        return cx_strdup("this release of cx can't use the cluster's settings: upgrade it, then, "
                         "on the host, run `sudo caxton config opt-in`");
    if (!is_set(settings, "opted_in"))
        return cx_strdup("the cluster has settings, and this host does not use them: on the host, "
                         "run `sudo caxton config opt-in`");
    if (!is_set(settings, "following") && !has_just_started)
        return cx_strdup("cx-config follow does not run, so this host gets no new settings: "
                         "`sudo systemctl restart cx-settings`");
    if (!json_is_object(failed))
        return NULL;
    return cx_format(
        "version %" PRId64
        " could not be applied (%.*s): fix that on the host, then run `sudo caxton config sync`",
        cx_json_int_or_zero(failed, "version"), DETAIL_MAX,
        cx_json_text_or_empty(failed, "reason"));
}

/* How the host falls short of the newest version; NULL: it does not. Caller owns. */
static char *find_lag(const cx_health_node *node, const struct newest *newest,
                      const json_t *cluster)
{
    const json_t *settings = settings_of(node->node);
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    CX_AUTO(cx_json_free) json_t *lacking = json_array();
    const char *service;
    json_t *hosts;

    if (newest->node_id == NULL)
        return NULL;
    if (!json_equal(json_object_get(settings, "id"), json_object_get(newest->settings, "id")))
        return cx_format("this host has version %" PRId64
                         ", and %s has a newer one: on this host, run `sudo caxton config sync`",
                         cx_json_int_or_zero(settings, "version"), newest->node_id);
    if (!is_set(settings, "in_use")) {
        add_texts(&names, json_object_get(settings, "waiting_for"));
        return cx_format("the newest version is not in use yet (waiting for %.*s): `sudo systemctl "
                         "restart cx-settings cx-service-checks cx-health-watch`",
                         DETAIL_MAX, names.size > 0 ? (const char *)names.data : "the host");
    }
    json_object_foreach ((json_t *)newest->hosts, service, hosts)
        if (cx_health_is_service_given(newest->hosts, service, cluster, node->node_id) &&
            !has_service(node->node, service) && !is_overridden(node->node, service))
            json_array_append_new(lacking, cx_json_text(service));
    add_texts(&names, lacking);
    if (names.size == 0)
        return NULL;
    return cx_format("the settings give this host %.*s, but nothing checks that here: "
                     "`sudo systemctl restart cx-settings cx-service-checks`",
                     DETAIL_MAX, (const char *)names.data);
}

static void check_host(const cx_health_policy *policy, const cx_health_node *node,
                       const struct newest *newest, const json_t *cluster, int64_t wall_ms,
                       json_t *checks)
{
    const json_t *settings = settings_of(node->node);
    json_t *overrides = json_object_get(settings, "overrides");
    json_t *dropped = json_object_get(settings, "dropped");
    int64_t version = cx_json_int_or_zero(settings, "version");
    bool has_just_started = is_recent(node->node, "started_at", wall_ms, SETTINGS_GRACE_MS);
    CX_AUTO(cx_free) char *fault = find_fault(node, has_just_started);
    CX_AUTO(cx_free) char *lag = find_lag(node, newest, cluster);
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    size_t at = json_array_size(checks);
    /* The host may only seem to lag, because its checks don't run. */
    bool may_be_in_use =
        fault == NULL && lag != NULL && cx_health_lacks_results(node, wall_ms) &&
        json_equal(json_object_get(settings, "id"), json_object_get(newest->settings, "id"));

    if (fault == NULL && !is_recent(newest->settings, "at", wall_ms, SETTINGS_GRACE_MS) &&
        !has_just_started)
        fault = CX_TAKE(lag);
    if (json_array_size(overrides) > 0) {
        CX_AUTO(cx_buffer_free) cx_buffer names = {0};

        add_texts(&names, overrides);
        cx_buffer_addf(
            &message, "local files override the settings: %.*s; ",
            (int)(fault != NULL && names.size > DETAIL_MAX / 2 ? DETAIL_MAX / 2 : names.size),
            names.size > 0 ? (const char *)names.data : "");
    }
    if (fault != NULL || lag != NULL)
        cx_buffer_add_text(&message, fault != NULL ? fault : "the newest version is on its way");
    else
        cx_buffer_addf(&message, "version %" PRId64 " is in use", version);
    cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_SETTINGS}, NULL, "",
                fault != NULL ? CX_HEALTH_WARNING : CX_HEALTH_OK, (const char *)message.data,
                checks);
    if (may_be_in_use || (fault == NULL && (lag != NULL || !is_set(settings, "following"))))
        cx_mark_inconclusive(json_array_get(checks, at));
    if (json_array_size(overrides) > 0)
        json_object_set(json_array_get(checks, at), "overrides", overrides);
    if (json_array_size(dropped) > 0)
        json_object_set(json_array_get(checks, at), "dropped", dropped);
}

/* A host without ca_url need not reach the CA: the check `renewal` says whether something else renews its certificate. */
static bool misses_ca(const json_t *node, int64_t wall_ms)
{
    return json_is_string(json_object_get(settings_of(node), "ca_url")) &&
           cx_json_text_or_empty(settings_of(node), "ca_error")[0] != '\0' &&
           !is_recent(settings_of(node), "ca_reached_at", wall_ms, CA_GRACE_MS) &&
           !is_recent(node, "started_at", wall_ms, CA_GRACE_MS);
}

static void check_ca(const cx_health_policy *policy, const cx_health_node *node, int64_t wall_ms,
                     json_t *checks)
{
    const char *error = cx_json_text_or_empty(settings_of(node->node), "ca_error");
    bool fails = misses_ca(node->node, wall_ms);
    CX_AUTO(cx_free)
    char *message =
        fails
            ? cx_format("the CA can't be reached (%.*s), so renewals will fail: on the CA's host, "
                        "run `sudo systemctl restart cx-ca-serve`",
                        DETAIL_MAX, error)
            : cx_strdup(!json_is_string(json_object_get(settings_of(node->node), "ca_url"))
                            ? "this host has no ca_url, and does not ask the CA"
                        : error[0] != '\0' ? "the last attempt to reach the CA has failed"
                        : is_recent(settings_of(node->node), "ca_reached_at", wall_ms, CA_GRACE_MS)
                            ? "the CA answers"
                            : "this host has not asked the CA recently");
    json_t *result =
        cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_CA_REACHABLE}, NULL, "",
                    fails ? CX_HEALTH_WARNING : CX_HEALTH_OK, message, checks);

    if (!fails && json_is_string(json_object_get(settings_of(node->node), "ca_url")) &&
        !is_recent(settings_of(node->node), "ca_reached_at", wall_ms, CA_GRACE_MS))
        cx_mark_inconclusive(result);
}

/* ---- `hosts:` */

/* A node that has failed is still a node, and has an alert of its own. */
static bool fits_a_node(const json_t *hosts, const json_t *cluster)
{
    const json_t *member;
    size_t at;

    json_array_foreach (json_object_get(cluster, "members"), at, member)
        if (!has_status(member, "left") &&
            cx_settings_hosts_match(hosts, cx_json_text_or_empty(member, "node_id"),
                                    json_object_get(member, "tags")))
            return true;
    return false;
}

/* Whether it has appended a check. */
static bool check_placement(const cx_health_policy *policy, const json_t *all,
                            const json_t *cluster, json_t *checks)
{
    CX_AUTO(cx_json_free) json_t *parts = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    CX_AUTO(cx_free) char *message = NULL;
    const char *service, *last = NULL;
    size_t at = json_array_size(checks), i;
    json_t *hosts, *name;

    json_object_foreach ((json_t *)all, service, hosts) {
        size_t before = json_array_size(parts);

        if (json_is_object(hosts) && !fits_a_node(hosts, cluster))
            json_array_append_new(
                parts,
                json_sprintf("the tag %s of %s", cx_json_text_or_empty(hosts, "tag"), service));
        json_array_foreach (hosts, i, name) {
            CX_AUTO(cx_json_free) json_t *only_name = json_pack("[O]", name);

            if (json_is_string(name) && !fits_a_node(only_name, cluster))
                json_array_append_new(parts,
                                      json_sprintf("%s of %s", json_string_value(name), service));
        }
        last = json_array_size(parts) > before ? service : last;
    }
    if (last == NULL)
        return false;
    add_texts(&names, parts);
    message = cx_format("no node fits these `hosts:` of services: %.*s. Add the host, or run "
                        "`caxton edit services/%s`",
                        DETAIL_MAX, names.size > 0 ? (const char *)names.data : "", last);
    cx_judge_parts(policy, (cx_judged){"cluster", NULL, CX_CHECK_SETTINGS}, NULL, "",
                   CX_HEALTH_WARNING, message, parts, checks);
    json_object_set_new(json_array_get(checks, at), "advisory", json_true());
    return true;
}

static void add_absent(const cx_health_policy *policy, const char *node_id, cx_check_kind kind,
                       const char *message, json_t *absent)
{
    if (absent != NULL)
        cx_judge_as(policy, (cx_judged){node_id != NULL ? "node" : "cluster", node_id, kind}, NULL,
                    "", CX_HEALTH_OK, message, absent);
}

/* ---- public */

void cx_health_check_settings(const cx_health_policy *policy, const cx_health_node *nodes,
                              size_t count, const json_t *cluster, int64_t wall_ms, json_t *checks,
                              json_t *absent)
{
    struct newest newest = find_newest(nodes, count, cluster);

    for (size_t i = 0; i < count; i++) {
        const json_t *settings = settings_of(nodes[i].node);
        bool has_lost_ca = json_is_string(json_object_get(settings, "ca_reached_at")) &&
                           misses_ca(nodes[i].node, wall_ms);

        if (nodes[i].node == NULL)
            continue;
        if (!json_is_object(json_object_get(settings, "issued"))) {
            add_absent(policy, nodes[i].node_id, CX_CHECK_ISSUED_EXPIRY, "the host has no CA",
                       absent);
            add_absent(policy, nodes[i].node_id, CX_CHECK_PERSON_EXPIRY, "the host has no CA",
                       absent);
        }
        if (newest.node_id != NULL || json_is_object(json_object_get(settings, "failed")))
            check_host(policy, &nodes[i], &newest, cluster, wall_ms, checks);
        else
            add_absent(policy, nodes[i].node_id, CX_CHECK_SETTINGS, "the cluster has no settings",
                       absent);
        if (has_lost_ca || (newest.node_id != NULL && is_set(settings, "opted_in")))
            check_ca(policy, &nodes[i], wall_ms, checks);
        else
            add_absent(policy, nodes[i].node_id, CX_CHECK_CA_REACHABLE,
                       "the host does not miss the CA", absent);
    }
    if (cluster != NULL && (newest.hosts != NULL || newest.node_id == NULL) &&
        !check_placement(policy, newest.hosts, cluster, checks))
        add_absent(policy, NULL, CX_CHECK_SETTINGS, "every `hosts:` fits a node", absent);
}

bool cx_health_is_service_given(const json_t *hosts, const char *service, const json_t *cluster,
                                const char *node_id)
{
    const json_t *own = json_object_get(hosts, service), *member, *tags = NULL;
    size_t at;

    json_array_foreach (json_object_get(cluster, "members"), at, member)
        if (cx_json_has_text(member, "node_id", node_id))
            tags = json_object_get(member, "tags");
    return own != NULL && cx_settings_hosts_match(own, node_id, tags);
}

bool cx_health_is_service_of_settings(const json_t *node, const char *service)
{
    const json_t *hosts = json_object_get(json_object_get(node, "services"), "hosts");

    return json_object_get(hosts, service) != NULL && !is_overridden(node, service);
}
