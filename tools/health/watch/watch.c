#include <signal.h>
#include <string.h>

#include "base/proc.h"
#include "base/time.h"
#include "health/collect/collect.h"
#include "loop/daemon.h"
#include "loop/timer.h"
#include "watch_private.h"

enum {
    FILES_LOOK_MS = 2000, /* silences, policies and the data folder are looked at so often */
    FILES_SOON_MS = 500,  /* a policy has changed: it is taken if it is still the same then */
    ONCE_SAVES = 2,       /* attempts to save with `once` */
    STATE_VERSION = 1,
};

/* ---- what the modules tell each other */

static bool is_busy(const watch_self *watch)
{
    return watch_rounds_busy(watch->rounds) > 0 || watch_outbox_busy(watch->outbox) > 0;
}

static bool may_work(void *arg)
{
    const watch_self *watch = arg;

    return !watch->stopping && watch->next_policies == NULL;
}

static bool may_send(void *arg)
{
    return may_work(arg) && watch_may_notify(arg);
}

static bool is_done(const watch_self *watch)
{
    return watch_may_notify(watch) && !is_busy(watch) && watch_rounds_are_done(watch->rounds) &&
           watch_outbox_is_idle(watch->outbox);
}

static void on_job_ended(void *arg)
{
    watch_self *watch = arg;

    watch_adopt_policies(watch);
    if (watch->options->once && is_done(watch))
        event_base_loopexit(watch->loop, NULL);
}

static void on_news(void *arg)
{
    watch_turn(arg);
}

/* False: a later answer is known already. */
static bool take_membership(watch_self *watch, const json_t *cluster, int64_t asked_ms)
{
    if (!watch_members_take(&watch->members, cluster, asked_ms, cx_wall_ms()))
        return false;
    health_board_keep(watch->board, &watch->members.subjects);
    watch_learn_abilities(watch);
    watch_look_at_settings(watch);
    watch_peers_members_changed(watch->peers);
    return true;
}

static void on_found(watch_found *found, void *arg)
{
    watch_self *watch = arg;

    if (found->cluster != NULL)
        take_membership(watch, found->cluster, found->asked_ms);
    else if (found->asked_ms >= watch->members.asked_ms)
        watch_peers_members_unknown(watch->peers);
    watch_take_found(watch, found);
}

static void on_round_ended(void *arg)
{
    watch_turn(arg);
    on_job_ended(arg);
}

static void on_members(const json_t *answer, int64_t asked_ms, void *arg)
{
    watch_self *watch = arg;
    CX_AUTO(cx_json_free) json_t *cluster = json_deep_copy(answer);

    health_add_lost(watch->config, cluster);
    if (take_membership(watch, cluster, asked_ms) && watch->dashboard != NULL)
        watch_dashboard_changed(watch->dashboard);
}

static void on_member_changed(void *arg)
{
    watch_rounds_ask_now(((watch_self *)arg)->rounds);
}

static void on_silences(void *arg)
{
    watch_self *watch = arg;

    watch_peers_tell_silences(watch->peers);
    watch_turn(watch);
}

static void on_dashboard_silenced(void *arg)
{
    watch_silences_look(((watch_self *)arg)->silences);
}

static const json_t *silences_of(void *arg)
{
    return watch_silences_list(((watch_self *)arg)->silences);
}

static void on_peer_silences(const json_t *silences, void *arg)
{
    watch_silences_keep(((watch_self *)arg)->silences, silences);
}

static void on_dropped(void *arg)
{
    watch_peers_dropped(((watch_self *)arg)->peers);
}

static void on_peer_told(json_t *keys, void *arg)
{
    watch_outbox_drop(((watch_self *)arg)->outbox, keys, on_dropped, arg);
}

static void on_peers_known(void *arg)
{
    watch_self *watch = arg;

    watch_outbox_wake(watch->outbox);
    watch_turn(watch);
}

