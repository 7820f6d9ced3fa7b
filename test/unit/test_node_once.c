/* tools/node/once: a message is done once by a cluster whose hosts die, move and come back, and whose senders try
 * again. CX_SEED=N runs that one history. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "base/text.h"
#include "node/store/once.h"

enum { NODES_MAX = 5, MESSAGES = 4, LATE_MAX = 16, SEEDS = 3000, STEPS = 200 };

/* A message in the queue of one node. */
typedef enum place { NOWHERE, QUEUED, IN_FLIGHT, DONE } place;

typedef struct world {
    uint64_t seed;
    cx_rng rng;
    size_t nodes;
    bool up[NODES_MAX];
    node_started known[NODES_MAX][MESSAGES];
    place queue[NODES_MAX][MESSAGES];
    int64_t attempts[NODES_MAX][MESSAGES]; /* by the count of the queue's node */
    size_t host;                           /* of the agent */
    int64_t deliveries;
    struct late { /* requests that arrive after their answer was given up */
        size_t to, message;
        node_start start;
    } late[LATE_MAX];
    size_t late_count;
    unsigned sent[MESSAGES], done[MESSAGES];
    int64_t last_attempt[MESSAGES];
    bool told[MESSAGES]; /* a majority knows that it is finished */
} world;

static size_t pick(world *w, size_t count)
{
    return (size_t)cx_rng_below(&w->rng, count);
}

static size_t count_up(const world *w)
{
    size_t count = 0;

    for (size_t i = 0; i < w->nodes; i++)
        count += w->up[i];
    return count;
}

/* Another node that is up, when there is one, runs the agent from now on. */
static void move_agent(world *w)
{
    size_t to = pick(w, w->nodes);

    while (!w->up[to])
        to = (to + 1) % w->nodes;
    for (size_t i = 0; i < MESSAGES; i++)
        if (w->queue[w->host][i] == IN_FLIGHT)
            w->queue[w->host][i] = QUEUED;
    w->host = to;
}

/* What is queued at nodes that are up is for the host: attempts are forgotten on the way. */
static void hand_over(world *w, size_t from, size_t message)
{
    if (!w->up[from] || from == w->host || w->queue[from][message] != QUEUED)
        return;
    w->queue[from][message] = NOWHERE;
    if (w->queue[w->host][message] != NOWHERE)
        return;
    w->queue[w->host][message] = QUEUED;
    w->attempts[w->host][message] = 0;
}

/* Tells nodes in any order until a majority has answered. False: it did not. */
static bool tell(world *w, size_t message, const node_start *start, node_start_answer *sum)
{
    size_t first = pick(w, w->nodes), answered = 0;

    for (size_t i = 0; i < w->nodes && answered <= w->nodes / 2; i++) {
        size_t to = (first + i) % w->nodes;

        if (!w->up[to])
            continue;
        if (pick(w, 10) == 0 && w->late_count < LATE_MAX) {
            w->late[w->late_count++] = (struct late){to, message, *start};
            continue;
        }
        for (size_t times = 1 + pick(w, 2); times > 0; times--) { /* a lost answer: once more */
            node_start_answer answer = node_started_begin(&w->known[to][message], start);

            if (times == 1)
                node_start_answer_add(sum, &answer);
        }
        answered++;
    }
    return answered > w->nodes / 2;
}

/* The highest number until a majority has the same. */
static bool ask(world *w, size_t message, node_start_answer *sum)
{
    node_start start = {.delivery = ++w->deliveries, .attempt = w->attempts[w->host][message]};

    while (tell(w, message, &start, sum)) {
        if (sum->finished || !sum->differs)
            return true;
        start.attempt = sum->attempt;
        *sum = (node_start_answer){0};
    }
    return false;
}

static void tell_finished(world *w, size_t message)
{
    size_t first = pick(w, w->nodes), told = 0;

    for (size_t i = 0; i < w->nodes; i++) {
        size_t to = (first + i) % w->nodes;

        if (w->up[to] && (told <= w->nodes / 2 || pick(w, 2) == 0)) {
            w->known[to][message].finished = true;
            told++;
        }
    }
    w->told[message] |= told > w->nodes / 2;
}

/* One message from the host's queue to its end, or to one of the points where the host may die. */
static void work(world *w, size_t message)
{
    node_start_answer answer = {0};
    size_t dies = pick(w, 12);

    if (w->queue[w->host][message] != QUEUED)
        return;
    w->queue[w->host][message] = IN_FLIGHT;
    w->attempts[w->host][message]++;
    if (!ask(w, message, &answer) || dies == 0) {
        move_agent(w);
        return;
    }
    if (answer.finished) {
        w->queue[w->host][message] = DONE;
        return;
    }
    if (w->told[message])
        fail_msg("CX_SEED=%llu: message %zu is known to be done, and is delivered again",
                 (unsigned long long)w->seed, message);
    if (answer.attempt <= w->last_attempt[message])
        fail_msg("CX_SEED=%llu: message %zu is done again without a mark",
                 (unsigned long long)w->seed, message);
    w->last_attempt[message] = answer.attempt;
    w->done[message]++;
    if (dies == 1) { /* after the effect, before the end was stored */
        move_agent(w);
        return;
    }
    w->queue[w->host][message] = DONE;
    if (dies == 2)
        move_agent(w);
    else
        tell_finished(w, message);
}

static void send_again(world *w, size_t message)
{
    w->sent[message]++;
    if (w->queue[w->host][message] == NOWHERE) {
        w->queue[w->host][message] = QUEUED;
        w->attempts[w->host][message] = 0;
    }
}

