/* Owned files: root reads and writes certificates in folders of other users. Such a user can replace any
 * file there by a link. So all of this is done with the rights of the first user on the way to the file
 * who is not root, as libexec/lib/core/owner.bash does it. Not for programs with threads. */
#pragma once

#include <sys/types.h>

#include "base/err.h"

typedef struct ca_rights {
    uid_t owner;
    gid_t group;
    mode_t mode;
} ca_rights;

/* A missing file is an empty text. The caller ends the buffer with cx_secret_free. */
CX_MUST_CHECK bool ca_owned_read(const char *path, cx_buffer *text, cx_err *err);
/* Whether the file has this text and, unless they are NULL, these rights. */
bool ca_owned_is(const char *path, cx_bytes text, const ca_rights *rights);
/* Replaces the file in one step, and makes missing folders. rights NULL: the file keeps those that it has;
 * everybody may read a new one. */
CX_MUST_CHECK bool ca_owned_write(const char *path, cx_bytes text, const ca_rights *rights,
                                  cx_err *err);
CX_MUST_CHECK bool ca_owned_remove(const char *path, cx_err *err);
/* As cx_lock_wait; makes missing folders. */
CX_MUST_CHECK bool ca_owned_lock(const char *path, int *fd, cx_err *err);
