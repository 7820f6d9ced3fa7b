/* What a component consists of: its files, folders and links, in a fixed order (a folder before what
 * is in it, names by their bytes).
 *
 * A SQLite database's -wal, -shm and -journal files are not entries: the database is captured as one
 * snapshot; what they say of changes goes into its identity. Sockets are left out and counted, pipes and devices too
 * unless a root says otherwise. What can't be read is left out and named. Links are never followed, except by the path of a
 * root: there root follows those that cx_open_way does, but no last one that stands in a folder of another user. What the
 * kernel shows as files, like /proc, is not entered.
 *
 * Others may change the tree while it is read. The walk holds its roots open; an entry is opened again by
 * cx_walk_open, which never leads out of them. */
#pragma once

#include <sys/stat.h>
#include <time.h>

#include "base/err.h"
#include "base/map.h"
#include "base/user.h"
#include "repo/files/entry.h"
#include "repo/files/exclude.h"
#include "repo/files/fault.h"
#include "repo/files/stat_ahead.h"

enum {
    CX_WALK_DEPTH_MAX = 256, /* each folder that is open takes a descriptor */
    CX_WALK_ENTRIES_MAX = 16 * 1024 * 1024,
};

/* What tells a file that did not change from one that did. */
typedef struct cx_file_identity {
    uint64_t device, inode;
    int64_t size;
    struct timespec mtime;
    int64_t ctime_ns;               /* here and below: the nearest that an int64 holds */
    int64_t wal_size, wal_mtime_ns; /* of a database's -wal, else the time of its -journal */
    uint32_t mode, uid, gid;
    bool is_sparse; /* it takes less room than it has bytes */
} cx_file_identity;

typedef struct cx_walk_entry {
    cx_entry_kind kind;
    bool is_database; /* it has a -wal or -journal beside it; others are known by their content */
    char *path;       /* in the backup */
    char *target;     /* of a link */
    cx_file_identity identity;
    uint32_t root;   /* which of the walk's roots it is below */
    uint32_t file;   /* of a hard link: the entry of the file */
    uint64_t device; /* that a device is */
} cx_walk_entry;

typedef struct cx_walk_amount {
    int64_t entries, bytes;
} cx_walk_amount;

/* One place on disk and where it is in the stream. */
typedef struct cx_walk_root {
    const char *path; /* a folder, or one file */
    const char *name; /* its path in the stream; "" for a folder whose content is at the top */
    const char *const *except; /* names directly below it that are left out, NULL-terminated; a
                                  trailing * stands for anything; NULL: none */
    const cx_exclude *exclude; /* NULL: nothing */
    /* Whether this name in the directory `above`, which is open as `folder`, is left out. It is asked before the name is looked at. NULL: none is. */
    bool (*leaves_out)(void *arg, const char *above, int folder, const char *name);
    void *leaves_out_arg;
    /* Fails for a file, or for the content of a directory, that is to count as unreadable. NULL: none is. */
    bool (*may_read)(void *arg, const char *path, cx_err *err);
    void *may_read_arg;
    bool optional;      /* it need not be there */
    bool may_be_closed; /* when it can't be read, a backup names it as missing and goes on */
    bool raw;           /* a database's -wal, -shm and -journal are files like any other: for a
                                  folder that nobody uses */
    /* Pipes and devices too, and hard links as what they are, not as copies of the file. */
    bool every_kind;
    /* For root: the files and folders below it are opened with this user's rights. NULL: with the process's. */
    const cx_user *reader;
    /* For a tree of many users: what would give one owner more than this is left out and named. {0}: no limit. */
    cx_walk_amount owner_max;
} cx_walk_root;

typedef struct cx_walk_top { /* what a root is below */
    int folder;              /* held open; -1: the root is not there */
    char *file;              /* a root that is no folder: its name there; else NULL */
    size_t name_size;        /* of the root's name in the stream */
    const cx_user *reader;   /* the root's */
} cx_walk_top;

typedef struct cx_walk_folder {
    uint64_t device, inode;
} cx_walk_folder;

typedef struct cx_walk {
    /* Set before the walk: folders that are left out, by whatever path they are met. */
    const cx_walk_folder *closed;
    size_t closed_count;
    /* Set before the walk, too: gets each entry, for the call, and `entries` stays empty. NULL: they are collected. */
    bool (*take)(const cx_walk_entry *entry, void *arg, cx_err *err);
    void *take_arg;
    cx_walk_top *tops; /* one for each root */
    size_t top_count;
    cx_walk_entry *entries;
    size_t count, capacity;
    size_t total;           /* taken or collected */
    size_t skipped;         /* sockets, pipes, devices */
    cx_faults faults;       /* a folder stands for all that is in it */
    cx_stat_thread *helper; /* while it runs */
    cx_map *names;          /* of files that have several: the first one, while a root is walked */
    cx_map *owners;         /* by uid: the amount so far, while a root is walked */
} cx_walk;

/* Fails when a root can't be read that may not be closed; NOT_FOUND when one that is not optional is missing. What
 * vanishes meanwhile is left out. A root that is in another one is not walked twice. */
CX_MUST_CHECK bool cx_walk_run(const cx_walk_root *roots, size_t count, cx_walk *walk, cx_err *err);
/* The same for who needs every entry: fails with the first that can't be read. */
CX_MUST_CHECK bool cx_walk_all(const cx_walk_root *roots, size_t count, cx_walk *walk, cx_err *err);
/* A file that is on no disk: of this user, for him alone, from now. It borrows the path. */
cx_walk_entry cx_walk_new_file(char *path);
/* Adds the -wal or -journal of a database, if it is there: for a database that gets no snapshot. */
CX_MUST_CHECK bool cx_walk_add_companion(cx_walk *walk, const cx_walk_entry *database,
                                         const char *suffix, cx_err *err);
void cx_walk_free(cx_walk *walk);
/* Opens the folder that an entry is in, through no link and not out of its root: -1 with errno, as
 * cx_open_beneath(). *name is the entry's name there. */
int cx_walk_open_folder(const cx_walk *walk, const cx_walk_entry *entry, const char **name);
/* The same for the entry itself. It may be another file than the walk saw, also of another kind: what is
 * true of it is true of the descriptor. */
int cx_walk_open(const cx_walk *walk, const cx_walk_entry *entry, int flags);
/* The same in the entry's folder, which is open already. */
int cx_walk_open_in(const cx_walk *walk, const cx_walk_entry *entry, int folder, const char *name,
                    int flags);
/* Where an entry is on disk, for messages; caller owns. */
char *cx_walk_path(const cx_walk_root *roots, const cx_walk_entry *entry);
/* The type in a file's mode that such an entry has (S_IFREG, …). */
mode_t cx_walk_type(cx_entry_kind kind);
/* Identity of a file, and of an open file; the -wal's part is 0. */
cx_file_identity cx_identity_from(const struct stat *info);
CX_MUST_CHECK bool cx_identity_of(int fd, const char *path, cx_file_identity *identity,
                                  cx_err *err);
bool cx_identity_equal(const cx_file_identity *a, const cx_file_identity *b);
/* The same without the -wal's part. */
bool cx_identity_same_file(const cx_file_identity *a, const cx_file_identity *b);
