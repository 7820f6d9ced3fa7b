#include "policy/named_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "config/agent_specs.h"
#include "config/settings.h"
#include "config/share.h"
#include "policy/policy.h"
#include "service/service.h"

enum { FILES_MAX = 2000, DEPTH_MAX = 8 };

const char cx_named_settings_of_node[] = "config/cluster-settings";
const char cx_named_settings_of_service[] = "cx-service/settings";

struct search {
    cx_named_files *files;
    const char *named_by;
    const char *outside; /* what the names of files outside `home` begin with */
    char *home;          /* the directory of config.yaml; NULL: all files are outside */
    cx_list covered;     /* directories that are backed up by other means, or never */
    /* While root searches the agents of another user: who writes their specs, and who runs them. Else NULL. */
    const cx_user *node_user, *agents_user;
};

static void free_search(struct search *search)
{
    cx_free(&search->home);
    cx_list_free(&search->covered);
}

static bool matches(const char *text, const char *const *patterns)
{
    for (; *patterns != NULL; patterns++)
        if (fnmatch(*patterns, text, 0) == 0)
            return true;
    return false;
}

static bool is_covered(const struct search *search, const char *path)
{
    for (size_t i = 0; i < search->covered.count; i++)
        if (cx_exists(search->covered.items[i]) &&
            cx_path_is_within(path, search->covered.items[i]))
            return true;
    return false;
}

static void add_item(struct search *search, const char *path, const char *name)
{
    cx_named_files *files = search->files;

    for (size_t i = 0; i < files->count; i++)
        if (strcmp(files->items[i].name, name) == 0)
            return;
    if (files->count == FILES_MAX) {
        cx_named_files_leave_out(files, path, false, "the settings name too many files");
        return;
    }
    files->items = cx_realloc(files->items, files->count + 1, sizeof *files->items);
    files->items[files->count++] =
        (cx_named_file){cx_strdup(path), cx_strdup(name), cx_strdup(search->named_by)};
}

static bool can_node_redirect(const struct search *search, const char *path)
{
    CX_AUTO(cx_free) char *folder = cx_strndup(path, (size_t)(strrchr(path, '/') - path) + 1);

    return cx_user_can_change(search->node_user, folder);
}

/* The node chooses what its agents name, and must not choose what root reads. The kernel judges who can open a file, so the
 * directories above it and access lists count. */
static bool is_open_to_agents(const struct search *search, const char *path)
{
    CX_AUTO(cx_free) char *real = realpath(path, NULL);

    if (real == NULL || can_node_redirect(search, path) || can_node_redirect(search, real))
        return false;

    CX_AUTO(cx_thread_stop_acting) cx_acting acting = cx_thread_act_as_user(search->agents_user);
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

    return fd >= 0;
}

static char *name_in_backup(const struct search *search, const char *path)
{
    static const char *const unclean[] = {"*//*", "*/./*", "*/../*", NULL};
    CX_AUTO(cx_free) char *real = matches(path, unclean) ? realpath(path, NULL) : NULL;
    size_t size = search->home != NULL ? strlen(search->home) : 0;

    if (real != NULL)
        path = real;
    if (size > 0 && strncmp(path, search->home, size) == 0 && path[size] == '/' &&
        fnmatch("/elsewhere/*", path + size, 0) != 0 && fnmatch("/policies/*", path + size, 0) != 0)
        return cx_format("config%s", path + size);
    return cx_format("%s%s", search->outside, path);
}

static void add_file(struct search *search, const char *path)
{
    CX_AUTO(cx_free) char *name = name_in_backup(search, path);
    struct stat about;

    if (path[0] != '/' || is_covered(search, path))
        return;
    if (stat(path, &about) < 0) {
        if (errno == ENOENT || errno == ENOTDIR)
            cx_named_files_leave_out(search->files, path, true, "it does not exist");
        else if (search->agents_user != NULL)
            cx_named_files_leave_out(search->files, path, false, strerror(errno));
        else
            add_item(search, path, name);
    } else if (!S_ISREG(about.st_mode)) {
        cx_named_files_leave_out(search->files, path, true, "it is not a regular file");
    } else if (search->agents_user != NULL && !is_open_to_agents(search, path)) {
        cx_named_files_leave_out(
            search->files, path, true,
            "an agent names it, but it is private, or the node's user can replace it");
    } else {
        add_item(search, path, name);
    }
}

/* The file `config` itself, or a note that a procedure keeps beside it. Notes come and go while a backup runs, and no
 * restore wants them. */
static bool is_config_or_note(const char *name, const char *config)
{
    static const char *const notes[] = {"",
                                        ".new",
                                        ".recovering*",
                                        ".recovered",
                                        ".fence*",
                                        ".taking-over*",
                                        ".unfinished",
                                        ".handing-over*",
                                        ".handed-over*",
                                        ".taking-back*",
                                        ".taken-back",
                                        NULL};
    size_t size = strlen(config);

    return size > 0 && strncmp(name, config, size) == 0 && matches(name + size, notes);
}

