/* Which nodes a command talks to: from --node, --all or stdin to a list of addresses. */
#include <string.h>

#include "api/client.h"
#include "api/entry.h"
#include "base/text.h"
#include "base/time.h"
#include "config/workstation.h"
#include "gossip/control.h"

enum {
    GOSSIP_TIMEOUT_MS = 3000, /* a local socket: an agent that is well answers in no time */
    CLUSTER_TIMEOUT_MS = 5000,
};

/* ---- what a document says about nodes */

static bool has_node(const cx_api_nodes *nodes, const char *node_id, const char *api_addr)
{
    for (size_t i = 0; i < nodes->count; i++)
        if (strcmp(nodes->items[i].node_id, node_id) == 0 &&
            strcmp(nodes->items[i].api_addr, api_addr) == 0)
            return true;
    return false;
}

static bool add_checked(cx_api_nodes *nodes, const char *node_id, const char *api_addr,
                        const char *status, cx_err *err)
{
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port = 0;

    if (node_id[0] == '\0' && api_addr[0] == '\0')
        return cx_fail(err, CX_INVALID, "a node has neither node_id nor api_addr");
    if (node_id[0] != '\0' && !cx_check_id("node_id", node_id, err))
        return false;
    if (api_addr[0] != '\0' && !cx_parse_host_port(api_addr, CX_API_PORT, &host, &port, err))
        return false;
    if (nodes->count >= CX_API_NODES_MAX)
        return cx_fail(err, CX_TOO_LARGE, "more than %d nodes", CX_API_NODES_MAX);
    if (!has_node(nodes, node_id, api_addr))
        cx_api_nodes_add(nodes, node_id, api_addr, status);
    return true;
}

/* A node object, or a text: its id, or an address. */
static bool add_node(cx_api_nodes *nodes, const json_t *json, cx_err *err)
{
    const char *text = json_string_value(json);

    if (text != NULL)
        return strchr(text, ':') != NULL ? add_checked(nodes, "", text, "", err)
                                         : add_checked(nodes, text, "", "", err);
    if (!json_is_object(json))
        return cx_fail(err, CX_INVALID, "a node must be an object or a text");
    return add_checked(nodes, cx_json_text_or_empty(json, "node_id"), cx_api_member_address(json),
                       cx_json_text_or_empty(json, "status"), err);
}

/* ---- the cluster */

/* Whether the configuration names this node. Else its node_id was only derived from the host's
 * name, as on an operator's own machine, where the configuration has just the address of some
 * node. */
static bool has_node_id(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *values = cx_config_to_json(config, true);
    const char *origin = cx_json_text_or_empty(json_object_get(values, "node_id"), "origin");

    return strcmp(origin, "derived") != 0 && strcmp(origin, "default") != 0;
}

/* Appends this host's own node. */
static void add_own(const cx_config *config, cx_api_nodes *nodes)
{
    CX_AUTO(cx_free) char *host = NULL;
    CX_AUTO(cx_free) char *loopback = NULL;
    cx_err ignored = {0};
    uint16_t port = 0;

    /* An address that binds every interface is no address to connect to. */
    if (cx_parse_host_port(config->api_addr, CX_API_PORT, &host, &port, &ignored) &&
        (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0))
        loopback = cx_format(strcmp(host, "::") == 0 ? "[::1]:%u" : "127.0.0.1:%u", port);
    cx_api_nodes_add(nodes, has_node_id(config) ? config->node_id : "",
                     loopback != NULL ? loopback : config->api_addr, "");
}

/* Members and status in one document, as the node API gives them. */
static bool ask_gossip(cx_api *api, int64_t timeout_ms, json_t **cluster, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_config_run(cx_api_config(api), "gossip.sock");
    CX_AUTO(cx_local_close) cx_local *control = NULL;
    CX_AUTO(cx_json_free) json_t *ask_members = json_pack("{s:s}", "command", "members");
    CX_AUTO(cx_json_free) json_t *ask_status = json_pack("{s:s}", "command", "status");
    CX_AUTO(cx_json_free) json_t *members = NULL;
    CX_AUTO(cx_json_free) json_t *status = NULL;

    if (!cx_control_open(path, timeout_ms, &control, err) ||
        !cx_local_ask(control, ask_members, timeout_ms, &members, err) ||
        !cx_local_ask(control, ask_status, timeout_ms, &status, err))
        return false;
    json_object_set_new(members, "status", CX_TAKE(status));
    *cluster = CX_TAKE(members);
    return true;
}

static bool find_member(cx_api *api, const char *node_id, cx_api_nodes *nodes, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    size_t at;
    json_t *member;

    if (!cx_api_cluster(api, CLUSTER_TIMEOUT_MS, &cluster, err))
        return cx_wrap(err, "find node %s", node_id);
    json_array_foreach (json_object_get(cluster, "members"), at, member)
        if (cx_json_has_text(member, "node_id", node_id))
            return add_checked(nodes, node_id, cx_api_member_address(member),
                               cx_json_text_or_empty(member, "status"), err);
    cx_fail(err, CX_NOT_FOUND, "no member is named %s", node_id);
    return cx_hint(err, "caxton cluster members lists them; an address has a port: HOST:PORT");
}

