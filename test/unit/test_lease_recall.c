#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "lease/grant.h"
#include "node/leases/recovery_rules.h"

enum { BIRTH = 100, LATE_MS = CX_RECOVERY_SETTLE_MS, HOUR_MS = 3700 * 1000 };

static cx_recovery *open_recovery(bool kept, bool lost, int64_t least)
{
    return cx_recovery_open(
        &(cx_recovery_options){
            .node_id = "self", .least = least, .kept = kept, .lost = lost, .birth = BIRTH},
        0);
}

/* One letter for each other node: r remembers, and never heard of us; R remembers, and knows us by an older
 * birth; G likewise, and says that we were removed; b knows nothing yet; B does not either, and others know
 * that it once did; x failed; - was not asked yet. */
static void hear(cx_recovery *recovery, const char *others, int64_t at_ms)
{
    char name[] = "a";

    for (size_t i = 0; others[i] != '\0'; i++, name[0]++)
        cx_recovery_add(recovery, name, others[i] == 'B' ? 50 : 0);
    name[0] = 'a';
    for (size_t i = 0; others[i] != '\0'; i++, name[0]++) {
        const cx_recovery_word word = {.birth = 50,
                                       .remembers = strchr("rRG", others[i]) != NULL,
                                       .grants = strchr("rRG", others[i]) != NULL,
                                       .your_birth = others[i] == 'R'   ? 40
                                                     : others[i] == 'G' ? CX_RECOVERY_REMOVED
                                                                        : 0};

        if (others[i] == 'x')
            cx_recovery_miss_answer(recovery, name);
        else if (others[i] != '-')
            cx_recovery_hear_answer(recovery, name, &word, at_ms, at_ms);
    }
}

static void a_granter_grants_once_it_knows_enough(void **state)
{
    static const struct {
        const char *name, *others;
        bool kept, lost;
        int64_t least, at_ms;
        cx_recovery_verdict verdict;
    } rows[] = {
        {"alone", "", false, false, 1, 0, CX_RECOVERY_KNOWN},
        {"a new cluster, not all there", "b-", false, false, 3, 0, CX_RECOVERY_ASK},
        {"a new cluster, one never seen", "b", false, false, 3, 0, CX_RECOVERY_ASK},
        {"a new cluster", "bb", false, false, 3, 0, CX_RECOVERY_KNOWN},
        {"all but one forgot", "Bb", false, false, 3, 0, CX_RECOVERY_ASK},
        {"new among three", "rr-", false, false, 1, 0, CX_RECOVERY_KNOWN},
        {"new in the smaller half of a cut", "rxx", false, false, 1, 0, CX_RECOVERY_ASK},
        {"new, and another one is new, too", "rrb-", false, false, 1, 0, CX_RECOVERY_KNOWN},
        {"many are new beside one", "rbbb", false, false, 1, 0, CX_RECOVERY_KNOWN},
        {"new beside one that lost its memory", "rBx", false, false, 1, 0, CX_RECOVERY_ASK},
        {"lost, told at once", "RR", false, false, 3, 0, CX_RECOVERY_ASK},
        {"lost, told when all has settled", "RR", false, false, 3, LATE_MS, CX_RECOVERY_KNOWN},
        {"lost, one is away", "Rx", false, false, 3, LATE_MS, CX_RECOVERY_ASK},
        {"lost, one of five is away", "RRRx", false, false, 5, LATE_MS, CX_RECOVERY_KNOWN},
        {"lost, two of five are away", "RRxx", false, false, 5, LATE_MS, CX_RECOVERY_ASK},
        {"lost, and the longest lease is over", "Rx", false, false, 3, HOUR_MS, CX_RECOVERY_OVER},
        {"a copy counts as lost", "Rx", true, true, 3, LATE_MS, CX_RECOVERY_ASK},
        {"kept, not all asked", "r-", true, false, 3, 0, CX_RECOVERY_ASK},
        {"kept, all asked", "rx", true, false, 3, 0, CX_RECOVERY_KNOWN},
        {"kept, nobody answers", "--", true, false, 3, CX_RECOVERY_KEPT_MS, CX_RECOVERY_KNOWN},
        {"kept, removed meanwhile", "Gxx", true, false, 3, LATE_MS, CX_RECOVERY_ASK},
        {"kept, removed, let in again", "Grx", true, false, 3, 0, CX_RECOVERY_KNOWN},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_recovery_close)
        cx_recovery *recovery = open_recovery(rows[i].kept, rows[i].lost, rows[i].least);
        cx_recovery_verdict verdict;

        hear(recovery, rows[i].others, rows[i].at_ms);
        verdict = cx_recovery_judge(recovery, rows[i].at_ms);
        if (verdict != rows[i].verdict)
            fail_msg("%s: %d", rows[i].name, (int)verdict);
    }
}

