/* Merge: what a copy of a run is worth, and one list of runs from what several nodes tell, of which one may lie.
 *
 * A copy is proven if its signature is valid (author.h), or if the reader's own node has it from its author. Any other has `proof`:
 *   "host"      its own host tells it
 *   "hearsay"   another node does
 * A run on which neither root nor an alert may act gets `ignored`, with the reason.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "runs/author.h"

typedef struct cx_runs_reader {
    const char *node_id;   /* its own node; "": none */
    const cx_trust *trust; /* NULL: no signature is valid */
    int64_t now_ms;
    bool has_details;
} cx_runs_reader;

/* The copy that a node keeps of a checked run which `sender`, an author, has sent it. PERMISSION if the sender has no right to
 * say that. New reference. */
CX_MUST_CHECK bool cx_run_from_sender(const json_t *sent, const json_t *sender,
                                      const cx_runs_reader *reader, json_t **run, cx_err *err);
/* The copy that it keeps of a run in the answer of another node. NULL: none. New reference. */
json_t *cx_run_from_answer(const json_t *told, const json_t *answer, const cx_runs_reader *reader);
/* What a node keeps when it gets `run`, and has `stored` (may be NULL) with that id. *result stays NULL when nothing changes.
 * PERMISSION: the stored run is another author's. New reference. */
CX_MUST_CHECK bool cx_run_update(const json_t *stored, const json_t *run, json_t **result,
                                 cx_err *err);

/* answers: an object with a key for each node that was asked, by the name in its certificate. The value is null, or
 * {"node_id","runs","job_hosts"}. Returns one run of each id, settled, and none that cx_run_check refuses. New reference. */
json_t *cx_runs_from_answers(const json_t *answers, const cx_runs_reader *reader);
