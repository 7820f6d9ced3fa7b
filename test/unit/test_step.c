#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/io.h"
#include "config/steps/records.h"

#define NOW INT64_C(1800000000000)

static config_step step_of(const char *line)
{
    config_step step = {"prod", "node-1", "run-1", NOW, NOW + STEP_VALID_MS, 1000, {1}, {0}};
    CX_AUTO(cx_free) char *words = cx_strdup(line);

    for (char *word = strtok(words, " "); word != NULL; word = strtok(NULL, " "))
        cx_list_add(&step.command, word);
    return step;
}

static void a_text_keeps_words_that_are_not_utf8(void **state)
{
    CX_AUTO(step_free) config_step step = step_of("cat caf\xe9"), parsed = {0};
    CX_AUTO(cx_free) char *text = step_text(&step);
    cx_err err;

    (void)state;
    assert_true(step_parse(text, &parsed, &err));
    assert_string_equal(parsed.command.items[1], "caf\xe9");
    assert_int_equal(parsed.expires_ms, step.expires_ms);
    assert_memory_equal(parsed.key, step.key, sizeof step.key);
}

static void a_text_without_one_of_its_fields_is_refused(void **state)
{
    static const char *const keys[] = {"kind", "format",  "cluster",    "node",   "at",
                                       "key",  "expires", "timeout_ms", "command"};
    CX_AUTO(step_free) config_step step = step_of("true");
    CX_AUTO(cx_free) char *text = step_text(&step);
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(keys); i++) {
        CX_AUTO(cx_json_free) json_t *json = json_loads(text, 0, NULL);
        CX_AUTO(step_free) config_step parsed = {0};

        json_object_del(json, keys[i]);

        CX_AUTO(cx_free) char *shorter = cx_json_line(json);

        assert_false(step_parse(shorter, &parsed, &err) &&
                     step_check_target(&parsed, "prod", "node-1", NOW, &err));
    }
}

static void an_order_is_valid_for_minutes(void **state)
{
    CX_AUTO(step_free) config_step step = step_of("true");
    cx_err err;

    (void)state;
    assert_true(step_check_target(&step, "prod", "node-1", step.expires_ms, &err));
    assert_false(step_check_target(&step, "prod", "node-1", step.expires_ms + 1, &err));
    assert_false(step_check_target(&step, "prod", "node-1", NOW - STEP_VALID_MS - 1, &err));
    step.expires_ms++;
    assert_false(step_check_target(&step, "prod", "node-1", NOW, &err));
}

static bool admin_may(const char *line)
{
    CX_AUTO(cx_json_free)
    json_t *services =
        json_pack("[{s:s, s:s}, {s:s, s:s}, {s:s, s:{}}]", "service", "shop", "steps_by", "admin",
                  "service", "db", "steps_by", "owner", "service", "broken", "error");
    CX_AUTO(step_free) config_step step = step_of(line);
    cx_err err;

    return step_check_admin(&step, services, &err);
}

static void an_admin_may_order_only_described_steps(void **state)
{
    (void)state;
    assert_true(admin_may("caxton service upgrade shop --timeout 600s --to 1:2.0~rc1 --dry-run"));
    assert_true(admin_may("caxton service check absent"));
    assert_false(admin_may("caxton service restart absent"));
    assert_false(admin_may("caxton service status db"));
    assert_false(admin_may("caxton service status broken"));
    assert_false(admin_may("caxton service purge shop"));
    assert_false(admin_may("caxton service restart"));
    assert_false(admin_may("./caxton service restart shop"));
    assert_false(admin_may("caxton service restart shop db"));
    assert_false(admin_may("caxton service restart shop --config /tmp/mine"));
    assert_false(admin_may("caxton service upgrade shop --to"));
    assert_false(admin_may("caxton service upgrade shop --to $(id)"));
    assert_false(admin_may("caxton service upgrade shop --to 1\n;id"));
    assert_false(admin_may("caxton service upgrade shop --to -o"));
    assert_true(admin_may("caxton service fetch shop --to release/1.4"));
    assert_true(admin_may("caxton service migrate shop --to 9f3c2ab --run 20260131T235959Z-a-01"));
    assert_true(admin_may("caxton service log shop"));
    assert_false(admin_may("caxton service log db"));
    assert_false(admin_may("caxton service migrate shop --to 1 --run --config"));
    assert_false(admin_may("caxton service fetch shop --to a/../b"));
    assert_false(admin_may("caxton service fetch shop --to a..b"));
    assert_false(admin_may("caxton service fetch shop --to /etc"));
    assert_false(admin_may("caxton service fetch shop --to a/"));
}

/* "new", "known", or the code of the error. The listener is closed, unless `kept` is given. */
static const char *record(const char *directory, int number, int64_t expires_ms, int64_t now_ms,
                          bool is_owner, int *kept)
{
    CX_AUTO(cx_free) char *id = cx_format("%064d", number);
    int listener;
    cx_err err;

    if (!step_record(directory, id, expires_ms, now_ms, is_owner, &listener, &err))
        return cx_code_word(err.code);
    if (listener < 0)
        return "known";
    if (kept != NULL)
        *kept = listener;
    else
        cx_fd_close(&listener);
    return "new";
}

static void a_clock_that_goes_back_lets_no_order_in_again(void **state)
{
    char directory[] = "/tmp/cx-steps-XXXXXX";
    cx_err err;

    (void)state;
    assert_non_null(mkdtemp(directory));
    for (int i = 0; i < 100; i++)
        assert_string_equal(record(directory, i, NOW + i, NOW, true, NULL), "new");
    assert_string_equal(record(directory, 99, NOW + 99, NOW, true, NULL), "known");
    assert_string_equal(record(directory, 100, NOW + 2000, NOW + 1000, true, NULL), "new");
    assert_string_equal(record(directory, 99, NOW + 99, NOW, true, NULL), "permission");
    assert_string_equal(record(directory, 100, NOW + 2000, NOW, true, NULL), "known");
    assert_true(cx_remove_tree(directory, &err));
}

static void admins_leave_room_for_the_steps_of_owners(void **state)
{
    char directory[] = "/tmp/cx-steps-XXXXXX";
    int listeners[STEP_RUNNING_MAX];
    cx_err err;

    (void)state;
    assert_non_null(mkdtemp(directory));
    for (int i = 0; i < STEP_RUNNING_MAX; i++) {
        if (i == STEP_RUNNING_MAX / 2)
            assert_string_equal(record(directory, i, NOW, NOW, false, NULL), "busy");
        assert_string_equal(
            record(directory, i, NOW, NOW, i >= STEP_RUNNING_MAX / 2, &listeners[i]), "new");
    }
    assert_string_equal(record(directory, 1000, NOW, NOW, true, NULL), "busy");
    for (int i = 0; i < STEP_RUNNING_MAX; i++)
        cx_fd_close(&listeners[i]);
    assert_string_equal(record(directory, 1000, NOW, NOW, false, NULL), "new");
    assert_true(cx_remove_tree(directory, &err));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_text_keeps_words_that_are_not_utf8),
        cmocka_unit_test(a_text_without_one_of_its_fields_is_refused),
        cmocka_unit_test(an_order_is_valid_for_minutes),
        cmocka_unit_test(an_admin_may_order_only_described_steps),
        cmocka_unit_test(a_clock_that_goes_back_lets_no_order_in_again),
        cmocka_unit_test(admins_leave_room_for_the_steps_of_owners),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
