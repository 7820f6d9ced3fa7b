/* Loads config.yaml, and derives the values that follow from others or from the host. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/secret.h"
#include "base/text.h"
#include "config/address.h"
#include "config/advice.h"
#include "config/ca_dir.h"
#include "config/config_private.h"
#include "config/sender.h"
#include "config/settings.h"

static char *own_node_id(void)
{
    char name[HOST_NAME_MAX + 1] = "";
    cx_err err = {0};

    gethostname(name, sizeof name - 1);
    name[strcspn(name, ".")] = '\0';
    return cx_strdup(cx_check_id("node_id", name, &err) ? name : "node");
}

static char *own_advertise_addr(const char *bind_addr)
{
    if (!cx_address_is_any(bind_addr))
        return cx_strdup(bind_addr);

    CX_AUTO(cx_free) char *host = cx_address_own_host();
    CX_AUTO(cx_free)
    char *address = strchr(host, ':') != NULL ? cx_format("[%s]:0", host) : cx_format("%s:0", host);

    return cx_address_combine(address, bind_addr);
}

/* 0.0.0.0 means every address of the host. For a node that others know by an IPv6 address, that is [::]. */
static const char *listening_address(cx_config *config, const char *listens, const char *advertised)
{
    if (advertised[0] != '[' || listens[0] == '[' || !cx_address_is_any(listens))
        return listens;
    return cx_config_keep_text(config, cx_address_combine("[::]:0", listens));
}

static void derive_ca_dir(cx_config *config)
{
    CX_AUTO(cx_free)
    char *file = realpath(config->path, NULL) ?: cx_config_beside(config, "config.yaml");
    CX_AUTO(cx_free) char *pinned = cx_settings_path(config, "trust/ca.crt");
    cx_ca_dir found = cx_ca_dir_find(config->cert_dir, file, pinned);

    config->ca_dir = cx_config_keep_text(config, found.path);
    config->ca_dir_basis = found.is_by_pin ? CX_CA_BY_PIN : CX_CA_BY_PLACE;
    config->unproven_ca_dir =
        found.unproven != NULL ? cx_config_keep_text(config, found.unproven) : NULL;
}

/* Whoever has set message_retention has said how long the content of any message may stay. */
static int64_t default_failed_retention_ms(const cx_config *config)
{
    for (size_t i = 0; i < cx_config_row_count; i++)
        if (strcmp(cx_config_rows[i].name, "message_retention") == 0 &&
            config->memory->origins[i].source == FROM_FILE)
            return config->message_retention_ms;
    return INT64_C(30) * 86400000;
}

/* Sets the values that have no fixed default: they follow from other settings or from the host. */
static void derive_settings(cx_config *config)
{
    for (size_t i = 0; i < cx_config_row_count; i++)
        if (cx_config_rows[i].fallback == NULL && config->memory->origins[i].source == FROM_DEFAULT)
            config->memory->origins[i].source = DERIVED;
    if (config->failed_retention_ms == 0)
        config->failed_retention_ms = default_failed_retention_ms(config);
    if (config->node_id == NULL)
        config->node_id = cx_config_keep_text(config, own_node_id());
    if (config->ca_url == NULL)
        config->ca_url = "";
    if (config->store == NULL)
        config->store = "";
    if (config->ca_dir == NULL)
        derive_ca_dir(config);
    if (config->policy_dir == NULL)
        config->policy_dir = cx_config_keep_text(config, cx_config_beside(config, "policies"));
    if (config->advertise_addr == NULL)
        config->advertise_addr = cx_config_keep_text(config, own_advertise_addr(config->bind_addr));
    if (config->api_advertise_addr == NULL)
        config->api_advertise_addr = cx_config_keep_text(
            config, cx_address_is_any(config->api_addr)
                        ? cx_address_combine(config->advertise_addr, config->api_addr)
                        : cx_strdup(config->api_addr));
    config->bind_addr = listening_address(config, config->bind_addr, config->advertise_addr);
    config->api_addr = listening_address(config, config->api_addr, config->api_advertise_addr);
}

