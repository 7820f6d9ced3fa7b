/* Records: root's notes of the steps that it has taken, so that no order runs twice.
 *
 * They are in a directory that only root may enter. A record is an empty file, EXPIRES-ID, so that it can be made on a full
 * disk. Before expired records are removed, the file `horizon` gets the latest of their times, and orders that expire no
 * later are refused. So a clock that goes back lets no order in again. ID.sock is the socket of a step's runner. */
#pragma once

#include "step.h"

enum {
    STEP_RECORDS_MAX = 20000, /* of a host; a record is needed for as long as its order is valid */
    STEP_RUNNING_MAX = 64,    /* steps at a time on a host */
};

/* Records the step durably, and opens the socket on which its runner will listen. If the step was recorded before,
 * *listener is -1. BUSY: a limit is reached; admins get half of each, so that they can't lock the owners out. */
CX_MUST_CHECK bool step_record(const char *directory, const char *id, int64_t expires_ms,
                               int64_t now_ms, bool is_owner, int *listener, cx_err *err);
/* Connects to the runner of a step. NOT_FOUND: there is none any more. */
CX_MUST_CHECK bool step_connect(const char *directory, const char *id, int *fd, cx_err *err);
