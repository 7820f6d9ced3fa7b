#include <fcntl.h>
#include <fts.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "config/service_command.h"
#include "drill.h"

enum { NOBODY = 65534, OUTPUT_MAX = 16 * 1024 };

/* A process that shares root's terminal could type commands into it. Ctrl-C still reaches this process. */
static void leave_terminal(void)
{
    CX_AUTO(cx_fd_close) int fd = open("/dev/tty", O_RDONLY | O_CLOEXEC);
    struct sigaction before;

    sigaction(SIGHUP, &(struct sigaction){.sa_handler = SIG_IGN}, &before);
    if (fd >= 0)
        ioctl(fd, TIOCNOTTY);
    sigaction(SIGHUP, &before, NULL);
}

/* The last step before another user comes in. The backup had a say in the owner and mode of `data`. */
static bool open_scratch(const char *scratch, const char *data, uid_t owner, cx_err *err)
{
    leave_terminal();
    if (chown(data, owner, 0) < 0 || chmod(data, 0700) < 0 || chmod(scratch, 0711) < 0)
        return cx_fail_errno(err, "set the permissions of %s", scratch);
    if (drill_is_reachable(scratch))
        return true;
    return cx_fail(err, CX_PERMISSION,
                   "other users than root can't reach %s: choose another place with --scratch",
                   scratch);
}

/* Whether the description names the path, a directory above it, or something in it. */
static bool is_described(const json_t *backup, const char *path, bool is_folder)
{
    const json_t *named;
    size_t i;

    json_array_foreach (json_object_get(backup, "paths"), i, named) {
        CX_AUTO(cx_free) char *clean = cx_strdup(json_string_value(named) + 1);

        for (size_t size = strlen(clean); size > 0 && clean[size - 1] == '/';)
            clean[--size] = '\0';
        if (restore_below(path, clean) != NULL || (is_folder && restore_below(clean, path) != NULL))
            return true;
    }
    return !is_folder && json_object_get(json_object_get(backup, "streams"), path) != NULL;
}

/* A forged backup can reuse the encrypted parts of another one, so what is not this service's is removed. */
static bool give_files(const char *data, const json_t *backup, const drill_user *user, cx_err *err)
{
    char *roots[] = {(char *)(uintptr_t)data, NULL};
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    bool done = tree != NULL;

    for (FTSENT *entry; done && (entry = fts_read(tree)) != NULL;) {
        if (entry->fts_level == 0 || entry->fts_info == FTS_D)
            continue;
        if (is_described(backup, entry->fts_path + strlen(data) + 1, entry->fts_info == FTS_DP))
            done = lchown(entry->fts_path, user->uid, user->gid) == 0;
        else
            done = remove(entry->fts_path) == 0;
    }
    if (!done)
        cx_fail_errno(err, "give %s to the service's user", data);
    if (tree != NULL)
        fts_close(tree);
    return done;
}

drill_user drill_node_user(const cx_config *config, const restore_backup *backup)
{
    struct stat data;
    bool is_own = strcmp(backup->manifest->node_id, config->node_id) == 0 &&
                  stat(config->data_dir, &data) == 0;

    if (geteuid() != 0)
        return (drill_user){0};
    if (is_own && data.st_uid != 0)
        return (drill_user){true, data.st_uid, data.st_gid != 0 ? data.st_gid : NOBODY};
    if (backup->is_roots || (is_own && !backup->is_key_shared))
        return (drill_user){0};
    return (drill_user){true, NOBODY, NOBODY};
}

bool drill_is_reachable(const char *folder)
{
    CX_AUTO(cx_free) char *path = realpath(folder, NULL);
    struct stat info;

    for (; path != NULL && path[0] != '\0'; *strrchr(path, '/') = '\0')
        if (stat(path, &info) < 0 || (info.st_mode & S_IXOTH) == 0)
            return false;
    return path != NULL;
}

bool drill_make_home(const char *scratch, const char *data, const char *home,
                     const drill_user *user, cx_err *err)
{
    static const char *const names[] = {"registry.db",    "registry.db-wal", "queues.db",
                                        "queues.db-wal",  "certs",           "certs/ca.crt",
                                        "certs/node.crt", "certs/node.key",  "certs/crl.pem"};

    if (mkdir(home, 0700) < 0 || chown(home, user->uid, user->gid) < 0)
        return cx_fail_errno(err, "make %s", home);
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_free) char *from = cx_path_join(data, names[i]);
        CX_AUTO(cx_free) char *to = cx_path_join(home, names[i]);
        struct stat info;

        if (lstat(from, &info) < 0)
            continue;
        /* A link could be another name of a secret file. */
        if (!S_ISDIR(info.st_mode) && (!S_ISREG(info.st_mode) || info.st_nlink != 1))
            return cx_fail(err, CX_CORRUPT, "%s in the backup is a link or no regular file",
                           names[i]);
        if ((S_ISDIR(info.st_mode) ? mkdir(to, 0700) : link(from, to)) < 0 ||
            chown(to, user->uid, user->gid) < 0)
            return cx_fail_errno(err, "make %s", to);
    }
    return open_scratch(scratch, data, 0, err);
}

bool drill_verify(const cx_config *config, const restore_backup *backup, const json_t *service,
                  const char *scratch, const char *data, int64_t timeout_ms, cx_err *err)
{
    const json_t *described = json_object_get(service, "backup");
    const struct passwd *account = getpwnam(cx_json_text_or_empty(service, "user"));
    CX_AUTO(cx_json_free) json_t *runner = json_deep_copy(service);
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list env = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    drill_user user = {0};

    /* Many programs obey the files that they check, as a web server loads the modules that its configuration names. */
    if (account != NULL && account->pw_uid == 0 && !backup->is_roots) {
        json_object_set_new(runner, "user", json_string("nobody"));
        account = getpwnam("nobody");
    }
    if (geteuid() == 0 && account != NULL && account->pw_uid != 0)
        user = (drill_user){true, account->pw_uid, account->pw_gid};
    cx_list_take(&env, cx_format("CX_RESTORED=%s", data));
    cx_list_take(&env, cx_format("PWD=%s", data));
    if (!cx_service_command(runner, json_object_get(described, "verify"), config->node_id, false,
                            &argv, &env, err) ||
        (user.is_other && (!give_files(data, described, &user, err) ||
                           !open_scratch(scratch, data, user.uid, err))) ||
        !cx_proc_run(&(cx_proc_spec){.argv = (const char *const *)argv.items,
                                     .env = (const char *const *)env.items,
                                     .folder = data,
                                     .timeout_ms = timeout_ms,
                                     .output_max = OUTPUT_MAX},
                     &result, err))
        return false;
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "timed out after %lld s", (long long)timeout_ms / 1000);

    const cx_buffer *said = result.errors.size > 0 ? &result.errors : &result.output;

    return result.status == 0 ||
           cx_fail(err, CX_CORRUPT, "exit status %d: %.300s", result.status,
                   said->size > 0 ? (const char *)said->data : "it says nothing");
}
