/* Prints documents that name roles. */
#pragma once

#include "cli/cli.h"

/* As cx_emit. Programs know an owner as "role":"admin" with "owner":true; people read the role `owner`. */
CX_MUST_CHECK bool ca_emit_with_roles(cx_run *run, const json_t *document, cx_err *err);
