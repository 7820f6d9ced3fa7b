#include "files.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/time.h"
#include "config/settings.h"
#include "gossip/crypt.h"
#include "health/action_files.h"
#include "pki/cert.h"
#include "pki/tls.h"
#include "policy/policy.h"
#include "policy/policy_strays.h"

enum { LOOK_AGAIN_MS = 60 * 1000 };

struct node_files {
    const cx_config *config;
    const cx_log *log;
    json_t *bad, *warnings;
    cx_config *stored; /* the configuration on disk; NULL: it can't be loaded */
    json_t *alerts;    /* the policy on disk; NULL likewise */
    char *stamps;      /* of the files as they were looked at */
    int64_t looked_ms;
};

static void add_fault(json_t *bad, const char *kind, const char *file, const cx_err *err)
{
    json_array_append_new(bad,
                          json_pack("{s:s, s:o, s:o}", "kind", kind, "file", cx_json_text(file),
                                    "message", cx_json_text(err->message)));
}

bool node_files_check_owner(const cx_config *config, const char *path, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_identity identity;

    if (!cx_cert_read(path, &cert, err) || !cx_cert_identity(cert, &identity, err))
        return false;
    if (identity.kind == CX_IDENTITY_NODE && strcmp(identity.name, config->node_id) == 0)
        return true;
    return cx_fail(err, CX_CERT_INVALID, "%s is of %s, but this is %s", path, identity.name,
                   config->node_id) ||
           cx_hint(err, "sudo caxton security issue --node-id %s", config->node_id);
}

/* ---- each kind of file, read as a start reads it */

/* The certificates of a folder: those of the node, or of the CA's service. */
static void look_at_certificates(const cx_config *config, const char *cluster, const char *folder,
                                 const char *own, json_t *bad)
{
    CX_AUTO(cx_free) char *ca = cx_path_join(folder, "ca.crt");
    CX_AUTO(cx_free) char *crl = cx_path_join(folder, "crl.pem");
    CX_AUTO(cx_free) char *cert = cx_path_join(own, "node.crt");
    CX_AUTO(cx_free) char *key = cx_path_join(own, "node.key");
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    cx_err err = {0};

    if (cx_tls_open(
            &(cx_tls_files){.ca = ca, .cert = cert, .key = key, .crl = crl, .cluster = cluster},
            &tls, &err) &&
        (own != folder || node_files_check_owner(config, cert, &err)))
        return;
    /* The CA's files may be closed to the node on purpose. */
    if (own == folder || err.code != CX_PERMISSION)
        add_fault(bad, "certificates", folder, &err);
}

static void look_at_ca(const cx_config *config, json_t *bad)
{
    CX_AUTO(cx_free) char *own = cx_path_join(config->ca_dir, "serve");

    if (cx_exists(own))
        look_at_certificates(config, NULL, config->ca_dir, own, bad);
}

static void look_at_keys(const cx_config *config, json_t *bad)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "gossip.keys");
    CX_AUTO(cx_keyring_close) cx_keyring *ring = NULL;
    cx_buffer text = {0};
    cx_err err = {0};

    /* A cluster of one may have none; one that has them can't start without. */
    if (!config->encrypt || !cx_exists(path))
        return;
    if (!cx_read_secret_file(path, CX_KEYRING_TEXT_MAX, &text, &err) ||
        !cx_keyring_parse(cx_buffer_bytes(&text), &ring, &err))
        add_fault(bad, "keys", path, &err);
    if (text.data != NULL)
        explicit_bzero(text.data, text.capacity);
    cx_buffer_free(&text);
}

static void look_at_configuration(node_files *files, json_t *bad)
{
    const char *path = files->config->path;
    cx_err err = {0};

    cx_config_free(&files->stored);
    if (path[0] != '\0' && !cx_config_load(path, false, &files->stored, &err))
        add_fault(bad, "configuration", path, &err);
}

static char *policy_path(const cx_config *config, const char *name)
{
    CX_AUTO(cx_free) char *base = cx_format("%s.yaml", name);

    return cx_path_join(config->policy_dir != NULL ? config->policy_dir : "", base);
}

static void look_at_policies(node_files *files, const cx_config *config, json_t *bad)
{
    cx_json_free(&files->alerts);
    for (size_t i = 0; cx_policy_names[i] != NULL; i++) {
        CX_AUTO(cx_free) char *path = cx_policy_own_file(cx_policy_names[i], config);
        CX_AUTO(cx_json_free) json_t *policy = NULL;
        cx_err err = {0};

        if (path != NULL && !cx_policy_load(cx_policy_names[i], NULL, config, &policy, &err))
            add_fault(bad, "policy", path, &err);
        if (strcmp(cx_policy_names[i], "alerts") == 0)
            files->alerts = CX_TAKE(policy);
    }
}

/* ---- warnings */

static void add_warning(json_t *warnings, const char *file, const char *message, const char *hint)
{
    CX_AUTO(cx_free) char *text = cx_format("%s: %s", message, hint);

    json_array_append_new(warnings, json_pack("{s:o, s:o}", "file", cx_json_text(file), "message",
                                              cx_json_text(text)));
}

