#include "repo/write/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/io.h"

enum {
    BLOCK_BYTES = 4096, /* only whole blocks are given back */
    MARGIN_PERCENT = 1, /* below the warning, for what others write while packs wait */
    CLAIM_BITS = 40,
};

struct cx_spool {
    const char *directory;
    double warning_percent;
    pthread_mutex_t mutex;
    pthread_cond_t has_room;
    bool may_use_disk;
    int shared_fd;             /* -1: it can't be opened */
    size_t in_memory, on_disk; /* packs */
    size_t in_memory_max;
    int fd;                    /* -1: none is on the disk */
    int64_t end;               /* of the file */
    int64_t waiting_bytes;     /* that the file takes */
    int64_t first_limit_bytes; /* when it was made: ZFS and Btrfs count new data late */
};

static int64_t round_to_blocks(size_t size)
{
    return (int64_t)(size + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

/* Tells other processes how much waits here, by the length of a lock on the shared directory. A lock ends with its process, as the
 * file does. */
static void claim_room(cx_spool *spool, int64_t waiting_bytes)
{
    const off_t start = (off_t)getpid() << CLAIM_BITS;
    struct flock claim = {.l_type = F_RDLCK, .l_start = start, .l_len = waiting_bytes};
    struct flock rest = {.l_type = F_UNLCK, .l_start = start + waiting_bytes};

    if (waiting_bytes != spool->waiting_bytes)
        (void)fcntl(spool->shared_fd, F_OFD_SETLK,
                    waiting_bytes > spool->waiting_bytes ? &claim : &rest);
    spool->waiting_bytes = waiting_bytes;
}

/* Adds up the claims of other processes between these offsets. The kernel names them in no order. */
static int64_t count_claims(int shared_fd, off_t start, off_t end)
{
    struct flock claim = {.l_type = F_WRLCK, .l_start = start, .l_len = end - start};

    if (start >= end || fcntl(shared_fd, F_OFD_GETLK, &claim) < 0 || claim.l_type == F_UNLCK ||
        claim.l_len == 0 || claim.l_len >> CLAIM_BITS != 0)
        return 0;
    return claim.l_len + count_claims(shared_fd, start, claim.l_start) +
           count_claims(shared_fd, claim.l_start + claim.l_len, end);
}

static bool has_disk_room(cx_spool *spool, int64_t bytes)
{
    const int64_t waiting_bytes =
        spool->waiting_bytes + count_claims(spool->shared_fd, 0, INT64_MAX);
    struct statvfs disk;
    int64_t limit_bytes;

    if (statvfs(spool->directory, &disk) < 0)
        return false;
    limit_bytes = cx_spool_limit_bytes(&disk, waiting_bytes, spool->warning_percent);
    if (spool->fd < 0)
        spool->first_limit_bytes = limit_bytes;
    return waiting_bytes + bytes <= limit_bytes &&
           waiting_bytes + bytes <= spool->first_limit_bytes;
}

/* Makes the file and removes its name, since not every file system has O_TMPFILE. */
static bool open_file(cx_spool *spool)
{
    CX_AUTO(cx_free) char *path = cx_path_join(spool->directory, "spool");
    struct statfs about;

    if (statfs(spool->directory, &about) < 0 || (uint32_t)about.f_type == TMPFS_MAGIC ||
        (uint32_t)about.f_type == RAMFS_MAGIC)
        return false;
    spool->fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (spool->fd >= 0 && unlink(path) < 0)
        cx_fd_close(&spool->fd);
    return spool->fd >= 0;
}

/* Closes the file when no pack is in it. That frees its room also where a file can't have holes. */
static void close_empty_file(cx_spool *spool)
{
    if (spool->on_disk > 0)
        return;
    cx_fd_close(&spool->fd);
    spool->end = 0;
    claim_room(spool, 0);
}

static bool write_pack(cx_spool *spool, cx_buffer *pack, cx_spooled *place)
{
    const int64_t bytes = round_to_blocks(pack->size);

    if (!has_disk_room(spool, bytes) || (spool->fd < 0 && !open_file(spool)))
        return false;
    if (pwrite(spool->fd, pack->data, pack->size, spool->end) != (ssize_t)pack->size) {
        (void)!ftruncate(spool->fd, spool->end);
        close_empty_file(spool);
        return false;
    }
    *place = (cx_spooled){spool->end, pack->size};
    spool->end += bytes;
    claim_room(spool, spool->waiting_bytes + bytes);
    spool->on_disk++;
    cx_buffer_free(pack);
    return true;
}

cx_spool *cx_spool_open(const char *directory, const char *shared_directory, double warning_percent)
{
    cx_spool *spool = cx_alloc(1, sizeof *spool);

    *spool = (cx_spool){.directory = directory, .warning_percent = warning_percent, .fd = -1};
    spool->in_memory_max = CX_SPOOL_IN_MEMORY_MAX;
    spool->shared_fd = open(shared_directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    pthread_mutex_init(&spool->mutex, NULL);
    pthread_cond_init(&spool->has_room, NULL);
    return spool;
}

void cx_spool_close(cx_spool **owner)
{
    cx_spool *spool = CX_TAKE(*owner);

    if (spool == NULL)
        return;
    cx_fd_close(&spool->shared_fd);
    pthread_mutex_destroy(&spool->mutex);
    pthread_cond_destroy(&spool->has_room);
    cx_free(&spool);
}

void cx_spool_halve_memory(cx_spool *spool)
{
    spool->in_memory_max = CX_SPOOL_IN_MEMORY_MAX / 2;
}

void cx_spool_allow_disk(cx_spool *spool, bool is_allowed)
{
    pthread_mutex_lock(&spool->mutex);
    spool->may_use_disk = is_allowed;
    pthread_mutex_unlock(&spool->mutex);
}

bool cx_spool_add(cx_spool *spool, cx_buffer *pack, cx_spooled *place)
{
    bool has_waited = false;

    *place = (cx_spooled){0};
    pthread_mutex_lock(&spool->mutex);
    while (spool->in_memory == spool->in_memory_max &&
           !(spool->may_use_disk && write_pack(spool, pack, place))) {
        has_waited = true;
        pthread_cond_wait(&spool->has_room, &spool->mutex);
    }
    spool->in_memory += place->size == 0;
    pthread_mutex_unlock(&spool->mutex);
    return !has_waited;
}

bool cx_spool_read(const cx_spool *spool, cx_spooled place, cx_buffer *pack, cx_err *err)
{
    const ssize_t size =
        pread(spool->fd, cx_buffer_reserve_raw(pack, place.size), place.size, place.at);

    if (size != (ssize_t)place.size) {
        errno = size < 0 ? errno : EIO;
        return cx_fail_errno(err, "read what waits for its upload in %s", spool->directory);
    }
    pack->size += place.size;
    return true;
}

void cx_spool_remove(cx_spool *spool, cx_spooled place)
{
    const int64_t bytes = round_to_blocks(place.size);
    const bool is_freed =
        bytes > 0 &&
        fallocate(spool->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, place.at, bytes) == 0;

    pthread_mutex_lock(&spool->mutex);
    if (place.size == 0)
        spool->in_memory--;
    else
        spool->on_disk--;
    if (is_freed)
        claim_room(spool, spool->waiting_bytes - bytes);
    close_empty_file(spool);
    pthread_cond_broadcast(&spool->has_room);
    pthread_mutex_unlock(&spool->mutex);
}

/* Counts as df(1) and the health checks do: what is kept for root is neither used nor free. */
int64_t cx_spool_limit_bytes(const struct statvfs *disk, int64_t waiting_bytes,
                             double warning_percent)
{
    const double block = (double)disk->f_frsize, waiting = (double)waiting_bytes;
    const double used = (double)(disk->f_blocks - disk->f_bfree) * block - waiting;
    const double available = (double)disk->f_bavail * block + waiting;
    const double until_warning =
        (used + available) * (warning_percent - MARGIN_PERCENT) / 100 - used;
    const double limit = until_warning < available / 4 ? until_warning : available / 4;

    return limit > 0 ? (int64_t)limit : 0;
}
