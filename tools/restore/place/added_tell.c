/* Tells of the files that a backup lacks: before the restore, beside its result, and in it. */
#include "base/io.h"
#include "cli/terminal.h"
#include "place.h"

enum { NAMED_MAX = 1000 };

static bool moves_added(const restore_job *job)
{
    return job->added.is_exact || restore_moves_newer_files(job);
}

char *restore_describe_added(const restore_job *job)
{
    const restore_amount amount = restore_count_added(job, NULL, 0);
    CX_AUTO(cx_free) char *size = cx_size_for_people((double)amount.bytes);

    return amount.count == 0 ? NULL
                             : cx_format("%zu file%s (%s) that the backup lacks", amount.count,
                                         amount.count == 1 ? "" : "s", size);
}

void restore_announce_added(const cx_run *run, const restore_job *job)
{
    CX_AUTO(cx_free) char *files = restore_describe_added(job);

    if (job->added.is_exact && !job->is_again && files != NULL &&
        (!job->is_asked || job->discards_old))
        cx_remark(run, "--exact moves %s into the kept copy, which %s", files,
                  job->discards_old ? "--discard-old then removes for good" : "is in no backup");
}

static void remark_spared(const cx_run *run, const restore_added *added)
{
    for (size_t i = 0; i < added->spared_count && i < RESTORE_REMARKS_MAX; i++)
        cx_remark(run, "%s is not in the backup, and stays: %s",
                  cx_json_text_or_empty(json_array_get(added->spared, i), "path"),
                  cx_json_text_or_empty(json_array_get(added->spared, i), "reason"));
    if (added->spared_count > RESTORE_REMARKS_MAX)
        cx_remark(run, "%zu more stay: see `spared` in the result (--json)",
                  added->spared_count - RESTORE_REMARKS_MAX);
}

void restore_remark_added(const cx_run *run, const restore_job *job)
{
    CX_AUTO(cx_list_free) cx_list first = {0};
    CX_AUTO(cx_free) char *files = restore_describe_added(job);
    const size_t count = restore_count_added(job, &first, RESTORE_REMARKS_MAX).count;
    const char *verb = !moves_added(job) ? "added since" : run->dry_run ? "would move" : "moved";

    for (size_t i = 0; i < first.count; i++)
        cx_remark(run, "%s: %s", verb, first.items[i]);
    if (count > first.count)
        cx_remark(run, "%s: %zu more; see `added` in the result (--json)", verb,
                  count - first.count);
    if (count > 0 && !moves_added(job))
        cx_remark(run, "%s stay%s; --exact moves such files into the kept copy", files,
                  count == 1 ? "s" : "");
    remark_spared(run, &job->added);
}

void restore_tell_added(const restore_job *job, json_t *document)
{
    CX_AUTO(cx_list_free) cx_list first = {0};
    const restore_amount amount = restore_count_added(job, &first, NAMED_MAX);

    if (job->added.sizes != NULL)
        json_object_update_new(
            document,
            json_pack("{s:o, s:I, s:I, s:b, s:O, s:I}", "added", cx_json_texts(&first),
                      "added_count", (json_int_t)amount.count, "added_bytes",
                      (json_int_t)amount.bytes, "moves_added", moves_added(job), "spared",
                      job->added.spared, "spared_count", (json_int_t)job->added.spared_count));
}
