/* How the watchers share the work: this one says what it is able to send, and learns that of the others.
 *
 * Its gossip tag has a fingerprint of its abilities. Another watcher is asked for its own only when its
 * fingerprint is not known here. */
#include <string.h>

#include "base/io.h"
#include "base/secret.h"
#include "health/checks/judge.h"
#include "health/checks/watchers.h"
#include "watch_private.h"

/* ---- this watcher */

/* Returns a fingerprint of the settings that the watcher reads only at its start. */
static json_int_t fingerprint_settings(const cx_config *config, const char *token_file)
{
    CX_AUTO(cx_free_secret) char *token = NULL;
    CX_AUTO(cx_free) char *text = NULL;
    cx_err ignored;
    bool has_token = token_file != NULL && cx_secret_read(token_file, &token, &ignored);

    text = cx_format("%s %s %s %s %s %s %s %lld", config->cluster, config->node_id,
                     config->api_addr, config->data_dir, config->cert_dir, config->run_dir,
                     config->policy_dir != NULL ? config->policy_dir : "",
                     has_token ? (long long)cx_fingerprint(token) : -1);
    return cx_fingerprint(text);
}

/* A config.yaml that can't be loaded is a matter of the check `configuration`. */
static bool is_stale(watch_self *watch)
{
    CX_AUTO(cx_config_free) cx_config *on_disk = NULL;
    const char *token_file = watch->options->token_file;
    cx_err ignored;
    bool is_loaded = watch->config->path[0] != '\0' &&
                     cx_config_load(watch->config->path, false, &on_disk, &ignored);

    if (watch->settings == 0)
        watch->settings = fingerprint_settings(watch->config, token_file);
    return fingerprint_settings(is_loaded ? on_disk : watch->config, token_file) != watch->settings;
}

static uint32_t fingerprint_rules(const watch_policies *policies)
{
    CX_AUTO(cx_json_free) json_t *rules = json_copy(json_object_get(policies->alerts, "alerts"));
    json_t *receivers = json_object(), *receiver;
    const char *name;

    json_object_foreach (policies->rules.receivers, name, receiver)
        json_object_set(receivers, name, json_object_get(receiver, "receiver"));
    json_object_set_new(rules, "actions", receivers);
    json_object_del(rules, "heartbeat"); /* each host may have its own */
    return (uint32_t)cx_fingerprint_json(rules);
}

static uint32_t fingerprint_backup(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    cx_err ignored;

    return cx_policy_load("backup", NULL, config, &policy, &ignored)
               ? (uint32_t)cx_fingerprint_json(json_object_get(policy, "backup"))
               : 0;
}

/* Each release adds its own defaults to the same files, so fingerprints of two releases can't be compared. Until an upgrade is
 * complete, a watcher repeats those of the previous release. */
static void follow_earlier_release(const watch_self *watch, cx_watcher_facts *own)
{
    cx_watcher_facts other;
    const json_t *member;
    size_t at;

    json_array_foreach (json_object_get(watch->members.cluster, "members"), at, member)
        if (cx_list_has(&watch->members.watchers, cx_json_text_or_empty(member, "node_id")) &&
            cx_watcher_facts_of(member, &other) && strverscmp(other.release, own->release) < 0) {
            own->alerts = other.alerts;
            own->health = other.health;
            own->backup = other.backup;
            own->actions = other.actions;
        }
}

