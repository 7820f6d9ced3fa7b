#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/io.h"
#include "base/log.h"

struct fixture {
    char folder[64];
    char *path, *moved;
    cx_log log;
};

static int set_up(void **state)
{
    struct fixture *fixture = cx_alloc(1, sizeof *fixture);

    strcpy(fixture->folder, "/tmp/cx-test-log-XXXXXX");
    if (!mkdtemp(fixture->folder))
        return -1;
    fixture->path = cx_path_join(fixture->folder, "node.log");
    fixture->moved = cx_path_join(fixture->folder, "node.log.1");
    fixture->log = (cx_log){.program = "cx-test",
                            .level = CX_INFO,
                            .fd = open(fixture->path, O_WRONLY | O_CREAT | O_APPEND, 0640)};
    *state = fixture;
    return fixture->log.fd < 0 ? -1 : 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    cx_err err;
    bool is_removed = cx_remove_tree(fixture->folder, &err);

    cx_fd_close(&fixture->log.fd);
    cx_free(&fixture->path);
    cx_free(&fixture->moved);
    cx_free(&fixture);
    return is_removed ? 0 : -1;
}

static bool holds(const char *path, const char *event)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_err err;

    if (!cx_read_file(path, 64 * 1024, &text, &err))
        fail_msg("%s", err.message);
    cx_buffer_add_text(&text, "");
    return strstr((const char *)text.data, event) != NULL;
}

static void after_a_rotation_lines_go_to_the_new_file_and_none_is_lost(void **state)
{
    struct fixture *fixture = *state;
    CX_AUTO(cx_free) char *place = cx_log_place(&fixture->log);
    struct stat info;
    cx_err err;

    assert_string_equal(place, fixture->path);
    cx_log_write(&fixture->log, CX_INFO, "before", NULL);
    assert_int_equal(rename(fixture->path, fixture->moved), 0);
    cx_log_write(&fixture->log, CX_INFO, "between", NULL);
    assert_true(cx_log_reopen(&fixture->log, place, &err));
    cx_log_write(&fixture->log, CX_INFO, "after", NULL);

    assert_true(holds(fixture->moved, "before") && holds(fixture->moved, "between"));
    assert_false(holds(fixture->moved, "after"));
    assert_true(holds(fixture->path, "after"));
    assert_int_equal(stat(fixture->path, &info), 0);
    assert_int_equal(info.st_mode & 0777, 0640);
}

static void a_full_file_is_put_aside_once_and_all_its_writers_follow(void **state)
{
    struct fixture *fixture = *state;
    CX_AUTO(cx_free) char *full = cx_format("%s-full", fixture->path);
    CX_AUTO(cx_fd_close) int fd = open(fixture->path, O_WRONLY | O_APPEND);
    const cx_log other = {.program = "cx-other", .fd = fd};
    struct stat info;

    for (int missed = 1; missed <= 2; missed++) {
        for (int i = 0; i < missed; i++) {
            assert_int_equal(truncate(fixture->path, CX_LOG_FILE_MAX), 0);
            cx_log_write(&fixture->log, CX_INFO, "first", NULL);
        }
        cx_log_write(&other, CX_INFO, "second", NULL);
        assert_true(holds(fixture->path, "first") && holds(fixture->path, "second"));
        assert_int_equal(stat(full, &info), 0);
        assert_int_equal(info.st_size, CX_LOG_FILE_MAX);
    }
}

static void a_file_that_was_not_moved_stays_in_use(void **state)
{
    struct fixture *fixture = *state;
    CX_AUTO(cx_free) char *place = cx_log_place(&fixture->log);
    cx_err err;

    cx_log_write(&fixture->log, CX_INFO, "first", NULL);
    assert_true(cx_log_reopen(&fixture->log, place, &err));
    cx_log_write(&fixture->log, CX_INFO, "second", NULL);
    assert_true(holds(fixture->path, "first") && holds(fixture->path, "second"));
}

static void where_no_new_file_can_be_made_the_old_one_stays_in_use(void **state)
{
    struct fixture *fixture = *state;
    CX_AUTO(cx_free) char *place = cx_log_place(&fixture->log);
    cx_err err;

    assert_int_equal(rename(fixture->path, fixture->moved), 0);
    assert_int_equal(symlink("/nowhere", fixture->path), 0);
    assert_false(cx_log_reopen(&fixture->log, place, &err));
    cx_log_write(&fixture->log, CX_INFO, "still", NULL);
    assert_true(holds(fixture->moved, "still"));
}

static void a_pipe_has_no_place(void **state)
{
    int ends[2];
    cx_log log;
    cx_err err;

    (void)state;
    assert_int_equal(pipe(ends), 0);
    log = (cx_log){.program = "cx-test", .fd = ends[1]};
    assert_null(cx_log_place(&log));
    assert_true(cx_log_reopen(&log, NULL, &err));
    cx_fd_close(&ends[0]);
    cx_fd_close(&ends[1]);
}

static void an_error_that_repeats_is_one_line_and_others_are_not_hidden(void **state)
{
    struct fixture *fixture = *state;
    struct stat once, often;
    cx_err err = {.code = CX_IO, .message = "disk full"},
           other = {.code = CX_IO, .message = "gone"};

    fixture->log.memory = cx_log_memory_open();
    cx_log_error(&fixture->log, CX_ERROR, "failed", &err);
    assert_int_equal(stat(fixture->path, &once), 0);
    for (size_t i = 0; i < 1000; i++)
        cx_log_error(&fixture->log, CX_ERROR, "failed", &err);
    assert_int_equal(stat(fixture->path, &often), 0);
    assert_int_equal(often.st_size, once.st_size);
    cx_log_error(&fixture->log, CX_ERROR, "failed", &other);
    assert_true(holds(fixture->path, "gone"));
    assert_false(holds(fixture->path, "times"));
    /* Whoever is forgotten is told with its number. */
    for (size_t i = 0; i < 100; i++) {
        snprintf(other.message, sizeof other.message, "other %zu", i);
        cx_log_error(&fixture->log, CX_ERROR, "failed", &other);
    }
    assert_true(holds(fixture->path, "\"times\":1000"));
    cx_log_memory_close(&fixture->log.memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(after_a_rotation_lines_go_to_the_new_file_and_none_is_lost,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_file_that_was_not_moved_stays_in_use, set_up, tear_down),
        cmocka_unit_test_setup_teardown(where_no_new_file_can_be_made_the_old_one_stays_in_use,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_file_is_put_aside_once_and_all_its_writers_follow,
                                        set_up, tear_down),
        cmocka_unit_test(a_pipe_has_no_place),
        cmocka_unit_test_setup_teardown(an_error_that_repeats_is_one_line_and_others_are_not_hidden,
                                        set_up, tear_down),
    };

    return cmocka_run_group_tests_name("log", tests, NULL, NULL);
}
