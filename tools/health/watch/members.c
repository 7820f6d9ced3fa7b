#include "members.h"

#include <string.h>

#include "health/collect/collect.h"

void watch_members_open(watch_members *members)
{
    *members = (watch_members){.watchers_seen = json_object()};
}

void watch_members_free(watch_members *members)
{
    cx_json_free(&members->cluster);
    cx_api_nodes_free(&members->nodes);
    cx_list_free(&members->subjects);
    cx_list_free(&members->watchers);
    cx_api_nodes_free(&members->watcher_nodes);
    cx_json_free(&members->watchers_seen);
}

static void add_member(watch_members *members, const json_t *member, int64_t wall_ms)
{
    const char *status = cx_json_text_or_empty(member, "status");
    const char *node_id = cx_json_text_or_empty(member, "node_id");
    const char *listens = cx_json_text_or_empty(json_object_get(member, "tags"), "watch");

    if (strcmp(status, "left") == 0 || strcmp(status, "leaving") == 0)
        return;
    cx_list_add(&members->subjects, node_id);
    if (listens[0] == '\0' || strcmp(status, "failed") == 0)
        return;
    cx_list_add(&members->watchers, node_id);
    json_object_set_new(members->watchers_seen, node_id, json_integer((json_int_t)wall_ms));
    cx_api_nodes_add(&members->watcher_nodes, node_id, listens, status);
}

/* Nobody misses the watcher of a node that left. */
static void forget_watchers(watch_members *members)
{
    const char *node_id;
    json_t *seen;
    void *next;

    json_object_foreach_safe(members->watchers_seen, next, node_id,
                             seen) if (!cx_list_has(&members->subjects, node_id))
        json_object_del(members->watchers_seen, node_id);
}

bool watch_members_take(watch_members *members, const json_t *cluster, int64_t asked_ms,
                        int64_t wall_ms)
{
    size_t at;
    json_t *member;

    if (asked_ms < members->asked_ms)
        return false;
    members->asked_ms = asked_ms;
    cx_json_free(&members->cluster);
    members->cluster = json_incref((json_t *)cluster);
    cx_api_nodes_free(&members->nodes);
    health_members(cluster, &members->nodes);
    cx_list_free(&members->subjects);
    cx_list_free(&members->watchers);
    cx_api_nodes_free(&members->watcher_nodes);
    json_array_foreach (json_object_get(cluster, "members"), at, member)
        add_member(members, member, wall_ms);
    forget_watchers(members);
    return true;
}

/* ---- for a restart */

static json_t *nodes_to_json(const cx_api_nodes *nodes)
{
    json_t *list = json_array();

    for (size_t i = 0; i < nodes->count; i++) {
        const cx_api_node *node = &nodes->items[i];

        json_array_append_new(
            list, json_pack("{s:o, s:o, s:o}", "node_id", cx_json_text(node->node_id), "api_addr",
                            cx_json_text(node->api_addr), "status", cx_json_text(node->status)));
    }
    return list;
}

static void nodes_from_json(cx_api_nodes *nodes, const json_t *list)
{
    size_t at;
    json_t *node;

    cx_api_nodes_free(nodes);
    json_array_foreach ((json_t *)list, at, node)
        cx_api_nodes_add(nodes, cx_json_text_or_empty(node, "node_id"),
                         cx_json_text_or_empty(node, "api_addr"),
                         cx_json_text_or_empty(node, "status"));
}

void watch_members_to_state(const watch_members *members, json_t *state)
{
    json_object_set_new(state, "watchers", cx_json_texts(&members->watchers));
    json_object_set_new(state, "watcher_nodes", nodes_to_json(&members->watcher_nodes));
    json_object_set_new(state, "members", nodes_to_json(&members->nodes));
    json_object_set_new(state, "seen_watchers", json_deep_copy(members->watchers_seen));
}

void watch_members_from_state(watch_members *members, const json_t *state)
{
    nodes_from_json(&members->nodes, json_object_get(state, "members"));
    nodes_from_json(&members->watcher_nodes, json_object_get(state, "watcher_nodes"));
    json_object_update(members->watchers_seen, json_object_get(state, "seen_watchers"));
}
