/* tools/node/hearsay: whom others tell of. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "node/leases/hearsay.h"

static bool is_known(const char *node_id, void *arg)
{
    return strcmp(node_id, arg) == 0;
}

static void a_name_counts_once_two_have_told_it(void **state)
{
    CX_AUTO(node_hearsay_close) node_hearsay *hearsay = node_hearsay_open();
    int64_t birth = 9;

    (void)state;
    node_hearsay_begin(hearsay, "a");
    assert_false(node_hearsay_tell(hearsay, "a", "x", &birth));
    assert_false(node_hearsay_tell(hearsay, "a", "x", &birth)); /* it repeats itself */
    assert_false(node_hearsay_tell(hearsay, "a", "b", &birth));
    /* As long as nobody else has answered, they may be nodes that have a memory. */
    assert_int_equal(node_hearsay_open_questions(hearsay, is_known, "b"), 1);
    node_hearsay_begin(hearsay, "b");
    birth = 7;
    assert_true(node_hearsay_tell(hearsay, "b", "x", &birth));
    assert_int_equal(birth, 7);
    birth = 12;
    assert_true(node_hearsay_tell(hearsay, "b", "x", &birth));
    assert_int_equal(birth, 9);
    assert_int_equal(node_hearsay_open_questions(hearsay, is_known, "nobody"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_counts_once_two_have_told_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
