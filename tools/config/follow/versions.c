#include "versions.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <string.h>
#include <sys/acl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "config/settings.h"
#include "policy/settings_tree.h"

enum { LOCK_MS = 150 * 1000 }; /* longer than the hook may run */

/* Each stands before the directory that holds it. */
static const char *const tree_directories[] = {"policies",       "services", "secrets",
                                               "files/runbooks", "files",    ""};

static char *path_of(const cx_config *config, const char *directory, const char *id,
                     const char *suffix)
{
    CX_AUTO(cx_free) char *name = cx_format("%s/%s%s", directory, id, suffix);

    return cx_settings_path(config, name);
}

/* ---- who reads a secret */

/* Lets the node's user read a file of mode 0600, and those of the named users (may be NULL) that exist. */
static bool grant_reading(const cx_config *config, int fd, const char *path, const json_t *users,
                          cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    uid_t node = follow_node_user(config).uid;

    if (node != geteuid())
        cx_buffer_addf(&text, "user:%u:r,", node);
    for (size_t i = 0; i < json_array_size(users); i++) {
        const struct passwd *user = getpwnam(json_string_value(json_array_get(users, i)));

        if (user != NULL && user->pw_uid != node && user->pw_uid != geteuid())
            cx_buffer_addf(&text, "user:%u:r,", user->pw_uid);
    }
    if (text.size == 0) /* the mode also ends the rights of an earlier list */
        return fchmod(fd, 0600) == 0 || cx_fail_errno(err, "set who may read %s", path);
    cx_buffer_add_text(&text, "user::rw,group::-,mask::r,other::-");

    acl_t list = acl_from_text((const char *)text.data);
    const bool is_set =
        acl_set_fd(fd, list) == 0 ||
        (errno == EOPNOTSUPP && fchmod(fd, 0400) == 0 && fchown(fd, node, (gid_t)-1) == 0) ||
        cx_fail_errno(err, "set who may read %s", path);

    acl_free(list);
    return is_set;
}

/* In a tree that has been replaced, no description's user reads a secret. */
static bool grant_secrets(const cx_config *config, const char *tree, bool is_replaced, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *secrets = cx_settings_secret_users(config, tree);
    const char *name;
    json_t *users;

    json_object_foreach (secrets, name, users) {
        CX_AUTO(cx_free) char *path = cx_format("%s/secrets/%s", tree, name);
        CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

        if (fd < 0)
            return cx_fail_errno(err, "open %s", path);
        if (!grant_reading(config, fd, path, is_replaced ? NULL : users, err))
            return false;
    }
    return true;
}

/* ---- trees */

/* Checks count their grace from the time of a description or policy, so an unchanged file keeps its time. */
static bool keep_time(const cx_config *config, int fd, const settings_file *file, cx_err *err)
{
    CX_AUTO(cx_free) char *previous = path_of(config, "current", file->path, "");
    CX_AUTO(cx_buffer_free) cx_buffer content = {0};
    struct stat about;

    return stat(previous, &about) < 0 ||
           !cx_read_file(previous, file->content.size, &content, err) ||
           !cx_bytes_equal(cx_buffer_bytes(&content), cx_buffer_bytes(&file->content)) ||
           futimens(fd, (struct timespec[]){about.st_atim, about.st_mtim}) == 0 ||
           cx_fail_errno(err, "set the time of %s", file->path);
}

static bool write_file(const cx_config *config, const char *tree, const settings_file *file,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(tree, file->path);
    bool is_secret = settings_is_secret(file->path);
    bool is_public = cx_starts_with(file->path, "files/");
    mode_t mode = is_secret ? 0600 : !is_public ? 0640 : file->is_executable ? 0755 : 0644;
    CX_AUTO(cx_fd_close) int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);

    if (fd < 0 || (mode == 0640 && fchown(fd, (uid_t)-1, follow_node_user(config).gid) < 0))
        return cx_fail_errno(err, "create %s", file->path);
    return (!is_secret || grant_reading(config, fd, file->path, NULL, err)) &&
           cx_write_all(fd, cx_buffer_bytes(&file->content), file->path, err) &&
           keep_time(config, fd, file, err) &&
           (fsync(fd) == 0 || cx_fail_errno(err, "fsync %s", file->path));
}

static bool check_tree(const char *tree, cx_err *err)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};

    cx_settings_check_tree(tree, &errors);
    return errors.count == 0 || cx_conf_fail(&errors, err);
}

