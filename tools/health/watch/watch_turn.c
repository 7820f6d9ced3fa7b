/* One turn of the watcher: takes the results of checks, and updates the alerts. */
#include <string.h>

#include "base/time.h"
#include "config/recovery.h"
#include "events.h"
#include "health/checks/changes.h"
#include "health/checks/jobs.h"
#include "health/checks/judge.h"
#include "health/checks/settings_checks.h"
#include "health/collect/recoverable.h"
#include "own_checks.h"
#include "runs/run.h"
#include "watch_private.h"

enum { REFRESH_MS = 58 * 1000 }; /* with the time between two ticks: a minute */

/* ---- what was found */

static json_t *own_checks(const watch_self *watch)
{
    CX_AUTO(cx_json_free) json_t *refusals = json_array();
    json_t *checks;

    watch_outbox_add_refusals(watch->outbox, refusals);
    checks = watch_own_checks(&(watch_own){
        .policy = &watch->policies.policy,
        .node_id = watch->config->node_id,
        .wall_ms = cx_wall_ms(),
        .bad_files = {watch->node_bad, watch->bad_policies, watch->bad_secrets,
                      watch_folder_damage(watch->folder)},
        .members = watch_peers_is_without_gossip(watch->peers) ? NULL : &watch->members,
        .late = watch_outbox_late(watch->outbox),
        .refusals = refusals});
    watch_check_senders(watch, checks);
    return checks;
}

json_t *watch_checks(const watch_self *watch)
{
    json_t *checks = own_checks(watch);

    watch_rounds_add_checks(watch->rounds, checks);
    if (watch->version.checks != NULL)
        json_array_extend(checks, watch->version.checks);
    if (watch->change_checks != NULL)
        json_array_extend(checks, watch->change_checks);
    if (watch->service_checks != NULL)
        json_array_extend(checks, watch->service_checks);
    json_array_extend(checks, watch->lapse_checks);
    return checks;
}

static void note_changes(watch_self *watch, const json_t *changes)
{
    size_t at;
    json_t *change;

    json_array_foreach ((json_t *)changes, at, change) {
        bool firing = cx_json_has_text(change, "state", "firing");
        const char *kind = cx_json_has_text(change, "state", "event") ? "host_event" : "alert";

        if (json_object_get(change, "part") != NULL)
            kind = "alert_part";
        cx_log_write(&watch->log, firing ? CX_WARN : CX_INFO, kind, "{s:O}", kind, change);
    }
    watch_outbox_add_changes(watch->outbox, changes);
}

/* Bad files that the node of this host reports are judged together with those that the watcher
 * found. */
static void take_node_files(watch_self *watch, const watch_node_found *node)
{
    const char *name = cx_check_name(CX_CHECK_CONFIGURATION);

    if (strcmp(node->node_id, watch->config->node_id) != 0 || node->node == NULL)
        return;
    cx_json_free(&watch->node_bad);
    watch->node_bad = json_incref(json_object_get(node->node, "bad_files"));
    for (size_t i = json_array_size(node->checks); i-- > 0;)
        if (cx_json_has_text(json_array_get(node->checks, i), "name", name))
            json_array_remove(node->checks, i);
}

/* The charts show the fullest file system that is watched, and at least the disk of cx's own data. */
static void note_fullest_disk(const watch_node_found *node)
{
    json_t *system = json_object_get(node->node, "system");
    json_t *own = json_object_get(system, "disk_percent");
    json_t *fullest = json_object_get(
        cx_json_find(node->checks, "name", cx_check_name(CX_CHECK_FILESYSTEM_SPACE)), "value");

    json_object_set(system, "fullest_percent",
                    json_number_value(fullest) > json_number_value(own) ? fullest : own);
}

/* Where services are. A node that does not answer, or can't tell, keeps those that it had. */
static void note_services(watch_self *watch, const watch_node_found *node)
{
    const json_t *results = json_object_get(node->node, "services");
    const json_t *services = json_object_get(results, "services");
    const char *name;
    json_t *nodes, *service;
    void *next;
    size_t i;

    if (json_object_get(results, "error") != NULL)
        return;
    json_object_foreach_safe(watch->services, next, name, nodes)
    {
        json_object_del(nodes, node->node_id);
        if (json_object_size(nodes) == 0)
            json_object_del(watch->services, name);
    }
    json_array_foreach ((json_t *)services, i, service) {
        name = cx_json_text_or_empty(service, "service");
        nodes = json_object_get(watch->services, name);
        if (nodes == NULL) {
            nodes = json_object();
            json_object_set_new(watch->services, name, nodes);
        }
        json_object_set_new(nodes, node->node_id,
                            cx_health_is_service_of_settings(node->node, name)
                                ? json_string("settings")
                                : json_true());
    }
}

