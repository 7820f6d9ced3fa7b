/* cx-config: a host's configuration and policies, the cluster's settings, and signed steps. */
#include "commands.h"

int main(int argc, char **argv)
{
    static const cx_command *const commands[] = {
        /* this host's files */
        &config_show, &config_get, &config_check, &config_policy, &config_services, &config_keys,
        &config_health_checks,
        /* the cluster's settings */
        &config_apply, &config_pull, &config_status, &config_history, &config_rollback,
        &config_opt_in, &config_opt_out, &config_sync, &config_follow, &config_step_command,
        /* for scripts */
        &config_adopt, &config_start_epoch, &config_add_recipient, &config_ids, &config_answer,
        &config_exec, &config_has_ca, &config_timers, &config_merge, NULL};

    return cx_tool_main(
        "check the configuration, apply the cluster's settings, and run signed steps on hosts",
        commands, argc, argv);
}
