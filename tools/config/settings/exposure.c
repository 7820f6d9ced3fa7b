#include "exposure.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "config/settings.h"

static bool find_node_user(const cx_config *config, struct stat *data)
{
    return geteuid() == 0 && stat(config->data_dir, data) == 0 && data->st_uid != 0;
}

/* Whether the user can replace the file, or a directory on the way to it. An owner can change any mode. */
static bool can_replace(const char *path)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path);

    for (char *slash = part + strlen(part); slash != NULL; slash = strrchr(part, '/')) {
        struct stat info;

        *slash = '\0';
        if (stat(part[0] != '\0' ? part : "/", &info) == 0 &&
            (info.st_uid == getuid() || (!(S_ISDIR(info.st_mode) && (info.st_mode & S_ISVTX)) &&
                                         access(part[0] != '\0' ? part : "/", W_OK) == 0)))
            return true;
    }
    return false;
}

/* A child becomes the user, so that the kernel judges groups and access lists. In doubt: true. */
static bool is_exposed(const struct stat *data, const char *path, bool is_secret)
{
    CX_AUTO(cx_free) char *real = realpath(path, NULL);
    int status = 1;
    pid_t child = fork();

    if (child == 0) {
        const struct passwd *user = getpwuid(data->st_uid);
        gid_t group = user != NULL ? user->pw_gid : data->st_gid;

        _exit((user != NULL ? initgroups(user->pw_name, group) : setgroups(0, NULL)) < 0 ||
              setgid(group) < 0 || setuid(data->st_uid) < 0 || can_replace(path) ||
              (real != NULL && can_replace(real)) || (is_secret && access(path, R_OK) == 0));
    }
    return child < 0 || waitpid(child, &status, 0) < 0 || status != 0;
}

bool settings_check_exposure(const cx_config *config, bool has_ca, cx_err *err)
{
    static const char *const ca_files[] = {"ca.key", "serve/node.key", "ca.crt", "ca.db",
                                           "audit.log"};
    enum { SECRET_CA_FILES = 2 };
    CX_AUTO(cx_free) char *pinned = cx_settings_path(config, "trust/ca.crt");
    CX_AUTO(cx_free) char *recipients = cx_config_beside(config, "backup/recipients.txt");
    const char *const root_files[] = {pinned, config->path, has_ca ? recipients : ""};
    struct stat data;

    if (!find_node_user(config, &data))
        return true;
    for (size_t i = 0; has_ca && i < CX_COUNT(ca_files); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(config->ca_dir, ca_files[i]);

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
