/* The commands of cx-restore. */
#pragma once

#include "cli/cli.h"

extern const cx_command restore_plan, restore_run, restore_verify, restore_old, restore_measure,
    restore_split;
