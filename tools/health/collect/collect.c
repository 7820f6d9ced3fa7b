#include "collect.h"

#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "config/workstation.h"
#include "dumps.h"
#include "health/checks/host_checks.h"
#include "health/checks/timer_checks.h"
#include "health/lost_nodes.h"
#include "issued_checks.h"
#include "own_host.h"
#include "own_ports.h"
#include "recoverable.h"
#include "unwatched_sites.h"

enum { SETTLE_MS = 2000, SETTLE_LOOK_MS = 200 };

static int64_t left_ms(const health_session *session)
{
    int64_t left = session->deadline_ms - cx_now_ms();

    return left > 1 ? left : 1;
}

/* ---- nodes */

static bool ask_nodes(health_session *session, const cx_api_nodes *nodes, const char *path,
                      int64_t timeout_ms, json_t ***documents, cx_err **errors, cx_err *err)
{
    *documents = cx_alloc(nodes->count + 1, sizeof(json_t *));
    *errors = cx_alloc(nodes->count + 1, sizeof(cx_err));
    return nodes->count == 0 || cx_api_call_all(session->api, nodes, "GET", path, NULL, timeout_ms,
                                                *documents, *errors, err);
}

static void free_documents(json_t ***documents, size_t count)
{
    for (size_t i = 0; *documents != NULL && i < count; i++)
        cx_json_free(&(*documents)[i]);
    cx_free(documents);
}

void health_answers_free(health_answers *answers)
{
    size_t count = answers->nodes != NULL ? answers->nodes->count : 0;

    free_documents(&answers->node_documents, count);
    free_documents(&answers->agent_documents, count);
    cx_free(&answers->node_errors);
    cx_free(&answers->agent_errors);
    answers->nodes = NULL;
}

cx_api_nodes health_list_answering(const health_answers *answers)
{
    const cx_api_nodes *nodes = answers->nodes;
    cx_api_nodes answering = {0};

    for (size_t i = 0; i < nodes->count; i++)
        if (answers->node_documents[i] != NULL)
            cx_api_nodes_add(&answering, nodes->items[i].node_id, nodes->items[i].api_addr,
                             nodes->items[i].status);
    return answering;
}

static bool ask_agents(health_session *session, health_answers *answers, int64_t timeout_ms,
                       cx_err *err)
{
    const cx_api_nodes *nodes = answers->nodes;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes answering = health_list_answering(answers);
    CX_AUTO(cx_free) json_t **documents = NULL;
    CX_AUTO(cx_free) cx_err *errors = NULL;
    bool done =
        ask_nodes(session, &answering, "/api/v1/agents", timeout_ms, &documents, &errors, err);

    answers->agent_documents = cx_alloc(nodes->count + 1, sizeof(json_t *));
    answers->agent_errors = cx_alloc(nodes->count + 1, sizeof(cx_err));
    for (size_t i = 0, at = 0; i < nodes->count; i++) {
        if (answers->node_documents[i] == NULL)
            continue;
        answers->agent_documents[i] = documents[at];
        answers->agent_errors[i] = errors[at++];
    }
    return done;
}

/* What only all answers together show. */
static void complete_answers(cx_api *api, health_answers *answers)
{
    const cx_config *config = cx_api_config(api);

    for (size_t i = 0; i < answers->nodes->count; i++) {
        const cx_api_node *node = &answers->nodes->items[i];

        answers->has_renewer |= cx_health_renews_all(answers->node_documents[i]);
        answers->has_silent |= answers->node_documents[i] == NULL;
        if (answers->node_documents[i] == NULL && strcmp(node->node_id, config->node_id) == 0 &&
            health_has_lost_address(config, api, &answers->node_errors[i]))
            answers->lost_address = &answers->node_errors[i];
        else if (node->api_addr[0] == '\0' && strcmp(node->status, "alive") == 0)
            cx_fail(
                &answers->node_errors[i], CX_UNAVAILABLE,
                "%s is up, but cx-node does not run: `sudo journalctl -u cx-node` there shows why",
                node->node_id);
        else if (strcmp(node->status, "lost") == 0)
            cx_fail(
                &answers->node_errors[i], CX_UNAVAILABLE,
                "%s is lost and not yet recovered: run `sudo caxton recover --kit FILE --node-id "
                "%s` on an empty host, or give it up with `sudo caxton remove-node %s`",
                node->node_id, node->node_id, node->node_id);
        else if (node->api_addr[0] == '\0' && strcmp(node->status, "failed") == 0)
            cx_fail(&answers->node_errors[i], CX_UNAVAILABLE, "%s: the host does not answer",
                    node->node_id);
    }
}

