#include "action.h"

#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "action_mail.h"
#include "action_words.h"
#include "base/proc.h"
#include "base/time.h"
#include "health/action_files.h"
#include "http/client.h"
#include "policy/webhook_body.h"

enum {
    ANSWER_MAX = 64 * 1024,
    OUTPUT_MAX = 16 * 1024,
    SAID_MAX = 200,           /* of an answer, in a message */
    ASKED_MAX_SECONDS = 3600, /* the longest pause that a receiver gets */
    /* Alertmanager ends a firing alert after this time: three refreshes may get lost. */
    ALERTMANAGER_ENDS_MS = 4 * 60 * 1000,
    NTFY_GROUP_MAX = 20, /* so many headlines fit into one of its messages, beside a whole notice */
};

/* One attempt to send. */
struct sending {
    const json_t *definition, *notices;
    cx_action_secrets secrets;
    cx_action_outcome *outcome;
};

static const char *text_of(const json_t *object, const char *key)
{
    return cx_json_text_or_empty(object, key);
}

static int64_t timeout_of(const json_t *definition)
{
    double seconds = json_number_value(json_object_get(definition, "timeout_seconds"));

    return seconds > 0 ? (int64_t)(seconds * 1000) : 10000;
}

/* What a receiver has said, for the end of a message: ": WORDS", or "". It may repeat the request, so
 * secrets are hidden before the text is cut. */
static char *quote_words(const struct sending *sending, const cx_buffer *said)
{
    CX_AUTO(cx_free)
    char *text = said->size > 0 ? cx_strndup((const char *)said->data, said->size) : cx_strdup("");
    size_t size = strnlen(text, SAID_MAX);

    cx_action_secrets_hide(&sending->secrets, text);
    for (size_t i = 0; i < size; i++)
        if ((unsigned char)text[i] < ' ' || text[i] == 0x7F)
            text[i] = ' ';
    while (size > 0 && text[size - 1] == ' ')
        size--;
    return cx_format("%s%.*s", size > 0 ? ": " : "", (int)size, text);
}

/* ---- HTTP */

/* Retry-After, in seconds. */
static int64_t asked_wait_ms(const cx_http_answer *answer)
{
    CX_AUTO(cx_free) char *text = cx_http_header(answer, "Retry-After");
    long seconds = text != NULL ? strtol(text, NULL, 10) : 0;

    return seconds > 0 ? (int64_t)(seconds < ASKED_MAX_SECONDS ? seconds : ASKED_MAX_SECONDS) * 1000
                       : 0;
}

static bool judge_answer(const struct sending *sending, const cx_http_answer *answer, cx_err *err)
{
    cx_action_outcome *outcome = sending->outcome;
    CX_AUTO(cx_free) char *words = NULL;

    outcome->status = answer->status;
    if (answer->status >= 200 && answer->status < 300)
        return true;
    outcome->retryable = answer->status >= 500 || answer->status == 408 || answer->status == 429;
    outcome->wait_ms = asked_wait_ms(answer);
    words = quote_words(sending, &answer->body);
    return cx_fail(err, outcome->retryable ? CX_UNAVAILABLE : CX_INVALID, "HTTP status %d%s",
                   answer->status, words);
}

static const char *url_of(const struct sending *sending)
{
    return sending->secrets.url != NULL ? sending->secrets.url
                                        : text_of(sending->definition, "url");
}

/* `own_headers`: up to five, then NULL. */
static bool post_text(const struct sending *sending, const char *url,
                      const char *const *own_headers, const char *body, cx_err *err)
{
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_http_answer_free) cx_http_answer answer = {0};
    CX_AUTO(cx_free_secret) char *bearer = NULL;
    CX_AUTO(cx_free)
    char *key =
        cx_format("Idempotency-Key: %s", text_of(json_array_get(sending->notices, 0), "id"));
    const char *headers[8] = {key};
    size_t count = 1;
    cx_http_request request = {
        .method = "POST",
        .url = url,
        .headers = headers,
        .body = cx_bytes_of(body),
        .answer_max = ANSWER_MAX,
        .answer_cut = true,
        .timeout_ms = timeout_of(sending->definition),
        .verify_by_name = true,
    };

    while (*own_headers != NULL)
        headers[count++] = *own_headers++;
    if (sending->secrets.token != NULL &&
        !cx_webhook_body_uses(json_object_get(sending->definition, "body"), "token"))
        headers[count] = bearer = cx_format("Authorization: Bearer %s", sending->secrets.token);
    if (!cx_http_do(http, &request, &answer, err)) {
        sending->outcome->retryable = err->code != CX_INVALID;
        return false;
    }
    return judge_answer(sending, &answer, err);
}

