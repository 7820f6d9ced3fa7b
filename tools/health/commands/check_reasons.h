/* The table of checks cuts long messages, and some end with the commands to run. These are printed whole below it. */
#pragma once

#include "cli/cli.h"

CX_MUST_CHECK bool health_print_reasons(cx_run *run, const json_t *checks, cx_err *err);
