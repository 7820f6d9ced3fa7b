#include "repo/files/stat_ahead.h"

#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>

#include "base/io.h"

enum { NAMES_MIN = 16 };

/* It has its own copies, since it may outlive the walk's visit to the directory. */
struct cx_stat_job {
    atomic_int owners;
    atomic_size_t walked; /* the walk has come to this number */
    atomic_size_t known;  /* the names from this number on have their `info` */
    int folder;
    cx_buffer names;
    struct {
        size_t name_at;
        struct stat info;
    } items[];
};

struct cx_stat_thread {
    pthread_t id;
    bool is_started;
    sem_t posted;
    cx_stat_job *_Atomic next; /* NULL when it is posted: the end */
};

static void release_job(cx_stat_job *job)
{
    if (--job->owners > 0)
        return;
    cx_fd_close(&job->folder);
    cx_buffer_free(&job->names);
    cx_free(&job);
}

static void *run_thread(void *arg)
{
    cx_stat_thread *thread = arg;

    for (cx_stat_job *job;
         sem_wait(&thread->posted) == 0 && (job = atomic_exchange(&thread->next, NULL)) != NULL;) {
        for (size_t i = job->known - 1;
             i > job->walked &&
             fstatat(job->folder, (const char *)job->names.data + job->items[i].name_at,
                     &job->items[i].info, AT_SYMLINK_NOFOLLOW) == 0;
             i--)
            job->known = i;
        release_job(job);
    }
    return NULL;
}

static cx_stat_thread *start_thread(void)
{
    cx_stat_thread *thread = cx_alloc(1, sizeof *thread);
    sigset_t all, before;

    sem_init(&thread->posted, 0, 0);
    sigfillset(&all); /* they are for the walk */
    pthread_sigmask(SIG_BLOCK, &all, &before);
    thread->is_started = pthread_create(&thread->id, NULL, run_thread, thread) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return thread;
}

cx_stat_job *cx_stat_ahead(cx_stat_thread **thread, int folder, char *const *names, size_t count)
{
    cx_stat_job *job;

    if (count < NAMES_MIN)
        return NULL;
    if (*thread == NULL)
        *thread = start_thread();
    if (!(*thread)->is_started || (*thread)->next != NULL)
        return NULL;
    job = cx_alloc(1, sizeof *job + count * sizeof job->items[0]);
    job->owners = 2;
    job->known = count;
    job->folder = fcntl(folder, F_DUPFD_CLOEXEC, 0);
    for (size_t i = 0; i < count; i++) {
        job->items[i].name_at = job->names.size;
        cx_buffer_add(&job->names, names[i], strlen(names[i]) + 1);
    }
    (*thread)->next = job;
    sem_post(&(*thread)->posted);
    return job;
}

const struct stat *cx_stat_take(cx_stat_job *job, size_t number)
{
    if (job == NULL)
        return NULL;
    job->walked = number;
    return number >= job->known ? &job->items[number].info : NULL;
}

void cx_stat_job_close(cx_stat_job **owner)
{
    if (*owner == NULL)
        return;
    (*owner)->walked = SIZE_MAX;
    release_job(CX_TAKE(*owner));
}

void cx_stat_thread_close(cx_stat_thread **owner)
{
    cx_stat_thread *thread = CX_TAKE(*owner);

    if (thread == NULL)
        return;
    sem_post(&thread->posted);
    if (thread->is_started)
        pthread_join(thread->id, NULL);
    sem_destroy(&thread->posted);
    cx_free(&thread);
}
