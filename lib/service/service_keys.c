/* Reads the keys of a description into its document. Nothing here depends on the host: service.c does that part. */
#include "service/service_keys.h"

#include <ctype.h>
#include <fnmatch.h>
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "config/sender.h"
#include "schedule/cron.h"
#include "service/service.h"

enum { STREAMS_MAX = 100, RETRIES_MAX = 10, VARIABLES_MAX = 100 };

/* ---- names */

/* Debian Policy 5.6.1; an architecture may follow after a colon. */
static void check_package(const cx_field *field, const char *name)
{
    if (name[0] == '-' || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789+-.:")] != '\0')
        cx_field_blame(field, NULL, "\"%s\" can't be the name of a package", name);
}

/* A user may also be one of a directory service: ada@example.com, SHOP\ada. */
static void check_user(const cx_field *field, const char *name)
{
    bool begins_well = isalpha((unsigned char)name[0]) || name[0] == '_';

    if (name[0] != '\0' &&
        (!begins_well || strlen(name) >= 256 || strpbrk(name, " \t:/,\"'") != NULL))
        cx_field_blame(field, NULL, "\"%s\" can't be the name of a user", name);
}

/* systemd.unit(5): letters, digits and :-_.\@, and a kind at the end. */
static bool is_unit(const char *text)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789:-_.\\@";

    return text[0] != '-' && text[0] != '.' && text[0] != '\0' && strlen(text) < 256 &&
           text[strspn(text, allowed)] == '\0';
}

/* As systemctl does: `nginx` is nginx.service. */
static void read_units(cx_field *units)
{
    static const char *const kinds[] = {".service", ".socket", ".target",    ".timer",
                                        ".mount",   ".path",   ".automount", ".swap",
                                        ".slice",   ".scope",  ".device"};
    size_t i;
    json_t *unit;

    cx_field_read(units);
    json_array_foreach (units->value, i, unit) {
        const char *text = json_string_value(unit), *kind = strrchr(text, '.');
        bool is_complete = false;

        for (size_t j = 0; j < CX_COUNT(kinds) && kind != NULL; j++)
            is_complete |= strcmp(kind, kinds[j]) == 0;
        if (!is_complete)
            json_array_set_new(units->value, i, json_sprintf("%s.service", text));
    }
}

static bool is_absolute(const char *text)
{
    return text[0] == '/';
}

static bool is_id(const char *name)
{
    cx_err ignored;

    return cx_check_id("name", name, &ignored);
}

static bool is_service_name(const char *name)
{
    return is_id(name) && strchr(name, '.') == NULL;
}

/* `unit`, `backup_age` and `in_service` are checks that a service has by itself. */
static bool is_check_name(const char *name)
{
    return is_service_name(name) && strcmp(name, "unit") != 0 && strcmp(name, "in_service") != 0 &&
           strcmp(name, "backup_age") != 0;
}

static const char check_names[] = "letters, digits, _ and -, first a letter or digit; `unit`, "
                                  "`backup_age` and `in_service` are taken";

/* ---- checks and jobs */

/* SERVICE.CHECK is an id as well: in alerts, and in the path of a beat. The dot ends the service's name. */
static void check_length(const cx_field *entry, const char *noun)
{
    const char *service = entry->state;
    CX_AUTO(cx_free) char *hint = cx_format("shorten the name of the file or of the %s", noun);
    CX_AUTO(cx_free) char *full = cx_format("%s.%s", service, entry->key.name);

    if (!is_id(full))
        cx_field_blame(entry, hint, "the %s's whole name, %s, is too long", noun, full);
}

static void read_check(cx_field *check)
{
    cx_service_read_check(check);
    check_length(check, "check");
}

/* Joins a list of schedules into the one text that cron.h reads. */
static void read_schedules(cx_field *schedule)
{
    CX_AUTO(cx_buffer_free) cx_buffer joined = {0};
    const cx_conf_node *list = schedule->node;

    if (list == NULL || list->kind != CX_CONF_LIST) {
        cx_field_read(schedule);
        return;
    }
    for (size_t i = 0; i < list->count; i++) {
        const char *text = cx_rule_text_of(schedule->rules, &list->items[i], schedule->where);

        if (text == NULL)
            return;
        cx_buffer_addf(&joined, "%s%s", i > 0 ? "; " : "", text);
    }
    cx_field_set(schedule, cx_json_text(joined.size > 0 ? (const char *)joined.data : ""));
}