static void take_settings(watch_self *watch, const cx_health_node *nodes, size_t count,
                          int64_t wall_ms, json_t *changes)
{
    CX_AUTO(cx_json_free) json_t *looks = json_array();

    cx_json_free(&watch->version.checks);
    watch->version.checks = json_array();
    cx_health_check_settings(&watch->policies.policy, nodes, count, watch->members.cluster, wall_ms,
                             watch->version.checks, looks);
    json_array_extend(looks, watch->version.checks);
    cx_alerts_look(watch->alerts, &watch->policies.rules, looks, 0, wall_ms, changes);
}

/* A host that does not answer keeps its jobs, unless the settings have taken the service from it. */
static void note_jobs(watch_self *watch, const cx_health_node *nodes, size_t count, int64_t wall_ms)
{
    const char *node_id, *service;
    json_t *services, *jobs;
    void *next;

    cx_health_note_jobs(nodes, count, wall_ms, watch->jobs);
    json_object_foreach (watch->jobs, node_id, services)
        json_object_foreach_safe(services, next, service, jobs)
        {
            if (json_object_get(json_object_get(watch->services, service), node_id) == NULL)
                json_object_del(services, service);
        }
}

static void take_procedures(watch_self *watch, const cx_health_node *nodes, size_t count,
                            int64_t wall_ms, json_t *changes)
{
    const cx_health_policy *policy = &watch->policies.policy;
    CX_AUTO(cx_json_free) json_t *looks = json_array();

    cx_json_free(&watch->change_checks);
    watch->change_checks = json_array();
    if (!cx_health_check_patching(policy, watch->runs, wall_ms, watch->change_checks))
        cx_judge_as(policy, (cx_judged){"cluster", NULL, CX_CHECK_PATCHING}, NULL, "", CX_HEALTH_OK,
                    "the cluster has no run of the patching any more", looks);
    cx_health_check_changes(policy, nodes, count, watch->runs, wall_ms, watch->change_checks,
                            looks);
    json_array_extend(looks, watch->change_checks);
    cx_alerts_look(watch->alerts, &watch->policies.rules, looks, 0, wall_ms, changes);
}

static bool has_answer(const cx_health_node *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (json_is_array(json_object_get(nodes[i].node, "runs")))
            return true;
    return false;
}

/* Appends to the checks of the services. When no node tells of runs, nothing is known of them: that does not mean there are none. */
static void take_runs(watch_self *watch, const cx_health_node *nodes, size_t count,
                      const cx_trust *trust, int64_t wall_ms, json_t *changes)
{
    note_jobs(watch, nodes, count, wall_ms);
    if (!has_answer(nodes, count))
        return;
    cx_json_free(&watch->runs);
    watch->runs = cx_health_runs(nodes, count,
                                 &(cx_runs_reader){watch->config->node_id, trust, wall_ms, false});
    cx_health_check_jobs(watch->jobs, watch->runs, wall_ms, watch->service_checks);
    take_procedures(watch, nodes, count, wall_ms, changes);
}

/* The other kinds of runs, which no check judges. */
static void add_shown_runs(json_t *runs, const json_t *newest)
{
    json_t *run;
    size_t at;

    json_array_foreach (newest, at, run)
        if (!cx_run_is_watched(run) &&
            cx_json_find(runs, "id", cx_json_text_or_empty(run, "id")) == NULL)
            json_array_append(runs, run);
    cx_runs_settle(runs);
}

static void take_backups(watch_self *watch, const cx_health_node *nodes, size_t count,
                         int64_t wall_ms, json_t *changes)
{
    json_array_clear(watch->lapse_checks);
    for (size_t i = 0; i < count; i++)
        cx_health_check_backup_lapse(&watch->policies.policy, &nodes[i], wall_ms,
                                     watch->lapse_checks);
    cx_alerts_look(watch->alerts, &watch->policies.rules, watch->lapse_checks, 0, wall_ms, changes);
}

