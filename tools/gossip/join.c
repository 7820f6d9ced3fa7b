/* join, rejoin, leave, remove: changes of membership, asked of the local agent. */
#include <string.h>

#include "api/client.h"
#include "base/text.h"
#include "config/config.h"
#include "gossip.h"

struct join_options {
    const char *run_dir;
    bool prune, lost;
};

static const cx_option options[] = {
    {"run-dir", CX_TEXT(struct join_options, run_dir), "DIR", NULL,
     "where the agent's socket is; default: run_dir of the configuration"},
    {0},
};

static const cx_option remove_options[] = {
    {"run-dir", CX_TEXT(struct join_options, run_dir), "DIR", NULL,
     "where the agent's socket is; default: run_dir of the configuration"},
    {"prune", CX_FLAG(struct join_options, prune), NULL, NULL,
     "forget the member at once instead of keeping it as left"},
    {"lost", CX_FLAG(struct join_options, lost), NULL, NULL,
     "its host is lost: it stays critical until it is back, or removed without this option"},
    {0},
};

static bool ask_and_emit(cx_run *run, const struct join_options *option, json_t *request,
                         cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;

    if (run->dry_run)
        json_object_set_new(request, "dry_run", json_true());
    return gossip_ask(run, option->run_dir, request, &answer, err) && cx_emit(run, answer, err);
}

static bool run_join(cx_run *run, const void *parsed, cx_err *err)
{
    json_t *addresses = json_array();

    for (size_t i = 0; i < run->arg_count; i++)
        json_array_append_new(addresses, cx_json_text(run->args[i]));
    return ask_and_emit(run, parsed,
                        json_pack("{s:s, s:o}", "command", "join", "addresses", addresses), err);
}

static bool run_rejoin(cx_run *run, const void *parsed, cx_err *err)
{
    return ask_and_emit(run, parsed, json_pack("{s:s}", "command", "rejoin"), err);
}

static bool run_leave(cx_run *run, const void *parsed, cx_err *err)
{
    return ask_and_emit(run, parsed, json_pack("{s:s}", "command", "leave"), err);
}

/* The members that serve the API of a node and did not leave. *is_node: the one that is to be removed does or did. */
static bool find_nodes(cx_run *run, const struct join_options *option, cx_api_nodes *nodes,
                       bool *is_node, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const json_t *member;
    size_t i;

    if (!gossip_ask(run, option->run_dir, json_pack("{s:s}", "command", "members"), &answer, err))
        return false;
    json_array_foreach (json_object_get(answer, "members"), i, member) {
        const char *node_id = cx_json_text_or_empty(member, "node_id");
        const char *status = cx_json_text_or_empty(member, "status");
        const char *api = cx_api_member_address(member);

        if (api[0] == '\0')
            continue;
        if (strcmp(node_id, run->args[0]) == 0)
            *is_node = true;
        else if (strcmp(status, "alive") == 0 || strcmp(status, "suspect") == 0)
            cx_api_nodes_add(nodes, node_id, api, status);
    }
    return true;
}

static bool tell_nodes(const cx_run *run, const cx_api_nodes *nodes, bool is_lost, bool *changed,
                       cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_free) json_t **answers = cx_alloc(nodes->count + 1, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(nodes->count + 1, sizeof *errors);
    size_t told = 0;

    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !cx_api_tell_removed(api, nodes, run->args[0], is_lost,
                             cx_timeout_within(run, GOSSIP_ASK_TIMEOUT_MS), answers, errors, err))
        return false;
    for (size_t i = 0; i < nodes->count; i++) {
        told += answers[i] != NULL;
        *changed |= json_is_true(json_object_get(answers[i], "changed"));
        if (answers[i] == NULL)
            *err = errors[i];
        cx_json_free(&answers[i]);
    }
    return told > 0; /* the others hear it from those */
}

/* What a majority is counted of is proved by signatures: who has the gossip key must not make the cluster smaller. */
static void tell_removal(cx_run *run, const cx_api_nodes *nodes, json_t *answer)
{
    bool changed = json_is_true(json_object_get(answer, "changed"));
    cx_err err = {0};
    bool told = nodes->count > 0 && tell_nodes(run, nodes, false, &changed, &err);

    json_object_set_new(answer, "changed", json_boolean(changed));
    json_object_set_new(answer, "counted", json_boolean(!told));
    if (told)
        return;
    cx_remark(run, "locks and agents still count %s for a majority: %s", run->args[0],
              nodes->count > 0 ? err.message : "no node can be reached");
    cx_remark(run, "run this again with an operator's certificate ($CX_CERT_DIR); sudo caxton "
                   "security issue --operator NAME --role operator makes one");
}

