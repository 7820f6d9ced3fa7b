/* Private temporary directories that do not pile up: making one removes those that killed runs of this user have left. */
#pragma once

#include "base/err.h"

typedef struct cx_scratch {
    char *path; /* NULL: there is none */
    int lock;
} cx_scratch;

/* Makes PLACE/PREFIXxxxxxx. place NULL: $TMPDIR, or /var/tmp. */
CX_MUST_CHECK bool cx_scratch_open(const char *place, const char *prefix, cx_scratch *scratch,
                                   cx_err *err);
/* Removes the directory. */
void cx_scratch_close(cx_scratch *scratch);
