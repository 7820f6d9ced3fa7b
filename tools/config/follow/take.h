/* Take: puts a version in force, if it is valid and outranks the one in force. */
#pragma once

#include "config/settings/request.h"
#include "config/settings/version.h"

/* {"op":"take","package"}. Answers {"changed","node_id","version","id"} once the version is durably in force, also if it was
 * before. EXISTS: the version in force is newer. */
follow_handler follow_take;

/* Whether this host may take the version, by the trust that root has pinned. A higher epoch needs the CA's countersignature. */
CX_MUST_CHECK bool follow_verify(const cx_config *config, const settings_version *version,
                                 cx_err *err);
/* Verifies a whole version and puts it in force. *changed is set if it was not in force before. A version that is valid, but
 * can't be applied, is recorded in the state. */
CX_MUST_CHECK bool follow_apply(const follow_request *request, settings_version *version,
                                bool *changed, cx_err *err);
/* Does what remains to be done for the version in force, after a crash or a failure of the hook. */
CX_MUST_CHECK bool follow_finish(const follow_request *request, cx_err *err);
/* Saves a countersignature (may be NULL) for the version in force, if it is valid and better than the one that it has. */
void follow_adopt_countersignature(const follow_request *request, json_t *countersignature);