static bool post_json(const struct sending *sending, const char *url, const json_t *document,
                      cx_err *err)
{
    CX_AUTO(cx_free_secret) char *body = cx_json_line(document);

    return post_text(sending, url, (const char *[]){"Content-Type: application/json", NULL}, body,
                     err);
}

static bool has_body(const json_t *definition)
{
    return json_object_get(definition, "body") != NULL;
}

static json_t *fill_body(const struct sending *sending)
{
    const json_t *notice = json_array_get(sending->notices, 0);
    CX_AUTO(cx_json_free) json_t *values = cx_notice_values(notice);
    CX_AUTO(cx_json_free)
    json_t *body = json_deep_copy(json_object_get(sending->definition, "body"));

    if (!cx_notice_is_urgent(notice))
        json_object_update(body, json_object_get(sending->definition, "not_urgent"));
    json_object_set_new(values, "token", cx_json_text(sending->secrets.token));
    json_object_set_new(values, "secret", cx_json_text(sending->secrets.of_body));
    return cx_webhook_body_fill(body, values);
}

static bool send_webhook(const struct sending *sending, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *document =
        has_body(sending->definition) ? fill_body(sending) : cx_notices_document(sending->notices);

    return post_json(sending, url_of(sending), document, err);
}

static bool send_slack(const struct sending *sending, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *document = cx_notices_slack(sending->notices, text_of(sending->definition, "channel"));

    return post_json(sending, url_of(sending), document, err);
}

static bool send_pagerduty(const struct sending *sending, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *event = cx_notice_pagerduty(json_array_get(sending->notices, 0));

    json_object_set_new(event, "routing_key", cx_json_text(sending->secrets.routing_key));
    return post_json(sending, url_of(sending), event, err);
}

static bool send_alertmanager(const struct sending *sending, cx_err *err)
{
    const char *base = url_of(sending);
    size_t size = strlen(base);
    CX_AUTO(cx_free)
    char *url = cx_format("%.*s/api/v2/alerts",
                          (int)(size > 0 && base[size - 1] == '/' ? size - 1 : size), base);
    CX_AUTO(cx_json_free)
    json_t *list = cx_notices_alertmanager(sending->notices, cx_wall_ms() + ALERTMANAGER_ENDS_MS);

    return post_json(sending, url, list, err);
}

static bool send_ntfy(const struct sending *sending, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list headers = {0};
    CX_AUTO(cx_free) char *text = cx_notices_ntfy(sending->notices, &headers);

    return post_text(sending, url_of(sending), (const char *const *)headers.items, text, err);
}

/* ---- programs, mail, log */

static void add_environment(cx_list *env, const json_t *notice)
{
    static const struct {
        const char *name, *key;
    } rows[] = {
        {"ID", "id"},           {"KEY", "key"},       {"NAME", "name"},
        {"SUBJECT", "subject"}, {"STATUS", "status"}, {"SEVERITY", "severity"},
    };

    for (size_t i = 0; i < CX_COUNT(rows); i++)
        cx_list_take(env, cx_format("CX_ALERT_%s=%s", rows[i].name, text_of(notice, rows[i].key)));
}

static const char **texts_of(const json_t *list)
{
    const char **texts = cx_alloc(json_array_size(list) + 1, sizeof *texts);
    size_t at;
    json_t *text;

    json_array_foreach (list, at, text)
        texts[at] = json_string_value(text);
    return texts;
}