/* The keys in `ignored` matter only while a node joins, or only to commands, or are not kept after a reload. */
static void warn_of_changes(const cx_config *running, const cx_config *stored, json_t *warnings)
{
    static const char *const ignored[] = {"seeds", "bootstrap_expect", "ca_url", "ca_dir",
                                          "log_level"};
    CX_AUTO(cx_json_free) json_t *before = cx_config_to_json(running, false);
    CX_AUTO(cx_json_free) json_t *after = cx_config_to_json(stored, false);
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    const char *key;
    json_t *value;

    for (size_t i = 0; i < CX_COUNT(ignored); i++)
        json_object_del(after, ignored[i]);
    json_object_foreach (after, key, value)
        if (!json_equal(value, json_object_get(before, key)))
            cx_buffer_addf(&message, "%s%s",
                           message.size > 0 ? ", " : "changed, but not in force: ", key);
    if (message.size > 0)
        add_warning(warnings, running->path, (const char *)message.data,
                    "`sudo systemctl restart caxton`");
}

static void find_warnings(node_files *files)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors strays = {0};

    cx_json_free(&files->warnings);
    files->warnings = json_array();
    cx_policy_find_strays(files->config, &strays, &strays);
    for (size_t i = 0; i < strays.count; i++)
        add_warning(files->warnings, strays.items[i].file, strays.items[i].message,
                    strays.items[i].hint);
    if (files->alerts != NULL)
        cx_action_check_files(files->alerts, files->warnings);
    if (files->stored != NULL)
        warn_of_changes(files->config, files->stored, files->warnings);
}

/* ---- when */

static void add_stamp(cx_buffer *stamps, const char *path)
{
    struct stat info = {0};

    if (path == NULL || stat(path, &info) < 0)
        info = (struct stat){0};
    cx_buffer_addf(stamps, "%llu %lld %lld.%ld %lld.%ld %o\n", (unsigned long long)info.st_ino,
                   (long long)info.st_size, (long long)info.st_mtim.tv_sec, info.st_mtim.tv_nsec,
                   (long long)info.st_ctim.tv_sec, info.st_ctim.tv_nsec, info.st_mode);
}

static char *stamps_of(const cx_config *config)
{
    static const char *const names[] = {"ca.crt",      "node.crt",         "node.key",
                                        "crl.pem",     "ca/ca.crt",        "ca/crl.pem",
                                        "gossip.keys", "ca/serve/node.crt"};
    CX_AUTO(cx_free) char *settings = cx_settings_file(config, "version.json");
    cx_buffer stamps = {0};

    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_free) char *path = cx_config_cert(config, names[i]);

        add_stamp(&stamps, path);
    }
    add_stamp(&stamps, settings);
    add_stamp(&stamps, config->path);
    add_stamp(&stamps, config->policy_dir);
    for (size_t i = 0; cx_policy_names[i] != NULL; i++) {
        CX_AUTO(cx_free) char *path = policy_path(config, cx_policy_names[i]);

        add_stamp(&stamps, path);
    }
    return cx_buffer_take_text(&stamps);
}

/* What was there before keeps its time; what is new is logged. */
static void compare_faults(node_files *files, json_t *bad)
{
    size_t at, old_at;
    json_t *item, *old;

    json_array_foreach (bad, at, item) {
        bool is_new = true;

        json_array_foreach (files->bad, old_at, old)
            if (json_equal(json_object_get(old, "file"), json_object_get(item, "file"))) {
                json_object_set(item, "since", json_object_get(old, "since"));
                is_new &=
                    !json_equal(json_object_get(old, "message"), json_object_get(item, "message"));
            }
        if (json_object_get(item, "since") == NULL)
            json_object_set_new(item, "since", cx_json_time(cx_wall_ms()));
        if (is_new)
            cx_log_write(files->log, CX_ERROR, "bad_file", "{s:O, s:O}", "file",
                         json_object_get(item, "file"), "message",
                         json_object_get(item, "message"));
    }
    if (json_array_size(bad) == 0 && json_array_size(files->bad) > 0)
        cx_log_write(files->log, CX_INFO, "files_good", NULL);
}

/* The next start will find its files by the configuration on disk, not by the one that runs. */
static const cx_config *next_config(const node_files *files)
{
    return files->stored != NULL ? files->stored : files->config;
}

static void find_faults(node_files *files)
{
    json_t *bad = json_array();
    const cx_config *config;

    look_at_configuration(files, bad);
    config = next_config(files);
    look_at_certificates(config, config->cluster, config->cert_dir, config->cert_dir, bad);
    look_at_keys(config, bad);
    look_at_policies(files, config, bad);
    look_at_ca(config, bad);
    compare_faults(files, bad);
    cx_json_free(&files->bad);
    files->bad = bad;
}

void node_files_look(node_files *files)
{
    char *stamps = stamps_of(next_config(files));
    bool is_same = files->stamps != NULL && strcmp(files->stamps, stamps) == 0;

    cx_free(&files->stamps);
    files->stamps = stamps;
    if (!is_same || cx_now_ms() - files->looked_ms >= LOOK_AGAIN_MS) {
        files->looked_ms = cx_now_ms();
        find_faults(files);
    }
    find_warnings(files);
}

json_t *node_files_warnings(const node_files *files)
{
    return files->warnings;
}

json_t *node_files_bad(const node_files *files)
{
    return files->bad;
}

node_files *node_files_open(const cx_config *config, const cx_log *log)
{
    node_files *files = cx_alloc(1, sizeof *files);

    *files =
        (node_files){.config = config, .log = log, .bad = json_array(), .warnings = json_array()};
    return files;
}

void node_files_close(node_files **owner)
{
    if (*owner == NULL)
        return;
    cx_json_free(&(*owner)->bad);
    cx_json_free(&(*owner)->warnings);
    cx_json_free(&(*owner)->alerts);
    cx_config_free(&(*owner)->stored);
    cx_free(&(*owner)->stamps);
    cx_free(owner);
}
