#include "repo/prune/retention.h"

#include <stdlib.h>

/* An arrival confirms a date if it is at most so much before or after it. */
enum { EARLY_MS = 60 * 60 * 1000, LATE_MS = 24 * 60 * 60 * 1000 };

enum { ROWS_MAX = 8 };

enum trust { TRUST_NONE, TRUST_SIGNED, TRUST_GOOD, TRUST_CONFIRMED };

bool cx_retention_by_number(const cx_retention_policy *policy)
{
    return policy->last > 0 || policy->daily > 0 || policy->weekly > 0 || policy->monthly > 0 ||
           policy->yearly > 0;
}

const char *cx_retention_word(cx_retention_reason reason)
{
    switch (reason) {
    case CX_RETENTION_DOUBT: return "doubt";
    case CX_RETENTION_YOUNG: return "young";
    case CX_RETENTION_LAST_FULL: return "last_full";
    case CX_RETENTION_LAST_WHOLE: return "last_whole";
    case CX_RETENTION_FUTURE: return "future";
    case CX_RETENTION_LAST: return "last";
    case CX_RETENTION_DAILY: return "daily";
    case CX_RETENTION_WEEKLY: return "weekly";
    case CX_RETENTION_MONTHLY: return "monthly";
    case CX_RETENTION_YEARLY: return "yearly";
    case CX_RETENTION_OLD: return "old";
    }
    return NULL;
}

bool cx_retention_keeps(cx_retention_reason reason)
{
    return reason != CX_RETENTION_OLD;
}

typedef int64_t time_of(const cx_retention_backup *backup);

static int64_t arrival_ms(const cx_retention_backup *backup)
{
    return backup->arrived_ms;
}

static int64_t creation_ms(const cx_retention_backup *backup)
{
    return backup->created_ms;
}

static int64_t creation_if_whole(const cx_retention_backup *backup)
{
    return backup->lack != 0 ? INT64_MIN : backup->created_ms;
}

/* S3 and SFTP tell an arrival only to the second. */
static bool is_older(const cx_retention_backup *a, const cx_retention_backup *b, time_of *time)
{
    return time(a) != time(b) ? time(a) < time(b) : a->created_ms < b->created_ms;
}

/* The newest good full backup. Of two with the same times, the later one in the list. */
static size_t find_last_full(const cx_retention_backup *backups, size_t count, time_of *time)
{
    size_t last = count;

    for (size_t i = 0; i < count; i++)
        if (backups[i].is_full && backups[i].is_good &&
            (last == count || !is_older(&backups[i], &backups[last], time)))
            last = i;
    return last;
}

bool cx_retention_is_last(const cx_retention_backup *backups, size_t count, size_t at)
{
    static time_of *const times[] = {arrival_ms, creation_ms, creation_if_whole};

    for (size_t i = 0; i < CX_COUNT(times); i++)
        if (find_last_full(backups, count, times[i]) == at)
            return true;
    return false;
}

struct place { /* in time */
    int64_t created_ms;
    size_t at;
};

static int newest_first(const void *a, const void *b)
{
    const struct place *left = a, *right = b;

    if (left->created_ms != right->created_ms)
        return left->created_ms > right->created_ms ? -1 : 1;
    return left->at > right->at ? -1 : 1;
}

/* Of two backups with the same period only the newest is kept. */
static int64_t period_of(const cx_retention_backup *backup, size_t at, cx_retention_reason rule)
{
    switch (rule) {
    case CX_RETENTION_DAILY: return backup->day;
    case CX_RETENTION_WEEKLY: return (backup->day + 3) / 7; /* 1970 began on a Thursday */
    case CX_RETENTION_MONTHLY: return backup->month;
    case CX_RETENTION_YEARLY: return backup->month / 12;
    default: return (int64_t)at;
    }
}

static void keep_number(const cx_retention_backup *backups, const struct place *order, size_t count,
                        int64_t number, cx_retention_reason rule, cx_retention_reason *reasons)
{
    int64_t last = INT64_MIN;

    for (size_t i = 0; i < count && number > 0; i++) {
        size_t at = order[i].at;
        int64_t period = period_of(&backups[at], at, rule);

        if (period == last)
            continue;
        last = period;
        number--;
        if (reasons[at] == CX_RETENTION_OLD)
            reasons[at] = rule;
    }
}

static enum trust find_trust(const cx_retention_backup *backup)
{
    if (!backup->is_good)
        return backup->is_damaged ? TRUST_SIGNED : TRUST_NONE;
    return backup->arrived_ms >= backup->created_ms - EARLY_MS &&
                   backup->arrived_ms <= backup->created_ms + LATE_MS
               ? TRUST_CONFIRMED
               : TRUST_GOOD;
}

