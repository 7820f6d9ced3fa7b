/* Files are read one after another, which leaves a disk idle most of the time. So once the backup has had to wait for one,
 * threads ask the kernel for the next files early. Part of repo/write/create.h. */
#include <fcntl.h>
#include <sys/resource.h>

#include "repo/flow.h"
#include "repo/write/create_private.h"

enum {
    THREADS = 4,
    BATCH_FILES = 64,
    AHEAD_BATCHES = 4,
    BATCH_BYTES = 4 * 1024 * 1024, /* of a larger file, the kernel reads ahead by itself */
    ASK_BYTES = 512 * 1024,        /* the kernel cuts a larger request short */
};

struct batch {
    cx_walk_entry entries[BATCH_FILES];
    size_t count;
};

struct cx_ahead {
    cx_records *found;
    const struct part *part;
    cx_flow *flow; /* NULL: everything was in memory so far */
    long blocks;   /* that this thread had read from disks at the start */
    size_t calls;
    int64_t at;                    /* of the next record to look at */
    int64_t starts[AHEAD_BATCHES]; /* of the last batches, the oldest at `oldest` */
    size_t oldest;
};

static long count_blocks(void)
{
    struct rusage usage = {0};

    (void)getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_inblock;
}

static void free_batch(void *job)
{
    struct batch *batch = job;

    for (size_t i = 0; i < batch->count; i++)
        cx_free(&batch->entries[i].path);
    cx_free(&batch);
}

static bool ask_for_batch(void *job, void *arg, cx_err *err)
{
    const struct batch *batch = job;
    const cx_ahead *ahead = arg;

    (void)err;
    for (size_t i = 0; i < batch->count; i++) {
        CX_AUTO(cx_fd_close)
        int fd =
            cx_walk_open(&ahead->part->walk, &batch->entries[i], O_RDONLY | O_NONBLOCK | O_NOCTTY);

        for (off_t at = 0; fd >= 0 && at < batch->entries[i].identity.size && at < BATCH_BYTES;
             at += ASK_BYTES)
            (void)posix_fadvise(fd, at, ASK_BYTES, POSIX_FADV_WILLNEED);
    }
    free_batch(job);
    return true;
}

cx_ahead *cx_ahead_open(cx_records *found, const struct part *part)
{
    cx_ahead *ahead = cx_alloc(1, sizeof *ahead);

    *ahead = (cx_ahead){.found = found, .part = part, .blocks = count_blocks()};
    return ahead;
}

void cx_ahead_close(cx_ahead **owner)
{
    if (*owner != NULL)
        cx_flow_close(&(*owner)->flow);
    cx_free(owner);
}

static bool send_batch(cx_ahead *ahead, cx_err *err)
{
    struct batch *batch = cx_alloc(1, sizeof *batch);
    int64_t bytes = 0;

    ahead->starts[ahead->oldest++ % AHEAD_BATCHES] = ahead->at;
    while (ahead->at < ahead->part->end && batch->count < BATCH_FILES && bytes < BATCH_BYTES) {
        const char *component;
        cx_record item;

        if (!cx_records_read(ahead->found, &ahead->at, &component, &item, err)) {
            free_batch(batch);
            return false;
        }
        if (item.entry.kind != CX_ENTRY_FILE || item.content_bytes == 0 || item.is_known ||
            item.vanished || item.snapshot != 0 || item.stream != 0)
            continue;
        bytes += item.content_bytes;
        batch->entries[batch->count++] = (cx_walk_entry){.path = cx_strdup(item.entry.path),
                                                         .root = item.entry.root,
                                                         .identity = item.entry.identity};
    }
    return cx_flow_put(ahead->flow, batch, err);
}

bool cx_ahead_advance(cx_ahead *ahead, int64_t at, cx_err *err)
{
    if (ahead->flow == NULL) {
        if ((++ahead->calls > BATCH_FILES && ahead->calls % BATCH_FILES != 0) ||
            count_blocks() == ahead->blocks)
            return true;
        ahead->at = at;
        if (!cx_flow_open(&(cx_flow_spec){.threads = THREADS,
                                          .jobs_max = AHEAD_BATCHES,
                                          .work = ask_for_batch,
                                          .drop = free_batch,
                                          .arg = ahead},
                          &ahead->flow, err))
            return false;
    }
    while (ahead->at < ahead->part->end && at >= ahead->starts[ahead->oldest % AHEAD_BATCHES])
        if (!send_batch(ahead, err))
            return false;
    return true;
}