static bool is_variable_name(const char *name)
{
    static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_";

    return name[0] != '\0' && !isdigit((unsigned char)name[0]) &&
           name[strspn(name, allowed)] == '\0';
}

static void read_variables(cx_field *env)
{
    const cx_conf_node *map = env->node;

    if (map == NULL)
        return;
    if (map->kind != CX_CONF_MAP || map->count > VARIABLES_MAX) {
        cx_field_blame(env, "write {NAME: value}", "must be up to %d names with their values",
                       VARIABLES_MAX);
        return;
    }
    cx_field_set(env, json_object());
    for (size_t i = 0; i < map->count; i++) {
        const char *name = map->keys[i].name;
        const cx_conf_node *value = &map->items[i];
        CX_AUTO(cx_free) char *where = cx_format("%s.%s", env->where, name);

        if (!is_variable_name(name))
            cx_rule_blame(env->rules, value, where, "letters, digits and _, first no digit",
                          "this can't be the name of a variable");
        else if (value->kind == CX_CONF_MAP || value->kind == CX_CONF_LIST)
            cx_rule_blame(env->rules, value, where, "quote it", "must be a text");
        else
            json_object_set_new(env->value, name,
                                cx_rule_command_word(env->rules, value, where, value->text, false));
    }
}

static const cx_rule job_keys[] = {
    {"schedule", CX_TYPE_TEXT, CX_REQUIRED, .read = read_schedules,
     .kind = "five fields of crontab(5), or `@daily` and its like; or a list of up to 10",
     .doc = "The planned times."},
    {"timezone", CX_TYPE_TEXT, .kind = "AREA/CITY or `UTC`", .derived = "the host's",
     .doc = "The time zone of the schedule."},
    {"run", CX_TYPE_COMMAND, CX_REQUIRED,
     .doc = "What is run; any exit status but 0 is a failure."},
    {"timeout", CX_TYPE_DURATION, "1h", CX_SECONDS(1), CX_DAYS(7),
     .doc = "An attempt that takes longer is stopped, and has failed."},
    {"retries", CX_TYPE_COUNT, "0", 0, RETRIES_MAX,
     .doc = "How often a run that failed, timed out or was lost is tried again."},
    {"overlap", CX_TYPE_WORD, "wait", .words = CX_WORDS("wait", "skip"),
     .doc = "What a planned time does while the last run goes on: wait until it is missed, or be "
            "skipped without an alert."},
    {"severity", CX_TYPE_WORD, "critical", .words = CX_WORDS("critical", "warning"),
     .doc = "What a failed or missed run is. A warning pages nobody, and is sent if it lasts for 5 "
            "minutes."},
    {"enabled", CX_TYPE_FLAG, "true", .doc = "With `false`, the job starts only by hand."},
    {"user", CX_TYPE_TEXT, .check = check_user, .derived = "the service file's",
     .doc = "The user who runs the job."},
    {"directory", CX_TYPE_PATH, .derived = "`/`", .doc = "The job's working directory."},
    {"env", .read = read_variables, .kind = "`{NAME: value}`", .derived = "none",
     .doc = "More environment variables. A value `secrets/NAME` or `files/NAME` becomes the path "
            "of that file."},
    {0},
};

static void check_schedule(const cx_field *job)
{
    cx_field schedule = cx_field_at(job, "schedule"), zone = cx_field_at(job, "timezone");
    const char *zone_name = json_string_value(zone.value);
    cx_cron cron;
    cx_err err = {0};

    if (!cx_zone_load(zone_name, &cron.zone, &err))
        cx_field_blame(&zone, err.hint, "%s", err.message);
    else if (schedule.value != NULL &&
             !cx_cron_parse(json_string_value(schedule.value), zone_name, &cron, &err))
        cx_field_blame(&schedule, err.hint, "%s", err.message);
}

