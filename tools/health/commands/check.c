/* The commands that check and print what they found, or wait until work may go on: node, cluster, agents, certs,
 * services, all. */
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "check_reasons.h"
#include "command/kit_note.h"
#include "commands.h"
#include "config/workstation.h"
#include "fitness.h"
#include "health/checks/changes.h"
#include "health/checks/jobs.h"
#include "health/checks/print.h"
#include "health/checks/settings_checks.h"
#include "health/checks/timer_checks.h"
#include "health/checks/watchers.h"
#include "health/collect/collect.h"
#include "health/collect/own_host.h"
#include "health/collect/task_results.h"
#include "health/summary/summary.h"
#include "runs/client.h"
#include "service/notes.h"
#include "service/old_copies.h"
#include "silence.h"

enum {
    CALL_MS = 5000,
    TASKS_MS = 2000,
    REFRESH_MS = 20 * 1000,
    PAUSE_MS = 500,
    REMARK_MS = 10 * 1000,
    SELDOM_MS = 80 * 1000, /* a check with the default interval has a new result by then */
};

struct check_options {
    cx_target target;
    const char *policy;
    const char *alerts;
    const char *wait; /* text, since 0s differs from no --wait */
    cx_list ignored;
    bool full;
    bool nagios;
    bool prometheus;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct check_options, target),
    {"policy", CX_TEXT(struct check_options, policy), "FILE", NULL,
     "thresholds from this file instead of policies/health.yaml"},
    {"alerts", CX_TEXT(struct check_options, alerts), "FILE", NULL,
     "warnings from this file instead of policies/alerts.yaml"},
    {"wait", CX_TEXT(struct check_options, wait), "DUR", NULL,
     "wait this long until work may go on; 0s: look once"},
    {"ignore", CX_LIST(struct check_options, ignored), "CHECK[/NODE]", NULL,
     "with --wait: don't wait for this check"},
    {"full", CX_FLAG(struct check_options, full), NULL, NULL,
     "a table of every check, also into a pipe"},
    {"nagios", CX_FLAG(struct check_options, nagios), NULL, NULL,
     "a Nagios plugin's lines and statuses"},
    {"prometheus", CX_FLAG(struct check_options, prometheus), NULL, NULL, "Prometheus text"},
    {0},
};

/* What one run works with. */
struct session {
    cx_config *config;
    cx_api *api;
    cx_health_policy policy;
    health_session ask;
    json_t *checks;
    json_t *cluster;     /* the membership, if it was checked */
    json_t *nodes;       /* their answers, by node id; null: no answer */
    json_t *alerts;      /* the policy */
    json_t *members;     /* the membership from which --all has taken the nodes */
    json_t *other_nodes; /* the ids of those without the service that was asked for */
    json_t *task_warnings;
    bool is_waiting; /* --wait shows no such warnings */
};

static void session_close(struct session *session)
{
    cx_json_free(&session->checks);
    cx_json_free(&session->cluster);
    cx_json_free(&session->nodes);
    cx_json_free(&session->alerts);
    cx_json_free(&session->members);
    cx_json_free(&session->other_nodes);
    cx_json_free(&session->task_warnings);
    cx_api_close(&session->api);
    cx_config_free(&session->config);
}

static bool load_policy(struct session *session, const struct check_options *option, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *health = NULL;
    const cx_config *config = session->config;

    return cx_policy_load("health", option->policy, config, &health, err) &&
           cx_policy_load("alerts", option->alerts, config, &session->alerts, err) &&
           cx_health_policy_read(health, session->alerts, &session->policy, err);
}

/* ---- which nodes */

/* --all here means every member that should be there. */
static bool list_members(struct session *session, cx_api_nodes *nodes, cx_err *err)
{
    int64_t left_ms = session->ask.deadline_ms - cx_now_ms();

    if (!health_ask_cluster(session->api, left_ms > 1 ? left_ms : 1, &session->members, err))
        return false;
    health_members(session->members, nodes);
    return nodes->count > 0 || cx_fail(err, CX_UNAVAILABLE, "no member has a node API");
}

