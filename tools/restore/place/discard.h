/* Removes old copies and stages, which service/old_copies.h lists. */
#pragma once

#include "place.h"

/* Whether a restore has changed live data, and has not ended. The copies that 0.7.0 has left have the id "". */
bool restore_is_unfinished(const cx_config *config, const char *id);
/* Removes one, and appends its path to `removed`. It stays, with a remark, if it has backups in it, or if its restore is at work or
 * unfinished. own_id (may be NULL) is the caller's restore, which has ended. */
CX_MUST_CHECK bool restore_discard_copy(const cx_run *run, const cx_config *config,
                                        const char *own_id, const json_t *copy, json_t *removed,
                                        cx_err *err);
/* --discard-old: removes the copies that this and other restores own at or below the job's paths. It removes none if they may have
 * files that the backup lacks. */
CX_MUST_CHECK bool restore_discard_old(const cx_run *run, const restore_job *job, json_t *removed,
                                       cx_err *err);
/* Removes what the earlier tries of a restore that has ended have fetched. */
void restore_discard_stages(const restore_way_back *way_back);
void restore_tell_discarded(json_t *removed, json_t *document);
