#include "health/watcher.h"

#include <string.h>

#include "base/io.h"
#include "gossip/control.h"
#include "health/action_files.h"

enum { ASK_MS = 5000 };

const char cx_watcher_socket[] = "watch.sock";

bool cx_watcher_ask(const char *run_dir, const json_t *request, int64_t timeout_ms, json_t **answer,
                    cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(run_dir, cx_watcher_socket);
    CX_AUTO(cx_control_close) cx_control *control = NULL;
    cx_err trouble = {0};

    if (cx_control_open(path, ASK_MS, &control, &trouble)) {
        if (cx_control_ask(control, request, timeout_ms, answer, err))
            return true;
        /* The client takes every peer for a gossip agent. */
        if (err->code == CX_UNAVAILABLE && strstr(err->message, path) != NULL)
            cx_fail(err, CX_UNAVAILABLE, "the watcher closed %s without an answer", path);
        return false;
    }
    if (trouble.code == CX_PERMISSION) {
        cx_fail(err, CX_PERMISSION, "connect to the watcher at %s: permission denied", path);
        return cx_hint(err, "as root, or as a member of the group that runs the watcher");
    }
    if (trouble.code != CX_TIMEOUT && trouble.code != CX_INTERRUPTED)
        return true;
    *err = trouble;
    return false;
}

void cx_watcher_check_files(const char *run_dir, const json_t *policy, json_t *problems)
{
    CX_AUTO(cx_json_free)
    json_t *request = json_pack("{s:s, s:O}", "command", "check_files", "policy", policy);
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    cx_err ignored;

    if (cx_watcher_ask(run_dir, request, ASK_MS, &answer, &ignored) && answer != NULL)
        json_array_extend(problems, json_object_get(answer, "problems"));
    else
        cx_action_check_files(policy, problems);
}
