/* Selects agents from the nodes' answers, and shortens them for a table. */
#include "agents.h"
#include "base/time.h"

/* What a person wants to see of an agent in a line; `show` has the rest. */
static const char *const columns[] = {
    "id",        "node_id",   "state",  "priority", "placement",   "delayed", "queued",
    "in_flight", "processed", "failed", "restarts", "last_active", "changed"};

json_t *agents_selected(const cx_gathered *gathered, const cx_api_nodes *nodes,
                        const cx_agent_selection *selection)
{
    CX_AUTO(cx_json_free) json_t *all = cx_gathered_list(gathered, nodes, "agents");
    json_t *selected = json_array();
    int64_t wall_ms = cx_wall_ms();
    size_t at;
    json_t *agent;

    json_array_foreach (all, at, agent)
        if (cx_agent_selected(agent, selection, wall_ms))
            json_array_append(selected, agent);
    return selected;
}

json_t *agents_rows(const cx_run *run, json_t *agents)
{
    json_t *rows = NULL;
    size_t at;
    json_t *agent;

    if (!run->table)
        return agents;
    rows = json_array();
    json_array_foreach (agents, at, agent) {
        json_t *row = json_object();

        for (size_t i = 0; i < CX_COUNT(columns); i++) {
            json_t *value = json_object_get(agent, columns[i]);

            if (value != NULL)
                json_object_set(row, columns[i], value);
        }
        json_array_append_new(rows, row);
    }
    json_decref(agents);
    return rows;
}