static void on_told(const json_t *notices, void *arg)
{
    watch_peers_tell(((watch_self *)arg)->peers, notices);
}

static void on_saved(void *arg)
{
    watch_self *watch = arg;
    const cx_err *why;
    size_t failures = watch_outbox_failures(watch->outbox, &why);

    if (failures > 0 && watch->dashboard != NULL)
        watch_dashboard_changed(watch->dashboard);
    if (watch->options->once && (is_done(watch) || failures == ONCE_SAVES))
        event_base_loopexit(watch->loop, NULL);
}

static json_t *sent_of(void *arg)
{
    return watch_outbox_sent(((watch_self *)arg)->outbox);
}

static void on_rescued(json_t *notices, void *arg)
{
    watch_outbox_rescue(((watch_self *)arg)->outbox, notices);
}

static void on_folder_looked(bool found, void *arg)
{
    watch_outbox_retry(((watch_self *)arg)->outbox, found);
}

/* ---- what a restart must not forget */

static json_t *state_of(void *arg)
{
    const watch_self *watch = arg;
    json_t *state = json_pack(
        "{s:i, s:s, s:s, s:I, s:o, s:{s:o, s:o}, s:o}", "version", STATE_VERSION, "node_id",
        watch->config->node_id, "cluster", watch->config->cluster, "saved_ms",
        (json_int_t)cx_wall_ms(), "alerts", cx_alerts_to_json(watch->alerts), "policies", "health",
        json_deep_copy(watch->policies.health), "alerts", json_deep_copy(watch->policies.alerts),
        "agents", health_board_to_json(watch->board));

    json_object_set_new(state, "held_ms", json_integer(watch->version.hold.used_ms));
    json_object_set_new(state, "services", json_deep_copy(watch->services));
    json_object_set_new(state, "service_states", health_uptime_to_json(watch->uptime));
    json_object_set_new(state, "jobs", json_deep_copy(watch->jobs));
    json_object_set_new(state, "events", json_deep_copy(watch->events));
    json_object_set_new(
        state, "abilities",
        json_deep_copy(json_object_get(watch->alerts->abilities, watch->alerts->self)));
    watch_members_to_state(&watch->members, state);
    watch_outbox_to_state(watch->outbox, state);
    return state;
}

/* Our notices that no longer wait in the outbox were sent, or given up, before the restart. */
static bool settle_notices(cx_alerts *alerts, cx_health_store *store, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *keys = NULL;

    if (!cx_health_store_waiting(store, NULL, &keys, err))
        return false;
    for (size_t i = 0; i < alerts->notice_count; i++) {
        cx_alert_notice *notice = alerts->notices[i];

        if (!cx_json_list_has(keys, notice->key) && strcmp(notice->by, alerts->self) == 0 &&
            notice->audience != CX_ALERT_TO_LOG)
            notice->delivered = true;
    }
    return true;
}

static void forget_state(watch_self *watch)
{
    cx_json_free(&watch->saved);
    cx_alerts_close(&watch->alerts);
    watch->alerts = cx_alerts_open(watch->config->cluster, watch->config->node_id);
}

static bool read_state(watch_self *watch, cx_health_store *store, cx_err *err)
{
    if (!cx_health_store_load(store, &watch->saved, err))
        return false;
    /* The keys of alerts contain the name of the cluster. State of another cluster is ignored. */
    if (!cx_json_has_text(watch->saved, "cluster", watch->config->cluster))
        cx_json_free(&watch->saved);
    if (watch->saved != NULL &&
        !cx_alerts_from_json(watch->alerts, json_object_get(watch->saved, "alerts"), err))
        return cx_wrap(err, "health.db");
    return settle_notices(watch->alerts, store, err);
}

static bool restore_state(cx_health_store *store, void *arg, cx_err *err)
{
    forget_state(arg);
    if (read_state(arg, store, err))
        return true;
    forget_state(arg);
    return false;
}

