#include "state_limits.h"

#include <errno.h>
#include <fts.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/time.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum {
    PAUSE_MIN_MS = 5000, /* the shortest pause between two measurements */
    PAUSE_FACTOR = 50,   /* pause = 50 * the time of measuring, so measuring takes 2 % at most */
    ENTRY_BYTES = 1024,  /* added for each file and folder, so that empty ones count too */
    NEAR_PERCENT = 90,   /* of the limit; above it a warning is logged */
};

struct node_state_limits {
    char *data_dir;
    node_agents *agents;
    cx_pool *pool;
    struct event *timer;
    bool closing;
    char *last_id; /* the agent that was measured last */
};

typedef struct measurement {
    node_state_limits *limits;
    char *agent, *folder;
    int64_t limit, bytes, took_ms;
    bool is_measured;
    cx_err err;
} measurement;

static void free_measurement(measurement *job)
{
    cx_free(&job->agent);
    cx_free(&job->folder);
    cx_free(&job);
}

static void close_walk(FTS **owner)
{
    if (*owner != NULL)
        fts_close(*owner);
    *owner = NULL;
}

/* Adds up the bytes on disk below a folder. Stops above `limit`, so that a huge folder takes no
 * longer than an allowed one. False: part of the folder can't be read. */
static bool measure_folder(const char *folder, int64_t limit, int64_t *bytes, cx_err *err)
{
    CX_AUTO(cx_free) char *top = cx_strdup(folder);
    char *const paths[] = {top, NULL};
    CX_AUTO(close_walk) FTS *walk = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    const FTSENT *entry;

    *bytes = 0;
    if (walk == NULL)
        return cx_fail_errno(err, "%s", folder);
    while (*bytes <= limit && (errno = 0, entry = fts_read(walk)) != NULL) {
        if (entry->fts_info == FTS_DP)
            continue;
        if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS) {
            if (entry->fts_errno == ENOENT) /* removed meanwhile, or not made yet */
                continue;
            errno = entry->fts_errno;
            return cx_fail_errno(err, "%s", entry->fts_path);
        }
        *bytes += entry->fts_statp->st_blocks * 512 + ENTRY_BYTES;
    }
    return errno == 0 || *bytes > limit || cx_fail_errno(err, "%s", folder);
}

static void measure_job(void *arg)
{
    measurement *job = arg;
    int64_t begun_ms = cx_now_ms();

    job->is_measured = measure_folder(job->folder, job->limit, &job->bytes, &job->err);
    job->took_ms = cx_now_ms() - begun_ms;
}

static void apply_limit(node_state_limits *limits, const measurement *job)
{
    node_agent *agent = node_agents_find(limits->agents, job->agent);
    CX_AUTO(cx_free) char *why = NULL;

    if (agent == NULL || node_agent_spec(agent)->state_bytes != job->limit)
        return;
    if (!job->is_measured)
        why = cx_format("its state directory can't be measured: %s", job->err.message);
    else if (job->bytes > job->limit)
        why = cx_format("its state directory holds more than limits.state_bytes (%lld) allows",
                        (long long)job->limit);
    node_agent_apply_state_limit(agent, job->bytes > job->limit / 100 * NEAR_PERCENT, why);
}

static void on_measured(void *arg)
{
    measurement *job = arg;
    node_state_limits *limits = job->limits;
    int64_t pause_ms = job->took_ms * PAUSE_FACTOR;

    if (!limits->closing) {
        apply_limit(limits, job);
        cx_timer_set(limits->timer, pause_ms > PAUSE_MIN_MS ? pause_ms : PAUSE_MIN_MS);
    }
    free_measurement(job);
}

/* The next agent that has a limit, in the order of ids; after the last comes the first again. */
static const node_spec *find_next_spec(const node_state_limits *limits)
{
    const node_spec *next = NULL, *first = NULL;
    const node_agent *agent;
    size_t cursor = 0;

    while ((agent = node_agents_next(limits->agents, &cursor)) != NULL) {
        const node_spec *spec = node_agent_spec(agent);

        if (spec->state_bytes == 0)
            continue;
        if (first == NULL || strcmp(spec->id, first->id) < 0)
            first = spec;
        if (limits->last_id != NULL && strcmp(spec->id, limits->last_id) > 0 &&
            (next == NULL || strcmp(spec->id, next->id) < 0))
            next = spec;
    }
    return next != NULL ? next : first;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    node_state_limits *limits = arg;
    const node_spec *spec = find_next_spec(limits);
    measurement *job;

    (void)fd;
    (void)what;
    if (spec == NULL) {
        cx_timer_set(limits->timer, PAUSE_MIN_MS);
        return;
    }
    cx_free(&limits->last_id);
    limits->last_id = cx_strdup(spec->id);
    job = cx_alloc(1, sizeof *job);
    *job = (measurement){.limits = limits,
                         .agent = cx_strdup(spec->id),
                         .folder = cx_format("%s/agents/%s", limits->data_dir, spec->id),
                         .limit = spec->state_bytes};
    if (!cx_pool_add(limits->pool, measure_job, on_measured, job)) {
        free_measurement(job);
        cx_timer_set(limits->timer, PAUSE_MIN_MS);
    }
}

bool node_state_limits_open(struct event_base *loop, const char *data_dir, node_agents *agents,
                            node_state_limits **result, cx_err *err)
{
    CX_AUTO(node_state_limits_close) node_state_limits *limits = cx_alloc(1, sizeof *limits);

    limits->data_dir = cx_strdup(data_dir);
    limits->agents = agents;
    limits->timer = evtimer_new(loop, on_timer, limits);
    if (!cx_pool_open(loop, 1, 1, &limits->pool, err))
        return cx_wrap(err, "measure state directories");
    cx_timer_set(limits->timer, PAUSE_MIN_MS);
    *result = CX_TAKE(limits);
    return true;
}

void node_state_limits_close(node_state_limits **owner)
{
    node_state_limits *limits = *owner;

    if (limits == NULL)
        return;
    limits->closing = true;
    if (limits->pool != NULL)
        cx_pool_close(&limits->pool);
    event_free(limits->timer);
    cx_free(&limits->last_id);
    cx_free(&limits->data_dir);
    cx_free(owner);
}
