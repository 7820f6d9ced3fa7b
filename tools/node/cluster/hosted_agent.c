/* What this node does about one agent with placement any: starts, updates and ends its copy here, and moves its queue. */
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "hosting_private.h"
#include "node/agents/program.h"
#include "node/store/queue_embedded.h"
#include "placement.h"

enum {
    /* How long this node counts as unable to run an agent, before it tries again. */
    UNABLE_FIRST_MS = 5 * 60 * 1000,
    UNABLE_MAX_MS = 60 * 60 * 1000,
    ROOM_MS = 10 * 1000, /* so often one agent may come that max_agents kept away */
    SETTLE_MS = 5000,
    SUSPEND_MS = 30 * 1000,
};

/* ---- its queue */

static void on_moved(bool changed, const cx_err *err, void *arg)
{
    hosted_agent *hosted = arg;

    (void)changed;
    hosted->is_moving_queue = false;
    if (err != NULL)
        cx_log_error(hosted->hosting->options.log, CX_ERROR, "hand_over_failed", err);
}

static void hand_over(hosted_agent *hosted)
{
    node_queue *queue = hosted->hosting->options.queue;
    CX_AUTO(cx_free) char *to = cx_format(NODE_LANE_OUT "%s", hosted->id);

    hosted->is_moving_queue = true;
    cx_log_write(hosted->hosting->options.log, CX_INFO, "handing_over", "{s:s, s:I}", "agent",
                 hosted->id, "queued", (json_int_t)node_queue_counts(queue, hosted->id).queued);
    node_queue_hand_over(queue, hosted->id, to, on_moved, hosted);
}

/* The agent's next host claims its lane in the shared store. Only a change of placement leaves messages behind. */
static void follow_placement(hosted_agent *hosted, const node_target *target)
{
    const node_hosting_options *options = &hosted->hosting->options;

    hosted->is_moving_queue = true;
    node_shared_follow(options->shared, hosted->id,
                       node_router_lane(options->router, hosted->id, target).host, on_moved,
                       hosted);
}

static void drop_queue(hosted_agent *hosted)
{
    hosted->is_moving_queue = true;
    node_queue_drop(hosted->hosting->options.queue, hosted->id, "the agent was removed", on_moved,
                    hosted);
}

/* Messages may wait here although the agent has no copy here: it moved, or this node restarted. */
static void clear_queue(hosted_agent *hosted, bool is_placed)
{
    const node_hosting_options *options = &hosted->hosting->options;
    node_counts counts = node_queue_counts(options->queue, hosted->id);
    node_target target;

    if (hosted->is_moving_queue || counts.queued + counts.delayed <= 0 ||
        node_agents_find(options->agents, hosted->id) != NULL ||
        node_agents_is_leaving(options->agents, hosted->id))
        return;
    target = node_router_find(options->router, hosted->id, hosted->id);
    if (target.kind == NODE_TARGET_PEER && options->shared != NULL)
        follow_placement(hosted, &target);
    else if (target.kind == NODE_TARGET_PEER)
        hand_over(hosted);
    else if (!is_placed && target.kind == NODE_TARGET_UNKNOWN && hosted->hosting->ready)
        drop_queue(hosted);
}

/* ---- what this node can't run */

/* Other nodes are told, so that one of them runs the agent. version 0: this node can run it. */
static void set_unable_version(hosted_agent *hosted, int64_t version, const char *why)
{
    node_hosting *hosting = hosted->hosting;

    if (hosted->unable_version == version)
        return;
    hosted->unable_version = version;
    hosting->generation++;
    node_hosting_announce(hosting);
    if (version != 0)
        cx_log_write(hosting->options.log, CX_WARN, "agent_unable", "{s:s, s:o}", "agent",
                     hosted->id, "reason", cx_json_text(why));
}

static bool has_room(const node_hosting *hosting)
{
    const node_hosting_options *options = &hosting->options;

    return (int64_t)node_agents_count(options->agents) < options->config->max_agents;
}

