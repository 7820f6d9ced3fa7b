#include "task_results.h"

#include "api/gather.h"

/* The asked name counts, not one in the answer: a node must not speak for another. */
static void add_tasks(const char *node_id, const json_t *answer, json_t *tasks)
{
    json_t *task, *finding;
    size_t i, j;

    json_array_foreach (json_object_get(answer, "tasks"), i, task) {
        json_t *item = json_pack("{s:o}", "node_id", cx_json_text(node_id));

        json_object_update_missing(item, task);
        json_array_foreach (json_object_get(item, "findings"), j, finding) {
            json_object_set_new(finding, "node_id", cx_json_text(node_id));
            json_object_set_new(finding, "task", cx_json_text(cx_json_text_or_empty(task, "task")));
        }
        json_array_append_new(tasks, item);
    }
}

bool health_ask_tasks(cx_api *api, const cx_api_nodes *nodes, int64_t timeout_ms, json_t **document,
                      cx_err *err)
{
    CX_AUTO(cx_gathered_free)
    cx_gathered gathered = {.answers = cx_alloc(nodes->count + 1, sizeof(json_t *)),
                            .errors = cx_alloc(nodes->count + 1, sizeof(cx_err)),
                            .count = nodes->count};
    CX_AUTO(cx_json_free) json_t *tasks = json_array();

    if (nodes->count > 0 && !cx_api_call_all(api, nodes, "GET", "/api/v1/tasks", NULL, timeout_ms,
                                             gathered.answers, gathered.errors, err))
        return false;
    for (size_t i = 0; i < nodes->count; i++) {
        add_tasks(cx_api_node_name(&nodes->items[i]), gathered.answers[i], tasks);
        gathered.failed += gathered.answers[i] == NULL;
        /* A node of 0.7.0 lacks the route. */
        if (gathered.answers[i] == NULL && gathered.errors[i].code == CX_NOT_FOUND)
            cx_fail(&gathered.errors[i], CX_NOT_FOUND,
                    "this node has an earlier release: `sudo caxton status` on its host shows the "
                    "warnings of its tasks");
    }
    *document =
        json_pack("{s:O, s:I}", "tasks", tasks, "count", (json_int_t)json_array_size(tasks));
    cx_gathered_report(&gathered, nodes, *document);
    return true;
}

static void add_warnings(const json_t *task, json_t *by_task)
{
    const char *name = cx_json_text_or_empty(task, "task");
    json_t *finding;
    size_t at;

    if (json_object_get(by_task, name) == NULL)
        json_object_set_new(by_task, name, json_array());
    json_array_foreach (json_object_get(task, "findings"), at, finding) {
        if (!cx_json_has_text(finding, "severity", "warning"))
            continue;
        json_object_set_new(finding, "report", cx_json_text(cx_json_text_or_empty(task, "report")));
        json_array_append(json_object_get(by_task, name), finding);
    }
}

bool health_ask_task_warnings(cx_api *api, const health_answers *answers, int64_t timeout_ms,
                              json_t **warnings, cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes answering = health_list_answering(answers);
    CX_AUTO(cx_json_free) json_t *document = NULL, *by_task = json_object();
    const char *name;
    json_t *item;
    size_t at;

    if (!health_ask_tasks(api, &answering, timeout_ms, &document, err))
        return false;
    json_array_foreach (json_object_get(document, "tasks"), at, item)
        add_warnings(item, by_task);
    *warnings = json_array();
    json_object_foreach (by_task, name, item)
        json_array_extend(*warnings, item);
    return true;
}
