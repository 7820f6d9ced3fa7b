/* The agent's state and key ring, saved by the worker in order.
 *
 * An answer about keys waits until the key ring is on disk. Otherwise a member that crashes in a rotation
 * could come back with only a key that the others have removed. */
#include "agent.h"
#include "base/io.h"
#include "pki/key.h"

struct save_job {
    struct agent *agent;
    const char *path; /* NULL: the job only waits for those before it */
    cx_buffer bytes;
    bool is_ring;
    cx_err err;
    agent_saved_function *saved; /* may be NULL */
    void *arg;
};

static void save_work(void *data)
{
    struct save_job *job = data;

    if (job->path && cx_replace(job->path, 0600, cx_buffer_bytes(&job->bytes), &job->err))
        job->err.code = CX_OK;
}

static void save_done(void *data)
{
    struct save_job *job = data;
    struct agent *agent = job->agent;
    bool has_failed = job->err.code != CX_OK;

    if (has_failed)
        cx_log_error(&agent->log, CX_ERROR, "save_failed", &job->err);
    if (job->is_ring) {
        agent->ring_saves--;
        if (has_failed ||
            cx_bytes_equal(cx_buffer_bytes(&job->bytes), cx_buffer_bytes(&agent->ring)))
            agent->ring_failure = job->err;
    }
    if (job->saved)
        job->saved(agent, has_failed ? &job->err : &agent->ring_failure, job->arg);
    cx_secret_free(&job->bytes);
    cx_free(&job);
}

static void add_job(struct save_job wanted, cx_bytes bytes)
{
    struct save_job *job = cx_alloc(1, sizeof *job);

    *job = wanted;
    job->agent->ring_saves += job->is_ring;
    if (bytes.size > 0)
        cx_buffer_add(&job->bytes, bytes.data, bytes.size);
    if (cx_pool_add(job->agent->pool, save_work, save_done, job))
        return;
    cx_fail(&job->err, CX_BUSY, "too many files wait to be saved");
    save_done(job);
}

static void add_ring_job(struct agent *agent)
{
    add_job(
        (struct save_job){.agent = agent, .path = agent->settings->keyring_path, .is_ring = true},
        cx_buffer_bytes(&agent->ring));
}

void agent_save_state(struct agent *agent, cx_bytes bytes)
{
    add_job((struct save_job){.agent = agent, .path = agent->settings->state_path}, bytes);
}

void agent_save_ring(struct agent *agent, cx_bytes bytes)
{
    cx_secret_free(&agent->ring);
    cx_buffer_add(&agent->ring, bytes.data, bytes.size);
    add_ring_job(agent);
}

void agent_when_ring_saved(struct agent *agent, agent_saved_function *saved, void *arg)
{
    if (agent->ring_saves == 0 && agent->ring_failure.code != CX_OK)
        add_ring_job(agent);
    if (agent->ring_saves == 0)
        saved(agent, &agent->ring_failure, arg);
    else
        add_job((struct save_job){.agent = agent, .saved = saved, .arg = arg}, (cx_bytes){0});
}
