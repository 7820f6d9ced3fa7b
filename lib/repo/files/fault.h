/* Files with which a backup or restore had trouble, each with its error, for the final report. */
#pragma once

#include "base/err.h"

enum { CX_FAULTS_MAX = 100 }; /* faults that are kept; further ones are only counted */

typedef struct cx_fault {
    const char *component; /* borrowed; may be NULL */
    char *path;            /* as in the backup's tar stream */
    cx_err error;
} cx_fault;

typedef struct cx_faults {
    cx_fault *items;
    size_t count, total; /* faults in `items`; all that were added */
} cx_faults;

void cx_faults_add(cx_faults *faults, const char *component, const char *path, const cx_err *error);
/* Copies what another list has, with its total. */
void cx_faults_add_all(cx_faults *faults, const char *component, const cx_faults *added);
void cx_faults_free(cx_faults *faults);