/* Each job is a check too, SERVICE.JOB. */
static void read_job(cx_field *job)
{
    const json_t *checks = json_object_get(job->parent->parent->value, "checks");

    cx_field_read_keys(job, NULL);
    check_schedule(job);
    check_length(job, "job");
    if (json_object_get(checks, job->key.name) != NULL)
        cx_field_blame(job, "a job is a check by itself: remove that check, or rename one of them",
                       "a check has the name %s too", job->key.name);
    else if (strcmp(job->key.name, "certificate") == 0)
        cx_field_blame(job, "rename the job", "the check of a service's certificate has this name");
}

/* ---- backups */

/* An empty list says something else than a key that is left out. */
static void read_stream_units(cx_field *units)
{
    if (units->node != NULL && units->node->kind == CX_CONF_LIST && units->node->count == 0)
        cx_field_set(units, json_array());
    else if (units->node != NULL)
        read_units(units);
}

static bool is_needed_by_stream(const json_t *backup, const char *unit)
{
    const char *name;
    json_t *stream;

    json_object_foreach (json_object_get(backup, "streams"), name, stream)
        if (cx_json_list_has(json_object_get(stream, "unit"), unit))
            return true;
    return false;
}

static void choose_units_to_stop(cx_field *stop)
{
    size_t i;
    json_t *unit;

    cx_field_set(stop, json_array());
    json_array_foreach (json_object_get(stop->parent->parent->value, "unit"), i, unit)
        if (!is_needed_by_stream(stop->parent->value, json_string_value(unit)))
            json_array_append(stop->value, unit);
    if (json_array_size(stop->value) == 0)
        cx_field_blame(stop, "name the application's units in `unit`, or here",
                       "there is no unit to stop, other than those that a stream needs");
}

/* The document has the list of units, or no `stop`. */
static void read_stop(cx_field *stop)
{
    CX_AUTO(cx_json_free) json_t *given = stop->node != NULL ? cx_conf_to_json(stop->node) : NULL;
    size_t i;
    json_t *unit;

    if (json_is_true(given))
        choose_units_to_stop(stop);
    else if (json_is_array(given))
        read_units(stop);
    else if (given != NULL && !json_is_false(given))
        cx_field_blame(stop, "write true, or [UNIT]", "must be true, false or a list of units");
    json_array_foreach (stop->value, i, unit)
        if (is_needed_by_stream(stop->parent->value, json_string_value(unit)))
            cx_field_blame(stop, "dumps are made while the service is stopped", "a stream needs %s",
                           json_string_value(unit));
}

static void read_stop_timeout(cx_field *timeout)
{
    if (timeout->node != NULL || json_object_get(timeout->parent->value, "stop") != NULL)
        cx_field_read(timeout);
}

static void read_if_given(cx_field *field)
{
    if (field->node != NULL)
        cx_field_read(field);
}

static void read_drill(cx_field *drill)
{
    CX_AUTO(cx_json_free) json_t *given = drill->node != NULL ? cx_conf_to_json(drill->node) : NULL;

    if (json_is_false(given))
        cx_field_set(drill, json_false());
    else
        cx_field_read(drill);
}

/* With the root directory among its paths, whatever asks for a service's files needs to know no more. */
static void read_rest(cx_field *rest)
{
    static const char *const others[] = {"paths", "streams", "stop", "one_file_system", "verify"};

    read_if_given(rest);
    if (!json_is_true(rest->value))
        return;
    if (strcmp(rest->state, CX_SERVICE_REST) != 0)
        cx_field_blame(rest, "rename the file", "only " CX_SERVICE_REST ".yaml may have this key");
    for (size_t i = 0; i < CX_COUNT(others); i++)
        if (cx_field_has(rest->parent, others[i]))
            cx_field_blame(rest, "give that its own service file", "does not go with `%s`",
                           others[i]);
    json_object_set_new(rest->parent->value, "paths", json_pack("[s]", "/"));
}

