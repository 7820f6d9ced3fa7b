#include "exposure.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/user.h"
#include "config/settings.h"

static bool find_node_user(const cx_config *config, struct stat *data)
{
    return geteuid() == 0 && stat(config->data_dir, data) == 0 && data->st_uid != 0;
}

/* In doubt: true. */
static bool can_read(const cx_user *user, const char *path)
{
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};
    cx_err ignored;

    return !cx_act_as_user(user, &acting, &ignored) ||
           faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) == 0;
}

static bool is_exposed(const struct stat *data, const char *path, bool is_secret)
{
    CX_AUTO(cx_user_free) cx_user node = cx_user_by_id(data->st_uid, data->st_gid);

    return cx_user_can_change(&node, path) || (is_secret && can_read(&node, path));
}

bool settings_check_exposure(const cx_config *config, const char *ca_dir, cx_err *err)
{
    static const char *const ca_files[] = {"ca.key", "serve/node.key", "ca.crt", "ca.db",
                                           "audit.log"};
    enum { SECRET_CA_FILES = 2 };
    CX_AUTO(cx_free) char *pinned = cx_settings_path(config, "trust/ca.crt");
    CX_AUTO(cx_free) char *recipients = cx_config_beside(config, "backup/recipients.txt");
    const char *const root_files[] = {pinned, config->path, ca_dir != NULL ? recipients : ""};
    struct stat data;

    if (!find_node_user(config, &data))
        return true;
    for (size_t i = 0; ca_dir != NULL && i < CX_COUNT(ca_files); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(ca_dir, ca_files[i]);

        if (is_exposed(&data, path, i < SECRET_CA_FILES))
            return cx_fail(err, CX_PERMISSION,
                           "the node's user can read or change %s, and so could become root on "
                           "every host",
                           path) ||
                   cx_hint(err, "give the CA a directory and a user of its own: caxton security "
                                "adopt-ca; --force accepts the risk");
    }
    for (size_t i = 0; i < CX_COUNT(root_files); i++)
        if (root_files[i][0] != '\0' && is_exposed(&data, root_files[i], false))
            return cx_fail(err, CX_PERMISSION,
                           "the node's user can change %s, which root relies on", root_files[i]) ||
                   cx_hint(err, "give that file and the directories above it to root; --force "
                                "accepts the risk");
    return true;
}

bool settings_protect_identity(const cx_config *config, bool dry_run, bool *changed, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_config_beside(config, "backup/identity.txt");
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct stat data, info;

    if (!find_node_user(config, &data) || fd < 0 || fstat(fd, &info) < 0 ||
        (info.st_uid == 0 && (info.st_mode & 077) == 0))
        return true;
    *changed = true;
    return dry_run || (fchown(fd, 0, 0) == 0 && fchmod(fd, 0600) == 0 && fsync(fd) == 0) ||
           cx_fail_errno(err, "give %s to root", path);
}
