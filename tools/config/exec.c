/* exec: gives --quiet-on-success to any program. The scripts run themselves by it. */
#include <signal.h>
#include <unistd.h>

#include "commands.h"

static bool run_program(cx_run *run, const void *parsed, cx_err *err)
{
    (void)parsed;
    signal(SIGPIPE, SIG_DFL);
    execvp(run->args[0], (char *const *)(uintptr_t)run->args); /* args ends with NULL */
    return cx_fail_errno(err, "run %s", run->args[0]);
}

const cx_command config_exec = {
    .name = "exec",
    .arguments = "-- COMMAND…",
    .arguments_min = 1,
    .summary = "run a program of this host; with --quiet-on-success, it prints only when it fails",
    .run = run_program,
};
