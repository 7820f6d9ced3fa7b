/* Destinations: where a repository is stored. Objects with keys, nothing more, so that a folder, an SFTP
 * server and S3-compatible storage look alike.
 *
 * A destination is written `/a/folder`, `sftp://user@host/a/folder` (sftp.h) or
 * `s3://bucket/prefix?endpoint=http://127.0.0.1:4568&region=us-east-1&path_style=1`.
 * Keys are relative paths of our own making ("prod/node-1/repo.json"). An object appears whole or not
 * at all, and is durable when put returns (LATER: when flush does); what was stored is checked then:
 * a folder's files are read back, ssh authenticates each packet and the size is compared,
 * S3 compares the checksum that the request is signed with.
 *
 * A listing is complete, or it fails: no caller ever gets an empty list because the storage did not answer. Listing a
 * folder or bucket that does not exist is NOT_FOUND, except after cx_dest_allow_new.
 *
 * put, get, list and remove may be called from several threads at once. */
#pragma once

#include "base/json.h"

enum { CX_DEST_KEY_MAX = 700 };

typedef struct cx_dest cx_dest;

typedef struct cx_object {
    const char *key; /* whole, as get takes it; comes from outside */
    int64_t size;
    int64_t arrived_ms; /* by the storage's own clock; whole seconds with SFTP */
} cx_object;

typedef bool cx_object_each(const cx_object *object, void *arg, cx_err *err);

typedef enum cx_put {
    CX_PUT_REPLACE,
    CX_PUT_NEW,   /* EXISTS when the key is there */
    CX_PUT_LATER, /* bulk data: like REPLACE, but may wait for the next flush */
    CX_PUT_WHOLE, /* like LATER, but others see it at once, and no power cut leaves a part of it */
} cx_put;

/* Bytes a second, as typed; NULL: not given. */
typedef struct cx_dest_limits {
    const char *upload, *download;
} cx_dest_limits;

#define CX_DEST_UPLOAD_OPTION(type, field)                                                   \
    {                                                                                        \
        "limit-upload", CX_TEXT(type, field.upload), "RATE", NULL,                           \
            "bytes a second to each storage location, like 2MiB; 0: no limit; default: the " \
            "policy's"                                                                       \
    }
#define CX_DEST_DOWNLOAD_OPTION(type, field)                                                   \
    {                                                                                          \
        "limit-download", CX_TEXT(type, field.download), "RATE", NULL,                         \
            "bytes a second from each storage location, like 2MiB; 0: no limit; default: the " \
            "policy's"                                                                         \
    }

/* Does not connect yet: a destination that does not exist fails at its first use. USAGE for the address of
 * another host, like host:/folder. */
CX_MUST_CHECK bool cx_dest_open(const char *text, cx_dest **dest, cx_err *err);
void cx_dest_close(cx_dest **owner);
/* As it was written; there is never a secret in it. */
const char *cx_dest_name(const cx_dest *dest);
/* What opens it again: its name, and the file that has its keys. */
const char *cx_dest_text(const cx_dest *dest);
/* The folder that it is; NULL for storage elsewhere. */
const char *cx_dest_folder(const cx_dest *dest);
/* The server, as http(s)://host[:port] or sftp://host[:port]; NULL for a folder. */
const char *cx_dest_endpoint(const cx_dest *dest);
/* How many threads keep it busy. */
size_t cx_dest_count_threads(const cx_dest *dest);
/* How many bytes a reader should have asked for ahead, by how fast they have come so far. */
size_t cx_dest_ahead_bytes(const cx_dest *dest);
/* Objects that arrive in the same second have the same time there. */
bool cx_dest_has_whole_seconds(const cx_dest *dest);
/* For a caller that is going to make it: until cx_dest_prepare, a folder or bucket that does not exist is empty. */
void cx_dest_allow_new(cx_dest *dest);
/* For a caller that can't wait out an outage: a request to a server takes request_ms at most, and is hardly retried. */
void cx_dest_set_timeout(cx_dest *dest, int64_t request_ms);
/* Limits put and get, over all threads. What is not given comes from the policy's entry for the destination, which may be NULL. */
CX_MUST_CHECK bool cx_dest_limit(cx_dest *dest, const cx_dest_limits *given,
                                 const json_t *of_policy, cx_err *err);
/* Makes the folder or the bucket unless it is there. */
CX_MUST_CHECK bool cx_dest_prepare(cx_dest *dest, cx_err *err);
/* Large objects for a server wait their turn (lanes.h). IO when the storage is full, whatever its own word for that is. */
CX_MUST_CHECK bool cx_dest_put(cx_dest *dest, const char *key, cx_bytes bytes, cx_put how,
                               cx_err *err);
CX_MUST_CHECK bool cx_dest_flush(cx_dest *dest, cx_err *err);
/* Appends the object. NOT_FOUND; TOO_LARGE above size_max. */
CX_MUST_CHECK bool cx_dest_get(cx_dest *dest, const char *key, size_t size_max, cx_buffer *bytes,
                               cx_err *err);
/* Size and arrival of one object; the key in it is borrowed from the argument. NOT_FOUND. */
CX_MUST_CHECK bool cx_dest_stat(cx_dest *dest, const char *key, cx_object *object, cx_err *err);
/* A missing one is fine. */
CX_MUST_CHECK bool cx_dest_remove(cx_dest *dest, const char *key, cx_err *err);
/* Removes them in any order; at a server, several at once. After a failure, any of them may be left. */
CX_MUST_CHECK bool cx_dest_remove_all(cx_dest *dest, const cx_list *keys, cx_err *err);
/* The same with a removal of the caller's, which must be safe to repeat and to run in threads. */
typedef bool cx_dest_remover(cx_dest *dest, const char *key, cx_err *err);
CX_MUST_CHECK bool cx_dest_remove_with(cx_dest *dest, const cx_list *keys, cx_dest_remover *remover,
                                       cx_err *err);
/* Work on a destination that is mostly round trips. It may run in a thread. */
typedef struct cx_dest_errand {
    bool (*run)(void *arg, cx_err *err);
    void *arg;
} cx_dest_errand;
enum { CX_DEST_ERRANDS_MAX = 4 };
/* Runs errands that share no data: at once if that takes no new connection, else in their order until one fails. The error is that
 * of the first in this order. */
CX_MUST_CHECK bool cx_dest_run_errands(cx_dest *dest, const cx_dest_errand *errands, size_t count,
                                       cx_err *err);
/* Each object below a prefix that ends with a slash ("" for all), in no order. */
CX_MUST_CHECK bool cx_dest_list(cx_dest *dest, const char *prefix, cx_object_each *each, void *arg,
                                cx_err *err);
/* The names directly below the prefix that have objects below them. */
CX_MUST_CHECK bool cx_dest_folders(cx_dest *dest, const char *prefix, cx_list *names, cx_err *err);
/* Removes unfinished objects below the prefix that are from before this time of the storage's clock. No writer from before then
 * may be alive. */
CX_MUST_CHECK bool cx_dest_sweep(cx_dest *dest, const char *prefix, int64_t before_ms, cx_err *err);
/* How often this process has stored, read, looked for or listed objects. A long listing counts once. */
int64_t cx_dest_count_requests(void);
/* Reads the storage's own time. A folder or an SFTP server tells it only by a fresh file. So there, a caller that has tried no
 * put gets the time of this host, and so does one whose file is refused. */
CX_MUST_CHECK bool cx_dest_now(cx_dest *dest, int64_t *wall_ms, cx_err *err);
