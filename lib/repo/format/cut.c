#include "repo/format/cut.h"

#include <string.h>

#include "base/rng.h"

enum { FINE_SIZE = 8 * 1024, FINE_UNTIL = 128 * 1024 * 1024 };

/* 20 bits make a cut every MiB; 2 more before the mean and 2 fewer after it bring the sizes
 * together (the paper's normalisation level 2). The upper bits, since they depend on the last 64
 * bytes and not on the last 20 only. */
#define MASK(bits) (~UINT64_C(0) << (64 - (bits)))

cx_cutter cx_cutter_from(const uint8_t seed[CX_CUT_SEED_SIZE])
{
    cx_cutter cutter;
    cx_rng rng;

    _Static_assert(sizeof rng.state == CX_CUT_SEED_SIZE, "the seed is the generator's state");
    memcpy(rng.state, seed, sizeof rng.state);
    for (size_t i = 0; i < 256; i++)
        cutter.gear[i] = cx_rng_next(&rng);
    cutter.salt = cx_rng_next(&rng);
    return cutter;
}

static uint64_t mix(uint64_t x) /* splitmix64's finaliser */
{
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

uint64_t cx_cut_hash(const cx_cutter *cutter, const char *name)
{
    uint64_t hash = cutter->salt;

    for (; *name != '\0'; name++)
        hash = mix(hash + cutter->gear[(uint8_t)*name]);
    return hash;
}

/* Rolls the hash from *at to the first cut, or to `end`. */
static bool find_cut(const uint64_t *gear, const uint8_t *data, size_t *at, size_t end,
                     uint64_t mask, uint64_t *hash)
{
    uint64_t rolled = *hash;

#pragma GCC unroll 8
    for (size_t i = *at; i < end; i++) {
        rolled = (rolled << 1) + gear[data[i]];
        if (__builtin_expect((rolled & mask) == 0, 0)) {
            *at = i + 1;
            return true;
        }
    }
    *at = end;
    *hash = rolled;
    return false;
}

size_t cx_cut_fine_size(int64_t offset)
{
    size_t size = FINE_SIZE;

    for (; offset >= FINE_UNTIL && size < CX_CUT_MEAN; offset /= 4)
        size *= 2;
    return size;
}

size_t cx_cut_content(const cx_cutter *cutter, size_t mean, cx_bytes data)
{
    const int bits = __builtin_ctzll(mean);
    const size_t end = data.size < 4 * mean ? data.size : 4 * mean;
    uint64_t hash = 0;
    size_t at = mean / 2;

    if (data.size <= at)
        return data.size;
    if (!find_cut(cutter->gear, data.data, &at, end < mean ? end : mean, MASK(bits + 2), &hash))
        find_cut(cutter->gear, data.data, &at, end, MASK(bits - 2), &hash);
    return at;
}
