#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "lease/guarded.h"

enum { HOLDER = 100 };

static void change(cx_guarded_set *guarded_set, const char *text)
{
    CX_AUTO(cx_json_free) json_t *changes = json_loads(text, 0, NULL);
    cx_err err;

    if (!cx_guarded_set_change(guarded_set, changes, &err))
        fail_msg("%s: %s", text, err.message);
}

static const char *mark_of(const cx_process *process)
{
    return process->guarded == NULL ? "" : process->guarded->mark;
}

static void the_latest_word_on_the_time_counts(void **state)
{
    CX_AUTO(cx_guarded_set_close) cx_guarded_set *guarded_set = cx_guarded_set_open();

    (void)state;
    assert_int_equal(cx_guarded_set_next_ms(guarded_set), INT64_MAX);
    change(guarded_set,
           "[{\"mark\": \"a\", \"until_ms\": 6000}, {\"mark\": \"b\", \"until_ms\": 9000}]");
    assert_int_equal(cx_guarded_set_next_ms(guarded_set), 6000);
    change(guarded_set, "[{\"mark\": \"a\", \"until_ms\": 12000}]");
    assert_int_equal(cx_guarded_set_next_ms(guarded_set), 9000);
    change(guarded_set, "[{\"mark\": \"a\", \"forget\": true}, {\"mark\": \"b\", \"group\": 7}]");
    assert_int_equal(cx_guarded_set_next_ms(guarded_set), 9000);
    cx_guarded_set_forget_over(guarded_set, 8999);
    assert_int_equal(cx_guarded_set_count(guarded_set), 1);
    cx_guarded_set_forget_over(guarded_set, 9000);
    assert_int_equal(cx_guarded_set_count(guarded_set), 0);
    /* What comes late does not bring it back without its time. */
    change(guarded_set, "[{\"mark\": \"b\", \"group\": 7}]");
    assert_int_equal(cx_guarded_set_count(guarded_set), 0);
}

static void an_environment_names_its_ward(void **state)
{
    CX_AUTO(cx_guarded_set_close) cx_guarded_set *guarded_set = cx_guarded_set_open();
    static const struct {
        const char *name;
        cx_bytes environment;
        const char *mark;
    } rows[] = {
        {"one of many", {(const uint8_t *)"A=1\0CX_RUN_ID=a/1\0B=2", 22}, "a/1"},
        {"unknown", {(const uint8_t *)"CX_RUN_ID=a/2", 14}, ""},
        {"a part of the name", {(const uint8_t *)"MY_CX_RUN_ID=a/1", 17}, ""},
        {"cut off", {(const uint8_t *)"CX_RUN_ID=a/1", 13}, ""},
        {"none", {NULL, 0}, ""},
    };

    (void)state;
    change(guarded_set, "[{\"mark\": \"a/1\", \"until_ms\": 1}]");
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        const cx_guarded *found = cx_guarded_set_find(guarded_set, rows[i].environment);

        if (strcmp(found == NULL ? "" : found->mark, rows[i].mark) != 0)
            fail_msg("%s", rows[i].name);
    }
}

static void processes_belong_by_group_and_descent(void **state)
{
    CX_AUTO(cx_guarded_set_close) cx_guarded_set *guarded_set = cx_guarded_set_open();
    cx_process processes[] = {
        {.pid = 303, .parent = 302, .group = 303}, /* a grandchild in a group of its own */
        {.pid = 1, .parent = 0, .group = 1},
        {.pid = HOLDER, .parent = 1, .group = HOLDER},
        {.pid = 200, .parent = HOLDER, .group = 200, .started_ticks = 20},
        {.pid = 201, .parent = 1, .group = 200}, /* its parent has ended */
        {.pid = 300, .parent = HOLDER, .group = 300, .started_ticks = 30},
        {.pid = 302, .parent = 300, .group = 300},
        {.pid = 400,
         .parent = HOLDER,
         .group = 400,
         .started_ticks = 99}, /* another process by now */
        {.pid = 401, .parent = 400, .group = 400},
        {.pid = 500, .parent = 1, .group = 500}, /* of somebody else */
    };
    static const char *const marks[] = {"", "", "a", "a", "b", "b", "b", "", "", ""};

    (void)state;
    change(guarded_set,
           "[{\"mark\": \"a\", \"until_ms\": 1, \"group\": 200, \"started_ticks\": 20},"
           " {\"mark\": \"b\", \"until_ms\": 1, \"group\": 300, \"started_ticks\": 30},"
           " {\"mark\": \"c\", \"until_ms\": 1, \"group\": 400, \"started_ticks\": 40}]");
    cx_guarded_set_assign(guarded_set, processes, CX_COUNT(processes), HOLDER);
    for (size_t i = 0; i < CX_COUNT(processes); i++)
        if (strcmp(mark_of(&processes[i]), marks[i]) != 0)
            fail_msg("process %d belongs to \"%s\"", (int)processes[i].pid, mark_of(&processes[i]));
}