static bool find_nodes(struct session *session, const cx_run *run,
                       const struct check_options *option, bool is_about_service,
                       cx_api_nodes *nodes, cx_err *err)
{
    /* With --wait and --all, the arguments only say which nodes must be in service. */
    if (run->arg_count > 0 && !is_about_service && !(option->wait != NULL && option->target.all)) {
        if (option->target.node != NULL || option->target.all || run->nodes != NULL)
            return cx_fail(err, CX_USAGE, "nodes are arguments, or --node, or --all");
        return cx_api_named(session->api, run->args, run->arg_count, nodes, err);
    }
    if (option->target.all && run->nodes == NULL && option->target.node == NULL)
        return list_members(session, nodes, err);
    return cx_api_targets(session->api, &option->target, run->nodes, nodes, err);
}

/* ---- the checks */

/* A beat or a run is known to every node, and any node may have the newest settings. */
static void check_together(struct session *session, const health_answers *answers, size_t count,
                           health_parts parts, int64_t wall_ms)
{
    CX_AUTO(cx_free) cx_health_node *nodes = cx_alloc(count, sizeof *nodes);
    CX_AUTO(cx_json_free) json_t *jobs = json_object(), *runs = NULL;
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    cx_err ignored; /* the calls have just worked with these files */

    (void)!cx_api_trust(session->api, &trust, &ignored);
    for (size_t i = 0; i < count; i++)
        nodes[i] = health_answer(answers, i);
    if (parts.cluster)
        cx_health_check_settings(&session->policy, nodes, count, session->cluster, wall_ms,
                                 session->checks, NULL);
    cx_health_check_services(nodes, count, wall_ms, session->checks);
    runs = cx_health_runs(
        nodes, count, &(cx_runs_reader){cx_runs_own_node(session->config), trust, wall_ms, false});
    cx_health_note_jobs(nodes, count, wall_ms, jobs);
    cx_health_check_jobs(jobs, runs, wall_ms, session->checks);
    if (!parts.cluster)
        return;
    cx_health_check_patching(&session->policy, runs, wall_ms, session->checks);
    cx_health_check_changes(&session->policy, nodes, count, runs, wall_ms, session->checks, NULL);
}

/* Shows what the host knows without its node. Returns true. */
static bool check_alone(struct session *session, const cx_err *reason)
{
    health_add_access(session->config, CX_HEALTH_CRITICAL, reason, session->checks);
    health_check_own_host(session->config, &session->policy, session->checks);
    json_object_set_new(session->nodes, session->config->node_id, json_null());
    return true;
}

static bool check_nodes(struct session *session, const cx_api_nodes *nodes, health_parts parts,
                        cx_err *err)
{
    CX_AUTO(health_answers_free) health_answers answers = {0};
    int64_t wall_ms = cx_wall_ms();

    if (!health_ask(&session->ask, nodes, parts.agents, &answers, err))
        return false;
    if (answers.lost_address != NULL && parts.cluster)
        check_alone(session, answers.lost_address);
    for (size_t i = 0; i < nodes->count; i++) {
        cx_health_node node = health_answer(&answers, i);

        if (strcmp(node.node_id, session->config->node_id) == 0)
            health_look_for_own_kit(session->config, answers.node_documents[i]);
        json_object_set(session->nodes, node.node_id,
                        node.node != NULL ? answers.node_documents[i] : json_null());
        health_check_one(&session->ask, &node, parts, wall_ms, session->checks);
        cx_health_check_watcher(&session->policy, &node, session->cluster, session->checks);
        if (parts.backups)
            cx_health_check_setup(&node, session->checks);
    }
    if (parts.services)
        check_together(session, &answers, nodes->count, parts, wall_ms);
    return !parts.cluster || session->is_waiting ||
           health_ask_task_warnings(session->api, &answers, TASKS_MS, &session->task_warnings, err);
}