/* ---- opening */

static bool open_folder(watch_self *watch, cx_err *err)
{
    forget_state(watch);
    if (!watch_folder_open(&(watch_folder_options){.loop = watch->loop,
                                                   .log = &watch->log,
                                                   .data_dir = watch->config->data_dir,
                                                   .run_dir = watch->config->run_dir,
                                                   .must_write = watch->options->once,
                                                   .restore = restore_state,
                                                   .sent = sent_of,
                                                   .rescued = on_rescued,
                                                   .looked = on_folder_looked,
                                                   .arg = watch},
                           &watch->folder, err))
        return false;
    watch_upgrade_state(watch);
    watch_members_from_state(&watch->members, watch->saved);
    json_object_update(watch->services, json_object_get(watch->saved, "services"));
    json_object_update(watch->jobs, json_object_get(watch->saved, "jobs"));
    json_object_update(watch->events, json_object_get(watch->saved, "events"));
    health_board_from_json(watch->board, json_object_get(watch->saved, "agents"));
    health_uptime_from_json(watch->uptime, json_object_get(watch->saved, "service_states"));
    watch->service_days = watch_service_days_open(watch->folder, &watch->log);
    watch->figures = watch_figures_open(watch->folder, &watch->log);
    watch->silences = watch_silences_open(&(watch_silences_options){
        .log = &watch->log, .folder = watch->folder, .changed = on_silences, .arg = watch});
    return true;
}

static bool open_outbox(watch_self *watch, cx_err *err)
{
    return watch_outbox_open(&(watch_outbox_options){.loop = watch->loop,
                                                     .log = &watch->log,
                                                     .folder = watch->folder,
                                                     .alerts = watch->alerts,
                                                     .saved = watch->saved,
                                                     .state = state_of,
                                                     .may_send = may_send,
                                                     .told = on_told,
                                                     .saved_state = on_saved,
                                                     .settled = on_news,
                                                     .ended = on_job_ended,
                                                     .arg = watch},
                             &watch->outbox, err);
}

static bool open_rounds(watch_self *watch, cx_err *err)
{
    return watch_rounds_open(&(watch_rounds_options){.loop = watch->loop,
                                                     .log = &watch->log,
                                                     .config = watch->config,
                                                     .members = &watch->members,
                                                     .may_ask = may_work,
                                                     .found = on_found,
                                                     .ended = on_round_ended,
                                                     .arg = watch},
                             &watch->rounds, err);
}

static void view_of(watch_view *view, void *arg)
{
    const watch_self *watch = arg;
    const json_t *files[] = {watch->bad_policies, watch_folder_damage(watch->folder)};
    const cx_err *why;

    *view = (watch_view){
        .cluster = watch->config->cluster,
        .watcher = watch->config->node_id,
        .started_ms = watch->started_ms,
        .alerts = watch->alerts,
        .rules = &watch->policies.rules,
        .services = watch->services,
        .runs = watch->runs,
        .watchers = &watch->members.watchers,
        .members = json_object_get(watch->members.cluster, "members"),
        .silences = watch_silences_list(watch->silences),
        .quiet = watch->quiet_hosts,
        .board = watch->board,
        .uptime = watch->uptime,
        .checks = watch_checks(watch),
        .actions = watch_outbox_actions(watch->outbox),
        .errors = json_array(),
        .save_failures = watch_outbox_failures(watch->outbox, &why),
    };
    view->rounds_failed = watch_rounds_failed(watch->rounds, view->errors, NULL);
    if (view->save_failures > 0)
        json_array_append_new(view->errors, cx_json_text(why->message));
    watch_outbox_add_refusals(watch->outbox, view->errors);
    for (size_t i = 0; i < CX_COUNT(files); i++) {
        size_t at;
        json_t *file;

        json_array_foreach ((json_t *)files[i], at, file)
            json_array_append(view->errors, json_object_get(file, "message"));
    }
}

