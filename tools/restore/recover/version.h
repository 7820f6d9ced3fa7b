/* Short digests by which a move tells whether a path has changed, in the backup or on this host. 0 stands for "not known". */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "repo/read/content.h"

enum { RESTORE_CONTENT_OF_FOLDER = 1, RESTORE_CONTENT_OF_SPECIAL = 2 };

typedef struct restore_version {
    uint64_t content; /* of a file, or the target of a link, or one of the above */
    uint64_t rights;  /* its mode and its owners */
} restore_version;

/* The entry is no hard link: that has the version of its file. */
restore_version restore_version_of(const cx_content_entry *entry);
/* The first 16 digits of a SHA-256, as a number. */
uint64_t restore_shorten_digest(const uint8_t sha256[32]);
/* Reads what is at this path of the host, and follows no link there. `mode` is its own. */
uint64_t restore_read_content(const char *live, mode_t mode);
/* Can be compared only with another result of this function. */
uint64_t restore_digest_rights(mode_t mode, uid_t uid, gid_t gid);