static bool check_cluster(struct session *session, cx_err *err)
{
    return health_check_cluster(&session->ask, &session->cluster, session->checks, err);
}

/* Tells whether the node reports no copy of the service, and the settings give it only to other hosts. Nodes may have
 * different versions of the settings, so all that know the service must agree. */
static bool is_other_node(const struct session *session, const char *service, const char *node_id)
{
    const json_t *own = json_object_get(json_object_get(session->nodes, node_id), "services");
    const char *teller_id;
    json_t *teller;
    bool is_known = false;

    if (session->members == NULL ||
        cx_json_find(json_object_get(own, "services"), "service", service) != NULL)
        return false;
    json_object_foreach (session->nodes, teller_id, teller) {
        const json_t *hosts = json_object_get(json_object_get(teller, "services"), "hosts");

        if (cx_health_is_service_given(hosts, service, session->members, node_id))
            return false;
        is_known |= json_object_get(hosts, service) != NULL;
    }
    return is_known;
}

/* Keeps the checks of one service: those whose name is its name, or begins with it and a dot, and those of the nodes that do
 * not answer and may have it. */
static bool keep_service(struct session *session, const char *service, cx_err *err)
{
    json_t *checks = session->checks, *node;
    const char *node_id;
    size_t size = strlen(service);

    session->other_nodes = json_array();
    json_object_foreach (session->nodes, node_id, node)
        if (is_other_node(session, service, node_id))
            json_array_append_new(session->other_nodes, cx_json_text(node_id));
    for (size_t i = json_array_size(checks); i-- > 0;) {
        const json_t *check = json_array_get(checks, i);
        const char *name = cx_json_text_or_empty(check, "name");
        bool is_kept =
            strcmp(name, "node_reachable") == 0
                ? !is_other_node(session, service, cx_json_text_or_empty(check, "node_id"))
                : strncmp(name, service, size) == 0 && (name[size] == '\0' || name[size] == '.');

        if (!is_kept)
            json_array_remove(checks, i);
    }
    return json_array_size(checks) > 0 ||
           cx_fail(err, CX_NOT_FOUND, "no check of a service %s", service) ||
           cx_hint(err, "--all asks all hosts; caxton config services lists those of this host; "
                        "caxton health services without a name shows whether checks run");
}

/* ---- printing */

static bool print_summary(cx_run *run, const summary_facts *facts, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    summary_write(facts, &text);
    return cx_emit_text(run, (const char *)text.data, err);
}

