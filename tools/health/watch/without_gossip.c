#include "without_gossip.h"

#include <string.h>

#include "base/time.h"
#include "loop/timer.h"

enum {
    WAIT_MS = 30 * 1000,
    ASK_AGAIN_MS = 3000,
    NODES_MAX = 16, /* nodes that are asked: each of them sees the same cluster */
};

struct watch_without_gossip {
    watch_without_gossip_options options;
    bool is_without_gossip, tells; /* tells: nobody else does */
    int64_t others_ms; /* monotonic: when others were last seen to tell, or when it lost gossip */
    struct event *timer;
    cx_api_nodes watchers, nodes; /* of the last known membership, without this node */
    /* Watchers that count on this one, or are without gossip, too: the alerts are divided among them. */
    cx_list with_us;
    size_t asked; /* questions that are not answered yet */
    bool asking, others_tell;
};

static void add_others(const watch_without_gossip *fallback, const cx_api_nodes *from, size_t max,
                       cx_api_nodes *to)
{
    for (size_t i = 0; i < from->count && to->count < max; i++) {
        const cx_api_node *node = &from->items[i];

        if (strcmp(node->node_id, fallback->options.self) != 0)
            cx_api_nodes_add(to, node->node_id, node->api_addr, node->status);
    }
}

/* ---- what is said of who tells */

static void hear_watcher(watch_without_gossip *fallback, const char *node_id,
                         const json_t *document)
{
    const json_t *watchers = json_object_get(document, "watchers");
    bool with_us = json_is_true(json_object_get(document, "blind"));
    size_t at;
    json_t *name;

    fallback->options.heard(document, fallback->options.arg);
    json_array_foreach ((json_t *)watchers, at, name)
        with_us |=
            json_is_string(name) && strcmp(json_string_value(name), fallback->options.self) == 0;
    if (with_us)
        cx_list_add(&fallback->with_us, node_id);
    else
        fallback->others_tell = true;
}

static void hear_node(watch_without_gossip *fallback, const json_t *cluster)
{
    bool others = false, self = false;
    size_t at;
    json_t *member;

    json_array_foreach (json_object_get(cluster, "members"), at, member) {
        if (!cx_json_has_text(member, "status", "alive") ||
            cx_json_text_or_empty(json_object_get(member, "tags"), "watch")[0] == '\0')
            continue;
        if (cx_json_has_text(member, "node_id", fallback->options.self))
            self = true;
        else
            others = true;
    }
    fallback->others_tell |= others && !self;
}

/* ---- asking */

static void tell_alone(watch_without_gossip *fallback)
{
    cx_log_write(fallback->options.log, CX_WARN, "nobody_else_tells", NULL);
    fallback->tells = true;
    cx_list_free(&fallback->options.members->watchers);
    fallback->options.members->watchers = fallback->with_us;
    fallback->with_us = (cx_list){0};
    fallback->options.decided(true, fallback->options.arg);
}

static void decide_who_notifies(watch_without_gossip *fallback)
{
    int64_t now_ms = cx_now_ms();

    if (!fallback->is_without_gossip)
        return;
    cx_timer_set(fallback->timer, ASK_AGAIN_MS);
    if (fallback->others_tell) {
        fallback->others_ms = now_ms;
        fallback->tells = false;
        fallback->options.decided(false, fallback->options.arg);
    } else if (!fallback->tells && now_ms - fallback->others_ms >= WAIT_MS) {
        tell_alone(fallback);
    }
}

static void count_answer(watch_without_gossip *fallback)
{
    if (--fallback->asked == 0 && !fallback->asking)
        decide_who_notifies(fallback);
}

struct question {
    watch_without_gossip *fallback;
    char *node_id; /* of a watcher; NULL: a node is asked */
};

