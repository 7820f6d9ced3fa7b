/* What a drill lets run on a restored backup. The backup may be forged, and has what only root could read. So the scratch
 * directory opens only to the group of the drill's user (apart.h), which no daemon has. */
#pragma once

#include "drill_share.h"
#include "restore/services/services.h"

extern const cx_command restore_drill;

/* Whether the caller can run a command as this user. As another user it would fail for no fault of the backup. */
bool drill_can_run_as(const char *name);
/* Whether every user can reach the directory. */
bool drill_is_reachable(const char *folder);
/* The last step before another user comes in. */
CX_MUST_CHECK bool drill_open_scratch(const char *scratch, const cx_user *user, cx_err *err);
/* Makes `node` and `certs` in `scratch` for the scratch node: the node's databases from `data` with its agents suspended, and
 * a key and certificate from a CA that exists only for this. The user gets nothing else of the backup. */
CX_MUST_CHECK bool drill_make_home(const char *scratch, const char *data,
                                   const cx_manifest *manifest, const cx_user *user, cx_err *err);

typedef struct drill_dump {
    const cx_run *run;
    const json_t *service; /* this host's description; NULL: none */
    const char *node_id;
    const char *name; /* of the stream, and of its file in `data`; NULL for `verify` */
    const char *scratch, *data;
    int64_t timeout_ms;
} drill_dump;

/* Runs backup.verify of this host's description in `data`, which is in `scratch`. For root, `data` keeps only what the
 * description names, and goes to the user who runs the command. That user's other processes can't reach it.
 * If err quotes the command's output, *summary (the caller's) is the failure without it. */
CX_MUST_CHECK bool drill_verify(const drill_dump *restored, const restore_backup *backup,
                                char **summary, cx_err *err);

typedef enum drill_outcome { DRILL_LOADED, DRILL_FAILED, DRILL_NOT_TRIED } drill_outcome;

/* Gives a dump to the `drill` of its stream. Unless it is loaded, err says why; *summary is as above. */
drill_outcome drill_load(const drill_dump *dump, char **summary, cx_err *err);

/* Fails if the newest backup, restored in `data`, lacks a file that the settings name. For an older one that is a remark,
 * and with `allows_newer` also if the file or its setting has changed since the backup. */
CX_MUST_CHECK bool drill_check_named_files(const cx_run *run, const cx_config *config,
                                           const restore_backup *backup, const json_t *service,
                                           const char *data, bool allows_newer, cx_err *err);
void drill_remark_expiry(const cx_run *run, const restore_backup *backup, const char *data);
/* Puts lost files into the host's record of findings. */
void drill_note_damage(const cx_run *run, const cx_config *config, const restore_backup *backup);
