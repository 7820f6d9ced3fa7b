#include "policy/settings_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "config/settings.h"
#include "policy/policy_private.h"
#include "service/service_keys.h"

static int is_yaml(const struct dirent *entry)
{
    return fnmatch("*.yaml", entry->d_name, FNM_PERIOD | FNM_CASEFOLD) == 0 ||
           fnmatch("*.yml", entry->d_name, FNM_PERIOD | FNM_CASEFOLD) == 0;
}

/* The document of one file of policies/ or services/; NULL if it has none. */
static json_t *read_file(const char *directory, const char *kind, const char *base,
                         cx_conf_errors *errors)
{
    CX_AUTO(cx_free) char *path = cx_format("%s/%s/%s", directory, kind, base);
    CX_AUTO(cx_free) char *name = cx_strndup(base, strcspn(base, "."));
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    const char *suffix = strrchr(base, '.');
    bool is_service = strcmp(kind, "services") == 0, is_known = is_service;
    cx_rules rules = {.errors = errors, .tree = directory};
    size_t before = errors->count;
    cx_err err;

    for (size_t i = 0; cx_policy_names[i] != NULL; i++)
        is_known |= strcmp(cx_policy_names[i], name) == 0 && suffix == base + strlen(name);
    if (!is_known || strcmp(suffix, ".yaml") != 0) {
        cx_conf_errors_add(errors, path, 0, 0, "",
                           is_service ? "rename it to NAME.yaml, or remove it"
                                      : "policies are alerts.yaml, backup.yaml, health.yaml, "
                                        "maintenance.yaml and upgrade.yaml",
                           "no tool would read a file of this name");
        return NULL;
    }
    if (!cx_conf_read(path, &conf, errors, &err)) {
        if (errors->count == before)
            cx_conf_errors_add(errors, path, 0, 0, "", err.hint, "%s", err.message);
        return NULL;
    }
    rules.conf = conf;
    rules.is_of_host = true;
    return is_service ? cx_service_read(&rules) : cx_policy_read(name, &rules);
}

/* The list of the documents in DIRECTORY/KIND. New reference. */
static json_t *read_all(const char *directory, const char *kind, cx_conf_errors *errors)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, kind);
    CX_AUTO(cx_free) struct dirent **entries = NULL;
    int count = scandir(path, &entries, is_yaml, alphasort);
    json_t *documents = json_array();

    if (count < 0 && errno != ENOENT)
        cx_conf_errors_add(errors, path, 0, 0, "", NULL, "%s", strerror(errno));
    if (count > CX_SERVICES_MAX)
        cx_conf_errors_add(errors, path, 0, 0, "", NULL, "more than %d files", CX_SERVICES_MAX);
    for (int i = 0; i < count; i++) {
        CX_AUTO(cx_free) struct dirent *entry = entries[i];

        json_array_append_new(documents, read_file(directory, kind, entry->d_name, errors));
    }
    return documents;
}

void cx_settings_check_tree(const char *directory, cx_conf_errors *errors)
{
    json_decref(read_all(directory, "policies", errors));
    json_decref(read_all(directory, "services", errors));
}

json_t *cx_settings_services(const char *directory)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors ignored = {0};

    return read_all(directory, "services", &ignored);
}

/* Whether a text anywhere in `value` ends with the path. */
static bool names_path(const json_t *value, const char *path)
{
    const json_t *item;
    const char *key;
    size_t at;

    json_array_foreach (value, at, item)
        if (names_path(item, path))
            return true;
    json_object_foreach ((json_t *)value, key, item)
        if (names_path(item, path))
            return true;
    return json_is_string(value) && cx_ends_with(json_string_value(value), path);
}

static void add_reader(const char *user, json_t *readers)
{
    if (!cx_json_list_has(readers, user))
        json_array_append_new(readers, cx_json_text(user));
}

/* Returns the user of a job or stream. */
static const char *find_user(const json_t *service, const json_t *part)
{
    const char *own = cx_json_text_or_empty(part, "user");

    return own[0] != '\0' ? own : cx_json_text_or_empty(service, "user");
}

/* Adds the users who run the commands that name the secret. Root runs those of all keys that are not listed here. */
static void add_readers(const json_t *service, const char *path, json_t *readers)
{
    static const char *const keys[] = {"checks", "version", "primary"};
    static const char *const backup_keys[] = {"before", "after", "after_restore", "needs",
                                              "verify"};
    const json_t *backup = json_object_get(service, "backup");
    const char *user = cx_json_text_or_empty(service, "user"), *name;
    json_t *job, *stream;

    for (size_t i = 0; i < CX_COUNT(keys); i++)
        if (names_path(json_object_get(service, keys[i]), path))
            add_reader(user, readers);
    for (size_t i = 0; i < CX_COUNT(backup_keys); i++)
        if (names_path(json_object_get(backup, backup_keys[i]), path))
            add_reader(user, readers);
    json_object_foreach (json_object_get(service, "jobs"), name, job)
        if (names_path(job, path))
            add_reader(find_user(service, job), readers);
    json_object_foreach (json_object_get(backup, "streams"), name, stream) {
        if (names_path(stream, path))
            add_reader(find_user(service, stream), readers);
        /* In the sandbox of a drill, the drill's user stands in for root. */
        if (strcmp(find_user(service, stream), "root") == 0 &&
            !json_is_false(json_object_get(stream, "drill_sandbox")) &&
            names_path(json_object_get(stream, "drill"), path))
            add_reader("caxton-drill", readers);
    }
}

json_t *cx_settings_secret_users(const cx_config *config, const char *directory)
{
    CX_AUTO(cx_json_free) json_t *services = cx_settings_services(directory);
    CX_AUTO(cx_json_free) json_t *tags = cx_settings_tags(config);
    json_t *users = json_object(), *service, *path;
    const char *reference;
    size_t i;

    json_array_foreach (services, i, service)
        json_object_foreach (json_object_get(service, "references"), reference, path) {
            const char *name = strchr(reference, '/') + 1;

            if (!cx_starts_with(reference, "secrets/"))
                continue;
            if (json_object_get(users, name) == NULL)
                json_object_set_new(users, name, json_array());
            if (cx_settings_hosts_match(json_object_get(service, "hosts"), config->node_id, tags))
                add_readers(service, json_string_value(path), json_object_get(users, name));
        }
    return users;
}

json_t *cx_settings_hosts(const cx_config *config)
{
    CX_AUTO(cx_free) char *current = cx_settings_path(config, "current");
    CX_AUTO(cx_conf_errors_free) cx_conf_errors ignored = {0};
    CX_AUTO(cx_json_free)
    json_t *services =
        cx_settings_opted_in(config) ? read_all(current, "services", &ignored) : NULL;
    json_t *all = json_object(), *service;
    size_t i;

    json_array_foreach (services, i, service) {
        json_t *hosts = json_object_get(service, "hosts");

        json_object_set(all, cx_json_text_or_empty(service, "service"),
                        hosts != NULL ? hosts : json_null());
    }
    return all;
}
