#include "check.h"

#include <math.h>
#include <string.h>

#include "base/time.h"
#include "config/recovery.h"
#include "failed_messages.h"
#include "host_checks.h"
#include "judge.h"
#include "timer_checks.h"

/* So many messages, or failures, make a share of failures worth a judgement. */
enum { MESSAGES_MIN = 20, FAILURES_MIN = 3 };

const char *cx_health_word(cx_health health)
{
    switch (health) {
    case CX_HEALTH_OK: return "ok";
    case CX_HEALTH_WARNING: return "warning";
    case CX_HEALTH_UNKNOWN: return "unknown";
    case CX_HEALTH_CRITICAL: return "critical";
    }
    return NULL;
}

int cx_health_nagios_status(cx_health health)
{
    switch (health) {
    case CX_HEALTH_OK: return 0;
    case CX_HEALTH_WARNING: return 1;
    case CX_HEALTH_CRITICAL: return 2;
    case CX_HEALTH_UNKNOWN: return 3;
    }
    return 3;
}

/* Only one check per node has the reason why the node can't be reached. */
static const char *missing_reason(const cx_health_node *node)
{
    if (node->node == NULL)
        return "the node can't be reached";
    return node->error != NULL && node->error->message[0] != '\0' ? node->error->message
                                                                  : "the node does not report it";
}

/* A number of the node's document, judged; unknown when it isn't there. */
static void judge_field(const cx_health_policy *policy, cx_judged subject,
                        const cx_health_node *node, const json_t *value, double scale,
                        double symbol_value, const char *detail, json_t *checks)
{
    if (json_is_number(value))
        cx_judge(policy, subject, json_number_value(value) * scale, symbol_value, detail, checks);
    else
        cx_judge_unknown(policy, subject, missing_reason(node), checks);
}

static const json_t *get_field(const json_t *node, const char *object, const char *key)
{
    return json_object_get(json_object_get(node, object), key);
}

bool cx_health_lacks_results(const cx_health_node *node, int64_t wall_ms)
{
    const json_t *results = json_object_get(node->node, "services");

    return (!json_is_object(results) || cx_health_are_results_stale(node->node, wall_ms)) &&
           (json_object_get(results, "host") != NULL ||
            json_is_true(json_object_get(node->node, "expects_host_checks")));
}

void cx_health_check_reachable(const cx_health_node *node, const char *scope, json_t *checks)
{
    bool has_reason = node->error != NULL && node->error->message[0] != '\0';

    if (node->node == NULL)
        cx_judge_as(NULL, (cx_judged){scope, node->node_id, CX_CHECK_NODE_REACHABLE}, NULL, "",
                    CX_HEALTH_CRITICAL, has_reason ? node->error->message : missing_reason(node),
                    checks);
}

/* The fullest file system that the node writes to, and what it has least of; NULL: not known. Caller owns. */
static char *name_fullest(const json_t *node)
{
    const json_t *fullest = json_array_get(json_object_get(node, "disks"), 0);

    return fullest == NULL ? NULL
                           : cx_format("%s of %s", cx_json_text_or_empty(fullest, "full_by"),
                                       cx_json_text_or_empty(fullest, "path"));
}

/* What uses that which the check measures; NULL: not known. Caller owns. */
static char *name_users(const json_t *node, cx_check_kind kind)
{
    if (kind == CX_CHECK_CPU || kind == CX_CHECK_MEMORY)
        return cx_health_name_busiest(node, kind);
    return kind == CX_CHECK_DISK ? name_fullest(node) : NULL;
}

/* Folders that the node can't write to: it stores no message, or starts no agent, or logs nothing. */
static void check_disk_failures(const cx_health_policy *policy, const cx_health_node *node,
                                json_t *checks)
{
    const json_t *disks = json_object_get(node->node, "disks"), *disk;
    CX_AUTO(cx_json_free) json_t *paths = json_array();
    const char *first = NULL;
    size_t at = json_array_size(checks), i;

    if (!json_is_array(disks)) /* no answer, which has its own check */
        return;
    json_array_foreach (disks, i, disk) {
        const char *problem = cx_json_text_or_empty(disk, "problem");

        if (problem[0] == '\0')
            continue;
        first = first != NULL ? first : problem;
        json_array_append_new(paths, cx_json_text(cx_json_text_or_empty(disk, "path")));
    }
    cx_judge(policy, (cx_judged){"node", node->node_id, CX_CHECK_DISK_FAILURES},
             (double)json_array_size(paths), 0, first, checks);
    if (first != NULL && at < json_array_size(checks))
        json_object_set(json_array_get(checks, at), "parts", paths);
}