static bool print_checks(cx_run *run, const struct check_options *option, health_parts parts,
                         const struct session *session, cx_err *err)
{
    json_t *checks = session->checks;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_health health = cx_health_of(checks);
    bool has_summary = parts.node && parts.cluster;
    CX_AUTO(cx_json_free)
    json_t *silences = has_summary ? health_list_silences(run, session->config) : NULL;
    CX_AUTO(cx_json_free)
    json_t *kit = has_summary ? cx_kit_note_find_written(session->config) : NULL;
    CX_AUTO(cx_json_free)
    json_t *old_copies = has_summary ? cx_old_copies_list(session->config) : NULL;
    summary_facts facts = {.checks = session->checks,
                           .cluster = session->cluster,
                           .nodes = session->nodes,
                           .alerts = session->alerts,
                           .silences = silences,
                           .task_warnings = session->task_warnings,
                           .old_copies = old_copies,
                           .has_needless_ports =
                               has_summary &&
                               health_has_needless_ports(session->config, session->cluster),
                           .wall_ms = cx_wall_ms()};

    if (has_summary)
        health_date_checks(run, session->config, checks);
    run->answer_no = health != CX_HEALTH_OK;
    if (option->nagios) {
        run->exit_status = cx_health_nagios_status(health);
        run->answer_no = false;
        cx_health_nagios(checks, &text);
        return cx_emit_text(run, (const char *)text.data, err);
    }
    if (option->prometheus) {
        cx_health_prometheus(checks, &text);
        return cx_emit_text(run, (const char *)text.data, err);
    }
    if (option->full && !run->is_format_given)
        run->table = true;
    else if (run->table && !run->is_format_given && has_summary)
        return print_summary(run, &facts, err);
    document = json_pack("{s:s, s:o, s:I}", "status", cx_health_word(health), "checks",
                         run->table ? summary_rows(checks) : json_incref(checks), "count",
                         (json_int_t)json_array_size(checks));
    if (has_summary && !run->table)
        json_object_update_new(
            document, json_pack("{s:o, s:o, s:o}", "advice", summary_advice(&facts), "backups",
                                summary_backups(&facts), "counts", summary_counts(checks)));
    if (json_array_size(session->other_nodes) > 0 && !run->table)
        json_object_set(document, "other_nodes", session->other_nodes);
    if (kit != NULL && !run->table)
        json_object_set(document, "kit_on_host", json_object_get(kit, "path"));
    if (json_array_size(session->task_warnings) > 0 && !run->table)
        json_object_set(document, "task_warnings", session->task_warnings);
    if (json_array_size(old_copies) > 0 && !run->table)
        json_object_set(document, "old_copies", old_copies);
    if (facts.has_needless_ports && !run->table)
        json_object_set_new(
            document, "needless_ports",
            json_pack("{s:s, s:s}", "close", SUMMARY_CLOSE_PORTS, "accept", SUMMARY_OPEN_PORTS));
    if (silences != NULL && !run->table)
        json_object_set(document, "silences", silences);
    return cx_emit(run, document, err) && (!run->table || health_print_reasons(run, checks, err));
}

/* With a bad revocation list this command can't ask any node, and the next start of the host's node will fail in the same way.
 * False: `failure` is about something else. */
static bool blame_revocations(struct session *session, const cx_err *failure)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(session->config, "crl.pem");
    CX_AUTO(cx_free) char *message = NULL;
    CX_AUTO(cx_json_free) json_t *files = NULL;

    if ((failure->code != CX_CERT_INVALID && failure->code != CX_MALFORMED) ||
        strstr(failure->message, path) == NULL)
        return false;
    message = cx_format("%s, so nothing else could be checked: copy the CA's own crl.pem",
                        failure->message);
    files = json_pack("[{s:o, s:o}]", "file", cx_json_text(path), "message", cx_json_text(message));
    cx_health_judge_files(&session->policy, session->config->node_id, files, session->checks);
    return true;
}

/* Opens the client for the status, which root can always see. Leaves session->api NULL if no node can be asked. */
static bool open_for_status(struct session *session, cx_err *err)
{
    const cx_config *config = session->config;
    cx_err of_host = {0};

    if (health_has_lost_address(config, NULL, &of_host))
        return check_alone(session, &of_host);
    if (cx_api_open_person(config, &session->api, err))
        return true;
    if ((err->code != CX_CERT_EXPIRED && err->code != CX_REVOKED) ||
        cx_config_is_workstation(config) || getenv("CX_CERT_DIR") != NULL)
        return false;
    if (!cx_api_open_node(config, &session->api, &of_host))
        return (of_host.code == CX_CERT_EXPIRED || of_host.code == CX_REVOKED) &&
               check_alone(session, &of_host);
    health_add_access(config, CX_HEALTH_WARNING, err, session->checks);
    return true;
}

