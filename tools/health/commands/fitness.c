#include "fitness.h"

#include <string.h>

#include "policy/checks.h"

static bool has_flag(const json_t *check, const char *flag)
{
    return json_is_true(json_object_get(check, flag));
}

static bool is_ignored(const health_fitness_facts *facts, const char *name, const char *node_id)
{
    CX_AUTO(cx_free) char *id = cx_format("%s/%s", name, node_id);

    return cx_list_has(facts->ignored, name) || cx_list_has(facts->ignored, id);
}

static void add_problem(const char *name, const char *node_id, const char *status,
                        const char *message, json_t *problems)
{
    json_array_append_new(problems,
                          json_pack("{s:o, s:o, s:o, s:o}", "check", cx_json_text(name), "node_id",
                                    cx_json_text(node_id[0] != '\0' ? node_id : NULL), "status",
                                    cx_json_text(status), "message", cx_json_text(message)));
}

/* ---- checks */

/* A warning holds work up only if it is about the whole cluster, or would be critical if it paged. */
static bool holds_up(const json_t *check)
{
    if (has_flag(check, "advisory") || has_flag(check, "host") || has_flag(check, "upkeep") ||
        cx_json_has_text(check, "status", "ok"))
        return false;
    return !cx_json_has_text(check, "status", "warning") || has_flag(check, "blocking") ||
           cx_json_has_text(check, "scope", "cluster");
}

static void judge_checks(const health_fitness_facts *facts, json_t *problems, json_t *busy)
{
    const json_t *check;
    size_t at;

    json_array_foreach (facts->checks, at, check) {
        const char *name = cx_json_text_or_empty(check, "name");
        const char *node_id = cx_json_text_or_empty(check, "node_id");

        if (!holds_up(check) || is_ignored(facts, name, node_id))
            continue;
        if (has_flag(check, "load"))
            json_array_append_new(busy, json_sprintf("%s/%s", name, node_id));
        else
            add_problem(name, node_id,
                        has_flag(check, "blocking") ? "critical"
                                                    : cx_json_text_or_empty(check, "status"),
                        cx_json_text_or_empty(check, "message"), problems);
    }
}

/* ---- nodes and instances */

static void require_active(const health_fitness_facts *facts, const char *name, const char *node_id,
                           const json_t *node_or_instance, json_t *problems)
{
    const char *state = json_string_value(json_object_get(node_or_instance, "state"));
    CX_AUTO(cx_free) char *message = cx_format("is %s", state ?: "in an unknown state");

    if (!json_is_object(node_or_instance))
        add_problem(name, node_id, "critical", "does not answer", problems);
    else if (!cx_json_has_text(node_or_instance, "state", "active") &&
             !is_ignored(facts, cx_check_name(CX_CHECK_DRAINED), node_id))
        add_problem(name, node_id, "critical", message, problems);
}

/* Says why a result that raises no alert is no proof that the instance works. NULL: it is one, or it holds work up anyway. */
static const char *find_doubt(const json_t *result, int64_t since_ms)
{
    if (has_flag(result, "starting"))
        return "is starting";
    if (has_flag(result, "in_doubt"))
        return "has just failed";
    if (cx_json_has_text(result, "status", "ok") && json_object_get(result, "checked_at") != NULL &&
        cx_json_time_or_zero(result, "checked_at") < since_ms)
        return "has not been checked again";
    return NULL;
}

static void judge_instance(const health_fitness_facts *facts, const char *node_id,
                           const json_t *instance, json_t *problems)
{
    const char *service = cx_json_text_or_empty(instance, "service");
    const json_t *result;
    size_t at;

    if ((facts->service != NULL && strcmp(service, facts->service) != 0) ||
        json_object_get(instance, "error") != NULL) /* its check is unknown */
        return;
    if (cx_list_has(facts->in_service, node_id))
        require_active(facts, service, node_id, instance, problems);
    if (has_flag(instance, "waiting"))
        add_problem(service, node_id, "unknown", "has a check that has not run yet", problems);
    json_array_foreach (json_object_get(instance, "checks"), at, result) {
        CX_AUTO(cx_free)
        char *name = cx_format("%s.%s", service, cx_json_text_or_empty(result, "name"));
        const char *doubt = find_doubt(result, cx_json_time_or_zero(facts->since, node_id));

        if (doubt != NULL && !is_ignored(facts, name, node_id))
            add_problem(name, node_id, "unknown", doubt, problems);
    }
}

static void judge_instances(const health_fitness_facts *facts, json_t *problems)
{
    const char *node_id;
    json_t *node, *instance;
    size_t at;

    json_object_foreach (facts->nodes, node_id, node)
        json_array_foreach (json_object_get(json_object_get(node, "services"), "services"), at,
                            instance)
            judge_instance(facts, node_id, instance, problems);
}

json_t *health_judge_fitness(const health_fitness_facts *facts)
{
    json_t *problems = json_array(), *busy = json_array();

    judge_checks(facts, problems, busy);
    if (facts->is_about_services)
        judge_instances(facts, problems);
    for (size_t i = 0; !facts->is_about_services && i < facts->in_service->count; i++)
        require_active(facts, "node", facts->in_service->items[i],
                       json_object_get(facts->nodes, facts->in_service->items[i]), problems);
    return json_pack("{s:b, s:o, s:o}", "fit", json_array_size(problems) == 0, "problems", problems,
                     "busy", busy);
}