/* While the store is away nothing is known of its standby. */
static void check_store(const cx_health_policy *policy, const cx_health_node *node, json_t *checks)
{
    const json_t *store = json_object_get(node->node, "store");
    const char *state = cx_json_text_or_empty(store, "state");
    const char *problem = cx_json_text_or_empty(store, "problem");
    bool is_away = strcmp(state, "away") == 0, is_alone = strcmp(state, "on one disk") == 0;

    if (!json_is_object(store))
        return;
    cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_STORE_REACHABLE}, NULL, "",
                is_away ? CX_HEALTH_CRITICAL : CX_HEALTH_OK,
                !is_away             ? "the shared store answers"
                : problem[0] != '\0' ? problem
                                     : "the shared store is unavailable",
                checks);
    if (!is_away)
        cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_STORE_STANDBY}, NULL, "",
                    is_alone ? CX_HEALTH_WARNING : CX_HEALTH_OK,
                    is_alone
                        ? "messages are on one disk: the shared store has no synchronous standby"
                        : "messages are on two hosts",
                    checks);
}

static void check_drained(const cx_health_policy *policy, const cx_health_node *node,
                          json_t *checks)
{
    const cx_condition *healthy = &policy->rules[CX_CHECK_DRAINED].healthy;
    json_t *seconds = json_object_get(node->node, "drained_seconds");
    CX_AUTO(cx_free) char *message = NULL;

    if (!json_is_integer(seconds)) /* no answer */
        return;
    if (!cx_json_has_text(node->node, "state", "active"))
        message = cx_format("the node has been %s for %.0f minutes",
                            cx_json_has_text(node->node, "state", "maintenance") ? "in maintenance"
                                                                                 : "drained",
                            json_number_value(seconds) / 60);
    cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_DRAINED}, json_incref(seconds),
                healthy->threshold,
                cx_condition_holds(healthy, json_number_value(seconds), 0) ? CX_HEALTH_OK
                                                                           : CX_HEALTH_WARNING,
                message != NULL ? message : "the node is in service", checks);
}

void cx_health_check_node(const cx_health_policy *policy, const cx_health_node *node,
                          json_t *checks)
{
    static const struct {
        cx_check_kind kind;
        const char *object, *key;
    } rows[] = {
        {CX_CHECK_CPU, "system", "cpu_percent"},      {CX_CHECK_MEMORY, "system", "memory_percent"},
        {CX_CHECK_DISK, "system", "disk_percent"},    {CX_CHECK_AGENT_COUNT, "agents", "total"},
        {CX_CHECK_QUEUE_DEPTH, "messages", "queued"},
    };
    double max_agents = json_number_value(get_field(node->node, "agents", "max"));

    cx_health_check_reachable(node, "node", checks);
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *detail = name_users(node->node, rows[i].kind);

        judge_field(policy, (cx_judged){"node", node->node_id, rows[i].kind}, node,
                    get_field(node->node, rows[i].object, rows[i].key), 1, max_agents, detail,
                    checks);
    }
    cx_health_check_failed_messages(policy, node, checks);
    check_disk_failures(policy, node, checks);
    check_store(policy, node, checks);
    check_drained(policy, node, checks);
    if (json_is_true(json_object_get(node->node, "recovering")))
        cx_judge_as(NULL, (cx_judged){"node", node->node_id, CX_CHECK_RECOVERING}, NULL, "",
                    CX_HEALTH_CRITICAL, CX_RECOVERY_REMARK ": " CX_RECOVERY_HINT, checks);
}

/* The agents of a node that do not respond. */
struct silence {
    size_t wanted, count; /* agents that should work, and those of them that don't */
    double longest_seconds;
    const char *first; /* the id of one that does not work */
};

