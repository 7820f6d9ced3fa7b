#include "sharing.h"

#include "base/time.h"

enum { JOINING_MS = 10000 }; /* so long after its start a node expects to hear of more nodes */

static void on_found(node_message *messages, size_t count, const cx_err *err, void *arg)
{
    node_self *node = arg;

    (void)err; /* all awaited messages are looked up again when the store is back */
    if (count == 0 || !node_message_is_over(messages->state))
        return;
    node_waiters_finished(
        node->waiters,
        &(node_finished){.id = messages->id,
                         .agent = messages->lane,
                         .state = messages->state,
                         .reply = messages->reply,
                         .error = messages->error,
                         .latency_ms = messages->done_at_ms > messages->accepted_at_ms
                                           ? messages->done_at_ms - messages->accepted_at_ms
                                           : 0});
}

static void on_finished_elsewhere(const char *message_id, void *arg)
{
    node_self *node = arg;
    CX_AUTO(cx_list_free) cx_list ids = {0};

    if (message_id == NULL)
        node_waiters_list(node->waiters, &ids);
    else if (node_waiters_has(node->waiters, message_id))
        cx_list_add(&ids, message_id);
    for (size_t i = 0; i < ids.count; i++)
        node_queue_find(node->queue, ids.items[i], on_found, node);
}

static void on_changed(void *arg)
{
    node_self *node = arg;

    node->changed(node);
}

static void on_replaced(void *arg)
{
    node_self *node = arg;
    const node_agent *agent;
    size_t cursor = 0;

    while ((agent = node_agents_next(node->agents, &cursor)) != NULL)
        node_sharing_claim(node, node_agent_spec(agent));
}

/* count: the nodes that it knows, itself included. */
static bool knows_all_nodes(const node_self *node, size_t count)
{
    const node_recovery *recovery = node_leases_recovery(node->leases);
    bool lacks_nodes = (int64_t)count < node->config->bootstrap_expect;

    if (cx_now_ms() - node->started_ms < JOINING_MS && node_gossip_is_connected(node->gossip) &&
        (lacks_nodes || !node->has_heard_members))
        return false;
    return !node_recovery_has_seeds(recovery) || (count > 1 && !lacks_nodes) ||
           node_recovery_grants(recovery, &(cx_err){0});
}

/* A node that is off still counts (recovery.h). Its registry speaks only for a node that has never used the store,
 * because the copy here may be from before a downgrade. */
static bool find_awaited(const cx_list *upgraded, const cx_list *old, cx_list *awaited, void *arg)
{
    const node_self *node = arg;
    const node_recovery *recovery = node_leases_recovery(node->leases);
    CX_AUTO(cx_list_free) cx_list named = {0};
    CX_AUTO(cx_list_free) cx_list nodes = {0};

    node_recovery_list(recovery, &named);
    node_router_list_peers(node->router, &named);
    for (size_t i = 0; i < upgraded->count; i++)
        cx_list_add(&named, upgraded->items[i]);
    for (size_t i = 0; i < old->count; i++)
        if (node_router_reach(node->router, old->items[i]) != NODE_REACH_GONE)
            cx_list_add(&named, old->items[i]);
    for (size_t i = 0; i < named.count; i++) {
        const char *id = named.items[i];

        if (cx_list_has(&nodes, id) || node_recovery_is_removed(recovery, id))
            continue;
        cx_list_add(&nodes, id);
        if (!cx_list_has(upgraded, id) && !cx_list_has(awaited, id) &&
            (cx_list_has(old, id) || !node_router_has_due_times(node->router, id)))
            cx_list_add(awaited, id);
    }
    return knows_all_nodes(node, nodes.count);
}

bool node_sharing_open(node_self *node, const node_queue_options *queue, cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_config_cert(node->config, "ca.crt");

    if (!node_shared_open(&(node_shared_options){.loop = node->loop,
                                                 .log = &node->log,
                                                 .storage = node->storage,
                                                 .url = node->config->store,
                                                 .ca_file = ca,
                                                 .tls = node->tls,
                                                 .data_dir = node->data_dir,
                                                 .cluster = node->config->cluster,
                                                 .node_id = node->config->node_id,
                                                 .queue = *queue,
                                                 .finished = on_finished_elsewhere,
                                                 .changed = on_changed,
                                                 .replaced = on_replaced,
                                                 .find_awaited = find_awaited,
                                                 .arg = node},
                          &node->shared, err))
        return false;
    node->queue = node_shared_queue(node->shared);
    return true;
}

void node_sharing_claim(node_self *node, const node_spec *spec)
{
    int64_t fence =
        spec->placement == NODE_PINNED ? 0 : node_held_leases_fence(node->held_leases, spec->id);

    if (node->shared != NULL && (fence != 0 || spec->placement == NODE_PINNED))
        node_shared_claim(node->shared, spec->id, fence);
}

void node_sharing_admit(node_self *node)
{
    cx_err refusal;

    if (node->shared != NULL)
        node_shared_admit(node->shared,
                          node_mode_check(&node->mode, node->config->node_id, "send", &refusal)
                              ? NULL
                              : &refusal);
}

void node_sharing_survey(node_self *node)
{
    if (node->shared != NULL)
        node_shared_survey(node->shared);
}

bool node_sharing_start(const node_message *messages, size_t count, node_agents_started *done,
                        void *arg)
{
    CX_AUTO(cx_free) node_start_answer *answers = cx_alloc(count, sizeof *answers);

    for (size_t i = 0; i < count; i++) {
        if (messages[i].imported)
            return false;
        answers[i].attempt = node_message_attempt(&messages[i]);
    }
    done(answers, arg);
    return true;
}
