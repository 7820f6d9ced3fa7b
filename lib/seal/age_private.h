/* The payload of an age file (age.md, "Payload"): what seal/age.c needs of seal/age_payload.c. */
#pragma once

#include "base/err.h"

enum { TAG_SIZE = 16 }; /* of ChaCha20-Poly1305 */

/* Appends the encrypted chunks. */
void cx_age_seal_payload(const uint8_t key[32], cx_bytes plain, cx_buffer *out);
/* Appends the decrypted content. Fails with CORRUPT, or TOO_LARGE above size_max; the chunks before
 * the bad one then stay in `plain`, and the caller must drop them. */
CX_MUST_CHECK bool cx_age_open_payload(const uint8_t key[32], cx_bytes payload, size_t size_max,
                                       cx_buffer *plain, cx_err *err);
