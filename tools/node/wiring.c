#include "wiring.h"

#include <string.h>

#include "agent_sends.h"
#include "await_data.h"
#include "base/io.h"
#include "base/time.h"
#include "cli/cli.h"
#include "config/settings.h"
#include "node/agents/hidden.h"
#include "node/cluster/hosting.h"
#include "node/routes/drain.h"
#include "node/shared/seen.h"
#include "node/store/queue_embedded.h"
#include "sharing.h"

enum { TRANSFERS_MAX = 64 }; /* requests to other nodes at once */

/* ---- what the parts tell each other */

static void tell_change(node_self *node)
{
    if (node->gossip == NULL) /* it is still being opened */
        return;
    node_sharing_admit(node);
    node_gossip_tags_changed(node->gossip);
    node_outbox_wake(node->outbox);
    node_hosting_look(node->hosting);
}

/* A node that stops says so: "draining" is for a drain that somebody has asked for. */
static const char *state_tag(const node_self *node)
{
    if (node->is_recovering)
        return "recovering";
    return node->stopping && !node->mode.maintenance ? "stopping"
                                                     : node_state_word(node->mode.state);
}

static json_t *tags_of(void *arg)
{
    const node_self *node = arg;

    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:o, s:o, s:s*}", "role", "node", "api",
                     node->config->api_advertise_addr, "stores",
                     node_hosting_can_store(node->hosting) ? "yes" : "no", "state", state_tag(node),
                     "version", cx_version, "agents",
                     json_sprintf("%zu", node_agents_count(node->agents)), "rev",
                     json_sprintf("%lld", (long long)node_registry_revision(node->registry)),
                     "settings", node_settings_tag(node->settings));
}

static json_t *counted_nodes(void *arg)
{
    const node_self *node = arg;

    return node_recovery_nodes(node_leases_recovery(node->leases));
}

static void on_counted(void *arg)
{
    const node_self *node = arg;

    if (node->gossip != NULL)
        node_gossip_nodes_changed(node->gossip);
}

static void ignore_answer(const json_t *answer, const cx_err *err, void *arg)
{
    (void)answer, (void)err, (void)arg;
}

/* A host that has opted out announces no rank. The gossip agent keeps a tag until it is told otherwise. */
static void on_settings(void *arg)
{
    node_self *node = arg;

    if (node_settings_has_stale_tag(node->settings))
        node_gossip_ask(node->gossip,
                        json_pack("{s:s, s:[s]}", "command", "tags_unset", "keys", "settings"),
                        ignore_answer, NULL);
    else
        node_gossip_tags_changed(node->gossip);
}

static void on_members(const json_t *answer, void *arg)
{
    node_self *node = arg;
    CX_AUTO(cx_json_free) json_t *members = NULL;

    node_router_members(node->router, answer);
    if (answer != NULL) {
        members = node_members_merge(node->members, answer, cx_now_ms());
        node_recovery_members(node_leases_recovery(node->leases), members);
        node_held_leases_members(node->held_leases, members);
        node_starts_members(node->starts, members);
        node_hosting_members(node->hosting, members);
        node_runs_members(node->runs, json_object_get(answer, "members"));
        node_settings_members(node->settings, json_object_get(answer, "members"));
        node->has_heard_members = true;
    }
    node_outbox_wake(node->outbox);
}

static void on_queued(const char *lane, void *arg)
{
    node_self *node = arg;

    if (node_outbox_owns(lane)) {
        if (node->outbox != NULL)
            node_outbox_queued(node->outbox, lane);
    } else if (node->agents != NULL) {
        node_agents_queued(node->agents, lane);
    }
}

static void on_learned(const char *node_id, const json_t *registry, void *arg)
{
    node_self *node = arg;

    node_hosting_learn(node->hosting, node_id, registry);
    node_outbox_wake(node->outbox);
}

static void on_held_leases(void *arg)
{
    node_hosting_look(((node_self *)arg)->hosting);
}