static void refuse_for_room(hosted_agent *hosted, const node_placed *placed)
{
    if (hosted->unable_version == placed->version)
        return;
    hosted->no_room = true;
    set_unable_version(hosted, placed->version, "this node has max_agents already");
}

/* Whether this node should try again to run the agent. Each try stops the copy that runs elsewhere, so it needs a reason. */
static bool should_try_again(hosted_agent *hosted, const node_placed *placed)
{
    node_hosting *hosting = hosted->hosting;
    CX_AUTO(cx_free) char *program = NULL;
    int64_t now_ms = cx_now_ms();
    cx_err err;

    if (hosted->unable_version != placed->version)
        return true;
    if (hosted->no_room) {
        if (!has_room(hosting) || now_ms < hosting->room_ms)
            return false;
        hosting->room_ms = now_ms + ROOM_MS;
        return true;
    }
    if (now_ms < hosted->retry_ms)
        return false;
    hosted->retry_ms = now_ms + UNABLE_FIRST_MS;
    return node_program_find(placed->spec->command.items[0], &program, &err);
}

static void check_start(hosted_agent *hosted, const node_placed *placed)
{
    const char *problem =
        hosted->agent == NULL || hosted->leaving || hosted->version != placed->version
            ? NULL
            : node_agent_start_problem(hosted->agent);
    int64_t now_ms = cx_now_ms();

    if (problem == NULL) {
        if (hosted->unable_version != 0 &&
            (hosted->agent == NULL ? should_try_again(hosted, placed)
                                   : node_agent_is_steady(hosted->agent)))
            set_unable_version(hosted, 0, NULL);
        return;
    }
    if (hosted->unable_version == placed->version)
        return;
    hosted->no_room = false;
    hosted->backoff.first_ms = UNABLE_FIRST_MS;
    hosted->backoff.max_ms = hosted->backoff.healthy_ms = UNABLE_MAX_MS;
    hosted->retry_ms = now_ms + cx_backoff_after(&hosted->backoff, now_ms - hosted->retry_ms, 0);
    set_unable_version(hosted, placed->version, problem);
}

/* ---- its copy */

static void on_settled(node_agent *agent, bool reached, void *arg)
{
    (void)agent;
    (void)reached;
    node_hosting_announce(arg);
}

static void on_copy_gone(node_agent *agent, bool reached, void *arg)
{
    hosted_agent *hosted = arg;

    if (!reached) { /* SIGKILL can't end the process: the lease stays as long as it lives */
        node_agent_await_gone(agent, on_copy_gone, hosted);
        return;
    }
    hosted->agent = NULL;
    if (hosted->removing)
        drop_queue(hosted);
    hosted->leaving = hosted->hurried = hosted->removing = false;
    node_hosting_look(hosted->hosting);
}

static void keep_version(hosted_agent *hosted, const node_placed *placed)
{
    hosted->version = placed->version;
    cx_free(&hosted->changed_by);
    hosted->changed_by = cx_strdup(placed->by);
}

static void start_copy(hosted_agent *hosted, const node_placed *placed)
{
    const node_hosting_options *options = &hosted->hosting->options;

    if (node_agents_find(options->agents, hosted->id) != NULL ||
        node_agents_is_leaving(options->agents, hosted->id))
        return;
    if (!has_room(hosted->hosting)) {
        refuse_for_room(hosted, placed);
        return;
    }
    cx_log_write(options->log, CX_INFO, "agent_hosted", "{s:s, s:I}", "agent", hosted->id, "fence",
                 (json_int_t)node_held_leases_fence(options->held_leases, hosted->id));
    keep_version(hosted, placed);
    hosted->agent =
        node_agents_put(options->agents, node_spec_copy(placed->spec), placed->suspended);
    node_hosting_announce(hosted->hosting);
    node_agent_settle(hosted->agent, SETTLE_MS, on_settled, hosted->hosting);
}