static void the_cluster_gets_smaller_only_by_who_left(void **state)
{
    CX_AUTO(cx_recovery_close) cx_recovery *recovery = open_recovery(true, false, 2);

    (void)state;
    assert_int_equal(cx_recovery_expected(recovery), 2);
    hear(recovery, "rrxx", 0);
    assert_int_equal(cx_recovery_expected(recovery), 5);
    assert_false(cx_recovery_add(recovery, "self", 0));
    assert_true(cx_recovery_remove(recovery, "d", 0));
    assert_false(cx_recovery_remove(recovery, "d", 0));
    assert_int_equal(cx_recovery_expected(recovery), 4);
    assert_true(cx_recovery_add(recovery, "d", 0)); /* it is back */
    assert_int_equal(cx_recovery_expected(recovery), 5);
    assert_int_equal(cx_recovery_birth(recovery, "d"), CX_RECOVERY_REMOVED);
}

/* The data folder of long ago is put back, and nobody answers at the start. */
static void who_hears_of_a_newer_memory_grants_nothing_any_more(void **state)
{
    CX_AUTO(cx_recovery_close) cx_recovery *recovery = open_recovery(true, false, 3);
    const cx_recovery_word word = {
        .birth = 50, .remembers = true, .grants = true, .your_birth = BIRTH + 10};

    (void)state;
    hear(recovery, "xx", 0);
    cx_recovery_grant(recovery, 0);
    (void)cx_recovery_hear_question(recovery, "a", &word, 10000);
    assert_false(cx_recovery_grants(recovery));
    assert_int_equal(cx_recovery_judge(recovery, 10000), CX_RECOVERY_ASK);
    assert_true(cx_recovery_look(recovery, 10000).birth > BIRTH + 10);
}

static void a_node_that_doubts_again_and_again_is_believed_once(void **state)
{
    CX_AUTO(cx_recovery_close) cx_recovery *recovery = open_recovery(true, false, 3);
    cx_recovery_word word = {.birth = 50, .remembers = true, .grants = true};

    (void)state;
    hear(recovery, "rr", 0);
    cx_recovery_grant(recovery, 0);
    for (int i = 0; i < 3; i++) {
        word.your_birth =
            i == 0 ? CX_RECOVERY_BIRTH_MAX : cx_recovery_look(recovery, 10000).birth + 1;
        (void)cx_recovery_hear_question(recovery, "a", &word, 10000);
        assert_int_equal(cx_recovery_grants(recovery), i > 0);
        assert_true(cx_recovery_look(recovery, 10000).birth <= CX_RECOVERY_BIRTH_MAX);
        cx_recovery_grant(recovery, 10000); /* the others have told */
    }
}

/* What others tell of a name. */
static cx_lease told(const char *owner, int64_t fence, int64_t last_fence, int64_t expires_ms)
{
    return (cx_lease){.name = cx_strdup("upgrade"),
                      .owner = cx_strdup(owner),
                      .about = cx_strdup(""),
                      .last_owner = cx_strdup("ann"),
                      .fence = fence,
                      .last_fence = last_fence,
                      .ttl_ms = 30000,
                      .expires_ms = expires_ms};
}

static cx_lease_answer ask(cx_granter *granter, const char *owner, int64_t fence, int64_t now_ms)
{
    return cx_granter_input(granter,
                            &(cx_lease_event){.kind = CX_LEASE_CLAIM,
                                              .name = "upgrade",
                                              .owner = owner,
                                              .about = "",
                                              .ttl_ms = 30000,
                                              .fence = fence},
                            now_ms);
}

static void what_others_tell_is_as_good_as_an_own_promise(void **state)
{
    CX_AUTO(cx_granter_close) cx_granter *granter = cx_granter_open();
    cx_lease free_one = told("", 0, 3, 0), held = told("ann", 4, 4, 20000), old = told("", 0, 2, 0);

    (void)state;
    assert_true(cx_granter_adopt(granter, &free_one));
    assert_true(cx_granter_adopt(granter, &held));
    assert_false(cx_granter_adopt(granter, &old));
    assert_int_equal(ask(granter, "bob", 0, 19999).outcome, CX_LEASE_HELD);
    assert_int_equal(ask(granter, "ann", 4, 1000).outcome, CX_LEASE_GRANTED);
    assert_int_equal(ask(granter, "bob", 4, 40000).outcome, CX_LEASE_STALE);
    assert_int_equal(ask(granter, "bob", 5, 40000).outcome, CX_LEASE_GRANTED);
    /* Nobody could tell the last fences. */
    cx_granter_raise(granter, 1000, 80000);
    assert_int_equal(ask(granter, "bob", 5, 80000).outcome, CX_LEASE_STALE);
    assert_int_equal(ask(granter, "bob", 0, 80000).last_fence, 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_granter_grants_once_it_knows_enough),
        cmocka_unit_test(the_cluster_gets_smaller_only_by_who_left),
        cmocka_unit_test(who_hears_of_a_newer_memory_grants_nothing_any_more),
        cmocka_unit_test(a_node_that_doubts_again_and_again_is_believed_once),
        cmocka_unit_test(what_others_tell_is_as_good_as_an_own_promise),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
