/* Where this host's CA is, if config.yaml does not name its directory.
 *
 * The node's user owns cert_dir, and can make a CA in it at any time. So a directory counts only if
 *   - nobody could have put it there but root, the user of this process, or a user who can change config.yaml, or
 *   - root has pinned every certificate in its ca.crt.
 * Certificates are public, so the second case lets tools work there, but proves no key. `cx-config has-ca` checks that
 * too, for all that root decides by the CA's presence. */
#pragma once

#include "base/err.h"

typedef struct cx_ca_dir {
    char *path;     /* a directory that counts; it may have no CA, or be missing */
    char *unproven; /* has a CA that does not count; NULL if there is none, or path has a CA */
    bool is_by_pin; /* path counts only for its certificates */
} cx_ca_dir;

/* All three are paths, of which cert_dir is absolute. The files may be missing, and pinned may be NULL. */
cx_ca_dir cx_ca_dir_find(const char *cert_dir, const char *config_path, const char *pinned);
void cx_ca_dir_free(cx_ca_dir *dir);
/* PERMISSION, with the ways out, for a directory whose CA is not taken. Returns false. */
bool cx_ca_dir_refuse(const char *unproven, cx_err *err);