static bool write_tree(const cx_config *config, const char *tree, const settings_version *version,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *manifest = cx_path_join(tree, "version.json");
    CX_AUTO(cx_list_free) cx_list directories = {0};
    const char *text = cx_json_text_or_empty(json_object_get(version->package, "order"), "text");
    bool ok = cx_remove_tree(tree, err);

    for (size_t i = 0; ok && i < CX_COUNT(tree_directories); i++) {
        cx_list_take(&directories, cx_path_join(tree, tree_directories[i]));
        ok = cx_make_folders(directories.items[i], 0755, NULL, err);
    }
    for (size_t i = 0; ok && i < version->files.count; i++)
        ok = write_file(config, tree, &version->files.items[i], err);
    ok = ok && check_tree(tree, err) && grant_secrets(config, tree, false, err) &&
         cx_replace(manifest, 0644, cx_bytes_of(text), err);
    for (size_t i = 0; ok && i < directories.count; i++)
        ok = cx_sync_folder(directories.items[i], err);
    return ok;
}

static bool switch_tree(const cx_config *config, const char *id, cx_err *err)
{
    CX_AUTO(cx_free) char *link = cx_settings_path(config, "current");
    CX_AUTO(cx_free) char *next = cx_settings_path(config, ".next");
    CX_AUTO(cx_free) char *target = cx_format("trees/%s", id);

    unlink(next);
    return (symlink(target, next) == 0 && rename(next, link) == 0) ||
           cx_fail_errno(err, "replace %s", link);
}

/* ---- packages */

static bool write_json(const cx_config *config, const char *directory, const char *id,
                       const json_t *json, bool is_secret, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = cx_settings_path(config, directory);
    CX_AUTO(cx_free) char *path = path_of(config, directory, id, ".json");
    CX_AUTO(cx_free_secret) char *text = cx_json_line(json);
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;

    if (strlen(text) > (is_secret ? SETTINGS_PACKAGE_MAX : FOLLOW_ORDER_MAX))
        return cx_fail(err, CX_TOO_LARGE, "%s would have %zu bytes", path, strlen(text));
    return cx_make_folders(folder, 0755, NULL, err) &&
           cx_stage_open(path, is_secret ? 0600 : 0644, &stage, err) &&
           (!is_secret || grant_reading(config, stage->fd, path, NULL, err)) &&
           cx_write_all(stage->fd, cx_bytes_of(text), path, err) && cx_stage_commit(stage, err);
}

static bool is_recent(const cx_config *config, const char *id, const settings_version *current)
{
    CX_AUTO(settings_version_free) settings_version version = {0};
    cx_err err;

    if (!follow_store_read(config, id, false, &version, &err))
        return err.code != CX_NOT_FOUND; /* doubt never deletes */
    return version.number <= current->number &&
           version.number > current->number - FOLLOW_VERSIONS_KEPT;
}

static void prune_directory(const cx_config *config, const char *directory,
                            const settings_version *current, const char *previous_id)
{
    CX_AUTO(cx_free) char *folder = cx_settings_path(config, directory);
    DIR *entries = opendir(folder);
    bool is_tree = strcmp(directory, "trees") == 0;
    cx_err ignored; /* the next version tries again */

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        CX_AUTO(cx_free) char *id = cx_strndup(entry->d_name, SETTINGS_ID_SIZE - 1);
        CX_AUTO(cx_free) char *path = cx_path_join(folder, entry->d_name);

        if (id[0] == '.' || strcmp(id, current->id) == 0)
            continue;
        if (is_tree && strcmp(id, previous_id) != 0)
            (void)!cx_remove_tree(path, &ignored);
        else if (is_tree)
            (void)!grant_secrets(config, path, true, &ignored);
        else if (!is_recent(config, id, current))
            unlink(path);
    }
    if (entries != NULL)
        closedir(entries);
    (void)!cx_sweep_stages(folder, &ignored);
}

/* ---- public */

follow_user follow_node_user(const cx_config *config)
{
    struct stat about;

    if (geteuid() != 0 || stat(config->data_dir, &about) < 0)
        return (follow_user){geteuid(), getegid()};
    return (follow_user){about.st_uid, about.st_gid};
}

bool follow_store_lock(const cx_config *config, int *lock, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_settings_path(config, "store.lock");

    return cx_lock_wait(path, LOCK_MS, lock, err);
}

