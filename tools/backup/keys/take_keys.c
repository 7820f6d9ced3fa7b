#include "take_keys.h"

#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/kit/kit.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "base/user.h"
#include "config/settings.h"
#include "repo/read/content.h"

enum { KEY_FILE_MAX = 64 * 1024, TIMEOUT_MS = 15 * 1000, LOCK_MS = 10 * 60 * 1000 };

static const char exposed_file[] = "identity.exposed";

bool backup_keys_are_exposed(const char *folder)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, backup_sign_file);
    struct stat directory, key;

    return geteuid() == 0 && stat(folder, &directory) == 0 && directory.st_uid == 0 &&
           lstat(path, &key) == 0 && key.st_uid != 0;
}

bool backup_lock_keys(const char *folder, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, ".lock");

    return cx_lock_wait(path, LOCK_MS, fd, err);
}

/* ---- the change */

static bool write_earlier_key(const char *path, const cx_earlier_key *earlier, cx_err *err)
{
    CX_AUTO(cx_free) char *text = cx_earlier_key_text(earlier);

    return cx_replace(path, 0644, cx_bytes_of(text), err);
}

/* A host that the Ansible roles of 0.2.0 have set up has no sign.pub on its disk. The node's user can spoil sign.key, so that must
 * not stop the change. */
static bool derive_public_key(const char *folder, cx_minisign_public *key)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, backup_sign_file);
    CX_AUTO(cx_minisign_secret_free) cx_minisign_secret *secret = NULL;
    cx_err ignored;

    if (!cx_minisign_read_secret(path, &secret, &ignored))
        return false;
    cx_minisign_public_of(secret, key);
    return true;
}

/* At first it counts for nothing, and every destination is still to be listed. */
static bool retire_sign_key(const cx_config *config, const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *public_path = cx_path_join(folder, backup_trusted_file);
    CX_AUTO(cx_free) char *earlier_dir = cx_path_join(folder, "earlier-keys");
    CX_AUTO(cx_earlier_key_free)
    cx_earlier_key old = {.replaced_ms = cx_wall_ms(), .manifests = json_object()};
    CX_AUTO(cx_list_free) cx_list dests = {0};
    const bool has_public_key = cx_exists(public_path);

    if (!has_public_key && !derive_public_key(folder, &old.key))
        return true;
    if ((has_public_key && !cx_minisign_read_public(public_path, &old.key, err)) ||
        (!cx_policy_destinations(config, &dests, err) && err->code != CX_NOT_FOUND))
        return false;
    for (size_t i = 0; i < dests.count; i++)
        cx_list_take(&old.unlisted, cx_settings_destination(dests.items[i]));

    CX_AUTO(cx_free) char *id = cx_hex((cx_bytes){old.key.id, sizeof old.key.id});
    CX_AUTO(cx_free) char *path = cx_format("%s/listed-%s.pub", earlier_dir, id);

    return cx_make_folders(earlier_dir, 0755, NULL, err) && write_earlier_key(path, &old, err) &&
           cx_remove_file(public_path, err);
}

/* Into a new file: the old one may still be open in a process of its owner. */
static bool copy_to_root(const char *folder, const char *from, const char *to, cx_err *err)
{
    CX_AUTO(cx_free) char *source = cx_path_join(folder, from);
    CX_AUTO(cx_free) char *target = cx_path_join(folder, to);
    CX_AUTO(cx_kit_wipe) cx_buffer text = {0};

    return !cx_exists(source) || (cx_read_file(source, KEY_FILE_MAX, &text, err) &&
                                  cx_replace(target, 0600, cx_buffer_bytes(&text), err));
}

static bool mark_identity(const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *identity = cx_path_join(folder, backup_identity_file);
    CX_AUTO(cx_free) char *mark = cx_path_join(folder, exposed_file);

    return !cx_exists(identity) ||
           cx_replace(mark, 0644,
                      cx_bytes_of("The node's user may know identity.txt: caxton backup keygen "
                                  "--new-identity replaces it.\n"),
                      err);
}

