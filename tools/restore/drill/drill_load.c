/* Loads the dumps of a restored backup into scratch servers, by the `drill` of each stream: part of drill.h.
 *
 * A dump is a program for its server, and has real passwords and subscriptions. So the command runs in namespaces of its
 * own. A read-only mount does not stop a connection to a socket, so they show only directories without sockets. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/namespaces.h"
#include "drill.h"
#include "restore/host/apart.h"
#include "service/service_command.h"

enum { PROBE_MS = 60000, STATUS_CANNOT_TRY = 69 };

static const char *const system_folders[] = {"/usr",   "/bin", "/sbin", "/lib",
                                             "/lib64", "/etc", "/sys"};

static void add_words(cx_list *argv, const char *const *words)
{
    for (; *words != NULL; words++)
        cx_list_add(argv, *words);
}

#define ADD(...) add_words(argv, (const char *const[]){__VA_ARGS__, NULL})

/* Returns the stream's `drill`, else the one that belongs to its loader, as a new reference. NULL: there is none. */
static json_t *find_command(const json_t *stream)
{
    json_t *given = json_object_get(stream, "drill");
    const char *loader = restore_find_loader(stream);

    if (given != NULL || loader == NULL)
        return json_is_array(given) ? json_incref(given) : NULL;

    CX_AUTO(cx_free) char *folder = restore_parent(loader);
    CX_AUTO(cx_free) char *path = cx_format("%s/drill%s", folder, strrchr(loader, '-'));

    return cx_exists(path) ? json_pack("[s]", path) : NULL;
}

static bool choose_user(const json_t *service, const json_t *stream, bool is_sandboxed,
                        cx_user *user, cx_err *err)
{
    CX_AUTO(cx_user_free) cx_user apart = apart_user();

    if (apart.uid == geteuid()) {
        *user = apart_user();
        return true;
    }
    if (!cx_user_by_name(restore_stream_user(service, stream), user, err))
        return false;
    if (user->uid == 0 && is_sandboxed) { /* database servers insist on an account */
        cx_user_free(user);
        if (!cx_user_by_name(apart.name ?: "nobody", user, err))
            return false;
    }
    if (user->uid != 0) /* keeps the user's other processes out, as for `verify` */
        user->gid = apart.gid;
    return true;
}

/* ---- the sandbox */

/* Shows a file that the command names. The helpers of cx also need those beside them. */
static void show_file(const char *path, cx_list *argv)
{
    struct stat about;

    if (path[0] != '/' || cx_starts_with(path, "/dev/") || cx_starts_with(path, "/proc/") ||
        stat(path, &about) < 0 || !S_ISREG(about.st_mode))
        return;
    for (size_t i = 0; i < CX_COUNT(system_folders); i++)
        if (cx_source_is_below(path, system_folders[i]))
            return;
    for (const char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
        CX_AUTO(cx_free) char *parent = cx_strndup(path, (size_t)(slash - path));

        ADD("--perms", "0755", "--dir", parent);
    }

    CX_AUTO(cx_free) char *folder = restore_parent(path);
    CX_AUTO(cx_free) char *helper = cx_path_join(folder, "load-postgresql");
    const char *shown = cx_exists(helper) ? folder : path;

    ADD("--ro-bind", shown, shown);
}

static void add_sandbox(const json_t *words, const char *tmp, cx_list *argv)
{
    CX_AUTO(cx_free) char *self = realpath("/proc/self/exe", NULL);
    const json_t *word;
    size_t at;

    ADD("bwrap", "--die-with-parent", "--new-session", "--unshare-pid", "--unshare-ipc",
        "--unshare-net", "--clearenv");
    ADD("--perms", "0755", "--dir", "/var", "--perms", "0755", "--dir", "/opt");
    for (size_t i = 0; i < CX_COUNT(system_folders); i++)
        ADD("--ro-bind-try", system_folders[i], system_folders[i]);
    ADD("--proc", "/proc", "--dev", "/dev", "--perms", "1777", "--tmpfs", "/dev/shm");
    ADD("--perms", "1777", "--tmpfs", "/run", "--symlink", "/run", "/var/run");
    if (self != NULL) /* the loaders call it, and it may be installed anywhere */
        ADD("--perms", "0755", "--dir", "/cx", "--ro-bind", self, "/cx/cx-restore");
    ADD("--bind", tmp, "/tmp", "--bind", tmp, "/var/tmp", "--chdir", "/tmp/work");
    json_array_foreach (words, at, word) {
        const char *text = json_string_value(word), *value = strstr(text, "=/");

        show_file(value != NULL ? value + 1 : text, argv);
    }
}

/* Adds the words that run a command in the sandbox with only these variables. Root enters from outside if the command begins by
 * changing its user. */
static bool enter_sandbox(const cx_list *sandbox, const cx_user *user, const cx_list *env,
                          cx_namespaces *namespaces, cx_list *argv, cx_err *err)
{
    if (user->uid != geteuid()) {
        if (!cx_namespaces_open(sandbox, PROBE_MS, namespaces, err))
            return false;
        cx_namespaces_add_entry(namespaces, true, argv);
    } else {
        add_words(argv, (const char *const *)sandbox->items);
        /* With a first process that ends with the command, bwrap returns only when all processes are gone. */
        ADD("--cap-drop", "ALL", "--as-pid-1", "--", "/bin/sh", "-c", "\"$@\"; exit", "drill");
    }
    ADD("/usr/bin/env", "-i",
        "PATH=/cx:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8");
    for (size_t i = 0; i < env->count; i++)
        if (strchr(env->items[i], '=') != NULL)
            cx_list_add(argv, env->items[i]);
    ADD("HOME=/tmp/work");
    return true;
}

