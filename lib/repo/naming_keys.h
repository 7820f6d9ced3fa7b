/* The secrets by which a host names what it stores. Their files are beside the key that signs. */
#pragma once

#include "repo/format/segment.h"
#include "seal/minisign.h"

extern const char cx_naming_file[], cx_names_file[];

/* Derives the naming key of a host that has no file for it. */
void cx_naming_of_sign_key(const cx_minisign_secret *sign_key, cx_naming *naming);
/* Reads the keys from the directory of keys. `naming` is for pieces. `names` is for the names and paths of backups; it
 * differs only where root has taken the keys over from the node's user. */
CX_MUST_CHECK bool cx_naming_open(const char *folder, const cx_minisign_secret *sign_key,
                                  cx_naming *naming, cx_naming *names, cx_err *err);
