/* show: all that is known about one agent. */
#include "agents.h"
#include "base/text.h"

static bool show_agent(cx_run *run, const void *target, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/agents/%s", run->args[0]);

    return cx_check_id("agent", run->args[0], err) &&
           cx_ask_one(run, target, path,
                      "--all looks on every member, caxton agents list --all shows who hosts what",
                      err);
}

const cx_command agents_show = {
    .name = "show",
    .arguments = "ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "agent"},
    .summary = "all that is known about one agent",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .run = show_agent,
};
