/* endorse: signs the specs of agents with placement any again, while the cluster's authority is replaced.
 * Once the old authority is retired, nodes refuse what was signed with its certificates. */
#include <string.h>

#include "agents.h"
#include "base/text.h"
#include "base/time.h"
#include "pki/order.h"
#include "pki/peer.h"

struct endorse_options {
    cx_target target;
    cx_list signers;
    bool unsigned_too;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct endorse_options, target),
    {"signer", CX_LIST(struct endorse_options, signers), "SHA256", NULL,
     "refuse specs that none of these keys has signed: administrator_keys of caxton security "
     "ca-status"},
    {"unsigned", CX_FLAG(struct endorse_options, unsigned_too), NULL, NULL,
     "also sign the specs that nobody has signed, as this host's node has them, or the only node "
     "that is named"},
    {0},
};

/* Only a node's certificate may read whole specs. */
static bool open_node_tls(const cx_config *config, cx_tls **tls, X509 **authority, cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");

    return cx_tls_open_node(config->cert_dir, config->cluster, tls, err) &&
           cx_cert_read(ca, authority, err);
}

static bool read_registry(const cx_api_scope *scope, const cx_api_node *node, cx_tls *tls,
                          json_t **registry, cx_err *err)
{
    const cx_peer peer = {tls, node->node_id[0] != '\0' ? node->node_id : NULL, node->api_addr,
                          "/api/v1/registry"};

    return cx_peer_call(&peer, NULL, scope->timeout_ms, registry, err) || cx_api_wrap(err, node);
}

/* What the signer of a spec is judged by. */
typedef struct signer_check {
    cx_tls *tls;
    const cx_list *keys;
    /* {NODE_ID: its orders} of all nodes that answer, read once, when the first expired signer is met; and how many nodes there
     * are. */
    json_t *orders_by_node;
    int64_t node_count;
} signer_check;

static void free_signer_check(signer_check *check)
{
    cx_json_free(&check->orders_by_node);
    cx_tls_close(&check->tls);
}

static bool ask_witnesses(const cx_api_scope *scope, signer_check *check, cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    int64_t least = cx_api_config(scope->api)->bootstrap_expect;

    if (!cx_api_targets(scope->api, &(cx_target){.all = true}, NULL, &nodes, err))
        return false;
    check->node_count = (int64_t)nodes.count > least ? (int64_t)nodes.count : least;
    check->orders_by_node = json_object();
    for (size_t i = 0; i < nodes.count; i++) {
        CX_AUTO(cx_json_free) json_t *registry = NULL;
        cx_err ignored;

        if (read_registry(scope, &nodes.items[i], check->tls, &registry, &ignored))
            json_object_set(check->orders_by_node, nodes.items[i].node_id,
                            json_object_get(registry, "orders"));
    }
    return true;
}

/* The key of an expired certificate can sign any date. But nodes take no such order from each other, so one that most of them
 * have was signed in time. */
static bool check_witnesses(const cx_api_scope *scope, signer_check *check, const char *id,
                            const json_t *order, cx_err *err)
{
    const char *node_id;
    int64_t have = 0;
    json_t *all;

    if (cx_order_expired_ms(order, cx_wall_ms()) == 0)
        return true;
    if (check->orders_by_node == NULL && !ask_witnesses(scope, check, err))
        return false;
    json_object_foreach (check->orders_by_node, node_id, all) {
        CX_AUTO(cx_json_free) json_t *orders = json_loads(cx_json_text_or_empty(all, id), 0, NULL);

        have += cx_json_has_text(json_object_get(orders, "deploy"), "text",
                                 cx_json_text_or_empty(order, "text"));
    }
    return have * 2 > check->node_count ||
           cx_fail(err, CX_CERT_EXPIRED,
                   "its signer's certificate has expired, and only %lld of %lld nodes confirm that "
                   "it was signed in time",
                   (long long)have, (long long)check->node_count) ||
           cx_hint(err, "start the nodes that are off, or deploy the agent again");
}

/* The node's word is not enough: a spec is signed again only if an administrator has signed it. */
static bool check_deploy(const cx_api_scope *scope, signer_check *check, const char *id,
                         const json_t *order, const json_t *words, cx_err *err)
{
    int64_t version = cx_json_int_or_zero(words, "version");
    cx_identity who;

    if (!cx_check_id("agent", id, err) ||
        !cx_order_check(order, cx_tls_trust(check->tls), version, false, &who, err) ||
        !check_witnesses(scope, check, id, order, err))
        return cx_hint(err,
                       "if its spec is right: caxton agents remove, then caxton agents deploy");
    if (check->keys->count > 0 && !cx_order_has_key(order, check->keys)) {
        cx_fail(err, CX_PERMISSION, "the CA has no record of its signer, %s", who.name);
        return cx_hint(err,
                       "somebody else may have the CA's key: look at the agent, and remove it");
    }
    return (who.role == CX_ROLE_ADMIN && cx_json_has_text(words, "agent", id)) ||
           cx_fail(err, CX_PERMISSION, "no administrator has signed the spec of %s", id);
}

