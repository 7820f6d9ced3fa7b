/* The one answer to "does this host have the cluster's CA", for all that root decides by it. config/ca_dir.h chooses the
 * directory; this checks what needs certificates and keys. */
#pragma once

#include "config/config.h"

/* NOT_FOUND if the host has no CA. PERMISSION if it has one that does not count; *unproven is then its directory, and
 * belongs to config. Else *unproven is NULL. */
CX_MUST_CHECK bool api_has_own_ca(const cx_config *config, const char **unproven, cx_err *err);
