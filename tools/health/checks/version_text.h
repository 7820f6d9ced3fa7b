/* The versions of services, by the same rules as libexec/lib/change/version.bash. Pure: texts. */
#pragma once

#include "base/mem.h"

/* Tells whether the text is a version, and so is safe as a word of a command. */
bool version_is_valid(const char *text);
/* Also true for v1.4 and 1.4, and for a hash and its beginning. */
bool version_is_same(const char *a, const char *b);
/* Finds the only word of the first line, or the first that looks like a version. NULL: there is none. Caller owns. */
char *version_in_output(cx_bytes output);
