#include "config/service.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/policy_rules.h"
#include "config/settings.h"

enum {
    SECOND_MS = 1000,
    MINUTE_MS = 60 * SECOND_MS,
    WORDS_MAX = 64, /* of a command */
    ITEMS_MAX = 100,
};

static const int64_t day_ms = 24 * 60 * MINUTE_MS, year_ms = 366 * day_ms;

/* Where the programs of descriptions are found that have no path: never in the PATH of whoever calls. */
static const char program_path[] = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/* ---- who may change a file */

/* Whether nobody but root and the user of this process can change what stands at this path. */
static bool is_safe_part(const char *path, struct stat *about)
{
    if (stat(path, about) < 0)
        return true; /* the caller finds out why */
    if (about->st_uid != 0 && about->st_uid != geteuid())
        return false;
    /* In a folder with the sticky bit, others can't replace what they don't own. */
    return (about->st_mode & (S_IWGRP | S_IWOTH)) == 0 ||
           (S_ISDIR(about->st_mode) && (about->st_mode & S_ISVTX) != 0);
}

static bool fail_unsafe(const char *path, const char *part, const struct stat *about, cx_err *err)
{
    const struct passwd *owner = getpwuid(about->st_uid);
    bool is_owned = about->st_uid == 0 || about->st_uid == geteuid();

    if (is_owned)
        cx_fail(err, CX_PERMISSION, "%s is not used: others than its owner may write %s", path,
                part);
    else
        cx_fail(err, CX_PERMISSION, "%s is not used: %s belongs to %s", path, part,
                owner != NULL ? owner->pw_name : "a user without a name");
    return cx_hint(err, "as root: chown root %s && chmod go-w %s", part, part);
}

/* ---- keys */

static json_t *read_words(const cx_rules *rules, const cx_conf_node *list, const char *where,
                          size_t most, const char *hint)
{
    json_t *words = json_array();

    if (list->kind != CX_CONF_LIST || list->count == 0 || list->count > most) {
        cx_rule_blame(rules, list, where, hint, "must be a list of 1 to %zu words", most);
        return words;
    }
    for (size_t i = 0; i < list->count; i++) {
        const char *word = cx_rule_text_of(rules, &list->items[i], where);

        if (word != NULL)
            json_array_append_new(words, cx_json_text(word));
    }
    return words;
}

static void put_command(const cx_rule_map *map, const char *key, bool required, json_t *out)
{
    const cx_conf_node *node = cx_rule_at(map, key, required);
    CX_AUTO(cx_free) char *where = cx_rule_path(map, key);

    if (node == NULL)
        return;

    json_t *words =
        read_words(map->rules, node, where, WORDS_MAX, "as in [/usr/bin/program, argument]");
    const char *program = json_string_value(json_array_get(words, 0));

    if (program != NULL && program[0] == '\0')
        cx_rule_blame(map->rules, node, where, NULL, "the program has no name");
    if (program != NULL && strstr(program, " -") != NULL)
        cx_rule_blame(map->rules, node, where, "as in [/usr/bin/program, -x]",
                      "a comma is missing between the program and its option");
    for (size_t i = 0; i < json_array_size(words); i++)
        json_array_set_new(words, i,
                           cx_rule_command_word(map->rules, node, where,
                                                json_string_value(json_array_get(words, i)),
                                                i == 0));
    json_object_set_new(out, key, words);
}

/* Debian Policy 5.6.1; an architecture may follow after a colon. */
static void put_package(const cx_rule_map *map, json_t *out)
{
    const char *name;

    cx_rule_put_text(map, "package", false, NULL, out);
    name = cx_json_text_or_empty(out, "package");
    if (name[0] == '-' || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789+-.:")] != '\0')
        cx_rule_blame(map->rules, cx_rule_at(map, "package", false), "package", NULL,
                      "\"%s\" can't be the name of a package", name);
}

/* A list, or a single text where one is enough. */
static void put_texts(const cx_rule_map *map, const char *key, json_t *out)
{
    const cx_conf_node *node = cx_rule_at(map, key, false);
    CX_AUTO(cx_free) char *where = cx_rule_path(map, key);
    json_t *texts = json_array();

    json_object_set_new(out, key, texts);
    if (node == NULL)
        return;
    if (node->kind == CX_CONF_LIST) {
        json_object_set_new(out, key, read_words(map->rules, node, where, ITEMS_MAX, NULL));
        return;
    }

    const char *text = cx_rule_text_of(map->rules, node, where);

    if (text != NULL)
        json_array_append_new(texts, cx_json_text(text));
}

static void check_each(const cx_rule_map *map, const char *key, const json_t *texts,
                       bool (*is_good)(const char *text), const char *what)
{
    CX_AUTO(cx_free) char *where = cx_rule_path(map, key);
    const json_t *text;
    size_t i;

    json_array_foreach (texts, i, text)
        if (!is_good(json_string_value(text)))
            cx_rule_blame(map->rules, cx_conf_at(map->node, key), where, NULL, "\"%.64s\" is no %s",
                          json_string_value(text), what);
}

/* systemd.unit(5): letters, digits and :-_.\@, and a kind at the end. */
static bool is_unit(const char *text)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789:-_.\\@";

    return text[0] != '-' && text[0] != '.' && text[0] != '\0' && strlen(text) < 256 &&
           text[strspn(text, allowed)] == '\0';
}

