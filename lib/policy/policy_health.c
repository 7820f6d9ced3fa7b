/* health_checks: three groups of checks, each with its interval. The state of the fields is the installed
 * policy, or NULL while that is read. */
#include <string.h>

#include "policy/policy_private.h"

enum { CHECKS_MAX = 100 };

/* ---- one check; its JSON is the parsed condition */

static bool parse_condition(const cx_field *check, const cx_field *field, const char *text,
                            cx_condition *condition)
{
    const char *group = check->parent->parent->key.name;

    return text != NULL &&
           cx_rule_condition_of(field->rules, field->node, field->where, text, group, condition);
}

static void put_condition(const cx_field *check, const cx_field *field)
{
    cx_condition condition = {0};

    if (parse_condition(check, field, cx_field_text(field), &condition))
        json_object_update_new(check->value, cx_condition_to_json(&condition));
    json_object_set_new(check->value, "critical", json_null());
}

static void read_condition(cx_field *field)
{
    put_condition(field->parent, field);
}

/* `critical: < 95%`, about the same subject as the check. */
static void read_critical(cx_field *field)
{
    const char *name = cx_json_text_or_empty(field->parent->value, "name");
    const char *text = name[0] != '\0' ? cx_field_text(field) : NULL;
    CX_AUTO(cx_free) char *completed = NULL;
    cx_condition critical = {0};

    if (text != NULL && (text[0] == '<' || text[0] == '>'))
        completed = cx_format("%s %s", name, text);
    if (!parse_condition(field->parent, field, completed ?: text, &critical))
        return;
    if (strcmp(critical.name, name) != 0 || critical.compare == CX_BARE)
        cx_field_blame(field, NULL, "must be a threshold of %s, as in < 95%%", name);
    cx_field_set(field, cx_condition_to_json(&critical));
}

static const cx_rule check_keys[] = {
    {"check", CX_TYPE_TEXT, CX_REQUIRED, .read = read_condition, .kind = "condition",
     .doc = "What is healthy, as in `cpu_usage < 80%`: see "
            "[checks.md](/usr/share/doc/cx/doc/reference/checks.md)."},
    {"critical", CX_TYPE_TEXT, .read = read_critical, .kind = "threshold",
     .doc = "A second threshold, as in `< 95%`: between the two the check only warns."},
    {"interval", CX_TYPE_DURATION, NULL, CX_SECONDS(1), CX_DAYS(1), .derived = "that of the group",
     .doc = "The time between two runs of this check."},
    {"timeout", CX_TYPE_DURATION, NULL, 100, CX_DAYS(1), .derived = "that of the group",
     .doc = "How long a node may take to answer this check."},
    {0},
};

static void read_check(cx_field *check)
{
    if (check->node->kind == CX_CONF_MAP)
        cx_field_read_keys(check, NULL);
    else
        put_condition(check, check);
}

/* ---- a group */

/* `checks` stays as the file has it, and `conditions` gets the parsed form. */
static void read_checks(cx_field *list)
{
    cx_field_read(list);
    json_object_set(list->parent->value, "conditions", list->value);
    cx_field_set(list, list->node != NULL ? cx_conf_to_json(list->node) : json_array());
}

static void check_mount(const cx_field *field, const char *pattern)
{
    if (pattern[0] != '/')
        cx_field_blame(field, NULL, "must be a mount point, as in /srv/scratch or /media/*");
}

static void check_unit(const cx_field *field, const char *pattern)
{
    if (strpbrk(pattern, ".*") == NULL)
        cx_field_blame(field, NULL, "must be a unit's whole name, as in fwupd.service or fwupd*");
}

static void read_pattern(cx_field *entry)
{
    const char *pattern = cx_field_text(entry);
    size_t size = strlen(entry->node->text);

    if (pattern == NULL)
        return;
    entry->key.check(entry, pattern);
    while (size > 1 && pattern[size - 1] == '/')
        size--;
    cx_field_set(entry, cx_json_text_n(pattern, size));
}

/* A list of patterns of fnmatch(3); left out of the JSON when it is left out of the file. */
static void read_patterns(cx_field *list)
{
    size_t total = 0;

    list->key.read_entry = read_pattern;
    if (list->node != NULL)
        cx_field_read(list);
    for (size_t i = 0; i < json_array_size(list->value); i++)
        total += json_string_length(json_array_get(list->value, i)) + 1;
    if (total > CX_POLICY_PATTERNS_BYTES_MAX)
        cx_rule_blame(list->rules, list->node, list->parent->where, "a * stands for many names",
                      "%s has more than %d bytes", list->key.name, CX_POLICY_PATTERNS_BYTES_MAX);
}

