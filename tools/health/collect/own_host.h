/* What a host can find out about itself when it can't ask its node. */
#pragma once

#include "api/client.h"
#include "health/checks/check.h"

/* Tells whether the host has lost an address of its configuration; `reason` then says so, with the command that helps.
 * Behind NAT the advertised address is never the host's own. So it counts only if `api` is given, after a call to that address
 * has failed, and if the node answers at the address where it listens. */
bool health_has_lost_address(const cx_config *config, cx_api *api, cx_err *reason);
/* Appends the check `access`, which says why this command can't ask as usual. */
void health_add_access(const cx_config *config, cx_health health, const cx_err *reason,
                       json_t *checks);
/* Updates the answer of this host's node with whether the recovery kit still lies here. The node can't see into home directories,
 * so it only passes on what root has found within the last hour. */
void health_look_for_own_kit(const cx_config *config, json_t *node);
/* Appends the checks of the host and its services, from the file that cx-service-checks writes. */
void health_check_own_host(const cx_config *config, const cx_health_policy *policy, json_t *checks);
/* For root: judges `unfinished_restore` of this host anew, from its own notes. That is never late, and its commands can be trusted,
 * so they become `leftovers`. */
void health_check_own_restores(const cx_config *config, const cx_health_policy *policy,
                               json_t *checks);
/* Whether this host is alone in `cluster` (GET /api/v1/cluster, or NULL), and listens to the network although nobody has chosen that. */
bool health_has_needless_ports(const cx_config *config, const json_t *cluster);
