/* POST /api/v1/beats/{id}: a job of a service says that it ran. */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "routes.h"

enum { BODY_MAX = 4096 };

static void on_kept(bool changed, const cx_err *err, void *arg)
{
    node_call *call = arg;

    if (err != NULL)
        node_answer_error(call, err);
    else
        node_answer_changed(call, changed, 200,
                            json_pack("{s:b, s:s, s:s}", "changed", changed, "node_id",
                                      call->node->config->node_id, "beat", call->id));
}

/* {"at","failed","node_id","exit_status"}; all may be missing. A beat from the future would hide that later ones are missing. */
static bool read_beat(const node_call *call, node_beat *beat, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *body = NULL, *author = node_call_author(call);
    const char *at, *node_id = "";
    int64_t exit_status = 0;

    if (!cx_json_parse(cx_exchange_body(call->exchange), BODY_MAX, "beat", &body, err) ||
        !cx_json_get_text(body, "beat", "node_id", &node_id, err) ||
        !cx_json_get_int(body, "beat", "exit_status", 0, UINT8_MAX, &exit_status, err) ||
        (node_id[0] != '\0' && !cx_check_id("node_id", node_id, err)))
        return false;
    snprintf(beat->node_id, sizeof beat->node_id, "%s",
             call->who.kind == CX_IDENTITY_NODE && node_id[0] != '\0' ? call->who.name : node_id);
    json_dumpb(author, beat->author, sizeof beat->author - 1, JSON_COMPACT);
    beat->exit_status = (int)exit_status;
    at = cx_json_text_or_empty(body, "at");
    beat->at_ms = cx_wall_ms();
    beat->failed = json_is_true(json_object_get(body, "failed"));
    if (at[0] != '\0' && !cx_time_parse(at, &beat->at_ms, err))
        return cx_wrap(err, "at");
    snprintf(beat->name, sizeof beat->name, "%.*s", CX_ID_SIZE - 1, call->id);
    if (beat->at_ms > cx_wall_ms() + NODE_BEAT_AHEAD_MS)
        return cx_fail(err, CX_INVALID, "at: %s is in the future", at);
    if (beat->at_ms > cx_wall_ms()) /* or the next beat would count as older */
        beat->at_ms = cx_wall_ms();
    return true;
}

void node_post_beat(node_call *call)
{
    node_beat beat = {0};
    cx_err err;

    if (!cx_check_id("beat", call->id, &err) || !read_beat(call, &beat, &err))
        node_answer_error(call, &err);
    else if (call->dry_run)
        node_answer(call, 200, json_pack("{s:b, s:b}", "changed", 1, "dry_run", 1));
    else
        node_services_beat(call->node->services, &beat, on_kept, call);
}
