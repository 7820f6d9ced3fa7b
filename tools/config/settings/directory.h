/* A team's directory of settings, usually a git checkout: policies/, services/, secrets/ and files/.
 *
 * Ignored: dot files, what editors and patch leave behind, and at the top README, LICENSE, Makefile and *.md. Anything else
 * that can't be part of a version is an error, so that a misspelt name does not drop a setting in silence. */
#pragma once

#include "version.h"

typedef struct settings_reading {
    bool skips_unknown; /* ignore all that is at the top beside the four directories */
    bool skips_secrets;
} settings_reading;

/* Follows no link below the directory. YAML and scripts (#!) lose a byte order mark and the CR of CRLF, and scripts are
 * executable, so that a checkout on Windows gives the same version. INVALID and TOO_LARGE name the file. */
CX_MUST_CHECK bool settings_directory_read(const char *directory, settings_reading reading,
                                           settings_files *files, cx_err *err);
/* Writes one file below the directory. Only this user can read a secret. */
CX_MUST_CHECK bool settings_directory_write(const char *directory, const settings_file *file,
                                            cx_err *err);
