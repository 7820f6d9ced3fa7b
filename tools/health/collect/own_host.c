#include "own_host.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/time.h"
#include "command/kit_note.h"
#include "config/address.h"
#include "config/workstation.h"
#include "health/checks/host_checks.h"
#include "health/checks/judge.h"
#include "health/host/cut_restores.h"

enum { CALL_MS = 2000 };

static bool answers_locally(cx_api *api)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes own = {0};
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    cx_err ignored;

    return cx_api_targets(api, &(cx_target){0}, NULL, &own, &ignored) &&
           cx_api_call(api, &own.items[0], "GET", "/api/v1/node", NULL, CALL_MS, &answer, &ignored);
}

static const char *find_lost_address(const cx_config *config, cx_api *api)
{
    if (cx_config_is_workstation(config))
        return NULL;
    if (cx_address_is_foreign(config->bind_addr))
        return config->bind_addr;
    if (cx_address_is_foreign(config->api_addr))
        return config->api_addr;
    return api != NULL && cx_address_is_foreign(config->advertise_addr) && answers_locally(api)
               ? config->advertise_addr
               : NULL;
}

bool health_has_lost_address(const cx_config *config, cx_api *api, cx_err *reason)
{
    const char *lost = find_lost_address(config, api);

    if (lost == NULL)
        return false;

    CX_AUTO(cx_free) char *with_port = cx_address_combine(lost, config->advertise_addr);
    CX_AUTO(cx_free) char *successor = cx_address_find_successor(with_port);

    if (successor != NULL && cx_address_port(successor) == CX_CONFIG_GOSSIP_PORT)
        *strrchr(successor, ':') = '\0';
    cx_fail(reason, CX_CONFIG,
            "this host no longer has the address %.*s; if that stays so, run `sudo caxton "
            "bootstrap --reconfigure --advertise-addr %s`",
            (int)(strrchr(lost, ':') - lost), lost, successor ?: "ADDRESS");
    return true;
}

void health_add_access(const cx_config *config, cx_health health, const cx_err *reason,
                       json_t *checks)
{
    CX_AUTO(cx_free)
    char *message =
        cx_format("%s%s%s", reason->message, reason->hint[0] != '\0' ? "; " : "", reason->hint);
    json_t *result = cx_judge_as(NULL, (cx_judged){"node", config->node_id, CX_CHECK_ACCESS}, NULL,
                                 "", health, message, checks);
    /* Other messages may quote the CA, whose commands are not for pasting. */
    const char *advice = reason->code == CX_CONFIG ? reason->message : reason->hint;
    const char *command = strchr(advice, '`');

    json_object_set_new(result, "code", json_string(cx_code_word(reason->code)));
    if (command != NULL)
        json_object_set_new(result, "command",
                            cx_json_text_n(command + 1, strcspn(command + 1, "`")));
}

void health_look_for_own_kit(const cx_config *config, json_t *node)
{
    json_t *note = json_object_get(json_object_get(node, "recovery"), "unsaved");
    json_t *kit = cx_kit_note_find_written(config);
    const char *noted = cx_json_text_or_empty(json_object_get(note, "kit"), "path");

    if (kit != NULL)
        json_object_set_new(note, "kit", kit);
    else if (access(noted, F_OK) < 0 && errno == ENOENT)
        json_object_del(note, "kit");
}

bool health_has_needless_ports(const cx_config *config, const json_t *cluster)
{
    const json_t *member;
    size_t at;

    json_array_foreach (json_object_get(cluster, "members"), at, member)
        if (!cx_json_has_text(member, "node_id", config->node_id) &&
            !cx_json_has_text(member, "status", "left"))
            return false;
    if (cluster == NULL || !cx_config_uses_systemd(config->path))
        return false;
    return config->ports == CX_PORTS_CLOSING ||
           (config->ports == CX_PORTS_UNCHOSEN && config->bootstrap_expect == 1 &&
            !(cx_address_is_loopback(config->bind_addr) &&
              cx_address_is_loopback(config->api_addr)));
}

static json_t *make_leftover(const char *node_id, const json_t *restore)
{
    static const char *const keys[] = {"command", "take_back"};
    json_t *commands = json_array();

    for (size_t i = 0; i < CX_COUNT(keys); i++)
        if (json_object_get(restore, keys[i]) != NULL)
            json_array_append_new(commands,
                                  json_pack("{s:O, s:s}", "command",
                                            json_object_get(restore, keys[i]), "node_id", node_id));
    return json_pack("{s:O, s:o}", "message", json_object_get(restore, "message"), "commands",
                     commands);
}

void health_check_own_restores(const cx_config *config, const cx_health_policy *policy,
                               json_t *checks)
{
    CX_AUTO(cx_json_free) json_t *restores = geteuid() == 0 ? host_list_cut_restores(config) : NULL;
    CX_AUTO(cx_json_free) json_t *fresh = json_array(), *leftovers = json_array();
    json_t *item;
    size_t at;

    cx_health_check_restores(policy, config->node_id, restores, fresh);
    if (json_array_size(fresh) == 0)
        return;
    json_array_foreach (restores, at, item)
        json_array_append_new(leftovers, make_leftover(config->node_id, item));
    if (json_array_size(leftovers) > 0)
        json_object_set(json_array_get(fresh, 0), "leftovers", leftovers);
    json_array_foreach (checks, at, item)
        if (cx_json_has_text(item, "name", cx_check_name(CX_CHECK_UNFINISHED_RESTORE)) &&
            cx_json_has_text(item, "node_id", config->node_id)) {
            json_array_set(checks, at, json_array_get(fresh, 0));
            return;
        }
    if (json_array_size(leftovers) > 0)
        json_array_extend(checks, fresh);
}

void health_check_own_host(const cx_config *config, const cx_health_policy *policy, json_t *checks)
{
    CX_AUTO(cx_free) char *path = cx_config_results(config);
    CX_AUTO(cx_json_free) json_t *document = json_object();
    cx_health_node node = {.node_id = config->node_id, .node = document};
    json_t *results = NULL;
    cx_err ignored;

    if (!cx_json_read_file(path, CX_JSON_DOCUMENT_MAX, &results, &ignored))
        return;
    json_object_set_new(document, "services", results);
    cx_health_check_host(policy, &node, cx_wall_ms(), checks);
    cx_health_check_services(&node, 1, cx_wall_ms(), checks);
    /* Only the nodes know the beats. */
    for (size_t i = json_array_size(checks); i-- > 0;)
        if (cx_json_has_text(json_array_get(checks, i), "node_id", ""))
            json_array_remove(checks, i);
}
