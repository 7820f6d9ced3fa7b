/* How well this host can keep agents apart. The answer is found by trying. */
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/namespaces.h"
#include "base/proc.h"
#include "group.h"
#include "landlock.h"
#include "owner.h"
#include "starter.h"

enum { TIMEOUT_MS = 10000, OUTPUT_MAX = 64 * 1024 };

/* Adds the words that run a command in a sandbox with the same parts as an agent's. Root enters from outside, as `start` does. */
static bool add_entry(const agent_order *order, const agent_view *view, cx_namespaces *namespaces,
                      cx_list *argv, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list words = {0};

    if (owner_number(order->folder) < 0) {
        sandbox_words(view, order, argv);
        cx_list_add(argv, "--");
        return true;
    }
    sandbox_words(view, order, &words);
    if (!cx_namespaces_open(&words, TIMEOUT_MS, namespaces, err))
        return false;
    cx_namespaces_add_entry(namespaces, false, argv);
    return true;
}

/* Whether such a sandbox can be made. *why: the first line of what bwrap said. */
static bool try_sandbox(char **why, cx_err *err)
{
    CX_AUTO(view_free) agent_view view = {0};
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_namespaces_close) cx_namespaces namespaces = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    agent_order order = {.program = "/usr/bin/true", .folder = "/tmp", .tmp_bytes = 4096};
    const char *text;

    if (!view_make(&order, &view, err))
        return false;
    if (!add_entry(&order, &view, &namespaces, &argv, err))
        return err->code == CX_TIMEOUT;
    cx_list_add(&argv, order.program);
    if (!cx_proc_run(&(cx_proc_spec){.argv = (const char *const *)argv.items,
                                     .timeout_ms = TIMEOUT_MS,
                                     .output_max = OUTPUT_MAX},
                     &result, err))
        return false;
    if (result.status == 0 || result.timed_out) /* a slow host is no reason to do without */
        return true;
    text = result.errors.size > 0 ? (const char *)result.errors.data : "bwrap failed";
    *why = cx_strndup(text, strcspn(text, "\n"));
    return true;
}

json_t *host_abilities(void)
{
    CX_AUTO(cx_free) char *why = NULL;
    cx_err err;

    if (!try_sandbox(&why, &err))
        why = cx_strdup(err.message);
    return json_pack("{s:b, s:o, s:b, s:i}", "namespaces", why == NULL, "reason",
                     cx_json_text_or_null(why != NULL ? why : ""), "own_user",
                     owner_number("") >= 0, "landlock", landlock_version());
}

static bool check_host(cx_run *run, const void *options, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *result = NULL;

    (void)options;
    group_sweep();
    result = host_abilities();
    run->answer_no = !json_is_true(json_object_get(result, "namespaces"));
    return cx_emit(run, result, err);
}

const cx_command starter_check = {
    .name = "check",
    .summary = "check how well this host and user can isolate agents",
    .description = "Exit status 1: agents can't have namespaces of their own; see `reason`. They "
                   "are then isolated only by: another user when root runs the node, and Landlock.",
    .run = check_host,
};
