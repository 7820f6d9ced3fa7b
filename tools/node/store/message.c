#include "message.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_exact.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "base/time.h"

static const char capability_prefix[] = "capability:";
static const char stops_prefix[] = "; stops by cx: ";
static const char waits_prefix[] = "; waits: ";

enum {
    SHOWN_DEPTH_MAX = JSON_PARSER_MAX_DEPTH - 16,
    FIRST_HOPS_BYTES = 120, /* enough for usual names */
};

static json_t *value_of(const char *text)
{
    json_t *value = text == NULL ? NULL : json_loads(text, JSON_DECODE_ANY, NULL);

    if (value == NULL)
        return json_null();
    cx_json_keep_numbers(&value, cx_bytes_of(text));
    return value;
}

static bool is_deeper(json_t *value, int levels)
{
    const char *key;
    json_t *inner;
    size_t i;

    if (levels < 0)
        return true;
    json_array_foreach (value, i, inner)
        if (is_deeper(inner, levels - 1))
            return true;
    json_object_foreach (value, key, inner)
        if (is_deeper(inner, levels - 1))
            return true;
    return false;
}

static void add_json_text(cx_buffer *line, const char *key, const char *text)
{
    cx_json_add_text(line, key);
    cx_buffer_add_text(line, ":");
    cx_json_add_text(line, text);
    cx_buffer_add_text(line, ",");
}

/* ---- hops */

static void add_hop(json_t *hops, const char *node_id, const char *event, int64_t at_ms)
{
    if (at_ms != 0)
        json_array_append_new(hops, json_pack("{s:s, s:s, s:o}", "node_id", node_id, "event", event,
                                              "at", cx_json_time(at_ms)));
}

static json_t *hops_of(const node_message *message)
{
    json_t *hops = message->hops == NULL ? NULL : json_loads(message->hops, 0, NULL);

    return hops == NULL ? json_array() : hops;
}

/* node_id NULL: of any node. */
static bool is_hop(const json_t *hop, const char *node_id, const char *event)
{
    return cx_json_has_text(hop, "event", event) &&
           (node_id == NULL || cx_json_has_text(hop, "node_id", node_id));
}

/* The first hop, which says who sent the message; NULL in a message that 0.1.0 has stored. */
static json_t *sent_hop(const json_t *hops)
{
    json_t *first = json_array_get(hops, 0);

    return first != NULL && is_hop(first, NULL, "sent") ? first : NULL;
}

/* The hops of a message that comes straight from its sender, as JSON text. */
static char *first_hops(const char *who, const char *node_id, int64_t now_ms)
{
    cx_buffer hops = {0};
    char at[CX_TIME_TEXT_SIZE];

    cx_buffer_reserve(&hops, FIRST_HOPS_BYTES);
    cx_buffer_add_text(&hops, "[{\"node_id\":");
    cx_json_add_text(&hops, node_id);
    cx_buffer_add_text(&hops, ",\"event\":\"sent\",\"at\":\"");
    cx_buffer_add_text(&hops, cx_time_text(now_ms, at));
    cx_buffer_add_text(&hops, "\",\"by\":");
    cx_json_add_text(&hops, who);
    cx_buffer_add_text(&hops, "}]");
    return cx_buffer_take_text(&hops);
}

/* ---- public */

void node_message_prove(node_message *message, const char *who, const char *peer,
                        const char *node_id, int64_t now_ms)
{
    if (message->delay_ms > 0)
        message->due_at_ms = now_ms + message->delay_ms;
    if (message->due_at_ms <= now_ms)
        message->due_at_ms = 0;
    if (message->hops == NULL && peer == NULL) {
        message->hops = first_hops(who, node_id, now_ms);
        return;
    }

    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);

    if (sent_hop(hops) == NULL) {
        json_array_insert_new(hops, 0,
                              json_pack("{s:s, s:s, s:o, s:s}", "node_id",
                                        peer != NULL ? peer : node_id, "event", "sent", "at",
                                        cx_json_time(now_ms), "by", who));
        if (json_array_size(hops) > 1) /* see node_message_name */
            json_object_set(json_array_get(hops, 0), "receiver",
                            json_object_get(json_array_get(hops, 1), "receiver"));
    }
    if (peer != NULL && !is_hop(json_array_get(hops, json_array_size(hops) - 1), peer, "forwarded"))
        add_hop(hops, peer, "forwarded", now_ms);
    cx_free(&message->hops);
    message->hops = cx_json_line(hops);
}

void node_message_free(node_message *message)
{
    cx_free(&message->id);
    cx_free(&message->receiver);
    cx_free(&message->lane);
    cx_free(&message->sender);
    cx_free(&message->conversation_id);
    cx_free(&message->performative);
    cx_free(&message->content);
    cx_free(&message->reply);
    cx_free(&message->error);
    cx_free(&message->hops);
    cx_free(&message->node);
    cx_free(&message->host);
    *message = (node_message){0};
}

void node_messages_free(node_message *messages, size_t count)
{
    for (size_t i = 0; i < count; i++)
        node_message_free(&messages[i]);
    cx_free(&messages);
}