/* Also one of a directory: ada@example.com, SHOP\ada. */
static bool is_user(const char *text)
{
    size_t size = strlen(text);

    return size > 0 && size < 256 && (isalpha((unsigned char)text[0]) || text[0] == '_') &&
           strcspn(text, " \t:/,\"'") == size;
}

/* As systemctl does: `nginx` is nginx.service. */
static void complete_units(json_t *units)
{
    static const char *const kinds[] = {".service", ".socket", ".target",    ".timer",
                                        ".mount",   ".path",   ".automount", ".swap",
                                        ".slice",   ".scope",  ".device"};
    size_t i;
    json_t *unit;

    json_array_foreach (units, i, unit) {
        const char *text = json_string_value(unit), *kind = strrchr(text, '.');
        bool is_complete = false;

        for (size_t j = 0; j < CX_COUNT(kinds) && kind != NULL; j++)
            is_complete |= strcmp(kind, kinds[j]) == 0;
        if (!is_complete)
            json_array_set_new(units, i, json_sprintf("%s.service", text));
    }
}

static bool is_absolute(const char *text)
{
    return text[0] == '/';
}

/* ---- checks */

static void put_address(const cx_rule_map *map, json_t *out)
{
    const cx_conf_node *node = cx_rule_at(map, "tcp", true);
    CX_AUTO(cx_free) char *where = cx_rule_path(map, "tcp");
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port = 0;
    cx_err err = {0};

    cx_rule_put_text(map, "tcp", true, NULL, out);
    if (!cx_parse_host_port(cx_json_text_or_empty(out, "tcp"), 0, &host, &port, &err))
        cx_rule_blame(map->rules, node, where, "as in 127.0.0.1:5432", "%s", err.message);
}

static json_t *read_check(const cx_rules *rules, const cx_conf_node *node, const char *where)
{
    static const char *const known[] = {"exec", "tcp", "http", "beat", "interval", "timeout", NULL};
    static const char *const beat_keys[] = {"beat", NULL};
    static const char *const kinds[] = {"exec", "tcp", "http", "beat"};
    bool is_beat = cx_conf_at(node, "beat") != NULL;
    cx_rule_map map = cx_rule_enter(rules, node, where, is_beat ? beat_keys : known);
    json_t *check = json_object();
    size_t count = 0;

    for (size_t i = 0; i < CX_COUNT(kinds); i++) {
        if (cx_rule_at(&map, kinds[i], false) == NULL)
            continue;
        json_object_set_new(check, "kind", json_string(kinds[i]));
        count++;
    }
    if (count != 1) {
        if (node->kind == CX_CONF_MAP) /* else it is blamed already */
            cx_rule_blame(rules, node, where, "as in {tcp: 127.0.0.1:5432}",
                          "must have one of exec, tcp, http and beat");
        return check;
    }
    if (is_beat) {
        cx_rule_put_duration(&map, "beat", NULL, MINUTE_MS, year_ms, check);
        return check;
    }
    if (strcmp(cx_json_text_or_empty(check, "kind"), "exec") == 0)
        put_command(&map, "exec", true, check);
    else if (strcmp(cx_json_text_or_empty(check, "kind"), "tcp") == 0)
        put_address(&map, check);
    else
        cx_rule_put_url(&map, "http", true, check);
    cx_rule_put_duration(&map, "interval", "1m", SECOND_MS, day_ms, check);
    cx_rule_put_duration(&map, "timeout", "10s", 100, 10 * MINUTE_MS, check);
    return check;
}

