#include "lasting.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "texts.h"

enum {
    SCRIPT_MS = 60 * 1000, /* a plain service that runs for longer is a daemon */
    RESTARTS = 3,          /* these two as in share/services/compose.d/containers.jq */
    CALM_MS = 60 * 1000,
};

/* Logins come and go, two scripts of the boot may take minutes, and cx has other checks for its own units. */
#define PACKAGES(names)
#define UNITS(names)
#define PATHS(...)
#define OWN_UNITS(names) "|" names
static const char unwatched[] = "@(user@*|*getty?(@*)|e2scrub_reap|dmesg"
#include "../../../share/machine.def"
                                ").@(service|timer)";

static bool matches(const char *text, const char *pattern)
{
    return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

static bool has_value(const json_t *object, const char *key, const char *pattern)
{
    return matches(cx_json_text_or_empty(object, key), pattern);
}

/* Only an active trigger counts: Debian's sshd names a socket that is switched off. Docker's socket does not count either, since
 * the containers stay down until somebody uses it. */
static bool is_started_on_demand(const json_t *unit, const json_t *active)
{
    CX_AUTO(cx_list_free)
    cx_list triggers = host_split(cx_json_text_or_empty(unit, "TriggeredBy"), " ");

    for (size_t i = 0; i < triggers.count; i++)
        if (json_object_get(active, triggers.items[i]) != NULL &&
            strcmp(triggers.items[i], "docker.socket") != 0)
            return true;
    return has_value(unit, "Type", "dbus") || has_value(unit, "StopWhenUnneeded", "yes");
}

/* ConditionResult is also "no" while systemd has not tried to start the unit. */
static bool is_skipped_by_condition(const json_t *unit)
{
    return has_value(unit, "Result", "exec-condition") ||
           (has_value(unit, "ConditionResult", "no") &&
            has_value(unit, "ConditionTimestampMonotonic", "[1-9]*"));
}

static bool ends_by_design(const json_t *unit, const json_t *active)
{
    return has_value(unit, "Type", "oneshot") || has_value(unit, "Transient", "yes") ||
           has_value(unit, "RemainAfterElapse", "no") || is_started_on_demand(unit, active) ||
           is_skipped_by_condition(unit);
}

static bool is_pulled_in(const json_t *unit)
{
    return has_value(unit, "WantedBy", "?*") || has_value(unit, "RequiredBy", "?*") ||
           has_value(unit, "BoundBy", "?*") || has_value(unit, "UpheldBy", "?*");
}

/* A removed package leaves its init script, from which systemd generates a unit of the same name. */
static bool is_enabled(const json_t *unit)
{
    if (has_value(unit, "UnitFileState", "generated"))
        return is_pulled_in(unit) && !has_value(unit, "SourcePath", "/etc/init.d/*");
    return has_value(unit, "UnitFileState", "enabled?(-runtime)");
}

/* A service with neither [Install] nor Restart is taken for a job that people start by hand. */
static bool should_be_enabled(const json_t *unit)
{
    if (has_value(unit, "FragmentPath", "/@(usr/lib|lib|run)/*") || is_pulled_in(unit))
        return false;
    if (has_value(unit, "UnitFileState", "static"))
        return !has_value(unit, "Restart", "no");
    return has_value(unit, "UnitFileState", "@(disabled|linked)");
}

/* Many scripts that run once at a boot do not say Type=oneshot. */
static bool may_be_script(const json_t *unit, int64_t now_ms)
{
    int64_t started_ms =
        strtoll(cx_json_text_or_empty(unit, "ActiveEnterTimestampMonotonic"), NULL, 10) / 1000;

    return has_value(unit, "Type", "@(simple|exec|idle)") && has_value(unit, "Restart", "no") &&
           now_ms - started_ms < SCRIPT_MS;
}

json_t *lasting_parse_active(const char *text)
{
    enum { NAME, LOAD, STATE, SUBSTATE };
    CX_AUTO(cx_list_free) cx_list lines = host_split(text, "\n");
    json_t *active = json_object();

    for (size_t i = 0; i < lines.count; i++) {
        CX_AUTO(cx_list_free) cx_list words = host_split(lines.items[i], " ");

        if (words.count <= SUBSTATE || strcmp(words.items[STATE], "failed") == 0)
            continue;

        const char *name = words.items[NAME];
        bool runs = matches(name, "*.timer") ||
                    (matches(name, "*.service") && strcmp(words.items[SUBSTATE], "running") == 0);

        if (runs && matches(name, unwatched))
            continue;
        json_object_set_new(active, name, json_boolean(runs));
    }
    return active;
}

lasting_state lasting_judge_unit(const json_t *unit, const json_t *active, int64_t now_ms)
{
    const json_t *runs = json_object_get(active, cx_json_text_or_empty(unit, "Id"));

    if (ends_by_design(unit, active))
        return LASTING_NONE;
    if (should_be_enabled(unit))
        return runs != NULL ? LASTING_NOT_ENABLED : LASTING_DISABLED;
    if (!is_enabled(unit))
        return LASTING_NONE;
    if (runs == NULL)
        return LASTING_STOPPED;
    return json_is_false(runs) || may_be_script(unit, now_ms) ? LASTING_UNDECIDED : LASTING_RUNS;
}

lasting_state lasting_judge_container(const json_t *container, int64_t wall_ms)
{
    const json_t *state = json_object_get(container, "State");
    const json_t *policy =
        json_object_get(json_object_get(container, "HostConfig"), "RestartPolicy");
    bool is_job = has_value(policy, "Name", "on-failure");

    if (has_value(policy, "Name", "?(no)"))
        return LASTING_NONE;
    if (has_value(state, "Status", "restarting"))
        return LASTING_RESTARTING;
    if (!has_value(state, "Status", "@(running|paused)"))
        return is_job && cx_json_int_or_zero(state, "ExitCode") == 0 ? LASTING_NONE
                                                                     : LASTING_STOPPED;
    if (cx_json_int_or_zero(container, "RestartCount") >= RESTARTS &&
        wall_ms - cx_json_time_or_zero(state, "StartedAt") < CALM_MS)
        return LASTING_RESTARTING;
    return has_value(json_object_get(state, "Health"), "Status", "unhealthy") ? LASTING_UNHEALTHY
                                                                              : LASTING_RUNS;
}