static const cx_rule stream_keys[] = {
    {"save", CX_TYPE_COMMAND, CX_REQUIRED, .doc = "Prints the data."},
    {"load", CX_TYPE_COMMAND, .doc = "Reads the data from stdin at a restore."},
    {"drill", CX_TYPE_COMMAND, .read = read_drill, .kind = "command, or `false`",
     .derived = "the one for `load-postgresql`, `load-mariadb` or `load-mysql`, else none",
     .doc = "Reads the data from stdin in a drill, and loads it into a scratch server in its "
            "working directory; if it fails, the drill fails."},
    {"drill_sandbox", CX_TYPE_FLAG, .derived = "`true`",
     .doc = "With `false`, `drill` reaches the host's files, sockets and network, and must isolate "
            "its server itself."},
    {"user", CX_TYPE_TEXT, .check = check_user, .derived = "the service file's",
     .doc = "The user who runs the stream's commands."},
    {"unit", CX_TYPE_TEXTS, .is_valid = is_unit, .noun = "systemd unit", .read = read_stream_units,
     .derived = "none",
     .doc = "The units of the database: they keep running under `stop`, and a restore starts them "
            "alone before `load`. With `[]`, `load` starts what it needs."},
    {0},
};

static const cx_rule backup_keys[] = {
    {"paths", CX_TYPE_TEXTS, .is_valid = is_absolute, .noun = "absolute path",
     .kind = "absolute path or list", .doc = "The directories and files that are saved."},
    {"rest_of_host", CX_TYPE_FLAG, .read = read_rest, .derived = "`false`",
     .doc =
         "Only in `rest-of-host.yaml`: saves every file of the host that no package and no other "
         "backup brings back. See [whole-host.md](/usr/share/doc/cx/doc/whole-host.md)."},
    {"exclude", CX_TYPE_TEXTS, .doc = "Patterns of files that are left out."},
    {"exclude_file", CX_TYPE_PATH, .kind = "absolute path or files/NAME",
     .doc = "A file with such patterns, one a line."},
    {"keep", CX_TYPE_TEXTS, .read = read_if_given,
     .doc = "Patterns of files that a restore leaves in place if the backup lacks them."},
    {"exclude_caches", CX_TYPE_FLAG, "false",
     .doc = "Leaves out what is in directories that have a `CACHEDIR.TAG`."},
    {"one_file_system", CX_TYPE_FLAG, "false", .doc = "Leaves out what is mounted below a path."},
    {"before", CX_TYPE_COMMAND,
     .doc = "Runs before anything is stopped or read; if it fails, the data is still saved and "
            "the backup counts as failed."},
    {"after", CX_TYPE_COMMAND,
     .doc = "Runs when the data is read and the units run again, also if the backup fails, is "
            "killed or loses its host to a reboot. It may run twice."},
    {"after_restore", CX_TYPE_COMMAND, .doc = "Runs as the last step of a restore."},
    {"needs", CX_TYPE_COMMAND,
     .doc = "Prints what the service needs of a new host, one JSON object a line. The backup keeps "
            "that for `caxton recover`."},
    {"frequency", CX_TYPE_WORD, .words = CX_WORDS("hourly", "daily", "weekly", "monthly"),
     .derived = "that of the backup policy", .doc = "How often the timer saves this service."},
    {"verify", CX_TYPE_COMMAND,
     .doc = "Checks a restored copy in a drill, in the directory `$CX_RESTORED`; if it fails, the "
            "drill fails."},
    {"streams", CX_TYPE_NAMED, .max = STREAMS_MAX, .keys = stream_keys, .is_valid = is_id,
     .hint = "letters, digits, . _ and -, first a letter or digit", .label = "FILE",
     .doc = "Output of commands that is saved, by file name; only on the primary."},
    {"stop", CX_TYPE_TEXTS, .is_valid = is_unit, .noun = "systemd unit", .read = read_stop,
     .kind = "`true`, `false` or a list of units", .derived = "`false`",
     .doc = "The units that are stopped while the data is read, on one host at a time. `true`: "
            "those of `unit`, except those of a stream."},
    {"stop_timeout", CX_TYPE_DURATION, "30m", CX_SECONDS(1), CX_DAYS(1), .read = read_stop_timeout,
     .doc = "After so long the units are started again, and the backup has failed."},
    {0},
};

/* ---- the certificate */

static void read_sends_to(cx_field *agents)
{
    cx_field_read(agents);
    if (json_array_size(agents->value) == 0)
        json_object_del(agents->parent->value, agents->key.name);
}

/* A sender need not say where its files are. */
static void read_own_path(cx_field *path)
{
    const char *service = path->state;
    const char *file = strcmp(path->key.name, "key") == 0 ? "service.key" : "service.crt";
    CX_AUTO(cx_free) char *usual = cx_sender_path(service, file);

    cx_field_read(path);
    if (json_object_get(path->parent->value, "sends_to") == NULL)
        cx_field_require(path);
    else if (path->value == NULL)
        cx_field_set(path, cx_json_text(usual));
}

