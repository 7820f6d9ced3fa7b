/* Delayed messages become queued when they are due: the node that holds their lane asks for that, by its own clock. The
 * news of a lane says when its next message is due, so nothing is asked before, and the node knows no single message. */
#include <string.h>

#include "base/time.h"
#include "loop/timer.h"
#include "shared_private.h"

enum {
    LOOK_MS = 5000,  /* a timer does not follow the wall clock when that is set */
    AGAIN_MS = 1000, /* after the store has refused */
    GATHER_MS = 10, /* between requests, so that messages which are due one by one share a commit */
    AGENTS_MAX = 8, /* in one request: each may have 1000 messages due */
};

static void set_timer(node_shared *shared, int64_t least_ms)
{
    int64_t wait_ms = shared->next_due_ms - cx_wall_ms();

    if (shared->is_promoting || shared->next_due_ms == INT64_MAX || shared->is_stopped)
        return;
    wait_ms = wait_ms < LOOK_MS ? wait_ms : LOOK_MS;
    cx_timer_set(shared->due_timer, wait_ms > least_ms ? wait_ms : least_ms);
}

static void on_promoted(bool changed, const cx_err *err, void *arg)
{
    node_shared *shared = arg;

    (void)changed;
    shared->is_promoting = false;
    shared->next_due_ms = 0; /* the next look finds it */
    set_timer(shared, err != NULL ? AGAIN_MS : GATHER_MS);
}

/* After a change of placement, or an import, delayed messages are in a lane that the agent does not take from. They
 * must leave it before they are due, because its holder may be gone by then. Returns the home to gather in, or NULL. */
static const char *find_home_to_gather(const node_shared *shared, const char *agent,
                                       const agent_view *views)
{
    const char *home = json_string_value(json_object_get(shared->homes, agent));

    if (home == NULL)
        return NULL;
    return (home[0] == '\0' ? views->pinned : views->placed).counts.delayed > 0 ? home : NULL;
}

/* INT64_MAX: never. */
static int64_t find_due_ms(const node_shared *shared, const char *agent, const agent_view *views)
{
    int64_t pinned_ms = views->pinned.counts.delayed > 0 ? views->pinned.due_at_ms : INT64_MAX;
    int64_t placed_ms = views->placed.counts.delayed > 0 ? views->placed.due_at_ms : INT64_MAX;

    if (find_home_to_gather(shared, agent, views) != NULL)
        return 0;
    return pinned_ms < placed_ms ? pinned_ms : placed_ms;
}

void shared_due_on_timer(evutil_socket_t fd, short what, void *arg)
{
    node_shared *shared = arg;
    CX_AUTO(cx_json_free) json_t *steps = json_array();
    int64_t now_ms = cx_wall_ms();
    size_t cursor = 0, due_count = 0;
    const char *agent = NULL;
    void *views = NULL;

    (void)fd;
    (void)what;
    shared->next_due_ms = INT64_MAX;
    while (cx_map_next(shared->views, &cursor, &agent, &views)) {
        int64_t due_ms = find_due_ms(shared, agent, views);
        const char *home = find_home_to_gather(shared, agent, views);

        if (due_ms < shared->next_due_ms)
            shared->next_due_ms = due_ms;
        if (due_ms > now_ms || due_count++ < shared->due_served ||
            due_count > shared->due_served + AGENTS_MAX)
            continue;
        if (home != NULL)
            json_array_append_new(steps, json_pack("{s:s, s:s, s:s}", "verb", "gather", "agent",
                                                   agent, "home", home));
        json_array_append_new(steps, json_pack("{s:s, s:s, s:I}", "verb", "promote", "agent", agent,
                                               "at", (json_int_t)now_ms));
    }
    shared->due_served =
        due_count > shared->due_served + AGENTS_MAX ? shared->due_served + AGENTS_MAX : 0;
    shared->is_promoting = json_array_size(steps) > 0;
    if (shared->is_promoting)
        shared_change(shared, CX_TAKE(steps), SHARED_HURRIED, on_promoted, shared);
    else
        set_timer(shared, 0);
}

void shared_due_expect(node_shared *shared, const char *agent)
{
    const agent_view *views = cx_map_get(shared->views, agent);
    int64_t due_ms = views == NULL ? INT64_MAX : find_due_ms(shared, agent, views);

    if (due_ms >= shared->next_due_ms)
        return;
    shared->next_due_ms = due_ms;
    set_timer(shared, 0);
}
