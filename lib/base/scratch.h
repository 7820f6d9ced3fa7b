/* Private temporary directories that do not pile up: making one removes those that killed runs of this user have left. */
#pragma once

#include "base/err.h"

typedef struct cx_scratch {
    char *path; /* NULL: there is none */
    int lock;
    bool stays; /* for cx_scratch_resume, as if this process had been killed */
} cx_scratch;

const char *cx_scratch_place(void); /* $TMPDIR, or /var/tmp */
/* Makes PLACE/PREFIXxxxxxx. place NULL: cx_scratch_place. */
CX_MUST_CHECK bool cx_scratch_open(const char *place, const char *prefix, cx_scratch *scratch,
                                   cx_err *err);
/* Takes over a directory PREFIXLABELxxxxxx that a run has left, or else makes one. */
CX_MUST_CHECK bool cx_scratch_resume(const char *prefix, const char *label, cx_scratch *scratch,
                                     cx_err *err);
/* Removes the directory, unless it stays. */
void cx_scratch_close(cx_scratch *scratch);
