/* What a backup or a kit says of one file, directory, link or device. */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "repo/files/attributes.h"

enum { CX_ENTRY_PATH_MAX = 4096 };

typedef enum cx_entry_kind {
    CX_ENTRY_FILE,
    CX_ENTRY_FOLDER,
    CX_ENTRY_LINK,
    CX_ENTRY_HARD_LINK, /* another name of a file that came before */
    CX_ENTRY_PIPE,
    CX_ENTRY_CHARACTER_DEVICE,
    CX_ENTRY_BLOCK_DEVICE,
} cx_entry_kind;

typedef struct cx_file_entry {
    cx_entry_kind kind;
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
} cx_file_entry;

/* A path that can't leave the folder it is restored into: relative, no empty, "." or ".." part, no
 * part above 255 bytes. INVALID else. */
CX_MUST_CHECK bool cx_entry_check_path(const char *path, cx_err *err);