/* Tells whether an agent does not work. *seconds gets how long it has not answered. */
static bool is_silent(const json_t *agent, const cx_condition *healthy, double *seconds)
{
    const char *state = cx_json_text_or_empty(agent, "state");
    const json_t *unanswered = json_object_get(agent, "unanswered_seconds");

    *seconds = json_number_value(unanswered);
    return strcmp(state, "failed") == 0 ||
           (strcmp(state, "running") == 0 && json_is_false(json_object_get(agent, "responsive"))) ||
           !cx_condition_holds(healthy, *seconds, 0);
}

/* Appends the ids of those agents to `ids`. */
static struct silence look_for_silence(const json_t *agents, const cx_condition *healthy,
                                       json_t *ids)
{
    struct silence silence = {.first = ""};
    size_t i;
    json_t *agent;

    json_array_foreach (json_object_get(agents, "agents"), i, agent) {
        const char *state = cx_json_text_or_empty(agent, "state");
        double seconds = 0;

        if (strcmp(state, "suspended") == 0 || strcmp(state, "stopped") == 0)
            continue;
        silence.wanted++;
        if (is_silent(agent, healthy, &seconds)) {
            json_array_append_new(ids, cx_json_text(cx_json_text_or_empty(agent, "id")));
            if (silence.count++ == 0)
                silence.first = cx_json_text_or_empty(agent, "id");
        }
        if (seconds > silence.longest_seconds)
            silence.longest_seconds = seconds;
    }
    return silence;
}

static void check_responsiveness(const cx_health_policy *policy, const cx_health_node *node,
                                 json_t *checks)
{
    cx_judged subject = {"agents", node->node_id, CX_CHECK_RESPONSIVENESS};
    cx_check_rule lines = policy->rules[CX_CHECK_RESPONSIVENESS];
    CX_AUTO(cx_json_free) json_t *ids = json_array();
    struct silence silence = look_for_silence(node->agents, &lines.healthy, ids);
    cx_health health = CX_HEALTH_OK, by_lines;
    CX_AUTO(cx_free) char *message = NULL;

    if (!json_is_array(json_object_get(node->agents, "agents"))) {
        cx_judge_unknown(policy, subject, missing_reason(node), checks);
        return;
    }
    /* If some agents do not respond, that is their problem. If none responds, something that
     * they share is broken. */
    if (silence.count > 0)
        health = silence.count == silence.wanted && silence.count > 1 ? CX_HEALTH_CRITICAL
                                                                      : CX_HEALTH_WARNING;
    lines.healthy = (cx_condition){0};
    by_lines = cx_weigh(&lines, silence.longest_seconds, 0);
    if (by_lines > health)
        health = by_lines;
    message = silence.count == 0
                  ? cx_format("all %zu agents respond", silence.wanted)
                  : cx_format("%zu of %zu agents failed or don't respond (%s%s)", silence.count,
                              silence.wanted, silence.first, silence.count > 1 ? ", …" : "");
    cx_judge_parts(policy, subject, cx_json_figure(silence.longest_seconds),
                   policy->rules[CX_CHECK_RESPONSIVENESS].healthy.threshold, health, message, ids,
                   checks);
}

/* Agents that this host can't isolate from the node's files. An agent that runs as another user
 * and only sees more than it should does no harm. */
static void check_isolation(const cx_health_policy *policy, const cx_health_node *node,
                            json_t *checks)
{
    size_t count = 0, told = 0, i;
    const char *first = "", *missing = "";
    const json_t *agent;
    CX_AUTO(cx_free) char *message = NULL;

    json_array_foreach (json_object_get(node->agents, "agents"), i, agent) {
        const json_t *isolation = json_object_get(agent, "isolation");
        const json_t *gaps = json_object_get(isolation, "missing");

        told += json_is_object(isolation);
        if (json_is_true(json_object_get(isolation, "namespaces")) ||
            json_is_integer(json_object_get(isolation, "user")) || json_array_size(gaps) == 0 ||
            count++ > 0)
            continue;
        first = cx_json_text_or_empty(agent, "id");
        missing = json_string_value(json_array_get(gaps, json_array_size(gaps) - 1));
    }
    if (told == 0) /* no agent runs */
        return;
    message = count == 0 ? cx_format("all %zu agents are isolated from the node", told)
                         : cx_format("%zu of %zu agents are not isolated from the node (%s%s): %s; "
                                     "sudo caxton agents isolation shows why",
                                     count, told, first, count > 1 ? ", …" : "",
                                     missing != NULL ? missing : "");
    cx_judge_as(policy, (cx_judged){"agents", node->node_id, CX_CHECK_ISOLATION},
                json_integer((json_int_t)count), "", count > 0 ? CX_HEALTH_WARNING : CX_HEALTH_OK,
                message, checks);
}