/* Who waits for its reply here asks there. */
static void on_out_gone(const char *message_id, const char *node_id, void *arg)
{
    node_waiters_finished(((node_self *)arg)->waiters,
                          &(node_finished){.id = message_id, .moved_to = node_id});
}

/* Tells whether kept messages must wait for the end of this node's drain. */
static bool is_held_back(const char *receiver, void *arg)
{
    const node_self *node = arg;

    return node_keepers_is_self(&node->keepers, receiver) &&
           !node_mode_check(&node->mode, node->config->node_id, "send", &(cx_err){0});
}

static bool is_awaited(const char *message_id, void *arg)
{
    return node_waiters_has(((node_self *)arg)->waiters, message_id);
}

static int64_t until_ms(const node_spec *spec, void *arg)
{
    return spec->placement == NODE_PINNED
               ? INT64_MAX
               : node_held_leases_until_ms(((node_self *)arg)->held_leases, spec->id);
}

/* A placed agent works while its lease is ours. */
static bool may_take(const node_spec *spec, void *arg)
{
    const node_self *node = arg;

    if (node->shared != NULL && !node_shared_is_loaded(node->shared))
        return false;
    return spec->placement == NODE_PINNED || node_held_leases_is_valid(node->held_leases, spec->id);
}

static int64_t fence_of(const node_spec *spec, void *arg)
{
    return spec->placement == NODE_PINNED
               ? 0
               : node_held_leases_fence(((node_self *)arg)->held_leases, spec->id);
}

static void on_hosted(const node_spec *spec, void *arg)
{
    node_sharing_claim(arg, spec);
}

static void on_fenced(const char *lane, int64_t fence, int64_t newest, void *arg)
{
    node_held_leases_outdate(((node_self *)arg)->held_leases, lane, fence, newest);
}

static void on_start(const node_spec *spec, const node_message *messages, size_t count,
                     node_agents_started *done, void *done_arg, void *arg)
{
    node_self *node = arg;

    if (node->shared == NULL || !node_sharing_start(messages, count, done, done_arg))
        node_starts_begin(node->starts, spec->id, messages, count, done, done_arg);
}

static void on_finished(const node_finished *finished, void *arg)
{
    node_self *node = arg;
    int64_t now_ms = cx_now_ms();

    if (finished->placed != NULL && finished->state == NODE_DONE &&
        (node->shared == NULL || finished->placed->imported))
        node_starts_finish(node->starts, finished->placed);
    node_latency_add(&node->latency, finished->latency_ms, now_ms);
    node_rate_add(&node->rate, finished->state == NODE_FAILED, now_ms);
    node_histogram_add(&node->histogram, finished->latency_ms);
    node_waiters_finished(node->waiters, finished);
}

/* ---- opening */

/* The same list of seeds is on every host, so this node's own address may be in it. */
static bool has_other_seeds(const cx_config *config)
{
    for (size_t i = 0; i < config->seeds.count; i++)
        if (strcmp(config->seeds.items[i], config->advertise_addr) != 0)
            return true;
    return false;
}

static bool open_queue(node_self *node, cx_err *err)
{
    const node_queue_options options = {.queue_max = node->config->queue_max,
                                        .retention_ms = node->config->message_retention_ms,
                                        .failed_retention_ms = node->config->failed_retention_ms,
                                        .queued = on_queued,
                                        .fenced = on_fenced,
                                        .arg = node};

    return node->config->store[0] != '\0'
               ? node_sharing_open(node, &options, err)
               : shared_seen_forget(node->data_dir, err) &&
                     node_queue_open(node->loop, node->storage, &options, &node->queue, err);
}

static bool open_storage(node_self *node, cx_err *err)
{
    return node_storage_open(node->loop, node->data_dir, &node->log, &node->storage, err) &&
           node_audit_open(node->storage, node->data_dir, node->config, &node->log, &node->audit,
                           err) &&
           open_queue(node, err) &&
           node_leases_open(
               &(node_leases_options){.loop = node->loop,
                                      .log = &node->log,
                                      .storage = node->storage,
                                      .tls = node->tls,
                                      .audit = node->audit,
                                      .data_dir = node->data_dir,
                                      .config_path = node->config->path,
                                      .node_id = node->config->node_id,
                                      .bootstrap_expect = node->config->bootstrap_expect,
                                      .has_seeds = has_other_seeds(node->config),
                                      .counted = on_counted,
                                      .arg = node},
               &node->leases, err);
}

