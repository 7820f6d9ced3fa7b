/* The requests of the control socket: checks each request, passes it to the core, and writes the reply. */
#include <string.h>

#include <event2/bufferevent.h>

#include "agent_control_private.h"
#include "base/text.h"
#include "config/settings.h"
#include "gossip/crypt.h"
#include "pki/key.h"

enum { PENDING_MAX = 256 };

/* A request that waits for the core. A rejoin has two parts: the members known and the seeds. A join has
 * one part for each address, with tickets that follow each other. */
struct pending {
    uint64_t client, ticket;
    size_t parts, joined;
    cx_gossip_event_kind kind;
    char *node;
    cx_err err;
    bool any_done, changed;
    int64_t rtt_us;
    json_t *keys;      /* ON_KEYS: the whole answer */
    json_t *addresses; /* ON_JOIN: the outcome of each part */
    size_t living;     /* ON_JOIN: members before it */
    TAILQ_ENTRY(pending) next;
};

/* ---- replies */

static struct client *find_client(struct agent_control *control, uint64_t id)
{
    struct client *client;

    TAILQ_FOREACH (client, &control->clients, next)
        if (client->id == id && !client->dropped)
            return client;
    return NULL;
}

void agent_reply(struct client *client, json_t *document)
{
    CX_AUTO(cx_json_free) json_t *owned = document;
    CX_AUTO(cx_free) char *line = cx_json_line(owned);

    bufferevent_write(client->io, line, strlen(line));
    bufferevent_write(client->io, "\n", 1);
}

void agent_reply_error(struct client *client, const cx_err *err)
{
    agent_reply(client, cx_err_to_json(err));
}

/* ---- answers of the core */

static void pending_free(struct agent_control *control, struct pending *pending)
{
    TAILQ_REMOVE(&control->pending, pending, next);
    control->pending_count--;
    cx_free(&pending->node);
    cx_json_free(&pending->keys);
    cx_json_free(&pending->addresses);
    cx_free(&pending);
}

static size_t count_living(const struct agent *agent)
{
    cx_gossip_status status = cx_gossip_look(agent->core);

    return status.alive + status.suspect;
}

static json_t *pending_json(const struct agent *agent, const struct pending *pending)
{
    json_t *json = json_object();

    switch (pending->kind) {
    case CX_GOSSIP_ON_KEYS: json_object_update(json, pending->keys); return json;
    case CX_GOSSIP_ON_JOIN:
        json_object_set_new(json, "changed", json_boolean(count_living(agent) > pending->living));
        json_object_set_new(json, "joined", json_integer((json_int_t)pending->joined));
        json_object_set(json, "addresses", pending->addresses);
        break;
    case CX_GOSSIP_ON_REJOIN:
        json_object_set_new(json, "changed", json_boolean(pending->joined > 0));
        json_object_set_new(json, "joined", json_integer((json_int_t)pending->joined));
        break;
    case CX_GOSSIP_ON_LEAVE: json_object_set_new(json, "changed", json_true()); break;
    case CX_GOSSIP_ON_PING:
        json_object_set_new(json, "node_id", cx_json_text(pending->node));
        json_object_set_new(json, "rtt_ms", cx_json_figure((double)pending->rtt_us / 1000.0));
        break;
    default: json_object_set_new(json, "changed", json_boolean(pending->changed)); break;
    }
    if (pending->kind == CX_GOSSIP_ON_REMOVE)
        json_object_set_new(json, "node_id", cx_json_text(pending->node));
    return json;
}

static void pending_part_done(struct agent_control *control, struct pending *pending,
                              uint64_t ticket, const cx_err *err)
{
    json_t *address = json_array_get(pending->addresses, ticket - pending->ticket);

    if (address)
        json_object_set_new(address, "joined", json_boolean(err->code == CX_OK));
    if (address && err->code != CX_OK)
        json_object_set_new(address, "reason", cx_json_text(err->message));
    if (err->code == CX_OK)
        pending->any_done = true;
    else
        pending->err = *err;
    if (--pending->parts > 0)
        return;

    struct client *client = find_client(control, pending->client);

    if (client && (pending->any_done || pending->err.code == CX_OK))
        agent_reply(client, pending_json(control->agent, pending));
    else if (client)
        agent_reply_error(client, &pending->err);
    pending_free(control, pending);
}

static struct pending *find_pending(struct agent_control *control, uint64_t ticket)
{
    struct pending *pending;

    TAILQ_FOREACH (pending, &control->pending, next)
        if (pending->ticket == ticket ||
            (ticket > pending->ticket &&
             ticket - pending->ticket < json_array_size(pending->addresses)))
            return pending;
    return NULL;
}

