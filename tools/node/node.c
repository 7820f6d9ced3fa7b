#include "node.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"
#include "base/time.h"
#include "config/advice.h"
#include "loop/timer.h"
#include "node/agents/process.h"
#include "node/api/server.h"
#include "node/cluster/hosting.h"
#include "node/routes/drain.h"
#include "node/routes/routes.h"
#include "sharing.h"
#include "wiring.h"

enum {
    LEFTOVER_AGE_MS = 24 * 3600 * 1000, /* other programs write to data_dir, too */
    LATENCIES_MAX = 8192,
    CERTS_MS = 5000, /* certificates and all other files are looked at so often */
    AGENTS_GRACE_MS = 2000,
    FAREWELL_MS = 50,
    END_RESERVE_MS = 30000, /* after drain_timeout: agents end, what is left is written */
};

/* ---- opening */

static void on_guard_ended(const char *mark, void *arg)
{
    cx_log_write(&((node_self *)arg)->log, CX_WARN, "lease_outlived", "{s:s}", "run_id", mark);
}

static void on_guard_lost(const cx_err *why, void *arg)
{
    cx_log_error(&((node_self *)arg)->log, CX_WARN, "guard_replaced", why);
}

static bool open_data_dir(node_self *node, cx_err *err)
{
    CX_AUTO(cx_free) char *lock = NULL;
    CX_AUTO(cx_free) char *agents = NULL;
    size_t orphans;
    cx_err ignored; /* what a crash has left only takes room */

    if (!cx_make_folders(node->config->data_dir, 0700, NULL, err))
        return false;
    node->data_dir = realpath(node->config->data_dir, NULL);
    /* A drill's node may reach its data only through /proc/self/cwd. */
    if (node->data_dir == NULL && errno == EACCES && node->config->data_dir[0] == '/')
        node->data_dir = cx_strdup(node->config->data_dir);
    if (node->data_dir == NULL)
        return cx_fail_errno(err, "%s", node->config->data_dir);
    lock = cx_path_join(node->data_dir, "node.lock");
    agents = cx_path_join(node->data_dir, "agents");
    if (!cx_lock(lock, &node->lock_fd, err))
        return cx_advise_restart(err, node->config->run_dir, "cx-node") || cx_wrap(err, "data_dir");
    if (!cx_make_folders(agents, 0700, NULL, err))
        return cx_wrap(err, "data_dir");
    (void)!cx_sweep_stages_before(node->data_dir, cx_wall_ms() - LEFTOVER_AGE_MS, &ignored);
    orphans = node_process_kill_orphans(node->data_dir);
    if (orphans > 0)
        cx_log_write(&node->log, CX_WARN, "orphans_killed", "{s:I}", "count", (json_int_t)orphans);
    return true;
}

static bool open_tls(node_self *node, cx_err *err)
{
    CX_AUTO(cx_free) char *cert = cx_config_cert(node->config, "node.crt");

    return cx_tls_open_node(node->config->cert_dir, node->config->cluster, &node->tls, err) &&
           node_files_check_owner(node->config, cert, err);
}

static void on_certs(evutil_socket_t fd, short what, void *arg)
{
    node_self *node = arg;
    cx_err err;

    (void)fd;
    (void)what;
    node_files_look(node->files);
    if (!cx_tls_reload(node->tls, NULL, &err)) {
        if (strcmp(node->cert_error.message, err.message) != 0)
            cx_log_error(&node->log, CX_ERROR, "certificates_bad", &err);
        node->cert_error = err;
        return;
    }
    node->cert_error = (cx_err){0};
    /* Connections look at the files too, so only the serial tells what is new. */
    if (strcmp(node->serial, cx_tls_serial(node->tls)) != 0 && node->serial[0] != '\0')
        cx_log_write(&node->log, CX_INFO, "certificates_reloaded", "{s:o}", "not_after",
                     cx_json_time(cx_tls_not_after_ms(node->tls)));
    snprintf(node->serial, sizeof node->serial, "%s", cx_tls_serial(node->tls));
}

