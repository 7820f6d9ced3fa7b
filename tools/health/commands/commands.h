/* The commands of cx-health. */
#pragma once

#include "cli/cli.h"

extern const cx_command health_services, health_node, health_cluster, health_agents, health_certs,
    health_all, health_alerts, health_ack, health_silence, health_unsilence, health_test_action,
    health_page, health_dashboard, health_watch, health_tasks;