/* The entries of a map whose keys are names that the file chooses. */
static json_t *read_named(const cx_rule_map *above, const char *key, size_t most, const char *names,
                          bool (*is_name)(const char *name),
                          json_t *(*read)(const cx_rules *rules, const cx_conf_node *node,
                                          const char *where))
{
    const cx_conf_node *map = cx_rule_at(above, key, false);
    CX_AUTO(cx_free) char *where = cx_rule_path(above, key);
    json_t *entries = json_object();

    if (map == NULL)
        return entries;
    if (map->kind != CX_CONF_MAP || map->count > most) {
        cx_rule_blame(above->rules, map, where, NULL, "must be a group of at most %zu names", most);
        return entries;
    }
    for (size_t i = 0; i < map->count; i++) {
        CX_AUTO(cx_free) char *path = cx_format("%s.%s", where, map->keys[i].name);

        if (is_name(map->keys[i].name))
            json_object_set_new(entries, map->keys[i].name,
                                read(above->rules, &map->items[i], path));
        else
            cx_rule_blame(above->rules, &map->items[i], path, names, "\"%.64s\" can't be a name",
                          map->keys[i].name);
    }
    return entries;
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

/* ---- backups, certificate */

static json_t *read_stream(const cx_rules *rules, const cx_conf_node *node, const char *where)
{
    static const char *const known[] = {"save", "load", NULL};
    cx_rule_map map = cx_rule_enter(rules, node, where, known);
    json_t *stream = json_object();

    put_command(&map, "save", true, stream);
    put_command(&map, "load", false, stream);
    return stream;
}

static json_t *read_backup(const cx_rule_map *service)
{
    static const char *const known[] = {"paths", "exclude", "streams", "before", NULL};
    cx_rule_map map =
        cx_rule_enter(service->rules, cx_rule_at(service, "backup", false), "backup", known);
    json_t *backup = json_object();

    put_texts(&map, "paths", backup);
    check_each(&map, "paths", json_object_get(backup, "paths"), is_absolute, "absolute path");
    put_texts(&map, "exclude", backup);
    put_command(&map, "before", false, backup);
    json_object_set_new(backup, "streams",
                        read_named(&map, "streams", ITEMS_MAX,
                                   "letters, digits, . _ and -, first a letter or digit", is_id,
                                   read_stream));
    return backup;
}

/* SERVICE.CHECK is an id as well: in alerts, and in the path of a beat. The dot ends the service's name. */
static void check_lengths(const cx_rules *rules, const cx_conf_node *root, const char *name,
                          const json_t *checks)
{
    const char *key;
    json_t *ignored;

    json_object_foreach ((json_t *)checks, key, ignored) {
        CX_AUTO(cx_free) char *full = cx_format("%s.%s", name, key);
        CX_AUTO(cx_free) char *where = cx_format("checks.%s", key);

        if (!is_id(full))
            cx_rule_blame(rules, cx_conf_at(cx_conf_at(root, "checks"), key), where,
                          "shorten the name of the file or of the check",
                          "the check's whole name, %s, is too long", full);
    }
}

static void put_key_mode(const cx_rule_map *map, json_t *certificate)
{
    cx_rule_put_text(map, "mode", false, NULL, certificate);

    const char *mode = cx_json_text_or_empty(certificate, "mode");

    if (mode[0] != '\0' && fnmatch("[46][04]0", mode + (mode[0] == '0'), 0) != 0)
        cx_rule_blame(map->rules, cx_conf_at(map->node, "mode"), "certificate.mode", NULL,
                      "must be 0600, 0640, 0400 or 0440");
}

/* Such a file is replaced as a whole, so it can't be the key's as well. */
static void put_trust_path(const cx_rule_map *map, const char *key, json_t *certificate)
{
    const char *other;
    json_t *path;

    cx_rule_put_path(map, key, false, certificate);
    json_object_foreach (certificate, other, path)
        if (strcmp(other, key) != 0 && json_equal(path, json_object_get(certificate, key)))
            cx_rule_blame(map->rules, cx_conf_at(map->node, key), "certificate", NULL,
                          "%s and %s must be different files", key, other);
}

static void put_certificate(const cx_rule_map *service, json_t *out)
{
    static const char *const known[] = {"names", "certificate", "key", "owner",  "group",
                                        "mode",  "ca",          "crl", "reload", NULL};
    const cx_conf_node *node = cx_rule_at(service, "certificate", false);
    cx_rule_map map = cx_rule_enter(service->rules, node, "certificate", known);
    json_t *certificate = json_object();

    if (node == NULL) {
        cx_json_free(&certificate);
        return;
    }
    put_texts(&map, "names", certificate);
    cx_rule_put_path(&map, "certificate", true, certificate);
    cx_rule_put_path(&map, "key", true, certificate);
    cx_rule_put_text(&map, "owner", false, "root", certificate);
    cx_rule_put_text(&map, "group", false, NULL, certificate);
    put_key_mode(&map, certificate);
    put_trust_path(&map, "ca", certificate);
    put_trust_path(&map, "crl", certificate);
    put_command(&map, "reload", false, certificate);
    json_object_set_new(out, "certificate", certificate);
}

/* ---- the file */

static char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *base = slash != NULL ? slash + 1 : path;
    size_t size = strlen(base);

    return cx_strndup(base, size > 5 && strcmp(base + size - 5, ".yaml") == 0 ? size - 5 : size);
}