static bool check(cx_run *run, const struct check_options *option, health_parts parts,
                  struct session *session, cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    bool is_about_service = parts.services && !parts.node;

    session->checks = json_array();
    session->nodes = json_object();
    if (!cx_config_load_client(run->config_path, false, &session->config, err))
        return false;
    /* Half of --timeout is left for the checks. */
    if (!cx_workstation_refresh(session->config, cx_timeout_or(run, REFRESH_MS) / 2, err))
        cx_remark(run, "%s", err->message);
    if (!load_policy(session, option, err))
        return false;
    if (!(parts.node && parts.cluster ? open_for_status(session, err)
                                      : cx_api_open_person(session->config, &session->api, err)))
        return (parts.node || parts.certs) && blame_revocations(session, err);
    if (session->api == NULL)
        return true;
    cx_api_keep_connections(session->api);
    session->ask = (health_session){.api = session->api,
                                    .policy = &session->policy,
                                    .deadline_ms = cx_now_ms() + cx_timeout_for(run, CALL_MS)};
    if (!parts.node && !parts.agents && !parts.certs && !parts.services)
        return check_cluster(session, err);
    if (parts.cluster) {
        /* A node that hangs uses up the time of the cluster's checks. So the checks of the nodes get a time of their own. */
        if (run->timeout_ms > 0)
            session->ask.deadline_ms -= cx_timeout_or(run, CALL_MS) / 2;
        if (!check_cluster(session, err))
            return false;
        cx_health_check_watchers(session->cluster, session->checks);
        session->ask.deadline_ms = cx_now_ms() + cx_timeout_for(run, CALL_MS);
    }
    return find_nodes(session, run, option, is_about_service, &nodes, err) &&
           check_nodes(session, &nodes, parts, err) &&
           (!is_about_service || run->arg_count == 0 || keep_service(session, run->args[0], err));
}

/* ---- waiting */

/* Lists the nodes that were asked for. --all alone asks for none: somebody may have taken one out on purpose. */
static cx_list list_named_nodes(const cx_run *run, const struct check_options *option,
                                bool is_about_services, json_t *nodes)
{
    cx_list names = {0};
    const char *node_id;
    json_t *node;

    if (!option->target.all)
        json_object_foreach (nodes, node_id, node)
            cx_list_add(&names, node_id);
    for (size_t i = 0; option->target.all && !is_about_services && i < run->arg_count; i++)
        cx_list_add(&names, run->args[i]);
    return names;
}

/* Checks once, and judges. `since` gets the time of each host's first answer; NULL: results of any age count. */
static bool look_for_problems(const cx_run *run, const struct check_options *option,
                              health_parts parts, json_t *since, json_t **verdict, cx_err *err)
{
    CX_AUTO(session_close) struct session session = {.is_waiting = true};
    CX_AUTO(cx_list_free) cx_list named = {0};
    bool is_about_services = parts.services && !parts.node;
    cx_run look = *run;
    const char *node_id;
    json_t *node;

    look.started_ms = cx_now_ms(); /* each look has the whole --timeout */
    if (!check(&look, option, parts, &session, err))
        return false;
    json_object_foreach (session.nodes, node_id, node)
        if (since != NULL && json_object_get(since, node_id) == NULL)
            json_object_set(since, node_id, json_object_get(node, "host_time"));
    named = list_named_nodes(run, option, is_about_services, session.nodes);
    *verdict = health_judge_fitness(
        &(health_fitness_facts){.checks = session.checks,
                                .nodes = session.nodes,
                                .in_service = &named,
                                .ignored = &option->ignored,
                                .is_about_services = is_about_services,
                                .service = run->arg_count > 0 ? run->args[0] : NULL,
                                .since = since});
    return true;
}

static bool read_wait(const cx_run *run, const struct check_options *option, int64_t *wait_ms,
                      cx_err *err)
{
    if (option->nagios || option->prometheus || option->full)
        return cx_fail(err, CX_USAGE, "--wait excludes --full, --nagios and --prometheus");
    if (!cx_duration_parse(option->wait, wait_ms, err)) {
        err->code = CX_USAGE;
        return cx_wrap(err, "option '--wait'");
    }
    for (size_t i = 0; option->target.all && i < run->arg_count; i++)
        if (!cx_check_id("name", run->args[i], err))
            return false;
    return true;
}

