/* Opens what most commands of cx-backup need: configuration, repositories and keys. */
#include <string.h>
#include <unistd.h>

#include <sodium.h>

#include "backup.h"
#include "base/io.h"
#include "base/text.h"
#include "config/recovery.h"
#include "config/settings.h"
#include "config/workstation.h"
#include "pki/trust.h"
#include "repo/home.h"

enum { RECOVERING_MAX = 4 * 1024 * 1024 };

const char backup_identity_file[] = "identity.txt";
const char backup_recipients_file[] = "recipients.txt";
const char backup_sign_file[] = "sign.key";
const char backup_trusted_file[] = "sign.pub";

bool backup_config(const cx_run *run, cx_config **config, cx_err *err)
{
    return cx_config_load(run->config_path, run->config_is_default, config, err);
}

bool backup_act_as_node(const cx_config *config, cx_acting *acting, cx_err *err)
{
    CX_AUTO(cx_user_free) cx_user node = cx_user_below_root(config->data_dir);

    return node.uid == 0 || cx_act_as_user(&node, acting, err);
}

char *backup_cache_dir(const cx_config *config)
{
    return cx_config_data(config, ".cx-backup");
}

/* ---- repositories */

bool backup_policy_destinations(const cx_config *config, cx_list *dests, cx_err *err)
{
    CX_AUTO(cx_free) char *own = cx_policy_own_file("backup", config);

    if (own == NULL && !cx_need_host(config->path, err))
        return cx_wrap(err, "without --repo");
    return cx_policy_destinations(config, dests, err);
}

void backup_read_earlier_keys(const cx_config *config, cx_repo *repo)
{
    CX_AUTO(cx_free) char *folder = cx_backup_key_folder(config->path, false);

    if (config->path[0] != '\0')
        cx_repo_read_earlier_keys(repo, folder, config->node_id);
}

bool backup_check_recovered(const cx_run *run, const char *node_id, const char *name,
                            bool all_names, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("%s.recovering", run->config_path);
    CX_AUTO(cx_free) char *own = name != NULL ? cx_format("service %s", name) : cx_strdup("node");
    CX_AUTO(cx_json_free) json_t *recovery = NULL;
    const json_t *pending;
    size_t i;

    if (!cx_exists(path))
        return true;
    if (!cx_json_read_file(path, RECOVERING_MAX, &recovery, err))
        return cx_wrap(err, "it is not known what the recovery of this host has restored");
    if (!cx_json_has_text(recovery, "node_id", node_id))
        return true;
    json_array_foreach (json_object_get(recovery, "pending"), i, pending)
        if (json_is_string(pending) && (all_names || strcmp(json_string_value(pending), own) == 0))
            return cx_fail(err, CX_BUSY, "%s is not restored yet: its backups stay as they are",
                           json_string_value(pending)) ||
                   cx_hint(err, "run caxton recover again; its --give-up does without the data of "
                                "a service");
    return true;
}

bool backup_check_not_moving(const cx_run *run, cx_err *err)
{
    const cx_move_part part = run->dry_run ? CX_MOVE_NONE : cx_recovery_find_move(run->config_path);

    if (part == CX_MOVE_TAKEN_BACK)
        return cx_fail(err, CX_BUSY,
                       "the move to this host was taken back, so it stores and prunes nothing") ||
               cx_hint(err, "sudo caxton status says how to get at its data");
    if (part == CX_MOVE_HANDED_OVER)
        return cx_fail(err, CX_BUSY,
                       "this host has handed over, so it stores and prunes nothing") ||
               cx_hint(err, "sudo caxton move --undo takes an unfinished move back");
    return part != CX_MOVE_ARRIVING ||
           cx_fail(err, CX_BUSY,
                   "the move to this host is not finished, so it stores nothing yet") ||
           cx_hint(err, "run sudo caxton move --finish again");
}

bool backup_check_not_replaced(const cx_config *config, cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_free) char *crl = cx_config_cert(config, "crl.pem");
    CX_AUTO(cx_free) char *own = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_err why = {0};

    /* No other fault of these files may stop a backup. The certificate is judged as of its issue: it may have expired since. */
    if (!cx_settings_opted_in(config) || !cx_trust_open(ca, crl, NULL, &trust, &why) ||
        !cx_cert_read(own, &cert, &why) ||
        cx_trust_verify_signer(trust, cert, cx_cert_not_before_ms(cert) + CX_CERT_BACKDATE_MS,
                               false, &why) ||
        why.code != CX_REVOKED)
        return true;
    cx_fail(err, CX_REVOKED,
            "%s was removed or replaced: its certificate is revoked, so this host "
            "does not write to the cluster's storage",
            config->node_id);
    return cx_hint(err, "caxton backup create --repo DIR saves its data elsewhere");
}