static void put_hosts(const cx_rule_map *service, json_t *out)
{
    static const char *const known[] = {"tag", NULL};
    const cx_conf_node *node = cx_rule_at(service, "hosts", false);
    const char *tag;
    cx_err err;

    if (node == NULL)
        return;
    if (node->kind == CX_CONF_LIST && node->count == 0) {
        json_object_set_new(out, "hosts", json_array());
        return;
    }
    if (node->kind != CX_CONF_MAP) {
        put_texts(service, "hosts", out);
        check_each(service, "hosts", json_object_get(out, "hosts"), is_id,
                   "node id; a tag is written {tag: role=web}");
        return;
    }

    cx_rule_map map = cx_rule_enter(service->rules, node, "hosts", known);

    json_object_set_new(out, "hosts", json_object());
    cx_rule_put_text(&map, "tag", true, NULL, json_object_get(out, "hosts"));
    tag = json_string_value(json_object_get(json_object_get(out, "hosts"), "tag"));
    if (tag != NULL && !cx_config_check_tag(tag, &err))
        cx_rule_blame(map.rules, cx_conf_at(node, "tag"), "hosts.tag", err.hint, "%s", err.message);
}

json_t *cx_service_read(const cx_rules *given)
{
    static const char *const known[] = {"unit",         "user",    "package",     "upgrade",
                                        "ready_within", "primary", "drain",       "resume",
                                        "checks",       "backup",  "certificate", "logs",
                                        "version",      "hosts",   "steps_by",    NULL};
    static const char *const roles[] = {"owner", "admin", NULL};
    static const char *const commands[] = {"upgrade", "version", "primary", "drain", "resume"};
    CX_AUTO(cx_json_free) json_t *references = json_object();
    const cx_conf *conf = given->conf;
    cx_rules rules = *given;
    cx_rule_map map = cx_rule_enter(&rules, cx_conf_root(conf), "", known);
    CX_AUTO(cx_free) char *name = name_of(cx_conf_name(conf));
    const char *user;
    json_t *service = json_pack("{s:o, s:o}", "service", cx_json_text(name), "source",
                                cx_json_text(cx_conf_name(conf)));

    rules.references = references;
    if (!is_service_name(name))
        cx_conf_errors_add(rules.errors, cx_conf_name(conf), 0, 0, "",
                           "letters, digits, _ and -, first a letter or digit",
                           "the file's name can't be a service's name");
    put_texts(&map, "unit", service);
    check_each(&map, "unit", json_object_get(service, "unit"), is_unit, "systemd unit");
    complete_units(json_object_get(service, "unit"));
    cx_rule_put_text(&map, "user", false, "nobody", service);
    user = cx_json_text_or_empty(service, "user");
    if (user[0] != '\0' && !is_user(user))
        cx_rule_blame(&rules, cx_rule_at(&map, "user", false), "user", NULL,
                      "\"%s\" can't be the name of a user", user);
    put_package(&map, service);
    cx_rule_put_duration(&map, "ready_within", "1m", 0, day_ms, service);
    for (size_t i = 0; i < CX_COUNT(commands); i++)
        put_command(&map, commands[i], false, service);
    json_object_set_new(service, "checks",
                        read_named(&map, "checks", CX_SERVICE_CHECKS_MAX,
                                   "letters, digits, _ and -, first a letter or digit; `unit`, "
                                   "`backup_age` and `in_service` are taken",
                                   is_check_name, read_check));
    check_lengths(&rules, cx_conf_root(conf), name, json_object_get(service, "checks"));
    json_object_set_new(service, "backup", read_backup(&map));
    put_certificate(&map, service);
    put_texts(&map, "logs", service);
    check_each(&map, "logs", json_object_get(service, "logs"), is_absolute, "absolute path");
    put_hosts(&map, service);
    cx_rule_put_word(&map, "steps_by", false, "owner", roles, service);
    if (json_object_size(references) > 0)
        json_object_set(service, "references", references);
    return service;
}

