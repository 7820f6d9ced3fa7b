/* The specs of this host's agents, read from the node's registry.db without the node. Root lets the owner of that file parse
 * it (base/confined.h). */
#pragma once

#include "base/confined.h"

extern const cx_confined_job cx_agent_specs_job;

/* A list of {"id","command","read","write"}; new reference. owner: who reads the file; NULL: this process. The node has written
 * them, so no field need have its type. */
CX_MUST_CHECK bool cx_agent_specs_read(const char *data_dir, const cx_user *owner, json_t **specs,
                                       cx_err *err);