const char *node_capability_of(const char *receiver)
{
    size_t size = sizeof capability_prefix - 1;

    return strncmp(receiver, capability_prefix, size) == 0 ? receiver + size : NULL;
}

/* The keys of a message that both an agent and a peer get, each with a comma after it. */
static void add_fields(const node_message *message, const char *receiver, cx_buffer *line)
{
    add_json_text(line, "message_id", message->id);
    add_json_text(line, "performative", message->performative);
    add_json_text(line, "sender", message->sender);
    add_json_text(line, "receiver", receiver);
    if (message->conversation_id != NULL)
        add_json_text(line, "conversation_id", message->conversation_id);
}

int64_t node_message_ready_ms(const node_message *message)
{
    return message->due_at_ms > message->accepted_at_ms ? message->due_at_ms
                                                        : message->accepted_at_ms;
}

bool node_message_is_by(const node_message *message, const char *who)
{
    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);

    return cx_json_has_text(sent_hop(hops), "by", who);
}

char *node_message_name(const node_message *message)
{
    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);
    const char *origin = cx_json_text_or_empty(json_array_get(hops, 0), "receiver");

    return cx_format("%s/%s", origin[0] != '\0' ? origin : message->receiver, message->id);
}

bool node_message_has_same_receiver(const node_message *message, const node_message *other)
{
    CX_AUTO(cx_free) char *name = node_message_name(message);
    CX_AUTO(cx_free) char *other_name = node_message_name(other);

    return strcmp(name, other_name) == 0;
}

bool node_message_has_same_content(const node_message *message, const node_message *other)
{
    if (message->content != NULL && other->content != NULL &&
        strcmp(message->content, other->content) == 0)
        return true;

    CX_AUTO(cx_json_free) json_t *content = value_of(message->content);
    CX_AUTO(cx_json_free) json_t *other_content = value_of(other->content);

    return json_equal(content, other_content);
}

bool node_message_is_same_send(const node_message *message, const node_message *other)
{
    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);
    CX_AUTO(cx_json_free) json_t *other_hops = hops_of(other);

    json_object_del(sent_hop(hops), "receiver"); /* only a forwarded copy has it */
    json_object_del(sent_hop(other_hops), "receiver");
    return json_equal(sent_hop(hops), sent_hop(other_hops));
}

int64_t node_message_stops(const node_message *message)
{
    const char *note = message->error == NULL ? NULL : strrchr(message->error, ';');
    char *end = NULL;
    int64_t stops;

    if (note == NULL || !(cx_starts_with(note, stops_prefix) || cx_starts_with(note, waits_prefix)))
        return 0;
    stops = strtoll(strchr(note, ':') + 1, &end, 10);
    return *end == '\0' && stops > 0 && stops < INT32_MAX ? stops : 0;
}

char *node_message_note_stops(const char *error, int64_t stops, bool with_waits)
{
    return stops == 0 ? cx_strdup(error)
                      : cx_format("%s%s%lld", error, with_waits ? waits_prefix : stops_prefix,
                                  (long long)stops);
}

int64_t node_message_attempt(const node_message *message)
{
    return message->attempts + node_message_stops(message);
}

void node_message_deliver(const node_message *message, int64_t attempt, int64_t reply_by_ms,
                          cx_buffer *line)
{
    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);
    const json_t *sent = sent_hop(hops);
    char reply_by[CX_TIME_TEXT_SIZE];

    cx_buffer_add_text(line, "{");
    add_fields(message, message->receiver, line);
    if (sent != NULL)
        add_json_text(line, "by", cx_json_text_or_empty(sent, "by"));
    if (message->conversation_id == NULL)
        cx_buffer_add_text(line, "\"conversation_id\":null,");
    cx_buffer_addf(line, "\"content\":%s,\"attempt\":%lld,\"reply_by\":\"%s\"}\n", message->content,
                   (long long)attempt, cx_time_text(reply_by_ms, reply_by));
}

bool node_message_deliver_text(const node_message *message, cx_buffer *line, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *content = value_of(message->content);
    const char *text = json_is_string(content) ? json_string_value(content) : message->content;

    if (strchr(text, '\n') != NULL)
        return cx_fail(err, CX_INVALID,
                       "content: a text with a line break does not fit protocol lines");
    cx_buffer_addf(line, "%s\n", text);
    return true;
}

char *node_message_answer_text(const node_message *message, cx_bytes line)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    cx_err ignored;

    if (message->content[0] == '"' ||
        !cx_json_parse(line, NODE_REPLY_MAX, "answer", &answer, &ignored))
        answer = cx_json_text_n((const char *)line.data, line.size);
    else
        cx_json_keep_numbers(&answer, line);
    return cx_json_line(answer);
}

/* One that moved often keeps its origin and its last ways: where it was accepted goes first. */
static void shorten_hops(json_t *hops)
{
    size_t kept = sent_hop(hops) != NULL ? 2 : 1;

    while (json_array_size(hops) > NODE_HOPS_MAX) {
        size_t at = kept;

        while (at < json_array_size(hops) && !is_hop(json_array_get(hops, at), NULL, "accepted"))
            at++;
        json_array_remove(hops, at < json_array_size(hops) ? at : kept);
    }
}

