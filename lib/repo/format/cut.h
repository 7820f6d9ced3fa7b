/* Cuts: where one piece ends and the next begins.
 *
 * A large file is cut by content (FastCDC: Xia et al., USENIX ATC 2016, with normalised chunking). A SQLite file is cut into
 * blocks of a power of two instead, so that a changed page moves no cut. Those and dumps change in many small places, so they get
 * fine pieces.
 *
 * The gear table comes from a secret seed: the sizes of packs, which anybody who sees the
 * repository sees, then tell nothing of the content.
 *
 * Pure: no I/O, no allocation. */
#pragma once

#include "base/mem.h"

enum {
    CX_CUT_LARGE = 1024 * 1024, /* bytes: files from here on are cut */
    CX_CUT_MIN = 512 * 1024,
    CX_CUT_MEAN = 1024 * 1024,
    CX_CUT_MAX = 4 * 1024 * 1024,
    CX_CUT_SEED_SIZE = 32,
};

typedef struct cx_cutter {
    uint64_t gear[256];
    uint64_t salt;
} cx_cutter;

cx_cutter cx_cutter_from(const uint8_t seed[CX_CUT_SEED_SIZE]);

/* A hash of a name that nobody can foresee without the seed. */
uint64_t cx_cut_hash(const cx_cutter *cutter, const char *name);
/* The size for fine pieces from this offset on: 8 KiB, twice that from 128 MiB on, and twice again at each fourfold offset, up to
 * CX_CUT_MEAN. So the number of pieces, and the memory for their index, grow with the root of the size. */
size_t cx_cut_fine_size(int64_t offset);
/* The length of the first piece of data, which holds 4 * mean bytes or all the rest of the file. `mean` is a power of two; a piece
 * has at least half of that. */
size_t cx_cut_content(const cx_cutter *cutter, size_t mean, cx_bytes data);
