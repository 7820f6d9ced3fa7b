/* messages stats: counters of messages: accepted, processed, failed, lost. */
#include "queue.h"

static json_t *view(const cx_run *run, const void *options, const cx_api_scope *scope,
                    const cx_gathered *gathered)
{
    static const char *const keys[] = {"queued",
                                       "in_flight",
                                       "done",
                                       "failed",
                                       "delayed",
                                       "cancelled",
                                       "accepted_total",
                                       "processed_total",
                                       "failed_total",
                                       "duplicates_total",
                                       "forwarded_total",
                                       "retried_total",
                                       "lost"};
    json_t *document = json_object();
    json_t *nodes = json_array();

    (void)run;
    (void)options;
    for (size_t i = 0; i < CX_COUNT(keys); i++)
        json_object_set_new(document, keys[i],
                            json_integer(cx_gathered_sum(gathered, NULL, keys[i])));
    json_object_set_new(document, "nodes", nodes);
    for (size_t i = 0; i < gathered->count; i++) {
        if (gathered->answers[i] == NULL)
            continue;
        if (json_object_get(gathered->answers[i], "node_id") == NULL)
            json_object_set_new(gathered->answers[i], "node_id",
                                cx_json_text(scope->nodes.items[i].node_id));
        json_array_append(nodes, gathered->answers[i]);
    }
    return document;
}

static bool show_stats(cx_run *run, const void *target, cx_err *err)
{
    return cx_ask_all(run, target, "/api/v1/messages/stats", view, NULL, err);
}

const cx_command queue_messages_stats = {
    .name = "messages stats",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "counters of messages: accepted, processed, failed, lost",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .run = show_stats,
};
