/* Stale: whether a directory lacks changes that the cluster has, so that its apply would undo them.
 *
 * The base of a directory is the version that was last pulled into it or applied from it. That is noted in an extended
 * attribute of the directory, so git never carries it to a clone, where it would be wrong. Without such a note the base is the last
 * version that came from a directory, or one of the edits after it that is more like this directory. */
#pragma once

#include "survey.h"

/* Notes the directory's base. Where that is not possible, as on some file systems, nothing happens. */
void settings_note_base(const settings_survey *survey, const char *directory, const char *id,
                        int64_t number);
/* EXISTS, naming the versions and files, if `files` of the directory would undo a change that came after its base. The
 * survey is an owner's, with history. */
CX_MUST_CHECK bool settings_check_not_stale(settings_survey *survey, const char *directory,
                                            const settings_files *files, cx_err *err);
