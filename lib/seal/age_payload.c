/* The payload of an age file: the content in chunks of 64 KiB, each encrypted with ChaCha20-Poly1305
 * and followed by its tag. age.c handles the header, derives the key and calls this file.
 *
 * The chunk size, the nonce and the rule for the last chunk are fixed by the format (C2SP age.md,
 * "Payload"). Stored backups and the program `age` depend on them. */
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <sodium.h>

#include "seal/age_private.h"

enum { CHUNK_SIZE = 64 * 1024 };

/* 11 bytes of big-endian counter, then 1 for the last chunk and 0 for the others. */
static void chunk_nonce(uint64_t counter, bool is_last, uint8_t nonce[12])
{
    memset(nonce, 0, 12);
    for (int i = 0; i < 8; i++)
        nonce[10 - i] = (uint8_t)(counter >> (8 * i));
    nonce[11] = is_last;
}

/* The payload's cipher is OpenSSL's, which is twice as fast as libsodium's. Calls with these fixed
 * sizes fail only when memory is exhausted. */
static EVP_CIPHER_CTX *open_cipher(const uint8_t key[32], bool encrypts)
{
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();

    if (cipher == NULL ||
        EVP_CipherInit_ex(cipher, EVP_chacha20_poly1305(), NULL, key, NULL, encrypts) != 1)
        abort();
    return cipher;
}

static void close_cipher(EVP_CIPHER_CTX **owner)
{
    EVP_CIPHER_CTX_free(CX_TAKE(*owner)); /* wipes the key */
}

static void run_cipher(EVP_CIPHER_CTX *cipher, uint64_t counter, bool is_last, cx_bytes chunk,
                       uint8_t *to)
{
    uint8_t nonce[12];
    int size;

    chunk_nonce(counter, is_last, nonce);
    if (EVP_CipherInit_ex(cipher, NULL, NULL, NULL, nonce, -1) != 1 ||
        (chunk.size > 0 && EVP_CipherUpdate(cipher, to, &size, chunk.data, (int)chunk.size) != 1))
        abort();
}

/* Writes the chunk and its tag. */
static void seal_chunk(EVP_CIPHER_CTX *cipher, uint64_t counter, bool is_last, cx_bytes chunk,
                       uint8_t *to)
{
    int size;

    run_cipher(cipher, counter, is_last, chunk, to);
    if (EVP_CipherFinal_ex(cipher, to + chunk.size, &size) != 1 ||
        EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, to + chunk.size) != 1)
        abort();
}

/* The tag follows the chunk. False when the tag is wrong. */
static bool open_chunk(EVP_CIPHER_CTX *cipher, uint64_t counter, bool is_last, cx_bytes chunk,
                       uint8_t *to)
{
    uint8_t tag[TAG_SIZE];
    int size;

    memcpy(tag, chunk.data + chunk.size, sizeof tag);
    run_cipher(cipher, counter, is_last, chunk, to);
    if (EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, tag) == 1 &&
        EVP_CipherFinal_ex(cipher, to + chunk.size, &size) == 1)
        return true;
    sodium_memzero(to, chunk.size);
    return false;
}

void cx_age_seal_payload(const uint8_t key[32], cx_bytes plain, cx_buffer *out)
{
    CX_AUTO(close_cipher) EVP_CIPHER_CTX *cipher = open_cipher(key, true);

    cx_buffer_reserve_raw(out, plain.size + (plain.size / CHUNK_SIZE + 1) * TAG_SIZE);
    for (uint64_t counter = 0;; counter++) {
        size_t size = plain.size < CHUNK_SIZE ? plain.size : CHUNK_SIZE;
        bool is_last = size == plain.size;

        seal_chunk(cipher, counter, is_last, (cx_bytes){plain.data, size}, out->data + out->size);
        out->size += size + TAG_SIZE;
        if (is_last)
            break;
        plain.data += size;
        plain.size -= size;
    }
    out->data[out->size] = '\0';
}

bool cx_age_open_payload(const uint8_t key[32], cx_bytes payload, size_t size_max, cx_buffer *plain,
                         cx_err *err)
{
    CX_AUTO(close_cipher) EVP_CIPHER_CTX *cipher = open_cipher(key, false);
    size_t total = 0;

    cx_buffer_reserve_raw(plain, payload.size < size_max ? payload.size : size_max);
    for (uint64_t counter = 0;; counter++) {
        bool is_last = payload.size <= CHUNK_SIZE + TAG_SIZE;
        size_t size = is_last ? payload.size : CHUNK_SIZE + TAG_SIZE;

        /* The last chunk may be empty only if it is also the first. */
        if (size < TAG_SIZE || (size == TAG_SIZE && counter > 0))
            return cx_fail(err, CX_CORRUPT, "age file: its end is missing");
        if (size - TAG_SIZE > size_max - total)
            return cx_fail(err, CX_TOO_LARGE, "age file: more than %zu bytes", size_max);
        if (!open_chunk(cipher, counter, is_last, (cx_bytes){payload.data, size - TAG_SIZE},
                        plain->data + plain->size))
            return cx_fail(err, CX_CORRUPT, "age file: chunk %llu was changed or the file is cut",
                           (unsigned long long)counter);
        plain->size += size - TAG_SIZE;
        total += size - TAG_SIZE;
        payload = (cx_bytes){payload.data + size, payload.size - size};
        if (is_last)
            return true;
    }
}
