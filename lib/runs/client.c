#include "runs/client.h"

#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/time.h"
#include "http/client.h"
#include "lease/client.h"
#include "loop/timer.h"

enum {
    GRACE_MS = 300, /* for the other living nodes, once a majority has answered */
    REPORT_MS = 1000,
};

/* One call to all nodes. */
struct round {
    struct event_base *loop;
    struct event *grace;
    cx_api_nodes nodes;
    struct question {
        struct round *round;
        const cx_api_node *node;
    } * questions;
    size_t open, open_alive; /* questions without an answer yet */
    size_t not_found;
    int64_t expected;
    json_t *answers;
    cx_err error; /* the first */
};

static void round_close(struct round *round)
{
    if (round->grace != NULL)
        event_free(round->grace);
    if (round->loop != NULL)
        event_base_free(round->loop);
    cx_api_nodes_free(&round->nodes);
    cx_free(&round->questions);
    cx_json_free(&round->answers);
}

static bool is_alive(const cx_api_node *node)
{
    return strcmp(node->status, "alive") == 0;
}

static bool is_majority(const struct round *round, size_t count)
{
    return (int64_t)count > round->expected / 2;
}

static void on_grace_over(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    event_base_loopbreak(arg);
}

static void on_answer(json_t **answer, const cx_err *error, void *arg)
{
    const struct question *question = arg;
    struct round *round = question->round;
    int64_t expected = cx_json_int_or_zero(*answer, "expected");

    if (*answer != NULL) {
        json_array_append(round->answers, *answer);
    } else if (error->code == CX_NOT_FOUND) {
        round->not_found++;
    } else if (round->error.code == CX_OK) {
        round->error = *error;
    }
    if (expected > round->expected)
        round->expected = expected;
    round->open--;
    round->open_alive -= is_alive(question->node);
    if (round->open == 0)
        cx_timer_set(round->grace, 0);
    else if (is_majority(round, json_array_size(round->answers) + round->not_found))
        cx_timer_set(round->grace, round->open_alive > 0 ? GRACE_MS : 0);
}

static bool ask_nodes(cx_api *api, const char *path, const json_t *body, int64_t timeout_ms,
                      struct round *round, cx_err *err)
{
    cx_http_loop *http;

    if (!cx_lease_granters(api, timeout_ms, &round->nodes, &round->expected, err))
        return false;
    round->loop = event_base_new();
    if (round->loop == NULL)
        return cx_fail(err, CX_INTERNAL, "no event loop");
    round->grace = evtimer_new(round->loop, on_grace_over, round->loop);
    round->answers = json_array();
    round->open = round->nodes.count;
    round->questions = cx_alloc(round->open, sizeof *round->questions);
    for (size_t i = 0; i < round->nodes.count; i++) {
        round->questions[i] = (struct question){round, &round->nodes.items[i]};
        round->open_alive += is_alive(&round->nodes.items[i]);
    }
    http = cx_http_loop_open(round->loop, round->nodes.count);
    for (size_t i = 0; i < round->nodes.count; i++)
        cx_api_call_on(api, http, &round->nodes.items[i], body != NULL ? "PUT" : "GET", path, body,
                       timeout_ms, on_answer, &round->questions[i]);
    event_base_dispatch(round->loop);
    cx_http_loop_close(&http);
    if (json_array_size(round->answers) + round->not_found > 0)
        return true;
    *err = round->error;
    return false;
}

static cx_runs_reach reach_of(const struct round *round)
{
    size_t count = json_array_size(round->answers), in_time = 0, at;
    const json_t *answer;

    json_array_foreach (round->answers, at, answer)
        in_time += llabs(cx_run_time(answer, "time") - cx_wall_ms()) <= CX_RUN_AHEAD_MS;
    return (cx_runs_reach){.nodes = count,
                           .is_majority = is_majority(round, count),
                           .is_in_time = is_majority(round, in_time),
                           .has_old_node = round->not_found > 0};
}

static json_t *merge_answers(const struct round *round)
{
    json_t *runs = json_array(), *answer;
    size_t at;

    json_array_foreach (round->answers, at, answer)
        cx_runs_merge(runs, json_object_get(answer, "runs"));
    cx_runs_settle(runs);
    return runs;
}

bool cx_runs_save(cx_api *api, const json_t *run, int64_t timeout_ms, cx_runs_reach *reach,
                  cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs/%s", cx_json_text_or_empty(run, "id"));

    if (!ask_nodes(api, path, run, timeout_ms, &round, err))
        return false;
    *reach = reach_of(&round);
    return true;
}

bool cx_runs_list(cx_api *api, const char *query, int64_t timeout_ms, json_t **runs,
                  cx_runs_reach *reach, cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs?%s", query);

    if (!ask_nodes(api, path, NULL, timeout_ms, &round, err))
        return false;
    *reach = reach_of(&round);
    *runs = merge_answers(&round);
    return true;
}

bool cx_runs_get(cx_api *api, const char *id, int64_t timeout_ms, json_t **run, cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs/%s", id);
    CX_AUTO(cx_json_free) json_t *runs = NULL;

    if (!cx_run_check_id(id, err) || !ask_nodes(api, path, NULL, timeout_ms, &round, err))
        return false;
    runs = merge_answers(&round);
    if (strcmp(cx_json_text_or_empty(json_array_get(runs, 0), "id"), id) != 0)
        return cx_fail(err, CX_NOT_FOUND, "there is no run %s", id) ||
               cx_hint(err, "caxton runs lists the runs");
    *run = json_incref(json_array_get(runs, 0));
    return true;
}

void cx_runs_report(const cx_config *config, const json_t *run)
{
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    cx_runs_reach reach;
    cx_err ignored;

    if (cx_api_open(config, &api, &ignored))
        (void)!cx_runs_save(api, run, REPORT_MS, &reach, &ignored);
}

void cx_run_end_supervised(json_t *run, const cx_supervision *outcome, const cx_err *problem,
                           cx_bytes output)
{
    if (outcome->timed_out) {
        cx_run_end(run, "timeout", outcome->exit_status, output, cx_wall_ms());
    } else if (problem != NULL) {
        cx_run_end(run, "failed", -1, output, cx_wall_ms());
        cx_run_set_summary(run, cx_bytes_of(problem->message));
    } else {
        cx_run_end(run, outcome->exit_status == 0 ? "ok" : "failed", outcome->exit_status, output,
                   cx_wall_ms());
    }
}

char *cx_runs_caller(void)
{
    const struct passwd *user = getpwuid(geteuid());
    const char *name = geteuid() == 0 ? getenv("SUDO_USER") : NULL;
    char host[HOST_NAME_MAX + 1] = "";

    gethostname(host, sizeof host - 1);
    if (name == NULL)
        name = user != NULL ? user->pw_name : "unknown";
    return cx_format("%.64s@%s", name, host);
}
