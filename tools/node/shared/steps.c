#include "steps.h"

#include <stdlib.h>

#include "base/json.h"
#include "base/json_scan.h"

static void add_key(cx_buffer *step, const char *key)
{
    cx_buffer_add_text(step, ",\"");
    cx_buffer_add_text(step, key);
    cx_buffer_add_text(step, "\":");
}

void step_add_text(cx_buffer *step, const char *key, const char *text)
{
    if (text == NULL)
        return;
    add_key(step, key);
    cx_json_add_text(step, text);
}

void step_add_number(cx_buffer *step, const char *key, int64_t number)
{
    add_key(step, key);
    cx_buffer_addf(step, "%lld", (long long)number);
}

void step_add_flag(cx_buffer *step, const char *key, bool flag)
{
    add_key(step, key);
    cx_buffer_add_text(step, flag ? "true" : "false");
}

void step_add_message(cx_buffer *step, const char *verb, const node_message *message)
{
    step_add_text(step, "verb", verb);
    step_add_text(step, "agent", message->lane);
    step_add_text(step, "id", message->id);
    step_add_text(step, "receiver", message->receiver);
    step_add_text(step, "sender", message->sender);
    step_add_text(step, "conversation_id", message->conversation_id);
    step_add_text(step, "performative", message->performative);
    step_add_text(step, "content", message->content);
    step_add_text(step, "hops", message->hops);
    step_add_number(step, "at", message->accepted_at_ms);
    if (message->due_at_ms != 0)
        step_add_number(step, "due_at", message->due_at_ms);
}

/* fallback: for a field that is missing or null; may be NULL. */
static char *copy_text(const cx_json_fields *fields, const char *key, const char *fallback)
{
    char *text = cx_json_scanned_string(cx_json_scanned_value(fields, key));

    return text != NULL ? text : cx_strdup(fallback);
}

static int64_t number_or_zero(const cx_json_fields *fields, const char *key)
{
    cx_bytes value = cx_json_scanned_value(fields, key);

    return value.size > 0 ? strtoll((const char *)value.data, NULL, 10) : 0;
}

node_message step_read_message(const char *answer)
{
    CX_AUTO(cx_free) char *state = NULL;
    cx_json_fields fields;
    node_message message;

    /* The scan gives up on no row: it is flat, and its numbers are times and counts. */
    if (!cx_json_scan(cx_bytes_of(answer), &fields))
        fields.count = 0;
    message = (node_message){
        .id = copy_text(&fields, "id", ""),
        .lane = copy_text(&fields, "agent", ""),
        .receiver = copy_text(&fields, "receiver", ""),
        .sender = copy_text(&fields, "sender", ""),
        .performative = copy_text(&fields, "performative", ""),
        .content = copy_text(&fields, "content", NULL),
        .conversation_id = copy_text(&fields, "conversation_id", NULL),
        .reply = copy_text(&fields, "reply", NULL),
        .error = copy_text(&fields, "error", NULL),
        .hops = copy_text(&fields, "hops", NULL),
        .host = copy_text(&fields, "host", NULL),
        .imported = cx_bytes_equal(cx_json_scanned_value(&fields, "imported"), cx_bytes_of("true")),
        .attempts = number_or_zero(&fields, "attempts"),
        .accepted_at_ms = number_or_zero(&fields, "accepted_at"),
        .started_at_ms = number_or_zero(&fields, "started_at"),
        .done_at_ms = number_or_zero(&fields, "done_at"),
        .due_at_ms = number_or_zero(&fields, "due_at"),
    };
    message.is_omitted = message.content == NULL;
    state = copy_text(&fields, "state", "");
    (void)!node_message_state_parse(state, &message.state, &(cx_err){0}); /* a table checks it */
    return message;
}
