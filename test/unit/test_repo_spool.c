#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "repo/write/spool.h"

/* Returns the limit on a disk that has blocks of 1,000 bytes, and 50 more of them for root alone. */
static int64_t find_limit(unsigned used, unsigned available, int64_t waiting, double percent)
{
    const struct statvfs disk = {.f_frsize = 1000,
                                 .f_blocks = used + available + 50,
                                 .f_bfree = available + 50,
                                 .f_bavail = available};

    return cx_spool_limit_bytes(&disk, waiting * 1000, percent) / 1000;
}

static void packs_take_a_quarter_of_the_free_space(void **state)
{
    (void)state;
    assert_int_equal(find_limit(400, 600, 0, 80), 150);
    assert_int_equal(find_limit(500, 500, 100, 80), 150);
    assert_int_equal(find_limit(700, 300, 100, 80), 100); /* others have written since */
}

static void packs_stay_clear_of_the_warning(void **state)
{
    (void)state;
    assert_int_equal(find_limit(760, 240, 0, 80), 30);
    assert_int_equal(find_limit(780, 220, 20, 80), 30);
    assert_int_equal(find_limit(850, 150, 0, 80), 0);
    assert_int_equal(find_limit(400, 600, 0, 45), 40);
    assert_int_equal(find_limit(1000, 0, 0, 95), 0);
    assert_int_equal(find_limit(0, 0, 0, 80), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(packs_take_a_quarter_of_the_free_space),
        cmocka_unit_test(packs_stay_clear_of_the_warning),
    };

    return cmocka_run_group_tests_name("repo_spool", tests, NULL, NULL);
}
