#include "config/workstation.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "config/sender.h"

const char cx_config_default[] = "/etc/caxton/config.yaml";
static const char copy_directory[] = "settings.cache"; /* beside the configuration */
static const char enabled_unit[] = "/etc/systemd/system/multi-user.target.wants/caxton.service";
static const char no_host[] = "this needs the host of a node, and this machine is a workstation";

/* The package closes /etc/caxton to others, also where it is empty. Then the unit shows whether there is a node. */
static bool is_default_missing(void)
{
    if (access(cx_config_default, F_OK) == 0)
        return false;
    return errno == ENOENT || (!cx_exists(enabled_unit) &&
                               !cx_exists("/run/systemd/units/invocation:cx-gossip.service"));
}

static bool has_only_client_keys(const json_t *values)
{
    const char *key;
    json_t *value;

    json_object_foreach ((json_t *)values, key, value) {
        CX_AUTO(cx_free) char *word = cx_format(" %s ", key);
        bool is_set = strchr(cx_json_text_or_empty(value, "origin"), ':') != NULL;

        if (is_set ? strstr(" cluster node_id api_addr ca_url seeds cert_dir bootstrap_expect ",
                            word) == NULL
                   : strcmp(key, "api_addr") == 0)
            return false;
    }
    return true;
}

char *cx_person_path(const char *name)
{
    const char *caller = getenv("SUDO_USER"), *home = getenv("HOME");
    bool by_sudo = geteuid() == 0 && caller != NULL && caller[0] != '\0';

    if (by_sudo || home == NULL || home[0] != '/') {
        const struct passwd *entry = by_sudo ? getpwnam(caller) : getpwuid(geteuid());

        home = entry != NULL ? entry->pw_dir : "";
    }
    if (home[0] != '/')
        return NULL;

    CX_AUTO(cx_free) char *folder = cx_path_join(home, ".config/caxton");

    return name[0] != '\0' ? cx_path_join(folder, name) : CX_TAKE(folder);
}

char *cx_client_config_path(const char *path)
{
    CX_AUTO(cx_free)
    char *own =
        path == cx_config_default && is_default_missing() ? cx_person_path("config.yaml") : NULL;

    return cx_strdup(own != NULL && cx_exists(own) ? own : path);
}

bool cx_config_load_client(const char *path, bool missing_ok, cx_config **config, cx_err *err)
{
    CX_AUTO(cx_free) char *chosen = cx_client_config_path(path);
    CX_AUTO(cx_free) char *sender = NULL;

    if (path == cx_config_default && access(chosen, R_OK) != 0 && errno == EACCES &&
        !cx_sender_find(&sender, err))
        return false;
    return cx_config_load(sender != NULL ? sender : chosen, missing_ok, config, err);
}

bool cx_config_is_workstation(const cx_config *config)
{
    if (config->path[0] == '\0' || strcmp(config->path, cx_config_default) == 0 ||
        cx_config_is_sender(config))
        return false;

    CX_AUTO(cx_json_free) json_t *values = cx_config_to_json(config, true);
    CX_AUTO(cx_free) char *person = cx_config_beside(config, "operator.crt");
    CX_AUTO(cx_free) char *node = cx_config_cert(config, "node.crt");

    /* A person may work with one cluster from a host of another one. */
    return has_only_client_keys(values) && (cx_exists(person) || !cx_exists(node));
}

bool cx_config_uses_systemd(const char *path)
{
    return cx_exists("/run/systemd/system") &&
           (strcmp(path, cx_config_default) == 0 || cx_is_same_file(path, cx_config_default));
}

bool cx_config_is_enabled_host(const cx_config *config)
{
    return strcmp(config->path, cx_config_default) == 0 && cx_exists(enabled_unit);
}

char *cx_workstation_file(const cx_config *config, const char *name)
{
    CX_AUTO(cx_free) char *copy = cx_config_beside(config, copy_directory);
    CX_AUTO(cx_free) char *path = cx_path_join(copy, name);

    return cx_exists(path) && cx_config_is_workstation(config) ? CX_TAKE(path) : NULL;
}

bool cx_workstation_refresh(const cx_config *config, int64_t timeout_ms, cx_err *err)
{
    if (!cx_config_is_workstation(config))
        return true;

    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-config");
    CX_AUTO(cx_free) char *copy = cx_config_beside(config, copy_directory);
    const char *argv[] = {program,    "pull",       "--policies", "--force", "--json", "--quiet",
                          "--config", config->path, "--",         copy,      NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = timeout_ms, .output_max = 65536};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *failure = NULL;

    if (cx_proc_run(&spec, &result, err)) {
        if (result.status == 0)
            return true;
        if (!result.timed_out && cx_json_parse(cx_buffer_bytes(&result.errors), spec.output_max,
                                               "cx-config pull", &failure, err))
            (void)!cx_err_from_json(failure, err);
        else
            cx_fail(err, CX_UNAVAILABLE, "cx-config pull %s",
                    result.timed_out ? "took too long" : "failed");
    }
    return cx_wrap(err, "the policies in use may not be the cluster's newest");
}

bool cx_need_host(const char *path, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    cx_err ignored;

    return !cx_config_load_client(path[0] != '\0' ? path : cx_config_default, false, &config,
                                  &ignored) ||
           !cx_config_is_workstation(config) || cx_fail(err, CX_UNAVAILABLE, "%s", no_host);
}

void cx_advise_on_node(cx_err *err, const char *path, const char *program, const char *command,
                       const char *typed)
{
    static const char *const places[] = {"/etc/caxton", "/var/lib/caxton", "/var/log/caxton",
                                         "/run/caxton"};
    bool is_of_ca = strcmp(program, "cx-ca") == 0 && strcmp(command, "refresh") != 0 &&
                    strcmp(command, "certify") != 0;
    bool names_place = false;
    cx_err ignored;

    for (size_t i = 0; i < CX_COUNT(places); i++)
        names_place |= strstr(err->message, places[i]) != NULL;
    /* cx-restore also runs on a host that has lost its configuration, and its own hints say how. */
    if (names_place && strcmp(program, "cx-restore") != 0 && !cx_need_host(path, &ignored))
        cx_wrap(err, "this needs the host of %s", is_of_ca ? "the CA" : "a node");
    else if (strstr(err->message, no_host) == NULL)
        return;
    cx_hint(err, "caxton on-node NODE -- %s …", typed);
}