static void all_below_the_holder_belong_to_its_one_command(void **state)
{
    CX_AUTO(cx_guarded_set_close) cx_guarded_set *guarded_set = cx_guarded_set_open();
    cx_process processes[] = {
        {.pid = HOLDER, .parent = 50, .group = 50},
        {.pid = 200, .parent = HOLDER, .group = 50},
        {.pid = 201, .parent = 200, .group = 201},
        {.pid = 202, .parent = 50, .group = 50}, /* the rest of the pipeline */
    };

    (void)state;
    change(guarded_set, "[{\"mark\": \"a\", \"until_ms\": 1, \"below_holder\": true}]");
    cx_guarded_set_assign(guarded_set, processes, CX_COUNT(processes), HOLDER);
    assert_string_equal(mark_of(&processes[0]), "");
    assert_string_equal(mark_of(&processes[1]), "a");
    assert_string_equal(mark_of(&processes[2]), "a");
    assert_string_equal(mark_of(&processes[3]), "");

    for (size_t i = 0; i < CX_COUNT(processes); i++)
        processes[i].guarded = NULL;
    cx_guarded_set_assign(guarded_set, processes, CX_COUNT(processes),
                          0); /* it is dead: its number says nothing */
    for (size_t i = 0; i < CX_COUNT(processes); i++)
        assert_string_equal(mark_of(&processes[i]), "");
}

/* All processes of a host that have lost their parent are children of process 1. */
static void children_of_process_1_belong_to_nobody(void **state)
{
    CX_AUTO(cx_guarded_set_close) cx_guarded_set *guarded_set = cx_guarded_set_open();
    cx_process processes[] = {
        {.pid = 1}, {.pid = 200, .parent = 1, .group = 200}, {.pid = 201, .parent = 200}};

    (void)state;
    change(guarded_set, "[{\"mark\": \"a\", \"until_ms\": 1, \"below_holder\": true}]");
    cx_guarded_set_assign(guarded_set, processes, CX_COUNT(processes), 1);
    for (size_t i = 0; i < CX_COUNT(processes); i++)
        assert_string_equal(mark_of(&processes[i]), "");
}

static void what_is_no_list_of_wards_is_refused(void **state)
{
    static const char *const texts[] = {"{}", "[1]", "[{\"until_ms\": 1}]", "[{\"mark\": 7}]"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(texts); i++) {
        CX_AUTO(cx_guarded_set_close) cx_guarded_set *guarded_set = cx_guarded_set_open();
        CX_AUTO(cx_json_free) json_t *changes = json_loads(texts[i], 0, NULL);
        cx_err err;

        assert_false(cx_guarded_set_change(guarded_set, changes, &err));
        assert_int_equal(err.code, CX_PROTOCOL);
        assert_int_equal(cx_guarded_set_count(guarded_set), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_latest_word_on_the_time_counts),
        cmocka_unit_test(an_environment_names_its_ward),
        cmocka_unit_test(processes_belong_by_group_and_descent),
        cmocka_unit_test(all_below_the_holder_belong_to_its_one_command),
        cmocka_unit_test(children_of_process_1_belong_to_nobody),
        cmocka_unit_test(what_is_no_list_of_wards_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
