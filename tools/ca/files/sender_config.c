#include "sender_config.h"

#include <string.h>

#include "api/entry.h"
#include "base/text.h"
#include "config/sender.h"

enum { OTHERS_MAX = 8 };

static const char *find_address(const json_t *nodes, const char *node_id)
{
    const json_t *node;
    size_t i;

    json_array_foreach (nodes, i, node)
        if (cx_json_has_text(node, "node_id", node_id))
            return cx_api_member_address(node);
    return "";
}

static void add_node(json_t *nodes, const char *node_id, const char *api_addr)
{
    json_array_append_new(nodes, json_pack("{s:s, s:s}", "node_id", node_id, "api_addr", api_addr));
}

static void add_others(json_t *nodes, const cx_config *config, const char *path)
{
    CX_AUTO(cx_json_free)
    json_t *before = cx_sender_read_nodes(path), *members = cx_api_local_members(config);
    const json_t *listed = members != NULL ? members : before, *member;
    CX_AUTO(cx_list_free) cx_list ids = {0};
    size_t i;

    json_array_foreach (listed, i, member)
        cx_list_add(&ids, cx_json_text_or_empty(member, "node_id"));
    cx_list_sort(&ids);
    for (i = 0; i < ids.count && json_array_size(nodes) <= OTHERS_MAX; i++) {
        const char *address = find_address(listed, ids.items[i]);
        CX_AUTO(cx_free) char *host = NULL;
        uint16_t port = 0;
        cx_err ignored;

        if (address[0] == '\0') /* its node is restarting */
            address = find_address(before, ids.items[i]);
        if (strcmp(ids.items[i], config->node_id) != 0 &&
            cx_check_id("node", ids.items[i], &ignored) &&
            cx_parse_host_port(address, 0, &host, &port, &ignored))
            add_node(nodes, ids.items[i], address);
    }
}

/* New reference; NULL: the text is no JSON. */
static json_t *parse_without_nodes(cx_bytes text)
{
    json_t *values = json_loadb((const char *)text.data, text.size, 0, NULL);

    json_object_del(values, "nodes");
    return values;
}

bool ca_sender_config_is_alike(cx_bytes one, cx_bytes other)
{
    CX_AUTO(cx_json_free) json_t *first = parse_without_nodes(one);
    CX_AUTO(cx_json_free) json_t *second = parse_without_nodes(other);

    return json_equal(first, second);
}

char *ca_sender_config_text(const cx_config *config, const char *api_addr, const char *path)
{
    CX_AUTO(cx_json_free)
    json_t *values = json_pack("{s:s, s:s, s:s, s:[]}", "cluster", config->cluster, "node_id",
                               config->node_id, "api_addr", api_addr, "nodes");
    CX_AUTO(cx_free) char *line = NULL;

    add_node(json_object_get(values, "nodes"), config->node_id, api_addr);
    add_others(json_object_get(values, "nodes"), config, path);
    line = cx_json_line(values);
    return cx_format("%s\n", line);
}
