/* deploy: start agents from their specs, or change them. */
#include "agents.h"
#include "base/text.h"

enum { SPEC_MAX = 1024 * 1024 };

struct deploy_options {
    cx_target target;
    const char *wait;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct deploy_options, target),
    {"wait", CX_TEXT(struct deploy_options, wait), "DUR", NULL,
     "wait this long until they run; default: 10s after their messages in flight are over"},
    {0},
};

/* A file holds one spec or an array of them. Every spec is read before the first is deployed. */
static bool read_specs(const cx_run *run, json_t **specs, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *all = json_array();

    for (size_t i = 0; i < run->arg_count; i++) {
        CX_AUTO(cx_json_free) json_t *document = NULL;
        size_t at;
        json_t *spec;

        if (!cx_json_read_file(run->args[i], SPEC_MAX, &document, err))
            return false;
        if (json_is_array(document))
            json_array_extend(all, document);
        else
            json_array_append(all, document);
        json_array_foreach (all, at, spec) {
            const char *id = NULL;

            if (!cx_json_need_text(spec, "spec", "id", &id, err) || !cx_check_id("id", id, err))
                return cx_wrap(err, "%s", run->args[i]);
        }
    }
    *specs = CX_TAKE(all);
    return true;
}

/* Specs that are deployed at the same time. */
struct group {
    const json_t *specs[CX_API_DEPLOYS_MAX];
    size_t count;
};

/* The next specs from `first` on. A second spec of the same agent waits for the next group: the later one counts. */
static struct group next_group(const json_t *specs, size_t first)
{
    struct group group = {0};

    while (group.count < CX_API_DEPLOYS_MAX && first + group.count < json_array_size(specs)) {
        const json_t *spec = json_array_get(specs, first + group.count);

        for (size_t i = 0; i < group.count; i++)
            if (json_equal(json_object_get(group.specs[i], "id"), json_object_get(spec, "id")))
                return group;
        group.specs[group.count++] = spec;
    }
    return group;
}

static bool deploy_group(cx_run *run, cx_api_scope *scope, const cx_api_node *node,
                         const struct group *group, agents_change *change, cx_err *err)
{
    json_t *answers[CX_API_DEPLOYS_MAX];
    cx_err errors[CX_API_DEPLOYS_MAX];

    if (!cx_api_deploy_all(scope->api, node, group->specs, group->count, run->dry_run,
                           scope->timeout_ms, answers, errors, err))
        return false;
    for (size_t i = 0; i < group->count; i++) {
        const char *id = cx_json_text_or_empty(group->specs[i], "id");
        CX_AUTO(cx_json_free) json_t *answer = answers[i];
        bool changed = false;

        if (answer != NULL && cx_json_get_bool(answer, "answer", "changed", &changed, &errors[i]))
            agents_change_add(change, node, id, json_object_get(answer, "agent"), changed);
        else
            agents_change_fail(change, node, id, &errors[i]);
    }
    return true;
}

static bool deploy_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct deploy_options *option = parsed;
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(agents_change_free) agents_change change = {0};
    CX_AUTO(cx_json_free) json_t *specs = NULL;
    int64_t wait_ms = 0;

    if (!agents_read_wait(option->wait, &wait_ms, err) || !read_specs(run, &specs, err) ||
        !cx_api_scope_open(run, &option->target, &scope, err))
        return false;
    cx_api_keep_connections(scope.api);
    for (size_t first = 0; first < json_array_size(specs);) {
        struct group group = next_group(specs, first);

        for (size_t i = 0; i < scope.nodes.count; i++)
            if (!deploy_group(run, &scope, &scope.nodes.items[i], &group, &change, err))
                return false;
        first += group.count;
    }
    if (!run->dry_run && !agents_wait(run, &scope, &change, "running", wait_ms, err))
        return false;
    return agents_change_emit(run, &change, err);
}

const cx_command agents_deploy = {
    .name = "deploy",
    .arguments = "SPEC.json…|-",
    .arguments_min = 1,
    .summary = "start agents from their specs, or change them",
    .description =
        "A spec is {\"id\":\"upper\",\"command\":[\"tr\",\"a-z\",\"A-Z\"],\"protocol\":\"lines\"}; "
        "`man cx-agent` lists the other keys, and how to write an agent. A file holds one "
        "spec or an array, `-` reads "
        "stdin. The same spec again changes nothing. An agent whose spec changes first finishes "
        "its messages in flight.\n"
        "A spec with placement any is signed with your certificate, which must be an "
        "administrator's, and every node checks "
        "that; a node's own certificate deploys pinned agents only. Exit status 1: some agent does "
        "not run when --wait is "
        "over; last_error says why.",
    .options = options,
    .options_size = sizeof(struct deploy_options),
    .changes = true,
    .run = deploy_agents,
};
