/* The time in which a restore changes live data. Its users are stopped, which libexec/lib/restore-users finds, stops, starts and
 * judges. They can't start for as long as the file `hold` exists. The note of service/restores.h says what is under way, so that a
 * later restore can end what a killed one has begun. */
#pragma once

#include "services.h"

typedef struct restore_outage {
    const cx_run *run;
    restore_way_back way_back;
    bool may_stop;
    bool is_final;    /* no take-back is offered: a dump has a `load` of the team's own */
    bool has_consent; /* to a restore that can't be taken back */
    bool is_asked;    /* a person is at the terminal, and has not given --yes */
    json_t *note;     /* without `paths` it is not written: one rename mixes nothing */
    json_t *earlier;  /* the notes of the cut restores that this one ends */
    bool is_resumed;  /* one of them has the same command */
    json_t *users;    /* those to stop, and those that the earlier restores have left stopped */
    json_t *idle;     /* those that are only kept from starting */
    char *hold;
    cx_err no_notes; /* why none are kept */
    int lock_fd;     /* one switch at a time */
    json_t *locks;   /* descriptors, which keep backups out */
    int64_t stopped_ms, duration_ms;
} restore_outage;

/* Whether the new restore replaces all that this unfinished one has mixed. */
typedef bool restore_covers(const json_t *note, const void *arg);

/* Claims the id of a take-back, or of the cut restore that this one ends, or a new one. `id` and `covers` may be NULL. */
CX_MUST_CHECK bool restore_outage_open(restore_outage *outage, const char *id, const char *command,
                                       restore_covers *covers, const void *arg, cx_err *err);
void restore_outage_close(restore_outage *outage);
/* Waits for another restore's switch, and sets `users`. scope is the question of restore-users; NULL: nobody is looked for. */
CX_MUST_CHECK bool restore_outage_find(restore_outage *outage, const json_t *scope, cx_err *err);
/* USAGE: nobody has agreed to a restore that can't be taken back, for this reason. */
CX_MUST_CHECK bool restore_outage_allow(const restore_outage *outage, const char *reason,
                                        cx_err *err);
/* Shows `plan` and the users on a terminal, and asks. BUSY: the answer is no. */
CX_MUST_CHECK bool restore_outage_confirm(const restore_outage *outage, const char *plan,
                                          cx_err *err);
/* Waits for the backups of these services, notes the users, and stops them. */
CX_MUST_CHECK bool restore_outage_begin(restore_outage *outage, const json_t *services,
                                        cx_err *err);
/* After a failure. Starts the users if the data is as it was. Else they stay stopped, and remarks give the ways on. Returns false. */
bool restore_outage_fail(restore_outage *outage, bool has_changed, cx_err *err);
/* Starts the users, and removes the note. One that does not start is left to the verdict. */
CX_MUST_CHECK bool restore_outage_end(restore_outage *outage, cx_err *err);
/* Adds `stopped` and `verdict` to a result, and tells whether all works that must. `worked` (may be NULL) is of the backup. */
bool restore_outage_judge(restore_outage *outage, json_t *worked, bool demands_nothing,
                          json_t *document);