static void remark_on_problem(const cx_run *run, const json_t *verdict, const cx_err *failure)
{
    const json_t *problem = json_array_get(json_object_get(verdict, "problems"), 0);
    const char *node_id = json_string_value(json_object_get(problem, "node_id"));

    if (problem == NULL)
        cx_remark(run, "waiting: %s", failure->message);
    else
        cx_remark(run, "waiting: %s of %s: %s", cx_json_text_or_empty(problem, "check"),
                  node_id ?: "the cluster", cx_json_text_or_empty(problem, "message"));
}

/* A node that restarts does not answer, and may be no member for a moment. Its services have no checks at first. */
static bool may_pass(const cx_err *failure)
{
    return failure->code == CX_UNAVAILABLE || failure->code == CX_TIMEOUT ||
           failure->code == CX_NOT_FOUND;
}

static bool wait_until_fit(cx_run *run, const struct check_options *option, health_parts parts,
                           cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *since = json_object();
    int64_t wait_ms = 0, began_ms = cx_now_ms(), remark_ms = REMARK_MS;

    if (!read_wait(run, option, &wait_ms, err))
        return false;
    for (;;) {
        CX_AUTO(cx_json_free) json_t *verdict = NULL;
        int64_t waited_ms = cx_now_ms() - began_ms;
        bool needs_new_results = wait_ms > 0 && waited_ms < SELDOM_MS;
        bool has_looked =
            look_for_problems(run, option, parts, needs_new_results ? since : NULL, &verdict, err);

        waited_ms = cx_now_ms() - began_ms;
        if (!has_looked && (waited_ms >= wait_ms || !may_pass(err)))
            return false;
        run->answer_no = !json_is_true(json_object_get(verdict, "fit"));
        if (!run->answer_no || waited_ms >= wait_ms)
            return cx_emit(run, verdict, err);
        if (waited_ms >= remark_ms) {
            remark_on_problem(run, verdict, err);
            remark_ms = waited_ms + REMARK_MS;
        }
        if (!cx_api_pause(PAUSE_MS, err))
            return false;
    }
}

/* ---- the commands */

static bool run_checks(cx_run *run, const struct check_options *option, health_parts parts,
                       cx_err *err)
{
    CX_AUTO(session_close) struct session session = {0};

    if (option->wait != NULL)
        return wait_until_fit(run, option, parts, err);
    if (option->ignored.count > 0)
        return cx_fail(err, CX_USAGE, "--ignore needs --wait");
    if (option->nagios && option->prometheus)
        return cx_fail(err, CX_USAGE, "--nagios and --prometheus exclude each other");
    if (check(run, option, parts, &session, err)) {
        if (parts.node && (session.api == NULL ||
                           json_object_get(session.nodes, session.config->node_id) != NULL))
            health_check_own_restores(session.config, &session.policy, session.checks);
        return print_checks(run, option, parts, &session, err);
    }
    if (!option->nagios || err->code == CX_INTERRUPTED)
        return false;

    /* A monitoring system reads stdout and knows four exit statuses: any error is UNKNOWN there. */
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};

    cx_health_nagios_unknown(err->message, &line);
    run->exit_status = cx_health_nagios_status(CX_HEALTH_UNKNOWN);
    return cx_emit_text(run, (const char *)line.data, err);
}

#define DESCRIPTION                                                                               \
    "A violated threshold is critical, or a warning if critical has its own threshold; what "     \
    "could not be measured is unknown. Thresholds are those of policies/health.yaml, warnings "   \
    "those of policies/alerts.yaml. Exit status 0: all is ok, 1: it is not; with --nagios 0 ok, " \
    "1 warning, 2 critical, 3 unknown.\n\n"                                                       \
    "With --wait, it ends with 0 as soon as cx's own procedures would go on: a busy CPU or a "    \
    "late "                                                                                       \
    "backup holds nothing up. When the time is over, it prints the problems and ends with 1."