/* It has the names and checksums of all files that were saved. */
static void remove_old_cache(const cx_config *config)
{
    static const char *const names[] = {"files", "index.ndjson"};
    CX_AUTO(cx_free) char *cache = backup_cache_dir(config);
    CX_AUTO(cx_user_free) cx_user node = cx_user_below_root(config->data_dir);
    CX_AUTO(cx_thread_stop_acting) cx_acting acting = cx_thread_act_as_user(&node);

    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(cache, names[i]);

        (void)unlink(path);
    }
}

bool backup_take_keys(const cx_config *config, const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *sign_key = cx_path_join(folder, backup_sign_file);
    CX_AUTO(cx_free) char *naming_key = cx_path_join(folder, cx_naming_file);
    CX_AUTO(cx_free) char *names_key = cx_path_join(folder, cx_names_file);

    remove_old_cache(config);
    return retire_sign_key(config, folder, err) && mark_identity(folder, err) &&
           copy_to_root(folder, backup_identity_file, backup_identity_file, err) &&
           (cx_exists(names_key) || copy_to_root(folder, cx_naming_file, cx_names_file, err)) &&
           cx_remove_file(naming_key, err) && cx_remove_file(sign_key, err);
}

/* ---- the old backups */

static bool list_backup(cx_repo *repo, const char *id, bool is_late, cx_earlier_key *old,
                        cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    if (!cx_repo_manifest(repo, id, &old->key, &manifest, &text, err))
        return cx_repo_is_damage(err);
    if (!is_late ||
        cx_repo_had_manifest(repo, id, &old->key, cx_buffer_bytes(&text), old->replaced_ms + 1))
        cx_earlier_key_list(old, cx_buffer_bytes(&text));
    return true;
}

/* The policy knows the keys of a destination. */
static char *complete_destination(const cx_config *config, const char *name)
{
    CX_AUTO(cx_list_free) cx_list dests = {0};
    cx_err ignored;

    (void)!cx_policy_destinations(config, &dests, &ignored);
    for (size_t i = 0; i < dests.count; i++) {
        CX_AUTO(cx_free) char *plain = cx_settings_destination(dests.items[i]);

        if (strcmp(plain, name) == 0)
            return cx_strdup(dests.items[i]);
    }
    return cx_strdup(name);
}

/* is_late: the old key may have signed more since the change, with any date. Only the storage's clock tells those apart. */
static bool list_destination(const cx_config *config, const char *dest, bool is_late,
                             cx_earlier_key *old, cx_err *err)
{
    const cx_repo_owner owner = {.cluster = config->cluster, .node_id = config->node_id};
    CX_AUTO(cx_free) char *with_keys = complete_destination(config, dest);
    CX_AUTO(cx_repo_close) cx_repo *repo = NULL;
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};

    if (!cx_repo_open(with_keys, &owner, &repo, err))
        return false;
    cx_dest_set_timeout(repo->dest, TIMEOUT_MS);
    /* An empty directory may be a disk that is not mounted. */
    if (!cx_repo_check_exists(repo, err) || !cx_repo_all_backups(repo, &stored, err))
        return false;
    for (size_t i = 0; i < stored.count; i++)
        if ((stored.items[i].arrived_ms <= old->replaced_ms ||
             stored.items[i].created_ms <= old->replaced_ms) &&
            !list_backup(repo, stored.items[i].id, is_late, old, err))
            return false;
    return true;
}

static bool complete_list(const cx_run *run, const cx_config *config, const char *path,
                          const cx_list *more, bool is_late, bool *changed, cx_err *err)
{
    CX_AUTO(cx_earlier_key_free) cx_earlier_key old = {0};
    CX_AUTO(cx_list_free) cx_list dests = {0};

    if (!cx_earlier_key_read(path, &old, err))
        return false;
    dests = old.unlisted;
    old.unlisted = (cx_list){0};

    const size_t waiting = dests.count, known = json_object_size(old.manifests);

    for (size_t i = 0; more != NULL && i < more->count; i++)
        if (!list_destination(config, more->items[i], false, &old, err))
            return false;
    for (size_t i = 0; i < dests.count; i++) {
        cx_err why;

        if (list_destination(config, dests.items[i], is_late, &old, &why))
            continue;
        cx_list_add(&old.unlisted, dests.items[i]);
        if (why.code != CX_NOT_FOUND)
            cx_remark(run,
                      "older backups count only once they are listed, which the next caxton backup "
                      "run tries again: %s",
                      why.message);
    }
    if (old.unlisted.count == waiting && json_object_size(old.manifests) == known)
        return true;
    *changed = true;
    return write_earlier_key(path, &old, err);
}

