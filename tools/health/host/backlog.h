/* The backlog of a host: all that keeps it behind its sources, from what dpkg and apt print. This module decides which updates
 * patching takes.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

typedef enum backlog_reason {
    BACKLOG_PROBLEM,    /* apt can't tell what is due */
    BACKLOG_SOURCE,     /* `apt-get update` runs, but fails for this source */
    BACKLOG_UNFINISHED, /* dpkg was cut off, or has failed */
    BACKLOG_PENDING,    /* the next turn installs it */
    BACKLOG_STALE,      /* a unit runs code that was replaced */
    BACKLOG_KEPT_BACK,
    BACKLOG_HELD,
    BACKLOG_CHOSEN,   /* rolling-upgrade owns the version */
    BACKLOG_RELEASE,  /* a newer cx, which has an upgrade of its own */
    BACKLOG_EXCLUDED, /* by the policy, or by a pin */
    BACKLOG_PHASED,   /* its source gives it to some hosts first, and may halt it */
    BACKLOG_REMARK,
    BACKLOG_REASONS,
} backlog_reason;

/* {0} is empty. */
typedef struct backlog {
    cx_list names[BACKLOG_REASONS]; /* packages, units or sentences */
    cx_list installed;              /* NAME:ARCHITECTURE */
    cx_list updates;                /* NAME=VERSION that a turn installs, also new packages */
    cx_buffer pins;                 /* apt_preferences(5) that keep apt to the decision */
    json_t *packages;               /* {NAME: {"source","held"}} */
    json_t *sources;                /* {FILE as apt names it: {"priority","allowed"}} */
    int64_t refreshed_ms;           /* the earliest last success of the sources that fail */
} backlog;

#define BACKLOG_DPKG_FORMAT \
    "${Package} ${Architecture} ${source:Package} ${db:Status-Want} ${db:Status-Status}\n"

/* Call these five in this order. Each takes the output of a command. */

/* `dpkg-query -W -f BACKLOG_DPKG_FORMAT` */
void backlog_read_packages(backlog *log, const char *text);
/* `apt-cache policy`. `origins` is the policy's key, or NULL. */
void backlog_read_sources(backlog *log, const char *text, const json_t *origins);
/* `apt-cache policy INSTALLED…`. `exclude` is the policy's key, or NULL. The `chosen` packages stay, and so do all others of
 * their source. */
void backlog_read_versions(backlog *log, const char *text, const json_t *exclude,
                           const cx_list *chosen);
/* `apt-get upgrade --simulate` with the pins */
void backlog_read_simulation(backlog *log, const char *text);
/* The same with all phased updates. What only that installs is phased, or depends on a phased update. */
void backlog_read_unphased(backlog *log, const char *text);

/* {"updates","findings","first_seen"} of share/schemas/cx-health-updates.json. `first_seen` is that of the last report, or NULL.
 * New reference. */
json_t *backlog_report(const backlog *log, const json_t *first_seen, int64_t wall_ms);
void backlog_free(backlog *log);
