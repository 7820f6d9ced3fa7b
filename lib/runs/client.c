#include "runs/client.h"

#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/time.h"
#include "config/workstation.h"
#include "http/client.h"
#include "lease/client.h"
#include "loop/timer.h"
#include "pki/order.h"
#include "runs/merge.h"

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
    int64_t expected;
    json_t *answers; /* by node id; null: none */
    size_t answered;
    bool was_refused;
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
        json_object_set(round->answers, question->node->node_id, *answer);
        round->answered++;
    } else if (round->error.code == CX_OK) {
        round->error = *error;
    }
    round->was_refused |= *answer == NULL && error->code == CX_PERMISSION;
    if (expected > round->expected)
        round->expected = expected;
    round->open--;
    round->open_alive -= is_alive(question->node);
    if (round->open == 0)
        cx_timer_set(round->grace, 0);
    else if (is_majority(round, round->answered))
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
    round->answers = json_object();
    round->open = round->nodes.count;
    round->questions = cx_alloc(round->open, sizeof *round->questions);
    for (size_t i = 0; i < round->nodes.count; i++) {
        round->questions[i] = (struct question){round, &round->nodes.items[i]};
        json_object_set_new(round->answers, round->nodes.items[i].node_id, json_null());
        round->open_alive += is_alive(&round->nodes.items[i]);
    }
    http = cx_http_loop_open(round->loop, round->nodes.count);
    for (size_t i = 0; i < round->nodes.count; i++)
        cx_api_call_on(api, http, &round->nodes.items[i], body != NULL ? "PUT" : "GET", path, body,
                       timeout_ms, on_answer, &round->questions[i]);
    event_base_dispatch(round->loop);
    cx_http_loop_close(&http);
    if (round->answered > 0)
        return true;
    *err = round->error;
    return false;
}

static cx_runs_reach reach_of(const struct round *round)
{
    size_t in_time = 0;
    const char *node_id;
    json_t *answer;

    json_object_foreach (round->answers, node_id, answer)
        in_time += llabs(cx_json_time_or_zero(answer, "time") - cx_wall_ms()) <= CX_RUN_AHEAD_MS;
    return (cx_runs_reach){.nodes = round->answered,
                           .is_majority = is_majority(round, round->answered),
                           .is_in_time = is_majority(round, in_time),
                           .was_refused = round->was_refused};
}

/* Our time, or a later one that most answers have reached: a slow clock must not hide the newest runs. */
static int64_t find_time_ms(const struct round *round)
{
    int64_t latest_ms = cx_wall_ms();
    const char *node_id, *other_id;
    json_t *answer, *other;

    json_object_foreach (round->answers, node_id, answer) {
        int64_t time_ms = cx_json_time_or_zero(answer, "time");
        size_t reached = 0;

        if (time_ms <= latest_ms)
            continue;
        json_object_foreach (round->answers, other_id, other)
            reached += cx_json_time_or_zero(other, "time") >= time_ms;
        if (reached > round->answered / 2)
            latest_ms = time_ms;
    }
    return latest_ms;
}

static bool merge_answers(const cx_api *api, const struct round *round, bool has_details,
                          json_t **runs, cx_err *err)
{
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;

    if (!cx_api_trust(api, &trust, err))
        return false;
    *runs = cx_runs_from_answers(round->answers,
                                 &(cx_runs_reader){cx_runs_own_node(cx_api_config(api)), trust,
                                                   find_time_ms(round), has_details});
    return true;
}

static bool sign_text(const cx_api *api, const char *text, bool as_node, json_t **order,
                      cx_err *err)
{
    const cx_config *config = cx_api_config(api);
    CX_AUTO(cx_free) char *cert = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_free) char *key = cx_config_cert(config, "node.key");

    if (as_node && !cx_config_is_workstation(config) && access(key, R_OK) == 0)
        return cx_order_sign(text, cert, key, order, err);
    return cx_api_sign(api, text, order, err);
}

static bool sign_and_send(cx_api *api, const json_t *given, bool as_node, int64_t timeout_ms,
                          cx_runs_reach *reach, cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_json_free) json_t *run = json_copy((json_t *)given), *order = NULL;
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs/%s", cx_json_text_or_empty(run, "id"));
    bool ok;

    *reach = (cx_runs_reach){0};
    if (!cx_run_is_given_up(run)) { /* that stays the run of its author */
        CX_AUTO(cx_free) char *text = cx_run_prepare_signature(run);

        if (!sign_text(api, text, as_node, &order, err))
            return false;
        cx_run_set_signature(run, order);
    }
    ok = ask_nodes(api, path, run, timeout_ms, &round, err);
    *reach = reach_of(&round);
    return ok;
}

static bool ask_for_run(cx_api *api, const char *id, int64_t timeout_ms, struct round *round,
                        cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs/%s", id);

    return cx_run_check_id(id, err) && ask_nodes(api, path, NULL, timeout_ms, round, err);
}

static bool fail_unknown(const char *id, cx_err *err)
{
    return cx_fail(err, CX_NOT_FOUND, "there is no run %s", id) ||
           cx_hint(err, "caxton runs lists the runs");
}

const char *cx_runs_own_node(const cx_config *config)
{
    return cx_config_is_workstation(config) || config->node_id == NULL ? "" : config->node_id;
}

bool cx_runs_save(cx_api *api, const json_t *run, int64_t timeout_ms, cx_runs_reach *reach,
                  cx_err *err)
{
    return sign_and_send(api, run, false, timeout_ms, reach, err);
}

bool cx_runs_save_for_host(cx_api *api, const json_t *run, int64_t timeout_ms, cx_runs_reach *reach,
                           cx_err *err)
{
    cx_identity caller;

    *reach = (cx_runs_reach){0};
    return cx_api_identity(api, &caller, err) &&
           sign_and_send(api, run, !caller.is_owner || cx_json_time_or_zero(run, "planned_at") != 0,
                         timeout_ms, reach, err);
}

bool cx_runs_list(cx_api *api, const char *query, int64_t timeout_ms, json_t **runs,
                  cx_runs_reach *reach, cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs?%s", query);

    if (!ask_nodes(api, path, NULL, timeout_ms, &round, err))
        return false;
    *reach = reach_of(&round);
    return merge_answers(api, &round, false, runs, err);
}

bool cx_runs_get(cx_api *api, const char *id, int64_t timeout_ms, json_t **run, cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_json_free) json_t *runs = NULL;
    const json_t *found;

    if (!ask_for_run(api, id, timeout_ms, &round, err) ||
        !merge_answers(api, &round, true, &runs, err))
        return false;
    found = cx_json_find(runs, "id", id);
    if (found == NULL || cx_run_is_removed(found))
        return fail_unknown(id, err);
    *run = json_incref((json_t *)found);
    return true;
}

bool cx_runs_get_any(cx_api *api, const char *id, int64_t timeout_ms, json_t **run, cx_err *err)
{
    CX_AUTO(round_close) struct round round = {0};
    CX_AUTO(cx_json_free) json_t *runs = NULL;
    const char *node_id;
    json_t *answer;

    if (!ask_for_run(api, id, timeout_ms, &round, err) ||
        !merge_answers(api, &round, true, &runs, err))
        return false;
    *run = json_incref(cx_json_find(runs, "id", id));
    json_object_foreach (round.answers, node_id, answer)
        if (*run == NULL && cx_json_find(json_object_get(answer, "runs"), "id", id) != NULL)
            *run = json_pack("{s:s}", "id", id);
    return *run != NULL || fail_unknown(id, err);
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