/* except: the configuration, which the backup has already; or "". */
static void add_tree(struct search *search, const char *folder, const char *except, int depth)
{
    struct dirent **entries = NULL;
    int count = scandir(folder, &entries, NULL, alphasort);

    if (count < 0 && errno != ENOENT)
        cx_named_files_leave_out(search->files, folder, false, strerror(errno));
    for (int i = 0; i < count; i++) {
        CX_AUTO(cx_free) struct dirent *entry = entries[i];
        CX_AUTO(cx_free) char *path = cx_path_join(folder, entry->d_name);
        struct stat about;

        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            is_config_or_note(entry->d_name, except) || is_covered(search, path))
            continue;
        if (depth < DEPTH_MAX && lstat(path, &about) == 0 && S_ISDIR(about.st_mode))
            add_tree(search, path, "", depth + 1);
        else
            add_file(search, path);
    }
    cx_free(&entries);
}

static void add_program(struct search *search, const char *path)
{
    static const char *const system[] = {"/usr/*", "/bin/*", "/sbin/*", "/lib/*", NULL};
    CX_AUTO(cx_free) char *share = cx_share_path("");

    if ((matches(path, system) && fnmatch("/usr/local/*", path, 0) != 0) ||
        (cx_exists(share) && cx_path_is_within(path, share)))
        cx_named_files_leave_out(search->files, path, true, "it belongs to a package");
    else
        add_file(search, path);
}

static void add_command(struct search *search, const json_t *words)
{
    static const char *const interpreters[] = {"*/sh",   "*/bash", "*/dash", "*/env",  "*/python*",
                                               "*/perl", "*/ruby", "*/node", "*/php*", "*/java",
                                               "*/lua*", "*/deno", "*/bun",  NULL};
    const char *first = json_string_value(json_array_get(words, 0));
    CX_AUTO(cx_free) char *program = NULL;
    CX_AUTO(cx_free) char *shipped = NULL;
    CX_AUTO(cx_free) char *in_share = NULL;
    bool wants_script;
    cx_err failure;

    if (first == NULL)
        return;
    shipped = cx_format("agents/%s", first);
    in_share = cx_share_path(shipped);
    if (first[0] != '/' && cx_exists(in_share))
        return;
    /* For a path, the program is set even if this user may not run it. */
    if (!cx_service_program(first, &program, &failure) && program == NULL) {
        cx_named_files_leave_out(search->files, first, true, failure.message);
        return;
    }
    add_program(search, program);
    wants_script = matches(program, interpreters);
    for (size_t i = 1; i < json_array_size(words); i++) {
        const char *word = json_string_value(json_array_get(words, i));

        if (word == NULL || strchr(word, ' ') != NULL) {
            wants_script = false; /* sh -c */
        } else if (word[0] == '/' && wants_script) {
            add_program(search, word);
            wants_script = matches(word, interpreters);
        } else if (fnmatch("/etc/*", word, 0) == 0) {
            add_file(search, word);
        }
    }
}

static void add_settings(struct search *search, const char *key, json_t *value)
{
    static const char *const files[] = {"*_file", "certificate", "key", "ca", "crl", NULL};
    static const char *const commands[] = {
        "command", "exec",   "save",          "load",   "upgrade", "version", "primary",
        "drain",   "resume", "reload",        "before", "after",   "verify",  "prepare",
        "migrate", "run",    "after_restore", "drill",  "needs",   NULL};
    const char *inner_key;
    json_t *inner;
    size_t at;

    if (json_is_string(value) && (matches(key, files) || cx_settings_is_reference(key)))
        add_file(search, json_string_value(value));
    if (json_is_array(value) && matches(key, commands))
        add_command(search, value);
    json_array_foreach (value, at, inner)
        add_settings(search, "", inner);
    json_object_foreach (value, inner_key, inner)
        add_settings(search, inner_key, inner);
}

static void note_unknown(struct search *search, const char *path, const char *message)
{
    CX_AUTO(cx_free) char *reason = cx_format("the files that it names are not known: %s", message);

    cx_named_files_leave_out(search->files, path, false, reason);
}

/* ?passfile=FILE&sslkey=FILE of libpq: each value that is a path. */
static void add_url_files(struct search *search, const char *url)
{
    for (const char *at = url; (at = strstr(at, "=/")) != NULL; at++) {
        CX_AUTO(cx_free) char *path = cx_strndup(at + 1, strcspn(at + 1, "&"));

        add_file(search, path);
    }
}

/* The files of the version in force: all, or those that `only` has as keys. They are read from the version's own
 * directory, so that an apply during the backup does not mix two versions. */
