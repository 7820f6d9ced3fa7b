/* verify: check a started node: members, certificates, API, and a message through an agent. */
#include <string.h>
#include <unistd.h>

#include "api/client.h"
#include "base/interrupt.h"
#include "base/proc.h"
#include "base/text.h"
#include "base/time.h"
#include "gossip/control.h"
#include "join.h"
#include "pki/tls.h"

enum {
    ASK_MS = 5000,
    CALL_MS = 10000,
    SMOKE_MS = 10000,
    WAIT_MS = 10000, /* for what was started a moment ago */
    TURN_MS = 200,
};

struct verify_options {
    int64_t expect;
};

static const cx_option options[] = {
    {"expect", CX_INT(struct verify_options, expect), "N", NULL,
     "members that must be alive; default: a majority of bootstrap_expect"},
    {0},
};

struct verify {
    const cx_config *config;
    cx_api *api;
    cx_api_node self;
    json_t *document;
    int64_t expect;
    int64_t until_ms; /* monotonic */
};

/* The result of one look: whether it passed; if not, whether waiting may help; and what was
 * seen. */
struct look {
    bool passed, may_come;
    char *detail;
};

/* Looks again until the check passes or the time is over. Directly after `cx-join wait`, the
 * node of this host may not answer yet, or not know of its gossip agent. */
static void await_check(struct verify *verify, const char *name,
                        struct look (*see)(const struct verify *verify))
{
    struct look look = see(verify);

    while (!look.passed && look.may_come && cx_now_ms() < verify->until_ms && !cx_interrupted()) {
        usleep(TURN_MS * 1000);
        cx_free(&look.detail);
        look = see(verify);
    }
    join_checks_add(verify->document, name, look.passed, look.detail);
    cx_free(&look.detail);
}

static struct look failed_look(const cx_err *err)
{
    return (struct look){
        .may_come = err->code == CX_UNAVAILABLE || err->code == CX_TIMEOUT || err->code == CX_BUSY,
        .detail = err->hint[0] != '\0' ? cx_format("%s (%s)", err->message, err->hint)
                                       : cx_strdup(err->message),
    };
}

static struct look look_at_members(const struct verify *verify)
{
    CX_AUTO(cx_free) char *socket_path = cx_config_run(verify->config, "gossip.sock");
    CX_AUTO(cx_json_free) json_t *request = json_pack("{s:s}", "command", "status");
    CX_AUTO(cx_json_free) json_t *status = NULL;
    cx_err err = {0};

    if (!cx_control_once(socket_path, request, ASK_MS, &status, &err))
        return failed_look(&err);

    int64_t alive = cx_json_int_or_zero(status, "alive");
    const char *partition = cx_json_text_or_empty(status, "partition");

    return (struct look){
        .passed = alive >= verify->expect && strcmp(partition, "majority") == 0,
        .may_come = alive < verify->expect,
        .detail = cx_format("%lld alive of %lld expected, partition: %s", (long long)alive,
                            (long long)cx_json_int_or_zero(status, "expected"), partition),
    };
}

static void check_certificates(struct verify *verify)
{
    const cx_config *config = verify->config;
    CX_AUTO(cx_free) char *cert = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    char until[CX_TIME_TEXT_SIZE];
    cx_err err = {0};

    if (!cx_tls_open_node(config->cert_dir, config->cluster, &tls, &err)) {
        join_checks_add_error(verify->document, "certificates", &err);
        return;
    }

    CX_AUTO(cx_free)
    char *detail =
        cx_format("%s is valid until %s", cert, cx_time_text(cx_tls_not_after_ms(tls), until));

    join_checks_add(verify->document, "certificates", true, detail);
}

/* Says that the node is drained or in maintenance; NULL if it is active, or does not answer. Such a
 * node is not ready and takes no message, on purpose. Caller owns. */
static char *describe_drain(const struct verify *verify)
{
    CX_AUTO(cx_json_free) json_t *drain = NULL;
    cx_err ignored = {0};

    if (!cx_api_call(verify->api, &verify->self, "GET", "/api/v1/node/drain", NULL, CALL_MS, &drain,
                     &ignored) ||
        cx_json_has_text(drain, "state", "active"))
        return NULL;
    return cx_format("%s answers, but is out of service (%s), so it gets no test message",
                     cx_json_text_or_empty(drain, "node_id"),
                     cx_json_text_or_empty(drain, "state"));
}

static struct look look_at_api(const struct verify *verify)
{
    CX_AUTO(cx_json_free) json_t *ready = NULL;
    char *drain = describe_drain(verify);
    cx_err err = {0};

    if (drain != NULL)
        return (struct look){.passed = true, .detail = drain};
    if (!cx_api_call(verify->api, &verify->self, "GET", "/readyz", NULL, CALL_MS, &ready, &err))
        return failed_look(&err);

    CX_AUTO(cx_free) char *reasons = cx_json_line(json_object_get(ready, "reasons"));
    bool is_ready = json_is_true(json_object_get(ready, "ready"));

    return (struct look){
        .passed = is_ready,
        .may_come = true,
        .detail = is_ready ? cx_format("%s answers and is ready", verify->self.api_addr)
                           : cx_format("%s is not ready: %s", verify->self.api_addr, reasons),
    };
}