static void on_ring_saved(struct agent *agent, const cx_err *err, void *data)
{
    struct pending *pending = data;

    pending_part_done(agent->control, pending, pending->ticket, err);
}

void agent_control_answer(struct agent_control *control, const cx_gossip_action *answer)
{
    struct pending *pending = control ? find_pending(control, answer->ticket) : NULL;

    if (!pending)
        return;
    pending->joined += answer->joined;
    pending->rtt_us = answer->rtt_us;
    pending->changed |= answer->changed;
    if (pending->kind == CX_GOSSIP_ON_KEYS && answer->err->code == CX_OK) {
        pending->keys = agent_keys_json(answer, control->agent->settings->keys_by_certificate);
        agent_when_ring_saved(control->agent, on_ring_saved, pending);
        return;
    }
    pending_part_done(control, pending, answer->ticket, answer->err);
}

static struct pending *expect_answer(struct client *client, cx_gossip_event_kind kind,
                                     const char *node)
{
    struct agent_control *control = client->control;
    struct pending *pending = cx_alloc(1, sizeof *pending);

    pending->client = client->id;
    pending->ticket = control->agent->next_ticket++;
    pending->kind = kind;
    pending->parts = 1;
    pending->node = cx_strdup(node);
    TAILQ_INSERT_TAIL(&control->pending, pending, next);
    control->pending_count++;
    return pending;
}

/* ---- requests */

static void joined_resolved(struct agent *agent, const struct agent_resolved *resolved,
                            uint64_t ticket)
{
    struct pending *pending = find_pending(agent->control, ticket);

    if (!pending)
        return;
    if (resolved->count > 0) {
        agent_input(agent, &(cx_gossip_event){.kind = CX_GOSSIP_ON_JOIN,
                                              .ticket = ticket,
                                              .addrs = resolved->addrs,
                                              .addr_count = resolved->count});
        return;
    }

    cx_err err = {0};

    cx_fail(&err, CX_UNAVAILABLE, "%s", resolved->failed);
    pending_part_done(agent->control, pending, ticket, &err);
}

static bool read_names(const json_t *request, const char *key, cx_list *names, cx_err *err)
{
    const json_t *list = json_object_get(request, key);

    if (!json_is_array(list) || json_array_size(list) == 0 || json_array_size(list) > ADDRESSES_MAX)
        return cx_fail(err, CX_INVALID, "%s: a list of 1 to %d texts is needed", key,
                       ADDRESSES_MAX);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));

        if (!text)
            return cx_fail(err, CX_INVALID, "%s[%zu]: not a text", key, i);
        cx_list_add(names, text);
    }
    return true;
}

static bool on_join(struct client *client, const json_t *request, cx_err *err)
{
    struct agent *agent = client->control->agent;
    CX_AUTO(cx_list_free) cx_list names = {0};

    if (!read_names(request, "addresses", &names, err))
        return false;
    if (json_is_true(json_object_get(request, "dry_run"))) {
        agent_reply(client, json_pack("{s:b, s:b}", "changed", 0, "dry_run", 1));
        return true;
    }

    struct pending *pending = expect_answer(client, CX_GOSSIP_ON_JOIN, NULL);
    uint64_t first = pending->ticket;

    agent->next_ticket = first + names.count;
    pending->parts = names.count;
    pending->living = count_living(agent);
    pending->addresses = json_array();
    for (size_t i = 0; i < names.count; i++)
        json_array_append_new(pending->addresses, json_pack("{s:s}", "address", names.items[i]));
    for (size_t i = 0; i < names.count; i++)
        if (!agent_resolve(agent, &(cx_list){.items = &names.items[i], .count = 1}, first + i,
                           joined_resolved))
            joined_resolved(agent,
                            &(struct agent_resolved){.failed = "too many joins are under way"},
                            first + i);
    return true;
}

static bool on_rejoin(struct client *client, const json_t *request, cx_err *err)
{
    struct agent *agent = client->control->agent;

    (void)err;
    if (json_is_true(json_object_get(request, "dry_run"))) {
        agent_reply(client, json_pack("{s:b, s:b}", "changed", 0, "dry_run", 1));
        return true;
    }

    struct pending *pending = expect_answer(client, CX_GOSSIP_ON_REJOIN, NULL);
    uint64_t ticket = pending->ticket;

    if (agent->settings->join->count > 0) {
        pending->parts++;
        if (!agent_resolve(agent, agent->settings->join, ticket, joined_resolved))
            pending->parts--;
    }
    agent_input(agent, &(cx_gossip_event){.kind = CX_GOSSIP_ON_REJOIN, .ticket = ticket});
    return true;
}

