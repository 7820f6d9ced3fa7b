/* What a daemon tells systemd's watchdog. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/watchdog.h"
#include "loop/daemon.h"

static int systemd_fd;

static int open_systemd(void **state)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int length = snprintf(address.sun_path, sizeof address.sun_path, "@cx-watchdog-%d", getpid());

    (void)state;
    unsetenv("WATCHDOG_PID");
    setenv("NOTIFY_SOCKET", address.sun_path, 1);
    setenv("WATCHDOG_USEC", "90000000", 1);
    address.sun_path[0] = '\0';
    systemd_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    return bind(systemd_fd, (struct sockaddr *)&address,
                (socklen_t)(sizeof address.sun_family + (size_t)length));
}

static int close_systemd(void **state)
{
    (void)state;
    return close(systemd_fd);
}

static void assert_received(const char *expected)
{
    char text[64] = "";

    (void)!recv(systemd_fd, text, sizeof text - 1, 0);
    assert_string_equal(text, expected);
}

static void assert_off(void)
{
    cx_watchdog watchdog = cx_watchdog_start();

    cx_watchdog_feed(&watchdog, 100000);
    assert_int_equal(watchdog.interval_ms, -1);
    assert_received("");
}

static void a_busy_daemon_feeds_it_and_does_not_flood_systemd(void **state)
{
    cx_watchdog watchdog = cx_watchdog_start();

    (void)state;
    cx_watchdog_feed(&watchdog, 100000);
    cx_watchdog_feed(&watchdog, 100001);
    assert_received("WATCHDOG=1");
    assert_received("");
    cx_watchdog_feed(&watchdog, 100000 + watchdog.interval_ms);
    assert_received("WATCHDOG=1");
}

static void it_stays_off_in_a_child_and_without_a_valid_limit(void **state)
{
    const char *limits[] = {"", "0", "-1", "5m", "99999999999999999999"};

    (void)state;
    setenv("WATCHDOG_PID", "2147483647", 1);
    assert_off();
    unsetenv("WATCHDOG_PID");
    for (size_t i = 0; i < CX_COUNT(limits); i++) {
        setenv("WATCHDOG_USEC", limits[i], 1);
        assert_off();
    }
}

static void on_fed(evutil_socket_t fd, short what, void *loop)
{
    (void)fd, (void)what;
    event_base_loopbreak(loop);
}

static void an_idle_loop_feeds_it_within_the_limit(void **state)
{
    struct event_base *loop = event_base_new();

    (void)state;
    setenv("WATCHDOG_USEC", "200000", 1);
    event_base_once(loop, systemd_fd, EV_READ, on_fed, loop, &(struct timeval){.tv_sec = 5});
    assert_int_equal(cx_daemon_dispatch(loop), 0);
    assert_received("WATCHDOG=1");
    event_base_free(loop);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_systemd, close_systemd)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_busy_daemon_feeds_it_and_does_not_flood_systemd),
        TEST(it_stays_off_in_a_child_and_without_a_valid_limit),
        TEST(an_idle_loop_feeds_it_within_the_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
