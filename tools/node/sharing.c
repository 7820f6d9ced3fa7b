#include "sharing.h"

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
