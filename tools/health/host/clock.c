#include "clock.h"

#include <string.h>
#include <sys/stat.h>
#include <sys/timex.h>

#include "base/proc.h"
#include "base/time.h"
#include "loop/pool.h"
#include "texts.h"

enum {
    TIMESYNC_MS = 2 * 3600 * 1000, /* systemd-timesyncd touches its file every 35 minutes */
    /* Each question starts systemd-timedated, which writes to the journal. */
    CLOCK_RIGHT_MS = 3600 * 1000,
    CLOCK_WRONG_MS = 5 * 60 * 1000,
    CLOCK_ASK_MS = 10 * 1000,
};

typedef enum answer { ANSWER_NONE, ANSWER_YES, ANSWER_NO } answer;

struct host_clock {
    int root_fd;
    cx_pool *pool;
    int64_t due_ms;
    answer last;
    answer next; /* the worker's, while it runs */
};

static void ask_timedated(void *arg)
{
    static const char *const argv[] = {"timedatectl", "show", "--property=NTPSynchronized",
                                       "--value", NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = CLOCK_ASK_MS, .output_max = 1024};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    host_clock *clock = arg;
    cx_err ignored;

    clock->next = ANSWER_NONE;
    if (cx_proc_run(&spec, &result, &ignored) && result.status == 0 && result.output.size > 0)
        clock->next =
            strcmp((const char *)result.output.data, "yes\n") == 0 ? ANSWER_YES : ANSWER_NO;
}

static void on_answer(void *arg)
{
    host_clock *clock = arg;

    clock->last = clock->next;
    clock->due_ms = cx_now_ms() + (clock->last == ANSWER_YES ? CLOCK_RIGHT_MS : CLOCK_WRONG_MS);
}

bool host_clock_open(struct event_base *loop, int root_fd, host_clock **owner, cx_err *err)
{
    *owner = cx_alloc(1, sizeof **owner);
    (*owner)->root_fd = root_fd;
    return cx_pool_open(loop, 1, 1, &(*owner)->pool, err);
}

void host_clock_close(host_clock **owner)
{
    if (*owner != NULL)
        cx_pool_close(&(*owner)->pool);
    cx_free(owner);
}

json_t *host_clock_state(host_clock *clock)
{
    struct timex kernel = {0};
    struct stat about;

    if (fstatat(clock->root_fd, "run/systemd/timesync/synchronized", &about, 0) == 0 &&
        cx_wall_ms() - (int64_t)about.st_mtime * 1000 < TIMESYNC_MS)
        return json_true();
    if (adjtimex(&kernel) >= 0)
        return json_boolean(host_is_clock_synchronised(kernel.maxerror));
    if (cx_now_ms() >= clock->due_ms && cx_pool_add(clock->pool, ask_timedated, on_answer, clock))
        clock->due_ms = INT64_MAX;
    return clock->last == ANSWER_NONE ? json_null() : json_boolean(clock->last == ANSWER_YES);
}
