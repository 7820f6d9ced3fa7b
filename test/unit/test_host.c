/* The host: from the texts that Linux writes to the checks that people see. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/time.h"
#include "health/checks/host_checks.h"
#include "health/host/forecast.h"
#include "health/host/mounts.h"
#include "health/host/texts.h"
#include "health/host/unit_ends.h"

#define NOW "2027-06-20T12:00:00Z"

enum { MINUTE_MS = 60 * 1000, DAY_MS = 86400 * 1000 };

/* JSON with ' for ". */
static json_t *parse(const char *text)
{
    CX_AUTO(cx_free) char *copy = cx_strdup(text);
    json_t *json;

    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    json = json_loads(copy, JSON_DECODE_ANY, NULL);
    assert_non_null(json);
    return json;
}

/* Takes `json`. */
static void assert_json(json_t *json, const char *expected)
{
    CX_AUTO(cx_json_free) json_t *wanted = parse(expected);
    CX_AUTO(cx_free) char *wanted_text = cx_json_line(wanted), *text = cx_json_line(json);

    json_decref(json);
    assert_string_equal(text, wanted_text);
}

/* "NAME STATUS: MESSAGE" of the checks that are not ok, for a host with this fact (taken) and a described unit web. */
static void assert_findings(const char *key, json_t *fact, const char *expected)
{
    CX_AUTO(cx_json_free)
    json_t *node =
        parse("{'services':{'written_at':'" NOW "','host':{'uptime_seconds':9000},"
              "'services':[{'outline':{'unit':['web','sync.timer','compose-project@shop']}}]}}");
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_health_policy policy;
    int64_t wall_ms = 0;
    json_t *check;
    cx_err err;
    size_t i;

    json_object_set_new(json_object_get(json_object_get(node, "services"), "host"), key, fact);
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    assert_true(cx_time_parse(NOW, &wall_ms, &err));
    cx_health_check_host(&policy, &(cx_health_node){.node_id = "n", .node = node}, wall_ms, checks);
    assert_int_equal(json_array_size(checks),
                     strcmp(key, "updates") == 0 || strcmp(key, "cut_restores") == 0 ? 11 : 10);
    cx_buffer_add_text(&text, "");
    json_array_foreach (checks, i, check)
        if (strcmp(cx_json_text_or_empty(check, "status"), "ok") != 0)
            cx_buffer_addf(&text, "%s %s: %s", cx_json_text_or_empty(check, "name"),
                           cx_json_text_or_empty(check, "status"),
                           cx_json_text_or_empty(check, "message"));
    if (expected[0] == '\0' || strncmp((char *)text.data, expected, strlen(expected)) != 0)
        assert_string_equal((char *)text.data, expected);
}

static void each_local_file_system_counts_once(void **state)
{
    static const char mountinfo[] =
        "20 1 8:1 /var/x /srv/bound ro shared:1 - ext4 /dev/sda1 rw\n"
        "21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro\n"
        "22 21 0:40 /@home /home rw - btrfs /dev/sdb rw,subvol=/@home\n"
        "23 21 0:40 /@snap /home/.snap ro - btrfs /dev/sdb rw,subvol=/@snap\n"
        "24 21 7:0 / /snap/core/1 ro - squashfs /dev/loop0 ro\n"
        "25 21 0:50 / /var/lib/docker/overlay2/a/merged rw - overlay overlay rw\n"
        "26 21 0:51 / /mnt/nfs rw - nfs4 server:/export rw\n"
        "27 21 0:52 / /run/user/1000 rw - tmpfs tmpfs rw\n"
        "28 21 8:33 / /hidden rw - ext4 /dev/sdc1 rw\n"
        "29 28 0:53 / /hidden rw - cifs //server/share rw\n"
        "30 21 8:34 / /my\\040disk rw - ext4 /dev/sdc2 ro\n"
        "31 21 8:35 / /archive ro - xfs /dev/sdc3 ro\n"
        "cut off\n";

    (void)state;
    assert_json(host_parse_mounts(mountinfo,
                                  "# /dev/x / ext4 ro\r\n/dev/sdc3\t/archive/ xfs noatime,ro\r\n"
                                  "UUID=1 / ext4 errors=remount-ro 0 1\r\n"),
                "{'8:1':{'paths':['/','/srv/bound'],'device':'/dev/"
                "sda1','type':'ext4','read_only':false,'fstab':'rw'},"
                "'0:40':{'paths':['/home','/home/.snap'],'device':'/dev/"
                "sdb','type':'btrfs','read_only':false},"
                "'8:34':{'paths':['/my "
                "disk'],'device':'/dev/sdc2','type':'ext4','read_only':true,'fstab':'rw'},"
                "'8:35':{'paths':['/archive'],'device':'/dev/"
                "sdc3','type':'xfs','read_only':true,'fstab':'ro'}}");
}

