#include "heartbeat.h"

#include "base/time.h"
#include "health/action_files.h"
#include "http/client.h"

enum { CALL_MS = 10000, ANSWER_MAX = 4096, STATUS_ERROR = 400 };

struct watch_heartbeat {
    const cx_log *log;
    cx_http_loop *http;
    int64_t due_ms;
    cx_action_secrets
        secrets;     /* of the last call: who knows the URL can pretend that somebody watches */
    bool has_failed; /* the last time: the log knows */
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

static void note_result(watch_heartbeat *heartbeat, const cx_err *err)
{
    if (err->code == CX_INTERRUPTED) /* this process ends */
        return;
    if (err->code != CX_OK && !heartbeat->has_failed)
        cx_log_error(heartbeat->log, CX_WARN, "heartbeat_failed", err);
    heartbeat->has_failed = err->code != CX_OK;
}

static void on_answer(cx_http_answer *answer, void *arg)
{
    const watch_heartbeat *heartbeat = arg;

    cx_action_secrets_hide(&heartbeat->secrets, answer->error.message);
    cx_action_secrets_hide(&heartbeat->secrets, answer->error.hint);
    if (answer->error.code == CX_OK && answer->status >= STATUS_ERROR)
        cx_fail(&answer->error, CX_UNAVAILABLE, "the heartbeat's service answers with status %d",
                answer->status);
    note_result(arg, &answer->error);
}

void watch_heartbeat_look(watch_heartbeat *heartbeat, const json_t *definition)
{
    cx_action_secrets *secrets = &heartbeat->secrets;
    cx_err err = {0};

    if (definition == NULL || cx_now_ms() < heartbeat->due_ms)
        return;
    heartbeat->due_ms =
        cx_now_ms() +
        (int64_t)(json_number_value(json_object_get(definition, "every_seconds")) * 1000);
    cx_action_secrets_free(secrets);
    if (!cx_action_secrets_read(definition, secrets, &err)) {
        note_result(heartbeat, &err);
        return;
    }
    cx_http_loop_start(heartbeat->http,
                       &(cx_http_request){.url = secrets->url != NULL
                                                     ? secrets->url
                                                     : cx_json_text_or_empty(definition, "url"),
                                          .timeout_ms = CALL_MS,
                                          .answer_max = ANSWER_MAX,
                                          .answer_cut = true,
                                          .verify_by_name = true},
                       on_answer, heartbeat);
}
