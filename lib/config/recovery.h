/* Recovery: what `caxton recover` notes beside the configuration for the other programs of its host.
 *
 * Until its services have their data, a host does no work, and does not count as well. Everything that starts by itself asks
 * here. The note is written before the node first starts, so it holds from the first moment, and after a reboot. */
#pragma once

#include "base/json.h"

enum { CX_RECOVERY_LOOK_MS = 1000 }; /* so often a program that is held looks again */

#define CX_RECOVERY_REMARK \
    "this host is being recovered, and its services do not have their data yet"
#define CX_RECOVERY_HINT                                                                      \
    "if `sudo caxton recover` has ended there, run it again; `sudo caxton recover --give-up " \
    "SERVICE` does without a service's data"

/* Returns when the recovery began that holds this host's work back; 0: none does. A note that can't be read holds, too. */
int64_t cx_recovery_held_since_ms(const char *config_path);
/* The part that this host has in a move (`caxton move`). */
typedef enum cx_move_part {
    CX_MOVE_NONE,
    CX_MOVE_HANDING_OVER, /* it stops its work, and makes its last backups */
    CX_MOVE_HANDED_OVER,  /* it has made them */
    CX_MOVE_ARRIVING,     /* it is the new host, and the old one may still take the move back */
    CX_MOVE_TAKEN_BACK,   /* it is the new host, and the old one serves again */
} cx_move_part;

cx_move_part cx_recovery_find_move(const char *config_path);
/* Makes the empty file CONFIG.taken-back, on which systemd has `caxton move` stop this host. */
void cx_recovery_note_taken_back(const char *config_path);
/* Reads which services of this node a recovery has given up: {SERVICE: TIME}, or NULL. Their backups up to then have data that
 * no later one has. */
CX_MUST_CHECK bool cx_recovery_read_given_up(const char *config_path, const char *node_id,
                                             json_t **services, cx_err *err);
