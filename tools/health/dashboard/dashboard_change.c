/* What the dashboard reads from the watcher's file and writes to it: GET /api/v1/history, /api/v1/uptime and
 * /api/v1/figures, POST /api/v1/silence and /api/v1/unsilence. The folder's thread does the work; the client may have
 * disconnected before it is done. */
#include <string.h>

#include "base/time.h"
#include "dashboard_private.h"
#include "health/commands/silence.h"
#include "health/store/figures.h"
#include "health/store/service_days.h"
#include "health/summary/history.h"

enum {
    BODY_MAX = 4096,
    HISTORY_MAX = 200,
    HISTORY_MS = 86400 * 1000,
    WAITING_MAX = 16, /* jobs of the dashboard: the watcher has jobs, too */
};

struct ask_job {
    watch_dashboard *dashboard;
    cx_exchange *exchange; /* NULL: gone */
    bool (*work)(struct ask_job *job, cx_health_store *store, cx_err *err);
    json_t *asked, *answer;
    char *owner;
    bool is_person; /* the owner is a person; else an address */
    bool changed, failed;
    cx_err err;
};

static void on_gone(void *arg)
{
    struct ask_job *job = arg;

    job->exchange = NULL;
}

static void ask_work(void *data)
{
    struct ask_job *job = data;
    cx_health_store *store;

    job->failed = !watch_folder_store(job->dashboard->options.folder, &store, &job->err) ||
                  !job->work(job, store, &job->err);
}

static void ask_done(void *data)
{
    struct ask_job *job = data;
    watch_dashboard *dashboard = job->dashboard;

    dashboard->asked--;
    if (job->changed)
        dashboard->options.silenced(dashboard->options.arg);
    if (job->failed)
        cx_log_error(dashboard->options.log, CX_WARN, "page_failed", &job->err);
    if (job->exchange != NULL && job->failed)
        cx_exchange_answer_error(job->exchange, &job->err);
    else if (job->exchange != NULL)
        cx_exchange_answer_json(job->exchange, 200, job->answer);
    cx_json_free(&job->asked);
    cx_json_free(&job->answer);
    cx_free(&job->owner);
    cx_free(&job);
}

/* Takes `asked` over. person: who asks; "" when only the address is known. */
static void begin_job(watch_dashboard *dashboard, cx_exchange *exchange,
                      bool (*work)(struct ask_job *job, cx_health_store *store, cx_err *err),
                      json_t *asked, const char *person)
{
    struct ask_job *job = cx_alloc(1, sizeof *job);
    const char *peer = cx_exchange_peer_address(exchange);

    *job = (struct ask_job){
        .dashboard = dashboard, .exchange = exchange, .work = work, .asked = asked};
    job->owner = person[0] != '\0' ? cx_strdup(person)
                                   : cx_format("%s@%.*s", cx_health_dashboard_owner,
                                               (int)(strrchr(peer, ':') - peer), peer);
    job->is_person = person[0] != '\0';
    cx_exchange_keep(exchange, on_gone, job);
    dashboard->asked++;
    if (dashboard->asked <= WAITING_MAX &&
        watch_folder_add(dashboard->options.folder, ask_work, ask_done, job))
        return;
    cx_fail(&job->err, CX_BUSY, "the watcher's file is busy");
    job->failed = true;
    ask_done(job);
}

/* ---- history */

static bool history_work(struct ask_job *job, cx_health_store *store, cx_err *err)
{
    json_t *changes = NULL, *events = NULL, *parts = NULL;

    if (!cx_health_store_history(store, cx_wall_ms() - HISTORY_MS, HISTORY_MAX, &changes, &events,
                                 &parts, err))
        return false;
    job->answer = json_pack("{s:o, s:o, s:o, s:o}", "history", changes, "events", events, "parts",
                            parts, "lines", json_copy(changes));
    health_arrange_history(json_object_get(job->answer, "lines"), events, parts, false);
    return true;
}

void watch_dashboard_history(watch_dashboard *dashboard, cx_exchange *exchange)
{
    begin_job(dashboard, exchange, history_work, NULL, "");
}