/* Reports agents with placement any whose spec 0.1.0 has stored, without a signature. Most clusters have none, and get no such check. */
static void check_signatures(const cx_health_policy *policy, const cx_health_node *node,
                             json_t *checks)
{
    enum { NAMED_MAX = 10 };
    const json_t *ids = json_object_get(node->agents, "unsigned");
    size_t count = json_array_size(ids);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    if (count == 0)
        return;
    cx_buffer_add_text(&text, "unsigned agents, which a node that joins later does not run:");
    for (size_t i = 0; i < count && i < NAMED_MAX; i++)
        if (json_is_string(json_array_get(ids, i)))
            cx_buffer_addf(&text, " %s", json_string_value(json_array_get(ids, i)));
    cx_buffer_addf(&text, "%s; `caxton agents endorse --unsigned --all` signs them",
                   count > NAMED_MAX ? " …" : "");
    cx_judge_as(policy, (cx_judged){"agents", node->node_id, CX_CHECK_SIGNATURES},
                json_integer((json_int_t)count), "", CX_HEALTH_WARNING, (const char *)text.data,
                checks);
}

/* "failed: 3 of mail, 1 of hook"; NULL: no agent has failures. Caller owns. */
static char *name_failing_agents(const json_t *agents)
{
    enum { NAMED_MAX = 5 };
    cx_buffer text = {0};
    const json_t *agent;
    size_t at, count = 0;

    json_array_foreach (json_object_get(agents, "agents"), at, agent) {
        json_int_t failed = cx_json_int_or_zero(agent, "failed_recently");

        if (failed > 0 && count++ < NAMED_MAX)
            cx_buffer_addf(&text, "%s%lld of %s", count == 1 ? "failed: " : ", ", (long long)failed,
                           cx_json_text_or_empty(agent, "id"));
    }
    if (count > NAMED_MAX)
        cx_buffer_add_text(&text, ", …");
    return count > 0 ? cx_buffer_take_text(&text) : NULL;
}

/* One failure among a few messages is a high rate, and says nothing. It gets no value, which alerts would judge. */
static void check_error_rate(const cx_health_policy *policy, const cx_health_node *node,
                             json_t *checks)
{
    cx_judged subject = {"agents", node->node_id, CX_CHECK_ERROR_RATE};
    const json_t *percent = json_object_get(node->node, "error_rate_percent");
    const json_t *count = get_field(node->node, "latency_ms", "count");
    double messages = json_number_value(count);
    double failed = round(messages * json_number_value(percent) / 100); /* 33.333 % of 9 are 3 */
    CX_AUTO(cx_free) char *agents = name_failing_agents(node->agents);

    if (json_is_number(count) && failed > 0 && messages < MESSAGES_MIN && failed < FAILURES_MIN)
        cx_judge_as(policy, subject, NULL, policy->rules[subject.kind].healthy.threshold,
                    CX_HEALTH_OK, "too few messages to judge", checks);
    else
        judge_field(policy, subject, node, percent, 1, 0, agents, checks);
}

void cx_health_check_agents(const cx_health_policy *policy, const cx_health_node *node,
                            json_t *checks)
{
    cx_judged processing = {"agents", node->node_id, CX_CHECK_PROCESSING_TIME};
    const json_t *p99 = get_field(node->node, "latency_ms", "p99");

    cx_health_check_reachable(node, "agents", checks);
    check_responsiveness(policy, node, checks);
    if (node->node != NULL && json_number_value(get_field(node->node, "latency_ms", "count")) == 0)
        cx_judge_as(policy, processing, NULL, policy->rules[processing.kind].healthy.threshold,
                    CX_HEALTH_OK, "no message was processed lately", checks);
    else
        judge_field(policy, processing, node, p99, 0.001, 0, NULL, checks);
    check_error_rate(policy, node, checks);
    check_isolation(policy, node, checks);
    check_signatures(policy, node, checks);
}