static void endorse_agent(const cx_run *run, cx_api_scope *scope, const cx_api_node *node,
                          signer_check *check, const char *id, const json_t *order,
                          agents_change *change)
{
    CX_AUTO(cx_json_free) json_t *words = json_loads(cx_json_text_or_empty(order, "text"), 0, NULL);
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/agents/%s?endorse=1", id);
    const cx_api_change deploy = {id, json_object_get(words, "spec"), CX_API_DEPLOY};
    cx_err error = {0};

    if (!json_is_object(deploy.spec))
        return; /* the agent was removed */
    if (check_deploy(scope, check, id, order, words, &error) &&
        (run->dry_run || cx_api_change_agent(scope->api, node, &deploy, "PUT", path,
                                             scope->timeout_ms, &answer, &error))) {
        agents_change_add(change, node, id, json_object_get(answer, "agent"), true);
        return;
    }
    cx_wrap(&error, "agent %s", id);
    agents_change_fail(change, node, id, &error);
}

static bool is_signed(const json_t *registry, const char *id)
{
    const char *text = cx_json_text_or_empty(json_object_get(registry, "orders"), id);
    CX_AUTO(cx_json_free) json_t *orders = json_loads(text, 0, NULL);

    return json_is_object(json_object_get(orders, "deploy"));
}

/* Only the node vouches for such a spec, so the administrator has to ask for this, and can look at it first. */
static void sign_unsigned(const cx_run *run, cx_api_scope *scope, const cx_api_node *node,
                          const char *id, const json_t *spec, agents_change *change)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/agents/%s%s", id, run->dry_run ? "?dry_run=1" : "");
    cx_err error = {0};

    if (cx_check_id("agent", id, &error) &&
        cx_api_change_agent(scope->api, node, &(cx_api_change){id, spec, CX_API_DEPLOY}, "PUT",
                            path, scope->timeout_ms, &answer, &error))
        agents_change_add(change, node, id, json_object_get(answer, "agent"),
                          json_is_true(json_object_get(answer, "changed")));
    else
        agents_change_fail(change, node, id, &error);
}

/* Else any node that was broken into could have its programs signed for all nodes. */
static bool is_vouching(const cx_api_scope *scope, const cx_api_node *node)
{
    return scope->nodes.count == 1 ||
           strcmp(node->node_id, cx_api_config(scope->api)->node_id) == 0;
}

static void refuse_unsigned(const cx_api_node *node, const char *id, agents_change *change)
{
    cx_err error;

    cx_fail(&error, CX_PERMISSION, "agent %s: only another host's node vouches for its spec", id);
    cx_hint(&error, "if the spec is yours, deploy it again; or trust that node with --node %s",
            node->node_id);
    agents_change_fail(change, node, id, &error);
}

/* vouched: the agents of the vouching node, which comes first. The others get their signatures from it. */
static bool endorse_node(const cx_run *run, cx_api_scope *scope, const cx_api_node *node,
                         signer_check *check, X509 *authority, const struct endorse_options *option,
                         cx_list *vouched, agents_change *change, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *registry = NULL;
    const char *id;
    json_t *text, *placed;
    size_t at;

    if (!read_registry(scope, node, check->tls, &registry, err))
        return false;
    json_object_foreach (json_object_get(registry, "orders"), id, text) {
        CX_AUTO(cx_json_free) json_t *orders = json_loads(json_string_value(text), 0, NULL);
        const json_t *deploy = json_object_get(orders, "deploy");
        const json_t *suspend = json_object_get(orders, "suspend");

        if (!cx_order_is_under(deploy, authority) ||
            (suspend != NULL && !cx_order_is_under(suspend, authority)))
            endorse_agent(run, scope, node, check, id, deploy, change);
    }
    json_array_foreach (json_object_get(registry, "placed"), at, placed) {
        const json_t *spec = json_object_get(placed, "spec");

        id = cx_json_text_or_empty(placed, "id");
        if (is_vouching(scope, node))
            cx_list_add(vouched, id);
        if (!json_is_object(spec) || is_signed(registry, id))
            continue;
        if (!option->unsigned_too)
            cx_remark(run, "nobody has signed the agent %s: --unsigned signs it", id);
        else if (is_vouching(scope, node))
            sign_unsigned(run, scope, node, id, spec, change);
        else if (!cx_list_has(vouched, id))
            refuse_unsigned(node, id, change);
    }
    return true;
}

static bool endorse_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct endorse_options *option = parsed;
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(agents_change_free) agents_change change = {0};
    CX_AUTO(cx_list_free) cx_list vouched = {0};
    CX_AUTO(free_signer_check) signer_check check = {.keys = &option->signers};
    CX_AUTO(cx_cert_free) X509 *authority = NULL;

    if (!cx_api_scope_open(run, &option->target, &scope, err) ||
        !open_node_tls(cx_api_config(scope.api), &check.tls, &authority, err))
        return false;
    for (int round = 0; round < 2; round++)
        for (size_t i = 0; i < scope.nodes.count; i++)
            if (is_vouching(&scope, &scope.nodes.items[i]) == (round == 0) &&
                !endorse_node(run, &scope, &scope.nodes.items[i], &check, authority, option,
                              &vouched, &change, err))
                return false;
    return agents_change_emit(run, &change, err);
}

const cx_command agents_endorse = {
    .name = "endorse",
    .summary =
        "sign the specs of agents: again after a new authority, or those that 0.1.0 has stored",
    .description =
        "A step of `caxton security rotate-ca`, for agents with placement any. No agent "
        "is restarted. It needs the key of this host's node, and your certificate, "
        "which must be an administrator's and of the new authority. A spec whose signer's "
        "certificate has expired is signed only if most nodes have it.\nAgents with placement any "
        "that 0.1.0 deployed are unsigned, and a node that joins later does not run them. When all "
        "nodes are upgraded, look at them with --unsigned --all --dry-run, then sign them.",
    .options = options,
    .options_size = sizeof(struct endorse_options),
    .changes = true,
    .run = endorse_agents,
};
