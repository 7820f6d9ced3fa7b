/* A second thread for a walk, whose time goes mostly into stat(2). It takes the names of a directory from the last one, while the
 * walk comes from the first. The walk never waits for it. */
#pragma once

#include <sys/stat.h>

#include "base/mem.h"

enum { CX_STAT_AHEAD_MAX = 256 }; /* names of one job */

typedef struct cx_stat_thread cx_stat_thread;
typedef struct cx_stat_job cx_stat_job;

/* Starts the thread when it is first needed. NULL when the names are too few to be worth it, or the thread is busy. */
cx_stat_job *cx_stat_ahead(cx_stat_thread **thread, int folder, char *const *names, size_t count);
/* What fstatat(2) has said of the name of this number, without following a link. NULL: the caller has to ask. The numbers
 * must grow; job may be NULL. */
const struct stat *cx_stat_take(cx_stat_job *job, size_t number);
void cx_stat_job_close(cx_stat_job **owner);
void cx_stat_thread_close(cx_stat_thread **owner);
