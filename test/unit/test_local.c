#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/io.h"
#include "loop/local.h"

enum { TEXT_MAX = 8 };

static char directory[] = "/tmp/cx-test-local-XXXXXX";
static int listener;

static int set_up(void **state)
{
    cx_err err;

    (void)state;
    return mkdtemp(directory) == NULL || chdir(directory) != 0 ||
           !cx_local_listen("socket", 0660, getegid(), 0, &listener, &err);
}

static int tear_down(void **state)
{
    cx_err err;

    (void)state;
    cx_fd_close(&listener);
    return !cx_remove_tree(directory, &err);
}

static int accept_and_send(const char *text)
{
    int fd = accept(listener, NULL, NULL);

    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    return fd;
}

static void a_socket_has_its_mode_and_follows_no_link(void **state)
{
    struct stat info;
    cx_err err;
    int fd;

    (void)state;
    assert_int_equal(stat("socket", &info), 0);
    assert_int_equal(info.st_mode, S_IFSOCK | 0660);
    assert_int_equal(symlink("target", "link"), 0);
    assert_false(cx_local_listen("link", 0600, CX_LOCAL_OWN_GROUP, 1, &fd, &err));
    assert_false(cx_exists("target"));
}

static void a_full_backlog_ends_the_wait(void **state)
{
    CX_AUTO(cx_fd_close) int first = cx_local_connect("socket", 0);

    (void)state;
    assert_true(cx_local_is_own(first));
    assert_int_equal(cx_local_connect("socket", 1), -1);
    assert_int_equal(errno, EAGAIN);
    close(accept_and_send(""));
}

static void messages_are_bounded_and_complete(void **state)
{
    static const struct {
        const char *text;
        bool is_line;
        cx_code code;
    } rows[] = {
        {"[123456]\n", true, CX_OK},       {"[1234567]\n", true, CX_TOO_LARGE},
        {"[12345678", true, CX_TOO_LARGE}, {"[1]", true, CX_MALFORMED},
        {"1234\n678", false, CX_OK},       {"123456789", false, CX_TOO_LARGE},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_local_close)
        cx_local *local = cx_local_open(cx_local_connect("socket", 0), TEXT_MAX, "peer");
        CX_AUTO(cx_json_free) json_t *json = NULL;
        cx_bytes text;
        cx_err err = {0};

        close(accept_and_send(rows[i].text));
        if (rows[i].is_line && cx_local_read_request(local, 0, &json, &err))
            assert_int_equal(json_array_size(json), 1);
        if (!rows[i].is_line && cx_local_read_rest(local, 0, &text, &err))
            assert_string_equal((const char *)text.data, rows[i].text);
        assert_int_equal(err.code, rows[i].code);
    }
}

struct heard {
    cx_local_client *client;
    size_t lines;
    cx_code end;
};

static void on_line(json_t *line, const cx_err *err, void *arg)
{
    struct heard *heard = arg;

    if (line != NULL) {
        heard->lines++;
        return;
    }
    heard->end = err->code;
    cx_local_client_close(&heard->client);
}

static void the_loop_gets_each_line_and_then_why_no_more_come(void **state)
{
    static const cx_code ends[] = {CX_UNAVAILABLE, CX_TIMEOUT};
    struct event_base *loop = event_base_new();

    (void)state;
    for (size_t i = 0; i < CX_COUNT(ends); i++) {
        struct heard heard = {
            .client = cx_local_client_open(loop, "socket", "peer", TEXT_MAX, on_line, &heard)};
        CX_AUTO(cx_fd_close) int fd = accept_and_send("[1]\n[2]\n[3");
        char request[TEXT_MAX] = "";

        cx_local_client_send(heard.client, "{}");
        event_base_loop(loop, EVLOOP_NONBLOCK);
        assert_int_equal(read(fd, request, sizeof request), 3);
        assert_string_equal(request, "{}\n");
        assert_int_equal(write(fd, "]\n", 2), 2);
        event_base_loop(loop, EVLOOP_NONBLOCK);
        if (ends[i] == CX_TIMEOUT)
            cx_local_client_expect(heard.client, 1);
        else
            cx_fd_close(&fd);
        event_base_dispatch(loop);
        assert_int_equal(heard.lines, 3);
        assert_int_equal(heard.end, ends[i]);
    }
    event_base_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_socket_has_its_mode_and_follows_no_link),
        cmocka_unit_test(a_full_backlog_ends_the_wait),
        cmocka_unit_test(messages_are_bounded_and_complete),
        cmocka_unit_test(the_loop_gets_each_line_and_then_why_no_more_come),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
