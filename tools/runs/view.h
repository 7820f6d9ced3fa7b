/* How runs are printed: as JSON without the fields that only nodes need, or as short lines for people. */
#pragma once

#include "cli/cli.h"

/* These change the runs. */
CX_MUST_CHECK bool view_emit_run(cx_run *run, json_t *record, cx_err *err);
CX_MUST_CHECK bool view_emit_list(cx_run *run, json_t *document, cx_err *err);
