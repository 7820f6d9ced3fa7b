/* Text, tables and views within the width of a terminal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "cli/table.h"
#include "cli/terminal.h"
#include "cli/view.h"

static void assert_fitted(const char *text, size_t columns, const char *expected)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};

    cx_add_fitted(&out, text, columns);
    assert_string_equal((char *)out.data, expected);
}

static void assert_viewed(const char *view, const char *json, const char *expected)
{
    CX_AUTO(cx_json_free) json_t *document = json_loads(json, 0, NULL);
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};

    cx_view_add(&out, view, document, 40);
    assert_string_equal((char *)out.data, expected);
}

static void words_and_commands_stay_whole(void **state)
{
    (void)state;
    assert_fitted("one two three\n", 0, "one two three\n");
    assert_fitted("ok  one two three\n", 12, "ok  one two\n    three\n");
    assert_fitted("id 0123456789abcdef", 12, "id\n0123456789abcdef");
    assert_fitted("in /srv/shop/a.db", 12, "in /srv/\n  shop/a.db");
    assert_fitted("https://a.b/c/d", 12, "https://a.b/c/d");
    assert_fitted("日本語 日本語", 12, "日本語\n  日本語");
    assert_fitted("run caxton backup run, now", 20, "run\n  caxton backup run,\n  now");
    assert_fitted("run `ls -l /srv/shop`", 20, "run\n  `ls -l /srv/shop`");
    assert_fitted("sudo restore it; sudo start it", 20, "  sudo restore it; \\\n  sudo start it");
    assert_fitted("run caxton ack a 'b,  c d' e", 20, "run\n  caxton ack a \\\n  'b,  c d' e");
}

static void a_column_without_room_stands_under_its_row(void **state)
{
    (void)state;
    assert_viewed(cx_view_find("cx-gossip", "members"),
                  "{\"members\":[{\"node_id\":\"web-1.frankfurt.example.com\","
                  "\"addr\":\"192.0.2.1:7946\",\"status\":\"alive\"}]}",
                  "HOST                         STATUS\n"
                  "web-1.frankfurt.example.com  alive\n"
                  "    address: 192.0.2.1:7946\n");
}

static void a_sentence_has_only_the_parts_that_apply(void **state)
{
    (void)state;
    assert_viewed("{a}< {b}><[!n] none>< {n#file}>< {bytes}> {c|-}\n{b}\n[a=x]x\n\nnext",
                  "{\"a\":\"{n}<\\u001b\",\"n\":2,\"bytes\":1500,"
                  "\"errors\":[{\"node_id\":\"h\",\"error\":{\"message\":\"down\"}}]}",
                  "{n}<? 2 files 1.5 kB -\nFAILED on h: down\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(words_and_commands_stay_whole),
        cmocka_unit_test(a_column_without_room_stands_under_its_row),
        cmocka_unit_test(a_sentence_has_only_the_parts_that_apply),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
