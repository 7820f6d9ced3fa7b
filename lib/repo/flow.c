#include "repo/flow.h"

#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PROCESSORS_MAX = 16 };

struct cx_flow {
    cx_flow_spec spec;
    pthread_mutex_t mutex;
    pthread_cond_t has_job, has_room, is_idle;
    pthread_t *threads;
    size_t thread_count; /* started and not joined */
    void **jobs;         /* a ring */
    size_t first, count;
    size_t busy; /* threads that have a job */
    bool closing;
    bool failed;
    cx_err error;
};

static void unlock_mutex(pthread_mutex_t **owner)
{
    pthread_mutex_unlock(*owner);
}

static void drop_waiting(cx_flow *flow)
{
    for (; flow->count > 0; flow->count--, flow->first++)
        flow->spec.drop(flow->jobs[flow->first % flow->spec.jobs_max]);
    pthread_cond_broadcast(&flow->has_room);
}

/* NULL: there will be none. */
static void *take_job(cx_flow *flow)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &flow->mutex;
    void *job;

    pthread_mutex_lock(locked);
    while (flow->count == 0 && !flow->closing)
        pthread_cond_wait(&flow->has_job, locked);
    if (flow->count == 0)
        return NULL;
    job = flow->jobs[flow->first++ % flow->spec.jobs_max];
    flow->count--;
    flow->busy++;
    pthread_cond_signal(&flow->has_room);
    return job;
}

static void fail_with(cx_flow *flow, const cx_err *err)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &flow->mutex;

    pthread_mutex_lock(locked);
    if (!flow->failed)
        flow->error = *err;
    flow->failed = true;
    drop_waiting(flow);
}

static void end_job(cx_flow *flow)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &flow->mutex;

    pthread_mutex_lock(locked);
    if (--flow->busy == 0 && flow->count == 0)
        pthread_cond_broadcast(&flow->is_idle);
}

static void *run_worker(void *arg)
{
    cx_flow *flow = arg;
    void *worker =
        flow->spec.worker_open != NULL ? flow->spec.worker_open(flow->spec.arg) : flow->spec.arg;

    for (void *job; (job = take_job(flow)) != NULL;) {
        cx_err err = {0};

        if (!flow->spec.work(job, worker, &err))
            fail_with(flow, &err);
        end_job(flow);
    }
    if (flow->spec.worker_close != NULL)
        flow->spec.worker_close(worker);
    return NULL;
}

static void join_threads(cx_flow *flow)
{
    pthread_mutex_lock(&flow->mutex);
    flow->closing = true;
    pthread_cond_broadcast(&flow->has_job);
    pthread_mutex_unlock(&flow->mutex);
    while (flow->thread_count > 0)
        pthread_join(flow->threads[--flow->thread_count], NULL);
}

size_t cx_flow_processors(void)
{
    long count = sysconf(_SC_NPROCESSORS_ONLN);

    return count < 1 ? 1 : count > PROCESSORS_MAX ? PROCESSORS_MAX : (size_t)count;
}

bool cx_flow_open(const cx_flow_spec *spec, cx_flow **flow, cx_err *err)
{
    CX_AUTO(cx_flow_close) cx_flow *new_flow = cx_alloc(1, sizeof *new_flow);
    sigset_t all, before;
    int fault = 0;

    new_flow->spec = *spec;
    new_flow->threads = cx_alloc(spec->threads, sizeof *new_flow->threads);
    new_flow->jobs = cx_alloc(spec->jobs_max, sizeof *new_flow->jobs);
    pthread_mutex_init(&new_flow->mutex, NULL);
    pthread_cond_init(&new_flow->has_job, NULL);
    pthread_cond_init(&new_flow->has_room, NULL);
    pthread_cond_init(&new_flow->is_idle, NULL);
    /* Only the thread that reads takes signals. When it stops, the others end too. */
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    while (fault == 0 && new_flow->thread_count < spec->threads) {
        fault =
            pthread_create(&new_flow->threads[new_flow->thread_count], NULL, run_worker, new_flow);
        new_flow->thread_count += fault == 0;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (fault != 0)
        return cx_fail(err, CX_INTERNAL, "start a thread: %s", strerror(fault));
    *flow = CX_TAKE(new_flow);
    return true;
}

bool cx_flow_put(cx_flow *flow, void *job, cx_err *err)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &flow->mutex;

    pthread_mutex_lock(locked);
    while (flow->count == flow->spec.jobs_max && !flow->failed)
        pthread_cond_wait(&flow->has_room, locked);
    if (flow->failed) {
        flow->spec.drop(job);
        *err = flow->error;
        return false;
    }
    flow->jobs[(flow->first + flow->count++) % flow->spec.jobs_max] = job;
    pthread_cond_signal(&flow->has_job);
    return true;
}

bool cx_flow_await_idle(cx_flow *flow, int64_t timeout_ms)
{
    CX_AUTO(unlock_mutex) pthread_mutex_t *locked = &flow->mutex;
    struct timespec until;

    clock_gettime(CLOCK_MONOTONIC, &until);
    timeout_ms += until.tv_nsec / 1000000;
    until = (struct timespec){until.tv_sec + timeout_ms / 1000, timeout_ms % 1000 * 1000000};
    pthread_mutex_lock(locked);
    if (flow->count + flow->busy > 0)
        pthread_cond_clockwait(&flow->is_idle, locked, CLOCK_MONOTONIC, &until);
    return flow->count + flow->busy == 0;
}

bool cx_flow_finish(cx_flow *flow, cx_err *err)
{
    join_threads(flow);
    if (flow->failed)
        *err = flow->error;
    return !flow->failed;
}

void cx_flow_close(cx_flow **owner)
{
    cx_flow *flow = CX_TAKE(*owner);

    if (flow == NULL)
        return;
    pthread_mutex_lock(&flow->mutex);
    flow->failed = true;
    drop_waiting(flow);
    pthread_mutex_unlock(&flow->mutex);
    join_threads(flow);
    pthread_mutex_destroy(&flow->mutex);
    pthread_cond_destroy(&flow->has_job);
    pthread_cond_destroy(&flow->has_room);
    pthread_cond_destroy(&flow->is_idle);
    cx_free(&flow->threads);
    cx_free(&flow->jobs);
    cx_free(&flow);
}
