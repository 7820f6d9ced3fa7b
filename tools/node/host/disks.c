#include "disks.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/quota.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum {
    PLACES_MAX = 5,
    LOOK_MS = 500,
    TRY_MS = 5000,
    TRY_AGAIN_MS = 1000,    /* while something is wrong */
    FAILING_MS = 1000,      /* what passes sooner moves no agent */
    STEADY_MS = 15 * 1000,  /* all was well for so long: the node may have agents again */
    ROOM_BYTES = 256 << 10, /* a message has no more */
    WRITE_BYTES = 4096,
};

/* What a try finds out. */
typedef struct finding {
    bool there;
    node_room rooms[4];
    size_t room_count;
    int64_t free_bytes;
    dev_t device;
    cx_err problem; /* CX_OK: it can be written to */
} finding;

typedef struct place {
    node_disks *disks;
    char *path;
    bool stores;   /* what the node has to store is here: else it works without this place */
    bool syncs;    /* a try is fsynced */
    bool trying;   /* a worker has it */
    finding found; /* the loop's */
    int64_t tried_ms;
    finding next; /* the worker's, while `trying` */
} place;

struct node_disks {
    node_disks_options options;
    cx_pool *pool;
    struct event *timer;
    place places[PLACES_MAX];
    size_t count;
    bool can_store;
    int64_t fails_since_ms; /* 0: nothing is wrong now */
    int64_t failed_ms;      /* when something was wrong last, for FAILING_MS */
};

/* ---- in a worker */

static void add_room(finding *found, const char *limit, double used, double left)
{
    found->rooms[found->room_count++] = (node_room){limit, used, left < 0 ? 0 : left};
}

/* The quota of a user or a group on this file system, if there is one. A soft limit counts as well: it ends the
 * writes some days after it was crossed. */
static void add_quota(finding *found, int fd, int kind, unsigned id)
{
#ifdef SYS_quotactl_fd
    struct dqblk quota = {0};
    double blocks, inodes;

    if (syscall(SYS_quotactl_fd, fd, QCMD((unsigned)Q_GETQUOTA, kind), id, &quota) != 0)
        return;
    blocks = (double)(quota.dqb_bsoftlimit > 0 ? quota.dqb_bsoftlimit : quota.dqb_bhardlimit) *
             1024; /* its unit, whatever the block size is */
    inodes = (double)(quota.dqb_isoftlimit > 0 ? quota.dqb_isoftlimit : quota.dqb_ihardlimit);
    if (blocks > 0 && found->room_count < CX_COUNT(found->rooms))
        add_room(found, "quota", (double)quota.dqb_curspace, blocks - (double)quota.dqb_curspace);
    if (inodes > 0 && found->room_count < CX_COUNT(found->rooms))
        add_room(found, "quota", (double)quota.dqb_curinodes, inodes - (double)quota.dqb_curinodes);
#else
    (void)found, (void)fd, (void)kind, (void)id;
#endif
}

static void measure_place(finding *found, int fd)
{
    struct statvfs about;
    struct stat directory;

    if (fstat(fd, &directory) == 0)
        found->device = directory.st_dev;
    if (fstatvfs(fd, &about) != 0)
        return;
    /* As df counts: what root alone may use is neither used nor free. */
    add_room(found, "blocks", (double)(about.f_blocks - about.f_bfree), (double)about.f_bavail);
    add_room(found, "inodes", (double)(about.f_files - about.f_ffree), (double)about.f_favail);
    found->free_bytes = (int64_t)(about.f_bavail * about.f_frsize);
    add_quota(found, fd, USRQUOTA, getuid());
    add_quota(found, fd, GRPQUOTA, getgid());
}

