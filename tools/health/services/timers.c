#include "timers.h"

#include <glob.h>
#include <string.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "health/timers.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum { LOOK_MS = 15000, DOUBT_MS = 3000, ASK_MS = 30000, OUTPUT_MAX = 1024 * 1024 };

struct health_timers {
    const cx_log *log;
    char *path;
    struct event *timer;
    cx_pool *pool;
    /* The worker's, while it runs. */
    json_t *items;
    bool has_changed;
    cx_err write_error;
};

/* By their files: systemd forgets a timer that is neither enabled nor active. */
static void add_units(cx_list *argv)
{
    glob_t found = {0};

    if (glob(CX_TIMERS_UNIT_DIRS "/{cx,caxton}-*[!@].timer", GLOB_BRACE, NULL, &found) == 0)
        for (size_t i = 0; i < found.gl_pathc; i++) {
            const char *timer = strrchr(found.gl_pathv[i], '/') + 1;

            if (cx_list_has(argv, timer))
                continue;
            cx_list_add(argv, timer);
            cx_list_take(argv,
                         cx_format("%.*s.service", (int)(strlen(timer) - strlen(".timer")), timer));
        }
    globfree(&found);
}

static bool ask_systemd(health_timers *timers, cx_err *err)
{
    static const char *const command[] = {"systemctl", "show", CX_TIMERS_PROPERTIES, "--"};
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    json_t *items;

    for (size_t i = 0; i < CX_COUNT(command); i++)
        cx_list_add(&argv, command[i]);
    add_units(&argv);
    if (argv.count > CX_COUNT(command) &&
        !cx_proc_run(&(cx_proc_spec){.argv = (const char *const *)argv.items,
                                     .timeout_ms = ASK_MS,
                                     .output_max = OUTPUT_MAX},
                     &result, err))
        return false;
    cx_buffer_add_text(&result.output, "");
    cx_buffer_add_text(&result.errors, result.timed_out ? "no answer" : "");
    if (result.status != 0)
        return cx_fail(err, CX_UNAVAILABLE, "systemctl show: %.*s",
                       (int)strcspn((const char *)result.errors.data, "\n"),
                       (const char *)result.errors.data);
    items = cx_timers_parse((const char *)result.output.data, timers->items);
    timers->has_changed = !json_equal(items, timers->items);
    cx_json_free(&timers->items);
    timers->items = items;
    return true;
}

static void look(void *arg)
{
    health_timers *timers = arg;
    CX_AUTO(cx_json_free) json_t *document = json_object();
    CX_AUTO(cx_free) char *text = NULL;
    cx_err err = {0};

    timers->has_changed = false;
    if (ask_systemd(timers, &err))
        json_object_set(document, "items", timers->items);
    else
        json_object_set_new(document, "problem", cx_json_text(err.message));
    json_object_set_new(document, "written_at", cx_json_time(cx_wall_ms()));
    text = cx_json_line(document);
    if (cx_replace(timers->path, 0644, cx_bytes_of(text), &timers->write_error))
        timers->write_error = (cx_err){0};
}

static void on_looked(void *arg)
{
    health_timers *timers = arg;

    if (timers->write_error.code != CX_OK)
        cx_log_error(timers->log, CX_ERROR, "timers_not_written", &timers->write_error);
    cx_timer_set(timers->timer, timers->has_changed ? DOUBT_MS : LOOK_MS);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    health_timers *timers = arg;

    (void)fd;
    (void)what;
    if (!cx_pool_add(timers->pool, look, on_looked, timers))
        cx_timer_set(timers->timer, LOOK_MS);
}

bool health_timers_open(struct event_base *loop, const cx_config *config, const cx_log *log,
                        health_timers **owner, cx_err *err)
{
    health_timers *timers;

    if (!cx_exists("/run/systemd/system"))
        return true;
    *owner = timers = cx_alloc(1, sizeof *timers);
    *timers = (health_timers){.log = log,
                              .path = cx_format(CX_TIMERS_FILE, config->run_dir),
                              .timer = evtimer_new(loop, on_timer, timers)};
    cx_timer_set(timers->timer, 0);
    return cx_pool_open(loop, 1, 1, &timers->pool, err);
}

void health_timers_close(health_timers **owner)
{
    health_timers *timers = *owner;

    if (timers == NULL)
        return;
    cx_pool_close(&timers->pool);
    event_free(timers->timer);
    cx_json_free(&timers->items);
    cx_free(&timers->path);
    cx_free(owner);
}
