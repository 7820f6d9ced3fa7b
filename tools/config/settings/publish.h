/* Publishing: makes files the next version of the settings, for `apply` and `rollback`.
 *
 * Under the lease `settings`, the newest version is read from a majority of the nodes that have opted in, and the next
 * one is written to a majority. Two majorities share a node, so no apply overlooks one that has succeeded.
 *
 * A cluster that has lost its majority starts an epoch instead: without the lease, the hosts that are there get a version
 * that outranks whatever the lost hosts may have. */
#pragma once

#include "survey.h"

typedef struct settings_change {
    const settings_files *files;
    const char *directory; /* that has these files, and gets the version as its base; may be NULL */
    const char
        *parent; /* number or id of the version that was changed; NULL: the survey's newest */
    const char *message; /* NULL: none */
    bool starts_epoch;
    json_t *recovery; /* NULL: that of the newest version */
} settings_change;

/* The survey is an owner's, and has asked once. Waits until every living host uses the version, and prints the command's
 * document; run->answer_no if a host failed. BUSY, with the difference as remarks, if the newest version is not the parent.
 * Files that equal the newest version make no new one, but hosts that lack it get it. */
CX_MUST_CHECK bool settings_publish(cx_run *run, settings_survey *survey,
                                    const settings_change *change, cx_err *err);
