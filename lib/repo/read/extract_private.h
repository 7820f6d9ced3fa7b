/* What the files of repo/read/extract.h share. */
#pragma once

#include <fcntl.h>

#include "base/map.h"
#include "repo/flow.h"
#include "repo/read/extract.h"

enum {
    NEW_FILE_FLAGS = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
    BATCH_ENTRIES = 256,
    CACHED_FILES = 16,
};

struct folder { /* whose attributes come last: writing into it would change them */
    char *path;
    mode_t mode;
    uid_t uid;
    gid_t gid;
    struct timespec mtime;
    cx_attributes attributes;
};

struct parent { /* the folder of a thread's last entry */
    int fd;
    char *path;
    /* A new file in it with this mode has got that mode, that owner and no ACL by itself. */
    bool is_known;
    mode_t mode;
    uid_t uid;
    gid_t gid;
};

struct batch { /* folders, links, and small files without extended attributes, for one thread */
    struct small {
        cx_entry_kind kind;
        struct folder attributes;
        char *target; /* of a link */
        size_t start; /* of its content, which ends where the next begins */
    } entries[BATCH_ENTRIES];
    size_t count;
    cx_buffer content;
};

struct cx_extract {
    int top;
    char *name;
    bool is_root;
    bool is_trusted; /* nothing is withheld */
    bool keeps_root;
    bool has_open_parents;
    bool has_owner; /* is known whose the folder will be */
    uid_t uid;
    gid_t gid;
    struct folder *folders;
    size_t folder_count, folder_capacity;
    struct parent parent;
    cx_flow *flushing; /* NULL until it is needed */
    _Atomic bool is_flushing;
    size_t unflushed_batches;
    cx_flow *flow;            /* NULL: no thread is at work */
    struct batch *batch;      /* that is being filled */
    bool is_small;            /* the entry under way is the last of the batch */
    int file;                 /* the entry under way, when it is another file */
    int cached[CACHED_FILES]; /* a ring of the large files before it */
    size_t cached_count;      /* that have entered the ring */
    bool is_sparse;
    int64_t written;        /* bytes of that file, holes included */
    size_t unstarted_bytes; /* written since the last sync_file_range */
    char *path;
    struct folder attributes; /* of the entry under way; its path is not used */
    size_t lost;              /* extended attributes */
    cx_faults withheld;
    cx_map *users, *groups; /* int64_t by name, -1: unknown here. Each look-up reads a file */
};

/* ---- extract.c */

/* Fails with what errno means for this entry. */
bool cx_extract_fail(const cx_extract *extract, const char *path, cx_err *err);
bool cx_extract_open_parent(const cx_extract *extract, struct parent *parent, const char *path,
                            const char **name, cx_err *err);
void cx_extract_close_parent(struct parent *parent);

/* ---- extract_rights.c */

struct folder cx_extract_choose_attributes(cx_extract *extract, const cx_file_entry *entry);
bool cx_extract_set_attributes(const cx_extract *extract, int fd, const struct folder *attributes,
                               size_t *lost);
void cx_extract_withhold(cx_extract *extract, const cx_file_entry *entry, const char *reason);

/* ---- extract_batch.c */

bool cx_extract_begin_small(cx_extract *extract, const cx_file_entry *entry, cx_err *err);
void cx_extract_drop_batch(void *job);
/* Makes all that was written durable. */
bool cx_extract_flush(cx_extract *extract, cx_err *err);