/* The test agent needs jq, which the package depends on. If it is missing, this must not look
 * like a fault of the node. */
static bool has_jq(cx_err *err)
{
    static const char *const argv[] = {"jq", "--version", NULL};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};

    return cx_proc_run(&(cx_proc_spec){.argv = argv, .timeout_ms = ASK_MS}, &result, err) ||
           cx_wrap(err, "the test could not run");
}

/* Why the agent has not answered, as the node tells it. */
static bool fail_unanswered(struct verify *verify, const char *path, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *agent = NULL;
    cx_err ignored = {0};
    const char *reason = "";

    if (cx_api_call(verify->api, &verify->self, "GET", path, NULL, CALL_MS, &agent, &ignored))
        reason = cx_json_text_or_empty(agent, json_is_string(json_object_get(agent, "last_error"))
                                                  ? "last_error"
                                                  : "last_exit");
    if (reason[0] != '\0')
        return cx_fail(err, CX_UNAVAILABLE, "this node can't run agents: %s", reason) ||
               cx_hint(err, "sudo caxton agents isolation shows what is missing");
    return cx_fail(err, CX_TIMEOUT, "the message was accepted, but not answered in 5 s");
}

/* An agent of its own, one message to it and its reply; then the agent is gone again. */
static bool send_smoke(struct verify *verify, const char *agent, double *latency_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/agents/%s", agent);
    CX_AUTO(cx_json_free)
    json_t *spec = json_pack(
        "{s:s, s:[s, s, s, s], s:s}", "id", agent, "command", "jq", "-c", "--unbuffered",
        "{in_reply_to: .message_id, performative: \"inform\", content}", "placement", "pinned");
    CX_AUTO(cx_json_free)
    json_t *message = json_pack("{s:s, s:{s:s}}", "receiver", agent, "content", "smoke", agent);
    CX_AUTO(cx_json_free) json_t *deployed = NULL;
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_json_free) json_t *removed = NULL;
    CX_AUTO(cx_free) char *forced = cx_format("%s?force=1", path);
    int64_t started_ms = cx_now_ms();
    cx_err ignored = {0};

    if (!has_jq(err))
        return false;
    if (!cx_api_call(verify->api, &verify->self, "PUT", path, spec, CALL_MS, &deployed, err))
        return cx_wrap(err, "deploy");

    bool answered = cx_api_call(verify->api, &verify->self, "POST", "/api/v1/messages?wait=5s",
                                message, SMOKE_MS, &answer, err);

    if (answered && !cx_json_has_text(answer, "status", "done"))
        answered = fail_unanswered(verify, path, err);

    bool cleaned = cx_api_call(verify->api, &verify->self, "DELETE", forced, NULL, CALL_MS,
                               &removed, answered ? err : &ignored);

    *latency_ms = (double)(cx_now_ms() - started_ms);
    if (!answered)
        return cx_wrap(err, "send");
    return cleaned || cx_wrap(err, "remove");
}

static void check_smoke_message(struct verify *verify)
{
    char id[CX_ULID_SIZE];
    double latency_ms = 0;
    CX_AUTO(cx_free) char *drain = describe_drain(verify);
    cx_err err = {0};

    if (drain != NULL) {
        join_checks_add(verify->document, "smoke_message", true, drain);
        return;
    }
    cx_ulid(cx_wall_ms(), id);

    CX_AUTO(cx_free) char *agent = cx_format("cx-smoke-%s", id);

    if (!send_smoke(verify, agent, &latency_ms, &err)) {
        join_checks_add_error(verify->document, "smoke_message", &err);
        return;
    }

    CX_AUTO(cx_free)
    char *detail =
        cx_format("an agent answered; %.0f ms with its deployment and removal", latency_ms);

    join_checks_add(verify->document, "smoke_message", true, detail);
}

static bool verify_node(cx_run *run, const void *parsed, cx_err *err)
{
    const struct verify_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    CX_AUTO(cx_json_free) json_t *document = join_checks_new();
    cx_err api_err = {0};

    if (!cx_config_load(run->config_path, false, &config, err))
        return false;

    struct verify verify = {
        .config = config,
        .document = document,
        .expect = option->expect ? option->expect : config->bootstrap_expect / 2 + 1,
        .until_ms = cx_now_ms() + cx_timeout_or(run, WAIT_MS),
    };

    await_check(&verify, "members", look_at_members);
    check_certificates(&verify);
    if (cx_api_open_person(config, &api, &api_err) &&
        cx_api_targets(api, &(cx_target){0}, NULL, &nodes, &api_err)) {
        verify.api = api;
        verify.self = nodes.items[0];
        await_check(&verify, "api", look_at_api);
        check_smoke_message(&verify);
    } else {
        join_checks_add_error(document, "api", &api_err);
        join_checks_add(document, "smoke_message", false, "the API can't be reached");
    }
    run->answer_no = !join_checks_ok(document);
    return cx_emit(run, document, err);
}

const cx_command join_verify = {
    .name = "verify",
    .ids = {.needs_input = true},
    .summary = "check a started node: members, certificates, API, and a message through an agent",
    .description = "Daemons that were just started get up to --timeout (10s) to answer. Exit "
                   "status 1: a check did not pass.",
    .options = options,
    .options_size = sizeof(struct verify_options),
    .run = verify_node,
};