/* Tries all that comes before the command: a host may forbid namespaces or a change of user, which is no fault of the dump. */
static bool try_sandbox(const cx_run *run, const cx_list *entry, const cx_user *user, cx_err *err)
{
    CX_AUTO(restore_call_free)
    restore_call call = {.spec.timeout_ms = PROBE_MS, .omits_status = true};

    add_words(&call.argv, (const char *const *)entry->items);
    if (user->uid != geteuid())
        cx_become_user_by_command(user, &call.argv);
    cx_list_add(&call.argv, "/bin/true");
    return restore_call_run(run, &call, err);
}

/* ---- one dump */

static bool make_folders(const char *tmp, const char *work, const cx_user *user, cx_err *err)
{
    return (mkdir(tmp, 0700) == 0 && mkdir(work, 0700) == 0 && chmod(work, 0755) == 0 &&
            (user->uid == geteuid() || chown(work, user->uid, user->gid) == 0) &&
            chmod(tmp, 01777) == 0) ||
           cx_fail_errno(err, "make %s", work);
}

static bool open_dump(const drill_dump *dump, const cx_user *user, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(dump->data, dump->name);

    /* Only its owner can open /dev/stdin. The backup had a say in the owner and mode of `data`. */
    *fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    return (*fd >= 0 && (user->uid == geteuid() ||
                         (chown(dump->data, 0, 0) == 0 && chmod(dump->data, 0700) == 0 &&
                          fchown(*fd, user->uid, user->gid) == 0))) ||
           cx_fail_errno(err, "open %s", path);
}

/* The size of a dump does not tell how large its database is. */
static bool watch_room(void *folder, cx_bytes output, cx_err *err)
{
    (void)output;
    return drill_check_room(folder, 0, err);
}

static drill_outcome load_dump(const drill_dump *dump, const json_t *words, const cx_user *user,
                               bool is_sandboxed, char **summary, cx_err *err)
{
    CX_AUTO(cx_scratch_close)
    cx_scratch tmp = {.path = cx_path_join(dump->scratch, "load"), .lock = -1};
    CX_AUTO(cx_free) char *work = cx_path_join(tmp.path, "work");
    CX_AUTO(cx_list_free) cx_list command = {0};
    CX_AUTO(restore_call_free) restore_call call = {0};
    CX_AUTO(cx_fd_close) int fd = -1;
    CX_AUTO(cx_namespaces_close)
    cx_namespaces namespaces = {0}; /* they end before tmp is removed */

    cx_list_take(&call.env, cx_format("CX_STREAM=%s", dump->name));
    if (!cx_service_command_as(dump->service, words, dump->node_id, user, &command, &call.env,
                               err) ||
        !make_folders(tmp.path, work, user, err) || !open_dump(dump, user, &fd, err) ||
        (!is_sandboxed && !drill_open_scratch(dump->scratch, user, err)))
        return DRILL_FAILED;
    if (is_sandboxed) {
        CX_AUTO(cx_list_free) cx_list sandbox = {0};

        add_sandbox(words, tmp.path, &sandbox);
        if (!enter_sandbox(&sandbox, user, &call.env, &namespaces, &call.argv, err) ||
            !try_sandbox(dump->run, &call.argv, user, err)) {
            cx_wrap(err, "this host can't isolate a scratch server");
            return DRILL_NOT_TRIED;
        }
    }
    add_words(&call.argv, (const char *const *)command.items);
    call.spec = (cx_proc_spec){.folder = work,
                               .input_fd = fd,
                               .timeout_ms = dump->timeout_ms,
                               .take = watch_room,
                               .arg = tmp.path};
    if (restore_call_run(dump->run, &call, err))
        return DRILL_LOADED;
    /* A lack of room is no fault of the dump. */
    if (err->code == CX_TOO_LARGE || call.status == STATUS_CANNOT_TRY)
        return DRILL_NOT_TRIED;
    if (call.status != 0)
        *summary = cx_format("%s: exit status %d", dump->name, call.status);
    return DRILL_FAILED;
}

drill_outcome drill_load(const drill_dump *dump, char **summary, cx_err *err)
{
    const json_t *stream = json_object_get(restore_streams_of(dump->service), dump->name);
    bool is_sandboxed = !json_is_false(json_object_get(stream, "drill_sandbox"));
    CX_AUTO(cx_json_free) json_t *words = find_command(stream);
    CX_AUTO(cx_user_free) cx_user user = {0};

    CX_AUTO(cx_free) char *path = cx_path_join(dump->data, dump->name);

    if (words == NULL) {
        cx_fail(err, CX_NOT_FOUND, "this host's service file has no command `drill` for it");
        return DRILL_NOT_TRIED;
    }
    if (!drill_can_run_as(restore_stream_user(dump->service, stream))) {
        cx_fail(err, CX_PERMISSION, "its `drill` runs as another user: drill with sudo");
        return DRILL_NOT_TRIED;
    }
    if (!cx_exists(path)) {
        cx_fail(err, CX_TOO_LARGE,
                "it is intact, but does not fit into %s; choose another place with --scratch, or "
                "with TMPDIR in /etc/default/cx",
                dump->scratch);
        return DRILL_NOT_TRIED;
    }
    if (!choose_user(dump->service, stream, is_sandboxed, &user, err))
        return DRILL_FAILED;
    return load_dump(dump, words, &user, is_sandboxed, summary, err);
}