static char *read_link(const void *arg, const char *path)
{
    (void)arg;
    assert_false(cx_starts_with(path, "/nfs"));
    return strcmp(path, "/srv/link") == 0 ? cx_strdup("../my disk") : NULL;
}

static void what_fstab_lists_must_be_mounted(void **state)
{
    static const char mountinfo[] = "2 1 8:2 / /my\\040disk rw - ext4 /dev/b rw\n"
                                    "3 1 0:9 / /nfs rw - nfs4 server:/ rw\n";
    static const char fstab[] = "/dev/b /my\\040disk/ ext4 defaults\n"
                                "/dev/b /srv/link ext4 defaults\n"
                                "/dev/c /srv/data ext4 nofail\n"
                                "#/dev/d /old ext4 defaults\n"
                                "/dev/e /media/cd udf user,noauto\n"
                                "/swapfile none swap sw\n"
                                "server:/ /nfs nfs4\n"
                                "other:/ /nfs/more nfs4\n";

    (void)state;
    assert_json(host_find_unmounted(mountinfo, fstab, read_link, NULL),
                "['/srv/data','/nfs/more']");
}

static void a_file_system_is_judged_by_what_it_has_least_of(void **state)
{
    static const char *const rows[][2] = {
        {"'percent':79,'available_bytes':1e9", ""},
        {"'percent':85,'available_bytes':1e9", "filesystem_space warning: /d is 85% full"},
        {"'percent':3,'inodes_percent':100", "filesystem_space critical: /d has used 100% of its"},
        {"'percent':96,'available_bytes':1.6e12", ""},
        {"'percent':99.9,'available_bytes':4e10", "filesystem_space critical: /d"},
        {"'percent':100,'read_only':true", ""},
        {"'percent':1,'read_only':true,'should_be_writable':true", "filesystem_readonly critical"},
        {"'percent':1,'full_in_seconds':18000",
         "filesystem_forecast warning: /d will be full in 5 hours"},
        {"'percent':1,'full_in_seconds':180000", ""},
        {"'problem':'it does not answer'", "host_watch warning: /d can't be measured"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *text = cx_format("[{'path':'/d',%s}]", rows[i][0]);

        assert_findings("filesystems", parse(text), rows[i][1]);
    }
}

static void steady_growth_makes_a_forecast_and_one_large_file_does_not(void **state)
{
    host_forecast steady = {0}, jump = {0};

    (void)state;
    for (int minute = 0; minute <= 200; minute++) {
        double seconds = host_forecast_add(&steady, 600 - minute, (int64_t)minute * MINUTE_MS);

        assert_float_equal(seconds, (minute < 30 ? -1 : (600 - minute) * 60), 1);
        assert_true(host_forecast_add(&jump, minute < 70 ? 600 : 10, (int64_t)minute * MINUTE_MS) <
                    0);
    }
}

static void a_kill_is_reported_for_an_hour_and_old_ones_are_not(void **state)
{
    host_kills kills = {0}, booted = {0};

    (void)state;
    host_count_kills(&kills, "pgfault 9\noom_kill 4\n", DAY_MS);
    assert_findings("memory_kills", json_integer(kills.recent), "");
    host_count_kills(&kills, "pgfault 9\noom_kill 6\n", DAY_MS + MINUTE_MS);
    host_count_kills(&kills, "pgfault 9\noom_kill 6\n", DAY_MS + 60 * MINUTE_MS);
    assert_findings("memory_kills", json_integer(kills.recent),
                    "memory_kills warning: the kernel has killed 2 processes");
    host_count_kills(&kills, "pgfault 9\noom_kill 6\n", DAY_MS + 61 * MINUTE_MS);
    assert_int_equal(kills.recent, 0);
    host_count_kills(&booted, "low 0\noom 3\noom_kill 1\noom_group_kill 0\n", MINUTE_MS);
    assert_int_equal(booted.recent, 1);
}

static void pressure_counts_when_all_processes_wait(void **state)
{
    (void)state;
    assert_findings("memory_pressure_percent", host_parse_pressure(""), "");
    assert_findings("memory_pressure_percent",
                    host_parse_pressure("some avg10=60.00 avg60=50.00 avg300=9.00 total=1\n"
                                        "full avg10=30.00 avg60=2.00 avg300=0.50 total=1\n"),
                    "");
    assert_findings("memory_pressure_percent",
                    host_parse_pressure("some avg10=60.00 avg60=50.00 avg300=9.00 total=1\n"
                                        "full avg10=30.00 avg60=25.10 avg300=8.00 total=1\n"),
                    "memory_pressure warning: all processes waited for memory in 25%");
}

static void a_raid_that_lacks_a_disk_is_named_and_one_that_is_checked_is_not(void **state)
{
    static const char mdstat[] = "Personalities : [raid1] [raid0]\n"
                                 "md0 : active raid1 sdb1[1] sda1[0] sdc1[2](S)\n"
                                 "      1046528 blocks super 1.2 [2/2] [UU]\n"
                                 "      [==>..................]  check = 12.6% (1/8)\n\n"
                                 "md1 : active raid1 sda2[0]\n"
                                 "      1046528 blocks super 1.2 [2/1] [U_]\n"
                                 "      bitmap: 1/1 pages [4KB], 65536KB chunk\n\n"
                                 "md2 : active raid0 sdb3[1] sda3[0]\n"
                                 "      2093056 blocks super 1.2 512k chunks\n\n"
                                 "unused devices: <none>\n";

    (void)state;
    assert_json(host_parse_raids(mdstat),
                "[{'name':'md0','degraded':false,'disks':'[UU]'},{'name':'md1','degraded':true,"
                "'disks':'[U_]'},{'name':'md2','degraded':false,'disks':''}]");
    assert_findings("raids", host_parse_raids(mdstat), "raid warning: the RAID md1 ");
}

static void a_restore_that_was_cut_off_is_critical_and_has_both_commands(void **state)
{
    (void)state;
    assert_findings("cut_restores", parse("[]"), "");
    assert_findings("cut_restores", parse("[{'message':'cut','command':'on','take_back':'back'}]"),
                    "unfinished_restore critical: cut. To end it: `on` or take it back: `back`");
}

static void a_failed_unit_is_named_unless_another_check_has_it(void **state)
{
    static const char listed[] = "web.service loaded failed failed Web\n"
                                 "sync.service loaded failed failed Sync\n"
                                 "cx-backup.service loaded failed failed Backup\n"
                                 "new.service loaded activating start start New\n"
                                 "sys-kernel-debug.mount loaded failed failed Debug\n"
                                 "dump.service loaded activating start start Dump\n";
    CX_AUTO(cx_json_free) json_t *previous = parse("['dump.service']");

    (void)state;
    assert_findings("failed_units", host_parse_failed_units(listed, NULL, true), "");
    assert_findings("failed_units", host_parse_failed_units(listed, previous, false),
                    "failed_units warning: sys-kernel-debug.mount has failed; dump.service has");
}

/* Whether the command asks journalctl for an entry, whose first field is its MESSAGE_ID. */
static bool is_asked_for(const char *entry)
{
    CX_AUTO(cx_free) char *match = cx_format("MESSAGE_ID=%.32s", entry + strlen("'MESSAGE_ID':'"));

    for (const char *const *word = host_ends_command; *word != NULL; word++)
        if (strcmp(*word, match) == 0)
            return true;
    return false;
}

/* What journalctl prints for `count` runs of a.service, `every` seconds apart. The last restart was `ago` seconds before the time
 * 10,000. Each run ends with these fields; NULL: with status 0. Caller owns. */
static char *make_journal(const char *writer, const char *end, int count, int every, int ago)
{
    cx_buffer text = {0};

    for (int at = 10000 - ago; count-- > 0; at -= every) {
        const char *const entries[] = {"'MESSAGE_ID':'5eb03494b6584870a536b337290809b3'", end};

        for (size_t i = 0; i < CX_COUNT(entries) && entries[i] != NULL; i++)
            if (is_asked_for(entries[i]))
                cx_buffer_addf(&text, "{%s,%s,'__REALTIME_TIMESTAMP':'%d000000'}\n", writer,
                               entries[i], at);
    }
    cx_buffer_add_text(&text, "");
    for (char *at = (char *)text.data; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return cx_buffer_take_text(&text);
}

static void only_bad_ends_that_follow_each_other_closely_are_a_crash_loop(void **state)
{
    static const char by_system[] = "'_PID':'1','UNIT':'a.service'";
    static const char crash[] =
        "'MESSAGE_ID':'d9b373ed55a64feb8242e02dbe79a49c','UNIT_RESULT':'exit-code'";
    static const struct {
        const char *writer, *end;
        int count, every, ago;
        const char *loops;
    } rows[] = {
        {by_system, crash, 3, 6, 2, "['a.service']"},
        {by_system, crash, 2, 6, 2, "[]"},
        {by_system, crash, 50, 6, 31, "[]"},
        {by_system, crash, 3, 200, 199, "['a.service']"},
        {by_system, crash, 9, 301, 2, "[]"},
        {by_system, NULL, 9, 6, 2, "[]"},
        {"'_PID':'7','UNIT':'a.service'", crash, 3, 6, 2, "[]"},
        {"'_SYSTEMD_UNIT':'user@7.service','USER_UNIT':'a.service'", crash, 3, 6, 2,
         "['user@7.service/a.service']"},
        {"'_SYSTEMD_UNIT':'user@7.service','USER_UNIT':'`reboot`'", crash, 3, 6, 2, "[]"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free)
        char *text =
            make_journal(rows[i].writer, rows[i].end, rows[i].count, rows[i].every, rows[i].ago);
        CX_AUTO(cx_json_free) json_t *ends = host_parse_unit_ends(text, 10000 * 1000);

        assert_json(json_incref(json_object_get(ends, "crash_loops")), rows[i].loops);
    }
    assert_findings("crash_loops", parse("['web.service','a.service']"),
                    "failed_units warning: a.service keeps ending");
}

static void each_end_of_the_shared_table_is_bad_or_not(void **state)
{
    CX_AUTO(cx_json_free) json_t *rows = json_load_file("test/vectors/unit-ends.json", 0, NULL);
    const json_t *row;
    size_t i;

    (void)state;
    assert_non_null(rows);
    json_array_foreach (rows, i, row) {
        CX_AUTO(cx_free)
        char *end =
            cx_format("'MESSAGE_ID':'%s','%s':'%s'", cx_json_text_or_empty(row, "id"),
                      cx_json_text_or_empty(row, "field"), cx_json_text_or_empty(row, "value"));
        CX_AUTO(cx_free) char *text = make_journal("'_PID':'1','UNIT':'a.service'", end, 3, 60, 2);
        CX_AUTO(cx_json_free) json_t *ends = host_parse_unit_ends(text, 10000 * 1000);

        assert_int_equal(json_array_size(json_object_get(ends, "crash_loops")),
                         json_is_true(json_object_get(row, "is_bad")));
    }
}

static void what_is_missed_is_named_with_its_command_unless_a_service_has_it(void **state)
{
    (void)state;
    assert_findings("missed",
                    parse("[{'name':'web.service','fault':'stopped'},"
                          "{'kind':'container','name':'db','fault':'unhealthy','project':'shop'}]"),
                    "");
    assert_findings(
        "missed",
        parse("[{'name':'a\\\\x2db.service','fault':'stopped','file_state':'generated'}]"),
        "failed_units warning: 'a\\x2db.service' has stopped: run `sudo systemctl start "
        "'a\\x2db.service'`, or accept that with `sudo "
        "systemctl mask 'a\\x2db.service'`");
    assert_findings("missed",
                    parse("[{'name':'web.service','fault':'not_enabled','file_state':'static'}]"),
                    "failed_units warning: web.service would not start at the next boot: run `sudo "
                    "systemctl add-wants multi-user.target web.service`");
}

static void a_clock_without_a_time_daemon_warns(void **state)
{
    (void)state;
    assert_findings("clock_synchronised", json_boolean(host_is_clock_synchronised(512000)), "");
    assert_findings("clock_synchronised", json_null(), "");
    assert_findings("clock_synchronised", json_boolean(host_is_clock_synchronised(16000000)),
                    "clock warning");
}

static void a_reboot_is_due_after_days_unless_patching_does_it(void **state)
{
    (void)state;
    assert_findings("reboot", parse("{'since':'2027-06-19T12:00:00Z'}"), "");
    assert_findings("reboot", parse("{'since':'2027-06-10T12:00:00Z','by_patching':true}"), "");
    assert_findings("reboot", parse("{'since':'2027-06-10T12:00:00Z'}"),
                    "reboot_due warning: a reboot has been due for 10 days");
    assert_true(host_is_newer_kernel("vmlinuz-6.1.0-10-amd64", "6.1.0-9-amd64"));
    assert_false(host_is_newer_kernel("vmlinuz-6.1.0-9-amd64", "6.1.0-10-amd64"));
    assert_false(host_is_newer_kernel("initrd.img-6.1.0-10-amd64", "6.1.0-9-amd64"));
}

static void updates_warn_after_days_unless_the_policy_leaves_them_out(void **state)
{
    (void)state;
    assert_findings("updates", parse("{'findings':[{'since':'2027-06-13T12:00:00Z'}]}"), "");
    assert_findings("updates", parse("{'findings':[{'reason':'excluded','since':null}]}"), "");
    assert_findings("updates",
                    parse("{'findings':[{'since':'2027-06-10T12:00:00Z','text':'held: a'}]}"),
                    "updates warning: held: a, for 10 days");
}

static void only_installed_code_of_a_service_is_stale(void **state)
{
    CX_AUTO(cx_free)
    char *unit = host_parse_system_unit("0::/system.slice/system-a.slice/a@1.service/x\n");

    (void)state;
    assert_string_equal(unit, "a@1.service");
    assert_null(host_parse_system_unit("0::/system.slice/docker-1.scope/system.slice/a.service\n"));
    assert_null(host_parse_system_unit("0::/user.slice/user@0.service\n"));
    assert_true(host_is_replaced_code("1-2 r-xp 0 08:01 7  /usr/lib/libssl.so.3 (deleted)\n"));
    assert_false(host_is_replaced_code("1-2 r-xp 0 08:01 7  /usr/lib/libssl.so.3\n"));
    assert_false(host_is_replaced_code("1-2 r--p 0 08:01 7  /usr/lib/locale/x (deleted)\n"));
    assert_false(host_is_replaced_code("1-2 r-xp 0 00:01 7  /memfd:jit (deleted)\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_local_file_system_counts_once),
        cmocka_unit_test(what_fstab_lists_must_be_mounted),
        cmocka_unit_test(a_file_system_is_judged_by_what_it_has_least_of),
        cmocka_unit_test(steady_growth_makes_a_forecast_and_one_large_file_does_not),
        cmocka_unit_test(a_kill_is_reported_for_an_hour_and_old_ones_are_not),
        cmocka_unit_test(pressure_counts_when_all_processes_wait),
        cmocka_unit_test(a_raid_that_lacks_a_disk_is_named_and_one_that_is_checked_is_not),
        cmocka_unit_test(a_restore_that_was_cut_off_is_critical_and_has_both_commands),
        cmocka_unit_test(a_failed_unit_is_named_unless_another_check_has_it),
        cmocka_unit_test(only_bad_ends_that_follow_each_other_closely_are_a_crash_loop),
        cmocka_unit_test(each_end_of_the_shared_table_is_bad_or_not),
        cmocka_unit_test(what_is_missed_is_named_with_its_command_unless_a_service_has_it),
        cmocka_unit_test(a_clock_without_a_time_daemon_warns),
        cmocka_unit_test(updates_warn_after_days_unless_the_policy_leaves_them_out),
        cmocka_unit_test(only_installed_code_of_a_service_is_stale),
        cmocka_unit_test(a_reboot_is_due_after_days_unless_patching_does_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
