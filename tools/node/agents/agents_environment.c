/* The environment variables with which an agent's program starts. */
#include <string.h>
#include <unistd.h>

#include "agents_private.h"
#include "base/text.h"
#include "program.h"

/* Unless the spec sets the variable. */
static void add_default(const node_agent *agent, const char *name, const char *value, cx_list *env)
{
    const cx_list *set = &agent->spec->env;
    size_t size = strlen(name);

    for (size_t i = 0; i < set->count; i++)
        if (strncmp(set->items[i], name, size) == 0 && set->items[i][size] == '=')
            return;
    cx_list_take(env, cx_format("%s=%s", name, value));
}

/* Into a pipe programs print by the KiB, not by the line: an answer would never come. Filters are started as `stdbuf -oL`
 * does it; programs that were written as agents are spared a foreign library. */
static void add_line_buffering(const node_agent *agent, cx_list *env)
{
    static const char library[] = "/usr/libexec/coreutils/libstdbuf.so";

    add_default(agent, "PYTHONUNBUFFERED", "1", env);
    if (agent->spec->protocol != NODE_PROTOCOL_LINES || access(library, R_OK) != 0)
        return;
    add_default(agent, "LD_PRELOAD", library, env);
    add_default(agent, "_STDBUF_O", "L", env);
}

char **worker_make_environment(const agent_worker *worker, const char *mark, cx_list *env)
{
    const node_agent *agent = worker->agent;
    const node_agents_options *options = &agent->agents->options;
    char **array;

    add_default(agent, "PATH", node_program_path(), env);
    add_default(agent, "HOME", agent->folder, env);
    add_default(agent, "LANG", "C.UTF-8", env);
    add_line_buffering(agent, env);
    cx_list_take(env, cx_format("CX_AGENT_ID=%s", agent->spec->id));
    if (agent->spec->workers > 1)
        cx_list_take(env, cx_format("CX_WORKER=%d", worker->number));
    cx_list_take(env, cx_format("CX_NODE_ID=%s", options->node_id));
    cx_list_take(env, cx_format("CX_CLUSTER=%s", options->cluster));
    cx_list_take(env, node_process_owner_mark(options->data_dir));
    if (mark != NULL)
        cx_list_take(env, cx_guard_entry(mark));
    for (size_t i = 0; i < agent->spec->env.count; i++)
        cx_list_add(env, agent->spec->env.items[i]);
    array = cx_alloc(env->count + 1, sizeof *array);
    memcpy(array, env->items, env->count * sizeof *array);
    return array;
}
