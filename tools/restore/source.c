/* Which backup is restored, and whether it may be trusted. */
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "repo/home.h"
#include "restore.h"

bool restore_config(const cx_run *run, cx_config **config, cx_err *err)
{
    return cx_config_load(run->config_path, run->config_is_default, config, err);
}

static bool open_repo(const cx_config *config, const restore_source *source, cx_repo **repo,
                      cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list from_policy = {0};
    CX_AUTO(cx_free) char *keys = cx_backup_key_folder(config->path, false);
    bool is_node = config->path[0] != '\0';
    const cx_repo_owner owner = {
        .cluster = source->cluster == NULL && is_node ? config->cluster : source->cluster,
        .node_id = source->node_id == NULL && is_node ? config->node_id : source->node_id,
        .own_cluster = config->cluster,
        .own_node_id = config->node_id,
    };

    if ((source->repo == NULL && !cx_policy_destinations(config, &from_policy, err)) ||
        !cx_repo_open(source->repo != NULL ? source->repo : from_policy.items[0], &owner, repo,
                      err))
        return false;
    if (is_node)
        cx_repo_read_earlier_keys(*repo, keys, config->node_id);
    (*repo)->name = cx_strdup(source->name);
    (*repo)->finds_name = source->repo != NULL || !is_node;

    CX_AUTO(cx_json_free) json_t *of_policy = cx_policy_destination(config, (*repo)->dest_text);

    return cx_dest_limit((*repo)->dest, &source->limits, of_policy, err);
}

static char *keys_folder(const cx_run *run)
{
    return cx_backup_key_folder(run->config_path, run->config_is_default);
}

static void list_needed(const cx_run *run, const cx_config *config, const restore_source *source,
                        restore_backup *backup)
{
    CX_AUTO(cx_list_free) cx_list dests = {0};
    const char *repo = cx_dest_folder(backup->repo->dest);
    cx_err ignored;

    if (repo != NULL)
        cx_list_add(&backup->needed, repo);
    cx_list_take(&backup->needed, keys_folder(run));
    if (source->identity != NULL)
        cx_list_add(&backup->needed, source->identity);
    if (source->trusted_key != NULL)
        cx_list_add(&backup->needed, source->trusted_key);
    if (cx_policy_destinations(config, &dests, &ignored))
        for (size_t i = 0; i < dests.count; i++)
            cx_list_add(&backup->needed, dests.items[i]); /* of a bucket there is no such file */
}

/* Whether the key that signs is here, and only root can read it. */
static bool is_only_roots(const char *sign_key)
{
    struct stat info;

    return stat(sign_key, &info) == 0 && info.st_uid == 0 && (info.st_mode & 077) == 0;
}

/* The trusted key is one in a folder that only root can write, or one that the operator names.
 * The repository's own key proves nothing: whoever can write to the repository can replace it. */
static bool trusted_key(const cx_run *run, const restore_source *source, bool restores,
                        restore_backup *backup, cx_minisign_public *key, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = keys_folder(run);
    CX_AUTO(cx_free)
    char *path = source->trusted_key != NULL ? cx_strdup(source->trusted_key)
                                             : cx_path_join(folder, "sign.pub");

    CX_AUTO(cx_free) char *sign_key = cx_path_join(folder, "sign.key");

    backup->is_trusted = source->trusted_key != NULL || cx_exists(path);
    backup->is_roots = source->trusted_key == NULL && is_only_roots(sign_key);
    backup->is_key_shared = source->trusted_key == NULL && cx_exists(sign_key) && !backup->is_roots;
    backup->repo->accepts_earlier_keys = source->trusted_key == NULL;
    if (backup->is_trusted)
        return cx_minisign_read_public(path, key, err);
    if (!restores)
        return cx_repo_sign_key(backup->repo, key, err);
    cx_fail(err, CX_USAGE, "--trusted-key is missing, and %s does not exist", path);
    return cx_hint(err,
                   "use the node's sign.pub: without it, files from anybody could be restored");
}

/* Which identity would open it. */
static bool name_recipients(const cx_manifest *manifest, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};

    for (size_t i = 0; i < manifest->recipients.count; i++) {
        CX_AUTO(cx_free) char *name = cx_age_recipient_text(manifest->recipients.keys[i]);

        cx_buffer_addf(&names, "%s%s", i > 0 ? " or " : "", name);
    }
    if (names.size == 0)
        return false;
    return cx_hint(err, "it opens with the identity of %s", (const char *)names.data);
}

bool restore_open(const cx_run *run, const cx_config *config, const restore_source *source,
                  bool restores, restore_backup *backup, cx_err *err)
{
    CX_AUTO(cx_free) char *id = NULL;
    CX_AUTO(cx_free) char *folder = keys_folder(run);
    CX_AUTO(cx_free) char *own_identity = cx_path_join(folder, "identity.txt");
    const char *identity = source->identity;
    cx_minisign_public key;

    if (identity == NULL && cx_exists(own_identity))
        identity = own_identity;
    if (restores && identity == NULL) {
        cx_fail(err, CX_USAGE, "--identity is missing, and %s does not exist", own_identity);
        return cx_hint(err, "use identity.txt of cx-backup keygen, or of the recovery kit");
    }
    if ((identity != NULL && !cx_age_read_identities(identity, &backup->identities, err)) ||
        !open_repo(config, source, &backup->repo, err) ||
        (restores && !trusted_key(run, source, restores, backup, &key, err)) ||
        !restore_choose(run, source, backup, &key, &id, err) ||
        (!restores && !trusted_key(run, source, restores, backup, &key, err)) ||
        !cx_repo_manifest(backup->repo, id, &key, &backup->manifest, NULL, err))
        return false;
    if (backup->repo->has_used_earlier_key) { /* nobody knows who could sign on the lost host */
        backup->is_roots = false;
        backup->is_key_shared = true;
    }
    list_needed(run, config, source, backup);
    if (backup->identities == NULL)
        return true;
    if (!cx_content_load_index(backup->repo, backup->manifest, backup->identities, &backup->index,
                               err))
        return err->code == CX_PERMISSION ? name_recipients(backup->manifest, err) : false;
    return true;
}

void restore_close(restore_backup *backup)
{
    cx_json_free(&backup->lost);
    cx_map_close(&backup->lost_paths);
    cx_list_free(&backup->needed);
    cx_content_index_free(&backup->index);
    cx_age_identities_free(&backup->identities);
    cx_manifest_free(&backup->manifest);
    cx_repo_close(&backup->repo);
}
