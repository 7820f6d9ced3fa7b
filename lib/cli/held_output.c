/* --quiet-on-success. A second process holds the output, so that it survives a crash of the command. */
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "cli/cli_private.h"

enum { HELD_OUTPUT_MAX = 16 * 1024 * 1024 };
enum { READ_BYTES = 1024 * 1024 }; /* one read empties the largest pipe */

/* As under cron. One pipe then keeps the order of the lines. */
static bool is_one_file(void)
{
    struct stat out, errors;

    return fstat(STDOUT_FILENO, &out) == 0 && fstat(STDERR_FILENO, &errors) == 0 &&
           out.st_dev == errors.st_dev && out.st_ino == errors.st_ino;
}

static void read_pipe(int fd, cx_buffer *held)
{
    ssize_t size = read(fd, cx_buffer_reserve_raw(held, READ_BYTES), READ_BYTES);

    held->size += size > 0 ? (size_t)size : 0;
    if (held->size > 2 * HELD_OUTPUT_MAX)
        cx_buffer_consume(held, held->size - HELD_OUTPUT_MAX);
}

/* Returns the child's wait status. It does not wait for the end of the pipes: a daemon may keep them. */
static int collect(pid_t child, struct pollfd fds[3], cx_buffer held[2])
{
    for (int status = 0;;) {
        bool has_ended = waitpid(child, &status, WNOHANG) == child;
        struct signalfd_siginfo info;

        poll(fds, 3, has_ended ? 0 : -1);
        for (int i = 0; i < 2; i++)
            if (fds[i].revents != 0)
                read_pipe(fds[i].fd, &held[i]);
        if (has_ended)
            return status;
        /* Ctrl-C has reached the child, too, and a second signal would cut its cleanup short. */
        if (read(fds[2].fd, &info, sizeof info) == sizeof info && info.ssi_signo != SIGCHLD &&
            (info.ssi_signo != SIGINT || info.ssi_code != SI_KERNEL))
            kill(child, (int)info.ssi_signo);
    }
}

static _Noreturn void hold(const cx_run *run, pid_t child, struct pollfd fds[3])
{
    cx_buffer held[2] = {{0}};
    int status = collect(child, fds, held);
    cx_err err;

    for (int i = 0; i < 2 && status != 0; i++)
        if (!cx_write_all(STDOUT_FILENO + i, cx_buffer_bytes(&held[i]), "output", &err))
            cx_remark(run, "%s", err.message);
    /* Cron mails nothing without output. */
    if (status != 0 && held[0].size + held[1].size == 0)
        cx_remark(run, "the command has ended with %s %d", WIFEXITED(status) ? "status" : "signal",
                  WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    if (WIFSIGNALED(status) && prctl(PR_SET_DUMPABLE, 0) == 0)
        cx_cli_die_of_signal(WTERMSIG(status));
    _exit(WIFEXITED(status) ? WEXITSTATUS(status) : EX_SOFTWARE);
}

bool cx_cli_hold_output(const cx_run *run, cx_err *err)
{
    static const int passed_on[] = {SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    int out[2], errors[2], signals;
    pid_t parent = getpid(), child;
    sigset_t set, before;

    sigemptyset(&set);
    for (size_t i = 0; i < CX_COUNT(passed_on); i++)
        sigaddset(&set, passed_on[i]);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &set, &before);
    if (pipe(out) != 0 || pipe(errors) != 0 || (signals = signalfd(-1, &set, SFD_NONBLOCK)) < 0 ||
        (child = fork()) < 0)
        return cx_fail_errno(err, "hold the output");
    if (child > 0) /* It keeps the writing ends open: the child's end is what counts. */
        hold(run, child,
             (struct pollfd[]){{out[0], POLLIN, 0}, {errors[0], POLLIN, 0}, {signals, POLLIN, 0}});
    if (!cx_proc_end_with_parent(parent, SIGKILL) ||
        dup2(is_one_file() ? out[1] : errors[1], STDERR_FILENO) < 0 ||
        dup2(out[1], STDOUT_FILENO) < 0)
        return cx_fail_errno(err, "hold the output");
    for (int i = 0; i < 5; i++)
        close((int[]){out[0], out[1], errors[0], errors[1], signals}[i]);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return true;
}