static bool has_check(const json_t *group, const json_t *name)
{
    const json_t *item;
    size_t i;

    json_array_foreach (json_object_get(group, "conditions"), i, item)
        if (json_equal(json_object_get(item, "name"), name))
            return true;
    json_array_foreach (json_object_get(group, "disabled"), i, item)
        if (json_equal(item, name))
            return true;
    return false;
}

/* Also appends the installed checks that are neither listed nor disabled. */
static void read_disabled(cx_field *disabled)
{
    const cx_field *group = disabled->parent;
    const json_t *installed = json_object_get(group->state, group->key.name);
    const json_t *conditions = json_object_get(installed, "conditions");
    const char *names[CHECKS_MAX + CX_CHECKS + 1] = {0};
    json_t *condition;
    size_t i;

    json_array_foreach (conditions, i, condition)
        names[i] = cx_json_text_or_empty(condition, "name");
    /* The checks of the host are on without being listed. */
    for (cx_check_kind kind = 0; kind < CX_CHECKS; kind++)
        if (cx_check_is(kind, CX_IS_HOST) && strcmp(cx_check_group(kind), group->key.name) == 0)
            names[i++] = cx_check_name(kind);
    disabled->key.words = names;
    if (group->state != NULL)
        cx_field_read(disabled);
    disabled->key.words = NULL;
    json_array_foreach (conditions, i, condition) {
        if (!group->rules->is_of_host ||
            has_check(group->value, json_object_get(condition, "name")))
            continue;
        json_array_append(json_object_get(group->value, "conditions"), condition);
        json_array_append(json_object_get(group->value, "checks"),
                          json_array_get(json_object_get(installed, "checks"), i));
    }
}

static const cx_rule group_keys[] = {
    {"interval", CX_TYPE_DURATION, "30s", CX_SECONDS(1), CX_DAYS(1),
     .except = {{"node_health", "10s"}, {"agent_health", "60s"}},
     .doc = "The time between two runs of the group's checks."},
    {"timeout", CX_TYPE_DURATION, "5s", 100, CX_DAYS(1),
     .doc = "How long a node may take to answer."},
    {"checks", CX_TYPE_LIST, .max = CHECKS_MAX, .keys = check_keys, .noun = "check",
     .read = read_checks, .read_entry = read_check,
     .doc = "The checks: each is a condition, or a group with the keys below. It replaces the "
            "installed check of its name."},
    {"ignore_mounts", CX_TYPE_LIST, .only = CX_WORDS("node_health"), .read = read_patterns,
     .check = check_mount, .kind = "list of patterns",
     .doc = "Mount points that are not watched, as in `/media/*`: see "
            "[hosts.md](/usr/share/doc/cx/doc/hosts.md)."},
    {"ignore_units", CX_TYPE_LIST, .only = CX_WORDS("node_health"), .read = read_patterns,
     .check = check_unit, .kind = "list of patterns",
     .doc = "Units that may fail or stop, as in `fwupd*`. A container is `NAME.container`."},
    {"disabled", CX_TYPE_WORDS, .noun = "check", .read = read_disabled,
     .kind = "list of [checks](/usr/share/doc/cx/doc/reference/checks.md)",
     .doc = "Installed checks, or checks of the host, that are switched off."},
    {0},
};

static const cx_rule health_keys[] = {
    {"cluster_health", CX_TYPE_GROUP, .keys = group_keys,
     .doc = "Checks of the cluster as a whole."},
    {"node_health", CX_TYPE_GROUP, .keys = group_keys, .doc = "Checks of each node and its host."},
    {"agent_health", CX_TYPE_GROUP, .keys = group_keys, .label = "GROUP",
     .doc = "Checks of each node's agents."},
    {0},
};

void cx_policy_mark_installed(json_t *groups)
{
    const char *name;
    json_t *group, *condition;
    size_t at;

    json_object_foreach (groups, name, group)
        json_array_foreach (json_object_get(group, "conditions"), at, condition)
            json_object_set_new(condition, "installed", json_true());
}

static void read_health(cx_field *policy)
{
    CX_AUTO(cx_json_free)
    json_t *installed = cx_rule_read_installed(policy->rules, "health", &policy->key, NULL);

    cx_policy_mark_installed(installed);
    policy->state = installed;
    cx_field_read(policy);
}

const cx_rule cx_policy_health = {"health_checks", CX_TYPE_GROUP, .keys = health_keys,
                                  .read = read_health};