/* The checks that need the answers of all nodes. */
static void take_all_nodes(watch_self *watch, watch_found *found, int64_t wall_ms, json_t *changes)
{
    CX_AUTO(cx_free)
    cx_health_node *nodes = cx_alloc(found->node_count + 1, sizeof *nodes);

    watch_drop_withdrawn_services(watch, found);
    for (size_t i = 0; i < found->node_count; i++) {
        nodes[i] =
            (cx_health_node){.node_id = found->nodes[i].node_id, .node = found->nodes[i].node};
        if (found->nodes[i].node != NULL)
            note_services(watch, &found->nodes[i]);
    }
    cx_alerts_see_places(watch->alerts, watch->services);
    take_settings(watch, nodes, found->node_count, wall_ms, changes);
    take_backups(watch, nodes, found->node_count, wall_ms, changes);
    cx_json_free(&watch->service_checks);
    watch->service_checks = json_array();
    cx_health_check_services(nodes, found->node_count, wall_ms, watch->service_checks);
    take_runs(watch, nodes, found->node_count, found->trust, wall_ms, changes);
    watch_note_uptime(watch, nodes, found->node_count, wall_ms, changes);
    cx_alerts_look_at_services(watch->alerts, &watch->policies.rules, watch->service_checks,
                               wall_ms, changes);
    if (watch->runs != NULL)
        add_shown_runs(watch->runs, json_object_get(found->runs, "runs"));
}

static void take_hosts(watch_self *watch, const watch_found *found, int64_t wall_ms)
{
    CX_AUTO(cx_free) cx_alert_host *hosts = cx_alloc(found->node_count + 1, sizeof *hosts);

    for (size_t i = 0; i < found->node_count; i++) {
        const watch_node_found *node = &found->nodes[i];

        hosts[i] = (cx_alert_host){.node_id = node->node_id,
                                   .node = node->node,
                                   .is_down = node->is_judged && node->is_down,
                                   .is_refusing = node->is_refusing,
                                   .age_ms = cx_now_ms() - found->asked_ms};
        hosts[i].member = cx_json_find(json_object_get(watch->members.cluster, "members"),
                                       "node_id", node->node_id);
        /* A watcher that its host should run is missed for as long as it takes. */
        if (json_is_true(json_object_get(node->node, "expects_watcher")))
            json_integer_set(json_object_get(watch->members.watchers_seen, node->node_id), wall_ms);
    }
    cx_alerts_see_hosts(watch->alerts, hosts, found->node_count, wall_ms);
}

/* Gossip is judged with each round of the nodes, so that a split is timed as exactly as a node that is down. */
static void take_gossip(watch_self *watch, const watch_found *found, int64_t wall_ms,
                        json_t *changes)
{
    CX_AUTO(cx_json_free) json_t *looks = json_array();

    if (found->cluster != NULL)
        cx_health_check_partition(&watch->policies.policy, found->cluster, looks);
    for (size_t i = 0; i < found->node_count; i++) {
        const watch_node_found *node = &found->nodes[i];

        if (node->node != NULL &&
            (found->cluster != NULL || strcmp(node->node_id, watch->config->node_id) == 0))
            cx_health_check_gossip(node->node_id, found->cluster, looks);
    }
    cx_alerts_look(watch->alerts, &watch->policies.rules, looks, 0, wall_ms, changes);
}

/* Members and services: alerts about anything else are over. */
static void forget_subjects(watch_self *watch, int64_t wall_ms, json_t *changes)
{
    CX_AUTO(cx_list_free) cx_list subjects = {0};
    const char *service;
    json_t *nodes;

    for (size_t i = 0; i < watch->members.subjects.count; i++)
        cx_list_add(&subjects, watch->members.subjects.items[i]);
    json_object_foreach (watch->services, service, nodes)
        cx_list_add(&subjects, service);
    cx_alerts_forget(watch->alerts, &watch->policies.rules, &subjects, wall_ms, changes);
}

void watch_take_found(watch_self *watch, watch_found *found)
{
    const cx_alert_rules *rules = &watch->policies.rules;
    CX_AUTO(cx_json_free) json_t *changes = json_array();
    int64_t wall_ms = cx_wall_ms();

    if (found->for_nodes)
        take_hosts(watch, found, wall_ms);
    if (found->checks != NULL)
        cx_alerts_look(watch->alerts, rules, found->checks, 0, wall_ms, changes);
    for (size_t i = 0; i < found->node_count; i++) {
        const watch_node_found *node = &found->nodes[i];
        bool is_recovering = json_is_true(json_object_get(node->node, "recovering"));

        take_node_files(watch, node);
        note_fullest_disk(node);
        watch_find_events(watch->events, node->node_id, node->node, wall_ms, changes);
        health_board_see(watch->board, node->node_id, node->node, wall_ms);
        health_board_see_agents(watch->board, node->node_id, node->agents);
        if (node->node != NULL)
            watch_figures_see(watch->figures, node->node_id, node->node, wall_ms);
        if (node->is_judged && found->judges_nodes)
            cx_alerts_look_at_node(watch->alerts, rules, node->node_id,
                                   node->is_down || is_recovering, node->down_since_ms,
                                   is_recovering ? CX_RECOVERY_REMARK : node->why, wall_ms,
                                   changes);
        cx_alerts_look(watch->alerts, rules, node->checks, node->max_agents, wall_ms, changes);
    }
    if (found->for_split)
        cx_alerts_looked_for(watch->alerts, CX_ALERT_OF_SPLIT, wall_ms);
    if (found->for_nodes) {
        take_gossip(watch, found, wall_ms, changes);
        cx_alerts_looked_for(watch->alerts, CX_ALERT_OF_NODE, wall_ms);
        take_all_nodes(watch, found, wall_ms, changes);
    }
    if (found->cluster != NULL)
        forget_subjects(watch, wall_ms, changes);
    note_changes(watch, changes);
}

