/* The parts of one restore in place: its databases and paths, or its service. */
#pragma once

#include "part.h"

typedef struct restore_parts {
    cx_run *run;
    const cx_config *config;
    restore_part *items; /* the databases come first */
    size_t count;
    cx_list texts, repos, components; /* what their options borrow */
} restore_parts;

/* Opens a part for all that the options name, from one run of the backups, and for what each named link led to. `chosen` (may be
 * NULL) has the `parts` of a record, whose backups are then taken again. */
CX_MUST_CHECK bool restore_parts_open(restore_parts *parts, const restore_options *option,
                                      const json_t *chosen, cx_err *err);
/* Opens the files of a record's parts again, as they were restored. What has been added since counts as for --exact. */
CX_MUST_CHECK bool restore_parts_reopen(restore_parts *parts, const restore_options *option,
                                        const json_t *record, cx_err *err);
void restore_parts_close(restore_parts *parts);
/* Sets what the record needs for that: source, parts, tops and backups. */
void restore_parts_note(restore_parts *parts, json_t *record);
/* Adds the fetched parts to a question of restore-users, which it makes if *scope is NULL and anybody may have to stop. If the
 * restore is plain, only SQLite databases count. */
void restore_parts_add_to_scope(restore_parts *parts, bool is_plain, json_t **scope);

/* ---- parts_result.c */

void restore_remark_times(const restore_parts *parts);
char *restore_describe_parts(const restore_parts *parts); /* for the question; caller owns */
json_t *restore_tell_parts(restore_parts *parts);         /* as restore_part_tell */
