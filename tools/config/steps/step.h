/* Step: one command that a person orders root to run on one host. This is the text of the signed order (pki/order.h), and
 * the rule for who may order what.
 *
 * {"kind":"step","format":1,"cluster","node","run","at","expires","timeout_ms","key","command":[WORD…]}
 * A word is a string, or {"base64"} if it is not UTF-8. "key" is an Ed25519 public key, in hex, that the caller makes for
 * this step alone: it signs the command's stdin, and the output is encrypted for it (runner.h).
 *
 * Pure. Times are wall milliseconds. */
#pragma once

#include <sodium.h>

#include "base/json.h"
#include "base/text.h"
#include "pki/identity.h"

enum {
    STEP_VALID_MS = 5 * 60 * 1000, /* of an order; also how far the clocks may differ */
    STEP_ID_SIZE = 2 * CX_SHA256_SIZE + 1,
};
#define STEP_TIMEOUT_MAX_MS (INT64_C(30) * 24 * 60 * 60 * 1000)

typedef struct config_step {
    char cluster[CX_ID_SIZE], node[CX_ID_SIZE];
    char run[CX_ID_SIZE]; /* of the procedure, for the log; may be "" */
    int64_t at_ms, expires_ms, timeout_ms;
    uint8_t key[crypto_sign_PUBLICKEYBYTES];
    cx_list command;
} config_step;

void step_free(config_step *step);
char *step_text(const config_step *step); /* caller owns */
CX_MUST_CHECK bool step_parse(const char *text, config_step *step, cx_err *err);

/* PERMISSION unless the step is for this node of this cluster, and valid now. */
CX_MUST_CHECK bool step_check_target(const config_step *step, const char *cluster,
                                     const char *node_id, int64_t now_ms, cx_err *err);
/* Whether the command is `caxton service STEP NAME`, with nothing but valid options after it. */
bool step_is_of_service(const config_step *step);
/* PERMISSION unless it is such a command, and NAME's description says `steps_by: admin`.
 * An admin may also ask for the status of a service that the host does not have. services: as
 * cx_services_load gives them. */
CX_MUST_CHECK bool step_check_admin(const config_step *step, const json_t *services, cx_err *err);