static void blame_unknown(const cx_conf *conf, cx_conf_errors *errors)
{
    CX_AUTO(cx_free) const char **names = cx_alloc(cx_config_row_count + 2, sizeof *names);
    const cx_conf_node *root = cx_conf_root(conf);
    const char *path = cx_conf_name(conf), *slash = strrchr(path, '/');

    for (size_t i = 0; i < cx_config_row_count; i++)
        names[i] = cx_config_rows[i].name;
    if (strcmp(slash != NULL ? slash + 1 : path, CX_SENDER_CONFIG) == 0)
        names[cx_config_row_count] = "nodes"; /* for cx_sender_read_nodes */
    if (root->kind == CX_CONF_MAP)
        cx_conf_only_keys(conf, root, "", names, errors);
    else if (root->kind != CX_CONF_NULL)
        cx_conf_blame(conf, root, NULL, "", "write `key: value`, one a line", errors,
                      "must be a group of keys, not %s", cx_conf_kind_word(root->kind));
}

/* conf NULL: only defaults. If there are findings, the caller only frees the config. */
static cx_config *build_config(const cx_conf *conf, cx_conf_errors *errors)
{
    cx_config *config = cx_alloc(1, sizeof *config);
    size_t before = errors->count;

    config->memory =
        cx_alloc(1, sizeof *config->memory + cx_config_row_count * sizeof(struct origin));
    config->path = cx_config_keep_text(config, cx_strdup(conf != NULL ? cx_conf_name(conf) : ""));
    if (conf != NULL)
        blame_unknown(conf, errors);
    for (size_t i = 0; i < cx_config_row_count; i++)
        cx_config_read_setting(config, &cx_config_rows[i], conf, errors);
    if (errors->count == before)
        derive_settings(config);
    return config;
}

/* Where root has found the CA. */
static void use_learned_ca_url(cx_config *config)
{
    CX_AUTO(cx_free) char *path = cx_settings_path(config, "ca_url");
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const struct setting *setting = cx_config_rows;
    cx_err ignored;

    if (!cx_settings_opted_in(config) || !cx_read_file(path, URL_MAX, &text, &ignored) ||
        text.size == 0)
        return;

    cx_bytes line = cx_secret_line(cx_buffer_bytes(&text));
    CX_AUTO(cx_free) char *url = cx_strndup((const char *)line.data, line.size);

    while (setting->offset != AT(ca_url))
        setting++;
    if (line.size > 0 && cx_config_set_url(config, setting, url, &ignored))
        config->memory->origins[setting - cx_config_rows] = (struct origin){LEARNED, 1, 1};
}

/* ---- public */

bool cx_config_load(const char *path, bool missing_ok, cx_config **config, cx_err *err)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;

    if (!cx_conf_read(path, &conf, &errors, err)) {
        if (err->code != CX_NOT_FOUND)
            return false;
        if (!missing_ok)
            return cx_advise_configuration(err, path);
        *err = (cx_err){0};
    }

    CX_AUTO(cx_config_free) cx_config *built = build_config(conf, &errors);

    if (errors.count > 0)
        return cx_conf_fail(&errors, err);
    built->configured_ca_url = built->ca_url;
    use_learned_ca_url(built);
    if (!cx_config_read_ports(built, err))
        return false;
    *config = CX_TAKE(built);
    return true;
}

void cx_config_free(cx_config **owner)
{
    if (*owner == NULL)
        return;
    cx_list_free(&(*owner)->seeds);
    cx_list_free(&(*owner)->tags);
    cx_list_free(&(*owner)->on_members_change);
    cx_list_free(&(*owner)->memory->texts);
    cx_free(&(*owner)->memory);
    cx_free(owner);
}

char *cx_config_cert(const cx_config *config, const char *name)
{
    return cx_path_join(config->cert_dir, name);
}

char *cx_config_run(const cx_config *config, const char *name)
{
    return cx_path_join(config->run_dir, name);
}

char *cx_config_data(const cx_config *config, const char *name)
{
    return cx_path_join(config->data_dir, name);
}

void cx_config_check_conf(const cx_conf *conf, cx_conf_errors *errors)
{
    cx_config *config = build_config(conf, errors);

    cx_config_free(&config);
}

char *cx_config_beside(const cx_config *config, const char *name)
{
    CX_AUTO(cx_free) char *absolute = realpath(config->path, NULL);

    if (absolute == NULL) /* no file, or stdin */
        return cx_path_join("/etc/caxton", name);
    *strrchr(absolute, '/') = '\0';
    return cx_path_join(absolute, name);
}

char *cx_config_results(const cx_config *config)
{
    return cx_format("%s-services/results.json", config->run_dir);
}
