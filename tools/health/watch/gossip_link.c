#include "gossip_link.h"

#include <string.h>

#include "gossip/link.h"
#include "health/checks/watchers.h"

enum {
    RETRY_MS = 2000,
    SETTLE_MS = 100,
    /* A watcher that hangs asks for nothing. The agent then takes its tags back, and all hosts see that it is gone. */
    REFRESH_MS = 10 * 1000,
    IDLE_SECONDS = 25,
};

struct watch_gossip {
    watch_gossip_options options;
    cx_link *link;
    char *tag;
    bool has_room; /* the agent has accepted the tag on this connection */
    bool is_sent;  /* the agent has this value of the tag, or is being sent it */
};

/* Leaves out a tag that is NULL. */
static void set_tags(watch_gossip *gossip, const char *address, const char *tag,
                     cx_link_answered *answered)
{
    json_t *request =
        json_pack("{s:s, s:{s:s*, s:s*}, s:b, s:i}", "command", "tags_set", "tags", "watch",
                  address, CX_WATCHER_TAG, tag, "while_connected", 1, "idle_seconds", IDLE_SECONDS);

    gossip->is_sent = tag != NULL;
    cx_link_ask(gossip->link, request, answered, gossip);
}

static void on_tag_set(const json_t *answer, const cx_err *err, void *arg)
{
    (void)answer;
    if (err != NULL)
        ((watch_gossip *)arg)->is_sent = false;
}

static void on_address_set(const json_t *answer, const cx_err *err, void *arg)
{
    watch_gossip *gossip = arg;

    if (answer == NULL && cx_link_is_connected(gossip->link))
        cx_link_reconnect(gossip->link, err->message);
}

/* The member's own tags may leave room for only one more. */
static void on_both_set(const json_t *answer, const cx_err *err, void *arg)
{
    watch_gossip *gossip = arg;

    gossip->has_room = answer != NULL;
    if (err != NULL)
        set_tags(gossip, gossip->options.address, NULL, on_address_set);
}

/* Both tags at once: without the second, others take this watcher for one that only logs. */
static void on_connected(void *arg)
{
    watch_gossip *gossip = arg;

    if (gossip->options.address != NULL)
        set_tags(gossip, gossip->options.address, gossip->tag, on_both_set);
}

/* A suspected member may still answer, and tags say nothing about health. */
static void on_event(const char *name, void *arg)
{
    const watch_gossip *gossip = arg;

    if (strcmp(name, "member_suspect") != 0 && strcmp(name, "member_updated") != 0)
        gossip->options.changed(gossip->options.arg);
}

static void on_members(const json_t *answer, int64_t asked_ms, void *arg)
{
    watch_gossip *gossip = arg;

    if (answer != NULL)
        gossip->options.members(answer, asked_ms, gossip->options.arg);
    else
        gossip->has_room = false;
}

/* Answers have no time limit: to hang up on a slow agent would take the tags back. */
watch_gossip *watch_gossip_open(const watch_gossip_options *options)
{
    watch_gossip *gossip = cx_alloc(1, sizeof *gossip);
    json_t *events =
        json_pack("[s, s, s, s, s, s]", "member_joined", "member_suspect", "member_failed",
                  "member_left", "member_updated", "partition_changed");

    gossip->options = *options;
    gossip->tag = cx_strdup(options->tag);
    gossip->link = cx_link_open(&(cx_link_options){.loop = options->loop,
                                                   .socket_path = options->socket_path,
                                                   .events = events,
                                                   .retry_ms = RETRY_MS,
                                                   .settle_ms = SETTLE_MS,
                                                   .refresh_ms = REFRESH_MS,
                                                   .connected = on_connected,
                                                   .event = on_event,
                                                   .members = on_members,
                                                   .arg = gossip});
    return gossip;
}

void watch_gossip_set_tag(watch_gossip *gossip, const char *tag)
{
    if (gossip->is_sent && strcmp(gossip->tag, tag) == 0)
        return;
    cx_free(&gossip->tag);
    gossip->tag = cx_strdup(tag);
    gossip->is_sent = false;
    if (gossip->has_room)
        set_tags(gossip, NULL, tag, on_tag_set);
}

void watch_gossip_close(watch_gossip **owner)
{
    if (*owner == NULL)
        return;
    cx_link_close(&(*owner)->link);
    cx_free(&(*owner)->tag);
    cx_free(owner);
}
