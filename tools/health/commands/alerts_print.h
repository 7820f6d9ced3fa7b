/* The document of `cx-health alerts` for a terminal: what needs somebody first, whole messages, and under a host what
 * follows from it. Pure. */
#pragma once

#include "base/json.h"

/* Caller owns. wraps: at 80 columns; otherwise the caller breaks the lines. */
char *health_alerts_text(const json_t *document, bool wraps);
