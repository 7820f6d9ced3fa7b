/* tar streams: pax headers over ustar (POSIX.1-2008, pax "Extended Header"), written and read.
 *
 * Backups of format 1, the recovery kit and cx-backup dump have them. Our own and not libarchive's, because names must come back
 * byte for byte; libarchive converts them by the locale. What is written is read by tar(1), bsdtar and libarchive (the tests
 * compare).
 *
 * The reader takes what POSIX and GNU tar write of the kinds below, and refuses all others. */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "repo/files/attributes.h"

enum {
    CX_TAR_BLOCK = 512,
    CX_TAR_PATH_MAX = 4096,
    CX_TAR_PAX_MAX = 2 * CX_ATTRIBUTES_MAX, /* bytes of one extended header that is read */
};

typedef enum cx_tar_kind {
    CX_TAR_FILE,
    CX_TAR_FOLDER,
    CX_TAR_LINK,
    CX_TAR_HARD_LINK, /* another name of a file that came before */
    CX_TAR_PIPE,
    CX_TAR_CHARACTER_DEVICE,
    CX_TAR_BLOCK_DEVICE,
} cx_tar_kind;

typedef struct cx_tar_entry {
    cx_tar_kind kind;
    const char *path;   /* relative; a folder's without its slash */
    const char *target; /* of a link; of a hard link: the path of the file */
    mode_t mode;        /* permission bits */
    int64_t uid, gid;
    const char *user, *group; /* NULL: none */
    int64_t size;             /* of a file's content */
    int64_t mtime_seconds;
    int64_t mtime_ns;                /* 0 .. 999,999,999 */
    const cx_attributes *attributes; /* NULL: none */
    uint32_t device_major, device_minor;
    bool is_sparse; /* its zeros may be holes; not in the stream, only in the index */
    /* Only in listings: */
    bool has_holes;   /* among its pieces; its digest is then not the content's (see cx_hole_id) */
    bool has_changed; /* while it was read, so its content may mix two states */
    const char *databases; /* of a dump: see repo/format/dump_list.h; NULL: no list */
} cx_tar_entry;

/* Pure. Appends the header of an entry; content of exactly entry->size bytes and the padding follow. */
void cx_tar_add_header(const cx_tar_entry *entry, cx_buffer *stream);
void cx_tar_add_padding(int64_t size, cx_buffer *stream);
/* The two empty blocks that end a stream. */
void cx_tar_add_end(cx_buffer *stream);

/* A path that can't leave the folder it is restored into: relative, no empty, "." or ".." part, no
 * part above 255 bytes. INVALID else. */
CX_MUST_CHECK bool cx_tar_check_path(const char *path, cx_err *err);

/* Gives the next piece of the stream; an empty one at its end. The bytes live until the next call. */
typedef bool cx_tar_fill(void *arg, cx_bytes *piece, cx_err *err);

typedef struct cx_tar_reader cx_tar_reader;

cx_tar_reader *cx_tar_open(cx_tar_fill *fill, void *arg);
void cx_tar_close(cx_tar_reader **owner);
/* The next entry, its path checked; content that was not taken is skipped. The texts live until the
 * next call. *found is false at the end of the stream. MALFORMED, CORRUPT. */
CX_MUST_CHECK bool cx_tar_next(cx_tar_reader *reader, cx_tar_entry *entry, bool *found,
                               cx_err *err);
/* The next piece of the entry's content, empty at its end. */
CX_MUST_CHECK bool cx_tar_content(cx_tar_reader *reader, cx_bytes *piece, cx_err *err);
