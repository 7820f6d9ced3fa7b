/* The time in which a restore has the users of its data stopped. libexec/lib/restore-users finds, stops, starts and judges them.
 *
 * The note CX_RESTORE_NOTE says what is under way, so that the next restore can end what a killed one has begun:
 *
 *   version       1
 *   command       by which the same restore is known again
 *   id, at        its way back (way_back.h), and the time that it has chosen: the timers go on, and save what it is to undo
 *   has_begun     live data may have changed
 *   stopped       the users that are to be started; any restore that may stop users starts them
 *   quiet_until   failing checks raise no alert until then */
#pragma once

#include "services.h"

typedef struct restore_outage {
    const cx_run *run;
    const cx_config *config;
    int lock_fd;
    json_t *note;    /* NULL: a dry run, or this user or host keeps no notes */
    bool is_resumed; /* the note is that of the same command */
    bool is_asked;   /* a person is at the terminal */
    bool may_stop;
    json_t *users;   /* those to stop, and those that an earlier restore has left stopped */
    json_t *earlier; /* the note as it was found; NULL: there was none */
    bool keeps_note;
    json_t *locks; /* descriptors, which keep backups out */
    int64_t stopped_ms, duration_ms;
} restore_outage;

bool restore_can_ask(const cx_run *run); /* a person is at the terminal */
/* Locks and reads the note. BUSY: another such restore runs. */
CX_MUST_CHECK bool restore_outage_open(restore_outage *outage, const char *command, cx_err *err);
void restore_outage_close(restore_outage *outage);
CX_MUST_CHECK bool restore_outage_save(restore_outage *outage, cx_err *err);
/* Sets `users`. scope is the question of restore-users. */
CX_MUST_CHECK bool restore_outage_find(restore_outage *outage, const json_t *scope, cx_err *err);
/* Shows `plan` and the users on a terminal, and asks. BUSY: the answer is no. */
CX_MUST_CHECK bool restore_outage_confirm(const restore_outage *outage, const char *plan,
                                          cx_err *err);
/* Waits for the backups of these services, notes the users, and stops them. */
CX_MUST_CHECK bool restore_outage_begin(restore_outage *outage, const cx_list *services,
                                        cx_err *err);
/* After a failure. Starts the users if the data is as it was; else the hint says that they stay stopped. Returns false. */
bool restore_outage_fail(restore_outage *outage, bool has_changed, cx_err *err);
/* Starts the users. One that does not start is left to the verdict. */
CX_MUST_CHECK bool restore_outage_end(restore_outage *outage, cx_err *err);
/* Adds `stopped` and `verdict` to a result, and tells whether all works that must. `worked` (may be NULL) is of the backup. */
bool restore_outage_judge(restore_outage *outage, json_t *worked, bool demands_nothing,
                          json_t *document);
