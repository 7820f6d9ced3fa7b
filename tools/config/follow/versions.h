/* The versions in the settings directory (config/settings.h). Nothing here verifies a version.
 *
 *     trees/ID/         the files of the version in force, and of the one before it
 *     versions/ID.json  the packages of the newest FOLLOW_VERSIONS_KEPT versions, readable like secrets
 *     orders/ID.json    their "order" and "countersignature" alone, which anybody may read
 *
 * Secrets are root's, 0600, with an access list for the node's user and for the users of the commands that name them.
 * The node's group does not read them, because administrators are in it. Where the file system has no access lists, they
 * belong to the node's user. Whoever changes the store holds its lock. */
#pragma once

#include <sys/types.h>

#include "config/config.h"
#include "config/settings/version.h"

enum { FOLLOW_VERSIONS_KEPT = 20, FOLLOW_ORDER_MAX = 1024 * 1024 };

typedef struct follow_user {
    uid_t uid;
    gid_t gid;
} follow_user;

/* The owner of data_dir. If this process is not root, its own user. */
follow_user follow_node_user(const cx_config *config);

CX_MUST_CHECK bool follow_store_lock(const cx_config *config, int *lock, cx_err *err);
/* A stored version: with its files, or only its order. NOT_FOUND. */
CX_MUST_CHECK bool follow_store_read(const cx_config *config, const char *id, bool with_files,
                                     settings_version *version, cx_err *err);
/* The order of the version in force; {0} if there is none. */
CX_MUST_CHECK bool follow_store_current(const cx_config *config, settings_version *version,
                                        cx_err *err);
/* Saves the package of a whole version, without putting it in force. */
CX_MUST_CHECK bool follow_store_keep(const cx_config *config, const settings_version *version,
                                     cx_err *err);
/* Writes the tree of a whole version, checks it with this host's parsers, and makes it `current` by one rename. */
CX_MUST_CHECK bool follow_store_install(const cx_config *config, const settings_version *version,
                                        cx_err *err);
/* Renews the access lists of the secrets in force: a description's user may have been created since, or the host's tags may
 * have changed. It needs no lock. */
CX_MUST_CHECK bool follow_store_grant(const cx_config *config, cx_err *err);
/* Moves all versions to a new directory that only root reads. The host then has no settings. */
CX_MUST_CHECK bool follow_store_set_aside(const cx_config *config, const char *directory,
                                          cx_err *err);
/* Removes old versions, what a crash has left, and all trees but the current one and that of previous_id. */
void follow_store_prune(const cx_config *config, const settings_version *current,
                        const char *previous_id);
