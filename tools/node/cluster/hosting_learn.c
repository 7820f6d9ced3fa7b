/* What other nodes know of agents with placement any: which version is newer, and whether an operator signed it. */
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "hosting_private.h"

enum {
    LEARN_MS = 2000,
    CHECKS_MAX = 100,          /* signatures of one answer that may be wrong: each costs time */
    CHECK_NEXT_MS = 60 * 1000, /* then the rest is checked */
    CHECK_AGAIN_MS = 5 * 60 * 1000, /* a wrong one: this node's ca.crt may have been out of date */
};

static void audit_version(const node_hosting *hosting, const char *node_id, const char *who,
                          const char *role, const char *action, const char *agent,
                          const char *detail)
{
    const node_audit_entry entry = {.who = who,
                                    .role = role,
                                    .from = node_id,
                                    .action = action,
                                    .target = agent,
                                    .result = role[0] == '\0' ? "refused" : "ok",
                                    .detail = detail};

    if (role[0] == '\0')
        node_audit_refusal(hosting->options.audit, &entry);
    else
        node_audit_write(hosting->options.audit, &entry, NULL, NULL);
}

typedef struct learning {
    node_hosting *hosting;
    char *node_id, *agent, *detail;
    const char *role, *verb;
    char who[NODE_WHO_SIZE];
} learning;

/* When the disk refused a version, the peers are asked for it again. */
static void on_merged(const cx_err *err, void *arg)
{
    learning *learned = arg;
    node_hosting *hosting = learned->hosting;

    if (err == NULL) {
        audit_version(hosting, learned->node_id, learned->who, learned->role, learned->verb,
                      learned->agent, learned->detail);
        hosting->options.changed(hosting->options.arg);
    } else {
        cx_log_error(hosting->options.log, CX_ERROR, "registry_failed", err);
        hosting->learn_ms = cx_now_ms() + LEARN_MS;
    }
    cx_free(&learned->node_id);
    cx_free(&learned->agent);
    cx_free(&learned->detail);
    cx_free(&learned);
}

static void accept_version(node_hosting *hosting, const char *node_id, node_placed *placed,
                           const cx_identity *who)
{
    learning *learned = cx_alloc(1, sizeof *learned);

    learned->hosting = hosting;
    learned->node_id = cx_strdup(node_id);
    learned->agent = cx_strdup(placed->id);
    learned->detail =
        cx_format("version %lld, reported by %s", (long long)placed->version, node_id);
    learned->role = node_role(who);
    learned->verb = node_orders_verb(placed);
    node_who(who, learned->who);
    node_registry_merge(hosting->options.registry, placed, on_merged, learned);
}

static void learn_again_in(node_hosting *hosting, int64_t wait_ms)
{
    if (hosting->learn_ms == 0 || hosting->learn_ms > cx_now_ms() + wait_ms)
        hosting->learn_ms = cx_now_ms() + wait_ms;
}

/* Tells the other nodes that this one does not run the version. NULL: there is no room to note that. */
static hosted_agent *decline_version(node_hosting *hosting, const node_placed *offered)
{
    bool has_room = cx_map_count(hosting->by_id) < (size_t)NODE_PLACED_MAX * 2;
    hosted_agent *hosted =
        has_room ? node_hosted_find(hosting, offered->id) : cx_map_get(hosting->by_id, offered->id);

    if (hosted != NULL && hosted->refused_version != offered->version) {
        hosted->refused_version = offered->version;
        hosted->refused_ms = 0;
        node_hosting_announce(hosting);
    }
    return hosted;
}

/* Each refused version is logged once. */
static void refuse_version(node_hosting *hosting, const char *node_id, const node_placed *offered,
                           bool has_bad_signature, const cx_err *why)
{
    hosted_agent *hosted = decline_version(hosting, offered);
    CX_AUTO(cx_free) char *who = cx_format("node/%s", node_id);
    cx_err err = *why;

    if (has_bad_signature)
        learn_again_in(hosting, CHECK_NEXT_MS);
    if (hosted == NULL)
        return;
    hosted->refused_ms = has_bad_signature ? cx_now_ms() : 0;
    if (hosted->reported_version == offered->version)
        return;
    hosted->reported_version = offered->version;
    cx_wrap(&err, "agent %s, reported by %s", offered->id, node_id);
    if (err.hint[0] == '\0')
        cx_hint(&err, "an administrator deploys it again: caxton agents deploy");
    cx_log_error(hosting->options.log, CX_WARN, "agent_refused", &err);
    audit_version(hosting, node_id, who, "", "deploy", offered->id, why->message);
}