static bool on_leave(struct client *client, const json_t *request, cx_err *err)
{
    struct agent *agent = client->control->agent;

    if (agent->leaving)
        return cx_fail(err, CX_BUSY, "the agent is leaving already");
    if (json_is_true(json_object_get(request, "dry_run"))) {
        agent_reply(client, json_pack("{s:b, s:b}", "changed", 0, "dry_run", 1));
        return true;
    }
    agent_leave(agent, expect_answer(client, CX_GOSSIP_ON_LEAVE, NULL)->ticket);
    return true;
}

static bool need_member(struct client *client, const json_t *request, const char **node,
                        cx_err *err)
{
    if (!cx_json_need_text(request, "request", "node", node, err))
        return false;
    if (cx_gossip_find(client->control->agent->core, *node))
        return true;
    cx_fail(err, CX_NOT_FOUND, "no member is named %s", *node);
    return cx_hint(err, "caxton cluster members lists them");
}

static bool on_remove(struct client *client, const json_t *request, cx_err *err)
{
    const char *node = NULL;
    bool prune = false;

    if (!need_member(client, request, &node, err) ||
        !cx_json_get_bool(request, "request", "prune", &prune, err))
        return false;
    if (json_is_true(json_object_get(request, "dry_run"))) {
        agent_reply(client,
                    json_pack("{s:b, s:b, s:s}", "changed", 0, "dry_run", 1, "node_id", node));
        return true;
    }
    agent_input(
        client->control->agent,
        &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE,
                           .ticket = expect_answer(client, CX_GOSSIP_ON_REMOVE, node)->ticket,
                           .node = node,
                           .prune = prune});
    return true;
}

static bool on_ping(struct client *client, const json_t *request, cx_err *err)
{
    const char *node = NULL;

    if (!need_member(client, request, &node, err))
        return false;
    agent_input(client->control->agent,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_PING,
                                   .ticket = expect_answer(client, CX_GOSSIP_ON_PING, node)->ticket,
                                   .node = node});
    return true;
}

/* What set and unset would make of the own tags. */
static bool tags_would_change(const cx_gossip_member *self, const cx_gossip_event *event)
{
    for (size_t i = 0; i < event->set_count; i++) {
        bool same = false;

        for (size_t j = 0; self && j < self->tag_count; j++)
            same |= strcmp(self->tags[j].key, event->set[i].key) == 0 &&
                    strcmp(self->tags[j].value, event->set[i].value) == 0;
        if (!same)
            return true;
    }
    for (size_t i = 0; i < event->unset_count; i++)
        for (size_t j = 0; self && j < self->tag_count; j++)
            if (strcmp(self->tags[j].key, event->unset[i]) == 0)
                return true;
    return false;
}

static bool give_tags(struct client *client, const json_t *request, cx_gossip_event *event,
                      cx_err *err)
{
    struct agent *agent = client->control->agent;

    (void)err;
    if (json_is_true(json_object_get(request, "dry_run"))) {
        const cx_gossip_member *self = cx_gossip_find(agent->core, agent->settings->node_id);

        agent_reply(client, json_pack("{s:b, s:b}", "changed", tags_would_change(self, event),
                                      "dry_run", 1));
        return true;
    }
    event->kind = CX_GOSSIP_ON_TAGS;
    event->ticket = expect_answer(client, CX_GOSSIP_ON_TAGS, NULL)->ticket;
    agent_input(agent, event);
    return true;
}

/* A node sets role=node among its tags, again and again. A role that the user has set wins over that, but only on a
 * host that has `tags` or has opted in: on others, scripts may rely on role=node. */
static bool is_role_of_user(const struct agent *agent, const char *key)
{
    const cx_gossip_member *self = cx_gossip_find(agent->core, agent->settings->node_id);
    const cx_config *config = agent->settings->config;

    if (strcmp(key, "role") != 0 || config == NULL ||
        (config->tags.count == 0 && !cx_settings_opted_in(config)))
        return false;
    for (size_t i = 0; self != NULL && i < self->tag_count; i++)
        if (strcmp(self->tags[i].key, key) == 0)
            return strcmp(self->tags[i].value, "node") != 0;
    return false;
}

