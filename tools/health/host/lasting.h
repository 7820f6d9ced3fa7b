/* Which units and containers are meant to last, and how each of them is now.
 *
 * The inventory (libexec/lib/jq/host_facts.jq) and the list for a reboot (libexec/lib/change/boot.bash) ask the same of units, in other
 * languages. test/vectors/units.json has the cases for all three.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

#define LASTING_PROPERTIES                                                                \
    "--property=Id,Type,Restart,Result,Transient,TriggeredBy,UnitFileState,FragmentPath," \
    "SourcePath,WantedBy,RequiredBy,BoundBy,UpheldBy,StopWhenUnneeded,RemainAfterElapse," \
    "ConditionResult,ConditionTimestampMonotonic,ActiveEnterTimestampMonotonic"

typedef enum lasting_state {
    LASTING_NONE,      /* it ends by design, or was removed */
    LASTING_UNDECIDED, /* it starts, or may yet turn out to be a script */
    LASTING_RUNS,
    LASTING_STOPPED,
    LASTING_NOT_ENABLED, /* a unit of the team runs, but no boot would start it */
    LASTING_DISABLED,    /* such a unit does not run */
    LASTING_UNHEALTHY,
    LASTING_RESTARTING,
} lasting_state;

/* Returns {UNIT: whether it runs} for the units that are active or start, from `systemctl list-units --plain --no-legend`. Only a
 * service with a process and a timer count as running. Leaves out the units of cx and of logins. New reference. */
json_t *lasting_parse_active(const char *text);
/* `unit` has LASTING_PROPERTIES, and `active` is of lasting_parse_active. now_ms is the monotonic time. */
lasting_state lasting_judge_unit(const json_t *unit, const json_t *active, int64_t now_ms);
/* `container` is what Docker's `inspect` says. */
lasting_state lasting_judge_container(const json_t *container, int64_t wall_ms);