/* False: the version is refused, until more nodes have told it. */
static bool has_witnesses(node_hosting *hosting, const char *node_id, const node_placed *placed,
                          int64_t expired_ms)
{
    char id[CX_FINGERPRINT_SIZE];
    bool is_early = false;
    cx_err err;

    node_orders_id(placed, id);
    node_witnesses_add(hosting->witnesses, node_id, id);
    if (node_recovery_check_witnesses(
            node_leases_recovery(hosting->options.leases), hosting->witnesses,
            &(node_late_order){.id = id, .expired_ms = expired_ms}, &is_early, &err))
        return true;
    learn_again_in(hosting, is_early ? LEARN_MS : CHECK_NEXT_MS);
    cx_hint(&err,
            "start the nodes that are off; or, if the change is yours, make it again with "
            "--node %s",
            hosting->options.node_id);
    if (is_early)
        decline_version(hosting, placed);
    else
        refuse_version(hosting, node_id, placed, false, &err);
    return false;
}

static bool was_just_refused(const node_hosting *hosting, const node_placed *offered)
{
    const hosted_agent *hosted = cx_map_get(hosting->by_id, offered->id);

    return hosted != NULL && hosted->refused_version == offered->version &&
           hosted->refused_ms != 0 && cx_now_ms() - hosted->refused_ms < CHECK_AGAIN_MS;
}

/* Perhaps a newer release deployed this agent, and this one can't read its spec. The other nodes are told, so that one of
 * them runs the agent. */
static void refuse_unreadable(node_hosting *hosting, const char *node_id, const json_t *item,
                              const cx_err *why)
{
    const char *id = cx_json_text_or_empty(item, "id");
    node_placed offered = {.version = cx_json_int_or_zero(item, "version")};
    const node_placed *known = node_registry_placed(hosting->options.registry, id);
    cx_err err = *why, ignored;

    if (!cx_check_id("agent id", id, &ignored) || offered.version <= 0 ||
        (known != NULL && offered.version <= known->version))
        return;
    offered.id = cx_strdup(id);
    cx_hint(&err, "a newer release may know it: upgrade this node");
    refuse_version(hosting, node_id, &offered, false, &err);
    node_placed_free(&offered);
}

/* False when a signature was wrong. */
static bool learn_agent(node_hosting *hosting, const char *node_id, const json_t *item,
                        const json_t *orders)
{
    const node_hosting_options *options = &hosting->options;
    const char *id = cx_json_text_or_empty(item, "id");
    const char *signed_orders = cx_json_text_or_empty(orders, id);
    const node_placed *known = node_registry_placed(options->registry, id);
    int64_t expired_ms = 0;
    const node_orders_check check = {cx_tls_trust(options->tls), cx_wall_ms(),
                                     .expired_ms = &expired_ms};
    CX_AUTO(node_placed_free) node_placed offered = {0};
    CX_AUTO(node_placed_free) node_placed placed = {0};
    cx_identity who = {0};
    cx_err err;

    if (!node_placed_parse(item, node_id, &offered, &err)) {
        refuse_unreadable(hosting, node_id, item, &err);
        return true;
    }
    if (!node_placed_is_newer(&offered, known) ||
        node_placed_is_forgotten(&offered, check.now_ms) || was_just_refused(hosting, &offered))
        return true;
    if (signed_orders[0] == '\0') {
        cx_fail(&err, CX_PERMISSION, "nobody has signed this version");
        refuse_version(hosting, node_id, &offered, false, &err);
        return true;
    }
    if (!node_orders_read(signed_orders, known, &check, &placed, &who, &err) ||
        (strcmp(placed.id, id) != 0 &&
         !cx_fail(&err, CX_INVALID, "its order is about %s", placed.id))) {
        refuse_version(hosting, node_id, &offered, true, &err);
        return false;
    }
    if (node_placed_is_newer(&placed, known) &&
        (expired_ms == 0 || has_witnesses(hosting, node_id, &placed, expired_ms)))
        accept_version(hosting, node_id, &placed, &who);
    return true;
}

void node_hosting_learn(node_hosting *hosting, const char *node_id, const json_t *registry)
{
    const json_t *list = json_object_get(registry, "placed");
    const json_t *orders = json_object_get(registry, "orders"), *item;
    size_t i, wrong = 0;

    if (json_array_size(list) > NODE_PLACED_MAX * 2)
        return;
    node_witnesses_begin(hosting->witnesses, node_id, registry);
    hosting->generation++; /* the peer may be able to run other agents now */
    json_array_foreach (list, i, item)
        if (wrong < CHECKS_MAX)
            wrong += !learn_agent(hosting, node_id, item, orders);
    node_hosting_look(hosting);
}
