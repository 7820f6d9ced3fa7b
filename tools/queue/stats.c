/* stats: what waits in each agent's queue, and since when. */
#include "queue.h"

static json_t *view(const cx_run *run, const void *options, const cx_api_scope *scope,
                    const cx_gathered *gathered)
{
    (void)run;
    (void)options;
    return json_pack("{s:o, s:{s:I, s:I, s:I, s:I}}", "queues",
                     cx_gathered_list(gathered, &scope->nodes, "queues"), "total", "queued",
                     cx_gathered_sum(gathered, "total", "queued"), "in_flight",
                     cx_gathered_sum(gathered, "total", "in_flight"), "delayed",
                     cx_gathered_sum(gathered, "total", "delayed"), "failed",
                     cx_gathered_sum(gathered, "total", "failed"));
}

static bool show_stats(cx_run *run, const void *target, cx_err *err)
{
    return cx_ask_all(run, target, "/api/v1/queues", view, NULL, err);
}

const cx_command queue_stats = {
    .name = "stats",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "what waits in each agent's queue, and since when",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .run = show_stats,
};