static bool open_dashboard(watch_self *watch, cx_err *err)
{
    const watch_options *option = watch->options;

    if (option->listen == NULL)
        return (option->token_file == NULL && option->allow_host.count == 0) ||
               cx_fail(err, CX_USAGE, "--token-file and --allow-host are for --listen");
    return watch_dashboard_open(&(watch_dashboard_options){.loop = watch->loop,
                                                           .log = &watch->log,
                                                           .config = watch->config,
                                                           .address = option->listen,
                                                           .token_file = option->token_file,
                                                           .names = &option->allow_host,
                                                           .policies = &watch->policies,
                                                           .folder = watch->folder,
                                                           .view = view_of,
                                                           .silenced = on_dashboard_silenced,
                                                           .arg = watch},
                                &watch->dashboard, err);
}

static bool open_peers(watch_self *watch, cx_err *err)
{
    return watch_peers_open(&(watch_peers_options){.loop = watch->loop,
                                                   .log = &watch->log,
                                                   .config = watch->config,
                                                   .listen = watch->options->peer_listen,
                                                   .is_short = watch->options->once,
                                                   .alerts = watch->alerts,
                                                   .members = &watch->members,
                                                   .silences = silences_of,
                                                   .silenced = on_peer_silences,
                                                   .heard = on_news,
                                                   .drop = on_peer_told,
                                                   .known = on_peers_known,
                                                   .arg = watch},
                            &watch->peers, err);
}

static void open_gossip(watch_self *watch)
{
    CX_AUTO(cx_free) char *socket = cx_config_run(watch->config, "gossip.sock");

    watch_announce(watch);
    if (!watch->options->once)
        watch->gossip =
            watch_gossip_open(&(watch_gossip_options){.loop = watch->loop,
                                                      .socket_path = socket,
                                                      .address = watch_peers_address(watch->peers),
                                                      .tag = watch->tag,
                                                      .members = on_members,
                                                      .changed = on_member_changed,
                                                      .arg = watch});
}

/* A test right after a change must not be made with the policy from before it. */
static json_t *policy_for_test(void *arg, cx_err *err)
{
    watch_self *watch = arg;
    size_t at;
    json_t *file;

    if (watch_look_at_policies(watch))
        watch_look_at_policies(watch);
    json_array_foreach (watch->bad_policies, at, file)
        if (cx_json_has_text(file, "policy", "alerts")) {
            cx_fail(err, CX_CONFIG, "the watcher can't load its alerts: %s",
                    cx_json_text_or_empty(file, "message"));
            return NULL;
        }
    return json_deep_copy(watch->next_policies != NULL ? watch->next_policies->alerts
                                                       : watch->policies.alerts);
}

static bool open_control(watch_self *watch, cx_err *err)
{
    return watch->options->once ||
           watch_control_open(&(watch_control_options){.loop = watch->loop,
                                                       .log = &watch->log,
                                                       .config = watch->config,
                                                       .policy = policy_for_test,
                                                       .arg = watch},
                              &watch->control, err);
}

bool watch_open(const cx_run *run, const watch_options *options, watch_self **owner, cx_err *err)
{
    watch_self *watch = cx_alloc(1, sizeof *watch);
    bool opened;

    *owner = watch;
    *watch = (watch_self){
        .log = {.program = run->program,
                .level = run->quiet ? CX_ERROR : CX_INFO,
                .fd = cx_log_fd()},
        .started_ms = cx_wall_ms(),
        .options = options,
        .bad_policies = json_array(),
        .services = json_object(),
        .jobs = json_object(),
        .events = json_object(),
        .lapse_checks = json_array(),
        .board = health_board_open(),
        .uptime = health_uptime_open(),
    };
    watch->log_place = cx_log_place(&watch->log);
    watch_members_open(&watch->members);
    if (!cx_config_load(run->config_path, run->config_is_default, &watch->config, err))
        return false;
    watch->loop = event_base_new();
    if (watch->loop == NULL)
        return cx_fail(err, CX_INTERNAL, "no event loop");
    if (!open_folder(watch, err))
        return false;
    watch_open_settings(watch);
    opened = watch_load_first_policies(watch, err) && open_outbox(watch, err) &&
             open_rounds(watch, err) && open_dashboard(watch, err) && open_peers(watch, err) &&
             open_control(watch, err);
    if (opened)
        open_gossip(watch);
    cx_json_free(&watch->saved);
    return opened;
}

