/* Parses what another user has written with that user's rights alone.
 *
 * A flaw in a parser such as SQLite must give that user neither root's rights nor the keys in root's memory. So the work is
 * done by a new process of one of our programs, which gives up root and the terminal for good before it reads anything, and
 * ends with its caller. For another user than the caller, it gets nothing of the environment but PATH. */
#pragma once

#include "base/json.h"
#include "base/user.h"

/* path: of the file; it begins at a descriptor. Files that the job makes belong into the working directory. */
typedef bool cx_confined_work(const char *path, json_t **result, cx_err *err);

typedef struct cx_confined_job {
    const char *name;
    cx_confined_work *work;
    const char *program; /* whose main serves it */
} cx_confined_job;

/* The file is `name` in the directory `folder`, which is the job's stdin. work_dir (NULL: /) becomes the job's working directory. The result
 * (may be NULL) and the error are as little to be trusted as the file. */
CX_MUST_CHECK bool cx_confined_run(const cx_confined_job *job, const cx_user *user, int folder,
                                   const char *name, const char *work_dir, json_t **result,
                                   cx_err *err);
/* For main: if cx_confined_run has started this process, does one of the jobs and exits. NULL ends the list. */
void cx_confined_serve(const cx_confined_job *const *jobs, int argc, char **argv);

/* The same for a whole command, such as cx-node with `args` (NULL-terminated): fills argv and env for base/proc.h. */
void cx_confined_command(const char *program, const char *const *args, const cx_user *user,
                         cx_list *argv, cx_list *env);
/* For the main of such a program: confines this process if it was started so, or exits. Returns the number of its own words. */
int cx_confined_enter(int argc, char **argv);
