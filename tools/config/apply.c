/* apply: a directory becomes the next version of the cluster's settings. */
#include <string.h>

#include "base/time.h"
#include "commands.h"
#include "config/settings.h"
#include "policy/settings_tree.h"
#include "schedule/cron.h"
#include "settings/directory.h"
#include "settings/publish.h"
#include "settings/stale.h"

struct apply_options {
    const char *parent;
    const char *message;
    bool allow_empty, force;
};

static const cx_option options[] = {
    {"parent", CX_TEXT(struct apply_options, parent), "VERSION", NULL,
     "replace this version, whatever that undoes, and refuse unless it is the newest: its number "
     "or id, 0 for none"},
    {"message", CX_TEXT(struct apply_options, message), "TEXT", NULL, "why, for the history"},
    {"allow-empty", CX_FLAG(struct apply_options, allow_empty), NULL, NULL,
     "accept a directory without files, which removes all settings"},
    {"force", CX_FLAG(struct apply_options, force), NULL, NULL,
     "also undo changes that the cluster has and the directory lacks"},
    {0},
};

/* The first finding is the error, and the others are remarks. They name a file as the settings do: the directory may be a
 * temporary one of `caxton edit`. */
static bool check_directory(const cx_run *run, const char *directory, cx_err *err)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};

    cx_settings_check_tree(directory, &errors);
    for (size_t i = 0; i < errors.count; i++) {
        char *file = errors.items[i].file;

        if (cx_starts_with(file, directory)) {
            const char *name = file + strlen(directory) + strspn(file + strlen(directory), "/");

            memmove(file, name, strlen(name) + 1);
        }
    }
    for (size_t i = 1; i < errors.count; i++) {
        cx_conf_fail(&(cx_conf_errors){&errors.items[i], 1}, err);
        cx_remark(run, "%s", err->message);
    }
    return errors.count == 0 || cx_conf_fail(&errors, err);
}

/* No error: the host may be about to join. */
static void remark_unknown_hosts(const settings_survey *survey, const settings_file *file)
{
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    cx_err ignored;

    if (!cx_starts_with(file->path, "services/") ||
        !cx_conf_parse(cx_buffer_bytes(&file->content), file->path, &conf, &errors, &ignored))
        return;

    const cx_conf_node *names = cx_conf_at(cx_conf_root(conf), "hosts");
    const cx_conf_node *tag = names != NULL ? cx_conf_at(names, "tag") : NULL;
    CX_AUTO(cx_json_free) json_t *by_tag = json_pack("{s:s}", "tag", tag != NULL ? tag->text : "");
    bool has_tag = false;

    for (size_t at = 0; at < survey->count; at++)
        has_tag |= !survey->hosts[at].has_left &&
                   cx_settings_hosts_match(by_tag, "", survey->hosts[at].tags);
    if (tag != NULL && !has_tag)
        cx_remark(survey->run, "%s:%zu: hosts: no node has the tag %s", file->path, tag->line,
                  tag->text);
    for (size_t i = 0; names != NULL && names->kind == CX_CONF_LIST && i < names->count; i++) {
        bool is_member = false;

        for (size_t at = 0; at < survey->count; at++)
            is_member |= strcmp(survey->hosts[at].node.items->node_id, names->items[i].text) == 0;
        if (!is_member)
            cx_remark(survey->run, "%s:%zu: hosts: %s is not a member of the cluster", file->path,
                      names->items[i].line, names->items[i].text);
    }
}

/* Shows when each new or changed schedule is next due, so that a wrong one is seen at once. */
static void remark_next_times(const cx_run *run, const cx_config *config, const char *directory)
{
    CX_AUTO(cx_free) char *current = cx_settings_path(config, "current");
    CX_AUTO(cx_json_free)
    json_t *before = cx_settings_services(current), *services = cx_settings_services(directory);
    char time[CX_TIME_TEXT_SIZE];
    json_t *service, *job;
    const char *key;
    cx_cron cron;
    cx_err ignored; /* the directory was checked */
    size_t at;

    json_array_foreach (services, at, service) {
        const char *name = cx_json_text_or_empty(service, "service");
        const json_t *known = json_object_get(cx_json_find(before, "service", name), "jobs");

        json_object_foreach (json_object_get(service, "jobs"), key, job) {
            const json_t *old = json_object_get(known, key);
            const char *schedule = cx_json_text_or_empty(job, "schedule"),
                       *zone = cx_json_text_or_empty(job, "timezone");
            bool is_same = cx_json_has_text(old, "schedule", schedule) &&
                           cx_json_has_text(old, "timezone", zone);

            if (!is_same && json_is_true(json_object_get(job, "enabled")) &&
                cx_cron_parse(schedule, zone[0] != '\0' ? zone : NULL, &cron, &ignored))
                cx_remark(run, "%s.%s: its next planned time is %s", name, key,
                          cx_time_text(cx_cron_next(&cron, cx_wall_ms()), time));
        }
    }
}

static bool run_apply(cx_run *run, const void *parsed, cx_err *err)
{
    const struct apply_options *option = parsed;
    const char *directory = run->args[0], *parent = option->parent;
    bool checks_base = parent == NULL && !option->force; /* else the person has named the base */
    CX_AUTO(settings_files_free) settings_files files = {0};
    CX_AUTO(settings_survey_close) settings_survey survey = {0};

    if (parent != NULL && strlen(parent) != SETTINGS_ID_SIZE - 1 &&
        (parent[0] == '\0' || parent[strspn(parent, "0123456789")] != '\0'))
        return cx_fail(err, CX_USAGE, "--parent: %s is not the number or id of a version", parent);
    if (option->message != NULL && strlen(option->message) > SETTINGS_MESSAGE_MAX)
        return cx_fail(err, CX_USAGE, "--message: at most %d bytes", SETTINGS_MESSAGE_MAX);
    /* The role comes first: what anybody but an owner has pulled lacks the secrets. */
    if (!settings_directory_read(directory, (settings_reading){0}, &files, err) ||
        !settings_survey_open(run, true, &survey, err) || !check_directory(run, directory, err))
        return false;
    if (files.count == 0 && !option->allow_empty)
        return cx_fail(err, CX_INVALID, "%s has no settings", directory) ||
               cx_hint(err, "--allow-empty removes all settings from the cluster");
    checks_base &= files.count > 0; /* --allow-empty says that all is to go */
    if (!settings_survey_ask(&survey, checks_base, err) ||
        (checks_base && !settings_check_not_stale(&survey, directory, &files, err)))
        return false;
    for (size_t i = 0; i < files.count; i++)
        remark_unknown_hosts(&survey, &files.items[i]);
    if (run->table)
        remark_next_times(run, survey.config, directory);
    return settings_publish(
        run, &survey,
        &(settings_change){
            .files = &files, .directory = directory, .parent = parent, .message = option->message},
        err);
}

const cx_command config_apply = {
    .name = "apply",
    .arguments = "DIR",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.mode = CX_IDS_ONE},
    .summary = "make a directory the settings of the whole cluster",
    .description =
        "DIR has policies/, services/, secrets/ and files/, with at most 4 MiB in all. Dot files, "
        "editors' backups and a README are ignored. The command checks all files, signs a new "
        "version with an owner's certificate, and waits until every living host uses it. A host "
        "that is down is `pending`, and gets the version when it is back. Exit status 1: a host "
        "has `failed`, and its entry says why. 73: DIR began with an older version, and would undo "
        "later changes; the error names them. 75: somebody else has applied a version meanwhile, "
        "or no majority answers.",
    .options = options,
    .options_size = sizeof(struct apply_options),
    .changes = true,
    .run = run_apply,
};
