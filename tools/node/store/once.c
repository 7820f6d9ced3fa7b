#include "once.h"

#include <string.h>

#include "base/text.h"

#define NUMBER_MAX (INT64_C(1) << 53) /* exact in every JSON reader */

node_start_answer node_started_begin(node_started *known, const node_start *start)
{
    int64_t least = known->delivery == start->delivery ? known->attempt : known->attempt + 1;

    if (!known->finished) {
        known->delivery = start->delivery;
        known->attempt = start->attempt > least ? start->attempt : least;
    }
    return (node_start_answer){.attempt = known->attempt, .finished = known->finished};
}

void node_start_answer_add(node_start_answer *sum, const node_start_answer *answer)
{
    sum->differs |= sum->attempt != 0 && answer->attempt != sum->attempt;
    if (answer->attempt > sum->attempt)
        sum->attempt = answer->attempt;
    sum->finished |= answer->finished;
}

/* ---- what travels */

json_t *node_start_news_to_json(const node_start_news *news)
{
    json_t *starts = json_array();

    for (size_t i = 0; i < news->start_count; i++) {
        const node_start *start = &news->starts[i];

        json_array_append_new(starts, json_pack("{s:s, s:I, s:I}", "message", start->message,
                                                "delivery", (json_int_t)start->delivery, "attempt",
                                                (json_int_t)start->attempt));
    }
    return json_pack("{s:o, s:o}", "starts", starts, "finished", cx_json_texts(&news->finished));
}

static bool check_name(const char *where, const char *name, cx_err *err)
{
    size_t size = strlen(name);

    return (size > 0 && size <= NODE_MESSAGE_NAME_MAX) ||
           cx_fail(err, CX_INVALID, "%s: a message's name has 1 to %d bytes, not %zu", where,
                   NODE_MESSAGE_NAME_MAX, size);
}

static const json_t *get_list(const json_t *json, const char *key, cx_err *err)
{
    const json_t *list = json_object_get(json, key);

    if (!json_is_array(list))
        cx_fail(err, CX_INVALID, "%s is not a list", key);
    else if (json_array_size(list) > NODE_STARTS_MAX)
        cx_fail(err, CX_TOO_LARGE, "%s: more than %d", key, NODE_STARTS_MAX);
    else
        return list;
    return NULL;
}

static bool parse_starts(const json_t *list, node_start_news *news, cx_err *err)
{
    const json_t *item;
    size_t i;

    news->starts = cx_alloc(json_array_size(list) + 1, sizeof *news->starts);
    json_array_foreach (list, i, item) {
        CX_AUTO(cx_free) char *where = cx_format("starts[%zu]", i);
        node_start start = {0};
        const char *message = NULL;

        if (!json_is_object(item))
            return cx_fail(err, CX_INVALID, "%s: not an object", where);
        if (!cx_json_need_text(item, where, "message", &message, err) ||
            !check_name(where, message, err) ||
            !cx_json_need_int(item, where, "delivery", 0, NUMBER_MAX, &start.delivery, err) ||
            !cx_json_need_int(item, where, "attempt", 1, NUMBER_MAX, &start.attempt, err))
            return false;
        start.message = cx_strdup(message);
        news->starts[news->start_count++] = start;
    }
    return true;
}

static bool parse_finished(const json_t *list, node_start_news *news, cx_err *err)
{
    const json_t *item;
    size_t i;

    json_array_foreach (list, i, item) {
        if (!json_is_string(item))
            return cx_fail(err, CX_INVALID, "finished[%zu]: no text", i);
        if (!check_name("finished", json_string_value(item), err))
            return false;
        cx_list_add(&news->finished, json_string_value(item));
    }
    return true;
}

bool node_start_news_parse(const json_t *json, node_start_news *news, cx_err *err)
{
    const json_t *starts = get_list(json, "starts", err);
    const json_t *finished = starts == NULL ? NULL : get_list(json, "finished", err);

    return finished != NULL && parse_starts(starts, news, err) &&
           parse_finished(finished, news, err);
}

void node_start_news_free(node_start_news *news)
{
    for (size_t i = 0; i < news->start_count; i++)
        cx_free(&news->starts[i].message);
    cx_free(&news->starts);
    cx_list_free(&news->finished);
    *news = (node_start_news){0};
}

json_t *node_start_answers_to_json(const node_start_answer *answers, size_t count)
{
    json_t *list = json_array();

    for (size_t i = 0; i < count; i++)
        json_array_append_new(list,
                              json_pack("{s:I, s:b}", "attempt", (json_int_t)answers[i].attempt,
                                        "finished", answers[i].finished));
    return list;
}

bool node_start_answers_parse(const json_t *json, node_start_answer *answers, size_t count,
                              cx_err *err)
{
    const json_t *item;
    size_t i;

    if (!json_is_array(json) || json_array_size(json) != count)
        return cx_fail(err, CX_PROTOCOL, "its answer does not match these starts");
    json_array_foreach (json, i, item) {
        CX_AUTO(cx_free) char *where = cx_format("starts[%zu]", i);

        if (!cx_json_need_int(item, where, "attempt", 1, NUMBER_MAX, &answers[i].attempt, err) ||
            !cx_json_get_bool(item, where, "finished", &answers[i].finished, err))
            return false;
    }
    return true;
}
