#include "gossip_link.h"

#include <string.h>

#include "base/time.h"
#include "gossip/control.h"
#include "health/checks/watchers.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum {
    ASK_MS = 2000,
    RETRY_MS = 2000,
    JOBS_MAX = 8,
    SOON_MS = 100, /* tags change often: changes that come together are asked for in one question */
};

struct watch_gossip {
    watch_gossip_options options;
    char *socket_path;
    cx_control *control; /* NULL: not connected */
    cx_pool *pool; /* a thread of its own, so that it does not wait behind questions to nodes */
    struct event *readable, *retry, *ask;
    char *tag, *sent_tag; /* what it should be; what the agent has, or is being sent */
    bool asking, closing;
};

/* ---- connecting, in a worker */

struct connect_job {
    watch_gossip *gossip;
    const char *socket_path, *address;
    char *tag;
    cx_control *control;
    bool is_tagged;
};

/* Both tags at once: without the second, others take this watcher for one of 0.2.0 or older. */
static bool set_tags(cx_control *control, const char *address, const char *tag, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *request = json_pack("{s:s, s:{s:s, s:s*}, s:b}", "command", "tags_set", "tags", "watch",
                                address, CX_WATCHER_TAG, tag, "while_connected", 1);
    CX_AUTO(cx_json_free) json_t *answer = NULL;

    return cx_control_ask(control, request, ASK_MS, &answer, err);
}

static bool announce_address(struct connect_job *job, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *monitor = json_pack("{s:s, s:[s, s, s, s, s, s]}", "command", "monitor", "events",
                                "member_joined", "member_suspect", "member_failed", "member_left",
                                "member_updated", "partition_changed");
    CX_AUTO(cx_json_free) json_t *monitored = NULL;

    /* The member's own tags may leave room for only one more. */
    job->is_tagged = job->address != NULL && set_tags(job->control, job->address, job->tag, err);
    return (job->address == NULL || job->is_tagged ||
            (err->code != CX_TIMEOUT && set_tags(job->control, job->address, NULL, err))) &&
           cx_control_ask(job->control, monitor, ASK_MS, &monitored, err);
}

static void connect_work(void *data)
{
    struct connect_job *job = data;
    cx_err err = {0};

    if (cx_control_open(job->socket_path, ASK_MS, &job->control, &err) &&
        !announce_address(job, &err))
        cx_control_close(&job->control);
}

/* ---- another value of the tag, set in the worker */

struct tag_job {
    watch_gossip *gossip;
    const char *socket_path;
    json_t *request;
    bool is_set;
};

/* The lasting connection only gets events. It has set this tag, too, so the tag stays until that one ends. */
static void tag_work(void *data)
{
    struct tag_job *job = data;
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    cx_err ignored;

    job->is_set = cx_control_once(job->socket_path, job->request, ASK_MS, &answer, &ignored);
}

static void tag_done(void *data)
{
    struct tag_job *job = data;

    if (!job->is_set && job->gossip->sent_tag != NULL)
        job->gossip->sent_tag[0] = '\0';
    cx_json_free(&job->request);
    cx_free(&job);
}

/* ---- who is there, asked in the worker */

struct members_job {
    watch_gossip *gossip;
    const char *socket_path;
    int64_t asked_ms;
    json_t *members;
};

static void members_work(void *data)
{
    struct members_job *job = data;
    CX_AUTO(cx_json_free) json_t *question = json_pack("{s:s}", "command", "members");
    cx_err ignored;

    if (!cx_control_once(job->socket_path, question, ASK_MS, &job->members, &ignored))
        job->members = NULL;
}

static void members_done(void *data)
{
    struct members_job *job = data;
    watch_gossip *gossip = job->gossip;

    gossip->asking = false;
    if (job->members != NULL && !gossip->closing)
        gossip->options.members(job->members, job->asked_ms, gossip->options.arg);
    cx_json_free(&job->members);
    cx_free(&job);
}

static void on_ask(evutil_socket_t fd, short what, void *arg)
{
    watch_gossip *gossip = arg;
    struct members_job *job;

    (void)fd;
    (void)what;
    if (gossip->asking) {
        cx_timer_set(gossip->ask, SOON_MS);
        return;
    }
    job = cx_alloc(1, sizeof *job);
    *job = (struct members_job){
        .gossip = gossip, .socket_path = gossip->socket_path, .asked_ms = cx_now_ms()};
    gossip->asking = cx_pool_add(gossip->pool, members_work, members_done, job);
    if (!gossip->asking)
        cx_free(&job);
}

/* ---- in the loop */

