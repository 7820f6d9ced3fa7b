/* Pause: what a backup does to a service while it reads the data (`before`, `stop`), and how that is undone (start, `after`).
 *
 * What must be undone is first written to a note, and the backup holds the note's lock. Whoever finds a note without a holder
 * undoes it: the guard `cx-backup resume`, which runs beside the backup and after a boot, or the next backup.
 *
 *   service, user, after   of the description, which may have changed by then
 *   units                  those that ran, and are to be started
 *   command                the mark of the last command; it must not go on beside the undoing
 *   limit_ms               by cx_boot_ms: from then on, the guard does not wait for the holder
 *   since, quiet_until     see cx_service_paused_since */
#pragma once

#include "backup/common/backup.h"
#include "mixed.h"
#include "repo/write/target.h"

enum { BACKUP_RETRY_MAX_MS = 23 * 3600 * 1000 }; /* after a failure; the next night has its try */

typedef struct backup_pause {
    const cx_run *run;
    const cx_config *config;
    const char *name;
    const json_t *service;   /* NULL: in the guard */
    cx_err *command_failure; /* as in backup_content; may be NULL */
    json_t *note;            /* NULL: nothing is to be undone */
    int lock_fd;             /* of the note; -1: not held */
    pid_t holder;            /* of the service's lock in the cluster; 0: none */
    int holder_fd;
    cx_err refusal; /* why the units must not be stopped; code 0: they may be */
    bool has_restarted;
    cx_targets *targets; /* whose marks are renewed while a command runs; may be NULL */
    backup_mixed *mixed; /* NULL: in the guard */
    cx_faults faults;    /* of the undoing, which leave the backup itself whole */
} backup_pause;

/* ---- pause.c */

/* Waits for the service's lock if it is to be stopped, and sets the hooks of the spec. BUSY: the wait is over. */
CX_MUST_CHECK bool backup_pause_open(backup_pause *pause, const backup_job *job,
                                     cx_create_spec *spec, cx_err *err);
void backup_pause_close(backup_pause *pause);
/* Takes the note's lock, and reads the note anew, also if that fails. */
CX_MUST_CHECK bool backup_pause_lock_note(backup_pause *pause, int64_t wait_ms, cx_err *err);
/* Starts the note's units, runs its `after`, and removes it. What has failed stays in it. */
CX_MUST_CHECK bool backup_pause_undo(backup_pause *pause, cx_err *err);

/* ---- pause_lock.c */

/* Takes the lock that a rolling change of the service takes, unless this process is a part of one, or has no cluster. */
CX_MUST_CHECK bool backup_pause_lock_service(backup_pause *pause, int64_t wait_ms, cx_err *err);
/* Releases it once a copy that was stopped is ready, or has had its `ready_within`. */
void backup_pause_unlock_service(backup_pause *pause);

/* ---- pause_units.c */

/* Appends those of the units that run, and all that systemd would stop with them. */
CX_MUST_CHECK bool backup_list_running_units(const json_t *units, json_t *running, cx_err *err);

/* ---- resume.c */

extern const cx_command backup_resume;
CX_MUST_CHECK bool backup_start_guard(const cx_config *config, const char *service, cx_err *err);
