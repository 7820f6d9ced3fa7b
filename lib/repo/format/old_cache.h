/* Reads the cache that 0.2.0 or older has left on a host. It says which files there were and on which disk, so the first backup
 * after an upgrade notices what is gone. */
#pragma once

#include "base/io.h"

/* Writes it as a cache of today in which no content is known. MALFORMED when it is damaged. */
CX_MUST_CHECK bool cx_old_cache_convert(const char *old_path, const char *path, cx_err *err);
