/* The descendants of a process, from /proc. For ending all that a command has started. */
#pragma once

#include <sys/types.h>

#include "base/mem.h"

/* Signals every descendant of `pid`, but not `except` and its descendants. A process that is
 * forked meanwhile may be missed: to end all, repeat until cx_family_has_children() is false. */
void cx_family_signal(pid_t pid, pid_t except, int signal_number);
bool cx_family_has_children(pid_t pid, pid_t except);
/* If all descendants have left this process's session, as daemons do: their names, with commas. Else, or without any, NULL.
 * Caller owns. */
char *cx_family_name_daemons(pid_t except);
bool cx_family_is_ancestor(pid_t pid); /* of this process */