static void disconnect(watch_gossip *gossip)
{
    if (gossip->readable != NULL)
        event_free(gossip->readable);
    gossip->readable = NULL;
    cx_control_close(&gossip->control);
    cx_free(&gossip->sent_tag);
}

/* A suspected member may still answer, and tags say nothing about health. */
static bool is_to_be_looked_at(const json_t *line)
{
    const char *event = cx_json_text_or_empty(line, "event");

    return strcmp(event, "member_suspect") != 0 && strcmp(event, "member_updated") != 0;
}

/* Each event leads to a new question for the membership: the order of events does not matter. */
static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    watch_gossip *gossip = arg;
    bool news = false, look = false;
    cx_err err = {0};

    (void)fd;
    (void)what;
    for (;;) {
        CX_AUTO(cx_json_free) json_t *line = NULL;

        if (!cx_control_next(gossip->control, 0, &line, &err))
            break;
        news = true;
        look |= is_to_be_looked_at(line);
    }
    if (err.code != CX_TIMEOUT) {
        disconnect(gossip);
        cx_timer_set(gossip->retry, RETRY_MS);
    }
    if (news && !evtimer_pending(gossip->ask, NULL))
        cx_timer_set(gossip->ask, SOON_MS);
    if (look)
        gossip->options.changed(gossip->options.arg);
}

static void connect_done(void *data)
{
    struct connect_job *job = data;
    watch_gossip *gossip = job->gossip;

    gossip->control = CX_TAKE(job->control);
    if (gossip->control != NULL) {
        gossip->sent_tag = job->is_tagged ? CX_TAKE(job->tag) : NULL;
        gossip->readable = event_new(gossip->options.loop, cx_control_fd(gossip->control),
                                     EV_READ | EV_PERSIST, on_readable, gossip);
        event_add(gossip->readable, NULL);
        /* Lines that came together with the last answer are already in the buffer: the socket
         * would not report them. */
        event_active(gossip->readable, EV_READ, 0);
        cx_timer_set(gossip->ask, 0);
    } else if (!gossip->closing) {
        cx_timer_set(gossip->retry, RETRY_MS);
    }
    cx_free(&job->tag);
    cx_free(&job);
}

static void start(watch_gossip *gossip)
{
    struct connect_job *job = cx_alloc(1, sizeof *job);

    *job = (struct connect_job){.gossip = gossip,
                                .socket_path = gossip->socket_path,
                                .address = gossip->options.address,
                                .tag = cx_strdup(gossip->tag)};
    if (!cx_pool_add(gossip->pool, connect_work, connect_done, job))
        connect_done(job);
}

static void on_retry(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    start(arg);
}

bool watch_gossip_open(const watch_gossip_options *options, watch_gossip **owner, cx_err *err)
{
    watch_gossip *gossip = cx_alloc(1, sizeof *gossip);

    *owner = gossip;
    gossip->options = *options;
    gossip->socket_path = cx_strdup(options->socket_path);
    gossip->tag = cx_strdup(options->tag);
    gossip->retry = evtimer_new(options->loop, on_retry, gossip);
    gossip->ask = evtimer_new(options->loop, on_ask, gossip);
    if (!cx_pool_open(options->loop, 1, JOBS_MAX, &gossip->pool, err))
        return false;
    start(gossip);
    return true;
}

void watch_gossip_set_tag(watch_gossip *gossip, const char *tag)
{
    struct tag_job *job;

    cx_free(&gossip->tag);
    gossip->tag = cx_strdup(tag);
    if (gossip->sent_tag == NULL || strcmp(gossip->sent_tag, tag) == 0)
        return;
    cx_free(&gossip->sent_tag);
    gossip->sent_tag = cx_strdup(tag);
    job = cx_alloc(1, sizeof *job);
    *job =
        (struct tag_job){.gossip = gossip,
                         .socket_path = gossip->socket_path,
                         .request = json_pack("{s:s, s:{s:s}, s:b}", "command", "tags_set", "tags",
                                              CX_WATCHER_TAG, tag, "while_connected", 1)};
    if (!cx_pool_add(gossip->pool, tag_work, tag_done, job))
        tag_done(job);
}

void watch_gossip_close(watch_gossip **owner)
{
    watch_gossip *gossip = *owner;

    if (gossip == NULL)
        return;
    gossip->closing = true;
    cx_pool_close(&gossip->pool); /* a worker may have connected until now */
    disconnect(gossip);
    event_free(gossip->retry);
    event_free(gossip->ask);
    cx_free(&gossip->socket_path);
    cx_free(&gossip->tag);
    cx_free(owner);
}