#define WAIT_FOR_NODES                                                                           \
    " NODE must also be in service, except with --ignore drained. With --all, it waits for the " \
    "checks of the other nodes, too."

static bool run_node(cx_run *run, const void *parsed, cx_err *err)
{
    return run_checks(run, parsed, (health_parts){.node = true}, err);
}

static bool run_cluster(cx_run *run, const void *parsed, cx_err *err)
{
    return run_checks(run, parsed, (health_parts){.cluster = true}, err);
}

static bool run_agents(cx_run *run, const void *parsed, cx_err *err)
{
    return run_checks(run, parsed, (health_parts){.agents = true}, err);
}

static bool run_certs(cx_run *run, const void *parsed, cx_err *err)
{
    return run_checks(run, parsed, (health_parts){.certs = true}, err);
}

static bool run_services(cx_run *run, const void *parsed, cx_err *err)
{
    return run_checks(run, parsed, (health_parts){.services = true}, err);
}

static bool run_all(cx_run *run, const void *parsed, cx_err *err)
{
    health_parts parts = {.node = true,
                          .cluster = true,
                          .agents = true,
                          .certs = true,
                          .backups = true,
                          .services = true};

    return run_checks(run, parsed, parts, err);
}

const cx_command health_node = {
    .name = "node",
    .arguments = "[NODE…|-]",
    .ids = {.kind = "node", .mode = CX_IDS_NODES, .needs_input = true},
    .summary = "load of nodes: CPU, memory, disk, agents, queues",
    .description = DESCRIPTION WAIT_FOR_NODES,
    .options = options,
    .options_size = sizeof(struct check_options),
    .run = run_node,
};

const cx_command health_cluster = {
    .name = "cluster",
    .ids = {.needs_input = true},
    .summary = "membership: missing nodes, differing views, partitions",
    .description = DESCRIPTION,
    .options = options,
    .options_size = sizeof(struct check_options),
    .run = run_cluster,
};

const cx_command health_agents = {
    .name = "agents",
    .arguments = "[NODE…|-]",
    .ids = {.kind = "node", .mode = CX_IDS_NODES, .needs_input = true},
    .summary = "agents of nodes: do they respond, how fast, how often do they fail",
    .description = DESCRIPTION WAIT_FOR_NODES,
    .options = options,
    .options_size = sizeof(struct check_options),
    .run = run_agents,
};

const cx_command health_certs = {
    .name = "certs",
    .arguments = "[NODE…|-]",
    .ids = {.kind = "node", .mode = CX_IDS_NODES, .needs_input = true},
    .summary = "how long the nodes' certificates are valid",
    .description = DESCRIPTION WAIT_FOR_NODES,
    .options = options,
    .options_size = sizeof(struct check_options),
    .run = run_certs,
};

const cx_command health_services = {
    .name = "services",
    .arguments = "[SERVICE|-]",
    .arguments_max = 1,
    .ids = {.kind = "service", .needs_input = true},
    .summary = "services of the hosts, by their service files",
    .description = DESCRIPTION " A service must have finished starting, and pass its checks again "
                               "after the wait has begun, which may take a minute.",
    .options = options,
    .options_size = sizeof(struct check_options),
    .run = run_services,
};

const cx_command health_all = {
    .name = "all",
    .arguments = "[NODE…|-]",
    .ids = {.kind = "node", .mode = CX_IDS_NODES, .needs_input = true},
    .summary = "all checks, including services, settings, timers and backups",
    .description = "A terminal gets a summary: the problems, each with the command that helps, "
                   "then hosts, services, backups and who is paged. --full or --table shows "
                   "every check. " DESCRIPTION WAIT_FOR_NODES,
    .options = options,
    .options_size = sizeof(struct check_options),
    .run = run_all,
};