static void retire_copy(hosted_agent *hosted, int64_t timeout_ms)
{
    cx_log_write(hosted->hosting->options.log, CX_INFO, "agent_leaves", "{s:s, s:I}", "agent",
                 hosted->id, "patience_ms", (json_int_t)timeout_ms);
    hosted->leaving = true;
    node_agent_retire(hosted->agent, timeout_ms, on_copy_gone, hosted);
    node_hosting_announce(hosted->hosting);
}

void node_hosted_end(hosted_agent *hosted)
{
    if (!hosted->leaving)
        retire_copy(hosted, 0);
    if (hosted->agent == NULL || hosted->hurried)
        return;
    hosted->hurried = true;
    node_agent_hurry(hosted->agent, NODE_LEASE_GRACE_MS);
}

static void remove_copy(hosted_agent *hosted)
{
    hosted->leaving = hosted->removing = true;
    node_agent_remove(hosted->agent, on_copy_gone, hosted);
    node_hosting_announce(hosted->hosting);
}

/* Brings the copy to the newest version of its spec. */
static void update_copy(hosted_agent *hosted, const node_placed *placed)
{
    const node_hosting_options *options = &hosted->hosting->options;
    bool suspended = node_agent_is_suspended(hosted->agent);

    if (hosted->version == placed->version && strcmp(hosted->changed_by, placed->by) == 0)
        return;
    keep_version(hosted, placed);
    if (!node_spec_equal(node_agent_spec(hosted->agent), placed->spec))
        node_agents_put(options->agents, node_spec_copy(placed->spec), placed->suspended);
    if (placed->suspended && !suspended)
        node_agent_suspend(hosted->agent, SUSPEND_MS, on_settled, hosted->hosting);
    else if (!placed->suspended && suspended &&
             !options->is_suspended_by_drain(hosted->id, options->arg))
        node_agent_resume(hosted->agent, SUSPEND_MS, on_settled, hosted->hosting);
    else
        node_agent_settle(hosted->agent, SETTLE_MS, on_settled, hosted->hosting);
    node_hosting_announce(hosted->hosting);
}

/* ---- the next step */

static bool is_unable_node(const hosted_agent *hosted, const node_placed *placed,
                           const char *node_id)
{
    const node_hosting_options *options = &hosted->hosting->options;

    if (strcmp(node_id, options->node_id) == 0)
        return placed->version == hosted->unable_version;
    return placed->version == node_router_unable_version(options->router, node_id, hosted->id);
}

static void choose_owner(hosted_agent *hosted, const node_placed *placed)
{
    const node_hosting *hosting = hosted->hosting;
    const cx_list *candidates = &hosting->candidates;
    CX_AUTO(cx_free) bool *unable = NULL;
    const char *owner;

    if (hosted->generation == hosting->generation && hosted->owner_version == placed->version)
        return;
    unable = cx_alloc(candidates->count + 1, sizeof *unable);
    for (size_t i = 0; i < candidates->count; i++)
        unable[i] = is_unable_node(hosted, placed, candidates->items[i]);
    owner = node_placement_owner(hosted->id, candidates, unable);
    hosted->owner_version = placed->version;
    hosted->generation = hosting->generation;
    hosted->ownerless = owner == NULL;
    hosted->owned = owner != NULL && strcmp(owner, hosting->options.node_id) == 0;
}

/* The copy's process is gone, but the disk does not take its last results. Another node may start the agent all the same. */
static bool is_only_unstored(const hosted_agent *hosted)
{
    return hosted->leaving && !node_agent_has_process(hosted->agent) &&
           !node_hosting_can_store(hosted->hosting);
}

