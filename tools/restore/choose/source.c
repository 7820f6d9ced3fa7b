/* Opens the backup that is restored, and says how far it may be trusted. */
#include <malloc.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "choose.h"
#include "repo/flow.h"
#include "repo/home.h"

enum { RESTORE_BUFFER_BYTES = 32 * 1024 * 1024, SEARCH_BUFFER_BYTES = 1536 * 1024 };

/* Makes malloc keep freed buffers below this size. The kernel would clear each anew. */
static void keep_buffers(int bytes)
{
    mallopt(M_MMAP_THRESHOLD, bytes);
    mallopt(M_TRIM_THRESHOLD, 2 * bytes);
    /* Else each thread that waits for the storage would keep buffers of its own. */
    mallopt(M_ARENA_MAX, (int)cx_flow_processors() + 1);
}

bool restore_config(const cx_run *run, cx_config **config, cx_err *err)
{
    return cx_config_load(run->config_path, run->config_is_default, config, err);
}

static void list_needed(const cx_config *config, const char *keys, restore_backup *backup)
{
    CX_AUTO(cx_list_free) cx_list dests = {0};
    const cx_source *source = &backup->source;
    cx_err ignored;

    for (size_t i = 0; i < source->count; i++)
        if (cx_dest_folder(source->places[i].repo->dest) != NULL)
            cx_list_add(&backup->needed, cx_dest_folder(source->places[i].repo->dest));
    cx_list_add(&backup->needed, keys);
    if (source->options.identity != NULL)
        cx_list_add(&backup->needed, source->options.identity);
    if (source->options.kit.path != NULL)
        cx_list_add(&backup->needed, source->options.kit.path);
    if (source->options.trusted_key != NULL)
        cx_list_add(&backup->needed, source->options.trusted_key);
    if (cx_policy_destinations(config, &dests, &ignored))
        for (size_t i = 0; i < dests.count; i++)
            cx_list_add(&backup->needed, dests.items[i]); /* of a bucket there is no such file */
}

/* Tells whether the manifest is signed with this secret key, and only root can read that. */
static bool is_signed_by_root(const cx_manifest *manifest, const char *sign_key)
{
    CX_AUTO(cx_minisign_secret_free) cx_minisign_secret *secret = NULL;
    cx_minisign_public key;
    struct stat info;
    cx_err ignored;

    if (!manifest->has_signer || stat(sign_key, &info) < 0 || info.st_uid != 0 ||
        (info.st_mode & 077) != 0 || !cx_minisign_read_secret(sign_key, &secret, &ignored))
        return false;
    cx_minisign_public_of(secret, &key);
    return memcmp(&key, &manifest->signer, sizeof key) == 0;
}

/* Judges who has had a say in the backup. Owners and modes in one that root has signed are what the kernel told root. But a node
 * with a user of its own writes much of the content, and an earlier release gave it the key. Nobody knows who could sign on a
 * lost host. */
static void judge_key(const cx_config *config, const char *keys, restore_backup *backup)
{
    CX_AUTO(cx_free) char *sign_key = cx_path_join(keys, "sign.key");
    bool is_own = backup->source.options.trusted_key == NULL;
    bool is_earlier = false;
    struct stat info;
    bool has_node_user =
        config->path[0] != '\0' && stat(config->data_dir, &info) == 0 && info.st_uid != 0;

    backup->has_true_rights = is_own;
    for (size_t i = 0; i < backup->view.count; i++) {
        const cx_host_layer *layer = &backup->view.layers[i];

        is_earlier |= layer->has_path && layer->has_used_earlier_key;
        backup->has_true_rights &= !layer->has_path || is_signed_by_root(layer->manifest, sign_key);
    }
    backup->is_roots = backup->has_true_rights && !has_node_user;
    backup->is_key_shared = is_earlier || backup->source.trusts_kit ||
                            (is_own && cx_exists(sign_key) && !backup->is_roots);
}

bool restore_open(const cx_run *run, const cx_config *config, const cx_source_options *options,
                  bool restores, restore_backup *backup, cx_err *err)
{
    CX_AUTO(cx_free) char *keys = cx_backup_key_folder(run->config_path, run->config_is_default);
    const char *id = run->arg_count > 0 ? run->args[0] : NULL;
    cx_source *source = &backup->source;

    if (id != NULL && options->latest)
        return cx_fail(err, CX_USAGE, "an ID, --latest or --at, not two of them");
    keep_buffers(SEARCH_BUFFER_BYTES); /* packs of listings, but no tables that have grown */
    if (!cx_source_open(run, config, options, restores ? CX_SOURCE_TRUST : CX_SOURCE_ANY, source,
                        err) ||
        !cx_source_choose_view(source, id, !backup->skips_files, &backup->view, err))
        return false;
    backup->manifest = backup->view.main->manifest;
    backup->repo = source->repo;
    backup->identities = source->identities;
    judge_key(config, keys, backup);
    list_needed(config, keys, backup);
    if (backup->identities != NULL && !cx_host_view_index(&backup->view, &backup->index, err))
        return false;
    keep_buffers(RESTORE_BUFFER_BYTES);
    return true;
}

void restore_close(restore_backup *backup)
{
    cx_json_free(&backup->lost);
    cx_map_close(&backup->lost_paths);
    cx_list_free(&backup->changed);
    cx_list_free(&backup->needed);
    cx_content_index_free(&backup->index);
    cx_host_view_close(&backup->view);
    cx_source_close(&backup->source);
    *backup = (restore_backup){0};
}
