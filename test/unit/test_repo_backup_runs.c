/* Which backups make one run. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "repo/backup_runs.h"

/* Checks a history of words NAME@BEGAN or NAME@BEGAN-ARRIVED in seconds, with a | before each further run. A * after the times
 * marks an interim backup. */
static void assert_runs(const char *history)
{
    CX_AUTO(cx_free) char *words = cx_strdup(history);
    CX_AUTO(cx_buffer_free) cx_buffer wanted = {0}, found = {0};
    cx_stored_backup items[32];
    cx_stored_backups stored = {.items = items};
    char interim_id[] = "1-incremental-0000", other_id[] = "1-incremental-1a2b";

    for (char *rest = words, *word; (word = strsep(&rest, " ")) != NULL;) {
        if (strcmp(word, "|") == 0) {
            cx_buffer_addf(&wanted, "%zu ", stored.count);
            continue;
        }

        char *name = strsep(&word, "@");
        const int64_t began = strtol(word, &word, 10);
        const int64_t arrived = *word == '-' ? strtol(word + 1, &word, 10) : began;

        items[stored.count++] = (cx_stored_backup){.id = *word == '*' ? interim_id : other_id,
                                                   .name = strcmp(name, "node") == 0 ? NULL : name,
                                                   .created_ms = began * 1000,
                                                   .arrived_ms = arrived * 1000 + 500};
    }
    cx_buffer_addf(&wanted, "%zu ", stored.count);
    for (size_t at = 0; at < stored.count;) {
        at = cx_backup_run_end(&stored, at, "rest");
        cx_buffer_addf(&found, "%zu ", at);
    }
    if (strcmp((char *)wanted.data, (char *)found.data) != 0)
        fail_msg("%s: the runs end at %s", history, (char *)found.data);
}

static void a_backup_by_hand_shifts_no_run(void **state)
{
    (void)state;
    assert_runs("rest@0 | node@20* db@21* web@22* rest@23* | node@40* db@41* web@42* rest@43*");
    assert_runs("web@0 | db@100 node@101 web@102 rest@103 | db@400 web@401 node@402 rest@403");
    assert_runs("db@0 rest@1 | web@60 | db@300 web@301 rest@302");
    assert_runs("files-1a2b3c@0 | db@60 rest@61");
}

static void a_failed_dump_shifts_no_run(void **state)
{
    (void)state;
    assert_runs("web@0 rest@1 | db@300 web@301 rest@302 | web@600 rest@601");
    assert_runs("web@0 | db@300 web@301 | db@600 web@601");
}

static void runs_without_a_pause_between_them_are_told_apart(void **state)
{
    (void)state;
    assert_runs("rest@0 | node@0 db@1 rest@9 | node@9 db@9 rest@9");
    assert_runs("web@0 | node@0 db@1 web@1 | node@1 db@2 web@2");
    assert_runs("web@0 | node@0 db@0 web@1* | node@2* db@2* web@2*");
    assert_runs("web@0 | db@0* web@1* | db@1* web@2*");
}

static void the_timer_of_the_node_may_come_before_or_after_the_services(void **state)
{
    (void)state;
    assert_runs("node@0 db@280 rest@281 | db@3600 rest@3601 node@3880");
    assert_runs("db@0 rest@1 node@20 | db@300 rest@301 node@320");
    assert_runs("node@0 db@20 web@21 | node@300 db@320 web@321");
}

static void slow_dumps_and_copies_keep_their_runs(void **state)
{
    (void)state;
    assert_runs("db@0-2402 node@100 web@2400 | db@3600-6002 web@6000");
    assert_runs("web@0-90000 | db@3000-90000 web@4000-90001");
    assert_runs("db@0-90000 rest@1200-90000 | db@3600-90001 rest@4800-90001");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_backup_by_hand_shifts_no_run),
        cmocka_unit_test(a_failed_dump_shifts_no_run),
        cmocka_unit_test(runs_without_a_pause_between_them_are_told_apart),
        cmocka_unit_test(the_timer_of_the_node_may_come_before_or_after_the_services),
        cmocka_unit_test(slow_dumps_and_copies_keep_their_runs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
