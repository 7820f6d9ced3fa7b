/* wait: the turn of a host waits for the work that it could cut off. */
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "command/hold.h"
#include "commands.h"
#include "exposed.h"
#include "lease/family.h"
#include "lease/nesting.h"
#include "runs/client.h"

enum { TIMEOUT_MS = 60 * 60 * 1000, LOOK_MS = 1000, REMARK_MS = 60 * 1000 };

struct wait_options {
    const char *service;
    bool own_jobs, reboots;
};

static const cx_option options[] = {
    {"service", CX_TEXT(struct wait_options, service), "SERVICE", NULL,
     "only this service changes, so the node stays in the majority"},
    {"own-jobs", CX_FLAG(struct wait_options, own_jobs), NULL, NULL,
     "with --service: wait only for that service's jobs; `other_work` says whether more runs "
     "there"},
    {"reboots", CX_FLAG(struct wait_options, reboots), NULL, NULL,
     "the host may reboot: also wait for commands under any lock, until they are an hour old"},
    {0},
};

/* The names of the leases don't pass sudo, and the line of parents ends at a unit. */
static bool is_caller(const json_t *work)
{
    cx_mark mark;
    cx_err ignored;

    return cx_nesting_has(cx_json_text_or_empty(work, "name")) ||
           (cx_mark_get(work, "lease", &mark, &ignored) && cx_mark_life(&mark) == CX_LIFE_ALIVE &&
            cx_family_is_ancestor((pid_t)mark.pid));
}

static bool has_answered(const cx_living *living, const char *node_id)
{
    for (size_t i = 0; i < living->nodes.count; i++)
        if (strcmp(living->nodes.items[i].node_id, node_id) == 0)
            return living->gathered.answers[i] != NULL;
    return false;
}

static bool find_work(const cx_run *run, const struct wait_options *option, cx_api *api,
                      json_t **work, bool *has_other_work, cx_err *err)
{
    CX_AUTO(cx_living_free) cx_living living = {0};
    CX_AUTO(cx_json_free) json_t *leases = NULL, *runs = NULL, *anywhere = NULL, *all = NULL;
    exposed_turn turn = {run->args[0], .reboots = option->reboots, .now_ms = cx_wall_ms()};
    cx_runs_reach reach;

    if (!cx_living_ask(api, "/api/v1/leases", &living, err))
        return false;
    leases = cx_gathered_list(&living.gathered, &living.nodes, "leases");
    if (!has_answered(&living, turn.node_id))
        cx_remark(run, "%s does not answer: only its jobs are known", turn.node_id);
    else if (option->service == NULL || option->reboots)
        turn.takes_majority = cx_living_are_too_few(&living, 1);
    /* Runs cost far more to read than leases, and mostly nothing runs at all. */
    anywhere =
        exposed_find(&(exposed_turn){"", .takes_majority = true, .reboots = true}, leases, NULL);
    if (json_array_size(anywhere) > 0 &&
        !cx_runs_list(api, "newest=true&limit=2000", CX_RUNS_CALL_MS, &runs, &reach, err))
        cx_remark(run, "the runs can't be read: %s", err->message);
    all = exposed_find(&turn, leases, runs);
    turn.service = option->own_jobs ? option->service : NULL;
    *work = exposed_find(&turn, leases, runs);
    *has_other_work = json_array_size(all) > json_array_size(*work);
    for (size_t at = json_array_size(*work); at > 0; at--)
        if (is_caller(json_array_get(*work, at - 1)))
            json_array_remove(*work, at - 1);
    return true;
}

/* Work has not ended just because no node answers. */
static void drop_ended(cx_api *api, json_t *work)
{
    CX_AUTO(cx_living_free) cx_living living = {0};
    CX_AUTO(cx_json_free) json_t *leases = NULL;
    cx_err ignored;

    if (!cx_living_ask(api, "/api/v1/leases", &living, &ignored))
        return;
    leases = cx_gathered_list(&living.gathered, &living.nodes, "leases");
    for (size_t at = json_array_size(work); at > 0; at--)
        if (!exposed_goes_on(json_array_get(work, at - 1), leases, cx_wall_ms()))
            json_array_remove(work, at - 1);
}

static char *describe_work(const json_t *work)
{
    cx_buffer text = {0};
    const json_t *each;
    size_t at;

    json_array_foreach (work, at, each)
        cx_buffer_addf(&text, "%s%s on %s", at > 0 ? ", " : "", cx_json_text_or_empty(each, "work"),
                       cx_json_text_or_empty(each, "host"));
    return cx_buffer_take_text(&text);
}

static bool await_end(const cx_run *run, cx_api *api, json_t *work, cx_err *err)
{
    for (int64_t remark_at_ms = 0; json_array_size(work) > 0; drop_ended(api, work)) {
        CX_AUTO(cx_free) char *text = describe_work(work);

        if (cx_timeout_or(run, TIMEOUT_MS) <= 1)
            return cx_fail(err, CX_TIMEOUT, "%s still runs after %lld s", text,
                           (long long)(cx_now_ms() - run->started_ms) / 1000) ||
                   cx_hint(err, "try again when it has ended; caxton jobs stop NAME ends a job");
        if (cx_now_ms() >= remark_at_ms) {
            cx_remark(run, "waiting for %s to end", text);
            remark_at_ms = cx_now_ms() + REMARK_MS;
        }
        if (!cx_api_pause(cx_timeout_within(run, LOOK_MS), err))
            return false;
    }
    return true;
}

static bool wait_for_work(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *work = NULL, *document = NULL, *names = json_array();
    const struct wait_options *option = parsed;
    bool has_other_work = false;
    const json_t *each;
    size_t at;

    if (option->own_jobs && option->service == NULL)
        return cx_fail(err, CX_USAGE, "--own-jobs goes with --service");
    if (!cx_check_id("NODE_ID", run->args[0], err) ||
        !cx_api_start(run->config_path, &config, &api, err))
        return false;
    /* No lease is held without nodes, and the turn may be their repair. */
    if (!find_work(run, option, api, &work, &has_other_work, err))
        cx_remark(run, "no node says what runs: %s", err->message);
    json_array_foreach (work, at, each)
        json_array_append(names, json_object_get(each, "work"));
    if (!await_end(run, api, work, err))
        return false;
    document = json_pack("{s:s, s:O, s:b, s:o}", "node_id", run->args[0], "waited_for", names,
                         "other_work", has_other_work, "waited_seconds",
                         cx_json_figure((double)(cx_now_ms() - run->started_ms) / 1000));
    return cx_emit(run, document, err);
}

const cx_command runs_wait = {
    .name = "wait",
    .arguments = "NODE_ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_EACH, .needs_input = true},
    .summary = "wait for the jobs, backups and drills that run on a host",
    .description =
        "If the majority needs this node, it waits for the jobs of all hosts. It does not wait for "
        "changes, for work that has begun a change, or for its own caller. Work that starts later "
        "does not count: drain the host first, so that none starts. The exit status is 75 after "
        "--timeout (1h).",
    .options = options,
    .options_size = sizeof(struct wait_options),
    .run = wait_for_work,
};
