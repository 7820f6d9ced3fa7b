/* Restores one component into a scratch directory, for the steps that only read it. */
#include "base/io.h"
#include "choose.h"

bool restore_extract(const cx_config *config, restore_backup *backup, const char *component,
                     cx_scratch *scratch, cx_progress progress, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list components = {0};
    CX_AUTO(cx_free) char *folder = NULL;
    CX_AUTO(restore_job_close)
    restore_job job = {.config = config, .backup = backup, .lock_fd = -1, .node_lock_fd = -1};
    bool is_filled;

    job.target = folder = cx_path_join(scratch->path, component);
    cx_list_add(&components, component);
    if (!restore_lay_out(&job, &components, err) || !restore_lock(&job, err) ||
        !restore_find_present(&job, err) || !restore_make_stages(&job, err))
        return false;
    job.progress = progress;
    is_filled = restore_fill_stages(&job, err);
    cx_progress_erase(&job.progress);
    if (is_filled)
        return restore_swap(&job, err);
    restore_keep_stages(&job, err);
    scratch->stays = job.resume.keeps_stages;
    return false;
}
