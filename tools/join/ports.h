/* Tries ports: whether this host can listen on its own, and reach that of a seed. */
#pragma once

#include "config/config.h"

CX_MUST_CHECK bool ports_try_seed(const char *seed, cx_err *err);
/* Appends {"name","address","reason","free_port"} to unusable for each address of gossip and the API that can't be had.
 * Returns whether the node's own daemons have one, which counts as usable. */
bool ports_try_node(const cx_config *config, json_t *unusable);
