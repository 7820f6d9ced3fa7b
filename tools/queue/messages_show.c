/* messages show: one message: its state, reply, attempts and hops. */
#include "queue.h"

static bool show_message(cx_run *run, const void *target, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/messages/%s", run->args[0]);

    return cx_api_check_message_id(run->args[0], err) &&
           cx_ask_one(run, target, path, "--all looks on every member", err);
}

const cx_command queue_messages_show = {
    .name = "messages show",
    .arguments = "ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "message"},
    .summary = "one message: its state, reply, attempts and hops",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .run = show_message,
};
