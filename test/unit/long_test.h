/* Slow unit tests, such as simulations of many seeds. A long test always runs in the plain build.
 * Under the sanitizers it takes five times as long, so it runs there only at night, or by
 * `scripts/test sanitize-unit`. Include this file after cmocka.h. */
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
