#include "key_record.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "api/credentials.h"
#include "base/io.h"
#include "base/user.h"
#include "config/settings.h"
#include "pki/peer.h"
#include "take_keys.h"

enum { ASK_MS = 4000, FRESH_SECONDS = 60 * 60 };

const char backup_recorded_file[] = "recorded-keys.json";

void backup_key_record_free(backup_key_record *record)
{
    cx_json_free(&record->statement);
}

static bool ask_ca(cx_tls *tls, const char *url, const json_t *request, json_t **statement,
                   json_t *recorded, cx_err *err)
{
    static const char scheme[] = "https://";

    if (!cx_starts_with(url, scheme))
        return cx_fail(err, CX_CONFIG, "ca_url does not name the CA's server");

    CX_AUTO(cx_free)
    char *address = cx_strndup(url + strlen(scheme), strcspn(url + strlen(scheme), "/"));
    const cx_peer ca = {tls, CX_CA_SERVER_NAME, address, "/backup-keys"};

    return (cx_peer_call(&ca, request, ASK_MS, statement, err) &&
            cx_recorded_keys_merge(*statement, cx_tls_trust(tls), recorded, err)) ||
           cx_wrap(err, "the CA at %s", url);
}

bool backup_ask_recorded_keys(const char *url, const char *ca_file, const char *cluster,
                              json_t *node_ids, json_t *recorded, cx_err *err)
{
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_json_free)
    json_t *request = json_pack("{s:O}", "node_ids", node_ids), *statement = NULL;

    return cx_tls_open(&(cx_tls_files){.ca = ca_file, .cluster = cluster}, &tls, err) &&
           ask_ca(tls, url, request, &statement, recorded, err);
}

/* Root's pinned CA, if the host has one. */
static bool open_tls(const cx_config *config, cx_tls **tls, cx_err *err)
{
    CX_AUTO(cx_free)
    char *ca_file = cx_settings_opted_in(config) ? cx_settings_path(config, "trust/ca.crt")
                                                 : cx_config_cert(config, "ca.crt");

    return cx_tls_open(&(cx_tls_files){.ca = ca_file, .cluster = config->cluster}, tls, err);
}

static bool sign_request(const cx_config *config, const char *key, bool as_owner,
                         const cx_list *taken_back, json_t **request, cx_err *err)
{
    CX_AUTO(api_credentials_free) api_credentials signer = {0};
    CX_AUTO(cx_json_free)
    json_t *fields = json_pack("{s:s, s:s, s:s, s:o*}", "kind", "record_backup_key", "node_id",
                               config->node_id, "sign_key", key, "takes_back",
                               taken_back->count > 0 ? cx_json_texts(taken_back) : NULL);
    CX_AUTO(cx_free) char *text = cx_json_line(fields);
    CX_AUTO(cx_free) char *of_node = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};
    json_t *order = NULL;

    if ((!as_owner && !backup_act_as_node(config, &acting, err)) ||
        !api_credentials_find(config, as_owner, &signer, err))
        return false;
    if (as_owner && strcmp(signer.cert, of_node) == 0)
        return cx_fail(
                   err, CX_PERMISSION,
                   "--replace-key takes an owner's certificate, and you have none on this host") ||
               cx_hint(err, "copy ~/.config/caxton from the host where you have it");
    if (!cx_order_sign(text, signer.cert, signer.key, &order, err))
        return false;
    *request = json_pack("{s:o}", "order", order);
    return true;
}

static void judge_key(const cx_config *config, const json_t *recorded, const char *key,
                      backup_key_record *record)
{
    record->is_refused = !cx_recorded_keys_allow(recorded, config->node_id, key);
    record->is_recorded = !record->is_refused && json_object_get(recorded, config->node_id) != NULL;
}

static bool refresh_record(const cx_config *config, cx_tls *tls, const char *path, const char *key,
                           bool as_owner, const cx_list *taken_back, backup_key_record *record,
                           cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *request = NULL, *statement = NULL, *recorded = json_object();

    if (!sign_request(config, key, as_owner, taken_back, &request, err) ||
        !ask_ca(tls, config->ca_url, request, &statement, recorded, err))
        return false;

    CX_AUTO(cx_free) char *line = cx_json_line(statement);

    cx_json_free(&record->statement);
    record->statement = CX_TAKE(statement);
    judge_key(config, recorded, key, record);
    return cx_replace(path, 0644, cx_bytes_of(line), err);
}

bool backup_record_key(const cx_run *run, const cx_config *config, bool as_owner,
                       const cx_list *taken_back, backup_key_record *record, cx_err *err)
{
    CX_AUTO(cx_free) char *path = backup_key_path(run, backup_recorded_file);
    CX_AUTO(cx_free) char *public_path = backup_key_path(run, backup_trusted_file);
    CX_AUTO(cx_free) char *folder = backup_key_folder(run);
    CX_AUTO(cx_free) char *of_node = cx_config_beside(config, "backup");
    CX_AUTO(cx_json_free) json_t *recorded = json_object();
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    cx_minisign_public public_key;
    struct stat about;

    if (!cx_minisign_read_public(public_path, &public_key, err) || !open_tls(config, &tls, err))
        return !as_owner;

    CX_AUTO(cx_free) char *key = cx_repo_key_line(&public_key);

    if (!cx_json_read_file(path, 2 * CX_RECORDED_KEYS_MAX, &record->statement, err) ||
        !cx_recorded_keys_merge(record->statement, cx_tls_trust(tls), recorded, err))
        cx_json_free(&record->statement);
    judge_key(config, recorded, key, record);
    /* The CA must record neither a person's own key, nor one that root is about to replace. */
    if (!cx_path_is_within(folder, of_node) || access(folder, W_OK) != 0 ||
        backup_keys_are_exposed(folder))
        return !as_owner || cx_fail(err, CX_PERMISSION, "this host's keys are not yours") ||
               cx_hint(err,
                       "sudo caxton backup keygen, then sudo caxton backup records --replace-key");
    if (run->dry_run || (record->is_recorded && taken_back->count == 0 && stat(path, &about) == 0 &&
                         llabs(time(NULL) - about.st_mtime) < FRESH_SECONDS))
        return true;
    return refresh_record(config, tls, path, key, as_owner, taken_back, record, err) || !as_owner;
}
