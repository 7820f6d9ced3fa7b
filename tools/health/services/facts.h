/* What a host publishes of a service beside the outcomes of its checks. Never commands or addresses: they may contain
 * passwords. */
#pragma once

#include "expected.h"

/* Since when the description has this check. */
int64_t service_expects_since(service_expected *expected, const json_t *service, const char *check);

/* Adds to the service's entry in the results (share/schemas/cx-health-run-checks.json):
 * - "outline": the names of its units, checks and streams, its paths, and whether it has `drain`;
 * - "beats": the reports that are expected;
 * - "jobs": the runs that are expected, as planned times: only this host knows its time zone;
 * - "backup": how its backups went, and how old one may be. Only if the service has something to back up, and the host
 *   has a backup policy of its own or has tried such a backup. */
void service_add_facts(const cx_config *config, const json_t *service, service_expected *expected,
                       json_t *entry);