bool backup_limit(const cx_config *config, const cx_dest_limits *given, cx_repo *repo, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *of_policy = cx_policy_destination(config, repo->dest_text);

    return cx_dest_limit(repo->dest, given, of_policy, err);
}

/* A host without a configuration has no node of its own; what it writes has the host's name. */
static bool open_repo(const cx_config *config, const backup_place *place, const char *dest,
                      cx_repo **repo, cx_err *err)
{
    bool is_own = config->path[0] != '\0' || place->is_written;
    const cx_repo_owner owner = {
        .cluster = place->cluster == NULL && is_own ? config->cluster : place->cluster,
        .node_id = place->node_id == NULL && is_own ? config->node_id : place->node_id,
        .own_cluster = config->cluster,
        .own_node_id = config->node_id,
    };
    CX_AUTO(cx_free) char *whole = cx_policy_complete_dest(config, dest);

    if (!cx_repo_open(whole, &owner, repo, err))
        return false;
    backup_read_earlier_keys(config, *repo);
    (*repo)->name = cx_strdup(place->name);
    if (place->is_written)
        cx_dest_allow_new((*repo)->dest);
    (*repo)->finds_name = !place->is_written && (place->repos.count > 0 || !is_own);
    return backup_limit(config, &place->limits, *repo, err);
}

bool backup_open_repos(const cx_config *config, const backup_place *place, backup_repos *repos,
                       cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list from_policy = {0};
    const cx_list *dests = &place->repos;

    if (dests->count == 0) {
        if (!backup_policy_destinations(config, &from_policy, err))
            return false;
        dests = &from_policy;
    }
    repos->items = cx_alloc(dests->count, sizeof(cx_repo *));
    for (size_t i = 0; i < dests->count; i++) {
        CX_AUTO(cx_repo_close) cx_repo *repo = NULL;

        if (!open_repo(config, place, dests->items[i], &repo, err))
            return false;
        repos->items[repos->count++] = CX_TAKE(repo);
    }
    return true;
}

void backup_add_place(const cx_run *run, const cx_repo *repo, json_t *json)
{
    if (run->table)
        return;
    json_object_set_new(json, "dest", cx_json_text(cx_dest_text(repo->dest)));
    json_object_set_new(json, "cluster", cx_json_text(repo->cluster));
    json_object_set_new(json, "node_id", cx_json_text(repo->node_id));
}

void backup_close_repos(backup_repos *repos)
{
    for (size_t i = 0; i < repos->count; i++)
        cx_repo_close(&repos->items[i]);
    cx_free(&repos->items);
    *repos = (backup_repos){0};
}

bool backup_open_repo(const cx_config *config, const backup_place *place, cx_repo **repo,
                      cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list from_policy = {0};

    if (place->repos.count > 0)
        return open_repo(config, place, place->repos.items[0], repo, err);
    return backup_policy_destinations(config, &from_policy, err) &&
           open_repo(config, place, from_policy.items[0], repo, err);
}

bool backup_has_newer(const cx_stored_backups *stored, size_t at)
{
    for (size_t i = at + 1; i < stored->count; i++)
        if (stored->items[i].is_complete &&
            cx_stored_has_name(&stored->items[i], stored->items[at].name))
            return true;
    return false;
}

bool backup_choose_ids(cx_repo *repo, bool all, bool all_names, cx_list *ids, cx_err *err)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};
    bool every_name;

    if (!cx_repo_all_backups(repo, &stored, err))
        return false;
    every_name = all_names ? repo->name == NULL : cx_repo_is_name_open(repo, &stored);
    for (size_t i = 0; i < stored.count; i++)
        if (stored.items[i].is_complete &&
            (every_name || cx_repo_has_name(repo, &stored.items[i])) &&
            (all || !backup_has_newer(&stored, i)))
            cx_list_add(ids, stored.items[i].id);
    return ids->count > 0 || cx_fail(err, CX_NOT_FOUND, "%s has no backup of node %s",
                                     cx_dest_name(repo->dest), repo->node_id);
}

void backup_remark_other_names(const cx_run *run, const cx_repo *repo, const cx_list *names)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    for (size_t i = 0; i < names->count; i++)
        cx_buffer_addf(&text, "%s%s", i > 0 ? ", " : "", names->items[i]);
    if (names->count > 0)
        cx_remark(run, "%s also has backups of %.300s: --all-names includes them",
                  cx_dest_name(repo->dest), (const char *)text.data);
}

/* ---- keys */

char *backup_sibling_path(const char *path, const char *name)
{
    const char *slash = strrchr(path, '/');
    CX_AUTO(cx_free)
    char *folder = slash == NULL ? cx_strdup(".") : cx_strndup(path, (size_t)(slash - path) + 1);

    return cx_path_join(folder, name);
}