/* What root runs for the service: nobody else may have a say in it. */
static bool check_programs(const json_t *service, cx_err *err)
{
    static const char *const commands[] = {"upgrade", "drain", "resume", "reload"};
    const json_t *certificate = json_object_get(service, "certificate");

    for (size_t i = 0; i < CX_COUNT(commands); i++) {
        const json_t *map = strcmp(commands[i], "reload") == 0 ? certificate : service;
        const char *program =
            json_string_value(json_array_get(json_object_get(map, commands[i]), 0));
        CX_AUTO(cx_free) char *path = NULL;

        if (program == NULL)
            continue;
        if (!cx_service_program(program, &path, err) || !cx_service_check_safe(path, err))
            return cx_wrap(err, "%s", commands[i]);
    }
    return true;
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

/* Adds the names of the descriptions, without .yaml, and sorts them. What begins with a dot is an editor's. */
static bool add_names(const char *folder, cx_list *names, cx_err *err)
{
    DIR *entries = opendir(folder);
    const struct dirent *entry;

    if (entries == NULL)
        return errno == ENOENT || cx_fail_errno(err, "open %s", folder);
    while ((entry = readdir(entries)) != NULL) {
        size_t size = strlen(entry->d_name);

        if (entry->d_name[0] == '.' || size <= 5 || strcmp(entry->d_name + size - 5, ".yaml") != 0)
            continue;

        CX_AUTO(cx_free) char *name = cx_strndup(entry->d_name, size - 5);

        if (!cx_list_has(names, name))
            cx_list_add(names, name);
    }
    closedir(entries);
    if (names->count > CX_SERVICES_MAX)
        return cx_fail(err, CX_CONFIG, "%s: more than %d services", folder, CX_SERVICES_MAX);
    if (names->count > 0)
        qsort(names->items, names->count, sizeof names->items[0], compare_names);
    return true;
}

static bool list_names(const cx_config *config, cx_list *names, cx_err *err)
{
    CX_AUTO(cx_free) char *local = cx_config_beside(config, "services");
    CX_AUTO(cx_free) char *shared = cx_settings_file(config, "services");

    return add_names(local, names, err) && (shared == NULL || add_names(shared, names, err));
}

static char *path_of(const cx_config *config, const char *name)
{
    CX_AUTO(cx_free) char *below = cx_format("services/%s.yaml", name);

    return cx_settings_resolve(config, below);
}

/* Only `hosts` is read, so that a description for other hosts need not be usable here. In doubt it is for this host,
 * where its mistake is then reported. */
static bool is_for_host(const cx_config *config, const char *path)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    CX_AUTO(cx_json_free) json_t *service = json_object();
    CX_AUTO(cx_json_free) json_t *tags = NULL;
    cx_err ignored;

    if (!cx_service_check_safe(path, &ignored) || !cx_conf_read(path, &conf, &errors, &ignored) ||
        cx_conf_root(conf)->kind != CX_CONF_MAP)
        return true;
    put_hosts(&(cx_rule_map){&(cx_rules){.conf = conf, .errors = &errors}, cx_conf_root(conf), ""},
              service);
    if (json_is_object(json_object_get(service, "hosts")))
        tags = cx_settings_tags(config);
    return errors.count > 0 ||
           cx_settings_hosts_match(json_object_get(service, "hosts"), config->node_id, tags);
}

/* ---- public */

bool cx_service_program(const char *word, char **path, cx_err *err)
{
    const char *at = program_path;

    if (strchr(word, '/') != NULL) {
        if (word[0] != '/')
            return cx_fail(err, CX_CONFIG, "%s: begin a program's path with /", word);
        *path = cx_strdup(word);
        return access(word, X_OK) == 0 || cx_fail_errno(err, "%s", word);
    }
    while (*at != '\0') {
        size_t size = strcspn(at, ":");
        CX_AUTO(cx_free) char *folder = cx_strndup(at, size);
        CX_AUTO(cx_free) char *found = cx_path_join(folder, word);

        if (access(found, X_OK) == 0) {
            *path = CX_TAKE(found);
            return true;
        }
        at += size + (at[size] == ':');
    }
    return cx_fail(err, CX_NOT_FOUND, "%s: no such program in %s", word, program_path);
}

