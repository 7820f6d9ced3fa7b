/* The command that helps with a problem. */
#include "base/text.h"
#include "quoted.h"
#include "summary_private.h"

enum place {
    ANYWHERE,
    WITH_HOST, /* anywhere, with the host as an argument */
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

struct remedy {
    enum place place;
    char *command;
};

static void remedy_free(struct remedy *remedy)
{
    cx_free(&remedy->command);
}

static struct remedy choose_for_service(const summary_problem *problem)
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
    } else if (dot != NULL && strcmp(dot, ".in_service") == 0) {
        command = "sudo caxton service resume";
    } else if (problem->health == CX_HEALTH_CRITICAL) {
        command = "caxton runbook service-down";
        place = ANYWHERE;
    }
    return (struct remedy){place, cx_format("%s %s", command, safe_name(argument))};
}

/* For the problem's host of that index. */
static struct remedy choose_remedy(const summary_problem *problem, size_t index)
{
    const char *host = problem->hosts.count > 0 ? safe_name(problem->hosts.items[index]) : "NAME";

    for (size_t i = 0; i < CX_COUNT(advice); i++)
        if (summary_has(problem->check, "name", advice[i].check))
            return (struct remedy){advice[i].place,
                                   advice[i].place == WITH_HOST
                                       ? cx_format("%s %s", advice[i].command, host)
                                       : cx_strdup(advice[i].command)};
    if (summary_has(problem->check, "scope", "service"))
        return choose_for_service(problem);
    /* A plain reboot would drain nothing, and page. */
    if (summary_has(problem->check, "name", "reboot_due"))
        return (struct remedy){
            WITH_HOST, cx_format("caxton rolling-run --nodes %s -- systemctl reboot", host)};
    return (struct remedy){problem->hosts.count > 0 ? ON_HOST : ANYWHERE,
                           cx_strdup("sudo caxton logs")};
}

/* A job that has failed stays critical until a run works, and the next planned one may be months away. NULL: it is no such job. */
static char *format_repeat(const json_t *check)
{
    if (!summary_has(check, "kind", "job") || summary_has(check, "repeat_on", ""))
        return NULL;
    return cx_format("sudo caxton runs start %s", safe_name(cx_json_text_or_empty(check, "name")));
}

/* The message of a service is what its check has printed, not cx's advice. */
static bool quotes_commands(const summary_problem *problem, size_t index)
{
    return !summary_has(problem->check, "scope", "service") &&
           strchr(problem->messages.items[index], '`') != NULL;
}

static void list_command(const summary_problem *problem, const char *command, const char *run_on,
                         const char *host, json_t *list)
{
    bool has_host = strcmp(run_on, "host") == 0 && host != NULL;
    CX_AUTO(cx_json_free)
    json_t *entry = json_pack("{s:O, s:s, s:s, s:s?}", "check",
                              json_object_get(problem->check, "name"), "command", command, "run_on",
                              run_on, "node_id", has_host ? safe_name(host) : NULL);

    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_equal(json_array_get(list, i), entry))
            return;
    json_array_append(list, entry);
}

/* ---- public */

void summary_add_advice(const summary_problem *problem, cx_buffer *out)
{
    if (quotes_commands(problem, 0))
        return;

    CX_AUTO(remedy_free) struct remedy remedy = choose_remedy(problem, 0);
    const char *host = problem->hosts.count > 0 ? safe_name(problem->hosts.items[0]) : "NAME";
    bool has_many = problem->hosts.count > 1;
    CX_AUTO(cx_free)
    char *lead = remedy.place == ON_HOST
                     ? cx_format("Run on %s:", has_many ? "each" : host)
                     : cx_strdup(remedy.place == WITH_HOST && has_many ? "Run for each:" : "Run:");
    CX_AUTO(cx_free) char *repeat = format_repeat(problem->check);

    layout_command(out, lead, remedy.command);
    if (repeat != NULL) {
        cx_free(&lead);
        lead = cx_format("To repeat it, on %s:",
                         safe_name(cx_json_text_or_empty(problem->check, "repeat_on")));
        layout_command(out, lead, repeat);
    }
}

void summary_list_advice(const summary_problem *problem, json_t *list)
{
    const char *repeat_on = json_string_value(json_object_get(problem->check, "repeat_on"));
    CX_AUTO(cx_free) char *repeat = format_repeat(problem->check);

    for (size_t i = 0; i < problem->messages.count; i++) {
        const char *host = problem->hosts.count > 0 ? problem->hosts.items[i] : repeat_on;
        const char *rest = problem->messages.items[i];
        quoted_command quoted;

        if (quotes_commands(problem, i)) {
            while (quoted_next_command(&rest, &quoted))
                list_command(problem, quoted.text, quoted.run_on, host, list);
        } else if (!problem->is_note) {
            CX_AUTO(remedy_free) struct remedy remedy = choose_remedy(problem, i);

            list_command(problem, remedy.command, remedy.place == ON_HOST ? "host" : "any", host,
                         list);
        }
    }
    if (repeat != NULL)
        list_command(problem, repeat, "host", repeat_on, list);
}
