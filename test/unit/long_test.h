/* Slow unit tests, such as simulations of many seeds. The plain build always runs them. The stage
 * sanitize-unit skips them, because they take five times as long under the sanitizers;
 * `scripts/test long` runs them that way. Include this file after cmocka.h. */
#pragma once

#include <stdlib.h>

/* Instead of cmocka_unit_test. */
#define long_unit_test(function) \
    ((struct CMUnitTest){.name = "long: " #function, .test_func = (function)})

#ifdef INSTRUMENTED
__attribute__((constructor)) static void leave_out_long_tests(void)
{
    if (getenv("CX_TEST_LONG") == NULL)
        cmocka_set_skip_filter("long: *");
}
#endif
