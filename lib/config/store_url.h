/* The URL of a shared store, as far as it can be checked without libpq: cx-node checks the rest. */
#pragma once

#include "base/err.h"

/* INVALID: it is no URL of PostgreSQL, or has a password. The error does not repeat the text. */
CX_MUST_CHECK bool cx_store_url_check(const char *url, cx_err *err);
