/* The service's lock in the cluster, which keeps a stop apart from those of other hosts and from changes: part of pause.h.
 * A backup has no loop to renew a lease, so a child holds it until its stdin ends. */
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/settings.h"
#include "lease/grant.h"
#include "lease/nesting.h"
#include "pause.h"

enum { ROUND_MS = 30 * 1000 };
enum { LEASE_NAME_MAX = 64, LOOK_MS = 1000, CHECKS_MS = 60 * 1000, OUTPUT_MAX = 1024 * 1024 };

/* Shortens a long name as lease_name in libexec/lib/core/lock.bash does. */
static char *name_lock(const char *service)
{
    CX_AUTO(cx_free) char *line = cx_format(CX_LEASE_CHANGE "service.%s\n", service);
    CX_AUTO(cx_free) char *hex = NULL;
    uint8_t digest[CX_SHA256_SIZE];

    if (strlen(line) - 1 <= LEASE_NAME_MAX)
        return cx_strndup(line, strlen(line) - 1);
    cx_sha256(cx_bytes_of(line), digest);
    hex = cx_hex((cx_bytes){digest, sizeof digest});
    return cx_format("%.47s-%.16s", line, hex);
}

/* A turn waits for backups, but not for one whose place in the queue names its lease. */
static void add_environment(const cx_config *config, const char *program, cx_list *env)
{
    CX_AUTO(cx_free) char *work = cx_lease_of_work(getpid(), (int64_t)cx_process_started(getpid()));
    CX_AUTO(cx_free) char *locks = cx_nesting_with(work);
    const char *slash = strrchr(program, '/');

    cx_list_take(env, cx_format("CX_LOCKS=%s", locks));
    cx_list_take(env, cx_format("CX_CONFIG=%s", config->path));
    if (slash != NULL) /* it starts cx-lock */
        cx_list_take(env, cx_format("PATH=%.*s:/usr/bin:/bin", (int)(slash - program), program));
}

static void end_holder(backup_pause *pause)
{
    if (pause->holder == 0)
        return;
    cx_fd_close(&pause->holder_fd);
    if (cx_interrupted())
        kill(pause->holder, SIGTERM);
    waitpid(pause->holder, NULL, 0);
    pause->holder = 0;
}

/* Reads the holder's lines up to "held", or to its error. */
static bool await_holder(int fd, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    char byte;

    cx_fail(err, CX_UNAVAILABLE, "cx-runs has ended without an answer");
    while (!cx_interrupted() && read(fd, &byte, 1) == 1) {
        cx_buffer_add(&line, &byte, 1);
        if (byte != '\n')
            continue;
        if (strcmp((char *)line.data, "held\n") == 0)
            return true;

        CX_AUTO(cx_json_free) json_t *answer = json_loads((char *)line.data, 0, NULL);
        const json_t *error = json_object_get(answer, "error");

        if (error != NULL)
            return cx_fail(err, cx_code_from_word(cx_json_text_or_empty(error, "code")), "%s",
                           cx_json_text_or_empty(error, "message"));
        cx_buffer_clear(&line);
    }
    return cx_interrupted() && cx_fail(err, CX_INTERRUPTED, "interrupted");
}

static bool start_holder(backup_pause *pause, const char *lock, int64_t wait_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-runs");
    CX_AUTO(cx_free) char *wait = cx_format("--wait=%lldms", (long long)wait_ms);
    CX_AUTO(cx_free)
    char *reason = cx_format("--reason=backup of %s on %s", pause->name, pause->config->node_id);
    const char *const argv[] = {program,
                                "queue",
                                "run",
                                lock,
                                wait,
                                reason,
                                "--quiet",
                                "--",
                                "sh",
                                "-c",
                                "echo held; exec cat",
                                NULL};
    CX_AUTO(cx_list_free) cx_list env = {0};
    bool is_started;
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return cx_fail_errno(err, "make a pair of sockets");
    add_environment(pause->config, program, &env);
    is_started =
        cx_proc_start_with(argv, (const char *const *)env.items, NULL,
                           (const int[]){ends[1], ends[1], ends[1]}, 3, &pause->holder, err);
    close(ends[1]);
    pause->holder_fd = ends[0];
    if (is_started && await_holder(pause->holder_fd, err))
        return true;
    cx_fd_close(&pause->holder_fd);
    end_holder(pause);
    return false;
}

/* Waits in rounds, because the holder would also wait for a majority that is lost. */
static bool await_lock(backup_pause *pause, const char *lock, int64_t wait_ms, cx_err *err)
{
    const int64_t until_ms = cx_now_ms() + cx_timeout_within(pause->run, wait_ms);

    for (int64_t left_ms = 0; !start_holder(pause, lock, MIN(left_ms, ROUND_MS), err);) {
        left_ms = until_ms - cx_now_ms();
        if (err->code != CX_BUSY || left_ms <= 0)
            return false;
        cx_remark(pause->run, "waiting to stop %s: %s", pause->name, err->message);
    }
    return true;
}

static bool names_one_host(const json_t *service)
{
    return json_array_size(json_object_get(service, "hosts")) == 1;
}

static bool is_ready(const backup_pause *pause)
{
    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-health");
    const char *const argv[] = {program,  "run-checks", pause->name,         "--once",
                                "--json", "--config",   pause->config->path, NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = CHECKS_MS, .output_max = OUTPUT_MAX};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *results = NULL;
    const json_t *copy, *check;
    cx_err ignored;
    size_t at;

    if (cx_proc_run(&spec, &result, &ignored) && result.output.size > 0)
        results = json_loads((char *)result.output.data, 0, NULL);
    copy = cx_json_find(json_object_get(results, "services"), "service", pause->name);
    json_array_foreach (json_object_get(copy, "checks"), at, check)
        if (cx_json_has_text(check, "status", "critical") ||
            json_is_true(json_object_get(check, "starting")))
            return false;
    return copy != NULL;
}

bool backup_pause_lock_service(backup_pause *pause, int64_t wait_ms, cx_err *err)
{
    const cx_config *config = pause->config;
    CX_AUTO(cx_free) char *certificate = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_free) char *lock = name_lock(pause->name);

    if (config->path[0] == '\0' || !cx_exists(certificate) || getenv("CX_IN_TURN") != NULL ||
        cx_nesting_has(lock) || cx_nesting_has(CX_LEASE_CLUSTER) ||
        await_lock(pause, lock, wait_ms, err))
        return true;
    if (err->code == CX_BUSY)
        return cx_wrap(err, "backup.stop");
    /* Without a majority no change runs, and a backup matters most. Only other copies are at stake. */
    cx_wrap(err, "%s can't be locked", pause->name);
    if (names_one_host(pause->service) ||
        !cx_settings_has_path(config, cx_json_text_or_empty(pause->service, "source")))
        cx_remark(pause->run, "%s", err->message);
    else
        pause->refusal = *err;
    return err->code != CX_INTERRUPTED;
}

void backup_pause_unlock_service(backup_pause *pause)
{
    double seconds = json_number_value(json_object_get(pause->service, "ready_within_seconds"));
    int64_t until_ms = cx_now_ms() + (int64_t)(seconds * 1000);

    if (pause->holder != 0 && pause->has_restarted && !names_one_host(pause->service))
        while (!cx_interrupted() && cx_now_ms() < until_ms && !is_ready(pause))
            poll(NULL, 0, LOOK_MS);
    end_holder(pause);
}