static void add_version(struct search *search, const cx_config *config, const char *prefix,
                        const json_t *only)
{
    CX_AUTO(cx_json_free) json_t *manifest = cx_settings_current(config);
    CX_AUTO(cx_free) char *home = cx_settings_path(config, "");
    json_t *files = json_object_get(manifest, "files"), *file;
    size_t at;

    cx_list_add(&search->covered, home);
    json_array_append_new(files, json_pack("{s:s}", "path", "version.json"));
    json_array_foreach (files, at, file) {
        const char *below = cx_json_text_or_empty(file, "path");
        CX_AUTO(cx_free) char *name = cx_path_join(prefix, below);
        CX_AUTO(cx_free)
        char *path =
            cx_format("%s/trees/%s/%s", home, cx_json_text_or_empty(manifest, "id"), below);

        if (only == NULL || cx_settings_has_path(config, cx_json_text_or_empty(only, below)))
            add_item(search, path, name);
    }
}

static void add_policies(struct search *search, const cx_config *config)
{
    for (const char *const *name = cx_policy_names; *name != NULL; name++) {
        CX_AUTO(cx_free) char *path = cx_policy_own_file(*name, config);
        CX_AUTO(cx_json_free) json_t *policy = NULL;
        cx_err err;

        search->named_by = path;
        if (path != NULL && !cx_policy_load(*name, NULL, config, &policy, &err))
            note_unknown(search, path, err.message);
        add_settings(search, "", policy);
    }
}

/* Adds a unit that an administrator has written, linked or changed. No package brings it back. */
static void add_unit(struct search *search, const char *unit)
{
    static const char *const not_own[] = {"/usr/lib/*", "/lib/*", "/dev/*", "/etc/systemd/system/*",
                                          NULL};
    CX_AUTO(cx_free) char *path = cx_path_join("/etc/systemd/system", unit);
    CX_AUTO(cx_free) char *changes = cx_format("%s.d", path);
    CX_AUTO(cx_free) char *real = realpath(path, NULL);

    if (real != NULL && (strcmp(real, path) == 0 || !matches(real, not_own)))
        add_file(search, path);
    add_tree(search, changes, "", DEPTH_MAX);
}

/* An instance needs its template, and a timer, socket or path the service that it starts. */
static void add_units(struct search *search, const json_t *service)
{
    const json_t *unit;
    size_t at;

    json_array_foreach (json_object_get(service, "unit"), at, unit) {
        const char *name = json_string_value(unit), *instance = strchr(name, '@');
        const char *type = strrchr(name, '.') ?: strchr(name, '\0');
        const int size = (int)((instance != NULL ? instance + 1 : type) - name);
        CX_AUTO(cx_free) char *template = cx_format("%.*s%s", size, name, type);
        CX_AUTO(cx_free) char *started = cx_format("%.*s.service", size, name);

        add_unit(search, name);
        add_unit(search, template);
        add_unit(search, started);
    }
}

static void add_services(struct search *search, const cx_config *config)
{
    CX_AUTO(cx_free) char *folder = cx_path_join(search->home, "services");
    CX_AUTO(cx_json_free) json_t *services = NULL;
    json_t *service;
    size_t at;
    cx_err err;

    search->named_by = folder;
    add_tree(search, folder, "", 1);
    if (!cx_services_load(config, &services, &err))
        note_unknown(search, folder, err.message);
    json_array_foreach (services, at, service) {
        const json_t *error = json_object_get(service, "error");

        search->named_by = cx_json_text_or_empty(service, "source");
        if (error != NULL)
            note_unknown(search, search->named_by, cx_json_text_or_empty(error, "message"));
        add_settings(search, "", service);
        add_units(search, service);
    }
}

/* What an agent reads or writes outside its own directory may be large, and its spec is not root's word. */
static void leave_out_paths(struct search *search, const json_t *paths)
{
    CX_AUTO(cx_free)
    char *reason = cx_format("%s uses it; `backup.paths` of a service saves it", search->named_by);
    const json_t *path;
    size_t at;

    json_array_foreach (paths, at, path)
        if (json_is_string(path) && json_array_size(search->files->left_out) < FILES_MAX)
            cx_named_files_leave_out(search->files, json_string_value(path), true, reason);
}

/* The units run the agents of the user NAME as NAME-agents. Without that account they run as the node does. */
static cx_user find_agents_user(const cx_user *node)
{
    CX_AUTO(cx_free) char *name = cx_format("%s-agents", node->name != NULL ? node->name : "");
    cx_user user = {0};
    cx_err ignored;

    return cx_user_by_name(name, &user, &ignored) ? user : cx_user_by_id(node->uid, node->gid);
}