static bool on_tags_set(struct client *client, const json_t *request, cx_err *err)
{
    json_t *object = json_object_get(request, "tags");
    cx_gossip_tag tags[TAGS_MAX];
    cx_gossip_event event = {.set = tags};
    bool lent = false;
    int64_t idle_seconds = 0;
    const char *key;
    json_t *value;

    if (!cx_json_get_bool(request, "request", "while_connected", &lent, err) ||
        !cx_json_get_int(request, "request", "idle_seconds", 1, INT32_MAX, &idle_seconds, err))
        return false;
    if (idle_seconds > 0)
        bufferevent_set_timeouts(client->io, &(struct timeval){.tv_sec = idle_seconds}, NULL);
    if (!json_is_object(object) || json_object_size(object) > TAGS_MAX)
        return cx_fail(err, CX_INVALID, "tags: an object of at most %d texts is needed", TAGS_MAX);
    json_object_foreach (object, key, value) {
        if (!cx_check_id("tag", key, err))
            return false;
        if (!json_is_string(value))
            return cx_fail(err, CX_INVALID, "tags.%s: not a text", key);
        if (json_object_get(object, "api") == NULL || !is_role_of_user(client->control->agent, key))
            tags[event.set_count++] = (cx_gossip_tag){key, json_string_value(value)};
    }
    for (size_t i = 0; lent && i < event.set_count && client->lent.count < TAGS_MAX; i++)
        if (!cx_list_has(&client->lent, tags[i].key))
            cx_list_add(&client->lent, tags[i].key);
    return give_tags(client, request, &event, err);
}

static bool on_tags_unset(struct client *client, const json_t *request, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list keys = {0};

    if (!read_names(request, "keys", &keys, err))
        return false;

    cx_gossip_event event = {.unset = (const char *const *)keys.items, .unset_count = keys.count};

    return give_tags(client, request, &event, err);
}

/* The key that a request brings, or a new one. */
static bool read_key(const json_t *request, cx_buffer *key, cx_err *err)
{
    const char *text = NULL;
    uint8_t *bytes;

    if (!cx_json_get_text(request, "request", "key", &text, err))
        return false;
    if (text && (!cx_from_base64(text, CX_KEYRING_KEY_MAX, key, err) ||
                 (key->size != 16 && key->size != 24 && key->size != 32)))
        return cx_fail(err, CX_INVALID, "the key is not base64 of 16, 24 or 32 bytes");
    if (text)
        return true;
    bytes = cx_buffer_reserve(key, CX_KEYRING_KEY_MAX);
    cx_random(bytes, CX_KEYRING_KEY_MAX);
    key->size = CX_KEYRING_KEY_MAX;
    return true;
}

static bool read_key_id(const json_t *request, uint64_t *id, cx_err *err)
{
    const char *text = NULL;
    uint8_t bytes[sizeof *id];

    if (!cx_json_need_text(request, "request", "key_id", &text, err))
        return false;
    if (!cx_from_hex(text, bytes, sizeof bytes, err)) {
        cx_fail(err, CX_INVALID, "that is not a key id: 16 hex digits"); /* it may be a key */
        return cx_hint(err, "caxton cluster keys list shows them");
    }
    for (size_t i = 0; i < sizeof bytes; i++)
        *id = *id << 8 | bytes[i];
    return true;
}

static bool on_keys(struct client *client, const json_t *request, cx_err *err)
{
    static const char *const changes[] = {
        [CX_GOSSIP_KEY_LIST] = "list",     [CX_GOSSIP_KEY_INSTALL] = "install",
        [CX_GOSSIP_KEY_USE] = "use",       [CX_GOSSIP_KEY_REMOVE] = "remove",
        [CX_GOSSIP_KEY_KEEP] = "keep_one",
    };
    CX_AUTO(cx_secret_free) cx_buffer key = {0};
    CX_AUTO(cx_list_free) cx_list except = {0};
    cx_gossip_event event = {.kind = CX_GOSSIP_ON_KEYS};
    const char *change = NULL;
    size_t at = 0;

    if (!cx_json_need_text(request, "request", "change", &change, err))
        return false;
    while (at < CX_COUNT(changes) && strcmp(changes[at], change) != 0)
        at++;
    if (at == CX_COUNT(changes))
        return cx_fail(err, CX_USAGE, "unknown change of keys '%.40s'", change);
    event.key_change = (cx_gossip_key_change)at;
    if (json_array_size(json_object_get(request, "without")) > 0 &&
        !read_names(request, "without", &except, err))
        return false;
    for (size_t i = 0; i < except.count; i++) /* a typing error would hand out the keys */
        if (!cx_gossip_find(client->control->agent->core, except.items[i]))
            return cx_fail(err, CX_NOT_FOUND, "no member is named %s", except.items[i]);
    if (cx_list_has(&except, client->control->agent->settings->node_id))
        return cx_fail(err, CX_USAGE,
                       "--without names this member: run the command on another one");
    if ((event.key_change == CX_GOSSIP_KEY_INSTALL && !read_key(request, &key, err)) ||
        ((event.key_change == CX_GOSSIP_KEY_USE || event.key_change == CX_GOSSIP_KEY_REMOVE) &&
         !read_key_id(request, &event.key_id, err)))
        return false;
    event.bytes = cx_buffer_bytes(&key);
    event.except = (const char *const *)except.items;
    event.except_count = except.count;
    event.ticket = expect_answer(client, CX_GOSSIP_ON_KEYS, NULL)->ticket;
    agent_input(client->control->agent, &event);
    return true;
}

