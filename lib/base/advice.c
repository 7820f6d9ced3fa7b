#include "base/advice.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"

enum {
    ASK_MS = 2000, /* what a command may take that only improves a message */
    ANSWER_MAX = 64 * 1024,
    GROUPS_MAX = 256,
    USERS_FIRST = 1000, /* below it are the users of services, which log in nowhere */
};

static const char config_default[] = "/etc/caxton/config.yaml";
static const char our_group[] = "caxton"; /* share/systemd/sysusers.conf */
static const char run_dir_default[] = "/run/caxton";

static const char *as_root(void)
{
    return geteuid() == 0 ? "" : "as root: ";
}

/* ---- rights */

/* The first part of the path that keeps us out: a folder that we may not enter, or else the last part that is there. */
static char *find_barrier(const char *path, struct stat *info)
{
    char *part = cx_strdup(path);

    while (stat(part, info) < 0) {
        char *slash = strrchr(part, '/');

        if (slash == NULL || slash == part) {
            cx_free(&part);
            return stat("/", info) < 0 ? NULL : cx_strdup("/");
        }
        *slash = '\0';
    }
    return part;
}

/* Whether members of the group caxton may do what this user may not. No other group is
 * recommended: members of shadow or disk, for example, control the host. */
static bool group_may(const char *path, const struct stat *info)
{
    const struct group *group = getgrnam(our_group);

    if (group == NULL || group->gr_gid != info->st_gid)
        return false;
    if (S_ISDIR(info->st_mode) && eaccess(path, X_OK) < 0)
        return (info->st_mode & S_IXGRP) != 0;
    if (!S_ISDIR(info->st_mode) && eaccess(path, R_OK) < 0)
        return (info->st_mode & S_IRGRP) != 0;
    return (info->st_mode & S_IWGRP) != 0;
}

/* By the system's list: a session keeps the groups that its user had when it began. */
static bool is_member(const struct passwd *user, gid_t group)
{
    gid_t groups[GROUPS_MAX];
    int count = GROUPS_MAX;

    if (getgrouplist(user->pw_name, user->pw_gid, groups, &count) < 0)
        return false;
    for (int i = 0; i < count; i++)
        if (groups[i] == group)
            return true;
    return false;
}

/* A file of somebody else in a folder of ours, as root leaves one there by hand. */
static bool is_in_own_folder(const char *path)
{
    const char *slash = strrchr(path, '/');
    CX_AUTO(cx_free) char *folder = cx_strndup(path, slash == NULL ? 0 : (size_t)(slash - path));
    struct stat info;

    return stat(folder, &info) == 0 && info.st_uid == geteuid();
}

bool cx_advise_rights(cx_err *err, const char *path)
{
    struct stat info;

    if (err->code != CX_PERMISSION || geteuid() == 0)
        return false;

    const struct passwd *user = getpwuid(geteuid());
    CX_AUTO(cx_free) char *barrier = find_barrier(path, &info);

    if (user == NULL || barrier == NULL)
        return false;

    if (group_may(barrier, &info) && is_member(user, info.st_gid))
        return cx_hint(err, "log in again: this session is older than your place in the group %s",
                       our_group);
    if (group_may(barrier, &info))
        return cx_hint(err,
                       "members of the group %s have this right; as root: usermod -aG %s %s; then "
                       "log in again",
                       our_group, our_group, user->pw_name);
    if (is_in_own_folder(barrier))
        return cx_hint(err, "as root: chown %s %s", user->pw_name, barrier);
    if (user->pw_uid < USERS_FIRST)
        return cx_hint(err, "this runs as %s, which has no right to %s", user->pw_name, barrier);
    return cx_hint(err, "run it as root");
}

/* ---- daemons */

/* Whether the node is one of local-cluster: DIR/NODE/run, and DIR/cluster.json. Sets the folder and the node's name. */
static bool is_local(const char *run_dir, char **folder, char **node)
{
    CX_AUTO(cx_free) char *path = cx_strdup(run_dir);
    char *run = strrchr(path, '/');

    if (run == NULL)
        return false;
    *run = '\0';

    char *name = strrchr(path, '/');

    if (name == NULL || name == path)
        return false;
    *name = '\0';

    CX_AUTO(cx_free) char *mark = cx_path_join(path, "cluster.json");

    if (!cx_exists(mark))
        return false;
    *folder = cx_strdup(path);
    *node = cx_strdup(name + 1);
    return true;
}

