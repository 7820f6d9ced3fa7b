/* No backup waits for a slow one: part of run_private.h.
 *
 * A timer starts no run while its last run is at work, and a first upload may take days. So a long run starts further ones
 * itself. Each name has a lock, and these runs pass over the names that are locked. */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "run_private.h"
#include "service/service.h"

enum { START_EVERY_MS = 10 * 60 * 1000, LOOK_MS = 1000, RUNS_MAX = 8, COMMAND_MAX = 64 * 1024 };

struct backup_beside {
    pthread_t thread;
    int ended; /* an eventfd: the caller's own work has ended */
    pid_t runs[RUNS_MAX];
    size_t count;
};

/* ---- the locks of the names */

static char *lock_path(const cx_config *config, const char *name)
{
    CX_AUTO(cx_free) char *folder = backup_upkeep_dir(config);

    return cx_format("%s/lock-run-%s", folder, name ?: "");
}

bool backup_lock_name(const struct session *session, int64_t wait_ms, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = backup_upkeep_dir(session->config);
    CX_AUTO(cx_free) char *path = lock_path(session->config, session->name);

    /* Where no lock can be made, that of the backup's cache still keeps two runs apart. */
    if (session->run->dry_run || !cx_make_folders(folder, 0700, NULL, err) ||
        cx_lock_wait(path, wait_ms, fd, err) || err->code != CX_BUSY)
        return true;
    return cx_wrap(err, "a backup of %s is under way", session->name ?: "the node");
}

struct place {
    json_t *service;
    int rank;              /* dumps, files, the rest of the host */
    struct timespec tried; /* taking a lock writes to its file */
    size_t number;
};

static int compare_turns(const void *a, const void *b)
{
    const struct place *left = a, *right = b;

    if (left->rank != right->rank)
        return left->rank - right->rank;
    if (left->tried.tv_sec != right->tried.tv_sec)
        return left->tried.tv_sec < right->tried.tv_sec ? -1 : 1;
    if (left->tried.tv_nsec != right->tried.tv_nsec)
        return left->tried.tv_nsec < right->tried.tv_nsec ? -1 : 1;
    return left->number < right->number ? -1 : 1;
}

bool backup_load_services(const cx_config *config, json_t **services, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *all = NULL;
    json_t *service;
    size_t at;

    if (!cx_services_load(config, &all, err))
        return false;

    CX_AUTO(cx_free) struct place *turns = cx_alloc(json_array_size(all) + 1, sizeof *turns);

    json_array_foreach (all, at, service) {
        CX_AUTO(cx_free) char *path = lock_path(config, cx_json_text_or_empty(service, "service"));
        const json_t *streams = json_object_get(json_object_get(service, "backup"), "streams");
        struct stat lock = {0};

        (void)stat(path, &lock);
        turns[at] =
            (struct place){service, (json_object_size(streams) == 0) + cx_service_is_rest(service),
                           lock.st_mtim, at};
    }
    qsort(turns, json_array_size(all), sizeof *turns, compare_turns);
    *services = json_array();
    for (size_t i = 0; i < json_array_size(all); i++)
        json_array_append(*services, turns[i].service);
    return true;
}

/* ---- further runs */

/* Starts this command again. Its results go into the notes and the cluster's runs. */
static void start_run(backup_beside *beside)
{
    CX_AUTO(cx_buffer_free) cx_buffer words = {0};
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_fd_close) int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    cx_err ignored; /* the next start tries again */

    cx_read_plain_file("/proc/self/cmdline", COMMAND_MAX, &words);
    cx_list_take(&argv, cx_proc_sibling("cx-backup"));
    for (size_t at = 0; words.size > 0 && (at += strlen((char *)words.data + at) + 1) < words.size;)
        if (strcmp((char *)words.data + at, "--") != 0)
            cx_list_add(&argv, (char *)words.data + at);
    cx_list_add(&argv, "--skip-busy");
    beside->count += cx_proc_start((const char *const *)argv.items, (int[]){null, null, null}, 3,
                                   &beside->runs[beside->count], &ignored);
}

static void reap_runs(backup_beside *beside)
{
    for (size_t i = beside->count; i-- > 0;) {
        if (cx_interrupted())
            kill(beside->runs[i], SIGTERM);
        if (waitpid(beside->runs[i], NULL, cx_interrupted() ? 0 : WNOHANG) != 0)
            beside->runs[i] = beside->runs[--beside->count];
    }
}

/* Starts further runs in the timer's place, until this run and all of those have ended: systemd would end them with this process. */
static void *start_due_runs(void *arg)
{
    backup_beside *beside = arg;
    int64_t last_start_ms = cx_wall_ms();

    for (bool has_ended = false;;) {
        has_ended |= poll(&(struct pollfd){beside->ended, POLLIN, 0}, !has_ended, LOOK_MS) > 0;
        reap_runs(beside);
        if (has_ended && beside->count == 0)
            return NULL;
        /* For a moment, the caller may act as the node's user. */
        if (llabs(cx_wall_ms() - last_start_ms) < START_EVERY_MS || cx_interrupted() ||
            beside->count == RUNS_MAX || geteuid() != getuid())
            continue;
        last_start_ms = cx_wall_ms();
        start_run(beside);
    }
}

backup_beside *backup_beside_open(void)
{
    backup_beside *beside = cx_alloc(1, sizeof *beside);
    sigset_t all, before;

    beside->ended = eventfd(0, EFD_CLOEXEC);
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    if (beside->ended < 0 || pthread_create(&beside->thread, NULL, start_due_runs, beside) != 0) {
        cx_fd_close(&beside->ended);
        cx_free(&beside);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return beside;
}

void backup_beside_close(backup_beside **owner)
{
    backup_beside *beside = CX_TAKE(*owner);

    if (beside == NULL)
        return;
    (void)eventfd_write(beside->ended, 1);
    pthread_join(beside->thread, NULL);
    cx_fd_close(&beside->ended);
    cx_free(&beside);
}