bool health_ask(health_session *session, const cx_api_nodes *nodes, bool agents,
                health_answers *answers, cx_err *err)
{
    /* Both questions get this time, because one node that hangs uses it all up in the first question. */
    int64_t timeout_ms = left_ms(session);

    *answers = (health_answers){.nodes = nodes};
    if (!ask_nodes(session, nodes, "/api/v1/node", timeout_ms, &answers->node_documents,
                   &answers->node_errors, err))
        return false;
    complete_answers(session->api, answers);
    return !agents || ask_agents(session, answers, timeout_ms, err);
}

cx_health_node health_answer(const health_answers *answers, size_t at)
{
    const json_t *node = answers->node_documents[at];
    const cx_api_node *asked =
        &answers->nodes->items[at]; /* TLS has checked its id, if it has one */
    const char *told = asked->node_id[0] == '\0' ? cx_json_text_or_empty(node, "node_id") : "";
    bool agents = answers->agent_documents != NULL;

    return (cx_health_node){
        .node_id = told[0] != '\0' ? told : cx_api_node_name(asked),
        .node = node,
        .agents = agents ? answers->agent_documents[at] : NULL,
        .error = node != NULL && agents ? &answers->agent_errors[at] : &answers->node_errors[at],
        .is_renewed_elsewhere = answers->has_renewer,
        .is_lost = strcmp(asked->status, "lost") == 0,
        .is_other_silent = answers->has_silent,
    };
}

void health_check_one(const health_session *session, const cx_health_node *node, health_parts parts,
                      int64_t wall_ms, json_t *checks)
{
    size_t first = json_array_size(checks);

    if (parts.node)
        cx_health_check_node(session->policy, node, checks);
    else if (parts.services)
        cx_health_check_reachable(node, "service", checks);
    if (parts.node)
        cx_health_check_host(session->policy, node, wall_ms, checks);
    if (parts.agents)
        cx_health_check_agents(session->policy, node, checks);
    if (parts.certs) {
        cx_health_check_certs(session->policy, node, wall_ms, checks);
        cx_health_check_issued(session->policy, node, wall_ms, checks);
    }
    if (parts.node || parts.certs)
        cx_health_check_files(session->policy, node, !parts.node, checks);
    if (parts.backups) {
        cx_health_check_backups(session->policy, node, wall_ms, checks);
        cx_health_check_timers(session->policy, node, wall_ms, checks);
        cx_health_check_recoverable(session->policy, node, wall_ms, checks);
        cx_health_check_dumps(session->policy, node, checks);
        cx_health_check_second_cluster(session->policy, node, checks);
        cx_health_check_unwatched_sites(session->policy, node, checks);
        cx_health_check_own_ports(session->policy, node, checks);
    }
    /* The cluster goes on without a lost host: no procedure waits for it. */
    for (size_t i = first; node->is_lost && i < json_array_size(checks); i++)
        json_object_set_new(json_array_get(checks, i), "advisory", json_true());
}

/* ---- the cluster */

void health_add_lost(const cx_config *config, json_t *cluster)
{
    json_t *members = json_object_get(cluster, "members"), *lost;
    CX_AUTO(cx_json_free) json_t *lost_nodes = json_incref(json_object_get(cluster, "lost_nodes"));
    size_t at;

    if (lost_nodes == NULL && !cx_config_is_workstation(config))
        lost_nodes = cx_lost_nodes_read(config->data_dir);
    json_array_foreach (lost_nodes, at, lost) {
        const char *node_id = cx_json_text_or_empty(lost, "node_id");
        json_t *listed = (json_t *)cx_json_find(members, "node_id", node_id), *member;
        cx_err ignored;

        if (!cx_check_id("node", node_id, &ignored) ||
            (listed != NULL && !cx_json_has_text(listed, "status", "left")))
            continue;
        member = json_pack("{s:s, s:s, s:s, s:i, s:o, s:n, s:n, s:{}, s:b, s:b}", "node_id",
                           node_id, "addr", "", "status", "failed", "incarnation", 0, "since",
                           cx_json_time(cx_json_time_or_zero(lost, "since")), "rtt_ms", "api_addr",
                           "tags", "node_missing", true, "lost", true);
        if (listed != NULL)
            json_object_update_new(listed, member);
        else
            json_array_append_new(members, member);
    }
}