static void on_disks(void *arg)
{
    tell_change(arg);
}

static bool open_disks(node_self *node, cx_err *err)
{
    return node_disks_open(&(node_disks_options){.loop = node->loop,
                                                 .log = &node->log,
                                                 .storage = node->storage,
                                                 .data_dir = node->data_dir,
                                                 .log_dir = node->config->log_dir,
                                                 .run_dir = node->config->run_dir,
                                                 .log_place = node->log_place,
                                                 .changed = on_disks,
                                                 .arg = node},
                           &node->disks, err);
}

static void on_registered(node_spec *spec, bool suspended, void *arg)
{
    node_agents_put(((node_self *)arg)->agents, spec, suspended);
}

static bool open_agents(node_self *node, cx_err *err)
{
    node_list_hidden(node->config, &node->hidden);
    node->waiters = node_waiters_open(node->loop);
    node->agents = node_agents_open(&(node_agents_options){.loop = node->loop,
                                                           .log = &node->log,
                                                           .queue = node->queue,
                                                           .data_dir = node->data_dir,
                                                           .hidden = &node->hidden,
                                                           .is_held = node->is_recovering,
                                                           .cluster = node->config->cluster,
                                                           .node_id = node->config->node_id,
                                                           .is_awaited = is_awaited,
                                                           .guard = node->guard,
                                                           .until_ms = until_ms,
                                                           .may_take = may_take,
                                                           .fence_of = fence_of,
                                                           .start = on_start,
                                                           .finished = on_finished,
                                                           .send = node_agent_sends,
                                                           .hosted = on_hosted,
                                                           .arg = node});
    return node_registry_open(&(node_registry_options){.storage = node->storage,
                                                       .log = &node->log,
                                                       .data_dir = node->data_dir,
                                                       .node_id = node->config->node_id,
                                                       .trust = cx_tls_trust(node->tls),
                                                       .found = on_registered,
                                                       .arg = node},
                              &node->registry, err);
}

static bool is_working(void *arg)
{
    const node_self *node = arg;

    return node->mode.state == NODE_ACTIVE && !node->stopping && !node->is_recovering;
}

static bool is_in_gossip(void *arg)
{
    return node_gossip_is_connected(((node_self *)arg)->gossip);
}

static bool is_suspended_by_drain(const char *agent, void *arg)
{
    return cx_list_has(&((node_self *)arg)->mode.suspended, agent);
}

static void on_hosting_changed(void *arg)
{
    tell_change(arg);
}