int64_t node_message_left_ms(const node_message *message, const char *node_id)
{
    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);
    int64_t left_ms = 0, at_ms = 0;
    const json_t *hop;
    cx_err ignored;
    size_t i;

    json_array_foreach (hops, i, hop)
        if (is_hop(hop, node_id, "forwarded") &&
            cx_time_parse(cx_json_text_or_empty(hop, "at"), &at_ms, &ignored) && at_ms > left_ms)
            left_ms = at_ms;
    return left_ms;
}

void node_message_forward(const node_message *message, const char *agent, const char *node_id,
                          int64_t now_ms, cx_buffer *line)
{
    CX_AUTO(cx_json_free) json_t *hops = hops_of(message);

    if (message->accepted_at_ms != 0)
        add_hop(hops, node_id, "accepted", message->accepted_at_ms);
    add_hop(hops, node_id, "forwarded", now_ms);
    shorten_hops(hops);
    if (node_capability_of(message->receiver) != NULL) /* from now on it is for this agent */
        json_object_set_new(json_array_get(hops, 0), "receiver", json_string(message->receiver));

    CX_AUTO(cx_free) char *text = cx_json_line(hops);
    char due_at[CX_TIME_TEXT_SIZE];

    cx_buffer_add_text(line, "{");
    add_fields(message, agent, line);
    if (message->due_at_ms > now_ms)
        add_json_text(line, "due_at", cx_time_text(message->due_at_ms, due_at));
    cx_buffer_addf(line, "\"content\":%s,\"hops\":%s}\n", message->content, text);
}

void node_hide(json_t *object, const char *key)
{
    json_t *value = json_object_get(object, key), *hidden = json_object_get(object, "hidden");

    if (value == NULL || json_is_null(value))
        return;
    if (hidden == NULL) {
        hidden = json_array();
        json_object_set_new(object, "hidden", hidden);
    }
    json_object_set_new(object, key, json_string("(hidden)"));
    json_array_append_new(hidden, json_string(key));
}

/* A list puts levels of its own around a message. One message must not make the list unreadable. */
json_t *node_payload_to_json(const char *text)
{
    CX_AUTO(cx_json_free) json_t *value = value_of(text);

    return is_deeper(value, SHOWN_DEPTH_MAX) ? cx_json_text(text) : CX_TAKE(value);
}

json_t *node_message_to_json(const node_message *message, const char *node_id)
{
    json_t *hops = hops_of(message);
    CX_AUTO(cx_json_free) json_t *sent = json_incref(sent_hop(hops));
    const char *host = message->host != NULL ? message->host : node_id;
    bool is_out = message->lane != NULL && cx_starts_with(message->lane, "to:");

    if (sent != NULL)
        json_array_remove(hops, 0);
    /* Into the shared store a message is written by the node that it was sent to. */
    add_hop(hops,
            message->host != NULL && sent != NULL && json_array_size(hops) == 0
                ? cx_json_text_or_empty(sent, "node_id")
                : host,
            "accepted", message->accepted_at_ms);
    if (!is_out)
        add_hop(hops, host, "delivered", message->started_at_ms);
    add_hop(hops, host,
            is_out && message->state == NODE_DONE ? "forwarded"
                                                  : node_message_state_word(message->state),
            message->done_at_ms);
    return json_pack(
        "{s:s, s:s, s:s, s:s, s:O?, s:o, s:s, s:o, s:o, s:I, s:o, s:o, s:o, s:o, s:o, s:o}",
        "message_id", message->id, "state", node_message_state_word(message->state), "receiver",
        message->receiver, "sender", message->sender, "by", json_object_get(sent, "by"),
        "conversation_id", cx_json_text(message->conversation_id), "performative",
        message->performative, "content", node_payload_to_json(message->content), "reply",
        node_payload_to_json(message->reply), "attempts", (json_int_t)message->attempts,
        "accepted_at", cx_json_time_or_null(message->accepted_at_ms), "due_at",
        cx_json_time_or_null(message->due_at_ms), "started_at",
        cx_json_time_or_null(message->started_at_ms), "done_at",
        cx_json_time_or_null(message->done_at_ms), "error", cx_json_text(message->error), "hops",
        hops);
}

const char *node_message_state_word(node_message_state state)
{
    switch (state) {
    case NODE_QUEUED: return "queued";
    case NODE_IN_FLIGHT: return "in_flight";
    case NODE_DONE: return "done";
    case NODE_FAILED: return "failed";
    case NODE_DELAYED: return "delayed";
    case NODE_CANCELLED: return "cancelled";
    }
    return NULL;
}

bool node_message_state_parse(const char *text, node_message_state *state, cx_err *err)
{
    for (int i = 0; node_message_state_word((node_message_state)i) != NULL; i++)
        if (strcmp(text, node_message_state_word((node_message_state)i)) == 0) {
            *state = (node_message_state)i;
            return true;
        }
    return cx_fail(err, CX_INVALID,
                   "state is %s, not delayed, queued, in_flight, done, failed or cancelled", text);
}