/* Where each backup lacks some file, a later one that lacks some has to do. */
static bool is_superseded(const cx_retention_backup *backup, int64_t newest_good_ms,
                          int64_t newest_whole_ms)
{
    return backup->is_interim &&
           backup->created_ms < (backup->lack != 0 ? newest_good_ms : newest_whole_ms);
}

/* Applies the rules as if there were only the backups with at least this trust. */
static void keep_numbers(const cx_retention_backup *backups, const bool *is_spare, size_t total,
                         enum trust least, const cx_retention_policy *policy,
                         cx_retention_reason *reasons)
{
    struct place *order = cx_alloc(total + 1, sizeof *order);
    size_t count = 0;

    for (size_t i = 0; i < total; i++)
        if (find_trust(&backups[i]) >= least && !is_spare[i])
            order[count++] = (struct place){backups[i].created_ms, i};
    qsort(order, count, sizeof *order, newest_first);
    keep_number(backups, order, count, policy->last, CX_RETENTION_LAST, reasons);
    keep_number(backups, order, count, policy->daily, CX_RETENTION_DAILY, reasons);
    keep_number(backups, order, count, policy->weekly, CX_RETENTION_WEEKLY, reasons);
    keep_number(backups, order, count, policy->monthly, CX_RETENTION_MONTHLY, reasons);
    keep_number(backups, order, count, policy->yearly, CX_RETENTION_YEARLY, reasons);
    cx_free(&order);
}

/* Keeps the good backups that a restore needs for what the newest one lacks. The limit is for a lack that keeps changing. */
static void keep_stand_ins(const cx_retention_backup *backups, size_t total,
                           cx_retention_reason *reasons)
{
    CX_AUTO(cx_free) struct place *order = cx_alloc(total + 1, sizeof *order);
    size_t count = 0, rows = 0;

    for (size_t i = 0; i < total; i++)
        if (backups[i].is_good)
            order[count++] = (struct place){backups[i].created_ms, i};
    qsort(order, count, sizeof *order, newest_first);
    for (size_t i = 1; i < count && backups[order[i - 1].at].lack != 0; i++) {
        const size_t at = order[i].at;

        if (backups[at].lack != backups[order[i - 1].at].lack &&
            (rows++ < ROWS_MAX || backups[at].lack == 0) && reasons[at] == CX_RETENTION_OLD)
            reasons[at] = CX_RETENTION_LAST_WHOLE;
    }
}

void cx_retention_plan(const cx_retention_backup *backups, size_t count,
                       const cx_retention_policy *policy, int64_t now_ms,
                       cx_retention_reason *reasons)
{
    int64_t newest_good_ms = INT64_MIN, newest_whole_ms = INT64_MIN;
    CX_AUTO(cx_free) bool *is_spare = cx_alloc(count + 1, sizeof *is_spare);

    for (size_t i = 0; i < count; i++) {
        if (backups[i].is_good && backups[i].created_ms > newest_good_ms)
            newest_good_ms = backups[i].created_ms;
        if (backups[i].is_good && creation_if_whole(&backups[i]) > newest_whole_ms)
            newest_whole_ms = backups[i].created_ms;
    }
    for (size_t i = 0; i < count; i++) {
        const cx_retention_backup *backup = &backups[i];
        int64_t keep_ms = backup->is_full ? policy->keep_full_ms : policy->keep_incremental_ms;
        int64_t since_ms =
            backup->created_ms > backup->arrived_ms ? backup->created_ms : backup->arrived_ms;

        is_spare[i] = is_superseded(backup, newest_good_ms, newest_whole_ms);
        if (is_spare[i] && policy->keep_interim_ms > 0 && policy->keep_interim_ms < keep_ms)
            keep_ms = policy->keep_interim_ms;
        if (!backup->is_good && !(backup->is_damaged && backup->created_ms < newest_good_ms))
            reasons[i] = CX_RETENTION_DOUBT;
        else if (backup->arrived_ms > now_ms + EARLY_MS)
            reasons[i] = CX_RETENTION_FUTURE;
        else if ((since_ms < now_ms ? now_ms - since_ms : 0) < keep_ms)
            reasons[i] = CX_RETENTION_YOUNG;
        else
            reasons[i] =
                cx_retention_is_last(backups, count, i) ? CX_RETENTION_LAST_FULL : CX_RETENTION_OLD;
    }
    for (enum trust least = TRUST_SIGNED; least <= TRUST_CONFIRMED; least++)
        keep_numbers(backups, is_spare, count, least, policy, reasons);
    keep_stand_ins(backups, count, reasons);
}
