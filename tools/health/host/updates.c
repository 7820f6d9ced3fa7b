#include "updates.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backlog.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "cli/terminal.h"
#include "policy/policy.h"
#include "service/service.h"
#include "texts.h"

enum {
    REPORT_FORMAT = 1,
    APT_MS = 120 * 1000,
    TEXT_MAX = 32 * 1024 * 1024,
    LISTS_FRESH_SECONDS = 8 * 86400, /* a weekly window refreshes them in time */
    SOURCE_LAG_SECONDS = 2 * 86400,  /* more than one night's failure */
};

struct updates_options {
    bool save;
};

static const cx_option options[] = {
    {"save", CX_FLAG(struct updates_options, save), NULL, NULL,
     "keep the report for the check `updates`"},
    {0},
};

/* ---- files and programs */

/* Reads a file; "" if that fails. Caller owns. */
static char *read_text(const char *directory, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_format("%s%s", directory, name);
    cx_buffer text = {0};

    cx_buffer_add_text(&text, "");
    cx_read_plain_file(path, TEXT_MAX, &text);
    return cx_buffer_take_text(&text);
}

static char *read_note(const cx_config *config, const char *name)
{
    CX_AUTO(cx_free) char *directory = updates_path(config, UPDATES_NOTES "/");
    char *text = read_text(directory, name);

    text[strcspn(text, "\n")] = '\0';
    return text;
}

/* Runs a program of apt or dpkg, and replaces *output. input_fd may be 0. */
static bool ask(const char *const *argv, int input_fd, char **output, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const cx_proc_spec spec = {.argv = argv,
                               .env = (const char *const[]){"LC_ALL=C", NULL},
                               .input_fd = input_fd,
                               .timeout_ms = APT_MS,
                               .output_max = TEXT_MAX};

    if (!cx_proc_run(&spec, &result, err))
        return false;
    cx_buffer_add_text(&result.output, "");
    cx_buffer_add_text(&result.errors, "");
    cx_free(output);
    *output = cx_buffer_take_text(&result.output);

    const char *errors = (const char *)result.errors.data, *line = strstr(errors, "E: ") ?: errors;

    return result.status == 0 || cx_fail(err, CX_UNAVAILABLE, "%s: exit status %d: %.*s", argv[0],
                                         result.status, (int)strcspn(line, "\n"), line);
}

/* ---- apt and dpkg */

typedef struct apt_settings {
    char *dpkg_dir, *lists_dir, *preferences, *unattended, *periodic;
} apt_settings;

static void apt_settings_free(apt_settings *apt)
{
    cx_free(&apt->dpkg_dir);
    cx_free(&apt->lists_dir);
    cx_free(&apt->preferences);
    cx_free(&apt->unattended);
    cx_free(&apt->periodic);
}

static char *find_setting(const char *text, const char *start, const char *fallback)
{
    const char *line = strstr(text, start), *value = line != NULL ? line + strlen(start) : fallback;

    return cx_strndup(value, strcspn(value, "'"));
}

static bool read_apt_settings(apt_settings *apt, cx_err *err)
{
    static const char *const argv[] = {"apt-config", "shell",
                                       "STATUS",     "Dir::State::status/f",
                                       "LISTS",      "Dir::State::lists/d",
                                       "PINS",       "Dir::Etc::Preferences/f",
                                       "UNATTENDED", "APT::Periodic::Unattended-Upgrade",
                                       "PERIODIC",   "APT::Periodic::Enable",
                                       NULL};
    CX_AUTO(cx_free) char *text = NULL;

    if (!ask(argv, 0, &text, err))
        return false;
    *apt = (apt_settings){.dpkg_dir = find_setting(text, "STATUS='", "/var/lib/dpkg/status"),
                          .lists_dir = find_setting(text, "LISTS='", ""),
                          .preferences = find_setting(text, "PINS='", ""),
                          .unattended = find_setting(text, "UNATTENDED='", "0"),
                          .periodic = find_setting(text, "PERIODIC='", "1")};
    *(strrchr(apt->dpkg_dir, '/') ?: apt->dpkg_dir) = '\0';
    return true;
}

