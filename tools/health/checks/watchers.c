#include "watchers.h"

#include <stdlib.h>
#include <string.h>

#include "judge.h"

static const char *const heartbeat_letters[] = {
    [CX_HEARTBEAT_NONE] = "N",
    [CX_HEARTBEAT_UNTRIED] = "T",
    [CX_HEARTBEAT_WORKS] = "H",
    [CX_HEARTBEAT_FAILS] = "B",
};

static bool read_heartbeat(const char *flags, cx_watcher_facts *facts)
{
    for (cx_heartbeat_state state = CX_HEARTBEAT_NONE; state <= CX_HEARTBEAT_FAILS; state++) {
        const char *letter = memchr(flags, heartbeat_letters[state][0], strcspn(flags, ","));

        if (letter == NULL)
            continue;
        facts->heartbeat = state;
        facts->heartbeat_status = (int)strtol(letter + 1, NULL, 10);
        return true;
    }
    return false;
}

char *cx_watcher_tag(const cx_watcher_facts *facts)
{
    return cx_format("%x,%x,%x,%x,%x,%s%s%s%s%s%s%s%.0d,%s", facts->abilities, facts->alerts,
                     facts->health, facts->backup, facts->actions, facts->only_logs ? "L" : "",
                     facts->fails ? "F" : "", facts->is_stale ? "S" : "",
                     facts->logs_warnings ? "W" : "", facts->is_local ? "O" : "",
                     facts->has_outage ? "D" : "", heartbeat_letters[facts->heartbeat],
                     facts->heartbeat_status, facts->release);
}

bool cx_watcher_facts_of(const json_t *member, cx_watcher_facts *facts)
{
    const char *tag = cx_json_text_or_empty(json_object_get(member, "tags"), CX_WATCHER_TAG);
    uint32_t *numbers[] = {&facts->abilities, &facts->alerts, &facts->health, &facts->backup,
                           &facts->actions};

    for (size_t i = 0; i < CX_COUNT(numbers); i++) {
        char *end;

        *numbers[i] = (uint32_t)strtoul(tag, &end, 16);
        if (end == tag || *end != ',')
            return false;
        tag = end + 1;
    }

    const char *release = strchr(tag, ',');

    if (release == NULL)
        return false;
    facts->only_logs = strchr(tag, 'L') != NULL;
    facts->logs_warnings = strchr(tag, 'W') != NULL;
    facts->is_local = strchr(tag, 'O') != NULL;
    facts->fails = strchr(tag, 'F') != NULL;
    facts->has_outage = strchr(tag, 'D') != NULL;
    facts->is_stale = strchr(tag, 'S') != NULL;
    facts->release = release + 1;
    return read_heartbeat(tag, facts);
}

/* ---- checks */

/* The watchers that are alive. Each value is a text that names hosts. */
struct census {
    size_t count, log_count;
    size_t heartbeats[CX_HEARTBEAT_FAILS + 1]; /* how many watchers are in each state */
    int heartbeat_status;                      /* of one that fails */
    const char *sender;                        /* the last host that has a receiver */
    cx_heartbeat_state sender_heartbeat;
    json_t *alerts, *health, *backup, *actions; /* by fingerprint */
    /* By "logs", "warnings", each also after "local ", and "fails", "stale", "heartbeat". */
    json_t *flags;
};

static void census_free(struct census *census)
{
    cx_json_free(&census->alerts);
    cx_json_free(&census->health);
    cx_json_free(&census->backup);
    cx_json_free(&census->actions);
    cx_json_free(&census->flags);
}

static void add_host(json_t *groups, const char *key, const json_t *member)
{
    const char *hosts = cx_json_text_or_empty(groups, key);
    CX_AUTO(cx_free)
    char *more = cx_format("%s%s%s", hosts, hosts[0] != '\0' ? ", " : "",
                           cx_json_text_or_empty(member, "node_id"));

    json_object_set_new(groups, key, cx_json_text(more));
}

static void add_version(json_t *groups, uint32_t fingerprint, const json_t *member)
{
    CX_AUTO(cx_free) char *key = cx_format("%x", fingerprint);

    add_host(groups, key, member);
}

static void count_heartbeat(struct census *census, const cx_watcher_facts *facts,
                            const json_t *member)
{
    census->heartbeats[facts->heartbeat]++;
    if (facts->heartbeat == CX_HEARTBEAT_FAILS) {
        add_host(census->flags, "heartbeat", member);
        census->heartbeat_status = facts->heartbeat_status;
    }
    if (!facts->only_logs) {
        census->sender = cx_json_text_or_empty(member, "node_id");
        census->sender_heartbeat = facts->heartbeat;
    }
}

