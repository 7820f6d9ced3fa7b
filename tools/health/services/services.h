/* Checks of services: the commands. */
#pragma once

#include "cli/cli.h"

extern const cx_command health_beat, health_run_checks;

/* Whether no description has an error, and every check in the document of run-checks is ok. */
bool service_all_ok(const json_t *document);
