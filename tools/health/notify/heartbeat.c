#include "heartbeat.h"

#include <string.h>

#include "base/time.h"
#include "health/action_files.h"
#include "health/fingerprint.h"
#include "http/client.h"

enum {
    CALL_MS = 10000,
    ANSWER_MAX = 4096,
    RETRY_MS = 20 * 1000,
    FAILURES_MAX = 3, /* in a row: then the heartbeat counts as failing */
};

struct watch_heartbeat {
    const cx_log *log;
    cx_http_loop *http;
    /* Of the last call: who knows the URL can pretend that somebody watches. */
    cx_action_secrets secrets;
    json_int_t fingerprint; /* of the last call's definition */
    int64_t due_ms;
    int failures; /* in a row */
    int status;   /* of the last answer; 0: there was none */
    bool has_worked, is_calling;
};

watch_heartbeat *watch_heartbeat_open(struct event_base *loop, const cx_log *log)
{
    watch_heartbeat *heartbeat = cx_alloc(1, sizeof *heartbeat);

    *heartbeat = (watch_heartbeat){.log = log, .http = cx_http_loop_open(loop, 1)};
    return heartbeat;
}

void watch_heartbeat_close(watch_heartbeat **owner)
{
    if (*owner == NULL)
        return;
    cx_http_loop_close(&(*owner)->http);
    cx_action_secrets_free(&(*owner)->secrets);
    cx_free(owner);
}

static cx_http_request make_request(const json_t *definition, const cx_action_secrets *secrets)
{
    return (cx_http_request){.url = secrets->url ?: cx_json_text_or_empty(definition, "url"),
                             .timeout_ms = CALL_MS,
                             .answer_max = ANSWER_MAX,
                             .answer_cut = true,
                             .verify_by_name = true};
}

/* A redirect is a failure, too: it is not followed, so the service has not been called. healthchecks.io answers 200 for a
 * check that it does not have. */
static bool check_answer(const cx_http_answer *answer, cx_err *err)
{
    static const char unknown[] = "OK (not found)";

    if (answer->status / 100 != 2)
        return cx_fail(err, CX_UNAVAILABLE, "the heartbeat's service answers with status %d",
                       answer->status);
    return answer->body.size < strlen(unknown) ||
           memcmp(answer->body.data, unknown, strlen(unknown)) != 0 ||
           cx_fail(err, CX_UNAVAILABLE,
                   "the heartbeat's service has no check with this URL: it answers \"%s\"",
                   unknown);
}

static void hide_url(const cx_action_secrets *secrets, cx_err *err)
{
    cx_action_secrets_hide(secrets, err->message);
    cx_action_secrets_hide(secrets, err->hint);
}

static void note_failure(watch_heartbeat *heartbeat, int status, cx_err *err)
{
    hide_url(&heartbeat->secrets, err);
    if (heartbeat->failures++ == 0)
        cx_log_error(heartbeat->log, CX_WARN, "heartbeat_failed", err);
    heartbeat->status = status;
    if (heartbeat->due_ms > cx_now_ms() + RETRY_MS)
        heartbeat->due_ms = cx_now_ms() + RETRY_MS;
}

static void on_answer(cx_http_answer *answer, void *arg)
{
    watch_heartbeat *heartbeat = arg;

    heartbeat->is_calling = false;
    if (answer->error.code == CX_OK && check_answer(answer, &answer->error)) {
        heartbeat->failures = 0;
        heartbeat->has_worked = true;
    } else if (answer->error.code != CX_INTERRUPTED) { /* else this process ends */
        note_failure(heartbeat, answer->status, &answer->error);
    }
}

void watch_heartbeat_look(watch_heartbeat *heartbeat, const json_t *definition)
{
    cx_http_request request;
    cx_err err = {0};

    if (definition == NULL || heartbeat->is_calling)
        return;
    if (cx_now_ms() < heartbeat->due_ms &&
        heartbeat->fingerprint == cx_fingerprint_json(definition))
        return;
    heartbeat->fingerprint = cx_fingerprint_json(definition);
    heartbeat->due_ms =
        cx_now_ms() +
        (int64_t)(json_number_value(json_object_get(definition, "every_seconds")) * 1000);
    cx_action_secrets_free(&heartbeat->secrets);
    if (!cx_action_secrets_read(definition, &heartbeat->secrets, &err)) {
        note_failure(heartbeat, 0, &err);
        return;
    }
    request = make_request(definition, &heartbeat->secrets);
    heartbeat->is_calling = true;
    cx_http_loop_start(heartbeat->http, &request, on_answer, heartbeat);
}

void watch_heartbeat_report(const watch_heartbeat *heartbeat, const json_t *definition,
                            cx_watcher_facts *facts)
{
    facts->heartbeat = definition == NULL ? CX_HEARTBEAT_NONE : CX_HEARTBEAT_UNTRIED;
    if (definition == NULL || heartbeat == NULL)
        return;
    if (heartbeat->failures >= FAILURES_MAX) {
        facts->heartbeat = CX_HEARTBEAT_FAILS;
        facts->heartbeat_status = heartbeat->status;
    } else if (heartbeat->has_worked) {
        facts->heartbeat = CX_HEARTBEAT_WORKS;
    }
}

bool watch_heartbeat_try(const json_t *definition, int *status, cx_err *err)
{
    CX_AUTO(cx_action_secrets_free) cx_action_secrets secrets = {0};
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_http_answer_free) cx_http_answer answer = {0};
    cx_http_request request;

    if (!cx_action_secrets_read(definition, &secrets, err))
        return cx_wrap(err, "heartbeat");
    request = make_request(definition, &secrets);
    if (!cx_http_do(http, &request, &answer, err)) {
        hide_url(&secrets, err);
        return cx_wrap(err, "heartbeat");
    }
    *status = answer.status;
    return check_answer(&answer, err);
}
