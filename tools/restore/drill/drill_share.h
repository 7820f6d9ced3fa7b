/* Which files of a backup a drill restores. The upkeep reads back all that is stored, so a drill only has to
 * show that the way from there to files works. */
#pragma once

#include "restore/job/job.h"

/* TOO_LARGE unless so many bytes fit with room to spare: a drill must not fill a disk that the node or a service needs. */
CX_MUST_CHECK bool drill_check_room(const char *scratch, double bytes, cx_err *err);
/* Leaves out of the job the dumps that don't fit, and all files but this week's share of up to bytes_max (0: no limit). Fails if
 * the node's own databases don't fit. */
CX_MUST_CHECK bool drill_choose_share(restore_job *job, const char *scratch, int64_t bytes_max,
                                      cx_err *err);
/* Compares the dumps that were left out with their SHA-256, without writing them. */
CX_MUST_CHECK bool drill_read_left_dumps(restore_job *job, cx_err *err);
json_t *drill_describe_share(const restore_share *share,
                             const cx_manifest *manifest); /* new reference */
