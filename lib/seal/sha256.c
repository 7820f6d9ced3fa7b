#include "seal/sha256.h"

#include <stdlib.h>

#include <openssl/evp.h>

void cx_sha256_bulk(cx_bytes bytes, uint8_t digest[CX_SHA256_SIZE])
{
    if (EVP_Digest(bytes.size > 0 ? bytes.data : digest, bytes.size, digest, NULL, EVP_sha256(),
                   NULL) != 1)
        abort();
}
