/* Preloaded into a program, it kills the program just before one of its durable steps: a system call that makes
 * something last, such as fsync or rename. CX_CRASH names a file that all processes of the run share:
 *
 *   int32 at      the step to die before, from 1; 0 lets the program live
 *   int32 steps   how many steps there have been
 *   char call[24] the call that a process was killed before; empty: none was
 *
 * CX_CRASH_CALLS lists the calls that count, each followed by a space. With CX_CRASH_STOPS the program is
 * stopped instead, and takes the step after SIGCONT. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct plan {
    int at, steps;
    char call[24];
};

static struct plan *plan;

static __attribute__((constructor)) void open_plan(void)
{
    const char *path = getenv("CX_CRASH");
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *memory;

    if (fd < 0)
        return;
    memory = mmap(NULL, sizeof *plan, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (memory != MAP_FAILED)
        plan = memory;
}

static void step(const char *call)
{
    const char *calls = getenv("CX_CRASH_CALLS");
    char word[32];

    snprintf(word, sizeof word, "%s ", call);
    if (plan == NULL || calls == NULL || strstr(calls, word) == NULL)
        return;
    if (__atomic_add_fetch(&plan->steps, 1, __ATOMIC_SEQ_CST) != plan->at)
        return;
    snprintf(plan->call, sizeof plan->call, "%s", call);
    if (getenv("CX_CRASH_STOPS") != NULL) {
        raise(SIGSTOP);
        return;
    }
    kill(getpid(), SIGKILL);
    pause();
}

/* What the program calls: counts the step if the condition holds, then does what libc does. */
#define STEP_IF(condition, name, parameters, ...)      \
    int name parameters                                \
    {                                                  \
        static int(*real) parameters;                  \
                                                       \
        if (real == NULL)                              \
            *(void **)&real = dlsym(RTLD_NEXT, #name); \
        if (condition)                                 \
            step(#name);                               \
        return real(__VA_ARGS__);                      \
    }
#define STEP(...) STEP_IF(1, __VA_ARGS__)

STEP(fsync, (int fd), fd)
STEP(fdatasync, (int fd), fd)
STEP(syncfs, (int fd), fd)
STEP(rename, (const char *from, const char *to), from, to)
STEP(renameat, (int from_fd, const char *from, int to_fd, const char *to), from_fd, from, to_fd, to)
STEP(renameat2, (int from_fd, const char *from, int to_fd, const char *to, unsigned flags), from_fd,
     from, to_fd, to, flags)
STEP(link, (const char *from, const char *to), from, to)
STEP(linkat, (int from_fd, const char *from, int to_fd, const char *to, int flags), from_fd, from,
     to_fd, to, flags)
STEP(unlink, (const char *path), path)
STEP(unlinkat, (int fd, const char *path, int flags), fd, path, flags)
STEP(rmdir, (const char *path), path)
/* Making a folder that is there changes nothing. */
STEP_IF(access(path, F_OK) != 0, mkdir, (const char *path, mode_t mode), path, mode)
STEP_IF(faccessat(fd, path, F_OK, 0) != 0, mkdirat, (int fd, const char *path, mode_t mode), fd,
        path, mode)
STEP(symlink, (const char *target, const char *path), target, path)
STEP(symlinkat, (const char *target, int fd, const char *path), target, fd, path)
STEP(fchownat, (int fd, const char *path, uid_t uid, gid_t gid, int flags), fd, path, uid, gid,
     flags)
/* For a client, whose durable steps are taken by the servers that it calls: before each request. */
STEP(SSL_write_ex, (void *ssl, const void *data, size_t size, size_t *written), ssl, data, size,
     written)
