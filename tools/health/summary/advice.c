/* The command that helps with a problem. */
#include "base/text.h"
#include "quoted.h"
#include "summary_private.h"

enum place {
    ANYWHERE,
    WITH_HOST, /* anywhere, with the host as an argument */
    ON_HOST,
    ON_CA,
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

static bool needs_ca_key(const char *command)
{
    return cx_starts_with(command, "sudo caxton security issue ") ||
           cx_starts_with(command, "sudo caxton security rotate-ca");
}

static struct remedy remedy_of_row(cx_check_kind kind, const char *subject)
{
    const cx_check_row *row = &cx_checks[kind];
    bool names_host =
        strcmp(row->scope, "service") != 0 && strstr(row->command, "{subject}") != NULL;

    return (struct remedy){needs_ca_key(row->command) ? ON_CA
                           : row->runs_on_host        ? ON_HOST
                           : names_host               ? WITH_HOST
                                                      : ANYWHERE,
                           cx_check_command(row->command, subject)};
}

static struct remedy choose_for_service(const summary_problem *problem)
{
    const char *name = cx_json_text_or_empty(problem->check, "name");
    CX_AUTO(cx_free) char *given = summary_service_of(problem->check);
    const char *service = safe_name(given);
    const char *site = json_string_value(json_object_get(problem->check, "site"));

    if (json_is_true(json_object_get(problem->check, "paused")))
        return (struct remedy){ANYWHERE, cx_format("sudo caxton jobs resume %s", safe_name(name))};
    if (cx_json_has_text(problem->check, "kind", "job"))
        return (struct remedy){ANYWHERE, cx_format("caxton runs %s", safe_name(name))};
    if (problem->hosts.count == 0) /* a beat: cx does not know where its job runs */
        return (struct remedy){ANYWHERE, cx_format("caxton health services --all %s", service)};
    if (cx_ends_with(name, ".in_service"))
        return (struct remedy){ON_HOST, cx_format("sudo caxton service resume %s", service)};
    if (cx_ends_with(name, ".backup_age"))
        return remedy_of_row(CX_CHECK_SERVICE_BACKUP, service);
    /* The runbook also takes the name of a site's check. That needs no quotes where a port or a path would. */
    if (site != NULL && problem->health == CX_HEALTH_CRITICAL)
        service = safe_name(site) == site && strchr(site, '.') != NULL ? site : safe_name(name);
    return remedy_of_row(problem->health == CX_HEALTH_CRITICAL ? CX_CHECK_SERVICE_CRITICAL
                                                               : CX_CHECK_SERVICE_WARNING,
                         service);
}

/* The problem's check, if its row has a command; else CX_CHECKS. */
static cx_check_kind find_row(const summary_problem *problem)
{
    cx_check_kind kind = cx_check_named(cx_json_text_or_empty(problem->check, "name"));

    return kind != CX_CHECKS && cx_checks[kind].command != NULL ? kind : CX_CHECKS;
}

/* Returns the command of the check `access`, which this program has written itself; else NULL. */
static const char *find_own_command(const summary_problem *problem)
{
    return cx_json_has_text(problem->check, "name", cx_check_name(CX_CHECK_ACCESS))
               ? json_string_value(json_object_get(problem->check, "command"))
               : NULL;
}

/* For the problem's host of that index. */
static struct remedy choose_remedy(const summary_problem *problem, size_t index)
{
    const char *host = problem->hosts.count > 0 ? safe_name(problem->hosts.items[index]) : "NAME";
    const char *own = find_own_command(problem);