static bool send_exec(const struct sending *sending, cx_err *err)
{
    const json_t *definition = sending->definition, *notices = sending->notices;
    cx_action_outcome *outcome = sending->outcome;
    CX_AUTO(cx_free) char *words = NULL;
    CX_AUTO(cx_free) const char **argv = texts_of(json_object_get(definition, "command"));
    CX_AUTO(cx_list_free) cx_list env = {0};
    CX_AUTO(cx_json_free) json_t *document = cx_notices_document(notices);
    CX_AUTO(cx_free) char *input = cx_json_line(document);
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_free) const char **env_texts = NULL;

    add_environment(&env, json_array_get(notices, 0));
    env_texts = cx_alloc(env.count + 1, sizeof *env_texts);
    for (size_t i = 0; i < env.count; i++)
        env_texts[i] = env.items[i];
    if (!cx_proc_run(&(cx_proc_spec){.argv = argv,
                                     .env = env_texts,
                                     .input = cx_bytes_of(input),
                                     .timeout_ms = timeout_of(definition),
                                     .output_max = OUTPUT_MAX},
                     &result, err))
        return false;
    outcome->status = result.status;
    outcome->retryable = result.timed_out || result.status == EX_TEMPFAIL;
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "%s took too long", argv[0]);
    words = quote_words(sending, &result.errors);
    return result.status == 0 ||
           cx_fail(err, CX_INVALID, "%s: exit status %d%s", argv[0], result.status, words);
}

static bool send_mail(const struct sending *sending, cx_err *err)
{
    return cx_action_mail(sending->definition, sending->notices, sending->secrets.password,
                          timeout_of(sending->definition), sending->outcome, err);
}

static void write_log(const char *name, const json_t *notices, const cx_log *log)
{
    size_t at;
    json_t *notice;

    json_array_foreach (notices, at, notice) {
        CX_AUTO(cx_free) char *line = cx_notice_line(notice);

        cx_log_write(log, strcmp(text_of(notice, "status"), "firing") == 0 ? CX_WARN : CX_INFO,
                     "told", "{s:s, s:o, s:O}", "action", name, "text", cx_json_text(line),
                     "notice", notice);
    }
}

/* ---- the table */

static const struct kind {
    const char *type;
    size_t group_max;
    bool (*send)(const struct sending *sending, cx_err *err);
} kinds[] = {
    {"exec", CX_ACTION_GROUP_MAX, send_exec},
    {"webhook", CX_ACTION_GROUP_MAX, send_webhook},
    {"slack", CX_ACTION_GROUP_MAX, send_slack},
    {"pagerduty", 1, send_pagerduty},
    {"alertmanager", CX_ACTION_GROUP_MAX, send_alertmanager},
    {"ntfy", NTFY_GROUP_MAX, send_ntfy},
    {"smtp", CX_ACTION_GROUP_MAX, send_mail},
};

static const struct kind *kind_of(const json_t *definition)
{
    const char *type = text_of(definition, "type");

    for (size_t i = 0; i < CX_COUNT(kinds); i++)
        if (strcmp(kinds[i].type, type) == 0)
            return &kinds[i];
    return NULL; /* log */
}

size_t cx_action_group_max(const json_t *definition)
{
    const struct kind *kind = kind_of(definition);

    if (has_body(definition))
        return 1;
    return kind != NULL ? kind->group_max : CX_ACTION_GROUP_MAX;
}

bool cx_action_needs_refresh(const json_t *definition)
{
    return strcmp(text_of(definition, "type"), "alertmanager") == 0;
}

bool cx_action_send(const char *name, const json_t *definition, const json_t *notices,
                    const cx_log *log, cx_action_outcome *outcome, cx_err *err)
{
    const struct kind *kind = kind_of(definition);
    struct sending sending = {.definition = definition, .notices = notices, .outcome = outcome};
    bool is_sent;

    /* A missing file or program may be added later, so the notice is tried again. */
    *outcome = (cx_action_outcome){.retryable = true};
    if (kind == NULL) {
        write_log(name, notices, log);
        return true;
    }
    if (!cx_action_secrets_read(definition, &sending.secrets, err)) {
        cx_action_secrets_free(&sending.secrets);
        return false;
    }
    is_sent = kind->send(&sending, err);
    if (!is_sent) {
        cx_action_secrets_hide(&sending.secrets, err->message);
        cx_action_secrets_hide(&sending.secrets, err->hint);
    }
    cx_action_secrets_hide(&sending.secrets, outcome->refused);
    cx_action_secrets_free(&sending.secrets);
    return is_sent;
}