static bool uptime_work(struct ask_job *job, cx_health_store *store, cx_err *err)
{
    return watch_service_days_read(store, cx_wall_ms(), &job->answer, err);
}

void watch_dashboard_uptime(watch_dashboard *dashboard, cx_exchange *exchange)
{
    begin_job(dashboard, exchange, uptime_work, NULL, "");
}

static bool figures_work(struct ask_job *job, cx_health_store *store, cx_err *err)
{
    json_t *rows = NULL;

    if (!watch_figures_read(store, json_string_value(json_object_get(job->asked, "node")),
                            cx_json_has_text(job->asked, "period", "month"), cx_wall_ms(), &rows,
                            err))
        return false;
    job->answer = json_pack("{s:o}", "figures", rows);
    return true;
}

void watch_dashboard_figures(watch_dashboard *dashboard, cx_exchange *exchange)
{
    begin_job(dashboard, exchange, figures_work,
              json_pack("{s:o, s:o}", "node", cx_json_text(cx_exchange_query(exchange, "node")),
                        "period", cx_json_text(cx_exchange_query(exchange, "period"))),
              "");
}

/* ---- silences */

static bool silence_work(struct ask_job *job, cx_health_store *store, cx_err *err)
{
    cx_health_silence_request request = {.owner = job->owner, .reason = ""};

    job->changed =
        cx_json_need_text(job->asked, "silence", "name", &request.name, err) &&
        cx_json_get_text(job->asked, "silence", "subject", &request.subject, err) &&
        cx_json_get_text(job->asked, "silence", "reason", &request.reason, err) &&
        cx_json_need_int(job->asked, "silence", "for_seconds", 1, INT32_MAX, &request.for_ms,
                         err) &&
        cx_json_get_bool(job->asked, "silence", "until_over", &request.until_over, err) &&
        (request.for_ms *= 1000, cx_health_silence_put(store, &request, false, &job->answer, err));
    return job->changed;
}

static bool unsilence_work(struct ask_job *job, cx_health_store *store, cx_err *err)
{
    const char *id = NULL;
    bool force = false, over = false;
    CX_AUTO(cx_json_free) json_t *found = NULL;

    if (!cx_json_need_text(job->asked, "unsilence", "id", &id, err) ||
        !cx_json_get_bool(job->asked, "unsilence", "force", &force, err) ||
        !cx_health_silence_ended(store, id,
                                 force            ? NULL
                                 : job->is_person ? job->owner
                                                  : cx_health_dashboard_owner,
                                 &found, &over, err) ||
        (!over && !cx_health_store_put_silence(store, found, NULL, err)))
        return false;
    job->changed = !over;
    job->answer = CX_TAKE(found);
    json_object_set_new(job->answer, "changed", json_boolean(!over));
    return true;
}

static void handle_change(watch_dashboard *dashboard, cx_exchange *exchange,
                          bool (*work)(struct ask_job *job, cx_health_store *store, cx_err *err),
                          const char *const *keys)
{
    CX_AUTO(cx_json_free) json_t *asked = NULL;
    char person[HEALTH_GUARD_NAME_SIZE];
    cx_err err;

    if (watch_access_change(dashboard, exchange, person, &err) &&
        cx_json_parse(cx_exchange_body(exchange), BODY_MAX, "the request", &asked, &err) &&
        cx_json_only_keys(asked, "the request", keys, &err))
        begin_job(dashboard, exchange, work, CX_TAKE(asked), person);
    else
        cx_exchange_answer_error(exchange, &err);
}

void watch_dashboard_silence(watch_dashboard *dashboard, cx_exchange *exchange)
{
    static const char *const keys[] = {"name",        "subject",    "reason",
                                       "for_seconds", "until_over", NULL};

    handle_change(dashboard, exchange, silence_work, keys);
}

void watch_dashboard_unsilence(watch_dashboard *dashboard, cx_exchange *exchange)
{
    static const char *const keys[] = {"id", "force", NULL};

    handle_change(dashboard, exchange, unsilence_work, keys);
}