static void check_mode(const cx_field *field, const char *mode)
{
    if (mode[0] != '\0' && fnmatch("[46][04]0", mode + (mode[0] == '0'), 0) != 0)
        cx_field_blame(field, NULL, "must be 0600, 0640, 0400 or 0440");
}

/* The file is replaced as a whole, so it can't be the key's as well. */
static void check_separate(const cx_field *field, const char *path)
{
    const char *other;
    json_t *value;

    json_object_foreach (field->parent->value, other, value)
        if (value != field->value && json_is_string(value) &&
            strcmp(json_string_value(value), path) == 0)
            cx_rule_blame(field->rules, field->node, "certificate", NULL,
                          "%s and %s must be different files", field->key.name, other);
}

static const cx_rule certificate_keys[] = {
    {"names", CX_TYPE_TEXTS, .doc = "Its host names and addresses, without wildcards."},
    {"sends_to", CX_TYPE_TEXTS, .is_valid = is_id, .noun = "agent's id", .read = read_sends_to,
     .derived = "none",
     .doc = "The agents that the service may send messages to: see "
            "[sending.md](/usr/share/doc/cx/doc/agents/sending.md)."},
    {"certificate", CX_TYPE_PATH, .read = read_own_path, .derived = "required",
     .doc = "Where the certificate is written. With `sends_to` it may be left out: it is then "
            "`/etc/caxton-senders/SERVICE/service.crt`."},
    {"key", CX_TYPE_PATH, .read = read_own_path, .derived = "required",
     .doc = "Where its private key is written. With `sends_to` it may be left out: it is then "
            "`service.key` in that directory."},
    {"owner", CX_TYPE_TEXT, "root", .doc = "The user who owns the files."},
    {"group", CX_TYPE_TEXT, .derived = "the owner's", .doc = "The group of the files."},
    {"mode", CX_TYPE_TEXT, .check = check_mode, .kind = "one of `0600`, `0640`, `0400`, `0440`",
     .derived = "`0600`; with `group`, `0640`", .doc = "The permissions of the key."},
    {"ca", CX_TYPE_PATH, .check = check_separate,
     .doc = "Where the CA's certificates are written, for a service that checks its clients."},
    {"crl", CX_TYPE_PATH, .check = check_separate,
     .doc = "Where the CA's revocation list is written."},
    {"reload", CX_TYPE_COMMAND, .derived = "`systemctl reload` of the running units",
     .doc = "Root runs it after the files have changed."},
    {0},
};

/* ---- the file */

static void check_tag(const cx_field *field, const char *tag)
{
    cx_err err;

    if (!cx_config_check_tag(tag, &err))
        cx_field_blame(field, err.hint, "%s", err.message);
}

static void read_hosts(cx_field *hosts)
{
    static const cx_rule tag_keys[] = {{"tag", CX_TYPE_TEXT, CX_REQUIRED, .check = check_tag}, {0}};
    static const cx_rule by_tag = {"hosts", CX_TYPE_GROUP, .keys = tag_keys};
    static const cx_rule by_id = {"hosts", CX_TYPE_TEXTS, .is_valid = is_id,
                                  .noun = "node id; a tag is written {tag: role=web}"};

    if (hosts->node != NULL && hosts->node->kind == CX_CONF_LIST && hosts->node->count == 0)
        cx_field_set(hosts, json_array());
    else if (hosts->node != NULL)
        cx_field_read_key(hosts->parent, hosts->node->kind == CX_CONF_MAP ? &by_tag : &by_id);
}

