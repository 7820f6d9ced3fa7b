/* tools/node/leases/witnesses: when an order of an expired signer is taken. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "node/leases/witnesses.h"

#define HOUR_MS    INT64_C(3600000)
#define NOW_MS     (1000 * HOUR_MS)
#define EXPIRED_MS (NOW_MS - 10 * HOUR_MS)

static int64_t joined_ms_of(char kind, size_t at)
{
    if (kind == 'n' || kind == 'N')
        return NOW_MS - 1000 + (int64_t)at;
    return kind == 'l' ? NOW_MS - 2 * HOUR_MS : HOUR_MS;
}

/* A letter for each node, this one first; a capital has the order. o: was there. n: has just joined. l: joined after the expiry,
 * but hours ago. s: is silent. x: is silent, and the order is its farewell. a: the same, but answers.
 * Only this node: f: was off at the expiry. r: was restarted after it. */
static bool is_taken(const char *kinds, bool is_complete)
{
    static const char *const names[] = {"0", "1", "2", "3", "4"};
    CX_AUTO(node_witnesses_close) node_witnesses *witnesses = node_witnesses_open();
    node_witness nodes[CX_COUNT(names)];
    node_late_order order = {.id = "order", .expired_ms = EXPIRED_MS};
    const node_witness_roll roll = {.nodes = nodes,
                                    .count = strlen(kinds),
                                    .expected = 5,
                                    .is_complete = is_complete,
                                    .joined_ms = joined_ms_of(kinds[0], 0),
                                    .stopped_ms = kinds[0] == 'f'   ? EXPIRED_MS - 1
                                                  : kinds[0] == 'r' ? EXPIRED_MS + 1
                                                                    : 0,
                                    .started_ms = NOW_MS - 500};
    bool is_early = false;
    cx_err err;

    for (size_t i = 0; i < roll.count; i++) {
        CX_AUTO(cx_json_free) json_t *answer = json_object();

        nodes[i] = (node_witness){names[i], joined_ms_of(kinds[i], i)};
        if (kinds[i] == 'x' || kinds[i] == 'a')
            order.leaver = names[i];
        if (i == 0 || kinds[i] == 's' || kinds[i] == 'x')
            continue;
        node_witnesses_mark(answer, nodes[i].birth_ms);
        node_witnesses_begin(witnesses, names[i], answer);
        node_witnesses_add(witnesses, names[i], kinds[i] < 'a' ? "order" : "another");
    }
    node_witnesses_begin(witnesses, "no-member", NULL);
    node_witnesses_add(witnesses, "no-member", "order");
    return node_witnesses_judge(witnesses, &roll, &order, NOW_MS, &is_early, &err);
}

static void most_nodes_that_were_there_must_have_the_order(void **state)
{
    static const char *const taken[] = {"oOO",  "oOOOs", "nO",  "nOnnn", "nOOs",
                                        "nONs", "fO",    "fOx", "lOO"};
    static const char *const refused[] = {"oO", "oOo", "oOOoo", "oNn", "nOo", "nOs", "nNn",
                                          "lO", "nOl", "rO",    "fOo", "oOx", "fOa", "no"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(taken); i++)
        if (!is_taken(taken[i], true))
            fail_msg("%s is refused", taken[i]);
    for (size_t i = 0; i < CX_COUNT(refused); i++)
        if (is_taken(refused[i], true))
            fail_msg("%s is taken", refused[i]);
}

static void a_node_that_may_not_know_all_needs_most_of_the_expected(void **state)
{
    (void)state;
    assert_false(is_taken("nO", false));
    assert_false(is_taken("fOO", false));
    assert_true(is_taken("nOOO", false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(most_nodes_that_were_there_must_have_the_order),
        cmocka_unit_test(a_node_that_may_not_know_all_needs_most_of_the_expected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
