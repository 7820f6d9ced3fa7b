/* Cuts: what an insert, an append and a change move, and what they leave alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "repo/format/cut.h"

enum { FILE_SIZE = 24 * 1024 * 1024, CUTS_MAX = 128 };

static cx_cutter make_cutter(uint8_t first)
{
    uint8_t seed[CX_CUT_SEED_SIZE] = {first, 2, 3};

    return cx_cutter_from(seed);
}

static size_t cut_all(const cx_cutter *cutter, cx_bytes data, uint64_t pieces[CUTS_MAX],
                      size_t sizes[CUTS_MAX])
{
    size_t count = 0;

    while (data.size > 0) {
        size_t size = cx_cut_content(cutter, CX_CUT_MEAN, data);
        uint64_t hash = 0;

        for (size_t i = 0; i < size; i++)
            hash = hash * 31 + data.data[i];
        assert_true(count < CUTS_MAX);
        pieces[count] = hash;
        sizes[count++] = size;
        data = (cx_bytes){data.data + size, data.size - size};
    }
    return count;
}

static size_t shared(const uint64_t *a, size_t a_count, const uint64_t *b, size_t b_count)
{
    size_t count = 0;

    for (size_t i = 0; i < a_count; i++)
        for (size_t j = 0; j < b_count; j++)
            if (a[i] == b[j]) {
                count++;
                break;
            }
    return count;
}

static void pieces_have_the_sizes_that_they_should(void **state)
{
    cx_cutter cutter = make_cutter(1);
    cx_rng rng = cx_rng_seed(7);
    uint64_t pieces[CUTS_MAX];
    size_t sizes[CUTS_MAX];
    uint8_t *data = cx_alloc(FILE_SIZE, 1);

    (void)state;
    cx_rng_fill(&rng, data, FILE_SIZE);

    size_t count = cut_all(&cutter, (cx_bytes){data, FILE_SIZE}, pieces, sizes);

    for (size_t i = 0; i + 1 < count; i++)
        assert_in_range(sizes[i], CX_CUT_MIN, CX_CUT_MAX);
    assert_in_range(count, FILE_SIZE / (2 * CX_CUT_MEAN), 2 * FILE_SIZE / CX_CUT_MEAN);
    /* Without any content to cut by, too. */
    memset(data, 0, FILE_SIZE);
    count = cut_all(&cutter, (cx_bytes){data, FILE_SIZE}, pieces, sizes);
    for (size_t i = 0; i + 1 < count; i++)
        assert_in_range(sizes[i], CX_CUT_MIN, CX_CUT_MAX);
    cx_free(&data);
}

static void an_insert_in_a_file_changes_few_pieces(void **state)
{
    cx_cutter cutter = make_cutter(1);
    cx_rng rng = cx_rng_seed(8);
    uint64_t before[CUTS_MAX], after[CUTS_MAX];
    size_t sizes[CUTS_MAX];
    uint8_t *data = cx_alloc(FILE_SIZE + 100, 1);

    (void)state;
    cx_rng_fill(&rng, data, FILE_SIZE);

    size_t before_count = cut_all(&cutter, (cx_bytes){data, FILE_SIZE}, before, sizes);

    memmove(data + FILE_SIZE / 2 + 100, data + FILE_SIZE / 2, FILE_SIZE / 2);
    memset(data + FILE_SIZE / 2, 'x', 100);

    size_t after_count = cut_all(&cutter, (cx_bytes){data, FILE_SIZE + 100}, after, sizes);

    assert_true(shared(before, before_count, after, after_count) + 4 >= before_count);
    cx_free(&data);
}

static void another_seed_cuts_elsewhere(void **state)
{
    cx_cutter one = make_cutter(1), other = make_cutter(2);
    cx_rng rng = cx_rng_seed(9);
    uint64_t a[CUTS_MAX], b[CUTS_MAX];
    size_t sizes[CUTS_MAX];
    uint8_t *data = cx_alloc(FILE_SIZE, 1);

    (void)state;
    cx_rng_fill(&rng, data, FILE_SIZE);

    size_t a_count = cut_all(&one, (cx_bytes){data, FILE_SIZE}, a, sizes);
    size_t b_count = cut_all(&other, (cx_bytes){data, FILE_SIZE}, b, sizes);

    assert_int_equal(shared(a, a_count, b, b_count), 0);
    cx_free(&data);
}

static void the_hash_of_a_name_is_even_and_depends_on_the_seed(void **state)
{
    cx_cutter cutter = make_cutter(3), other = make_cutter(4);
    size_t cuts = 0;

    (void)state;
    for (int i = 0; i < 20000; i++) {
        char name[64];

        snprintf(name, sizeof name, "file-%d", i);
        cuts += cx_cut_hash(&cutter, name) % 4 == 0;
        assert_int_not_equal(cx_cut_hash(&cutter, name), cx_cut_hash(&other, name));
    }
    assert_in_range(cuts, 4500, 5500);
}

static void fine_pieces_grow_with_the_root_of_the_offset(void **state)
{
    const int64_t mebibyte = 1024 * 1024;

    (void)state;
    assert_int_equal(cx_cut_fine_size(0), 8192);
    assert_int_equal(cx_cut_fine_size(128 * mebibyte - 1), 8192);
    assert_int_equal(cx_cut_fine_size(128 * mebibyte), 16384);
    assert_int_equal(cx_cut_fine_size(6000 * mebibyte), 65536);
    assert_int_equal(cx_cut_fine_size(INT64_MAX), CX_CUT_MEAN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pieces_have_the_sizes_that_they_should),
        cmocka_unit_test(an_insert_in_a_file_changes_few_pieces),
        cmocka_unit_test(another_seed_cuts_elsewhere),
        cmocka_unit_test(the_hash_of_a_name_is_even_and_depends_on_the_seed),
        cmocka_unit_test(fine_pieces_grow_with_the_root_of_the_offset),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
