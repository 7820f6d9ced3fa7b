/* SHA-256 of much data, by OpenSSL. The digest is that of cx_sha256. OpenSSL hashes several times
 * as fast, but takes milliseconds to load and to set up. */
#pragma once

#include "base/text.h"

void cx_sha256_bulk(cx_bytes bytes, uint8_t digest[CX_SHA256_SIZE]);