/* Four descriptors an agent, and one a connection. */
static void raise_open_files(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        setrlimit(RLIMIT_NOFILE, &limit);
    }
}

bool node_self_open(const char *config_path, bool verbose, node_self *node, cx_err *err)
{
    *node = (node_self){.lock_fd = -1,
                        .routes = node_routes,
                        .log = {.program = "cx-node", .level = CX_INFO, .fd = cx_log_fd()}};
    node->log.memory = cx_log_memory_open();
    node->log_place = cx_log_place(&node->log);
    node->started_ms = cx_now_ms();
    node->started_wall_ms = cx_wall_ms();
    node->latency.capacity = LATENCIES_MAX;
    if (!cx_config_load(config_path, false, &node->config, err))
        return false;
    if (!cx_level_parse(verbose ? "debug" : node->config->log_level, &node->log.level, err))
        return false;
    raise_open_files();
    node->loop = event_base_new();
    if (node->loop == NULL)
        return cx_fail(err, CX_INTERNAL, "no event loop");
    node->guard = cx_guard_open(&(cx_guard_options){
        .loop = node->loop, .ended = on_guard_ended, .lost = on_guard_lost, .arg = node});
    if (!open_data_dir(node, err) || !open_tls(node, err) || !node_open_parts(node, err))
        return false;
    node->files = node_files_open(node->config, &node->log);
    on_certs(-1, 0, node);
    node->cert_timer = event_new(node->loop, -1, EV_PERSIST, on_certs, node);
    cx_timer_set(node->cert_timer, CERTS_MS);
    return node_server_open(node, err);
}

/* ---- ending */

static void on_farewell(void *arg)
{
    node_self *node = arg;

    /* What was written last, to the gossip agent and to clients, still goes out. */
    event_base_loopexit(node->loop, &(struct timeval){.tv_usec = FAREWELL_MS * 1000});
}

/* Others may run our agents from now on: they need not wait for the leases to end. */
static void on_agents_ended(void *arg)
{
    node_self *node = arg;

    node_starts_flush(node->starts);
    node_held_leases_end(node->held_leases, on_farewell, node);
}

static void stop_agents(node_self *node)
{
    evtimer_del(node->drain_timer);
    node_agents_stop(node->agents, AGENTS_GRACE_MS, on_agents_ended, node);
}

static void on_idle(void *arg)
{
    stop_agents(arg);
}

static void on_drain_timeout(evutil_socket_t fd, short what, void *arg)
{
    node_self *node = arg;

    (void)fd;
    (void)what;
    cx_log_write(&node->log, CX_WARN, "drain_timeout", "{s:I}", "in_flight",
                 (json_int_t)node_agents_in_flight(node->agents));
    stop_agents(node);
}

void node_self_end(node_self *node, const char *why)
{
    if (node->stopping) {
        event_base_loopbreak(node->loop);
        return;
    }
    node->stopping = true;
    node_hosting_stop(node->hosting);
    node_recovery_stop(node_leases_recovery(node->leases));

    /* systemd's own limit is a guess; drain_timeout is not. */
    CX_AUTO(cx_free)
    char *state = cx_format("STOPPING=1\nEXTEND_TIMEOUT_USEC=%" PRId64,
                            (node->config->drain_timeout_ms + END_RESERVE_MS) * 1000);

    cx_proc_notify(state);
    cx_log_write(&node->log, CX_INFO, "stopping", "{s:s, s:I}", "reason", why, "in_flight",
                 (json_int_t)node_agents_in_flight(node->agents));
    cx_httpd_stop_accepting(node->httpd);
    node_gossip_tags_changed(node->gossip);
    node_outbox_stop(node->outbox);
    node->drain_timer = evtimer_new(node->loop, on_drain_timeout, node);
    cx_timer_set(node->drain_timer, node->config->drain_timeout_ms);
    node_agents_drain(node->agents, on_idle, node);
}