/* systemd keeps a link for each unit that is active. Daemons ask too, again and again, so no process is started for it. */
static bool is_active(const char *unit)
{
    CX_AUTO(cx_free) char *link = cx_format("/run/systemd/units/invocation:%s.service", unit);

    return cx_exists(link);
}

bool cx_advise_configuration(cx_err *err, const char *path)
{
    if (strcmp(path, config_default) != 0)
        return cx_hint(err, "--config FILE or $CX_CONFIG names it; cx-join init writes one");
    return cx_hint(err,
                   "this host is not a node yet: %scaxton bootstrap; --config FILE or $CX_CONFIG "
                   "names another configuration",
                   as_root());
}

bool cx_advise_start(cx_err *err, const char *run_dir, const char *unit)
{
    CX_AUTO(cx_free) char *folder = NULL;
    CX_AUTO(cx_free) char *node = NULL;

    if (is_local(run_dir, &folder, &node))
        return cx_hint(err, "local-cluster start %s --dir %s", node, folder);
    if (strcmp(run_dir, run_dir_default) != 0)
        return cx_hint(
            err, "start cx-gossip agent and cx-node run, or check run_dir in the configuration");
    if (access(config_default, F_OK) < 0 && errno == ENOENT)
        return cx_advise_configuration(err, config_default);
    if (!cx_exists("/run/systemd/system"))
        return cx_hint(err, "%scaxton server start", as_root());
    /* The unit of all daemons stays active when one of them has ended: then its start does nothing. */
    return cx_hint(err, "%ssystemctl start %s", as_root(), is_active("caxton") ? unit : "caxton");
}

bool cx_advise_restart(cx_err *err, const char *run_dir, const char *unit)
{
    CX_AUTO(cx_free) char *folder = NULL;
    CX_AUTO(cx_free) char *node = NULL;

    if (err->code != CX_BUSY)
        return false;
    if (is_local(run_dir, &folder, &node))
        return cx_hint(err, "it runs already; local-cluster restart %s --dir %s", node, folder);
    if (strcmp(run_dir, run_dir_default) == 0 && is_active(unit))
        return cx_hint(err, "it runs already; %ssystemctl restart %s", as_root(), unit);
    return cx_hint(err, "it runs already; end that process first");
}

/* ---- ports */

/* Who listens at the port, as ss tells it: users:(("nginx",pid=4711,fd=6)). NULL: nobody, or we may not know. */
static char *find_listener(const char *host, unsigned port)
{
    static const char mark[] = "users:((\"";
    bool everywhere = strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
    CX_AUTO(cx_free)
    char *filter =
        everywhere ? cx_format("sport = :%u", port)
                   : cx_format("sport = :%u and ( src %s or src 0.0.0.0 or src [::] )", port, host);
    const char *const argv[] = {"ss", "-Hlntup", filter, NULL};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = ASK_MS, .output_max = ANSWER_MAX};
    cx_err ignored = {0};

    if (!cx_proc_run(&spec, &result, &ignored) || result.output.size == 0)
        return NULL;

    const char *user = strstr((const char *)result.output.data, mark);
    const char *name = user != NULL ? user + strlen(mark) : NULL;
    const char *pid = name != NULL ? strstr(name, "\",pid=") : NULL;

    if (pid == NULL)
        return NULL;
    return cx_format("%.*s, process %ld,", (int)(pid - name), name,
                     strtol(pid + strlen("\",pid="), NULL, 10));
}

bool cx_advise_port(cx_err *err, const char *address, int number)
{
    CX_AUTO(cx_free) char *host = NULL;
    CX_AUTO(cx_free) char *listener = NULL;
    CX_AUTO(cx_free) char *full = cx_format("%s%s", address[0] == ':' ? "0.0.0.0" : "", address);
    cx_err ignored = {0};
    uint16_t port = 0;

    if (number == EADDRNOTAVAIL)
        return cx_hint(err,
                       "no interface of this host has that address; ip -brief address lists them");
    if ((number != EADDRINUSE && number != EACCES) ||
        !cx_parse_host_port(full, 0, &host, &port, &ignored))
        return false;
    if (number == EACCES)
        return cx_hint(err, "only root can use ports below 1024: choose a higher one");
    listener = find_listener(host, port);
    if (listener != NULL)
        return cx_hint(err, "%s listens there: end it, or choose another port", listener);
    return cx_hint(err, "another process listens there; %sss -lntup 'sport = :%u'", as_root(),
                   port);
}