static struct census count_watchers(const json_t *cluster)
{
    struct census census = {.alerts = json_object(),
                            .health = json_object(),
                            .backup = json_object(),
                            .actions = json_object(),
                            .flags = json_object()};
    cx_watcher_facts facts;
    size_t at;
    json_t *member;

    json_array_foreach (json_object_get(cluster, "members"), at, member) {
        const char *status = cx_json_text_or_empty(member, "status");

        if ((strcmp(status, "alive") != 0 && strcmp(status, "suspect") != 0) ||
            !cx_watcher_facts_of(member, &facts))
            continue;
        census.count++;
        census.log_count += facts.only_logs;
        count_heartbeat(&census, &facts, member);
        add_version(census.alerts, facts.alerts, member);
        add_version(census.health, facts.health, member);
        add_version(census.backup, facts.backup, member);
        add_version(census.actions, facts.actions, member);
        if (facts.only_logs)
            add_host(census.flags, facts.is_local ? "local logs" : "logs", member);
        else if (facts.logs_warnings)
            add_host(census.flags, facts.is_local ? "local warnings" : "warnings", member);
        if (facts.fails)
            add_host(census.flags, "fails", member);
        if (facts.is_stale)
            add_host(census.flags, "stale", member);
    }
    return census;
}

enum weight { FINE, INFORMATIONAL, ADVISORY };

static void add_check(cx_check_kind kind, enum weight weight, const char *message, json_t *checks)
{
    json_t *check = cx_judge_as(NULL, (cx_judged){"cluster", NULL, kind}, NULL, "",
                                weight == FINE ? CX_HEALTH_OK : CX_HEALTH_WARNING, message, checks);

    if (weight == INFORMATIONAL)
        json_object_set_new(check, "informational", json_true());
}

static void add_difference(const char *what, json_t *groups, cx_buffer *message)
{
    const char *key, *separator = "";
    json_t *hosts;

    if (json_object_size(groups) < 2)
        return;
    cx_buffer_addf(message, "%s%s differs between", message->size > 0 ? "; " : "", what);
    json_object_foreach (groups, key, hosts) {
        cx_buffer_addf(message, "%s (%s)", separator, json_string_value(hosts));
        separator = " and";
    }
}

static void check_policies(const struct census *census, json_t *checks)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    enum weight weight;

    add_difference("alerts.yaml or a secret of it", census->alerts, &message);
    add_difference("health.yaml", census->health, &message);
    /* Hosts may send mail, or keep their backups, in different ways on purpose. */
    weight = message.size > 0 ? ADVISORY : INFORMATIONAL;
    if (json_object_size(census->alerts) == 1)
        add_difference("a setting of the actions in alerts.yaml", census->actions, &message);
    add_difference("backup.yaml", census->backup, &message);
    if (message.size == 0) {
        add_check(CX_CHECK_POLICY_CONSISTENCY, FINE, "the hosts have the same policies", checks);
        return;
    }
    cx_buffer_add_text(&message, ": keep one copy for all hosts with `caxton config apply DIR`, "
                                 "and remove the local files that `caxton config status` names");
    add_check(CX_CHECK_POLICY_CONSISTENCY, weight, (const char *)message.data, checks);
}

static void check_heartbeat(const struct census *census, json_t *checks)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};

    if (census->heartbeats[CX_HEARTBEAT_FAILS] > 0) {
        cx_buffer_addf(&message, "the heartbeat fails on %s",
                       cx_json_text_or_empty(census->flags, "heartbeat"));
        if (census->heartbeat_status / 100 == 2)
            cx_buffer_add_text(&message, ": its service has no check with this URL");
        else if (census->heartbeat_status != 0)
            cx_buffer_addf(&message, ": its service answers with status %d",
                           census->heartbeat_status);
        else
            cx_buffer_add_text(&message, ": its service can't be reached");
        add_check(CX_CHECK_HEARTBEAT, ADVISORY, (const char *)message.data, checks);
    } else if (census->count > 0 && census->heartbeats[CX_HEARTBEAT_UNTRIED] == 0) {
        add_check(CX_CHECK_HEARTBEAT, FINE,
                  census->heartbeats[CX_HEARTBEAT_WORKS] > 0 ? "the heartbeat reaches its service"
                                                             : "no heartbeat is set",
                  checks);
    }
}

