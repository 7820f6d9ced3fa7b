/* The command that helps with a problem. */
#include "base/text.h"
#include "summary_private.h"

enum place {
    ANYWHERE,
    WITH_HOST, /* anywhere, with the host as the last argument */
    ON_HOST,
};

static const struct {
    const char *check;
    enum place place;
    const char *command;
} advice[] = {
    {"node_reachable", WITH_HOST, "caxton runbook node-failure"},
    {"cluster_membership", ANYWHERE, "caxton cluster members"},
    {"gossip_convergence", ANYWHERE, "caxton cluster status"},
    {"partition_detection", ANYWHERE, "caxton runbook network-partition"},
    {"version_consistency", ANYWHERE, "caxton cluster upgrade status"},
    {"receivers", ANYWHERE, "caxton edit alerts"},
    {"watcher_settings", ANYWHERE, "sudo systemctl restart cx-health-watch"},
    {"cpu_usage", ON_HOST, "top"},
    {"memory_usage", WITH_HOST, "caxton runbook memory-exhaustion"},
    {"disk_usage", WITH_HOST, "caxton runbook disk-full"},
    {"disk_failures", WITH_HOST, "caxton runbook disk-full"},
    {"agent_count", WITH_HOST, "cx-agents list --node"},
    {"agent_responsiveness", WITH_HOST, "cx-agents list --node"},
    {"agent_isolation", ON_HOST, "sudo cx-starter check"},
    {"queue_depth", ANYWHERE, "caxton runbook performance-degradation"},
    {"message_processing_time", ANYWHERE, "caxton runbook performance-degradation"},
    {"error_rate", ANYWHERE, "caxton runbook high-error-rate"},
    {"store_reachable", ANYWHERE, "caxton runbook store-down"},
    {"store_standby", ANYWHERE, "caxton runbook store-down"},
    {"cert_expiry", WITH_HOST, "caxton runbook certificate-expiry"},
    {"ca_expiry", ANYWHERE, "caxton security rotate-ca --help"},
    {"backup_age", ON_HOST, "sudo cx-backup run"},
    {"recoverable", ON_HOST, "sudo cx-backup status"},
    {"configuration", ON_HOST, "sudo cx-config check"},
    {"services", ON_HOST, "sudo systemctl status cx-service-checks"},
    {"host_watch", ON_HOST, "sudo systemctl status cx-service-checks"},
    {"filesystem_space", WITH_HOST, "caxton runbook disk-full"},
    {"filesystem_forecast", WITH_HOST, "caxton runbook disk-full"},
    {"filesystem_readonly", ON_HOST, "sudo journalctl -k -p warning"},
    {"failed_units", ON_HOST, "systemctl --failed"},
    {"memory_kills", ON_HOST, "sudo journalctl -k -g oom"},
    {"memory_pressure", ON_HOST, "top -o %MEM"},
    {"raid", ON_HOST, "cat /proc/mdstat"},
    {"clock", ON_HOST, "timedatectl"},
};

/* People paste these commands, and the names come from other hosts. */
static const char *safe_name(const char *name)
{
    cx_err ignored;

    return cx_check_id("name", name, &ignored) ? name : "NAME";
}

static void add_command(const summary_problem *problem, enum place place, const char *command,
                        cx_buffer *out)
{
    const char *host = problem->hosts.count > 0 ? safe_name(problem->hosts.items[0]) : "NAME";
    bool has_many = problem->hosts.count > 1;
    CX_AUTO(cx_free)
    char *full_command =
        place == WITH_HOST ? cx_format("%s %s", command, host) : cx_strdup(command);
    CX_AUTO(cx_free)
    char *lead = place == ON_HOST
                     ? cx_format("Run on %s:", has_many ? "each" : host)
                     : cx_strdup(place == WITH_HOST && has_many ? "Run for each:" : "Run:");

    layout_command(out, lead, full_command);
}

static void advise_on_service(const summary_problem *problem, cx_buffer *out)
{
    const char *name = cx_json_text_or_empty(problem->check, "name"), *dot = strrchr(name, '.');
    CX_AUTO(cx_free) char *service = summary_service_of(problem->check);
    const char *command = "sudo caxton service check", *argument = service;
    enum place place = ON_HOST;

    if (summary_has(problem->check, "kind", "job")) {
        command = "caxton runs";
        argument = name;
        place = ANYWHERE;
    } else if (problem->hosts.count == 0) { /* a beat: cx does not know where its job runs */
        command = "cx-health services --all";
        place = ANYWHERE;
    } else if (dot != NULL && strcmp(dot, ".backup_age") == 0) {
        command = "sudo cx-backup create --service";
    } else if (problem->health == CX_HEALTH_CRITICAL) {
        command = "caxton runbook service-down";
        place = ANYWHERE;
    }

    CX_AUTO(cx_free) char *full_command = cx_format("%s %s", command, safe_name(argument));

    add_command(problem, place, full_command, out);
}

/* A plain reboot would drain nothing, and page. */
static void advise_on_reboot(const summary_problem *problem, cx_buffer *out)
{
    const char *host = problem->hosts.count > 0 ? safe_name(problem->hosts.items[0]) : "NAME";
    CX_AUTO(cx_free)
    char *command = cx_format("caxton rolling-run --nodes %s -- systemctl reboot", host);

    layout_command(out, problem->hosts.count > 1 ? "Run for each:" : "Run:", command);
}

void summary_add_advice(const summary_problem *problem, cx_buffer *out)
{
    const json_t *check = problem->check;
    bool is_of_service = summary_has(check, "scope", "service");

    if (!is_of_service && strchr(problem->messages.items[0], '`') != NULL)
        return;
    for (size_t i = 0; i < CX_COUNT(advice); i++)
        if (summary_has(check, "name", advice[i].check)) {
            add_command(problem, advice[i].place, advice[i].command, out);
            return;
        }
    if (is_of_service)
        advise_on_service(problem, out);
    else if (summary_has(check, "name", "reboot_due"))
        advise_on_reboot(problem, out);
    else
        add_command(problem, problem->hosts.count > 0 ? ON_HOST : ANYWHERE, "sudo caxton logs",
                    out);
}
