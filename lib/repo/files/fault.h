/* Files with which a backup or restore had trouble, each with its error, for the final report. */
#pragma once

#include "base/err.h"
#include "base/mem.h"

enum {
    CX_FAULTS_MAX = 100,                  /* faults that are kept; further ones are only counted */
    CX_FAULT_PATHS_MAX = 2 * 1024 * 1024, /* bytes */
};

typedef struct cx_fault {
    const char *component; /* borrowed; may be NULL */
    char *path;            /* as in the backup */
    cx_err error;
} cx_fault;

typedef struct cx_faults {
    cx_fault *items;
    size_t count, total; /* faults in `items`; all that were added */
    /* The paths of all that are of the component `files` or of none, each with its NUL. It is cut off if it has more than
     * CX_FAULT_PATHS_MAX bytes. A restore takes those of a backup's `missing` from an earlier backup. */
    cx_buffer paths;
    size_t path_count;
} cx_faults;

void cx_faults_add(cx_faults *faults, const char *component, const char *path, const cx_err *error);
/* The same for a fault that leaves no path out, such as a failed command, or a file that is saved and may be corrupt. */
void cx_faults_add_doubt(cx_faults *faults, const char *component, const char *name,
                         const cx_err *error);
/* Copies what another list has, with its total. */
void cx_faults_add_all(cx_faults *faults, const char *component, const cx_faults *added);
void cx_faults_free(cx_faults *faults);