/* A file that is gone when it is closed. */
static int open_nameless(int folder)
{
    static const char name[] = ".cx-node-test"; /* where the file system knows no nameless ones */
    int fd = openat(folder, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    if (fd >= 0 || (errno != EOPNOTSUPP && errno != EISDIR && errno != EINVAL))
        return fd;
    fd = openat(folder, name, O_CREAT | O_TRUNC | O_RDWR | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd >= 0)
        unlinkat(folder, name, 0);
    return fd;
}

static bool try_write(const place *tried, int folder, cx_err *err)
{
    static const char nothing[WRITE_BYTES];
    CX_AUTO(cx_fd_close) int fd = open_nameless(folder);

    /* Logs may stand where somebody else makes the files, and the node only writes on. */
    if (fd < 0 && !tried->stores && (errno == EACCES || errno == EPERM))
        return true;
    if (fd < 0 ||
        (fallocate(fd, 0, 0, ROOM_BYTES) != 0 && errno != EOPNOTSUPP && errno != ENOSYS) ||
        pwrite(fd, nothing, sizeof nothing, 0) != (ssize_t)sizeof nothing ||
        (tried->syncs && fsync(fd) != 0))
        return cx_fail_errno(err, "write to %s", tried->path);
    return true;
}

static void try_place(void *arg)
{
    place *tried = arg;
    finding *found = &tried->next;
    CX_AUTO(cx_fd_close) int folder = open(tried->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    *found = (finding){.there = true};
    if (folder < 0 && errno == ENOENT && !tried->stores) {
        found->there = false;
        return;
    }
    if (folder < 0) {
        if (tried->stores)
            cx_fail_errno(&found->problem, "open %s", tried->path);
        return;
    }
    measure_place(found, folder);
    (void)!try_write(tried, folder, &found->problem);
}

/* ---- in the loop */

static void update_place(node_disks *disks)
{
    int64_t now_ms = cx_now_ms();
    const cx_err *refusal = node_storage_refusal(disks->options.storage);
    bool fails = refusal != NULL;
    bool can_store;

    for (size_t i = 0; i < disks->count; i++) {
        const place *each = &disks->places[i];

        fails |= each->stores && (each->found.problem.code != CX_OK ||
                                  (each->trying && now_ms - each->tried_ms >= NODE_PLACE_LATE_MS));
    }
    if (!fails)
        disks->fails_since_ms = 0;
    else if (disks->fails_since_ms == 0)
        disks->fails_since_ms = now_ms;
    if (fails && now_ms - disks->fails_since_ms >= FAILING_MS)
        disks->failed_ms = now_ms;
    can_store = disks->failed_ms == 0 || now_ms - disks->failed_ms >= STEADY_MS;
    if (can_store == disks->can_store)
        return;
    disks->can_store = can_store;
    cx_log_write(disks->options.log, CX_WARN, can_store ? "disks_well" : "disks_failing", NULL);
    disks->options.changed(disks->options.arg);
}

static void on_tried(void *arg)
{
    place *tried = arg;
    node_disks *disks = tried->disks;
    bool was_well = tried->found.problem.code == CX_OK;

    tried->trying = false;
    tried->found = tried->next;
    if (tried->found.problem.code != CX_OK)
        cx_log_error(disks->options.log, CX_ERROR, "place_not_writable", &tried->found.problem);
    else if (!was_well)
        cx_log_write(disks->options.log, CX_WARN, "place_writable", "{s:o}", "path",
                     cx_json_text(tried->path));
    update_place(disks);
}

static void on_look(evutil_socket_t fd, short what, void *arg)
{
    node_disks *disks = arg;
    int64_t now_ms = cx_now_ms();

    (void)fd;
    (void)what;
    for (size_t i = 0; i < disks->count; i++) {
        place *each = &disks->places[i];
        int64_t pause_ms =
            disks->can_store && each->found.problem.code == CX_OK ? TRY_MS : TRY_AGAIN_MS;

        if (each->trying || (each->tried_ms != 0 && now_ms - each->tried_ms < pause_ms) ||
            !cx_pool_add(disks->pool, try_place, on_tried, each))
            continue;
        each->trying = true;
        each->tried_ms = now_ms;
    }
    update_place(disks);
}

/* Takes path. Two that lead to the same folder are one place. */
static void add_place(node_disks *disks, char *path, bool stores, bool syncs)
{
    char *real = realpath(path, NULL);

    if (real != NULL) {
        cx_free(&path);
        path = real;
    }
    for (size_t i = 0; i < disks->count; i++)
        if (strcmp(disks->places[i].path, path) == 0) {
            cx_free(&path);
            return;
        }
    disks->places[disks->count++] =
        (place){.disks = disks, .path = path, .stores = stores, .syncs = syncs};
}

static char *folder_of(const char *file)
{
    const char *end = strrchr(file, '/');

    return end == NULL || end == file ? cx_strdup("/") : cx_format("%.*s", (int)(end - file), file);
}

bool node_disks_open(const node_disks_options *options, node_disks **result, cx_err *err)
{
    CX_AUTO(node_disks_close) node_disks *disks = cx_alloc(1, sizeof *disks);

    disks->options = *options;
    disks->can_store = true;
    add_place(disks, cx_strdup(options->data_dir), true, true);
    add_place(disks, cx_path_join(options->data_dir, "agents"), true, false);
    add_place(disks, cx_strdup(options->log_dir), false, false);
    add_place(disks, cx_strdup(options->run_dir), false, false);
    if (options->log_place != NULL)
        add_place(disks, folder_of(options->log_place), false, false);
    disks->timer = event_new(options->loop, -1, EV_PERSIST, on_look, disks);
    if (disks->timer == NULL)
        return cx_fail(err, CX_INTERNAL, "can't create a timer for the disks");
    if (!cx_pool_open(options->loop, disks->count, disks->count, &disks->pool, err))
        return false;
    cx_timer_set(disks->timer, LOOK_MS);
    on_look(-1, 0, disks);
    *result = CX_TAKE(disks);
    return true;
}

void node_disks_close(node_disks **owner)
{
    node_disks *disks = *owner;

    if (disks == NULL)
        return;
    if (disks->timer != NULL)
        event_free(disks->timer);
    cx_pool_close(&disks->pool);
    for (size_t i = 0; i < disks->count; i++)
        cx_free(&disks->places[i].path);
    cx_free(owner);
}

bool node_disks_can_store(const node_disks *disks)
{
    return disks->can_store;
}

double node_room_worst(const node_room *rooms, size_t count, const char **limit)
{
    double worst = 0;

    *limit = "blocks";
    for (size_t i = 0; i < count; i++) {
        double usable = rooms[i].used + rooms[i].left;
        double percent = usable > 0 ? 100 * rooms[i].used / usable : 0;

        if (percent > worst) {
            worst = percent;
            *limit = rooms[i].limit;
        }
    }
    return worst;
}

static double used_percent(const place *tried, const char **limit)
{
    return node_room_worst(tried->found.rooms, tried->found.room_count, limit);
}

double node_disks_used_percent(const node_disks *disks)
{
    double worst = 0;
    const char *limit = NULL;

    for (size_t i = 0; i < disks->count; i++) {
        double percent = used_percent(&disks->places[i], &limit);

        worst = percent > worst ? percent : worst;
    }
    return worst;
}

int64_t node_disks_free_bytes(const node_disks *disks)
{
    return disks->places[0].found.free_bytes;
}

/* Why the place can't be written to; NULL: it can. */
static json_t *problem_of(const place *tried)
{
    int64_t waits_ms = tried->trying ? cx_now_ms() - tried->tried_ms : 0;
    const cx_err *refusal =
        tried->syncs ? node_storage_refusal(tried->disks->options.storage) : NULL;

    if (waits_ms >= NODE_PLACE_LATE_MS)
        return json_sprintf("a write to it has taken %lld s so far", (long long)waits_ms / 1000);
    if (tried->found.problem.code != CX_OK)
        return cx_json_text(tried->found.problem.message);
    return refusal != NULL ? cx_json_text(refusal->message) : json_null();
}

static int compare_places(const void *a, const void *b)
{
    const char *limit = NULL;
    double left = used_percent(*(const place *const *)a, &limit);
    double right = used_percent(*(const place *const *)b, &limit);

    return (left < right) - (left > right);
}

json_t *node_disks_to_json(const node_disks *disks)
{
    const place *sorted[PLACES_MAX] = {NULL};
    json_t *list = json_array();
    const char *limit = NULL;

    for (size_t i = 0; i < disks->count; i++)
        sorted[i] = &disks->places[i];
    qsort(sorted, disks->count, sizeof *sorted, compare_places);
    for (size_t i = 0; i < disks->count; i++) {
        double percent = used_percent(sorted[i], &limit);

        if (sorted[i]->found.there || sorted[i]->trying)
            json_array_append_new(
                list,
                json_pack("{s:o, s:o, s:s, s:I, s:o, s:I}", "path", cx_json_text(sorted[i]->path),
                          "used_percent", cx_json_figure(percent), "full_by", limit, "free_bytes",
                          (json_int_t)sorted[i]->found.free_bytes, "problem", problem_of(sorted[i]),
                          "device_number", (json_int_t)sorted[i]->found.device));
    }
    return list;
}