static void arrive_late(world *w)
{
    const struct late *late;

    if (w->late_count == 0)
        return;
    late = &w->late[--w->late_count];
    node_started_begin(&w->known[late->to][late->message], &late->start);
}

static void step(world *w)
{
    size_t message = pick(w, MESSAGES), node = pick(w, w->nodes);

    switch (pick(w, 6)) {
    case 0: send_again(w, message); break;
    case 1:
    case 2: work(w, message); break;
    case 3: hand_over(w, node, message); break;
    case 4: arrive_late(w); break;
    default:
        if (!w->up[node])
            w->up[node] = true;
        else if (count_up(w) - 1 > w->nodes / 2)
            w->up[node] = false;
        if (!w->up[w->host] || pick(w, 4) == 0)
            move_agent(w);
    }
}

static void run_history(uint64_t seed)
{
    world w = {.seed = seed, .rng = cx_rng_seed(seed)};

    w.nodes = pick(&w, 2) == 0 ? 3 : NODES_MAX;
    for (size_t i = 0; i < w.nodes; i++)
        w.up[i] = true;
    for (int i = 0; i < STEPS; i++)
        step(&w);
    /* The faults are over: what was sent gets done. */
    for (size_t i = 0; i < w.nodes; i++)
        w.up[i] = true;
    for (int i = 0; i < STEPS; i++)
        for (size_t message = 0; message < MESSAGES; message++) {
            for (size_t node = 0; node < w.nodes; node++)
                hand_over(&w, node, message);
            work(&w, message);
        }
    for (size_t i = 0; i < MESSAGES; i++)
        if (w.sent[i] > 0 && w.done[i] == 0)
            fail_msg("CX_SEED=%llu: message %zu was never done", (unsigned long long)seed, i);
}

static void nothing_is_done_twice_without_a_mark_and_nothing_is_forgotten(void **state)
{
    const char *seed = getenv("CX_SEED");

    (void)state;
    if (seed != NULL)
        run_history(strtoull(seed, NULL, 10));
    for (uint64_t i = 0; seed == NULL && i < SEEDS; i++)
        run_history(i);
}

static void a_start_is_answered_by_what_was_known_before(void **state)
{
    static const struct {
        const char *name;
        int64_t delivery, attempt, answer;
    } rows[] = {
        {"nothing is known", 11, 1, 1},
        {"the same question", 11, 1, 1},
        {"another node has told more", 11, 3, 3},
        {"the next delivery", 12, 1, 4},
        {"its host has tried more often than this node heard", 13, 9, 9},
    };
    node_started known = {0};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        const node_start start = {.delivery = rows[i].delivery, .attempt = rows[i].attempt};
        node_start_answer answer = node_started_begin(&known, &start);

        if (answer.attempt != rows[i].answer || answer.finished)
            fail_msg("%s: attempt %lld", rows[i].name, (long long)answer.attempt);
    }
    known.finished = true;
    assert_true(node_started_begin(&known, &(node_start){.attempt = 1}).finished);
}

static void what_travels_is_read_as_it_was_written(void **state)
{
    node_start start = {.message = "counter/m-1", .delivery = 3, .attempt = 2};
    char *finished = "capability:count/m-2";
    const node_start_news news = {&start, 1, {&finished, 1}};
    const node_start_answer answer = {.attempt = 2, .finished = true};
    CX_AUTO(cx_json_free) json_t *json = node_start_news_to_json(&news);
    CX_AUTO(cx_json_free) json_t *answers = node_start_answers_to_json(&answer, 1);
    CX_AUTO(node_start_news_free) node_start_news read = {0};
    node_start_answer read_answer = {0};
    cx_err err;

    (void)state;
    assert_true(node_start_news_parse(json, &read, &err));
    assert_int_equal(read.start_count, 1);
    assert_string_equal(read.starts[0].message, start.message);
    assert_int_equal(read.starts[0].delivery, 3);
    assert_int_equal(read.starts[0].attempt, 2);
    assert_string_equal(read.finished.items[0], finished);
    assert_true(node_start_answers_parse(answers, &read_answer, 1, &err));
    assert_int_equal(read_answer.attempt, 2);
    assert_true(read_answer.finished);
    assert_false(node_start_answers_parse(answers, &read_answer, 2, &err));
}

static void what_another_node_sends_is_checked(void **state)
{
    static const char *const rows[] = {
        "[]",
        "{\"starts\": []}",
        "{\"starts\": [1], \"finished\": []}",
        "{\"starts\": [{\"message\": \"\", \"delivery\": 1, \"attempt\": 1}], \"finished\": []}",
        ("{\"starts\": [{\"message\": \"a/b\", \"delivery\": -1, \"attempt\": 1}], \"finished\": "
         "[]}"),
        "{\"starts\": [{\"message\": \"a/b\", \"delivery\": 1, \"attempt\": 0}], \"finished\": []}",
        "{\"starts\": [], \"finished\": [7]}",
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *json = json_loads(rows[i], 0, NULL);
        CX_AUTO(node_start_news_free) node_start_news news = {0};
        cx_err err;

        if (node_start_news_parse(json, &news, &err))
            fail_msg("taken: %s", rows[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_start_is_answered_by_what_was_known_before),
        cmocka_unit_test(nothing_is_done_twice_without_a_mark_and_nothing_is_forgotten),
        cmocka_unit_test(what_travels_is_read_as_it_was_written),
        cmocka_unit_test(what_another_node_sends_is_checked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
