/* Keeps the watcher's policies the same as the files on disk.
 *
 * The files are read again and again, and compared by content. That sees every kind of change: a
 * rename, another target of a link, a directory that is made later, a secret. */
#include "base/time.h"
#include "health/action_files.h"
#include "watch_private.h"

enum { SETTLE_MS = 3000 }; /* a gossip tag needs about a second */

static watch_policy_files policy_files(const watch_self *watch)
{
    return (watch_policy_files){.given = &watch->options->policy,
                                .alerts = watch->options->alerts,
                                .config = watch->config};
}

static bool load_policies(watch_self *watch, watch_policies *policies, cx_err *err)
{
    watch_policy_files files = policy_files(watch);

    return watch_policies_load(&files, policies, watch->bad_policies, err);
}

bool watch_load_first_policies(watch_self *watch, cx_err *err)
{
    watch_policy_files files = policy_files(watch);
    const json_t *last = json_object_get(watch->saved, "policies");
    bool is_given = files.alerts != NULL || files.given->count > 0;

    if (watch_policies_load(&files, &watch->policies, watch->bad_policies, err))
        return true;
    if (watch->options->once || (is_given && last == NULL))
        return false;
    cx_log_error(&watch->log, CX_ERROR, "policy_bad", err);
    return watch_policies_load_around(&files, last, &watch->policies, watch->bad_policies, err);
}

void watch_adopt_policies(watch_self *watch)
{
    if (watch->next_policies == NULL || watch->stopping || watch_rounds_busy(watch->rounds) > 0)
        return;
    watch_policies_free(&watch->policies);
    watch->policies = *watch->next_policies;
    cx_free(&watch->next_policies);
    watch_outbox_set_policies(watch->outbox, &watch->policies);
    watch_rounds_set_policies(watch->rounds, &watch->policies);
    watch->alerts->is_settling = true;
    watch->settled_ms = cx_now_ms() + SETTLE_MS;
    watch_announce(watch);
    watch_learn_abilities(watch);
    cx_log_write(&watch->log, CX_INFO, "reloaded", NULL);
}

/* Leaves `policies` empty. */
static void take_policies(watch_self *watch, watch_policies *policies)
{
    if (watch->next_policies != NULL)
        watch_policies_free(watch->next_policies);
    else
        watch->next_policies = cx_alloc(1, sizeof *watch->next_policies);
    *watch->next_policies = *policies;
    *policies = (watch_policies){0};
    watch_adopt_policies(watch);
}

static bool is_new(const watch_self *watch, const watch_policies *policies)
{
    return !watch_policies_equal(policies, watch->next_policies != NULL ? watch->next_policies
                                                                        : &watch->policies);
}

/* A file that can't be read has its last good version. So a change of the other one, or of a
 * secret, is still taken. */
static bool load_usable_policies(watch_self *watch, watch_policies *policies)
{
    watch_policy_files files = policy_files(watch);
    CX_AUTO(cx_json_free)
    json_t *last =
        json_pack("{s:O, s:O}", "health", watch->policies.health, "alerts", watch->policies.alerts);
    cx_err ignored;

    return watch_policies_load_around(&files, last, policies, watch->bad_policies, &ignored);
}

bool watch_look_at_policies(watch_self *watch)
{
    CX_AUTO(watch_policies_free) watch_policies policies = {0};
    CX_AUTO(watch_policies_free) watch_policies seen = watch->seen_policies;

    watch->seen_policies = (watch_policies){0};
    cx_json_free(&watch->bad_secrets);
    watch->bad_secrets = json_array();
    cx_action_check_files(watch->policies.alerts, watch->bad_secrets);
    if (!load_usable_policies(watch, &policies) || !is_new(watch, &policies))
        return false;
    /* A file that is being written, or replaced in two steps, must not count for a moment. */
    if (watch_policies_equal(&policies, &seen)) {
        take_policies(watch, &policies);
        return false;
    }
    watch->seen_policies = policies;
    policies = (watch_policies){0};
    return true;
}

bool watch_reload_policies(watch_self *watch, cx_err *err)
{
    CX_AUTO(watch_policies_free) watch_policies policies = {0};

    if (!load_policies(watch, &policies, err))
        return false;
    take_policies(watch, &policies);
    return true;
}

void watch_upgrade_state(watch_self *watch)
{
    json_t *policy = json_object_get(json_object_get(watch->saved, "policies"), "alerts");
    CX_AUTO(cx_alert_rules_free) cx_alert_rules rules = {0};
    cx_err ignored;

    if (policy == NULL || json_object_get(watch->saved, "abilities") != NULL ||
        !cx_alert_rules_read(policy, &rules, &ignored))
        return;
    rules.receivers = cx_action_receivers(policy);
    cx_alerts_upgrade(watch->alerts, &rules);
}
