/* The option --at of the commands that read backups. */
#pragma once

#include "cli/cli.h"
#include "repo/repo.h"

/* Reads the time up to which backups count. One in the future gets a remark. But on a terminal, a time of day that has not come
 * yet is refused (USAGE): its writer means last night, or another zone, and would get the newest backup. */
CX_MUST_CHECK bool cx_at_parse(const cx_run *run, const char *text, int64_t *limit_ms, cx_err *err);
/* Says so if the limit is a full minute, and leaves out a backup from later in that minute: 12:00 means 12:00:00. */
void cx_at_remark_minute(const cx_run *run, int64_t limit_ms, const cx_stored_backups *stored);
