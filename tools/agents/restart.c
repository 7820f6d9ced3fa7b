/* restart: end agents' processes and start them again. */
#include "agents.h"

struct restart_options {
    cx_target target;
    int64_t slow_threshold_ms;
    const char *priority;
    const char *wait;
    bool now;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct restart_options, target),
    {"slow-threshold", CX_DURATION(struct restart_options, slow_threshold_ms), "DUR", NULL,
     "the agents that caxton agents slow --threshold DUR lists"},
    {"priority", CX_CHOICE(struct restart_options, priority), "low|normal|critical", NULL,
     "only agents of this priority"},
    {"wait", CX_TEXT(struct restart_options, wait), "DUR", NULL,
     "wait this long until they run; default: 10s after their messages in flight are over"},
    {"now", CX_FLAG(struct restart_options, now), NULL, NULL,
     "do not let them finish their messages in flight"},
    {0},
};

static bool restart_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct restart_options *option = parsed;
    cx_agent_selection selection = {.priority = option->priority,
                                    .slow_threshold_ms = option->slow_threshold_ms};
    int64_t wait_ms = 0;

    return agents_read_wait(option->wait, &wait_ms, err) &&
           agents_post(run, &option->target, selection, option->now ? "restart?now=1" : "restart",
                       "running", wait_ms, err);
}

const cx_command agents_restart = {
    .name = "restart",
    .arguments = "[ID…] [-]",
    .ids = {.kind = "agent",
            .mode = CX_IDS_ALL,
            .selectors = (const char *const[]){"priority", "slow-threshold", NULL}},
    .summary = "end agents' processes and start them again",
    .description = "An agent first finishes its messages in flight, which message_timeout bounds. "
                   "With --now they are delivered again, and that does not count against "
                   "max_attempts. Exit status 1: some did not run again in time.",
    .options = options,
    .options_size = sizeof(struct restart_options),
    .changes = true,
    .run = restart_agents,
};
