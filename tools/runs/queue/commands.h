/* The commands for the queue of changes (rivals.h). libexec/lib/core/lock.bash calls them. */
#pragma once

#include "cli/cli.h"

extern const cx_command runs_queue_run, runs_queue_hold, runs_queue_clear;