static char *describe_lone_sender(const struct census *census)
{
    const char *fix;

    if (census->count - census->log_count != 1)
        return NULL;
    if (census->sender_heartbeat == CX_HEARTBEAT_NONE)
        fix = census->count == 1
                  ? "`caxton edit alerts` sets a heartbeat"
                  : "`caxton edit alerts` gives all hosts a receiver, or sets a heartbeat";
    else if (census->sender_heartbeat == CX_HEARTBEAT_FAILS)
        fix = "`sudo caxton alerts test heartbeat` says why its heartbeat fails";
    else if (census->heartbeats[CX_HEARTBEAT_WORKS] > 1) /* the other hosts would go on calling */
        fix = "`caxton edit alerts` gives all hosts a receiver";
    else
        return NULL;
    return cx_format("the loss of %s would reach nobody: %s", census->sender, fix);
}

static void check_receivers(const struct census *census, json_t *checks)
{
    static const char critical[] = "critical alerts",
                      warnings[] = "warnings, such as a failed backup,";
    static const char shared[] = "with `sudo caxton setup` or `sudo caxton edit alerts`";
    static const char local[] = "in the local file /etc/caxton/policies/alerts.yaml";
    static const struct {
        const char *flag, *alerts, *action, *place;
    } gaps[] = {{"logs", critical, "page_oncall", shared},
                {"local logs", critical, "page_oncall", local},
                {"warnings", warnings, "send_alert", shared},
                {"local warnings", warnings, "send_alert", local}};
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    CX_AUTO(cx_free) char *lone_sender = describe_lone_sender(census);
    const char *fails = cx_json_text_or_empty(census->flags, "fails");
    bool may_be_meant =
        (census->log_count == 0 || census->log_count == census->count) && fails[0] == '\0';

    for (size_t i = 0; i < CX_COUNT(gaps); i++) {
        const char *hosts = cx_json_text_or_empty(census->flags, gaps[i].flag);

        if (hosts[0] != '\0')
            cx_buffer_addf(&message, "%s%s go only to the log on %s: set %s %s",
                           message.size > 0 ? "; " : "", gaps[i].alerts, hosts, gaps[i].action,
                           gaps[i].place);
    }
    if (fails[0] != '\0')
        cx_buffer_addf(&message,
                       "%sa receiver does not work on %s: run sudo caxton alerts test NAME there",
                       message.size > 0 ? "; " : "", fails);
    if (lone_sender != NULL)
        cx_buffer_addf(&message, "%s%s", message.size > 0 ? "; " : "", lone_sender);
    if (message.size == 0)
        add_check(CX_CHECK_RECEIVERS, FINE, "every critical alert and every warning has a receiver",
                  checks);
    else
        add_check(CX_CHECK_RECEIVERS, may_be_meant ? INFORMATIONAL : ADVISORY,
                  (const char *)message.data, checks);
}

void cx_health_check_policies(const json_t *cluster, json_t *checks)
{
    CX_AUTO(census_free) struct census census = count_watchers(cluster);

    if (census.count > 0)
        check_policies(&census, checks);
}

void cx_health_check_heartbeat(const json_t *cluster, json_t *checks)
{
    CX_AUTO(census_free) struct census census = count_watchers(cluster);

    check_heartbeat(&census, checks);
}

char *cx_watchers_describe_lone_sender(const json_t *cluster)
{
    CX_AUTO(census_free) struct census census = count_watchers(cluster);

    return describe_lone_sender(&census);
}

void cx_health_check_watchers(const json_t *cluster, json_t *checks)
{
    CX_AUTO(census_free) struct census census = count_watchers(cluster);
    const char *stale = cx_json_text_or_empty(census.flags, "stale");
    CX_AUTO(cx_free)
    char *message = cx_format("config.yaml or the dashboard's token has changed on %s, and the "
                              "watcher still uses the old one: systemctl restart cx-health-watch",
                              stale);

    if (census.count == 0)
        return;
    check_policies(&census, checks);
    if (census.heartbeats[CX_HEARTBEAT_WORKS] + census.heartbeats[CX_HEARTBEAT_FAILS] > 0)
        check_heartbeat(&census, checks);
    check_receivers(&census, checks);
    if (stale[0] != '\0')
        add_check(CX_CHECK_WATCHER_SETTINGS, ADVISORY, message, checks);
}