static bool is_dpkg_at_work(const apt_settings *apt)
{
    CX_AUTO(cx_free) char *path = cx_path_join(apt->dpkg_dir, "lock-frontend");
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct flock lock = {.l_type = F_WRLCK};

    return fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

static bool look_at_dpkg(const apt_settings *apt, backlog *log, cx_err *err)
{
    const char *const argv[] = {"dpkg-query", "--admindir",        apt->dpkg_dir, "-W",
                                "-f",         BACKLOG_DPKG_FORMAT, NULL};
    CX_AUTO(cx_free) char *journal = cx_path_join(apt->dpkg_dir, "updates/0000");
    CX_AUTO(cx_free) char *text = NULL;
    cx_list *unfinished = &log->names[BACKLOG_UNFINISHED];

    if (!ask(argv, 0, &text, err))
        return false;
    backlog_read_packages(log, text);
    if (unfinished->count == 0 && cx_exists(journal))
        cx_list_add(unfinished, "the last run of dpkg");
    if (unfinished->count > 0 && is_dpkg_at_work(apt)) {
        cx_list_free(unfinished);
        cx_list_add(&log->names[BACKLOG_PROBLEM], "dpkg is at work");
    }
    return true;
}

/* Lists the packages of the services that were deployed, or that need a migration with each version. */
static bool list_chosen(const cx_config *config, cx_list *packages, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *services = NULL;
    const json_t *service;
    size_t i;

    if (!cx_services_load(config, &services, err))
        return false;
    json_array_foreach (services, i, service) {
        CX_AUTO(cx_free)
        char *note = cx_format("chosen-%s", cx_json_text_or_empty(service, "service"));

        cx_list_take(packages, read_note(config, note));
        if (json_object_get(service, "migrate") != NULL)
            cx_list_add(packages, cx_json_text_or_empty(service, "package"));
    }
    return true;
}

static bool look_at_versions(const cx_config *config, const json_t *patching, backlog *log,
                             cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list argv = host_split("apt-cache policy", " ");
    CX_AUTO(cx_list_free) cx_list chosen = {0};
    CX_AUTO(cx_free) char *text = NULL;

    if (!list_chosen(config, &chosen, err) || !ask((const char *const *)argv.items, 0, &text, err))
        return false;
    backlog_read_sources(log, text, json_object_get(patching, "origins"));
    for (size_t i = 0; i < log->installed.count; i++)
        cx_list_add(&argv, log->installed.items[i]);
    if (!ask((const char *const *)argv.items, 0, &text, err))
        return false;
    backlog_read_versions(log, text, json_object_get(patching, "exclude"), &chosen);
    return true;
}

/* Has apt plan an upgrade with our pins, which it reads only from a regular file. `option` may be NULL. */
static bool plan_upgrade(const backlog *log, const char *option, char **text, cx_err *err)
{
    const char *const argv[] = {"apt-get",    "upgrade",
                                "--simulate", "--with-new-pkgs",
                                "-o",         "Dir::Etc::Preferences=/proc/self/fd/0",
                                option,       NULL};
    CX_AUTO(cx_fd_close) int fd = memfd_create("pins", MFD_CLOEXEC);

    return cx_write_all(fd, cx_buffer_bytes(&log->pins), "the pins", err) &&
           ask(argv, fd, text, err);
}

/* Asks apt which of the updates that it keeps back only wait for a phased one. After a failure, they stay kept back. */
static void find_phased(backlog *log)
{
    CX_AUTO(cx_free) char *text = NULL;
    cx_err ignored;

    if (log->names[BACKLOG_KEPT_BACK].count > 0 &&
        plan_upgrade(log, "-oAPT::Get::Always-Include-Phased-Updates=true", &text, &ignored))
        backlog_read_unphased(log, text);
}

/* Asks apt which of the wanted updates it can install. */
static void simulate_upgrade(backlog *log)
{
    CX_AUTO(cx_free) char *text = NULL;
    cx_err err;

    if (plan_upgrade(log, NULL, &text, &err))
        backlog_read_simulation(log, text);
    else if (strstr(err.message, "Unmet dependencies") == NULL) /* apt's words */
        cx_list_add(&log->names[BACKLOG_PROBLEM], err.message);
    else if (log->names[BACKLOG_UNFINISHED].count == 0 && log->names[BACKLOG_PROBLEM].count == 0)
        cx_list_add(&log->names[BACKLOG_UNFINISHED], "unmet dependencies");
}

/* Notes the sources that the last runs of `apt-get update` have not refreshed. apt sets the owner of each signed index that it has
 * verified, also of an unchanged one. So its ctime is the last success, however rarely the source publishes. */
static void look_at_sources(const apt_settings *apt, time_t last_run, backlog *log)
{
    CX_AUTO(cx_free) char *pattern = cx_path_join(apt->lists_dir, "*_{InRelease,Release.gpg}");
    CX_AUTO(globfree) glob_t lists = {0};
    struct stat about;

    glob(pattern, GLOB_BRACE, NULL, &lists);
    for (size_t i = 0; i < lists.gl_pathc; i++) {
        char *name = strrchr(lists.gl_pathv[i], '/') + 1;

        if (cx_ends_with(name, ".gpg")) /* The index is the file beside its signature. */
            *strrchr(name, '.') = '\0';
        if (lstat(lists.gl_pathv[i], &about) != 0 || !S_ISREG(about.st_mode) ||
            last_run - about.st_ctime <= SOURCE_LAG_SECONDS)
            continue;
        *strrchr(name, '_') = '\0';
        for (char *slash = name; (slash = strchr(slash, '_')) != NULL;) /* as apt spells a URL */
            *slash = '/';
        cx_list_add_once(&log->names[BACKLOG_SOURCE], name);
        if (log->refreshed_ms == 0 || about.st_ctime * INT64_C(1000) < log->refreshed_ms)
            log->refreshed_ms = about.st_ctime * INT64_C(1000);
    }
}

/* Notes lists that may be out of date. Each `apt-get update` changes the directory `partial`. */
static void look_at_lists(const cx_config *config, const apt_settings *apt, backlog *log)
{
    CX_AUTO(cx_free) char *error = read_note(config, "refresh-error");
    CX_AUTO(cx_free) char *partial = cx_path_join(apt->lists_dir, "partial");
    struct stat about;

    if (error[0] != '\0')
        cx_list_add(&log->names[BACKLOG_PROBLEM], error);
    else if (json_object_size(log->sources) == 0 || stat(partial, &about) != 0)
        return;
    else if (cx_wall_ms() / 1000 - about.st_ctime > LISTS_FRESH_SECONDS)
        cx_list_add(&log->names[BACKLOG_PROBLEM], "the lists of apt are over a week old");
    else
        look_at_sources(apt, about.st_ctime, log);
}

static bool look_at_apt(const cx_config *config, const json_t *patching, backlog *log, cx_err *err)
{
    CX_AUTO(apt_settings_free) apt_settings apt = {0};

    if (!read_apt_settings(&apt, err) || !look_at_dpkg(&apt, log, err) ||
        !look_at_versions(config, patching, log, err))
        return false;

    /* Our pins take the place of the host's file, so they include it. */
    CX_AUTO(cx_buffer_free) cx_buffer own_pins = {0};

    if (access(apt.preferences, F_OK) == 0 &&
        !cx_read_file(apt.preferences, TEXT_MAX, &own_pins, err))
        return false;
    cx_buffer_add_text(&log->pins, own_pins.size > 0 ? (const char *)own_pins.data : "");
    simulate_upgrade(log);
    find_phased(log);
    look_at_lists(config, &apt, log);
    if (patching != NULL && json_object_get(log->packages, "unattended-upgrades") != NULL &&
        strcmp(apt.unattended, "0") != 0 && strcmp(apt.periodic, "0") != 0)
        cx_list_add(&log->names[BACKLOG_REMARK],
                    "unattended-upgrades is on, and installs without a drain: `sudo "
                    "dpkg-reconfigure unattended-upgrades`");
    return true;
}

/* ---- processes */

static bool runs_replaced_code(const char *process)
{
    CX_AUTO(cx_free) char *path = cx_format("%smaps", process);
    CX_AUTO(cx_free) char *line = NULL;
    FILE *maps = fopen(path, "re");
    bool is_replaced = false;
    size_t size = 0;

    if (maps == NULL)
        return false;
    while (!is_replaced && getline(&line, &size, maps) > 0)
        is_replaced = host_is_replaced_code(line);
    fclose(maps);
    return is_replaced;
}

/* Notes the units that run replaced code, except those that end with the patch. Returns a process id of each. */
static json_t *look_at_processes(backlog *log)
{
    CX_AUTO(cx_free) char *own_groups = read_text("/proc/self/", "cgroup");
    CX_AUTO(globfree) glob_t processes = {0};
    cx_list *units = &log->names[BACKLOG_STALE];
    json_t *pids = json_array();

    glob("/proc/[0-9]*/", 0, NULL, &processes);
    for (size_t i = 0; i < processes.gl_pathc && units->count < HOST_UNITS_MAX; i++) {
        const char *process = processes.gl_pathv[i];
        CX_AUTO(cx_free) char *groups = read_text(process, "cgroup");
        CX_AUTO(cx_free) char *unit = host_parse_system_unit(groups);

        if (unit == NULL || strcmp(groups, own_groups) == 0 || cx_starts_with(unit, "cx-patch") ||
            cx_list_has(units, unit) || !runs_replaced_code(process))
            continue;
        cx_list_add(units, unit);
        json_array_append_new(pids, json_integer(strtol(process + strlen("/proc/"), NULL, 10)));
    }
    cx_list_sort(units);
    return pids;
}

/* ---- the command */

static json_t *make_report(const cx_config *config, backlog *log)
{
    CX_AUTO(cx_json_free) json_t *last = updates_read_report(config);
    json_t *pids = look_at_processes(log);
    json_t *report = backlog_report(log, json_object_get(last, "first_seen"), cx_wall_ms());

    json_object_set_new(report, "format", json_integer(REPORT_FORMAT));
    json_object_set_new(report, "has_lists", json_boolean(json_object_size(log->sources) > 0));
    json_object_set_new(report, "stale_pids", pids);
    return report;
}

static bool save_report(const cx_config *config, const json_t *report, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = updates_path(config, "");
    CX_AUTO(cx_free) char *path = updates_path(config, UPDATES_REPORT);
    CX_AUTO(cx_free) char *line = cx_json_line(report);

    return cx_make_folders(directory, 0755, NULL, err) &&
           cx_replace(path, 0644, cx_bytes_of(line), err);
}

static bool print_findings(cx_run *run, const json_t *findings, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *finding, *name;
    size_t i, at;

    json_array_foreach (findings, i, finding) {
        json_array_foreach (json_object_get(finding, "names"), at, name) {
            cx_buffer_addf(&text, "%-12s", cx_json_text_or_empty(finding, "reason"));
            cx_add_for_people(&text, json_string_value(name));
            cx_buffer_add_text(&text, "\n");
        }
    }
    return cx_emit_fitted(
        run, text.size > 0 ? (const char *)text.data : "apt's lists have no update\n", err);
}

static bool run_updates(cx_run *run, const void *parsed, cx_err *err)
{
    const struct updates_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    CX_AUTO(backlog_free) backlog log = {0};

    if (!cx_config_load(run->config_path, false, &config, err) ||
        !cx_policy_load("maintenance", NULL, config, &policy, err) ||
        !look_at_apt(config, json_object_get(json_object_get(policy, "maintenance"), "patching"),
                     &log, err))
        return false;

    CX_AUTO(cx_json_free) json_t *report = make_report(config, &log);

    if (option->save && !run->dry_run && !save_report(config, report, err))
        return false;
    if (run->table)
        return print_findings(run, json_object_get(report, "findings"), err);
    json_object_set_new(report, "changed", json_boolean(option->save));
    json_object_set_new(report, "preferences", cx_json_text((const char *)log.pins.data));
    return cx_emit(run, report, err);
}

/* ---- public */

char *updates_path(const cx_config *config, const char *name)
{
    size_t size = strlen(config->data_dir);

    while (size > 1 && config->data_dir[size - 1] == '/')
        size--;
    return cx_format("%.*s-services/%s", (int)size, config->data_dir, name);
}

json_t *updates_read_report(const cx_config *config)
{
    CX_AUTO(cx_free) char *path = updates_path(config, UPDATES_REPORT);
    CX_AUTO(cx_json_free) json_t *report = NULL;

    if (!cx_json_read_file(path, TEXT_MAX, &report, &(cx_err){0}) ||
        cx_json_int_or_zero(report, "format") != REPORT_FORMAT)
        return NULL;
    return CX_TAKE(report);
}

const cx_command health_updates = {
    .name = "updates",
    .summary = "list what keeps this host behind the sources of apt",
    .description = "It lists the updates that patching would install, those that stay and why, "
                   "packages that dpkg has not finished, and units that still run replaced code. "
                   "It reads the lists that apt has. Only root sees all processes.",
    .options = options,
    .options_size = sizeof(struct updates_options),
    .changes = true,
    .run = run_updates,
};
