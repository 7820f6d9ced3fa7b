/* What cx knows about each health check: one row of check_rows.h. The policies, the watcher, `caxton status`, the scripts and
 * doc/reference/checks.md all read that row. The function that judges a check is in tools/health/checks.
 *
 * Pure: a table. */
#pragma once

#include "base/json.h"

typedef enum cx_check_kind {
#define CHECK(id, ...) CX_CHECK_##id,
#include "policy/check_rows.h"
#undef CHECK
    CX_CHECKS, /* how many there are; also "no such check" */
} cx_check_kind;

enum {
    /* Each result of the check has these as fields, for scripts: share/schemas/cx-health.json says what they mean. */
    CX_IS_ADVISORY = 1 << 0,
    CX_IS_INFORMATIONAL = 1 << 1,
    CX_IS_HOST = 1 << 2,
    CX_IS_LOAD = 1 << 3,
    CX_IS_CAPACITY = 1 << 4,
    CX_IS_UPKEEP = 1 << 5,
    CX_IS_TOLERATED_AT_START = 1 << 6,

    CX_IS_LISTED = 1 << 7,       /* off unless health.yaml lists it */
    CX_IS_MEASURED = 1 << 8,     /* takes a threshold, though it has none by default */
    CX_IS_FOR_ALERTS = 1 << 9,   /* a condition of alerts.yaml only */
    CX_IS_FOR_STATUS = 1 << 10,  /* no condition at all */
    CX_IS_SELF_JUDGED = 1 << 11, /* by the watcher of the host that it is about */
};

/* An alert that no file needs to list. */
typedef struct cx_check_alert {
    const char *name, *severity;
    const char *threshold; /* "": it fires when the check fails */
    const char *duration, *description;
} cx_check_alert;

typedef struct cx_check_row {
    const char *name;
    const char *scope; /* "cluster", "node", "agents" or "service" */
    char unit[16];     /* "percent", "seconds", or what is counted; a threshold must be in it */
    const char *healthy, *critical; /* thresholds, unless the policy has others; NULL: none */
    /* What is critical must page. So a check that can be critical has a critical alert, or one of these two. */
    const char
        *warns_while; /* with the installed thresholds it only warns while this holds; "": always */
    const char *paged_by; /* the critical alert, where that is about another check */
    unsigned flags;
    const char *meaning;
    const char
        *command; /* that helps; {subject} is the node or the service. NULL: the message names it */
    bool runs_on_host; /* the command must be typed on the host that has the problem */
    cx_check_alert alerts[2];
} cx_check_row;

extern const cx_check_row cx_checks[CX_CHECKS];

const char *cx_check_name(cx_check_kind kind);
cx_check_kind cx_check_named(const char *name);
bool cx_check_is(cx_check_kind kind, unsigned flags); /* any of them; false for CX_CHECKS */
/* Its group in health.yaml, such as "node_health"; "" if it can't stand there. */
const char *cx_check_group(cx_check_kind kind);
/* Sets the fields for the check's flags in a result. */
void cx_check_put_flags(cx_check_kind kind, json_t *result);
/* A command with this subject in the place of {subject}. Caller owns. */
char *cx_check_command(const char *command, const char *subject);
