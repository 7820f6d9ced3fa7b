#include "updates_watch.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "loop/pool.h"
#include "service/service.h"
#include "texts.h"
#include "updates.h"

enum {
    IDLE_MS = 6 * 3600 * 1000,
    RETRY_MS = 5 * 60 * 1000,
    COMMAND_MS = 11 * 60 * 1000, /* longer than the unit may take */
};

#define IN_UNIT                                                                  \
    "systemd-run --quiet --collect --unit=cx-updates --nice=10 -p Type=oneshot " \
    "-p TimeoutStartSec=10min -p StandardOutput=null -p StandardError=journal "

struct updates_watch {
    const cx_config *config;
    cx_pool *pool;
    cx_list argv;
    cx_list inputs; /* the paths whose change may change the report */
    uint64_t last_stamp, asked_stamp;
    int64_t next_ms;
    int64_t failing_since_ms; /* wall time; 0: the last command has worked */
    json_t *facts;            /* NULL: none yet */
    json_t *stale_pids;
    bool has_systemd;
    bool is_asking;
    bool has_worked; /* the worker's, while is_asking */
};

static uint64_t stamp_file(const char *path)
{
    struct stat about;

    return stat(path, &about) == 0
               ? (uint64_t)about.st_mtim.tv_sec * 1000000000 + (uint64_t)about.st_mtim.tv_nsec
               : 0;
}

static uint64_t stamp_inputs(const updates_watch *watch)
{
    uint64_t stamp = cx_services_stamp(watch->config);

    for (size_t i = 0; i < watch->inputs.count; i++)
        stamp += stamp_file(watch->inputs.items[i]);
    return stamp;
}

static bool has_stale_process_ended(const updates_watch *watch)
{
    const json_t *pid;
    size_t i;

    json_array_foreach (watch->stale_pids, i, pid)
        if (getpgid((pid_t)json_integer_value(pid)) < 0)
            return true;
    return false;
}

static bool succeeds(const char *const *argv)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = COMMAND_MS};

    return cx_proc_run(&spec, &result, &(cx_err){0}) && result.status == 0;
}

/* Runs the command. systemd-run fails as soon as systemd executes itself again. A start then waits for the unit if it still
 * runs, and a new report shows that one which is gone has ended well. */
static void run_command(void *arg)
{
    static const char *const await_unit[] = {"systemctl", "start", "cx-updates.service", NULL};
    updates_watch *watch = arg;
    CX_AUTO(cx_free) char *path = updates_path(watch->config, UPDATES_REPORT);
    uint64_t stamp = stamp_file(path);

    watch->has_worked = succeeds((const char *const *)watch->argv.items) ||
                        (watch->has_systemd && (succeeds(await_unit) || stamp_file(path) != stamp));
}

/* Takes the saved report, without its long lists. After a failure, the findings of the last report stay. */
static void take_report(void *arg)
{
    updates_watch *watch = arg;
    CX_AUTO(cx_json_free) json_t *report = updates_read_report(watch->config);
    json_t *findings = json_array(), *finding;
    size_t i;

    json_array_foreach (json_object_get(report, "findings"), i, finding) {
        json_object_del(finding, "names");
        json_array_append(findings, finding);
    }
    cx_json_free(&watch->stale_pids);
    if (watch->has_worked && report != NULL) {
        watch->failing_since_ms = 0;
        watch->stale_pids = json_incref(json_object_get(report, "stale_pids"));
    } else {
        watch->failing_since_ms = watch->failing_since_ms ?: cx_wall_ms();
        json_array_append_new(findings, json_pack("{s:s, s:o, s:s, s:s}", "reason", "problem",
                                                  "since", cx_json_time(watch->failing_since_ms),
                                                  "text", "apt can't be asked", "command",
                                                  "sudo caxton health updates"));
    }
    cx_json_free(&watch->facts);
    watch->facts = json_pack("{s:o, s:b}", "findings", findings, "has_lists",
                             json_is_true(json_object_get(report, "has_lists")));
    watch->next_ms = cx_now_ms() + (watch->failing_since_ms != 0 ? RETRY_MS : IDLE_MS);
    watch->is_asking = false;
}

/* ---- public */

bool updates_watch_open(struct event_base *loop, const cx_config *config, bool has_systemd,
                        updates_watch **owner, cx_err *err)
{
    updates_watch *watch;

    if (!cx_exists("/usr/bin/apt-get"))
        return true;
    *owner = watch = cx_alloc(1, sizeof *watch);
    watch->config = config;
    watch->has_systemd = has_systemd;
    watch->argv = host_split(has_systemd ? IN_UNIT : "", " ");
    cx_list_take(&watch->argv, cx_proc_sibling("cx-health"));
    cx_list_add(&watch->argv, "updates");
    cx_list_add(&watch->argv, "--save");
    watch->inputs =
        host_split("/var/lib/dpkg/status /var/lib/dpkg/updates /var/lib/apt/lists "
                   "/var/lib/apt/lists/partial /etc/apt/preferences /etc/apt/preferences.d "
                   "/etc/apt/apt.conf.d /etc/apt/apt.conf.d/20auto-upgrades",
                   " ");
    cx_list_take(&watch->inputs, cx_path_join(config->policy_dir, "maintenance.yaml"));
    cx_list_take(&watch->inputs, updates_path(config, UPDATES_NOTES));
    return cx_pool_open(loop, 1, 1, &watch->pool, err);
}

void updates_watch_close(updates_watch **owner)
{
    updates_watch *watch = *owner;

    if (watch == NULL)
        return;
    cx_pool_close(&watch->pool);
    cx_list_free(&watch->argv);
    cx_list_free(&watch->inputs);
    cx_json_free(&watch->facts);
    cx_json_free(&watch->stale_pids);
    cx_free(owner);
}

void updates_watch_look(updates_watch *watch, json_t *facts)
{
    if (watch == NULL)
        return;

    uint64_t stamp = stamp_inputs(watch);
    bool has_settled = stamp == watch->last_stamp; /* not in the middle of an installation */

    watch->last_stamp = stamp;
    if (!watch->is_asking && has_settled &&
        (stamp != watch->asked_stamp || cx_now_ms() >= watch->next_ms ||
         has_stale_process_ended(watch))) {
        watch->asked_stamp = stamp;
        watch->is_asking = cx_pool_add(watch->pool, run_command, take_report, watch);
    }
    if (watch->facts != NULL)
        json_object_set(facts, "updates", watch->facts);
}