/* Whether one of the nodes counts or misses the one that is to be removed. Gossip may have forgotten it, or never seen its node. */
static bool is_counted(const cx_run *run, const cx_api_nodes *nodes)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_free) json_t **answers = cx_alloc(nodes->count + 1, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(nodes->count + 1, sizeof *errors);
    bool counted = false;
    cx_err ignored;

    if (nodes->count == 0 || !cx_api_start(run->config_path, &config, &api, &ignored) ||
        !cx_api_call_all(api, nodes, "GET", "/api/v1/leases", NULL,
                         cx_timeout_within(run, GOSSIP_ASK_TIMEOUT_MS), answers, errors, &ignored))
        return false;
    for (size_t i = 0; i < nodes->count; i++) {
        const json_t *name;
        size_t at;

        json_array_foreach (json_object_get(answers[i], "counted_nodes"), at, name)
            counted |= json_is_string(name) && strcmp(json_string_value(name), run->args[0]) == 0;
        counted |= cx_json_find(json_object_get(answers[i], "lost_nodes"), "node_id",
                                run->args[0]) != NULL;
        cx_json_free(&answers[i]);
    }
    return counted;
}

/* is_node: it is no error that gossip does not know the member. */
static bool remove_from_gossip(cx_run *run, const struct join_options *option, bool is_node,
                               bool dry_run, json_t **answer, cx_err *err)
{
    json_t *request = json_pack("{s:s, s:o, s:b}", "command", "remove", "node",
                                cx_json_text(run->args[0]), "prune", option->prune);

    if (dry_run)
        json_object_set_new(request, "dry_run", json_true());
    if (gossip_ask(run, option->run_dir, request, answer, err))
        return true;
    if (err->code != CX_NOT_FOUND || !is_node)
        return false;
    *answer = json_pack("{s:b, s:s}", "changed", false, "node_id", run->args[0]);
    if (dry_run)
        json_object_set_new(*answer, "dry_run", json_true());
    return true;
}

/* Tells the nodes before gossip drops the member: in between, a watcher would send an all-clear. The dry run refuses a member
 * that is alive. */
static bool remove_lost(cx_run *run, const struct join_options *option, const cx_api_nodes *nodes,
                        cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *plan = NULL, *answer = NULL;
    bool changed = false;

    if (!cx_check_id("node", run->args[0], err) ||
        !remove_from_gossip(run, option, true, true, &plan, err))
        return false;
    if (run->dry_run)
        return cx_emit(run, plan, err);
    if (nodes->count == 0)
        return cx_fail(err, CX_UNAVAILABLE, "no node can be reached");
    if (!tell_nodes(run, nodes, true, &changed, err) ||
        !remove_from_gossip(run, option, true, false, &answer, err))
        return false;
    if (changed)
        json_object_set_new(answer, "changed", json_true());
    json_object_set_new(answer, "counted", json_false());
    return cx_emit(run, answer, err);
}

static bool remove_member(cx_run *run, const void *parsed, cx_err *err)
{
    const struct join_options *option = parsed;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    bool is_node = false;

    if (!find_nodes(run, option, &nodes, &is_node, err))
        return false;
    if (option->lost)
        return remove_lost(run, option, &nodes, err);
    is_node = is_node || is_counted(run, &nodes);
    if (!remove_from_gossip(run, option, is_node, run->dry_run, &answer, err))
        return false;
    if (is_node && !run->dry_run)
        tell_removal(run, &nodes, answer);
    if (!cx_emit(run, answer, err))
        return false;
    if (!run->dry_run)
        cx_remark(run,
                  "anybody with the gossip key can join again: sudo caxton security revoke "
                  "--node-id %s, then caxton cluster keys rotate",
                  run->args[0]);
    return true;
}

const cx_command gossip_join = {
    .name = "join",
    .arguments = "ADDR…",
    .arguments_min = 1,
    .summary = "join a cluster through any of its members",
    .options = options,
    .options_size = sizeof(struct join_options),
    .changes = true,
    .run = run_join,
};

const cx_command gossip_rejoin = {
    .name = "rejoin",
    .summary = "contact the seeds and every member known before again, after a partition",
    .options = options,
    .options_size = sizeof(struct join_options),
    .changes = true,
    .run = run_rejoin,
};

const cx_command gossip_leave = {
    .name = "leave",
    .summary = "leave the cluster gracefully and end the local agent",
    .description =
        "The host keeps its certificate and the gossip key, and may come back. If the host leaves "
        "your control: caxton security revoke, then caxton cluster keys rotate on a member.",
    .options = options,
    .options_size = sizeof(struct join_options),
    .changes = true,
    .run = run_leave,
};

const cx_command gossip_remove = {
    .name = "remove",
    .arguments = "NODE|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "node"},
    .summary = "declare a failed member as left, cluster-wide",
    .description = "With an operator's certificate the removal is signed, and the member no longer "
                   "counts for a majority. A host that is gone for good still has its certificate "
                   "and the gossip key: revoke the certificate (caxton security revoke), and "
                   "change the key (caxton cluster keys rotate).",
    .options = remove_options,
    .options_size = sizeof(struct join_options),
    .changes = true,
    .run = remove_member,
};
