#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/json_scan.h"

static bool scans(const char *value)
{
    CX_AUTO(cx_free) char *text = cx_format("{\"a\":%s}", value);
    cx_json_fields fields;

    return cx_json_scan(cx_bytes_of(text), &fields);
}

static void usual_values_are_accepted(void **state)
{
    static const char *const rows[] = {
        "0",
        "-0.5E+10",
        "123456789012345678",
        "true",
        "false",
        "null",
        "\"\"",
        " [ ] ",
        "{ }",
        "[1, {\"a\": [null], \"b\": 2}]",
        "\"\\\"\\\\\\/\\b\\f\\n\\r\\t\\u00E4\\ud83d\\ude00\"",
        "\"ä€😀\x7f\"",
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++)
        if (!scans(rows[i]))
            fail_msg("not accepted: %s", rows[i]);
}

static void nothing_is_accepted_that_the_parser_refuses(void **state)
{
    static const char *const rows[] = {
        "",
        "01",
        "-",
        "1.",
        ".5",
        "1e",
        "1e+-1",
        "+1",
        "1e999",
        "9223372036854775808",
        "tru",
        "nulll",
        "[1,]",
        "[1 2]",
        "[1}",
        "{\"b\":1,}",
        "{\"b\"}",
        "{b:1}",
        "1} {",
        "1,\"a\":2",
        "{\"b\":1,\"b\":2}",
        "{\"b\":1,\"\\u0062\":2}",
        "\"open",
        "\"\n\"",
        "\"\\x\"",
        "\"\\u12\"",
        "\"\\u12g4\"",
        "\"\\u0000\"",
        "\"\\ud83d\"",
        "\"\\ude00\"",
        "\"\\ud83d\\u0041\"",
        "\"\xc3\"",
        "\"\xc0\x80\"",
        "\"\xed\xa0\x80\"",
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++)
        if (scans(rows[i]))
            fail_msg("accepted: %s", rows[i]);
}

static void it_gives_up_on_deep_nesting_and_on_many_keys(void **state)
{
    CX_AUTO(cx_free) char *deep = cx_alloc(200001, 1);
    CX_AUTO(cx_buffer_free) cx_buffer wide = {0};

    (void)state;
    memset(deep, '[', 100000);
    memset(deep + 100000, ']', 100000);
    for (int i = 0; i <= CX_JSON_SCAN_FIELDS_MAX; i++)
        cx_buffer_addf(&wide, "%s\"%d\":0", i == 0 ? "{" : ",", i);
    cx_buffer_add_text(&wide, "}");

    assert_false(scans(deep));
    assert_false(scans((const char *)wide.data));
}

static void only_fields_of_the_outer_object_are_found(void **state)
{
    cx_json_fields fields;
    cx_bytes text;

    (void)state;
    assert_true(
        cx_json_scan(cx_bytes_of(" {\"a\": {\"b\": 1} , \"c\":\"d\", \"e\":\"\\n\"}\n"), &fields));

    assert_true(cx_bytes_equal(cx_json_scanned_value(&fields, "a"), cx_bytes_of("{\"b\": 1}")));
    assert_int_equal(cx_json_scanned_value(&fields, "b").size, 0);
    assert_true(cx_json_scanned_text(cx_json_scanned_value(&fields, "c"), &text));
    assert_true(cx_bytes_equal(text, cx_bytes_of("d")));
    assert_false(cx_json_scanned_text(cx_json_scanned_value(&fields, "e"), &text));
}

static void a_string_is_read_without_its_escapes(void **state)
{
    static const char *const cases[][2] = {
        {"\"\"", ""},
        {"\"plain\"", "plain"},
        {"\"\\\"a\\\\\\\"\\\\\"", "\"a\\\"\\"},
        {"\"\\\"\\n\\u00e9\\/\"", "\"\n\xC3\xA9/"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(cases); i++) {
        CX_AUTO(cx_free) char *text = cx_json_scanned_string(cx_bytes_of(cases[i][0]));

        assert_string_equal(text, cases[i][1]);
    }
    assert_null(cx_json_scanned_string(cx_bytes_of("null")));
    assert_null(cx_json_scanned_string((cx_bytes){0}));
}

static void text_is_added_with_the_escapes_that_it_needs(void **state)
{
    CX_AUTO(cx_buffer_free) cx_buffer json = {0};

    (void)state;
    cx_json_add_text(&json, "plain");
    cx_json_add_text(&json, "a\"\\\n\xff");

    assert_string_equal((const char *)json.data, "\"plain\"\"a\\\"\\\\\\n\xEF\xBF\xBD\"");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(usual_values_are_accepted),
        cmocka_unit_test(nothing_is_accepted_that_the_parser_refuses),
        cmocka_unit_test(it_gives_up_on_deep_nesting_and_on_many_keys),
        cmocka_unit_test(only_fields_of_the_outer_object_are_found),
        cmocka_unit_test(a_string_is_read_without_its_escapes),
        cmocka_unit_test(text_is_added_with_the_escapes_that_it_needs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