static bool find_alive(cx_api *api, cx_api_nodes *nodes, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    size_t at;
    json_t *member;

    if (!cx_api_cluster(api, CLUSTER_TIMEOUT_MS, &cluster, err))
        return cx_wrap(err, "find the members");
    json_array_foreach (json_object_get(cluster, "members"), at, member) {
        const char *status = cx_json_text_or_empty(member, "status");

        /* A member without an API address is no node of ours (a serf agent, say). */
        if (strcmp(status, "alive") == 0 && cx_api_member_address(member)[0] != '\0' &&
            !add_checked(nodes, cx_json_text_or_empty(member, "node_id"),
                         cx_api_member_address(member), status, err))
            return false;
    }
    return true;
}

/* Fills in the addresses of nodes that were named by id alone. */
static bool find_addresses(cx_api *api, cx_api_nodes *nodes, cx_err *err)
{
    for (size_t i = 0; i < nodes->count; i++) {
        cx_api_node named = nodes->items[i];
        CX_AUTO(cx_api_nodes_free) cx_api_nodes found = {0};

        if (named.api_addr[0] != '\0')
            continue;
        if (strcmp(named.node_id, cx_api_config(api)->node_id) == 0 &&
            (has_node_id(cx_api_config(api)) || !cx_config_is_workstation(cx_api_config(api))))
            add_own(cx_api_config(api), &found);
        else if (!find_member(api, named.node_id, &found, err))
            return false;
        nodes->items[i] = found.items[0];
        found.items[0] = named;
    }
    return true;
}

/* ---- public */

bool cx_api_targets(cx_api *api, const cx_target *target, const json_t *listed, cx_api_nodes *nodes,
                    cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes found = {0};

    if ((target->node != NULL) + target->all + (listed != NULL) > 1)
        return cx_fail(err, CX_USAGE, "--node, --all and `-` exclude each other");
    if (listed != NULL) {
        if (!cx_api_nodes_from_json(listed, &found, err))
            return false;
    } else if (target->all) {
        if (!find_alive(api, &found, err))
            return false;
        if (found.count == 0)
            return cx_fail(err, CX_UNAVAILABLE, "no alive member has a node API");
    } else if (target->node != NULL && strchr(target->node, ':') != NULL) {
        if (!add_checked(&found, "", target->node, "", err))
            return cx_wrap(err, "--node");
    } else if (target->node != NULL) {
        if (!add_checked(&found, target->node, "", "", err))
            return cx_wrap(err, "--node");
    } else {
        add_own(cx_api_config(api), &found);
    }
    if (!find_addresses(api, &found, err))
        return false;
    *nodes = found;
    found = (cx_api_nodes){0};
    return true;
}

bool cx_api_nodes_from_json(const json_t *list, cx_api_nodes *nodes, cx_err *err)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!add_node(nodes, json_array_get(list, i), err))
            return false;
    return true;
}

bool cx_api_named(cx_api *api, const char *const *names, size_t count, cx_api_nodes *nodes,
                  cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *list = json_array();

    for (size_t i = 0; i < count; i++)
        json_array_append_new(list, cx_json_text(names[i]));
    return cx_api_targets(api, &(cx_target){0}, list, nodes, err);
}

bool cx_api_cluster(cx_api *api, int64_t timeout_ms, json_t **cluster, cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes own = {0};
    cx_err gossip = {0};
    int64_t deadline_ms = cx_now_ms() + timeout_ms;

    if (cx_config_is_workstation(cx_api_config(api)))
        return cx_api_entry(api, timeout_ms, &own, cluster, err);
    if (ask_gossip(api, timeout_ms < GOSSIP_TIMEOUT_MS ? timeout_ms : GOSSIP_TIMEOUT_MS, cluster,
                   &gossip))
        return true;
    if (gossip.code == CX_INTERRUPTED) {
        *err = gossip;
        return false;
    }
    add_own(cx_api_config(api), &own);
    if (cx_api_call(api, &own.items[0], "GET", "/api/v1/cluster", NULL, deadline_ms - cx_now_ms(),
                    cluster, err))
        return true;
    /* Neither is there: the socket is what an operator on this host would look at first. */
    if (err->code == CX_UNAVAILABLE)
        *err = gossip;
    return false;
}

const char *cx_api_member_address(const json_t *member)
{
    const char *address = cx_json_text_or_empty(member, "api_addr");

    if (address[0] != '\0')
        return address;
    return cx_json_text_or_empty(json_object_get(member, "tags"), "api");
}
