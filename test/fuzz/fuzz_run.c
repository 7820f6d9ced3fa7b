/* Stored runs, as other nodes tell them: no answer replaces or hides a run that the own node has from its author. */
#include <string.h>

#include "runs/merge.h"
#include "runs/plan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const int64_t now_ms = INT64_C(1798372800000);
static const char own_text[] =
    "{\"id\":\"a\",\"name\":\"shop.job\",\"kind\":\"job\",\"service\":\"shop\",\"node_id\":\"one\","
    "\"author\":{\"kind\":\"node\",\"name\":\"one\"},\"status\":\"failed\",\"rev\":3,"
    "\"started_at\":\"2026-12-27T11:00:00Z\"}";

static void pull_runs(const json_t *answer, const json_t *own, const cx_runs_reader *reader)
{
    const json_t *told;
    size_t at;
    cx_err err;

    json_array_foreach (json_object_get(answer, "runs"), at, told) {
        if (!cx_run_check(told, now_ms, &err))
            continue;

        CX_AUTO(cx_json_free) json_t *run = cx_run_from_answer(told, answer, reader);
        CX_AUTO(cx_json_free) json_t *updated = NULL;
        CX_AUTO(cx_json_free) json_t *removal = cx_run_new_removal(told, "ada", now_ms);

        if (run != NULL && cx_run_update(own, run, &updated, &err) && updated != NULL)
            __builtin_trap();
        if (!cx_run_check(removal, now_ms, &err) && err.code != CX_TOO_LARGE)
            __builtin_trap();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const cx_runs_reader reader = {.node_id = "one", .now_ms = now_ms};
    CX_AUTO(cx_json_free) json_t *own = json_loads(own_text, 0, NULL);
    CX_AUTO(cx_json_free) json_t *answer = NULL, *answers = NULL, *runs = NULL;
    const json_t *run;
    bool has_own = false;
    size_t at;
    cx_err err;

    if (!cx_json_parse((cx_bytes){data, size}, size, "answer", &answer, &err) ||
        json_object_set_new(answer, "node_id", json_string("two")) != 0)
        return 0;
    pull_runs(answer, own, &reader);
    answers = json_pack("{s:{s:[O], s:{s:{s:[s]}}}, s:O}", "one", "runs", own, "job_hosts",
                        "listed", "shop", "one", "two", answer);
    runs = cx_runs_from_answers(answers, &reader);
    json_array_foreach (runs, at, run) {
        if (cx_run_order_ms(run) > now_ms + CX_RUN_AHEAD_MS)
            __builtin_trap();
        has_own |= strcmp(cx_json_text_or_empty(run, "id"), "a") == 0 &&
                   cx_run_has_status(run, "failed") && !cx_run_is_ignored(run);
    }
    if (!has_own)
        __builtin_trap();

    plan_job job = {.since_ms = now_ms - CX_RUN_AHEAD_MS, .attempts = 3};

    if (!cx_cron_parse("* * * * *", "UTC", &job.cron, &err))
        __builtin_trap();
    job = plan_after_ignored(job, runs, "shop.job", now_ms);
    plan_next(&job, plan_newest(runs, "shop.job", now_ms), now_ms);
    return 0;
}