static void on_answer(json_t **answer, const cx_err *error, void *arg)
{
    struct question *question = arg;
    watch_without_gossip *fallback = question->fallback;

    if (*answer != NULL && question->node_id != NULL)
        hear_watcher(fallback, question->node_id, *answer);
    else if (*answer != NULL)
        hear_node(fallback, *answer);
    cx_free(&question->node_id);
    cx_free(&question);
    if (error == NULL || error->code != CX_INTERRUPTED) /* else: the watcher ends */
        count_answer(fallback);
}

static void ask_node(watch_without_gossip *fallback, const cx_api_node *node, bool is_watcher)
{
    struct question *question = cx_alloc(1, sizeof *question);

    question->fallback = fallback;
    question->node_id = is_watcher ? cx_strdup(node->node_id) : NULL;
    fallback->asked++;
    fallback->options.ask(node, is_watcher, on_answer, question, fallback->options.arg);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    watch_without_gossip *fallback = arg;

    (void)fd;
    (void)what;
    if (!fallback->is_without_gossip || fallback->asked > 0)
        return;
    cx_list_free(&fallback->with_us);
    fallback->others_tell = false;
    fallback->asking = true; /* an answer may come at once */
    for (size_t i = 0; i < fallback->watchers.count; i++)
        ask_node(fallback, &fallback->watchers.items[i], true);
    for (size_t i = 0; i < fallback->nodes.count; i++)
        ask_node(fallback, &fallback->nodes.items[i], false);
    fallback->asking = false;
    if (fallback->asked == 0)
        decide_who_notifies(fallback);
}

/* ---- beginning and end */

bool watch_without_gossip_begin(watch_without_gossip *fallback)
{
    if (fallback->is_without_gossip)
        return false;
    cx_api_nodes_free(&fallback->watchers);
    cx_api_nodes_free(&fallback->nodes);
    add_others(fallback, &fallback->options.members->watcher_nodes, SIZE_MAX, &fallback->watchers);
    add_others(fallback, &fallback->options.members->nodes, NODES_MAX, &fallback->nodes);
    if (fallback->watchers.count == 0 && fallback->nodes.count == 0)
        return false;
    cx_log_write(fallback->options.log, CX_WARN, "blind", NULL);
    fallback->is_without_gossip = true;
    fallback->tells = false;
    fallback->others_ms = cx_now_ms();
    cx_timer_set(fallback->timer, 0);
    return true;
}

bool watch_without_gossip_end(watch_without_gossip *fallback)
{
    const cx_list *watchers = &fallback->options.members->watchers;
    bool sees_watchers = false;

    if (!fallback->is_without_gossip)
        return false;
    for (size_t i = 0; i < watchers->count; i++)
        sees_watchers |= strcmp(watchers->items[i], fallback->options.self) != 0;
    /* A gossip agent that has just started may not have found the others yet. */
    if (!sees_watchers && fallback->watchers.count > 0 && !fallback->tells)
        return false;
    cx_log_write(fallback->options.log, CX_INFO, "sees_again", NULL);
    fallback->is_without_gossip = false;
    event_del(fallback->timer);
    return true;
}

bool watch_is_without_gossip(const watch_without_gossip *fallback)
{
    return fallback->is_without_gossip;
}

bool watch_without_gossip_keeps_quiet(const watch_without_gossip *fallback)
{
    return fallback->is_without_gossip && !fallback->tells;
}

watch_without_gossip *watch_without_gossip_open(const watch_without_gossip_options *options)
{
    watch_without_gossip *fallback = cx_alloc(1, sizeof *fallback);

    fallback->options = *options;
    fallback->timer = evtimer_new(options->loop, on_timer, fallback);
    return fallback;
}

void watch_without_gossip_close(watch_without_gossip **owner)
{
    watch_without_gossip *fallback = *owner;

    if (fallback == NULL)
        return;
    event_free(fallback->timer);
    cx_api_nodes_free(&fallback->watchers);
    cx_api_nodes_free(&fallback->nodes);
    cx_list_free(&fallback->with_us);
    cx_free(owner);
}