bool follow_store_read(const cx_config *config, const char *id, bool with_files,
                       settings_version *version, cx_err *err)
{
    CX_AUTO(cx_free) char *path = path_of(config, with_files ? "versions" : "orders", id, ".json");
    CX_AUTO(cx_json_free) json_t *package = NULL;

    return cx_json_read_file(path, SETTINGS_PACKAGE_MAX, &package, err) &&
           settings_version_parse(package, version, err) &&
           (strcmp(version->id, id) == 0 ||
            cx_fail(err, CX_CORRUPT, "%s holds another version", path));
}

/* A version that can't be read is never taken for "no version": then an older one would count as new. */
bool follow_store_current(const cx_config *config, settings_version *version, cx_err *err)
{
    CX_AUTO(cx_free) char *link = cx_settings_path(config, "current");
    char target[sizeof "trees/" + SETTINGS_ID_SIZE] = "";

    /* Not cx_settings_current_id: this also reads the version that a host has kept since its opt-out. */
    return (readlink(link, target, sizeof target - 1) < 0 && errno == ENOENT) ||
           follow_store_read(config, target + strlen("trees/"), false, version, err) ||
           cx_wrap(err, "the version in force is damaged") ||
           cx_hint(err, "as root on that host: rm %s && caxton config sync", link);
}

bool follow_store_keep(const cx_config *config, const settings_version *version, cx_err *err)
{
    const json_t *order = json_object_get(version->package, "order");
    const json_t *counter = json_object_get(version->package, "countersignature");
    /* No signature covers further fields, so a courier could add any. */
    CX_AUTO(cx_json_free)
    json_t *head =
        json_pack("{s:{s:O*, s:O*, s:O*}, s:o*}", "order", "text", json_object_get(order, "text"),
                  "certificate", json_object_get(order, "certificate"), "signature",
                  json_object_get(order, "signature"), "countersignature",
                  json_pack("{s:O, s:O}", "authority", json_object_get(counter, "authority"),
                            "signature", json_object_get(counter, "signature")));
    CX_AUTO(cx_json_free) json_t *package = json_copy(version->package);

    json_object_del(package, "countersignature");
    json_object_update(package, head);
    return write_json(config, "versions", version->id, package, true, err) &&
           write_json(config, "orders", version->id, head, false, err);
}

bool follow_store_install(const cx_config *config, const settings_version *version, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = cx_settings_path(config, "");
    CX_AUTO(cx_free) char *tree = path_of(config, "trees", version->id, "");
    CX_AUTO(cx_free) char *package = path_of(config, "versions", version->id, ".json");
    CX_AUTO(cx_free) char *order = path_of(config, "orders", version->id, ".json");
    cx_err ignored;

    if (write_tree(config, tree, version, err) && follow_store_keep(config, version, err) &&
        switch_tree(config, version->id, err))
        return cx_sync_folder(directory, err);
    (void)!cx_remove_tree(tree, &ignored);
    unlink(order);
    unlink(package);
    return false;
}

bool follow_store_grant(const cx_config *config, cx_err *err)
{
    CX_AUTO(cx_free) char *id = cx_settings_current_id(config);
    CX_AUTO(cx_free) char *tree = id != NULL ? path_of(config, "trees", id, "") : NULL;
    bool ok = tree == NULL || grant_secrets(config, tree, false, err);
    CX_AUTO(cx_free) char *id_after = cx_settings_current_id(config);

    if (id != NULL && id_after != NULL && strcmp(id, id_after) != 0)
        return grant_secrets(config, tree, true, err);
    return ok;
}

bool follow_store_set_aside(const cx_config *config, const char *directory, cx_err *err)
{
    /* `current` goes first: without it, the rest counts for nothing. */
    static const char *const names[] = {"current", "trees", "versions", "orders", "ca_url"};
    CX_AUTO(cx_free) char *home = cx_settings_path(config, "");

    if (!cx_make_folders(directory, 0700, NULL, err))
        return false;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_free) char *from = cx_path_join(home, names[i]);
        CX_AUTO(cx_free) char *to = cx_path_join(directory, names[i]);

        if (rename(from, to) < 0 && errno != ENOENT)
            return cx_fail_errno(err, "move %s to %s", from, directory);
    }
    return cx_sync_folder(directory, err) && cx_sync_folder(home, err);
}

void follow_store_prune(const cx_config *config, const settings_version *current,
                        const char *previous_id)
{
    prune_directory(config, "trees", current, previous_id);
    prune_directory(config, "orders", current, previous_id);
    prune_directory(config, "versions", current, previous_id);
}