    if (own != NULL)
        return (struct remedy){needs_ca_key(own) ? ON_CA : ON_HOST, cx_strdup(own)};
    if (find_row(problem) != CX_CHECKS)
        return remedy_of_row(find_row(problem), host);
    if (cx_json_has_text(problem->check, "scope", "service"))
        return choose_for_service(problem);
    return (struct remedy){problem->hosts.count > 0 ? ON_HOST : ANYWHERE,
                           cx_strdup("sudo caxton logs")};
}

/* A job that has failed stays critical until a run works, and the next planned one may be months away. NULL: it is no such job. */
static char *format_repeat(const json_t *check)
{
    if (!cx_json_has_text(check, "kind", "job") || cx_json_has_text(check, "repeat_on", ""))
        return NULL;
    return cx_format("sudo caxton jobs start %s", safe_name(cx_json_text_or_empty(check, "name")));
}

/* The message of a service is what its check has printed, not cx's advice. */
static bool quotes_commands(const summary_problem *problem, size_t index)
{
    return !cx_json_has_text(problem->check, "scope", "service") &&
           strchr(problem->messages.items[index], '`') != NULL;
}

/* The command of the row is given, as in the alert. Without one, those of the message are enough. */
static bool needs_remedy(const summary_problem *problem, size_t index)
{
    /* systemd lists no unit as failed that has only stopped, and no container. */
    if (find_row(problem) == CX_CHECK_FAILED_UNITS && quotes_commands(problem, index) &&
        strstr(problem->messages.items[index], " has failed") == NULL)
        return false;
    return !problem->is_note &&
           (find_row(problem) != CX_CHECKS || find_own_command(problem) != NULL ||
            !quotes_commands(problem, index));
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

/* Lists the first command of each leftover, and its alternatives after it. False: the check has no leftovers. */
static bool list_leftovers(const summary_problem *problem, json_t *list)
{
    const json_t *leftovers = json_object_get(problem->check, "leftovers"), *leftover, *command;
    size_t i, j;

    json_array_foreach (leftovers, i, leftover)
        json_array_foreach (json_object_get(leftover, "commands"), j, command) {
            const char *host = json_string_value(json_object_get(command, "node_id"));

            list_command(problem, cx_json_text_or_empty(command, "command"),
                         host != NULL ? "host" : "any", host, list);
        }
    return leftovers != NULL;
}

/* Says where a command is typed. That matters with one host, too: the status may be read on a laptop. Caller owns. */
static char *format_lead(const summary_problem *problem, enum place place)
{
    const char *host = problem->hosts.count > 0 ? safe_name(problem->hosts.items[0]) : "NAME";
    bool has_many = problem->hosts.count > 1;

    if (place == ANYWHERE || place == WITH_HOST)
        return cx_strdup(place == WITH_HOST && has_many ? "Run for each:" : "Run:");
    if (problem->is_lone)
        return cx_strdup("Run on the server:");
    if (place == ON_CA)
        return cx_strdup("Run on the CA's host:");
    return cx_format("Run on %s:", has_many ? "each" : host);
}

/* ---- public */

void summary_add_advice(const summary_problem *problem, cx_buffer *out)
{
    if (!needs_remedy(problem, 0))
        return;

    CX_AUTO(remedy_free) struct remedy remedy = choose_remedy(problem, 0);
    CX_AUTO(cx_free)
    char *lead = format_lead(problem, remedy.place);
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

    if (list_leftovers(problem, list))
        return;
    for (size_t i = 0; i < problem->messages.count; i++) {
        const char *host = problem->hosts.count > 0 ? problem->hosts.items[i] : repeat_on;
        const char *rest = problem->messages.items[i];
        quoted_command quoted;

        while (quotes_commands(problem, i) && quoted_next_command(&rest, &quoted))
            list_command(problem, quoted.text, quoted.run_on, host, list);
        if (needs_remedy(problem, i)) {
            CX_AUTO(remedy_free) struct remedy remedy = choose_remedy(problem, i);

            list_command(problem, remedy.command,
                         remedy.place == ON_HOST ? "host"
                         : remedy.place == ON_CA ? "ca"
                                                 : "any",
                         host, list);
        }
    }
    if (repeat != NULL)
        list_command(problem, repeat, "host", repeat_on, list);
}
