/* An SFTP server as destination: what the files dest_sftp*.c share. */
#pragma once

#include <pthread.h>

#include "base/map.h"
#include "repo/store/dest_private.h"
#include "repo/store/sftp.h"

enum {
    BLOCK_SIZE = 32 * 1024, /* of a read or write: what every server must take */
    BLOCKS_MAX = 128,       /* in a batch */
    FOLDERS_MAX = 64,       /* that are listed at once */
    MORE_MAX = 3,           /* connections beside the first */
    SILENCE_MS = 60000,
};
enum { READS = 1, WRITES = 2, CREATES = 8, TRUNCATES = 16, EXCLUSIVE = 32, WITH_MODE = 4 };

#define TEMPORARY   ".cx-upload-"
#define BATCH(name) CX_AUTO(cx_sftp_batch_free) cx_sftp_batch name = {0}

struct server {
    cx_sftp_place place;
    int64_t timeout_ms;         /* 0: not set */
    cx_pace *upload, *download; /* NULL: no limit */

    pthread_mutex_t mutex; /* of the connection and its failure */
    cx_sftp *sftp;
    bool was_reached;
    cx_err failure; /* is given again without a try, until then: */
    int64_t given_up_until_ms;
    cx_sftp *more[MORE_MAX]; /* NULL: not open */
    size_t more_count;       /* that were tried */
    bool has_given_up_more;
    int64_t looked_ms, moved_bytes; /* since then */

    atomic_bool takes_no_mode; /* it has refused a new file or folder with one */

    atomic_size_t met_entries; /* that it has stored or listed */
    pthread_mutex_t folders_mutex;
    cx_map *folders; /* that it has stored into, or has seen in a listing */
    cx_map *clean;   /* trees that were listed since the clock was read, and had no leftovers */

    pthread_mutex_t flush_mutex;
    cx_list unflushed; /* folders with new names */
};

typedef bool step(struct server *server, cx_sftp *sftp, void *job, cx_err *err);

struct file_job {
    const char *path;
    cx_sftp_file file;
    cx_buffer *bytes; /* the content is put behind its first `start` bytes */
    size_t start, size_max;
};

/* ---- dest_sftp.c: steps, and reading */

/* Makes the path of a key on the server. Caller owns. */
char *cx_sftp_make_path(const struct server *server, const char *key);
/* Says how many blocks a batch may have. */
size_t cx_sftp_count_blocks(const cx_pace *pace);
/* Tells whether the failure is that of the connection. */
bool cx_sftp_is_lost(const cx_err *err);
/* Does the work, and again on a new connection if that is lost. */
CX_MUST_CHECK bool cx_sftp_run_step(struct server *server, step *work, void *job, cx_err *err);
/* These two take a file_job. */
CX_MUST_CHECK bool cx_sftp_stat_step(struct server *server, cx_sftp *sftp, void *arg, cx_err *err);
CX_MUST_CHECK bool cx_sftp_get_step(struct server *server, cx_sftp *sftp, void *arg, cx_err *err);
/* PROTOCOL for a file without size or time. */
CX_MUST_CHECK bool cx_sftp_describe_object(const char *key, const cx_sftp_file *file,
                                           cx_object *object, cx_err *err);

/* ---- dest_sftp_more.c; the first two need the mutex */

/* Shares the connection that has the least to do. The first is open. */
void cx_sftp_choose_connection(struct server *server, cx_sftp **sftp);
void cx_sftp_close_more(struct server *server);
/* After an object was read or written. It may log in once more. */
void cx_sftp_note_moved(struct server *server, size_t bytes);

/* ---- dest_sftp_folders.c */

/* Notes that the folders on the way to this key exist. */
void cx_sftp_remember_folders(struct server *server, const char *key);
/* Notes that the folder of this key is gone. */
void cx_sftp_forget_folder(struct server *server, const char *key);
/* Adds the paths of the folders on the way to this key that are not known to exist, from the top. */
void cx_sftp_add_unknown_paths(struct server *server, const char *key, cx_list *paths);
/* Adds the known folders below this one, at any depth. */
void cx_sftp_add_known_folders(struct server *server, const char *prefix, cx_list *folders);
/* A sweep removes only what is older than a reading of the clock. So it need not walk a tree in which a listing has seen no
 * leftovers since that reading. */
void cx_sftp_watch_leftovers(struct server *server);
void cx_sftp_note_clean(struct server *server, const char *prefix);
bool cx_sftp_is_clean(struct server *server, const char *prefix);

/* ---- dest_sftp_write.c: as in cx_dest_kind */

CX_MUST_CHECK bool cx_sftp_make_root(void *self, cx_err *err);
CX_MUST_CHECK bool cx_sftp_put_object(void *self, const char *key, cx_bytes bytes, cx_put how,
                                      cx_err *err);
CX_MUST_CHECK bool cx_sftp_flush_objects(void *self, cx_err *err);
CX_MUST_CHECK bool cx_sftp_remove_object(void *self, const char *key, cx_err *err);
CX_MUST_CHECK bool cx_sftp_read_clock(void *self, int64_t *wall_ms, cx_err *err);

/* ---- dest_sftp_list.c: as in cx_dest_kind */

CX_MUST_CHECK bool cx_sftp_list_objects(void *self, const char *prefix, cx_object_each *each,
                                        void *arg, cx_err *err);
CX_MUST_CHECK bool cx_sftp_list_folders(void *self, const char *prefix, cx_list *names,
                                        cx_err *err);
CX_MUST_CHECK bool cx_sftp_sweep_leftovers(void *self, const char *prefix, int64_t before_ms,
                                           cx_err *err);
