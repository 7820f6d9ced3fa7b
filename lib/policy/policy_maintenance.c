/* maintenance: the regular tasks, by how often they are done. */
#include <string.h>

#include "policy/policy_private.h"

static const char *const periods[] = {"daily", "weekly", "monthly", "quarterly", NULL};

static const char *const tasks[] = {
    "rotate_logs",
    "cleanup_temp_files",
    "verify_backups",
    "compact_database",
    "analyze_performance_trends",
    "review_error_logs",
    "certificate_rotation_check",
    "security_audit",
    "capacity_planning_review",
    "disaster_recovery_drill",
    "upgrade_planning",
    "architecture_review",
    NULL,
};

static const cx_rule schedule_keys[] = {
    {"time", CX_TYPE_TIME, "04:00", .doc = "The time of day."},
    {"weekday", CX_TYPE_WORD, "sunday", .words = cx_policy_weekdays,
     .doc = "The day of the weekly tasks."},
    {"day", CX_TYPE_COUNT, "1", 1, 28, .doc = "The day of the monthly and quarterly tasks."},
    {0},
};

static const cx_rule log_keys[] = {
    {"max_age", CX_TYPE_DURATION, "1d", CX_MINUTES(1), CX_DAYS(366),
     .doc = "A log is rotated when it is so old."},
    {"max_megabytes", CX_TYPE_COUNT, "64", 1, 1024 * 1024,
     .doc = "A log is rotated when it is so large, and at 512 MiB in any case."},
    {"keep", CX_TYPE_COUNT, "14", 1, 1000, .doc = "How many rotated copies of a log are kept."},
    {0},
};

static const cx_rule leftover_keys[] = {
    {"temp_age", CX_TYPE_DURATION, "1d", 0, CX_DAYS(366),
     .doc = "Temporary files of cx are removed when they are so old."},
    {"old_data_age", CX_TYPE_DURATION, "30d", 0, CX_DAYS(366),
     .doc = "What a restore of the node has put aside as `DIRECTORY.old-TIME` is removed when it "
            "is so old."},
    {0},
};

static const cx_rule certificate_keys[] = {
    {"before_expiry", CX_TYPE_DURATION, "30d", 0, CX_DAYS(366),
     .doc = "A certificate is due when so little of its life is left."},
    {"renew", CX_TYPE_FLAG, "true",
     .doc = "Whether due certificates are renewed, or only reported."},
    {0},
};

static const cx_rule goal_keys[] = {
    {"rpo", CX_TYPE_DURATION, "2h", CX_SECONDS(1), CX_DAYS(366),
     .doc = "The recovery point objective: how much of the latest data a disaster may cost."},
    {"rto", CX_TYPE_DURATION, "1h", CX_SECONDS(1), CX_DAYS(366),
     .doc = "The recovery time objective: how long it may take until a node works again."},
    {0},
};

static void read_days(cx_field *days)
{
    cx_field_read(days);
    if (days->node != NULL && days->node->kind == CX_CONF_LIST && days->node->count == 0)
        cx_field_blame(days, "name a day; without `patching`, nothing is patched", "is empty");
}

static bool is_package_pattern(const char *text)
{
    return text[0] != '\0' &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789.+-*?")] == '\0';
}

static bool is_origin(const char *text)
{
    return text[strspn(text, " ,=")] != '\0';
}

static const cx_rule patching_keys[] = {
    {"days", CX_TYPE_WORDS, CX_ALL_WORDS, .words = cx_policy_weekdays, .noun = "day",
     .read = read_days, .doc = "The days on which the window opens."},
    {"time", CX_TYPE_TIME, CX_REQUIRED, .doc = "When it opens, in each host's time zone."},
    {"duration", CX_TYPE_DURATION, "3h", CX_MINUTES(1), CX_DAYS(1),
     .doc = "For how long a host may begin its turn."},
    {"reboot", CX_TYPE_WORD, "when_needed", .words = CX_WORDS("when_needed", "never"),
     .doc = "Whether a host reboots when an update needs that."},
    {"watch", CX_TYPE_DURATION, "2m", 0, CX_HOURS(1),
     .doc = "How long a patched host must stay healthy in service before the next one goes."},
    {"origins", CX_TYPE_TEXTS, .is_valid = is_origin, .noun = "origin", .derived = "all",
     .doc =
         "The sources of apt whose updates are installed. `security` means security updates only."},
    {"exclude", CX_TYPE_TEXTS, .is_valid = is_package_pattern, .noun = "name of a package",
     .doc = "Packages that are not updated. `*` stands for any text."},
    {"before", CX_TYPE_COMMAND,
     .doc = "A command that root runs on the drained host, before the installation."},
    {"after", CX_TYPE_COMMAND,
     .doc = "A command that root runs after the installation and the reboot, before the checks."},
    {0},
};

#define TASKS CX_TYPE_WORDS, .words = tasks, .noun = "task", .derived = "as installed"

static const cx_rule maintenance_keys[] = {
    {"daily", TASKS, .doc = "The tasks of each day."},
    {"weekly", TASKS, .doc = "The tasks of each week."},
    {"monthly", TASKS, .doc = "The tasks of each month."},
    {"quarterly", TASKS, .doc = "The tasks of each quarter."},
    {"schedule", CX_TYPE_GROUP, .keys = schedule_keys, .doc = "When the timers run the tasks."},
    {"logs", CX_TYPE_GROUP, .keys = log_keys, .doc = "Settings of `rotate_logs`."},
    {"leftovers", CX_TYPE_GROUP, .keys = leftover_keys, .doc = "Settings of `cleanup_temp_files`."},
    {"certificates", CX_TYPE_GROUP, .keys = certificate_keys,
     .doc = "Settings of `certificate_rotation_check`."},
    {"goals", CX_TYPE_GROUP, .keys = goal_keys,
     .doc = "What `disaster_recovery_drill` is measured by."},
    {"patching", CX_TYPE_OPTIONAL_GROUP, .keys = patching_keys,
     .doc = "A window in which the hosts install updates, one at a time: "
            "[patching.md](/usr/share/doc/cx/doc/patching.md). Without this key, they don't."},
    {"report_retention", CX_TYPE_DURATION, "400d", CX_DAYS(1), CX_DAYS(3660),
     .doc = "How long the tasks' reports are kept."},
    {0},
};

/* Gives each list that the file leaves out its installed tasks. */
static void read_maintenance(cx_field *policy)
{
    CX_AUTO(cx_json_free) json_t *installed = NULL;

    cx_field_read(policy);
    for (size_t i = 0; periods[i] != NULL; i++) {
        if (cx_conf_at(policy->node, periods[i]) != NULL)
            continue;
        if (installed == NULL)
            installed = cx_rule_read_installed(policy->rules, "maintenance", &policy->key, NULL);
        json_object_set(policy->value, periods[i], json_object_get(installed, periods[i]));
    }
}

const cx_rule cx_policy_maintenance = {"maintenance", CX_TYPE_GROUP, .keys = maintenance_keys,
                                       .read = read_maintenance};
