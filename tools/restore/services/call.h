/* Runs the commands of a restore: loaders, systemctl, and those of a service file. */
#pragma once

#include "base/proc.h"
#include "restore/job/job.h"

typedef struct restore_call {
    cx_list argv, env;
    cx_proc_spec spec;    /* without those two. Unless it has `take`, stdout goes to `output` */
    cx_progress progress; /* if it was started, it follows the input */
    cx_buffer output;     /* ends with a line end */
    bool omits_status;    /* in the error: its own words say all */
    int status;           /* 0 also if it has not run to its end */
} restore_call;

void restore_call_free(restore_call *call);
/* Shows the command's notes. UNAVAILABLE: its status is not 0, and err has its last words. */
CX_MUST_CHECK bool restore_call_run(const cx_run *run, restore_call *call, cx_err *err);
/* Runs `command` by the shell, or without one the `words`. A repair runs although this process was interrupted. */
CX_MUST_CHECK bool restore_call_words(const cx_run *run, const char *command,
                                      const char *const *words, bool is_repair, int64_t timeout_ms,
                                      cx_err *err);
/* Gives a question to a command of a script in libexec, and shows its notes. answer (may be NULL) gets a new reference. */
CX_MUST_CHECK bool restore_call_script(const cx_run *run, const cx_config *config, const char *name,
                                       const char *command, const json_t *question, json_t **answer,
                                       cx_err *err);