static void open_outside(node_self *node)
{
    CX_AUTO(cx_list_free) cx_list lanes = {0};
    size_t cursor = 0;
    const char *lane = NULL;
    node_counts counts;

    node->http = cx_http_loop_open(node->loop, TRANSFERS_MAX);
    node->router =
        node_router_open(&(node_router_options){.loop = node->loop,
                                                .log = &node->log,
                                                .http = node->http,
                                                .tls = node->tls,
                                                .node_id = node->config->node_id,
                                                .agents = node->agents,
                                                .recovery = node_leases_recovery(node->leases),
                                                .registry = node->registry,
                                                .expected = node->config->bootstrap_expect,
                                                .learned = on_learned,
                                                .arg = node});
    node->keepers = (node_keepers){node->queue, node->router, node->config->node_id, json_object()};
    node->outbox = node_outbox_open(&(node_outbox_options){.loop = node->loop,
                                                           .log = &node->log,
                                                           .queue = node->queue,
                                                           .shared = node->shared,
                                                           .router = node->router,
                                                           .node_id = node->config->node_id,
                                                           .gone = on_out_gone,
                                                           .is_held_back = is_held_back,
                                                           .arg = node});
    node->held_leases =
        node_held_leases_open(&(node_held_leases_options){.loop = node->loop,
                                                          .log = &node->log,
                                                          .tls = node->tls,
                                                          .leases = node->leases,
                                                          .node_id = node->config->node_id,
                                                          .changed = on_held_leases,
                                                          .arg = node});
    node->starts = node_starts_open(
        &(node_starts_options){.loop = node->loop,
                               .log = &node->log,
                               .tls = node->tls,
                               .storage = node->storage,
                               .leases = node->leases,
                               .held_leases = node->held_leases,
                               .node_id = node->config->node_id,
                               .retention_ms = node->config->message_retention_ms});
    node->hosting =
        node_hosting_open(&(node_hosting_options){.loop = node->loop,
                                                  .log = &node->log,
                                                  .config = node->config,
                                                  .node_id = node->config->node_id,
                                                  .tls = node->tls,
                                                  .disks = node->disks,
                                                  .queue = node->queue,
                                                  .shared = node->shared,
                                                  .agents = node->agents,
                                                  .registry = node->registry,
                                                  .router = node->router,
                                                  .leases = node->leases,
                                                  .held_leases = node->held_leases,
                                                  .audit = node->audit,
                                                  .is_working = is_working,
                                                  .is_in_gossip = is_in_gossip,
                                                  .is_suspended_by_drain = is_suspended_by_drain,
                                                  .changed = on_hosting_changed,
                                                  .arg = node});
    while (node_queue_next(node->queue, &cursor, &lane, &counts))
        if (node_outbox_owns(lane) && counts.queued + counts.delayed > 0)
            cx_list_add(&lanes, lane);
    for (size_t i = 0; i < lanes.count; i++) {
        node_keepers_note(&node->keepers, lanes.items[i] + strlen(NODE_LANE_OUT),
                          node->config->node_id);
        node_outbox_queued(node->outbox, lanes.items[i]);
    }
}

static bool open_settings(node_self *node, cx_err *err)
{
    CX_AUTO(cx_free) char *socket_path = cx_settings_path(node->config, "socket");

    node->relay = node_relay_open(node->loop, socket_path);
    return node_settings_open(&(node_settings_options){.loop = node->loop,
                                                       .config = node->config,
                                                       .relay = node->relay,
                                                       .audit = node->audit,
                                                       .changed = on_settings,
                                                       .arg = node},
                              &node->settings, err);
}

static void open_gossip(node_self *node)
{
    char *socket_path = cx_config_run(node->config, "gossip.sock");

    node->gossip_socket = socket_path;
    node->members = node_members_open();
    node->gossip = node_gossip_open(&(node_gossip_options){.loop = node->loop,
                                                           .log = &node->log,
                                                           .socket_path = socket_path,
                                                           .tags = tags_of,
                                                           .nodes = counted_nodes,
                                                           .members = on_members,
                                                           .arg = node});
}

static bool open_runs(node_self *node, cx_err *err)
{
    const node_runs_options options = {.loop = node->loop,
                                       .log = &node->log,
                                       .router = node->router,
                                       .leases = node->leases,
                                       .tls = node->tls,
                                       .data_dir = node->data_dir,
                                       .node_id = node->config->node_id};

    return node_runs_open(&options, &node->runs, err);
}

bool node_open_parts(node_self *node, cx_err *err)
{
    node->changed = tell_change;
    node_await_data(node);
    if (!open_storage(node, err) ||
        !node_services_open(node->storage, node->config, &node->services, err) ||
        !open_disks(node, err) || !open_agents(node, err) ||
        !node_state_limits_open(node->loop, node->data_dir, node->agents, &node->state_limits, err))
        return false;
    open_outside(node);
    node->sampler = node_sampler_open(node->loop);
    if (!open_runs(node, err) || !node_drain_open(node, err))
        return false;
    node_sharing_admit(node);
    if (!open_settings(node, err))
        return false;
    open_gossip(node);
    return true;
}
