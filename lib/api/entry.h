/* Entry: the node through which a workstation (config/workstation.h) sees the cluster. It is the first that answers, of
 * the node at api_addr, the members that were seen last time, and the hosts of the seeds. */
#pragma once

#include "api/client.h"

/* Appends that node. *cluster is its answer to GET /api/v1/cluster. */
CX_MUST_CHECK bool cx_api_entry(cx_api *api, int64_t timeout_ms, cx_api_nodes *nodes,
                                json_t **cluster, cx_err *err);
/* One call, as a person, to `node` (an id or an address), or (NULL) to the entry. */
CX_MUST_CHECK bool cx_api_call_entry(const cx_config *config, const char *node, const char *method,
                                     const char *path, const json_t *body, int64_t timeout_ms,
                                     json_t **answer, cx_err *err);
/* bootstrap_expect of a host. 1 on a workstation, which learns the size of the cluster from the nodes. */
int64_t cx_api_least_nodes(const cx_api *api);
