/* What a restore tells when it has ended: its result, and the remarks beside it. */
#pragma once

#include "restore/choose/choose.h"

json_t *restore_make_result(const cx_run *run, const restore_job *job, json_t *left_out,
                            bool started); /* new reference */
void restore_remark_faults(const cx_run *run, const restore_job *job);
void restore_remark_result(const cx_run *run, const restore_job *job, const json_t *left_out);
/* For a failure to open the backup: if no backup has the path and the view tells why, that becomes the hint. Returns false. */
bool restore_explain_absence(restore_job *job, cx_err *err);
