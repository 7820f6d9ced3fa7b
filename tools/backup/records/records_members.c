/* What a proof says of the cluster: the members, which a recovery asks, and this one's tags. A part of records.h. */
#include <string.h>

#include "api/entry.h"
#include "config/settings.h"
#include "records.h"

enum { PROOF_MEMBERS_MAX = 128 }; /* with the longest names, they still fit into a proof */

/* A node that is stopped announces no API. Its port is most likely that of this host. */
static char *guess_api(const cx_config *config, const char *gossip_addr)
{
    const char *end = strrchr(gossip_addr, ':') ?: gossip_addr;

    return cx_format("%.*s%s", (int)(end - gossip_addr), gossip_addr,
                     strrchr(config->api_advertise_addr, ':') ?: "");
}

static void add_member(json_t *members, const char *node_id, const char *api_addr)
{
    cx_err ignored;

    if (json_object_size(members) < PROOF_MEMBERS_MAX &&
        record_check_member(node_id, api_addr, &ignored))
        json_object_set_new(members, node_id, json_string(api_addr));
}

json_t *record_list_members(const cx_config *config, const json_t *known)
{
    CX_AUTO(cx_json_free) json_t *of_gossip = cx_api_local_members(config);
    json_t *members = json_object(), *member;
    const char *node_id;
    size_t at;

    if (of_gossip == NULL)
        json_object_foreach ((json_t *)known, node_id, member)
            add_member(members, node_id, json_string_value(member) ?: "");
    json_array_foreach (of_gossip, at, member) {
        CX_AUTO(cx_free) char *guess = guess_api(config, cx_json_text_or_empty(member, "addr"));
        const char *api_addr = json_string_value(json_object_get(member, "api_addr"));

        node_id = cx_json_text_or_empty(member, "node_id");
        if (json_is_true(json_object_get(member, "node_missing")))
            api_addr = json_string_value(json_object_get(known, node_id)) ?: guess;
        /* A recovery would take its own loopback for this host. */
        if (cx_config_has_closed_ports(config) && strcmp(node_id, config->node_id) == 0)
            api_addr = config->open.api_advertise_addr;
        if (api_addr != NULL && !cx_json_has_text(member, "status", "left"))
            add_member(members, node_id, api_addr);
    }
    return members;
}

json_t *record_list_tags(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *all = cx_settings_tags(config);
    json_t *tags = json_object(), *value;
    const char *key;

    json_object_foreach (all, key, value) {
        CX_AUTO(cx_free) char *tag = cx_format("%s=%s", key, cx_json_text_or_empty(all, key));
        cx_err ignored;

        if (cx_config_check_tag(tag, &ignored))
            json_object_set(tags, key, value);
    }
    return tags;
}