void watch_announce(watch_self *watch)
{
    const watch_policies *policies = &watch->policies;
    CX_AUTO(cx_list_free) cx_list failing = {0};
    cx_watcher_facts facts = {
        .alerts = fingerprint_rules(policies),
        .health = (uint32_t)cx_fingerprint_json(json_object_get(policies->health, "health_checks")),
        .backup = fingerprint_backup(watch->config),
        .actions = (uint32_t)cx_fingerprint_json(watch_policies_actions(policies)),
        .has_outage = watch_outbox_has_lasting_outage(watch->outbox),
        .is_stale = is_stale(watch),
        .release = cx_version};
    CX_AUTO(cx_free) char *local = cx_path_join(watch->config->policy_dir, "alerts.yaml");
    json_t *abilities;

    watch_outbox_add_failing(watch->outbox, &failing);
    abilities = cx_alert_abilities(&policies->rules, &failing);
    for (size_t i = 0; i < policies->rules.count; i++) {
        const cx_alert_rule *rule = &policies->rules.items[i];
        int64_t ability = cx_json_int_or_zero(abilities, rule->name);

        facts.only_logs |= ability == CX_ALERT_LOGS && strcmp(rule->severity, "critical") == 0;
        facts.logs_warnings |= ability == CX_ALERT_LOGS && strcmp(rule->severity, "warning") == 0;
        facts.fails |= ability == CX_ALERT_FAILS;
    }
    watch_heartbeat_report(
        watch->heartbeat, json_object_get(json_object_get(policies->alerts, "alerts"), "heartbeat"),
        &facts);
    facts.is_local = (facts.only_logs || facts.logs_warnings) && cx_exists(local);
    facts.abilities = (uint32_t)cx_fingerprint_json(abilities);
    if (watch->alerts->abilities == NULL)
        watch->alerts->abilities = json_object();
    json_object_set_new(watch->alerts->abilities, watch->alerts->self, abilities);
    follow_earlier_release(watch, &facts);
    cx_free(&watch->tag);
    watch->tag = cx_watcher_tag(&facts);
    if (watch->gossip != NULL)
        watch_gossip_set_tag(watch->gossip, watch->tag);
}

/* ---- the others */

void watch_learn_abilities(watch_self *watch)
{
    json_t *known = watch->alerts->abilities, *own = json_object_get(known, watch->alerts->self);
    json_int_t own_fingerprint = cx_fingerprint_json(own);
    cx_watcher_facts facts;
    size_t at;
    json_t *member;

    json_array_foreach (json_object_get(watch->members.cluster, "members"), at, member) {
        const char *node_id = cx_json_text_or_empty(member, "node_id");
        const json_t *last = json_object_get(known, node_id);

        if (strcmp(node_id, watch->alerts->self) == 0 ||
            !cx_list_has(&watch->members.watchers, node_id))
            continue;
        if (!cx_watcher_facts_of(member, &facts)) /* its gossip agent has no room for the tag */
            json_object_del(known, node_id);
        else if (facts.abilities == own_fingerprint)
            json_object_set(known, node_id, own);
        else if (last == NULL || facts.abilities != cx_fingerprint_json(last))
            watch_peers_ask_abilities(watch->peers, node_id);
    }
}

/* ---- checks */

/* Returns the watchers as a membership. This watcher has its newest tag, also when gossip does not run. */
static json_t *list_watchers(const watch_self *watch)
{
    json_t *members = json_pack("[{s:s, s:s, s:{s:s*}}]", "node_id", watch->config->node_id,
                                "status", "alive", "tags", CX_WATCHER_TAG, watch->tag);
    json_t *member;
    size_t at;

    json_array_foreach (json_object_get(watch->members.cluster, "members"), at, member)
        if (!cx_json_has_text(member, "node_id", watch->config->node_id))
            json_array_append(members, member);
    return json_pack("{s:o}", "members", members);
}

/* Judges another host by its tag, since it can't send an alert about its own outage. */
static void check_delivery(const watch_self *watch, const json_t *member, json_t *checks)
{
    const char *node_id = cx_json_text_or_empty(member, "node_id");
    cx_judged about = {"node", node_id, CX_CHECK_DELIVERY};
    cx_watcher_facts facts;

    if (strcmp(node_id, watch->config->node_id) == 0 ||
        !cx_list_has(&watch->members.watchers, node_id) || !cx_watcher_facts_of(member, &facts))
        return;
    /* A receiver that has failed here, too, was down for all: that is no news about each host. */
    if (facts.has_outage && !watch_outbox_has_failed_recently(watch->outbox))
        cx_judge_as(&watch->policies.policy, about, NULL, "", CX_HEALTH_CRITICAL,
                    "that host can't reach a receiver, so other hosts send its alerts: run sudo "
                    "caxton alerts test NAME there",
                    checks);
    else if (!facts.has_outage)
        cx_judge_as(&watch->policies.policy, about, NULL, "", CX_HEALTH_OK,
                    "that host reports no lasting failure of a receiver", checks);
}

void watch_check_senders(const watch_self *watch, json_t *checks)
{
    CX_AUTO(cx_json_free) json_t *cluster = list_watchers(watch);
    const json_t *member;
    size_t at;

    if (watch->members.cluster != NULL)
        cx_health_check_heartbeat(cluster, checks);
    json_array_foreach (json_object_get(cluster, "members"), at, member)
        check_delivery(watch, member, checks);
}