/* ---- what is told */

static void look_at_self(watch_self *watch)
{
    CX_AUTO(cx_json_free) json_t *checks = own_checks(watch);
    CX_AUTO(cx_json_free) json_t *changes = json_array();
    cx_err why;

    cx_alerts_look(watch->alerts, &watch->policies.rules, checks, 0, cx_wall_ms(), changes);
    /* Rounds can't begin without the node's certificate, and the node can't work without it either. */
    if (!watch->stopping && watch_rounds_failed(watch->rounds, NULL, &why) > 0) {
        cx_alerts_look_at_node(watch->alerts, &watch->policies.rules, watch->config->node_id, true,
                               0, why.message, cx_wall_ms(), changes);
        cx_alerts_looked_for(watch->alerts, CX_ALERT_OF_SPLIT, cx_wall_ms());
    }
    note_changes(watch, changes);
}

bool watch_may_notify(const watch_self *watch)
{
    return watch_peers_may_tell(watch->peers) && watch->alerts->held_since_ms == 0;
}

void watch_turn(watch_self *watch)
{
    CX_AUTO(cx_json_free) json_t *notices = json_array();
    int64_t wall_ms = cx_wall_ms();
    size_t count;
    const cx_silence *silences = watch_silences_parsed(watch->silences, &count);

    cx_json_free(&watch->quiet_hosts);
    watch->quiet_hosts = watch_silences_list_quiet_hosts(watch->silences, wall_ms);
    look_at_self(watch);
    /* Nothing is told before the silences are known and the other watchers have said what they
     * told. Then comes another turn. */
    if (watch_silences_are_known(watch->silences) && watch_may_notify(watch)) {
        cx_alerts_sift(watch->alerts, &watch->policies.rules, silences, count, wall_ms);
        cx_alerts_tell(watch->alerts, &watch->policies.rules, &watch->members.watchers, wall_ms,
                       notices);
    }
    if (watch->alerts->poll.is_wanted)
        watch_peers_poll(watch->peers);
    watch_outbox_add_notices(watch->outbox, notices);
    if (watch->dashboard != NULL)
        watch_dashboard_changed(watch->dashboard);
}

/* A watcher that was cut off has missed silences, or their ends. One at a time gets them again, so the cost stays linear. */
static void resend_silences(watch_self *watch)
{
    enum { RESEND_MS = 5000 };
    const cx_list *watchers = &watch->members.watchers;
    const json_t *silences = watch_silences_list(watch->silences);
    const char *node_id;

    if (cx_now_ms() < watch->resend_ms || watchers->count == 0 || json_array_size(silences) == 0)
        return;
    watch->resend_ms = cx_now_ms() + RESEND_MS;
    node_id = watchers->items[watch->resend_count++ % watchers->count];
    if (strcmp(node_id, watch->config->node_id) != 0)
        watch_peers_send_silences(watch->peers, node_id, silences);
}

void watch_tick(watch_self *watch)
{
    CX_AUTO(cx_json_free) json_t *notices = json_array();

    watch_outbox_tend_outage(watch->outbox);
    watch_announce(watch);
    watch_learn_abilities(watch);
    resend_silences(watch);
    if (watch->alerts->is_settling && cx_now_ms() >= watch->settled_ms) {
        watch->alerts->is_settling = false;
        watch_turn(watch);
    }
    if (cx_now_ms() < watch->refresh_ms || !watch_may_notify(watch))
        return;
    watch->refresh_ms = cx_now_ms() + REFRESH_MS;
    cx_alerts_refresh(watch->alerts, &watch->policies.rules, &watch->members.watchers, cx_wall_ms(),
                      notices);
    if (json_array_size(notices) > 0)
        watch_outbox_add_notices(watch->outbox, notices);
}
