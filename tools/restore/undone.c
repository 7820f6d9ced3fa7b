/* What a restore undoes: messages that the queues accepted after the backup. */
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "restore.h"

enum { TIMEOUT_MS = 10 * 60 * 1000, OUTPUT_MAX = 1024 * 1024 };

static bool ask_node(const char *restored, const char *replaced, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-node");
    const char *const argv[] = {program, "keep-undone", "--json", "--", restored, replaced, NULL};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *error = NULL;

    if (!cx_proc_run(
            &(cx_proc_spec){.argv = argv, .timeout_ms = TIMEOUT_MS, .output_max = OUTPUT_MAX},
            &result, err))
        return false;
    if (result.status == 0)
        return cx_json_parse(cx_buffer_bytes(&result.output), OUTPUT_MAX, program, answer, err);
    if (result.timed_out ||
        !cx_json_parse(cx_buffer_bytes(&result.errors), OUTPUT_MAX, program, &error, err))
        return cx_fail(err, CX_UNAVAILABLE, "%s: exit status %d", program, result.status);
    cx_err_from_json(error, err);
    return false;
}

bool restore_keep_undone(restore_job *job, const restore_place *place, cx_err *err)
{
    const char *live = place->merged_into != NULL ? place->merged_into : place->path;
    /* cx-node does not inherit the descriptor of a stage that is held. */
    CX_AUTO(cx_free)
    char *stage = place->stage_fd < 0
                      ? cx_strdup(place->stage)
                      : cx_format("/proc/%d/fd/%d/.", (int)getpid(), place->stage_fd);
    CX_AUTO(cx_free) char *replaced = cx_path_join(live, "queues.db");
    CX_AUTO(cx_free) char *restored = cx_path_join(stage, "queues.db");
    cx_err why;

    if (!place->is_data || place->prefix[0] != '\0' || !place->is_used ||
        !cx_list_has(&job->components, "message_queues") || !cx_exists(restored))
        return true;
    if (!cx_exists(replaced))
        cx_fail(&why, CX_NOT_FOUND, "the old queues are missing");
    else if (ask_node(stage, live, &job->messages, &why))
        return true;
    else if (why.code == CX_INTERRUPTED)
        return *err = why, false;
    /* The old queues may be damaged, which may be the reason for the restore. Then it can't be
     * said which messages are missing. */
    job->messages =
        json_pack("{s:n, s:n, s:o}", "undone", "repeated", "reason", cx_json_text(why.message));
    return true;
}

void restore_tell_undone(const cx_run *run, const restore_job *job)
{
    json_int_t undone = cx_json_int_or_zero(job->messages, "undone");
    const char *reason = cx_json_text_or_empty(job->messages, "reason");

    if (reason[0] != '\0')
        cx_remark(run,
                  "messages that were accepted after the backup are lost, and their number is not "
                  "known: %s",
                  reason);
    else if (undone > 0)
        cx_remark(run,
                  "%lld messages were accepted after the backup: they are kept as failed; "
                  "`cx-queue messages retry --failed` queues them again",
                  (long long)undone);
}
