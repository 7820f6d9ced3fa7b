/* tools/health/notify/retry: what happens after an attempt to send. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "health/notify/retry.h"

enum { NOW = 1000000000, DAY = 86400000, OLD = 20000 };

static void each_rule_gives_its_plan(void **state)
{
    /* With random 0, the waits are 800, 1600, 3200 … ms. */
    /* clang-format off */
    static const struct {
        const char *rule;
        receiver_state before; /* last, failures, one_by_one */
        send_attempt attempt;  /* result, retries, count, failures, age_ms, pause_ms, random */
        retry_plan plan;
    } rows[] = {
        {"a delivery resets the receiver, at any age",
         {SEND_REFUSED, 9, true}, {SEND_DELIVERED, 3, 1, 9, DAY + 1, 0, 0}, {RETRY_DONE, NOW, {SEND_DELIVERED, 0, false}}},
        {"the first wait is short",
         {0}, {SEND_RETRYABLE, 3, 1, 0, 0, 0, 0}, {RETRY_WAIT, NOW + 800, {SEND_RETRYABLE, 1, false}}},
        {"chance adds at most a fifth",
         {0}, {SEND_RETRYABLE, 3, 1, 0, 0, 0, 401}, {RETRY_WAIT, NOW + 1000, {SEND_RETRYABLE, 1, false}}},
        {"the wait doubles, and the last retry is not late",
         {SEND_RETRYABLE, 2, false}, {SEND_RETRYABLE, 3, 1, 0, OLD, 0, 0}, {RETRY_WAIT, NOW + 3200, {SEND_RETRYABLE, 3, false}}},
        {"after the retries a batch is late, and stays a batch",
         {SEND_RETRYABLE, 3, false}, {SEND_RETRYABLE, 3, 2, 3, OLD, 0, 0}, {RETRY_LATE, NOW + 6400, {SEND_RETRYABLE, 4, false}}},
        {"stored failures count after a restart",
         {0}, {SEND_RETRYABLE, 3, 1, 3, OLD, 0, 0}, {RETRY_LATE, NOW + 6400, {SEND_RETRYABLE, 1, false}}},
        {"the longest wait is five minutes",
         {SEND_RETRYABLE, 99, false}, {SEND_RETRYABLE, 3, 1, 0, OLD, 0, 60000}, {RETRY_LATE, NOW + 300000, {SEND_RETRYABLE, 100, false}}},
        {"a receiver has 20 s to restart, and is tried when they end",
         {0}, {SEND_RETRYABLE, 0, 1, 0, OLD - 1, 0, 0}, {RETRY_WAIT, NOW + 1, {SEND_RETRYABLE, 1, false}}},
        {"a pause that the receiver asks for outlasts those 20 s",
         {0}, {SEND_RETRYABLE, 3, 1, 0, 0, 60000, 0}, {RETRY_WAIT, NOW + 60000, {SEND_RETRYABLE, 1, false}}},
        {"a pause does not shorten the wait",
         {0}, {SEND_RETRYABLE, 3, 1, 0, 0, 500, 0}, {RETRY_WAIT, NOW + 800, {SEND_RETRYABLE, 1, false}}},
        {"a refused batch has its retries, too",
         {0}, {SEND_REFUSED, 1, 2, 0, 0, 0, 0}, {RETRY_WAIT, NOW + 800, {SEND_REFUSED, 1, false}}},
        {"then it is late and sent one by one, without any wait",
         {SEND_REFUSED, 1, false}, {SEND_REFUSED, 1, 2, 1, 0, 5000, 0}, {RETRY_LATE, NOW, {SEND_REFUSED, 2, true}}},
        {"a single refused notice waits",
         {0}, {SEND_REFUSED, 0, 1, 0, 0, 0, 0}, {RETRY_LATE, NOW + 800, {SEND_REFUSED, 1, true}}},
        {"one by one lasts until a delivery",
         {SEND_REFUSED, 1, true}, {SEND_RETRYABLE, 0, 1, 0, OLD, 0, 0}, {RETRY_LATE, NOW + 1600, {SEND_RETRYABLE, 2, true}}},
        {"a notice is kept for a day",
         {0}, {SEND_RETRYABLE, 3, 1, 0, DAY, 0, 0}, {RETRY_WAIT, NOW + 800, {SEND_RETRYABLE, 1, false}}},
        {"then it expires, which counts as a failure",
         {0}, {SEND_REFUSED, 0, 2, 0, DAY + 1, 5000, 0}, {RETRY_EXPIRED, NOW, {SEND_REFUSED, 1, false}}},
    };
    /* clang-format on */

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        const retry_plan *expected = &rows[i].plan;
        retry_plan plan = retry_decide(&rows[i].before, &rows[i].attempt, NOW);

        if (plan.verdict != expected->verdict || plan.next_at_ms != expected->next_at_ms ||
            plan.receiver.last != expected->receiver.last ||
            plan.receiver.failures != expected->receiver.failures ||
            plan.receiver.one_by_one != expected->receiver.one_by_one)
            fail_msg("%s: verdict %d, wait %" PRId64 " ms", rows[i].rule, (int)plan.verdict,
                     plan.next_at_ms - NOW);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_rule_gives_its_plan)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