static void add_agents(struct search *search, const cx_config *config)
{
    CX_AUTO(cx_free) char *path = cx_config_data(config, "registry.db");
    CX_AUTO(cx_user_free) cx_user node = cx_user_below_root(config->data_dir);
    CX_AUTO(cx_user_free) cx_user agents = node.uid != 0 ? find_agents_user(&node) : (cx_user){0};
    CX_AUTO(cx_json_free) json_t *specs = NULL;
    const json_t *spec;
    struct stat registry;
    size_t at;
    cx_err err;

    if (lstat(path, &registry) < 0 || !S_ISREG(registry.st_mode))
        return;
    if (node.uid != 0) {
        search->node_user = &node;
        search->agents_user = &agents;
    }
    if (!cx_agent_specs_read(config->data_dir, search->node_user, &specs, &err))
        note_unknown(search, path, err.message);
    json_array_foreach (specs, at, spec) {
        CX_AUTO(cx_free) char *agent = cx_format("agent %s", cx_json_text_or_empty(spec, "id"));

        search->named_by = agent;
        add_command(search, json_object_get(spec, "command"));
        leave_out_paths(search, json_object_get(spec, "read"));
        leave_out_paths(search, json_object_get(spec, "write"));
    }
    search->node_user = search->agents_user = NULL;
}

void cx_named_files_of_node(const cx_config *config, cx_named_files *files)
{
    const char *const covered[] = {config->data_dir, config->cert_dir, config->policy_dir,
                                   config->ca_dir,   config->log_dir,  config->run_dir};
    CX_AUTO(cx_free) char *beside = cx_config_beside(config, ".");
    CX_AUTO(cx_free) char *keys = cx_config_beside(config, "backup");
    CX_AUTO(cx_json_free) json_t *hook = cx_json_texts(&config->on_members_change);
    CX_AUTO(free_search)
    struct search search = {.files = files,
                            .named_by = config->path,
                            .outside = "config/elsewhere",
                            .home = realpath(beside, NULL)};
    const char *slash = strrchr(config->path, '/');

    *files = (cx_named_files){.left_out = json_array()};
    if (config->path[0] == '\0' || search.home == NULL)
        return;
    for (size_t i = 0; i < CX_COUNT(covered); i++)
        if (!cx_path_is_within(search.home, covered[i]))
            cx_list_add(&search.covered, covered[i]);
    cx_list_add(&search.covered, keys);
    add_version(&search, config, cx_named_settings_of_node, NULL);
    if (cx_exists(keys))
        cx_named_files_leave_out(files, keys, true,
                                 "the keys of the backups belong in the recovery kit");
    if (fnmatch("*/caxton", search.home, 0) == 0)
        add_tree(&search, search.home, slash != NULL ? slash + 1 : config->path, 1);
    if (strcmp(search.home, "/etc/caxton") == 0 && cx_exists("/etc/default/cx"))
        add_file(&search, "/etc/default/cx"); /* the units read it */
    add_command(&search, hook);
    add_url_files(&search, config->store);
    add_policies(&search, config);
    add_services(&search, config);
    add_agents(&search, config);
}

void cx_named_files_of_service(const cx_config *config, const json_t *service,
                               cx_named_files *files)
{
    CX_AUTO(cx_json_free)
    json_t *named = json_pack("{s:O*}", "version.json", json_object_get(service, "source"));
    CX_AUTO(cx_free)
    char *name = cx_format("cx-service/%s.yaml", cx_json_text_or_empty(service, "service"));
    CX_AUTO(free_search)
    struct search search = {.files = files,
                            .named_by = cx_json_text_or_empty(service, "source"),
                            .outside = "cx-service/files"};

    *files = (cx_named_files){.left_out = json_array()};
    add_item(&search, search.named_by, name);
    json_object_update(named, json_object_get(service, "references"));
    add_version(&search, config, cx_named_settings_of_service, named);
    add_settings(&search, "", (json_t *)(uintptr_t)service);
}

void cx_named_files_leave_out(cx_named_files *files, const char *path, bool on_purpose,
                              const char *reason)
{
    CX_AUTO(cx_json_free)
    json_t *entry = json_pack("{s:o, s:o, s:b}", "path", cx_json_text(path), "reason",
                              cx_json_text(reason), "on_purpose", on_purpose);

    for (size_t i = 0; i < json_array_size(files->left_out); i++)
        if (json_equal(json_array_get(files->left_out, i), entry))
            return;
    json_array_append(files->left_out, entry);
}

void cx_named_files_free(cx_named_files *files)
{
    for (size_t i = 0; i < files->count; i++) {
        cx_free(&files->items[i].path);
        cx_free(&files->items[i].name);
        cx_free(&files->items[i].named_by);
    }
    cx_free(&files->items);
    cx_json_free(&files->left_out);
    *files = (cx_named_files){0};
}