bool backup_list_old_backups(const cx_run *run, const cx_config *config, const char *folder,
                             const cx_list *more, bool is_late, bool *changed, cx_err *err)
{
    CX_AUTO(cx_free) char *pattern = cx_format("%s/earlier-keys/listed-*.pub", folder);
    CX_AUTO(globfree) glob_t files = {0};

    if (run->dry_run || geteuid() != 0 || glob(pattern, 0, NULL, &files) != 0)
        return true;
    for (size_t i = 0; i < files.gl_pathc; i++)
        if (!complete_list(run, config, files.gl_pathv[i], more, is_late, changed, err))
            return false;
    return true;
}

/* ---- the identity */

/* Recipients whose identities are kept elsewhere stay. */
static bool replace_recipient(const char *folder, const cx_age_identities *old,
                              const char *recipient, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, backup_recipients_file);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_age_recipients recipients = {0};

    if (cx_exists(path) && !cx_age_read_recipients(path, &recipients, err))
        return false;
    cx_buffer_addf(&text, "%s\n", recipient);
    for (size_t i = 0; i < recipients.count; i++) {
        CX_AUTO(cx_free) char *line = cx_age_recipient_text(recipients.keys[i]);
        cx_age_recipients listed = {.count = 1};

        memcpy(listed.keys[0], recipients.keys[i], sizeof listed.keys[0]);
        if (!backup_identity_fits(old, &listed))
            cx_buffer_addf(&text, "%s\n", line);
    }
    return cx_replace(path, 0644, cx_buffer_bytes(&text), err);
}

static bool add_identity(const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, backup_identity_file);
    CX_AUTO(cx_age_identities_free) cx_age_identities *old = NULL;
    CX_AUTO(cx_kit_wipe) cx_buffer old_text = {0};
    CX_AUTO(cx_free) char *recipient = NULL;
    CX_AUTO(cx_free_secret) char *identity = backup_new_identity(&recipient);

    if (!cx_age_read_identities(path, &old, err) ||
        !cx_read_file(path, KEY_FILE_MAX, &old_text, err))
        return false;

    CX_AUTO(cx_free_secret) char *text = cx_format("%s%s", identity, (const char *)old_text.data);

    return cx_replace(path, 0600, cx_bytes_of(text), err) &&
           replace_recipient(folder, old, recipient, err);
}

bool backup_renew_identity(const cx_run *run, const cx_config *config, const char *folder,
                           bool is_forced, bool *changed, cx_err *err)
{
    CX_AUTO(cx_free) char *mark = cx_path_join(folder, exposed_file);
    CX_AUTO(cx_free) char *identity = cx_path_join(folder, backup_identity_file);
    cx_age_recipients of_kits = {0};

    if (geteuid() != 0 || !cx_exists(mark) || !cx_exists(identity))
        return true;
    if (!backup_add_recovery_recipients(config, &of_kits, err))
        return false;
    if (of_kits.count == 0 && !is_forced) {
        cx_remark(run,
                  "the node's user may have kept a copy of %s, which opens new backups, too. A new "
                  "kit replaces it (sudo caxton backup kit), and so does sudo caxton backup keygen "
                  "--new-identity",
                  identity);
        return true;
    }
    *changed = true;
    return run->dry_run || (add_identity(folder, err) && cx_remove_file(mark, err));
}

bool backup_finish_taking_keys(const cx_run *run, const cx_config *config, const char *folder,
                               cx_err *err)
{
    CX_AUTO(cx_free) char *earlier = cx_path_join(folder, "earlier-keys");
    CX_AUTO(cx_fd_close) int lock = -1;
    bool changed;

    return run->dry_run || geteuid() != 0 || !cx_exists(earlier) ||
           (backup_lock_keys(folder, &lock, err) &&
            backup_renew_identity(run, config, folder, false, &changed, err) &&
            backup_list_old_backups(run, config, folder, NULL, true, &changed, err));
}