/* The file and each folder above it, by its real path: links are no way around. */
bool cx_service_check_safe(const char *path, cx_err *err)
{
    char real[PATH_MAX];
    struct stat about;

    if (realpath(path, real) == NULL)
        return cx_fail_errno(err, "%s", path);
    for (char *end = real + strlen(real); end != real; end = strrchr(real, '/')) {
        *end = '\0';
        if (!is_safe_part(real, &about))
            return fail_unsafe(path, real, &about, err);
    }
    return is_safe_part("/", &about) || fail_unsafe(path, "/", &about, err);
}

bool cx_service_load(const cx_config *config, const char *path, json_t **service, cx_err *err)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *name = name_of(path);
    CX_AUTO(cx_free) char *own = config != NULL ? path_of(config, name) : NULL;

    if (!cx_service_check_safe(path, err) || !cx_conf_read(path, &conf, &errors, err))
        return false;
    document = cx_service_read(&(cx_rules){.conf = conf,
                                           .errors = &errors,
                                           .config = config,
                                           .is_of_host = own != NULL && strcmp(own, path) == 0});
    if (errors.count > 0)
        return cx_conf_fail(&errors, err);
    if (!check_programs(document, err))
        return cx_wrap(err, "%s", path);
    *service = CX_TAKE(document);
    return true;
}

bool cx_service_find(const cx_config *config, const char *name, json_t **service, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    CX_AUTO(cx_free) char *path = path_of(config, name);

    if (!cx_check_id("service", name, err) || !list_names(config, &names, err))
        return false;
    if (cx_list_has(&names, name))
        return is_for_host(config, path)
                   ? cx_service_load(config, path, service, err)
                   : cx_fail(err, CX_NOT_FOUND, "this host has no service %s", name) ||
                         cx_hint(err, "`hosts` in %s leaves out %s", path, config->node_id);

    const char *nearest = cx_nearest(name, (const char *const *)names.items, names.count);

    cx_fail(err, CX_NOT_FOUND, "this host has no service %s", name);
    return nearest != NULL ? cx_hint(err, "did you mean %s?", nearest)
           : cx_settings_opted_in(config)
               ? cx_hint(err, "caxton edit services/%s describes it", name)
               : cx_hint(err, "describe it in %s; share/services has examples", path);
}

bool cx_services_load(const cx_config *config, json_t **services, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    if (!list_names(config, &names, err))
        return false;
    *services = json_array();
    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(cx_free) char *path = path_of(config, names.items[i]);
        json_t *service = NULL;
        cx_err problem = {0};

        if (!is_for_host(config, path))
            continue;
        if (!cx_service_load(config, path, &service, &problem)) {
            service = cx_err_to_json(&problem);
            json_object_set_new(service, "service", cx_json_text(names.items[i]));
            json_object_set_new(service, "source", cx_json_text(path));
        }
        json_array_append_new(*services, service);
    }
    return true;
}

bool cx_services_exist(const cx_config *config)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    cx_err ignored;

    if (!list_names(config, &names, &ignored))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(cx_free) char *path = path_of(config, names.items[i]);

        if (is_for_host(config, path))
            return true;
    }
    return false;
}

char *cx_service_notes(const cx_config *config)
{
    size_t size = strlen(config->data_dir);

    while (size > 1 && config->data_dir[size - 1] == '/')
        size--;
    return cx_format("%.*s-services", (int)size, config->data_dir);
}

void cx_service_check_conf(const cx_conf *conf, cx_conf_errors *errors)
{
    CX_AUTO(cx_json_free)
    json_t *ignored = cx_service_read(&(cx_rules){.conf = conf, .errors = errors});
}

bool cx_service_is_path(const char *path)
{
    const char *slash = strrchr(path, '/');
    static const char folder[] = "services";
    size_t size = strlen(folder);

    return slash != NULL && slash - path >= (ptrdiff_t)size &&
           strncmp(slash - size, folder, size) == 0 &&
           (slash - path == (ptrdiff_t)size || slash[-(ptrdiff_t)size - 1] == '/');
}