char *backup_key_folder(const cx_run *run)
{
    return cx_backup_key_folder(run->config_path, run->config_is_default);
}

char *backup_key_path(const cx_run *run, const char *name)
{
    CX_AUTO(cx_free) char *folder = backup_key_folder(run);

    return cx_path_join(folder, name);
}

bool backup_add_recovery_recipients(const cx_config *config, cx_age_recipients *recipients,
                                    cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *recovery = cx_settings_recovery(config);

    for (size_t i = 0; i < json_array_size(recovery); i++) {
        const char *text = cx_json_text_or_empty(json_array_get(recovery, i), "recipient");
        cx_age_recipients added = {0};

        if (!cx_age_add_recipient(&added, text, err) ||
            (!cx_age_recipients_include(recipients, &added) &&
             !cx_age_add_recipient(recipients, text, err)))
            return cx_wrap(err, "the recovery recipients of the settings");
    }
    return true;
}

/* A user's own keys are not the node's: the cluster's kit does not open that user's backups. */
static bool read_own_recipients(const cx_run *run, cx_age_recipients *recipients, cx_err *err)
{
    CX_AUTO(cx_free) char *path = backup_key_path(run, backup_recipients_file);
    CX_AUTO(cx_free) char *folder = backup_key_folder(run);
    CX_AUTO(cx_free) char *of_node = cx_backup_key_folder(run->config_path, false);
    CX_AUTO(cx_config_free) cx_config *config = NULL;

    return cx_age_read_recipients(path, recipients, err) &&
           (strcmp(folder, of_node) != 0 ||
            (backup_config(run, &config, err) &&
             backup_add_recovery_recipients(config, recipients, err)));
}

bool backup_open_keys(const cx_run *run, const backup_key_options *options, backup_keys *keys,
                      cx_err *err)
{
    CX_AUTO(cx_free)
    char *sign = options->sign_key != NULL ? cx_strdup(options->sign_key)
                                           : backup_key_path(run, backup_sign_file);

    if (!(options->recipients_file != NULL
              ? cx_age_read_recipients(options->recipients_file, &keys->recipients, err)
              : read_own_recipients(run, &keys->recipients, err)) ||
        !cx_minisign_read_secret(sign, &keys->sign_key, err)) {
        if (err->code == CX_NOT_FOUND)
            return geteuid() == 0
                       ? cx_hint(err, "sudo caxton backup keygen makes the keys")
                       : cx_hint(err, "root backs up an installed host: run this with sudo. For "
                                      "files of your own, caxton backup keygen makes the keys");
        return false;
    }

    CX_AUTO(cx_free) char *folder = backup_sibling_path(sign, "");

    return cx_naming_open(folder, keys->sign_key, &keys->naming, &keys->names, err);
}

void backup_close_keys(backup_keys *keys)
{
    cx_minisign_secret_free(&keys->sign_key);
    sodium_memzero(&keys->naming, sizeof keys->naming);
    sodium_memzero(&keys->names, sizeof keys->names);
}

bool backup_read_newest(cx_repo *repo, const cx_stored_backups *stored,
                        const cx_minisign_public *key, backup_newest *newest, cx_err *err)
{
    return cx_content_newest(repo, stored, false, key, &newest->last, err) &&
           cx_content_newest(repo, stored, true, key, &newest->last_full, err);
}

void backup_free_newest(backup_newest *newest)
{
    cx_manifest_free(&newest->last);
    cx_manifest_free(&newest->last_full);
}

bool backup_read_recipients(const cx_run *run, cx_age_recipients *recipients, cx_err *err)
{
    CX_AUTO(cx_free) char *path = backup_key_path(run, backup_recipients_file);

    return !cx_exists(path) || read_own_recipients(run, recipients, err);
}

json_t *backup_opens_for_all(const cx_age_recipients *recipients, const cx_age_recipients *today)
{
    if (recipients->count == 0 || today->count == 0)
        return json_null();
    return json_boolean(cx_age_recipients_include(recipients, today));
}

bool backup_is_for(const cx_manifest *manifest, const cx_age_recipients *recipients)
{
    return cx_age_recipients_include(&manifest->recipients, recipients) &&
           cx_age_recipients_include(recipients, &manifest->recipients);
}

bool backup_trusted_key(const cx_run *run, const char *file, cx_repo *repo, cx_minisign_public *key,
                        bool *is_trusted, cx_err *err)
{
    CX_AUTO(cx_free) char *path = backup_key_path(run, backup_trusted_file);

    *is_trusted = file != NULL || cx_exists(path);
    repo->accepts_earlier_keys = true;
    if (file != NULL)
        return cx_repo_trust_only(repo, file, key, err);
    return *is_trusted ? cx_minisign_read_public(path, key, err) : cx_repo_sign_key(repo, key, err);
}