const cx_rule cx_service_keys[] = {
    {"unit", CX_TYPE_TEXTS, .is_valid = is_unit, .noun = "systemd unit", .read = read_units,
     .doc = "The systemd units that must run; `nginx` means `nginx.service`."},
    {"user", CX_TYPE_TEXT, "nobody", .check = check_user,
     .doc = "The user who runs the checks, the jobs and the commands that don't need root."},
    {"package", CX_TYPE_TEXT, .check = check_package,
     .doc = "The Debian package that a rolling upgrade installs by apt."},
    {"ready_within", CX_TYPE_DURATION, "1m", 0, CX_DAYS(1),
     .doc = "For so long after a start a failing check does not count, and a rolling restart waits "
            "for the checks."},
    {"prepare", CX_TYPE_COMMAND,
     .doc = "Fetches or builds `$CX_TO_VERSION` on each host while it still serves; root runs it."},
    {"migrate", CX_TYPE_COMMAND,
     .doc = "Runs once in an upgrade, before the first host changes; root runs it."},
    {"upgrade", CX_TYPE_COMMAND, .doc = "Installs `$CX_TO_VERSION` instead of apt; root runs it."},
    {"version", CX_TYPE_COMMAND,
     .doc = "Prints the installed version. It also runs every minute, as a check does."},
    {"primary", CX_TYPE_COMMAND,
     .doc = "Exits with 0 when this host has the primary, and with 1 when another host has it."},
    {"drain", CX_TYPE_COMMAND,
     .doc = "Takes this host out of service and returns when no traffic comes any more; root runs "
            "it."},
    {"resume", CX_TYPE_COMMAND, .doc = "Lets the traffic come again; root runs it."},
    {"checks", CX_TYPE_NAMED, .max = CX_SERVICE_CHECKS_MAX, .keys = cx_service_check_keys,
     .is_valid = is_check_name, .hint = check_names, .read_entry = read_check,
     .doc =
         "The checks, by name. Each has exactly one of `exec`, `tcp`, `http`, `dns` and `beat`."},
    {"jobs", CX_TYPE_NAMED, .max = CX_SERVICE_JOBS_MAX, .keys = job_keys, .is_valid = is_check_name,
     .hint = check_names, .read_entry = read_job,
     .doc = "Regular jobs, by name. Each runs once for each planned time, on one of the service's "
            "hosts, and is a check too."},
    {"backup", CX_TYPE_GROUP, .keys = backup_keys, .doc = "What a backup of the service contains."},
    {"certificate", CX_TYPE_OPTIONAL_GROUP, .keys = certificate_keys,
     .doc = "A certificate of the cluster's CA that cx issues and renews for the service."},
    {"logs", CX_TYPE_TEXTS, .is_valid = is_absolute, .noun = "absolute path",
     .kind = "absolute path or list",
     .doc = "Log files beside the journal, for support bundles; patterns such as `*.log` work."},
    {"hosts", .read = read_hosts, .kind = "node ids, or `{tag: KEY=VALUE}`",
     .derived = "every host",
     .doc = "The hosts that have this service; `[]` is none. A host gets its tags from `tags` in "
            "config.yaml."},
    {"steps_by", CX_TYPE_WORD, "owner", .words = CX_WORDS("owner", "admin"),
     .doc = "Who may order the steps of a rolling change of this service without ssh."},
    {0},
};

char *cx_service_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *base = slash != NULL ? slash + 1 : path;
    size_t size = strlen(base);

    return cx_strndup(base, size > 5 && strcmp(base + size - 5, ".yaml") == 0 ? size - 5 : size);
}

void cx_service_put_hosts(const cx_rules *rules, json_t *service)
{
    const cx_field root = {.rules = rules, .node = cx_conf_root(rules->conf), .value = service};
    cx_field hosts = cx_field_at(&root, "hosts");

    read_hosts(&hosts);
}

json_t *cx_service_read(const cx_rules *given)
{
    static const cx_rule description = {"", CX_TYPE_GROUP, .keys = cx_service_keys};
    CX_AUTO(cx_json_free) json_t *references = json_object();
    const cx_conf *conf = given->conf;
    cx_rules rules = *given;
    CX_AUTO(cx_free) char *name = cx_service_name(cx_conf_name(conf));
    json_t *service = json_pack("{s:o, s:o}", "service", cx_json_text(name), "source",
                                cx_json_text(cx_conf_name(conf)));

    rules.references = references;
    if (!is_service_name(name))
        cx_conf_errors_add(rules.errors, cx_conf_name(conf), 0, 0, "",
                           "letters, digits, _ and -, first a letter or digit",
                           "the file's name can't be a service's name");
    json_object_update_new(service, cx_rule_read(&rules, &description, cx_conf_root(conf), name));
    if (json_object_size(references) > 0)
        json_object_set(service, "references", references);
    return service;
}