static node_facts collect_facts(const hosted_agent *hosted, const node_placed *placed)
{
    const node_hosting *hosting = hosted->hosting;
    node_facts facts = {.placed = placed->spec != NULL,
                        .owned = hosted->owned,
                        .ownerless = hosted->ownerless,
                        .majority = node_hosting_has_majority(hosting),
                        .ready = hosting->ready,
                        .lease = NODE_LEASE_NONE,
                        .copy = NODE_COPY_NONE};

    switch (node_held_leases_of(hosting->options.held_leases, hosted->id)) {
    case NODE_HOLDING_NONE: break;
    case NODE_HOLDING_ASKED: facts.lease = NODE_LEASE_ASKED; break;
    case NODE_HOLDING_HELD: facts.lease = NODE_LEASE_HELD; break;
    case NODE_HOLDING_LOST: facts.lease = NODE_LEASE_LOST; break;
    }
    if (hosted->agent != NULL && !is_only_unstored(hosted))
        facts.copy = hosted->leaving ? NODE_COPY_LEAVING : NODE_COPY_RUNS;
    return facts;
}

/* How long the copy may finish the messages that it has. */
static int64_t retire_timeout_ms(const hosted_agent *hosted)
{
    /* While the disk hangs, the queue gives it no more messages: without one in work there is nothing to wait for. */
    return node_agent_in_flight(hosted->agent) > 0 || node_hosting_can_store(hosted->hosting)
               ? node_agent_spec(hosted->agent)->message_timeout_ms
               : 0;
}

static void take_step(hosted_agent *hosted, const node_placed *placed, node_placement_step step)
{
    node_held_leases *held_leases = hosted->hosting->options.held_leases;

    switch (step) { /* no default: the compiler names a step that we forgot */
    case NODE_PLACE_REST: break;
    case NODE_PLACE_CLAIM: node_held_leases_claim(held_leases, hosted->id); break;
    case NODE_PLACE_START: start_copy(hosted, placed); break;
    case NODE_PLACE_LEAVE: retire_copy(hosted, retire_timeout_ms(hosted)); break;
    case NODE_PLACE_END: node_hosted_end(hosted); break;
    case NODE_PLACE_REMOVE: remove_copy(hosted); break;
    case NODE_PLACE_RELEASE: node_held_leases_release(held_leases, hosted->id); break;
    }
}

/* An agent of this name that was pinned to this node ends: its newest spec has placement any. */
static void retire_pinned(hosted_agent *hosted)
{
    node_agent *agent = node_agents_find(hosted->hosting->options.agents, hosted->id);

    if (agent != NULL && agent != hosted->agent)
        node_agent_retire(agent, node_agent_spec(agent)->message_timeout_ms, NULL, NULL);
}

hosted_agent *node_hosted_find(node_hosting *hosting, const char *id)
{
    hosted_agent *hosted = cx_map_get(hosting->by_id, id);

    if (hosted != NULL)
        return hosted;
    hosted = cx_alloc(1, sizeof *hosted);
    hosted->hosting = hosting;
    hosted->id = cx_strdup(id);
    cx_map_put(hosting->by_id, id, hosted);
    return hosted;
}

void node_hosted_consider(node_hosting *hosting, const node_placed *placed)
{
    hosted_agent *hosted = node_hosted_find(hosting, placed->id);
    node_facts facts;

    if (placed->version <= hosted->disowned_version) {
        if (hosted->agent == NULL) /* a copy that was leaving then is gone now */
            node_held_leases_release(hosting->options.held_leases, hosted->id);
        return;
    }
    if (placed->spec != NULL)
        check_start(hosted, placed);
    choose_owner(hosted, placed);
    if (placed->spec != NULL)
        retire_pinned(hosted);
    facts = collect_facts(hosted, placed);
    take_step(hosted, placed, node_placement_next(&facts));
    if (hosted->agent == NULL) {
        clear_queue(hosted, placed->spec != NULL);
    } else if (!hosted->leaving && placed->spec != NULL) {
        update_copy(hosted, placed);
        node_agents_queued(hosting->options.agents, hosted->id); /* its lease may have come back */
    }
}