/* First the servers are closed, then running work is finished. Notices that were sent meanwhile
 * are still saved. */
static void finish_watch(watch_self *watch)
{
    watch->stopping = true;
    if (watch->dashboard != NULL)
        watch_dashboard_finish(watch->dashboard);
    watch_gossip_close(&watch->gossip);
    watch_control_close(&watch->control);
    if (watch->peers != NULL)
        watch_peers_finish(watch->peers);
    if (watch->outbox != NULL)
        watch_outbox_finish(watch->outbox);
    if (watch->rounds != NULL)
        watch_rounds_finish(watch->rounds);
    if (watch->figures != NULL)
        watch_figures_flush(watch->figures);
    if (watch->service_days != NULL)
        watch_service_days_flush(watch->service_days);
    if (watch->folder != NULL)
        watch_folder_finish(watch->folder);
}

void watch_close(watch_self **owner)
{
    watch_self *watch = *owner;

    if (watch == NULL)
        return;
    finish_watch(watch);
    watch_dashboard_close(&watch->dashboard);
    watch_heartbeat_close(&watch->heartbeat);
    watch_peers_close(&watch->peers);
    watch_outbox_close(&watch->outbox);
    watch_rounds_close(&watch->rounds);
    watch_silences_close(&watch->silences);
    watch_figures_close(&watch->figures);
    watch_service_days_close(&watch->service_days);
    watch_folder_close(&watch->folder);
    watch_close_settings(watch);
    if (watch->files_timer != NULL)
        event_free(watch->files_timer);
    if (watch->loop != NULL)
        event_base_free(watch->loop);
    health_board_close(&watch->board);
    health_uptime_close(&watch->uptime);
    cx_alerts_close(&watch->alerts);
    watch_members_free(&watch->members);
    watch_policies_free(&watch->policies);
    if (watch->next_policies != NULL)
        watch_policies_free(watch->next_policies);
    cx_free(&watch->next_policies);
    watch_policies_free(&watch->seen_policies);
    cx_json_free(&watch->bad_policies);
    cx_json_free(&watch->bad_secrets);
    cx_free(&watch->tag);
    cx_json_free(&watch->node_bad);
    cx_json_free(&watch->quiet_hosts);
    cx_json_free(&watch->services);
    cx_json_free(&watch->jobs);
    cx_json_free(&watch->events);
    cx_json_free(&watch->lapse_checks);
    cx_json_free(&watch->runs);
    cx_json_free(&watch->change_checks);
    cx_json_free(&watch->service_checks);
    cx_config_free(&watch->config);
    cx_free(&watch->log_place);
    cx_free(owner);
}

/* ---- running */

/* A watcher that began with an expired certificate joins the others when that is renewed. */
static void join_peers(watch_self *watch)
{
    cx_err ignored;

    if (watch_peers_address(watch->peers) != NULL || !watch_peers_connect(watch->peers, &ignored))
        return;
    watch_gossip_close(&watch->gossip);
    open_gossip(watch);
}

