/* Retention: which backups are kept, and why.
 *
 * A backup that is not signed, or is dated in the future, stays and counts for no rule. A signed one that lacks data goes as a good
 * one would, once a newer good one exists.
 *
 * A backup is old when both its signed time and its arrival are: neither the node's clock nor the storage's removes anything alone.
 * The last good full backup is kept however old it is. That can be up to three:
 * the one that arrived last, the one with the newest data (they differ where backups were copied), and
 * the newest one that lacks no file. While later backups lack files, a restore takes those from earlier ones. So the
 * last good one that lacks no file is kept, and after it the newest of each row that lacks the same files, for the last few rows.
 *
 * By number the newest ones are kept, and the newest of each of the last days, weeks, months and years, by when they were made.
 * A damaged backup takes no good one's place. Nor does one whose arrival contradicts its date: a stolen host can sign any date.
 *
 * An interim backup counts for no number and may go sooner, once a later good one exists that lacks no file.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/mem.h"

typedef struct cx_retention_backup {
    int64_t arrived_ms;
    bool is_full;
    bool is_good;    /* it was read, its signature is right, and all that it names is there */
    bool is_damaged; /* the same, but it lacks data */
    int64_t created_ms;
    int64_t day, month; /* of created_ms by the local calendar: counted from 1970 */
    int64_t
        lack; /* 0: it lacks no file; else the same in a row of backups that lack the same files */
    bool is_interim; /* a timer has made it between the full hours */
} cx_retention_backup;

typedef struct cx_retention_policy {
    int64_t keep_full_ms;
    int64_t keep_incremental_ms;
    int64_t keep_interim_ms;                      /* 0: as long as other incremental ones */
    int64_t last, daily, weekly, monthly, yearly; /* so many, beside those that are young enough */
} cx_retention_policy;

typedef enum cx_retention_reason {
    CX_RETENTION_DOUBT,      /* kept: it is not known to be good */
    CX_RETENTION_YOUNG,      /* kept: its time is not over */
    CX_RETENTION_LAST_FULL,  /* kept: the last good full one */
    CX_RETENTION_LAST_WHOLE, /* kept: later ones lack files that it may have */
    CX_RETENTION_FUTURE,     /* kept: it arrived later than now, so a clock was wrong */
    CX_RETENTION_LAST,       /* kept: one of so many, */
    CX_RETENTION_DAILY,      /* or the newest of its day, */
    CX_RETENTION_WEEKLY,     /* week, */
    CX_RETENTION_MONTHLY,    /* month, */
    CX_RETENTION_YEARLY,     /* or year */
    CX_RETENTION_OLD,        /* removed */
} cx_retention_reason;

bool cx_retention_by_number(const cx_retention_policy *policy);
const char *cx_retention_word(cx_retention_reason reason);
bool cx_retention_keeps(cx_retention_reason reason);
/* Whether it is kept however old it is. */
bool cx_retention_is_last(const cx_retention_backup *backups, size_t count, size_t at);
/* reasons[i] belongs to backups[i], which may come in any order. now_ms is by the clock that is furthest behind. */
void cx_retention_plan(const cx_retention_backup *backups, size_t count,
                       const cx_retention_policy *policy, int64_t now_ms,
                       cx_retention_reason *reasons);
