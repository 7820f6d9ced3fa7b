/* Folders, links and small files, which threads make in batches: part of repo/read/extract.h. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/read/extract_private.h"

enum {
    BATCH_BYTES = 1024 * 1024,
    FLUSH_BATCHES = 8,
};

void cx_extract_drop_batch(void *job)
{
    struct batch *batch = job;

    if (batch == NULL)
        return;
    for (size_t i = 0; i < batch->count; i++) {
        cx_free(&batch->entries[i].attributes.path);
        cx_free(&batch->entries[i].target);
    }
    cx_buffer_free(&batch->content);
    cx_free(&batch);
}

/* It may have been made before, as the way to something. */
static bool make_folder(int parent, const char *name)
{
    struct stat info;

    return mkdirat(parent, name, 0700) == 0 ||
           (errno == EEXIST && fstatat(parent, name, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISDIR(info.st_mode));
}

static bool make_link(const cx_extract *extract, int parent, const char *name,
                      const struct small *link)
{
    const struct folder *attributes = &link->attributes;
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, attributes->mtime};

    return symlinkat(link->target, parent, name) == 0 &&
           (!extract->is_root ||
            fchownat(parent, name, attributes->uid, attributes->gid, AT_SYMLINK_NOFOLLOW) == 0) &&
           utimensat(parent, name, times, AT_SYMLINK_NOFOLLOW) == 0;
}

/* Most files come into being with the owner and mode that they need. That depends on the umask, the folder and the file
 * system, so the first file of a kind in a folder is asked. */
static bool is_born_right(const cx_extract *extract, struct parent *parent, int fd,
                          const struct folder *attributes)
{
    struct stat info;

    if ((!parent->is_known || parent->mode != attributes->mode) && fstat(fd, &info) == 0 &&
        (info.st_mode & 07777) == attributes->mode && !cx_attributes_exist(fd))
        *parent = (struct parent){parent->fd,       parent->path, true,
                                  attributes->mode, info.st_uid,  info.st_gid};
    return parent->is_known && parent->mode == attributes->mode &&
           (!extract->is_root ||
            (parent->uid == attributes->uid && parent->gid == attributes->gid));
}

static bool make_file(const cx_extract *extract, struct parent *parent, const char *name,
                      const struct folder *attributes, cx_bytes content, cx_err *err)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, attributes->mtime};
    CX_AUTO(cx_fd_close) int fd = openat(parent->fd, name, NEW_FILE_FLAGS, attributes->mode & 0777);
    size_t none = 0;

    if (fd < 0)
        return cx_extract_fail(extract, attributes->path, err);
    return cx_write_all(fd, content, attributes->path, err) &&
           ((is_born_right(extract, parent, fd, attributes)
                 ? futimens(fd, times) == 0
                 : cx_extract_set_attributes(extract, fd, attributes, &none)) ||
            cx_extract_fail(extract, attributes->path, err));
}

/* Uses only what never changes in the extract. */
static bool make_batch(void *job, void *arg, cx_err *err)
{
    const struct batch *batch = job;
    const cx_extract *extract = arg;
    CX_AUTO(cx_extract_close_parent) struct parent parent = {.fd = -1};
    bool done = true;

    for (size_t i = 0; i < batch->count && done; i++) {
        const struct small *entry = &batch->entries[i];
        const size_t end = i + 1 < batch->count ? entry[1].start : batch->content.size;
        const char *path = entry->attributes.path, *name;

        if (!cx_extract_open_parent(extract, &parent, path, &name, err))
            done = false;
        else if (entry->kind == CX_ENTRY_FILE)
            done =
                make_file(extract, &parent, name, &entry->attributes,
                          (cx_bytes){batch->content.data + entry->start, end - entry->start}, err);
        else if (entry->kind == CX_ENTRY_LINK ? !make_link(extract, parent.fd, name, entry)
                                              : !make_folder(parent.fd, name))
            done = cx_extract_fail(extract, path, err);
    }
    cx_extract_drop_batch(job);
    return done;
}

static bool flush(void *job, void *arg, cx_err *err)
{
    cx_extract *extract = arg;
    bool done = syncfs(extract->top) == 0 ||
                cx_fail_errno(err, "flush the file system of %s", extract->name);

    (void)job;
    extract->is_flushing = false;
    return done;
}

static void drop_flush(void *job)
{
    (void)job;
}

/* The disk works while the processors do, so the flush in the end has little to wait for. Starting each small file by itself
 * would cost a request for each. */
static bool flush_early(cx_extract *extract, cx_err *err)
{
    const cx_flow_spec spec = {
        .threads = 1, .jobs_max = 1, .work = flush, .drop = drop_flush, .arg = extract};

    if (extract->unflushed_batches < FLUSH_BATCHES || extract->is_flushing)
        return true;
    extract->unflushed_batches = 0;
    extract->is_flushing = true;
    return (extract->flushing != NULL || cx_flow_open(&spec, &extract->flushing, err)) &&
           cx_flow_put(extract->flushing, extract, err);
}

static bool send_batch(cx_extract *extract, cx_err *err)
{
    const cx_flow_spec spec = {.threads = cx_flow_processors(),
                               .jobs_max = cx_flow_processors() + 2,
                               .work = make_batch,
                               .drop = cx_extract_drop_batch,
                               .arg = extract};

    extract->unflushed_batches++;
    return flush_early(extract, err) &&
           (extract->flow != NULL || cx_flow_open(&spec, &extract->flow, err)) &&
           cx_flow_put(extract->flow, CX_TAKE(extract->batch), err);
}

bool cx_extract_begin_small(cx_extract *extract, const cx_file_entry *entry, cx_err *err)
{
    struct batch *batch = extract->batch;

    if (batch != NULL &&
        (batch->count == BATCH_ENTRIES ||
         batch->content.size + (size_t)entry->size > BATCH_BYTES) &&
        !send_batch(extract, err))
        return false;
    if (extract->batch == NULL) {
        batch = extract->batch = cx_alloc(1, sizeof *batch);
        cx_buffer_reserve_raw(&batch->content, BATCH_BYTES);
    }
    batch->entries[batch->count] = (struct small){
        entry->kind, extract->attributes,
        entry->kind == CX_ENTRY_LINK ? cx_strdup(entry->target) : NULL, batch->content.size};
    batch->entries[batch->count].attributes.attributes = (cx_attributes){0};
    batch->entries[batch->count++].attributes.path = cx_strdup(entry->path);
    return true;
}

bool cx_extract_wait(cx_extract *extract, cx_err *err)
{
    CX_AUTO(cx_flow_close) cx_flow *flow = CX_TAKE(extract->flow);

    return (extract->batch == NULL || make_batch(CX_TAKE(extract->batch), extract, err)) &&
           (flow == NULL || cx_flow_finish(flow, err));
}

bool cx_extract_flush(cx_extract *extract, cx_err *err)
{
    return flush(NULL, extract, err) &&
           (extract->flushing == NULL || cx_flow_finish(extract->flushing, err));
}
