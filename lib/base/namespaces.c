#include "base/namespaces.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "base/json.h"
#include "base/proc.h"

enum { TEXT_MAX = 4096, END_MS = 10000 };

/* cat echoes a byte to show that all mounts are made. As it ignores SIGCHLD, the kernel reaps the orphans that it inherits. */
static const char *const placeholder_words[] = {
    "--cap-drop",           "ALL",     "--info-fd", "3", "--as-pid-1", "--", "/usr/bin/env",
    "--ignore-signal=CHLD", "/bin/cat"};

static bool await_input(int fd, int timeout_ms)
{
    int count;

    do
        count = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms);
    while (count < 0 && errno == EINTR);
    return count > 0;
}

static bool start_bwrap(const cx_list *words, int errors, int info, cx_namespaces *namespaces,
                        cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list argv = {0};
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return cx_fail_errno(err, "make a pair of sockets");

    CX_AUTO(cx_fd_close) int ours = ends[0];
    CX_AUTO(cx_fd_close) int theirs = ends[1];

    for (size_t i = 0; i < words->count; i++)
        cx_list_add(&argv, words->items[i]);
    for (size_t i = 0; i < CX_COUNT(placeholder_words); i++)
        cx_list_add(&argv, placeholder_words[i]);
    if (!cx_write_all(ours, cx_bytes_of("\n"), "the socket of bwrap", err) ||
        !cx_proc_start((const char *const *)argv.items, (int[]){theirs, theirs, errors, info}, 4,
                       &namespaces->bwrap, err))
        return false;
    namespaces->lifeline = ours;
    ours = -1;
    return true;
}

static bool explain_refusal(int errors, cx_err *err)
{
    char text[TEXT_MAX] = "";

    if (pread(errors, text, sizeof text - 1, 0) <= 0)
        return cx_fail(err, CX_UNAVAILABLE, "bwrap failed");
    return cx_fail(err, CX_UNAVAILABLE, "%.*s", (int)strcspn(text, "\n"), text);
}

static bool read_placeholder(int info, pid_t *placeholder, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    const char *name = "the answer of bwrap";
    char text[TEXT_MAX] = "";
    int64_t pid;

    if (pread(info, text, sizeof text - 1, 0) < 0)
        return cx_fail_errno(err, "read %s", name);
    if (!cx_json_parse(cx_bytes_of(text), TEXT_MAX, name, &json, err) ||
        !cx_json_need_int(json, name, "child-pid", 2, INT32_MAX, &pid, err))
        return false;
    *placeholder = (pid_t)pid;
    return true;
}

bool cx_namespaces_open(const cx_list *words, int timeout_ms, cx_namespaces *namespaces,
                        cx_err *err)
{
    CX_AUTO(cx_fd_close) int errors = memfd_create("bwrap-errors", MFD_CLOEXEC);
    CX_AUTO(cx_fd_close) int info = memfd_create("bwrap-info", MFD_CLOEXEC);
    char echo;

    if (errors < 0 || info < 0)
        return cx_fail_errno(err, "make a file in memory");
    if (!start_bwrap(words, errors, info, namespaces, err))
        return false;
    if (!await_input(namespaces->lifeline, timeout_ms))
        return cx_fail(err, CX_TIMEOUT, "bwrap timed out after %d s", timeout_ms / 1000);
    if (read(namespaces->lifeline, &echo, 1) != 1)
        return explain_refusal(errors, err);
    return read_placeholder(info, &namespaces->placeholder, err);
}

void cx_namespaces_add_entry(const cx_namespaces *namespaces, bool has_network, cx_list *argv)
{
    static const char *const words[] = {"/usr/bin/setpriv",
                                        "--no-new-privs",
                                        "--",
                                        "/usr/bin/nsenter",
                                        "--mount",
                                        "--pid",
                                        "--ipc",
                                        "--root",
                                        "--wd"};

    for (size_t i = 0; i < CX_COUNT(words); i++)
        cx_list_add(argv, words[i]);
    if (has_network)
        cx_list_add(argv, "--net");
    cx_list_take(argv, cx_format("--target=%d", (int)namespaces->placeholder));
    cx_list_add(argv, "--");
}

void cx_namespaces_close(cx_namespaces *namespaces)
{
    if (namespaces->bwrap <= 0)
        return;

    CX_AUTO(cx_fd_close) int bwrap_fd = pidfd_open(namespaces->bwrap, 0);

    close(namespaces->lifeline);
    if (bwrap_fd >= 0 && namespaces->placeholder > 0)
        await_input(bwrap_fd, END_MS);
    kill(namespaces->bwrap, SIGKILL);
    waitpid(namespaces->bwrap, NULL, 0);
    *namespaces = (cx_namespaces){0};
}