bool health_ask_cluster(cx_api *api, int64_t timeout_ms, json_t **cluster, cx_err *err)
{
    if (!cx_api_cluster(api, timeout_ms, cluster, err))
        return false;
    health_add_lost(cx_api_config(api), *cluster);
    return true;
}

void health_members(const json_t *cluster, cx_api_nodes *nodes)
{
    size_t at;
    json_t *member;

    json_array_foreach (json_object_get(cluster, "members"), at, member) {
        const char *status = cx_json_text_or_empty(member, "status");

        if (strcmp(status, "left") != 0 && strcmp(status, "leaving") != 0 &&
            (cx_api_member_address(member)[0] != '\0' ||
             json_is_true(json_object_get(member, "node_missing"))))
            cx_api_nodes_add(nodes, cx_json_text_or_empty(member, "node_id"),
                             cx_api_member_address(member),
                             json_is_true(json_object_get(member, "lost")) ? "lost" : status);
    }
}

/* The alive members that serve the node API: each is asked for its own view. */
static void alive_nodes(const json_t *cluster, cx_api_nodes *nodes)
{
    size_t at;
    json_t *member;

    json_array_foreach (json_object_get(cluster, "members"), at, member)
        if (cx_json_has_text(member, "status", "alive") && cx_api_member_address(member)[0] != '\0')
            cx_api_nodes_add(nodes, cx_json_text_or_empty(member, "node_id"),
                             cx_api_member_address(member), "alive");
}

/* How each member sees the cluster. */
struct views {
    json_t *cluster;
    cx_api_nodes nodes;
    json_t **documents;
    cx_err *errors;
};

static void views_free(struct views *views)
{
    cx_json_free(&views->cluster);
    free_documents(&views->documents, views->nodes.count);
    cx_free(&views->errors);
    cx_api_nodes_free(&views->nodes);
}

static bool views_differ(const struct views *views)
{
    const char *digest = cx_json_text_or_empty(views->cluster, "digest");

    for (size_t i = 0; i < views->nodes.count; i++)
        if (views->documents[i] != NULL && !cx_json_has_text(views->documents[i], "digest", digest))
            return true;
    return false;
}

bool health_check_cluster(health_session *session, json_t **cluster, json_t *checks, cx_err *err)
{
    CX_AUTO(views_free) struct views views = {0};
    CX_AUTO(cx_free) cx_health_node *told = NULL;
    int64_t settled_ms = cx_now_ms() + SETTLE_MS;
    cx_err error = {0};

    for (;;) {
        views_free(&views);
        if (!health_ask_cluster(session->api, left_ms(session), &views.cluster, &error))
            break;
        alive_nodes(views.cluster, &views.nodes);
        /* The digests are enough. The lists of members would grow with the square of the cluster. */
        if (!ask_nodes(session, &views.nodes, "/api/v1/cluster?members=false", left_ms(session),
                       &views.documents, &views.errors, err))
            return false;
        if (!views_differ(&views) || cx_now_ms() >= settled_ms ||
            left_ms(session) <= SETTLE_LOOK_MS)
            break;
        if (!cx_api_pause(SETTLE_LOOK_MS, err))
            return false;
    }
    if (error.code == CX_INTERRUPTED) {
        *err = error;
        return false;
    }
    told = cx_alloc(views.nodes.count + 1, sizeof *told);
    for (size_t i = 0; i < views.nodes.count; i++)
        told[i] = (cx_health_node){.node_id = views.nodes.items[i].node_id,
                                   .cluster = views.documents[i],
                                   .error = &views.errors[i]};
    cx_health_check_cluster(session->policy, views.cluster, &error, told, views.nodes.count,
                            cx_wall_ms(), checks);
    *cluster = CX_TAKE(views.cluster);
    return true;
}