static void on_files(evutil_socket_t fd, short what, void *arg)
{
    watch_self *watch = arg;

    (void)fd;
    (void)what;
    watch_folder_look(watch->folder);
    cx_timer_set(watch->files_timer, watch_look_at_policies(watch) ? FILES_SOON_MS : FILES_LOOK_MS);
    join_peers(watch);
    watch_tick(watch);
    watch_silences_look(watch->silences);
    if (watch->alerts->held_since_ms == 0 && watch_rounds_failed(watch->rounds, NULL, NULL) == 0 &&
        watch_outbox_late(watch->outbox) == 0)
        watch_heartbeat_look(
            watch->heartbeat,
            json_object_get(json_object_get(watch->policies.alerts, "alerts"), "heartbeat"));
}

static void on_reload(evutil_socket_t number, short what, void *arg)
{
    watch_self *watch = arg;
    cx_err err = {0};

    (void)number;
    (void)what;
    if (!cx_log_reopen(&watch->log, watch->log_place, &err))
        cx_log_error(&watch->log, CX_ERROR, "log_not_reopened", &err);
    if (!watch_reload_policies(watch, &err)) {
        cx_log_error(&watch->log, CX_ERROR, "reload_failed", &err);
        watch_turn(watch);
    }
}

static void on_end(evutil_socket_t number, short what, void *arg)
{
    watch_self *watch = arg;

    (void)what;
    cx_log_write(&watch->log, CX_INFO, "stopping", "{s:s}", "signal",
                 number == SIGTERM ? "SIGTERM" : "SIGINT");
    watch->stopping = true;
    event_base_loopexit(watch->loop, NULL);
}

bool watch_run(watch_self *watch, bool *ended, cx_err *err)
{
    struct event *events[] = {
        evsignal_new(watch->loop, SIGTERM, on_end, watch),
        evsignal_new(watch->loop, SIGINT, on_end, watch),
        evsignal_new(watch->loop, SIGHUP, on_reload, watch),
    };
    int status;

    for (size_t i = 0; i < CX_COUNT(events); i++)
        event_add(events[i], NULL);
    watch->heartbeat = watch_heartbeat_open(watch->loop, &watch->log);
    watch->files_timer = evtimer_new(watch->loop, on_files, watch);
    cx_timer_set(watch->files_timer, 0);
    watch_outbox_set_policies(watch->outbox, &watch->policies);
    watch_rounds_set_policies(watch->rounds, &watch->policies);
    watch_look_at_settings(watch);
    cx_log_write(&watch->log, CX_INFO, "ready", "{s:s, s:s, s:I, s:I, s:s}", "node_id",
                 watch->config->node_id, "cluster", watch->config->cluster, "rules",
                 (json_int_t)watch->policies.rules.count, "alerts",
                 (json_int_t)watch->alerts->count, "version", cx_version);
    cx_proc_notify("READY=1");
    status = cx_daemon_dispatch(watch->loop);
    for (size_t i = 0; i < CX_COUNT(events); i++)
        event_free(events[i]);
    *ended = watch->stopping;
    cx_log_write(&watch->log, CX_INFO, "stopped", NULL);
    return status >= 0 || cx_fail(err, CX_INTERNAL, "the event loop failed");
}

bool watch_result(const watch_self *watch, json_t **result, bool *is_firing, cx_err *err)
{
    const cx_err *why;
    json_t *alerts, *checks;

    /* If the watcher could not check, nobody knows whether all is well. */
    if (watch_rounds_failed(watch->rounds, NULL, err) > 0)
        return false;
    if (watch_outbox_failures(watch->outbox, &why) > 0) {
        *err = *why;
        return false;
    }
    alerts = json_array();
    checks = watch_checks(watch);
    for (size_t i = 0; i < watch->alerts->count; i++) {
        *is_firing |= watch->alerts->items[i]->state == CX_ALERT_FIRING;
        json_array_append_new(alerts, cx_alert_to_json(watch->alerts->items[i]));
    }
    *result =
        json_pack("{s:s, s:o, s:I, s:o}", "status", cx_health_word(cx_health_of(checks)), "alerts",
                  alerts, "count", (json_int_t)json_array_size(alerts), "checks", checks);
    return true;
}
