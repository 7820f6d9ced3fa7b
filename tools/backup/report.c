/* Tells the cluster of a backup, as a run. */
#include "backup.h"
#include "base/interrupt.h"
#include "base/time.h"
#include "runs/client.h"

static void report(const cx_run *run, const cx_config *config, int exit_status, const char *output)
{
    int64_t wall_ms = cx_wall_ms();
    CX_AUTO(cx_free) char *by = NULL;
    CX_AUTO(cx_json_free) json_t *record = NULL;

    if (run->dry_run || config->path[0] == '\0' || cx_interrupted())
        return;
    by = cx_runs_caller();
    record = cx_run_new("backup", "backup", config->node_id, by,
                        wall_ms - (cx_now_ms() - run->started_ms));
    cx_run_end(record, exit_status == 0 ? "ok" : "failed", exit_status, cx_bytes_of(output),
               wall_ms);
    cx_runs_report(config, record);
}

void backup_report(const cx_run *run, const cx_config *config, const json_t *results, bool is_ok)
{
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0}, failures = {0};
    const json_t *result;
    size_t at;

    /* The failures come last, since the last line is the summary of the run. */
    json_array_foreach (results, at, result) {
        const char *name = cx_json_text_or_empty(result, "name");
        const char *id = cx_json_text_or_empty(result, "id"), *failure = backup_failure_of(result);

        if (name[0] == '\0')
            name = "the node";
        if (id[0] != '\0')
            cx_buffer_addf(&lines, "%s: backup %s\n", name, id);
        if (failure != NULL)
            cx_buffer_addf(&failures, "%s: %s\n", name, failure);
        else if (json_array_size(json_object_get(result, "doubtful")) > 0)
            cx_buffer_addf(&failures, "%s: an older backup is damaged or can't be read\n", name);
    }
    cx_buffer_add_text(&lines, failures.size > 0 ? (const char *)failures.data : "");
    report(run, config, is_ok ? 0 : 1, lines.size > 0 ? (const char *)lines.data : "");
}

void backup_report_error(const cx_run *run, const cx_config *config, const cx_err *err)
{
    if (err->code != CX_BUSY && err->code != CX_USAGE)
        report(run, config, cx_code_status(err->code), err->message);
}
