/* The document of `cx-health alerts` for a terminal: what needs somebody first, whole messages, and under a host what
 * follows from it. Pure. */
#pragma once

#include "base/json.h"

/* Caller owns. */
char *health_alerts_text(const json_t *document);
