/* Failures that may only be a start, although no unit says so. They stay critical, for the status, the uptime and the rolling
 * procedures. Only their alert waits:
 * - for `ready_within` after a boot, which starts every service;
 * - while systemd has queued the start of a unit of the service, for five minutes at most;
 * - for `ready_within` after a unit of the service was stopped cleanly, unless that happens again and again;
 * - until a site has failed for `ready_within` after that boot's time, since nobody knows the unit behind it; but not if it
 *   keeps failing.
 *
 * Pure. */
#pragma once

#include "base/json.h"

/* The outages of one check that have followed each other closely. It begins as zeros. */
typedef struct {
    int64_t count, failed_ms;
    bool is_down;
} service_outages;

/* Takes each outcome of the check, and sets "keeps_failing" in it if deploys no longer explain the outages. */
void service_count_outages(service_outages *outages, json_t *outcome, int64_t now_ms);

/* Sets "may_be_starting" in those outcomes of one service. boot_ms is wall time; 0: not known. */
void service_give_grace(json_t *outcomes, int64_t ready_ms, int64_t boot_ms);
