/* The payload of an age file (age.md, "Payload"): what seal/age.c needs of seal/age_payload.c. */
#pragma once

#include "base/err.h"

enum { TAG_SIZE = 16 }; /* of ChaCha20-Poly1305 */

/* Appends the encrypted chunks. */
void cx_age_seal_payload(const uint8_t key[32], cx_bytes plain, cx_buffer *out);
/* Appends the content; on failure the chunks that were right. CORRUPT; TOO_LARGE above size_max. */
CX_MUST_CHECK bool cx_age_open_payload(const uint8_t key[32], cx_bytes rest, size_t size_max,
                                       cx_buffer *plain, cx_err *err);