/* Names the changed keys that are read only at the start. */
static void log_fixed_keys(const node_self *node, const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *keys = cx_config_needs_restart(node->config, config);

    if (json_array_size(keys) > 0)
        cx_log_write(&node->log, CX_WARN, "config_needs_restart", "{s:O}", "keys", keys);
}

void node_self_reload(node_self *node)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    cx_level level;
    cx_err err;

    cx_proc_notify("RELOADING=1");
    if (!cx_log_reopen(&node->log, node->log_place, &err))
        cx_log_error(&node->log, CX_ERROR, "log_not_reopened", &err);
    if (!cx_config_load(node->config->path, false, &config, &err) ||
        !cx_level_parse(config->log_level, &level, &err)) {
        cx_log_error(&node->log, CX_ERROR, "config_bad", &err);
    } else {
        node->log.level = level;
        node->config->max_agents = config->max_agents;
        node->config->drain_timeout_ms = config->drain_timeout_ms;
        node->config->message_retention_ms = config->message_retention_ms;
        node->config->failed_retention_ms = config->failed_retention_ms;
        node->config->audit_max_megabytes = config->audit_max_megabytes;
        node->config->queue_max = config->queue_max;
        node_queue_set_limits(node->queue, config->queue_max, config->message_retention_ms,
                              config->failed_retention_ms);
        node_sharing_admit(node);
        node_starts_set_retention(node->starts, config->message_retention_ms);
        log_fixed_keys(node, config);
        cx_log_write(&node->log, CX_INFO, "config_reloaded", "{s:s}", "path", node->config->path);
    }
    on_certs(-1, 0, node);
    cx_proc_notify("READY=1");
}

void node_self_close(node_self *node)
{
    /* Nobody asks any more, then nobody answers any more, then what is written is written. */
    cx_httpd_close(&node->httpd);
    node_relay_close(&node->relay);
    if (node->router != NULL)
        node_router_stop(node->router);
    cx_http_loop_close(&node->http);
    if (node->starts != NULL)
        node_starts_stop(node->starts);
    if (node->held_leases != NULL)
        node_held_leases_stop(node->held_leases);
    cx_pool_close(&node->workstation_pool);
    cx_pool_close(&node->silence_pool);
    node_runs_close(&node->runs);
    node_gossip_close(&node->gossip);
    node_settings_close(&node->settings);
    node_members_close(&node->members);
    node_disks_close(&node->disks);
    node_state_limits_close(&node->state_limits);
    if (node->shared != NULL)
        node_shared_stop(node->shared);
    node_storage_close(&node->storage);
    cx_free(&node->log_place);
    node_outbox_close(&node->outbox);
    cx_json_free(&node->keepers.by_receiver);
    node_agents_close(&node->agents);
    cx_guard_close(&node->guard);
    node_hosting_close(&node->hosting);
    node_starts_close(&node->starts);
    node_held_leases_close(&node->held_leases);
    node_router_close(&node->router);
    node_waiters_close(&node->waiters);
    node_registry_close(&node->registry);
    node_drain_close(node);
    node_queue_close(&node->queue);
    node_leases_close(&node->leases);
    node_audit_close(&node->audit);
    node_sampler_close(&node->sampler);
    node_files_close(&node->files);
    node_services_close(&node->services);
    node_latency_free(&node->latency);
    if (node->cert_timer != NULL)
        event_free(node->cert_timer);
    if (node->recovery_timer != NULL)
        event_free(node->recovery_timer);
    if (node->drain_timer != NULL)
        event_free(node->drain_timer);
    if (node->loop != NULL)
        event_base_free(node->loop);
    cx_tls_close(&node->tls);
    cx_fd_close(&node->lock_fd);
    cx_free(&node->gossip_socket);
    cx_free(&node->data_dir);
    cx_list_free(&node->hidden);
    cx_config_free(&node->config);
    cx_log_memory_close(&node->log.memory);
}
