/* What a restore of several parts shows before it changes anything, and its one result. */
#pragma once

#include "part.h"

void restore_remark_times(const cx_run *run, const restore_part *parts, size_t count);
/* Returns a line for each compared part; caller owns. */
char *restore_describe_parts(const restore_part *parts, size_t count);
/* Returns the parts' results as one, as a new reference. */
json_t *restore_tell_parts(cx_run *run, restore_part *parts, size_t count);
