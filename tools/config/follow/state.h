/* State: state.json of the settings directory, in which the follower reports to the host's other programs.
 *
 *     format, boot_id, started_at   of this start of the follower
 *     synced_at                     absent until the first sync of this start has ended
 *     ca_reached_at, ca_error       when the CA last answered; why it did not answer the last time
 *     countersigned_by              key id of the authority that has countersigned the version in force
 *     finished_id                   the version for which all work after the switch is done
 *     hook_started                  true from the start of the hook until it has succeeded
 *     failed                        {"version","id","epoch","fence","reason"} of a valid version that could not be applied */
#pragma once

#include "config/settings/request.h"

/* Sets the fields of `changes`, which is taken; a null removes its field. A failure is only logged: the state is a report,
 * and no decision about trust depends on it. */
void follow_state_update(const follow_request *request, json_t *changes);
