#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/io.h"
#include "base/scratch.h"

static void only_what_a_killed_run_has_left_is_removed(void **state)
{
    CX_AUTO(cx_scratch_close) cx_scratch home = {0}, killed = {0}, running = {0}, next = {0};
    CX_AUTO(cx_free) char *of_person = NULL;
    cx_err err;

    (void)state;
    assert_true(cx_scratch_open("/tmp", "cx-test-scratch-", &home, &err));
    of_person = cx_path_join(home.path, "cx-restore-latest");
    assert_true(cx_make_folders(of_person, 0700, NULL, &err));
    assert_true(cx_scratch_open(home.path, "cx-restore-", &killed, &err));
    assert_true(cx_scratch_open(home.path, "cx-restore-", &running, &err));
    cx_fd_close(&killed.lock);

    assert_true(cx_scratch_open(home.path, "cx-restore-", &next, &err));
    assert_false(cx_exists(killed.path));
    assert_true(cx_exists(running.path));
    assert_true(cx_exists(of_person));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_what_a_killed_run_has_left_is_removed),
    };

    return cmocka_run_group_tests_name("scratch", tests, NULL, NULL);
}
