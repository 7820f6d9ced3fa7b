/* Dashboard: the HTTP server of --listen. It shows what the watcher knows, to Prometheus and in a
 * browser (share/www), and takes silences that people make there. */
#pragma once

#include <event2/event.h>

#include "base/log.h"
#include "board.h"
#include "config/config.h"
#include "health/alerts/alert.h"
#include "health/checks/uptime.h"
#include "health/store/folder.h"
#include "health/store/policy.h"

typedef struct watch_dashboard watch_dashboard;

/* What is shown. `checks`, `actions` and `errors` belong to the dashboard from now on; the rest stays
 * the watcher's. */
typedef struct watch_view {
    const char *cluster, *watcher;
    int64_t started_ms; /* wall time */
    const cx_alerts *alerts;
    const cx_alert_rules *rules;
    const json_t *services; /* {"SERVICE":{"NODE":true}} */
    const json_t *runs;     /* newest first; NULL: not known */
    const cx_list *watchers;
    const json_t *members;  /* of the gossip agent; NULL: not known */
    const json_t *silences; /* documents; some may be over */
    const json_t *quiet;    /* the ids of the hosts with planned work */
    const health_board *board;
    const health_uptime *uptime;
    json_t *checks;
    json_t *actions; /* as watch_outbox_actions */
    json_t *errors;  /* texts: what is not known, not saved or not told, and why */
    size_t save_failures, rounds_failed;
} watch_view;

typedef struct watch_dashboard_options {
    struct event_base *loop;
    const cx_log *log;
    const cx_config *config;
    const char *address;
    const char *token_file;         /* NULL: none */
    const cx_list *names;           /* by which browsers may call this host, besides addresses */
    const watch_policies *policies; /* those in force: their dashboard_url adds a name */
    watch_folder *folder;
    void (*view)(watch_view *view, void *arg);
    void (*silenced)(void *arg); /* the silences in the folder have changed */
    void *arg;
} watch_dashboard_options;

/* *dashboard is NULL when another program uses the address: the watcher works without a dashboard,
 * too. */
CX_MUST_CHECK bool watch_dashboard_open(const watch_dashboard_options *options,
                                        watch_dashboard **dashboard, cx_err *err);
void watch_dashboard_finish(watch_dashboard *dashboard);  /* nobody reaches it any more */
void watch_dashboard_close(watch_dashboard **owner);      /* after watch_folder_finish */
void watch_dashboard_changed(watch_dashboard *dashboard); /* what is shown has changed */
