/* Preloaded into all programs of a journey's machine, it lets their date jump ahead. The kernel's clock stays as it is.
 *
 * /usr/lib/calendar.jumps is an array of `struct jump`, oldest first, and filled up with zeros. A file keeps the date at which it
 * was written, so it grows old. Under libfaketime it would not, and a program with a clean environment would see the real date. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { JUMPS_MAX = 256, RUN_SECONDS = 24 * 3600 };

struct jump {
    int64_t real_ms, ahead_seconds;
};

static const volatile struct jump *jumps;

/* Defines `next` as the function of that name in the C library. */
#define FIND_NEXT(name)            \
    static __typeof__(name) *next; \
    if (next == NULL)              \
    next = dlsym(RTLD_NEXT, #name)

static __attribute__((constructor)) void map_jumps(void)
{
    void *memory;
    int fd;

    /* systemd gives dates to the kernel's timers, so it needs the real ones. */
    if (strncmp(program_invocation_short_name, "systemd", strlen("systemd")) == 0)
        return;
    fd = open("/usr/lib/calendar.jumps", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    memory = mmap(NULL, JUMPS_MAX * sizeof *jumps, PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    if (memory != MAP_FAILED)
        jumps = memory;
}

/* Returns the date of a real moment. A time beyond this run is a date already: a program has given it to a file. */
static int64_t to_date(int64_t seconds, int64_t nanoseconds)
{
    int64_t real_ms = seconds * 1000 + nanoseconds / 1000000, date = seconds;

    if (jumps == NULL || seconds > jumps[0].real_ms / 1000 + RUN_SECONDS)
        return seconds;
    for (int i = 0; i < JUMPS_MAX && jumps[i].real_ms != 0 && jumps[i].real_ms <= real_ms; i++)
        date = seconds + jumps[i].ahead_seconds;
    return date;
}

#define SHIFT(moment) ((moment).tv_sec = to_date((moment).tv_sec, (moment).tv_nsec))

int clock_gettime(clockid_t clock, struct timespec *now)
{
    FIND_NEXT(clock_gettime);
    if (next(clock, now) < 0)
        return -1;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)
        SHIFT(*now);
    return 0;
}

int gettimeofday(struct timeval *now, void *zone)
{
    FIND_NEXT(gettimeofday);
    if (next(now, zone) < 0)
        return -1;
    now->tv_sec = to_date(now->tv_sec, now->tv_usec * 1000);
    return 0;
}

time_t time(time_t *copy)
{
    struct timespec now = {0};

    clock_gettime(CLOCK_REALTIME, &now);
    if (copy != NULL)
        *copy = now.tv_sec;
    return now.tv_sec;
}

int statx(int directory, const char *path, int flags, unsigned mask, struct statx *info)
{
    FIND_NEXT(statx);
    if (next(directory, path, flags, mask, info) < 0)
        return -1;
    SHIFT(info->stx_mtime);
    SHIFT(info->stx_ctime);
    SHIFT(info->stx_btime);
    return 0;
}

#define WRAP_STAT(name, parameters, ...) \
    int name parameters                  \
    {                                    \
        FIND_NEXT(name);                 \
        if (next(__VA_ARGS__) < 0)       \
            return -1;                   \
        SHIFT(info->st_mtim);            \
        SHIFT(info->st_ctim);            \
        return 0;                        \
    }

WRAP_STAT(stat, (const char *path, struct stat *info), path, info)
WRAP_STAT(stat64, (const char *path, struct stat64 *info), path, info)
WRAP_STAT(lstat, (const char *path, struct stat *info), path, info)
WRAP_STAT(lstat64, (const char *path, struct stat64 *info), path, info)
WRAP_STAT(fstat, (int fd, struct stat *info), fd, info)
WRAP_STAT(fstat64, (int fd, struct stat64 *info), fd, info)
WRAP_STAT(fstatat, (int fd, const char *path, struct stat *info, int flags), fd, path, info, flags)
WRAP_STAT(fstatat64, (int fd, const char *path, struct stat64 *info, int flags), fd, path, info,
          flags)
