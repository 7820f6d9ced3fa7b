/* tools/node/farewells: which ones are told to other nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/io.h"
#include "node/leases/farewells.h"

enum { SAID = NODE_FAREWELLS_TOLD_MAX + 50 };

static bool is_gone(const char *node_id, void *arg)
{
    return strcmp(node_id, arg) != 0;
}

/* A farewell as if it had been read: nobody checks its signature again. */
static void say(node_farewells *farewells, int number)
{
    CX_AUTO(cx_json_free) json_t *order = json_pack("{s:i}", "number", number);
    cx_farewell read = {.at_ms = number};

    snprintf(read.node_id, sizeof read.node_id, "node-%d", number);
    node_farewells_keep(farewells, &read, order, NULL, NULL);
}

static void the_latest_are_told_without_nodes_that_came_back(void **state)
{
    char folder[] = "/tmp/cx-test-farewells-XXXXXX";
    const cx_log log = {.program = "test", .level = CX_ERROR, .fd = 2};
    struct event_base *loop = event_base_new();
    CX_AUTO(node_farewells_close) node_farewells *farewells = NULL;
    CX_AUTO(cx_json_free) json_t *told = NULL;
    char back[] = "node-300";
    node_storage *storage = NULL;
    cx_err err;

    (void)state;
    assert_non_null(mkdtemp(folder));
    if (!node_storage_open(loop, folder, &log, &storage, &err) ||
        !node_farewells_open(storage, NULL, &farewells, &err))
        fail_msg("%s", err.message);
    for (int i = 1; i <= SAID; i++)
        say(farewells, i * 7 % (SAID + 1)); /* in no order */
    told = node_farewells_latest(farewells, is_gone, back);
    assert_int_equal(json_array_size(told), NODE_FAREWELLS_TOLD_MAX);
    for (int i = 0, number = SAID; i < NODE_FAREWELLS_TOLD_MAX; i++, number--) {
        number -= number == 300;
        assert_int_equal(
            json_integer_value(json_object_get(json_array_get(told, (size_t)i), "number")), number);
    }
    node_storage_close(&storage);
    event_base_free(loop);
    assert_true(cx_remove_tree(folder, &err));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_latest_are_told_without_nodes_that_came_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
