/* cx-health: check the cluster's health, and send alerts. */
#include "health/commands/commands.h"
#include "health/host/updates.h"
#include "health/probe/probe.h"
#include "health/services/services.h"
#include "health/visitors/command.h"

static const cx_command *const commands[] = {
    &health_node,      &health_cluster,   &health_agents,
    &health_certs,     &health_services,  &health_all,
    &health_watch,     &health_alerts,    &health_ack,
    &health_silence,   &health_unsilence, &health_test_action,
    &health_dashboard, &health_beat,      &health_run_checks,
    &health_probe,     &health_updates,   &health_page,
    &health_visitors,  &health_tasks,     NULL,
};

int main(int argc, char **argv)
{
    return cx_tool_main("check the cluster's health, and send alerts", commands, argc, argv);
}
