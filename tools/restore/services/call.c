#include "call.h"

#include <string.h>

#include "base/time.h"
#include "config/share.h"
#include "restore/host/host.h"

enum { OUTPUT_MAX = 4 * 1024 * 1024 };

void restore_call_free(restore_call *call)
{
    cx_list_free(&call->argv);
    cx_list_free(&call->env);
    cx_buffer_free(&call->output);
}

static bool take_output(void *arg, cx_bytes piece, cx_err *err)
{
    restore_call *call = arg;

    if (call->progress.what != NULL)
        cx_progress_follow(&call->progress, call->spec.input_fd, cx_now_ms());
    if (call->spec.take != NULL)
        return call->spec.take(call->spec.arg, piece, err);
    if (call->output.size < OUTPUT_MAX)
        cx_buffer_add(&call->output, piece.data, piece.size);
    return true;
}

bool restore_call_run(const cx_run *run, restore_call *call, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    cx_proc_spec spec = call->spec;

    spec.argv = spec.argv ?: (const char *const *)call->argv.items;
    spec.env = (const char *const *)call->env.items;
    spec.output_max = OUTPUT_MAX;
    spec.take = take_output;
    spec.arg = call;

    const bool has_run = cx_proc_run(&spec, &result, err);

    cx_progress_erase(&call->progress);
    cx_buffer_add_text(&call->output, "\n");
    if (!has_run)
        return false;
    restore_remark_notes(run, &result.errors);
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "timed out after %lld s",
                       (long long)spec.timeout_ms / 1000);
    if ((call->status = result.status) == 0)
        return true;
    cx_fail(err, CX_UNAVAILABLE, "%s",
            restore_last_words(result.errors.size > 0 || call->output.size == 1 ? &result.errors
                                                                                : &call->output));
    return !call->omits_status && cx_wrap(err, "exit status %d", result.status);
}

bool restore_call_words(const cx_run *run, const char *command, const char *const *words,
                        bool is_repair, int64_t timeout_ms, cx_err *err)
{
    const char *const shell[] = {"/bin/sh", "-c", command, NULL};
    CX_AUTO(restore_call_free)
    restore_call call = {.spec = {.argv = command != NULL ? shell : words,
                                  .timeout_ms = timeout_ms,
                                  .is_repair = is_repair}};

    return restore_call_run(run, &call, err);
}

bool restore_call_script(const cx_run *run, const cx_config *config, const char *name,
                         const char *command, const json_t *question, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_free) char *input = cx_json_line(question);
    CX_AUTO(restore_call_free)
    restore_call call = {
        .spec = {.input = cx_bytes_of(input), .is_repair = strcmp(command, "start") == 0},
        .omits_status = true};

    cx_list_take(&call.argv, cx_script_path(name));
    cx_list_add(&call.argv, command);
    cx_list_take(&call.env, cx_format("CX_CONFIG=%s", config->path));
    return restore_call_run(run, &call, err) &&
           (answer == NULL ||
            cx_json_parse(cx_buffer_bytes(&call.output), OUTPUT_MAX, name, answer, err));
}
