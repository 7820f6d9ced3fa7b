/* What a drill lets run on a restored backup. The node's user can sign backups, so their content may be forged: root hands it
 * to a process of another user, and only those files that this user may see. */
#pragma once

#include "restore.h"

typedef struct drill_user {
    bool is_other; /* false: this process's own user, and the ids are not set */
    uid_t uid;
    gid_t gid;
} drill_user;

/* Who runs the scratch node: for root, the user of this host's node; `nobody` for the backup of another node. Root stays root
 * only where nobody else can have made the backup. */
drill_user drill_node_user(const cx_config *config, const restore_backup *backup);
/* Whether every user can reach the directory. */
bool drill_is_reachable(const char *folder);
/* Makes `home` in `scratch` for the user, with the node's databases and certificate from `data`. All else in `data`, such as
 * the CA's key, stays root's alone. */
CX_MUST_CHECK bool drill_make_home(const char *scratch, const char *data, const char *home,
                                   const drill_user *user, cx_err *err);
/* Runs backup.verify of this host's description in `data`, which is in `scratch`. For root, `data` keeps only what the
 * description names, and goes to the user who runs the command. */
CX_MUST_CHECK bool drill_verify(const cx_config *config, const restore_backup *backup,
                                const json_t *service, const char *scratch, const char *data,
                                int64_t timeout_ms, cx_err *err);