/* Judges the end of the CA. A node that does not answer gets no such check. */
static void check_ca_expiry(const cx_health_policy *policy, const cx_health_node *node,
                            int64_t wall_ms, json_t *checks)
{
    const char *text =
        cx_json_text_or_empty(json_object_get(node->node, "certificate"), "ca_not_after");
    int64_t end_ms = 0;
    cx_err ignored;

    if (cx_time_parse(text, &end_ms, &ignored))
        cx_judge(policy, (cx_judged){"node", node->node_id, CX_CHECK_CA_EXPIRY},
                 ((double)end_ms - (double)wall_ms) / 1000, 0, text, checks);
}

/* The usual alert has the same limit as the renewal, which waits for its timer. So it is held back until the timer is late. */
static void judge_expiry(const cx_health_policy *policy, const cx_health_node *node,
                         double seconds_left, const char *end, json_t *checks)
{
    cx_judged subject = {"node", node->node_id, CX_CHECK_CERT_EXPIRY};
    cx_health_policy excusing = *policy;
    CX_AUTO(cx_free) char *detail = NULL;

    if (!cx_health_is_renewal_pending(node, seconds_left) ||
        !cx_condition_holds(&policy->rules[subject.kind].healthy, seconds_left, 0)) {
        cx_judge(policy, subject, seconds_left, 0, end, checks);
        return;
    }
    excusing.rules[subject.kind].warning = excusing.rules[subject.kind].alarm = (cx_condition){0};
    detail = cx_format("%s; a timer will renew it", end);

    json_t *result = cx_judge(&excusing, subject, seconds_left, 0, detail, checks);

    json_object_set_new(result, "excused", json_true());
    if (get_field(node->node, "timers", "problem") != NULL)
        cx_mark_inconclusive(result);
}

void cx_health_check_certs(const cx_health_policy *policy, const cx_health_node *node,
                           int64_t wall_ms, json_t *checks)
{
    cx_judged subject = {"node", node->node_id, CX_CHECK_CERT_EXPIRY};
    const char *text =
        cx_json_text_or_empty(json_object_get(node->node, "certificate"), "not_after");
    int64_t not_after_ms = 0;
    cx_err error = {0};

    cx_health_check_reachable(node, "node", checks);
    if (text[0] == '\0')
        cx_judge_unknown(policy, subject, missing_reason(node), checks);
    else if (!cx_time_parse(text, &not_after_ms, &error))
        cx_judge_unknown(policy, subject, error.message, checks);
    else
        judge_expiry(policy, node, ((double)not_after_ms - (double)wall_ms) / 1000, text, checks);
    check_ca_expiry(policy, node, wall_ms, checks);
}

static void describe_files(const json_t *files, cx_buffer *message, json_t *names)
{
    size_t i;
    json_t *file;

    json_array_foreach ((json_t *)files, i, file) {
        const char *name = cx_json_text_or_empty(file, "file");
        const char *why = cx_json_text_or_empty(file, "message");

        cx_buffer_addf(message, "%s%s%s%s", message->size > 0 ? "; " : "",
                       strstr(why, name) != NULL ? "" : name, strstr(why, name) != NULL ? "" : ": ",
                       why);
        json_array_append_new(names, cx_json_text(name));
    }
}

/* With a bad file nothing has failed yet, but the next start will. So it is critical: a restart has to wait. */
static void judge_files(const cx_health_policy *policy, const char *node_id, const json_t *bad,
                        const json_t *warnings, json_t *checks)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    CX_AUTO(cx_json_free) json_t *names = json_array();
    cx_health health = json_array_size(warnings) > 0 ? CX_HEALTH_WARNING : CX_HEALTH_OK;
    size_t at = json_array_size(checks);

    describe_files(bad, &message, names);
    describe_files(warnings, &message, names);
    cx_judge_parts(policy, (cx_judged){"node", node_id, CX_CHECK_CONFIGURATION},
                   json_integer((json_int_t)json_array_size(names)), "",
                   json_array_size(bad) > 0 ? CX_HEALTH_CRITICAL : health,
                   message.size > 0
                       ? (const char *)message.data
                       : "certificates, keys, configuration and policies can be loaded",
                   names, checks);
    /* Whoever has just changed a file needs no alert about it. */
    if (at < json_array_size(checks) && json_array_size(bad) == 0 && health == CX_HEALTH_WARNING)
        json_object_set_new(json_array_get(checks, at), "excused", json_true());
}

