/* Shared by page*.c only. */
#pragma once

#include "dashboard.h"
#include "events.h"
#include "health/commands/guard.h"
#include "http/server.h"

enum { WATCH_PAGE_FILES = 5 };

struct watch_page {
    watch_page_options options;
    cx_httpd *httpd;
    watch_events *events;
    health_guard guard;
    char *announced; /* the path of health_page_file, once it is written */
    cx_buffer files[WATCH_PAGE_FILES];
    size_t asked; /* jobs that the folder's thread has */
};

/* ---- page_view.c: documents of what the watcher knows */

json_t *watch_page_state(const watch_page *page); /* new reference */
void watch_page_metrics(const watch_page *page, cx_buffer *text);
json_t *watch_page_samples(const watch_page *page); /* new reference */

/* ---- page_access.c: the dashboard's files, and who may do what */

CX_MUST_CHECK bool watch_access_open(watch_page *page, cx_err *err);
void watch_access_close(watch_page *page);
CX_MUST_CHECK bool watch_access_look(const watch_page *page, const cx_exchange *exchange,
                                     cx_err *err);
/* person: as health_guard_change */
CX_MUST_CHECK bool watch_access_change(const watch_page *page, const cx_exchange *exchange,
                                       char person[HEALTH_GUARD_NAME_SIZE], cx_err *err);
/* Writes where the dashboard is and the key of its passes to run_dir/dashboard.json, for those who may
 * read that: `cx-health dashboard`. */
void watch_access_announce(watch_page *page);
void watch_access_protect(cx_exchange *exchange); /* adds the headers */
/* False: it is none of the dashboard's files. */
bool watch_access_answer(const watch_page *page, cx_exchange *exchange);

/* ---- page_change.c: what the dashboard asks of the watcher's file */

void watch_page_history(watch_page *page, cx_exchange *exchange);
void watch_page_figures(watch_page *page, cx_exchange *exchange); /* ?node=ID; else of all nodes */
void watch_page_silence(watch_page *page, cx_exchange *exchange);
void watch_page_unsilence(watch_page *page, cx_exchange *exchange);
