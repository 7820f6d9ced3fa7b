/* Runner: the process that runs one step, and keeps its input and output in memory until the caller has fetched them.
 *
 * It has a session of its own, so it outlives the follower and the node. The command runs as after a login by ssh: in the
 * home directory, without a terminal. At its time limit, its process group gets SIGTERM, and SIGKILL 5 s later. A command
 * whose caller has gone runs on; if STEP_PIECE_MAX of its output is not fetched, its writes block.
 *
 * The caller sends messages, which are signed with the step's key (crypto_sign, in base64):
 *   {"stdout":N,"stderr":N}  so many bytes have arrived
 *   {"offset":N,"stdin":BASE64,"end":BOOL}  more input
 *   {"done":true}            the caller has the exit status, and the runner may end
 * A message may be repeated. The answer comes when there is news, or after a second. It is encrypted for the step's key
 * (crypto_box_seal, in base64), so the node that carries it can't read it:
 *   {"stdout":BASE64,"stderr":BASE64,"offset":N}, and at the end "status" and "timed_out" */
#pragma once

#include "step.h"

enum {
    STEP_PIECE_MAX = 256 * 1024, /* bytes of stdin, stdout and stderr that a runner holds, each */
    STEP_MESSAGE_MAX = 8 * STEP_PIECE_MAX,
    STEP_RESULT_KEPT_MS = 5 * 60 * 1000, /* for a caller whose node restarts */
};

/* Starts the runner, which serves `listener`. The command finds the runner's process id in $CX_STEP_PID: a job in the
 * background that stops the node can wait until the caller has the result. */
CX_MUST_CHECK bool step_start_runner(const config_step *step, int listener, cx_err *err);
/* Passes a message to the runner at fd (step_connect), and reads the answer, which the caller owns. */
CX_MUST_CHECK bool step_ask_runner(int fd, const char *message, char **answer, cx_err *err);

/* Adds the bytes to a message or an answer, and reads them. A missing key is empty. */
void step_set_bytes(json_t *object, const char *key, cx_bytes bytes);
CX_MUST_CHECK bool step_get_bytes(const json_t *object, const char *key, cx_buffer *bytes,
                                  cx_err *err);