void cx_health_judge_files(const cx_health_policy *policy, const char *node_id, const json_t *files,
                           json_t *checks)
{
    judge_files(policy, node_id, files, NULL, checks);
}

void cx_health_check_files(const cx_health_policy *policy, const cx_health_node *node,
                           bool certs_only, json_t *checks)
{
    const json_t *all = json_object_get(node->node, "bad_files");
    CX_AUTO(cx_json_free) json_t *files = json_array();
    size_t i;
    json_t *file;

    if (!json_is_array(all))
        return;
    json_array_foreach ((json_t *)all, i, file) {
        const char *kind = cx_json_text_or_empty(file, "kind");

        if (!certs_only || strcmp(kind, "certificates") == 0 || strcmp(kind, "keys") == 0)
            json_array_append(files, file);
    }
    judge_files(policy, node->node_id, files,
                certs_only ? NULL : json_object_get(node->node, "file_warnings"), checks);
}

void cx_health_check_watcher(const cx_health_policy *policy, const cx_health_node *node,
                             const json_t *cluster, json_t *checks)
{
    const json_t *member;
    size_t i;

    if (!json_is_true(json_object_get(node->node, "expects_watcher")))
        return;
    json_array_foreach (json_object_get(cluster, "members"), i, member) {
        bool runs = get_field(member, "tags", "watch") != NULL;

        if (cx_json_has_text(member, "node_id", node->node_id))
            cx_judge_as(
                policy, (cx_judged){"node", node->node_id, CX_CHECK_WATCHER}, NULL, "",
                runs ? CX_HEALTH_OK : CX_HEALTH_WARNING,
                runs
                    ? "its watcher runs"
                    : "no watcher runs, so this host sends no alerts: `sudo systemctl enable --now "
                      "caxton cx-health-watch`, or `caxton health watch` without systemd",
                checks);
    }
}

/* A node that never had a backup: a warning as soon as one is late, and how to get one from the beginning. */
static void judge_no_backup(const cx_health_policy *policy, cx_judged subject, const json_t *backup,
                            int64_t wall_ms, json_t *checks)
{
    const cx_check_rule *rule = &policy->rules[subject.kind];
    const char *since = cx_json_text_or_empty(backup, "wanted_since");
    int64_t since_ms = 0;
    cx_err ignored;
    bool is_new =
        cx_time_parse(since, &since_ms, &ignored) &&
        cx_condition_holds(&rule->healthy, ((double)wall_ms - (double)since_ms) / 1000, 0);
    CX_AUTO(cx_free)
    char *message = cx_format(
        "%s; %s", is_new ? "no backup yet, the node is new" : "there is no backup yet",
        json_object_get(backup, "expected_since") != NULL ? "`sudo caxton backup run` makes one"
                                                          : "begin with `sudo caxton setup`");

    cx_judge_as(policy, subject, NULL, rule->healthy.threshold,
                is_new ? CX_HEALTH_OK : CX_HEALTH_WARNING, message, checks);
}

void cx_health_check_backups(const cx_health_policy *policy, const cx_health_node *node,
                             int64_t wall_ms, json_t *checks)
{
    cx_judged subject = {"node", node->node_id, CX_CHECK_BACKUP_AGE};
    const json_t *backup = json_object_get(node->node, "backup");
    const char *text = cx_json_text_or_empty(backup, "last_success_at");
    int64_t made_ms = 0;
    cx_err error = {0};

    if (node->node == NULL)
        cx_judge_unknown(policy, subject, missing_reason(node), checks);
    else if (text[0] == '\0')
        judge_no_backup(policy, subject, backup, wall_ms, checks);
    else if (!cx_time_parse(text, &made_ms, &error))
        cx_judge_unknown(policy, subject, error.message, checks);
    else
        cx_judge(policy, subject, ((double)wall_ms - (double)made_ms) / 1000, 0, text, checks);
}

cx_health cx_health_of(const json_t *checks)
{
    cx_health worst = CX_HEALTH_OK;
    size_t i;
    json_t *check;

    json_array_foreach (checks, i, check) {
        const char *status = cx_json_text_or_empty(check, "status");

        if (json_is_true(json_object_get(check, "informational")))
            continue;
        for (cx_health health = worst; cx_health_word(health) != NULL; health++)
            if (strcmp(cx_health_word(health), status) == 0)
                worst = health;
    }
    return worst;
}