static bool on_monitor(struct client *client, const json_t *request, cx_err *err)
{
    cx_list_free(&client->events);
    if (json_array_size(json_object_get(request, "events")) > 0 &&
        !read_names(request, "events", &client->events, err))
        return false;
    client->monitor = true;
    agent_reply(client, json_pack("{s:b}", "ok", 1));
    return true;
}

static bool on_members(struct client *client, const json_t *request, cx_err *err)
{
    struct agent *agent = client->control->agent;
    const char *why = NULL;

    if (!cx_json_get_text(request, "request", "why", &why, err))
        return false;
    if (!why) {
        json_t *members = agent_members_json(agent, agent_since_offset_ms());

        json_object_set_new(members, "unseen_seeds",
                            json_integer((json_int_t)agent_unseen_seeds(agent)));
        agent_reply(client, members);
        return true;
    }

    json_t *json = agent_why_json(agent->core, why, agent_since_offset_ms());

    if (!json)
        return cx_fail(err, CX_NOT_FOUND, "no member is named %s", why);
    agent_reply(client, json);
    return true;
}

static bool on_status(struct client *client, const json_t *request, cx_err *err)
{
    (void)request, (void)err;
    agent_reply(client, agent_status_json(client->control->agent));
    return true;
}

/* The host's node tells which nodes it knows by their certificates. */
static bool on_nodes(struct client *client, const json_t *request, cx_err *err)
{
    struct agent *agent = client->control->agent;
    CX_AUTO(cx_list_free) cx_list nodes = {0};
    const json_t *node;
    int64_t expected = 0;
    size_t i;

    if (!cx_json_need_int(request, "request", "expected", 1, INT32_MAX, &expected, err))
        return false;
    json_array_foreach (json_object_get(request, "nodes"), i, node)
        if (json_is_string(node))
            cx_list_add(&nodes, json_string_value(node));
    cx_gossip_set_nodes(agent->core, &nodes, (size_t)expected);
    agent_input(agent, &(cx_gossip_event){.kind = CX_GOSSIP_ON_WAKE});
    agent_reply(client, json_pack("{s:b}", "changed", 1));
    return true;
}

static const struct {
    const char *name;
    bool (*run)(struct client *client, const json_t *request, cx_err *err);
} requests[] = {
    {"members", on_members}, {"status", on_status},     {"join", on_join},
    {"rejoin", on_rejoin},   {"leave", on_leave},       {"remove", on_remove},
    {"ping", on_ping},       {"tags_set", on_tags_set}, {"tags_unset", on_tags_unset},
    {"monitor", on_monitor}, {"keys", on_keys},         {"nodes", on_nodes},
};

bool agent_serve_request(struct client *client, cx_bytes line, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *request = NULL;
    const char *command = NULL;

    if (!cx_json_parse(line, CLIENT_LINE_MAX, "request", &request, err) ||
        !cx_json_need_text(request, "request", "command", &command, err))
        return false;
    if (client->control->pending_count >= PENDING_MAX)
        return cx_fail(err, CX_BUSY, "%d requests wait for their answers", PENDING_MAX);
    if (client->control->agent->ended)
        return cx_fail(err, CX_UNAVAILABLE, "the agent has left the cluster");
    for (size_t i = 0; i < CX_COUNT(requests); i++)
        if (strcmp(command, requests[i].name) == 0)
            return agent_check_rights(client, request, err) &&
                   requests[i].run(client, request, err);
    return cx_fail(err, CX_USAGE, "unknown command '%s'", command);
}

void agent_drop_requests(struct agent_control *control)
{
    struct pending *pending;

    while ((pending = TAILQ_FIRST(&control->pending)))
        pending_free(control, pending);
}
