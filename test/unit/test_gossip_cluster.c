/* Whole clusters in a virtual world. A failing test prints its seed; CX_SEED=N replays it. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "gossip/wire/wire.h"
#include "gossip_world.h"
#include "long_test.h"

#define KEYRING "[\"NUDi22rkoCPAR6/+UegZ+jSUFHKCAsr/PieKBk+sb2o=\"]"

#define must(world, condition)                                                                 \
    do {                                                                                       \
        if (!(condition))                                                                      \
            fail_msg("%s (CX_SEED=%" PRIu64 ", at %" PRId64 " ms)", #condition, (world)->seed, \
                     (world)->now_us / 1000);                                                  \
    } while (0)

static size_t count_of(struct world *world, size_t at, cx_gossip_status_word status)
{
    size_t count = 0, found = 0;
    const cx_gossip_member *members = cx_gossip_members(world->nodes[at].core, &count);

    for (size_t i = 0; i < count; i++)
        found += members[i].status == status;
    return found;
}

/* Counts the notices of one kind, by whom they are about. */
struct tally {
    size_t by_kind[CX_GOSSIP_PARTITION_CHANGED + 1];
    size_t failed[WORLD_NODES_MAX];
    size_t events;
};

static void tally(void *watcher, size_t at, const cx_gossip_notice *notice)
{
    struct tally *count = watcher;
    size_t node = 0;

    (void)at;
    count->by_kind[notice->kind]++;
    if (notice->kind == CX_GOSSIP_MEMBER_FAILED &&
        sscanf(notice->member.name, "node-%zu", &node) == 1)
        count->failed[node]++;
}

static bool all_see_the_last_one_failed(struct world *world)
{
    for (size_t i = 0; i + 1 < world->count; i++)
        if (!world_sees(world, i, world->count - 1, CX_GOSSIP_FAILED))
            return false;
    return true;
}

static bool all_see_the_last_one_left(struct world *world)
{
    for (size_t i = 0; i + 1 < world->count; i++)
        if (!world_sees(world, i, world->count - 1, CX_GOSSIP_LEFT_CLUSTER))
            return false;
    return true;
}

static void a_cluster_comes_together(void **state)
{
    static const struct {
        const char *name;
        size_t count;
        unsigned loss_percent;
        const char *keyring;
        bool compress;
        int64_t within_ms;
    } rows[] = {
        {"two", 2, 0, NULL, false, 5000},
        {"five", 5, 0, NULL, false, 5000},
        {"five, encrypted", 5, 0, KEYRING, false, 5000},
        {"five, encrypted and compressed", 5, 0, KEYRING, true, 5000},
        {"twenty", 20, 0, NULL, false, 5000},
        {"twenty, a tenth of all packets lost", 20, 10, NULL, true, 15000},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(world_close) struct world *world = world_new(rows[i].count, 100 + i);

        world->loss_percent = rows[i].loss_percent;
        world->keyring = rows[i].keyring;
        world->compress = rows[i].compress;
        world_start_all(world);
        if (!world_wait(world, rows[i].within_ms, world_agrees))
            fail_msg("%s: no agreement (CX_SEED=%" PRIu64 ")", rows[i].name, world->seed);
        for (size_t j = 1; j < world->count; j++)
            must(world, world->nodes[j].answer.ticket == j && world->nodes[j].answer.joined == 1);
    }
}

static void tags_arrive_and_change(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(3, 2);
    const cx_gossip_tag set[] = {{"version", "2.0"}};
    const char *const unset[] = {"number"};
    const cx_gossip_member *member;

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    member = cx_gossip_find(world->nodes[2].core, "node-1");
    must(world, member->tag_count == 2 && strcmp(member->tags[0].key, "number") == 0 &&
                    strcmp(member->tags[0].value, "1") == 0);

    world_input(world, 1,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_TAGS,
                                   .set = set,
                                   .set_count = 1,
                                   .unset = unset,
                                   .unset_count = 1,
                                   .ticket = 9});
    must(world, world->nodes[1].answer.ticket == 9 && world->nodes[1].answer.changed);
    must(world, world_wait(world, 8000, world_agrees));
    member = cx_gossip_find(world->nodes[2].core, "node-1");
    must(world, member->tag_count == 2 && strcmp(member->tags[1].key, "version") == 0 &&
                    member->incarnation == 2);
}

static void a_killed_node_is_seen_by_all_and_nobody_else_is_accused(void **state)
{
    static const struct {
        size_t count;
        unsigned loss_percent;
        int64_t within_ms;
    } rows[] = {{3, 0, 16000}, {5, 0, 16000}, {5, 5, 25000}, {20, 0, 20000}, {20, 5, 35000}};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(world_close) struct world *world = world_new(rows[i].count, 200 + i);
        struct tally count = {0};

        world->loss_percent = rows[i].loss_percent;
        world_start_all(world);
        must(world, world_wait(world, 20000, world_agrees));
        world->watcher = &count;
        world->on_notice = tally;
        world_kill(world, world->count - 1);
        must(world, world_wait(world, rows[i].within_ms, all_see_the_last_one_failed));
        world_run(world, 30000);
        for (size_t j = 0; j + 1 < world->count; j++)
            must(world, count.failed[j] == 0);
        must(world, count.failed[world->count - 1] == world->count - 1);
        must(world, world_agrees(world));
    }
}

static void a_killed_node_comes_back_with_a_higher_incarnation(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(5, 3);
    uint32_t before;

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_run(world, 1000); /* the state is saved */
    before = cx_gossip_find(world->nodes[0].core, "node-4")->incarnation;
    world_kill(world, 4);
    must(world, world_wait(world, 16000, all_see_the_last_one_failed));
    /* It joins nobody: the saved state knows the others. */
    world_start(world, 4);
    must(world, world_wait(world, 8000, world_agrees));
    must(world, cx_gossip_find(world->nodes[0].core, "node-4")->incarnation > before);
}

static void a_node_without_its_state_comes_back_too(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(5, 4);

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_kill(world, 4);
    must(world, world_wait(world, 16000, all_see_the_last_one_failed));
    cx_buffer_clear(&world->nodes[4].state);
    world_start(world, 4);
    world_join(world, 4, 1, 77);
    must(world, world_wait(world, 8000, world_agrees));
}

/* As SIGSTOP and SIGCONT do it. */
static void a_paused_node_refutes_and_accuses_nobody(void **state)
{
    static const int64_t pauses_ms[] = {2000, 20000, 50000};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(pauses_ms); i++) {
        CX_AUTO(world_close) struct world *world = world_new(5, 300 + i);
        struct tally count = {0};

        world_start_all(world);
        must(world, world_wait(world, 8000, world_agrees));
        world->watcher = &count;
        world->on_notice = tally;
        world->nodes[4].is_paused = true;
        world_run(world, pauses_ms[i]);
        must(world, pauses_ms[i] < 10000 || all_see_the_last_one_failed(world));
        world->nodes[4].is_paused = false;
        must(world, world_wait(world, 15000, world_agrees));
        world_run(world, 20000);
        must(world, world_agrees(world));
        for (size_t j = 0; j < 4; j++)
            must(world, count.failed[j] == 0);
        /* Two seconds are not enough to be declared dead. */
        must(world, pauses_ms[i] > 2000 || count.failed[4] == 0);
        must(world, pauses_ms[i] == 2000 ||
                        cx_gossip_find(world->nodes[0].core, "node-4")->incarnation > 1);
    }
}

static void a_leaving_node_shows_as_left_not_as_failed(void **state)
{
    static const size_t counts[] = {2, 5, 20};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(counts); i++) {
        CX_AUTO(world_close) struct world *world = world_new(counts[i], 400 + i);
        struct tally count = {0};
        size_t last = counts[i] - 1;

        world_start_all(world);
        must(world, world_wait(world, 8000, world_agrees));
        world->watcher = &count;
        world->on_notice = tally;
        world_input(world, last, &(cx_gossip_event){.kind = CX_GOSSIP_ON_LEAVE, .ticket = 5});
        world_run(world, 12000);
        must(world, world->nodes[last].has_left && world->nodes[last].answer.ticket == 5);
        must(world, world->nodes[last].answer.err.code == CX_OK);
        world_kill(world, last);
        must(world, all_see_the_last_one_left(world));
        world_run(world, 60000);
        must(world, all_see_the_last_one_left(world));
        must(world, count.by_kind[CX_GOSSIP_MEMBER_FAILED] == 0);
        must(world, count.by_kind[CX_GOSSIP_MEMBER_LEFT] == counts[i]);
    }
}

static void a_new_tag_does_not_undo_a_leave(void **state)
{
    static const cx_gossip_tag tag = {"state", "drained"};

    (void)state;
    for (int64_t delay_ms = 0; delay_ms < 3000; delay_ms += 200) {
        CX_AUTO(world_close) struct world *world = world_new(3, 7);

        world_start_all(world);
        must(world, world_wait(world, 8000, world_agrees));
        world_input(world, 2, &(cx_gossip_event){.kind = CX_GOSSIP_ON_LEAVE, .ticket = 5});
        world_run(world, delay_ms);
        world_input(world, 2,
                    &(cx_gossip_event){
                        .kind = CX_GOSSIP_ON_TAGS, .set = &tag, .set_count = 1, .ticket = 6});
        world_run(world, 60000);
        must(world, all_see_the_last_one_left(world));
    }
}

static void who_left_may_come_back(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(3, 5);

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_input(world, 2, &(cx_gossip_event){.kind = CX_GOSSIP_ON_LEAVE, .ticket = 5});
    world_run(world, 8000);
    must(world, world->nodes[2].has_left && all_see_the_last_one_left(world));
    world_start(world, 2);
    world_run(world, 3000);
    must(world, count_of(world, 2, CX_GOSSIP_ALIVE) == 1); /* it forgot whom it left */
    world_join(world, 2, 0, 6);
    must(world, world_wait(world, 8000, world_agrees));
}

static void leaving_alone_takes_no_time(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(1, 6);

    (void)state;
    world_start_all(world);
    world_input(world, 0, &(cx_gossip_event){.kind = CX_GOSSIP_ON_LEAVE, .ticket = 5});
    must(world, world->nodes[0].has_left && world->nodes[0].answer.ticket == 5);
    world_input(world, 0, &(cx_gossip_event){.kind = CX_GOSSIP_ON_REJOIN, .ticket = 6});
    must(world,
         world->nodes[0].answer.ticket == 6 && world->nodes[0].answer.err.code == CX_UNAVAILABLE);
}

static bool halves_have_lost_each_other(struct world *world)
{
    for (size_t i = 0; i < world->count; i++)
        for (size_t j = 0; j < world->count; j++)
            if (world->nodes[i].group != world->nodes[j].group &&
                !world_sees(world, i, j, CX_GOSSIP_FAILED))
                return false;
    return true;
}

static void a_partition_has_a_majority_and_heals(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(5, 7);

    (void)state;
    world->expected = 5;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    must(world, cx_gossip_look(world->nodes[0].core).partition == CX_GOSSIP_MAJORITY);
    world->nodes[3].group = world->nodes[4].group = 1;
    must(world, world_wait(world, 60000, halves_have_lost_each_other));
    must(world, cx_gossip_look(world->nodes[0].core).partition == CX_GOSSIP_MAJORITY);
    must(world, cx_gossip_look(world->nodes[3].core).partition == CX_GOSSIP_MINORITY);
    world->nodes[4].group = 2;
    world_run(world, 60000);
    must(world, cx_gossip_look(world->nodes[4].core).partition == CX_GOSSIP_ISOLATED);

    world->nodes[3].group = world->nodes[4].group = 0;
    must(world, world_wait(world, 30000, world_agrees));
    for (size_t i = 0; i < 5; i++)
        must(world, cx_gossip_look(world->nodes[i].core).partition == CX_GOSSIP_MAJORITY);
}

static void count_partition_changes(void *watcher, size_t at, const cx_gossip_notice *notice)
{
    size_t *changes_by_node = watcher;

    changes_by_node[at] += notice->kind == CX_GOSSIP_PARTITION_CHANGED;
}

static bool node_0_has_no_majority(struct world *world)
{
    return cx_gossip_look(world->nodes[0].core).partition != CX_GOSSIP_MAJORITY;
}

/* The split ends at the worst moment: the small side has just declared others dead, and still spreads that. */
static void the_large_side_keeps_its_majority_when_a_split_ends(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        size_t small = 1 + seed % 2, changes_by_node[WORLD_NODES_MAX] = {0};
        CX_AUTO(world_close) struct world *world = world_new(2 * small + 1, 700 + seed);

        world->profile = seed < 10 ? CX_GOSSIP_LAN : CX_GOSSIP_LOCAL;
        world_start_settled(world);
        world_run(world, 2000);
        world->watcher = changes_by_node;
        world->on_notice = count_partition_changes;
        for (size_t i = 0; i < small; i++)
            world->nodes[i].group = 1;
        must(world, world_wait(world, 120000, node_0_has_no_majority));
        for (size_t i = 0; i < small; i++)
            world->nodes[i].group = 0;
        must(world, world_wait(world, 60000, world_agrees));
        for (size_t i = small; i < world->count; i++)
            must(world, changes_by_node[i] == 0);
    }
}

static size_t expected_by(struct world *world, size_t node)
{
    return cx_gossip_look(world->nodes[node].core).expected;
}

/* Nodes join, leave and are removed, agents start again, the network is cut and heals: whatever the order,
 * at most one side has a majority, and afterwards all find each other. */
static void only_one_side_has_a_majority_whatever_restarts(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        CX_AUTO(world_close) struct world *world = world_new(7, 900 + seed);
        size_t small = 1 + (size_t)cx_rng_below(&world->rng, 3);

        world->expected = 3;
        world_start_all(world);
        must(world, world_wait(world, 8000, world_agrees));
        world_run(world, 1000); /* the state is saved */
        for (size_t i = 0; i < small; i++)
            world->nodes[i].group = 1;
        must(world, world_wait(world, 180000, halves_have_lost_each_other));
        for (int turn = 0; turn < 12; turn++) {
            size_t node = (size_t)cx_rng_below(&world->rng, 7);

            if (cx_rng_below(&world->rng, 2) == 0) {
                world_kill(world, node);
                world_run(world, (int64_t)cx_rng_below(&world->rng, 40000));
                world_start(world, node);
            }
            world_run(world, (int64_t)cx_rng_below(&world->rng, 40000));
            for (size_t i = 0; i < small; i++) {
                must(world, expected_by(world, i) == 7);
                must(world, cx_gossip_look(world->nodes[i].core).partition != CX_GOSSIP_MAJORITY);
            }
        }
        for (size_t i = 0; i < world->count; i++)
            world->nodes[i].group = 0;
        must(world, world_wait(world, 30000, world_agrees));
    }
}

/* A newcomer is told of those that are away by whoever lets it in. */
static void a_node_that_joins_the_small_side_counts_the_others_too(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(6, 11);

    (void)state;
    for (size_t i = 0; i < 5; i++)
        world_start(world, i);
    for (size_t i = 1; i < 5; i++)
        world_join(world, i, 0, i);
    must(world, world_wait(world, 8000, world_agrees));
    world->nodes[0].group = world->nodes[1].group = world->nodes[5].group = 1;
    world_run(world, 90000); /* memberlist has forgotten the dead */
    world_start(world, 5);
    world_join(world, 5, 0, 7);
    must(world, world_wait(world, 8000, world_agrees));
    must(world, expected_by(world, 5) == 6);
    must(world, cx_gossip_look(world->nodes[5].core).partition == CX_GOSSIP_MINORITY);
}

static bool all_expect_three(struct world *world)
{
    for (size_t i = 0; i < world->count; i++)
        if (world->nodes[i].is_up && expected_by(world, i) != 3)
            return false;
    return true;
}

/* One leaves, one is removed and one pruned while node-0 is away, for longer than they are shown. */
static void who_was_away_hears_of_those_that_left(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(6, 12);
    static const cx_gossip_event events[] = {
        {.kind = CX_GOSSIP_ON_REMOVE, .node = "node-4", .ticket = 1},
        {.kind = CX_GOSSIP_ON_REMOVE, .node = "node-5", .prune = true, .ticket = 2}};

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_run(world, 1000);
    world_kill(world, 0);
    world_kill(world, 4);
    world_kill(world, 5);
    world_input(world, 3, &(cx_gossip_event){.kind = CX_GOSSIP_ON_LEAVE, .ticket = 5});
    world_run(world, 60000);
    world_kill(world, 3);
    for (size_t i = 0; i < CX_COUNT(events); i++)
        world_input(world, 1, &events[i]);
    must(world, world_wait(world, 5000, all_expect_three));
    world_run(world, INT64_C(25) * 3600 * 1000);
    for (size_t i = 1; i < 3; i++) { /* one after the other: what they know outlives this */
        world_kill(world, i);
        world_run(world, 20000);
        world_start(world, i);
        must(world, world_wait(world, 8000, world_agrees));
    }
    must(world, all_expect_three(world));
    world_start(world, 0);
    must(world, expected_by(world, 0) == 6);
    must(world, world_wait(world, 8000, world_agrees));
    must(world, all_expect_three(world));
}

static void rejoin_heals_at_once(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(4, 8);

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world->nodes[2].group = world->nodes[3].group = 1;
    must(world, world_wait(world, 60000, halves_have_lost_each_other));
    world_run(world, 60000); /* memberlist has forgotten the dead, Serf has not */
    world->nodes[2].group = world->nodes[3].group = 0;
    world_input(world, 0, &(cx_gossip_event){.kind = CX_GOSSIP_ON_REJOIN, .ticket = 3});
    must(world, world_wait(world, 4000, world_agrees));
    must(world, world->nodes[0].answer.ticket == 3 && world->nodes[0].answer.joined >= 2);
}

static void a_failed_node_can_be_removed(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(4, 9);

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE, .node = "node-3", .ticket = 1});
    must(world, world->nodes[0].answer.err.code == CX_BUSY);
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE, .node = "node-9", .ticket = 2});
    must(world, world->nodes[0].answer.err.code == CX_NOT_FOUND);
    world_kill(world, 3);
    must(world, world_wait(world, 16000, all_see_the_last_one_failed));
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE, .node = "node-3", .ticket = 3});
    must(world, world->nodes[0].answer.err.code == CX_OK && world->nodes[0].answer.changed);
    must(world, world_wait(world, 3000, all_see_the_last_one_left));
    world_input(world, 1,
                &(cx_gossip_event){
                    .kind = CX_GOSSIP_ON_REMOVE, .node = "node-3", .prune = true, .ticket = 4});
    must(world, world->nodes[1].answer.err.code == CX_OK && world->nodes[1].answer.changed);
    world_run(world, 3000);
    for (size_t i = 0; i < 3; i++)
        must(world, cx_gossip_find(world->nodes[i].core, "node-3") == NULL);
}

/* The host's node knows the others by their certificates: neither those that gossip says have left, nor those that it
 * invents, change what a majority is counted of. */
static void the_word_of_the_node_decides_what_a_majority_is(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(4, 10);
    CX_AUTO(cx_list_free) cx_list nodes = {0};

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_kill(world, 3);
    must(world, world_wait(world, 16000, all_see_the_last_one_failed));
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE, .node = "node-3", .ticket = 1});
    must(world, world_wait(world, 3000, all_see_the_last_one_left));
    must(world, cx_gossip_look(world->nodes[1].core).expected == 3);
    cx_list_add(&nodes, "node-0");
    cx_list_add(&nodes, "node-3"); /* node-2 is invented */
    cx_gossip_set_nodes(world->nodes[1].core, &nodes, 4);
    world_run(world, 1000);
    must(world, cx_gossip_look(world->nodes[1].core).expected == 4);
    must(world, cx_gossip_look(world->nodes[1].core).partition == CX_GOSSIP_MINORITY);
    cx_list_add(&nodes, "node-2");
    cx_gossip_set_nodes(world->nodes[1].core, &nodes, 4);
    world_run(world, 1000);
    must(world, cx_gossip_look(world->nodes[1].core).partition == CX_GOSSIP_MAJORITY);
}

/* What a holder of the key can send to node-0 with the highest times there are: intents, an event, a query,
 * and an exchange. */
static void attack_clocks(struct world *world, uint64_t ltime)
{
    const cx_wire_join join = {.ltime = ltime, .node = cx_bytes_of("node-3")};
    const cx_wire_user_event event = {.ltime = ltime, .name = cx_bytes_of("e")};
    const cx_wire_query query = {.ltime = ltime, .name = cx_bytes_of("q")};
    const struct {
        cx_serf_type type;
        const void *values;
    } messages[] = {{CX_SERF_JOIN, &join}, {CX_SERF_USER_EVENT, &event}, {CX_SERF_QUERY, &query}};
    const cx_wire_serf_state state = {.ltime = ltime, .event_ltime = ltime, .query_ltime = ltime};
    const uint8_t state_type = CX_SERF_STATE;
    CX_AUTO(cx_buffer_free) cx_buffer exchange = {0}, user = {0};

    for (size_t i = 0; i < CX_COUNT(messages); i++) {
        CX_AUTO(cx_buffer_free) cx_buffer message = {0};

        cx_wire_put_serf(&message, messages[i].type, cx_wire_serf_record((uint8_t)messages[i].type),
                         messages[i].values);
        world_input(world, 0,
                    &(cx_gossip_event){.kind = CX_GOSSIP_ON_PACKET,
                                       .from = world_addr(3),
                                       .bytes = cx_buffer_bytes(&message)});
    }
    cx_buffer_add(&user, &state_type, 1);
    cx_record_put(&user, &cx_wire_serf_state_record, &state);

    const cx_wire_push_header header = {.user_state_len = (int64_t)user.size, .join = true};
    const uint64_t stream = (UINT64_C(1) << 40) + 2 * ltime % 1000;

    cx_wire_put(&exchange, CX_WIRE_PUSH_PULL, &cx_wire_push_header_record, &header);
    cx_buffer_add(&exchange, user.data, user.size);
    world_input(
        world, 0,
        &(cx_gossip_event){.kind = CX_GOSSIP_ON_ACCEPT, .stream = stream, .from = world_addr(3)});
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_BYTES,
                                   .stream = stream,
                                   .bytes = cx_buffer_bytes(&exchange)});
}

static void after_the_highest_times_a_member_can_still_be_removed(void **state)
{
    static const struct {
        uint64_t ltime;
        size_t remover;
        bool restarts;
    } rows[] = {
        {UINT64_MAX, 0, false},
        {UINT64_MAX, 1, false},
        {UINT64_MAX / 2, 0, true},
        {UINT64_MAX / 2 - 1, 1, true},
        {UINT64_C(1) << 48, 0, false},
        {UINT64_C(1) << 48, 2, true},
        {(UINT64_C(1) << 40) + 1, 0, 0},
        {(UINT64_C(1) << 40), 1, true},
        {4100, 0, false},
        {4099, 1, false},
        {4098, 2, false},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(world_close) struct world *world = world_new(4, 40 + i);

        world_start_all(world);
        must(world, world_wait(world, 8000, world_agrees));
        world_kill(world, 3);
        must(world, world_wait(world, 16000, all_see_the_last_one_failed));
        attack_clocks(world, rows[i].ltime);
        world_run(world, 1000);
        for (size_t node = 0; rows[i].restarts && node < 3; node++) {
            world_run(world, 1000);
            world_start(world, node);
        }
        if (rows[i].restarts)
            must(world, world_wait(world, 8000, all_see_the_last_one_failed));
        world_input(world, rows[i].remover,
                    &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE, .node = "node-3", .ticket = 3});
        must(world, world->nodes[rows[i].remover].answer.err.code == CX_OK);
        must(world, world_wait(world, 5000, all_see_the_last_one_left));
    }
}

/* Its clocks are from before there were limits, or just very old. */
static void a_new_agent_learns_the_times_of_an_old_cluster(void **state)
{
    static const uint64_t clocks[] = {100, 1000000, UINT64_C(1) << 40};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(clocks); i++) {
        CX_AUTO(world_close) struct world *world = world_new(4, 60 + i);

        for (size_t node = 0; node < 2; node++)
            cx_buffer_addf(&world->nodes[node].state,
                           "clock: %" PRIu64 "\nevent-clock: %" PRIu64 "\n", clocks[i] - 2,
                           clocks[i] - 2);
        world_start_all(world);
        must(world, world_wait(world, 8000, world_agrees));
        must(world, cx_gossip_look(world->nodes[2].core).member_clock >= clocks[i] - 1);
        must(world, cx_gossip_look(world->nodes[2].core).event_clock >= clocks[i] - 1);
        world_kill(world, 3);
        must(world, world_wait(world, 16000, all_see_the_last_one_failed));
        world_input(world, 2,
                    &(cx_gossip_event){.kind = CX_GOSSIP_ON_REMOVE, .node = "node-3", .ticket = 3});
        must(world, world_wait(world, 3000, all_see_the_last_one_left));
    }
}

static void accusations_are_kept(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(5, 10);
    const cx_gossip_accusation *accusations;
    size_t count = 0, confirmers = 0, by_probe = 0;

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_kill(world, 4);
    must(world, world_wait(world, 16000, all_see_the_last_one_failed));
    for (size_t i = 0; i < 4; i++) {
        accusations = cx_gossip_accusations(world->nodes[i].core, "node-4", &count);
        must(world, count >= 1);
        must(world, accusations[count - 1].verdict == CX_GOSSIP_CONVICTED);
        must(world, accusations[count - 1].by[0] != '\0');
        must(world, accusations[count - 1].convicted_by[0] != '\0');
        confirmers += accusations[count - 1].confirmer_count;
        if (accusations[count - 1].source == CX_GOSSIP_BY_PROBE) {
            by_probe++;
            must(world, accusations[count - 1].probe.helper_count == 3);
            must(world, accusations[count - 1].probe.stream_tried);
        }
    }
    must(world, by_probe >= 1 && confirmers >= 1);
    must(world,
         cx_gossip_accusations(world->nodes[0].core, "node-1", &count) == NULL && count == 0);
}

static void a_ping_tells_the_round_trip(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(3, 11);

    (void)state;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_PING, .node = "node-2", .ticket = 21});
    world_run(world, 100);
    must(world, world->nodes[0].answer.ticket == 21 && world->nodes[0].answer.err.code == CX_OK);
    must(world, world->nodes[0].answer.rtt_us >= 200 && world->nodes[0].answer.rtt_us < 4100);
    world_run(world, 20000);
    must(world, cx_gossip_find(world->nodes[0].core, "node-1")->rtt_ms > 0.1 &&
                    cx_gossip_find(world->nodes[0].core, "node-1")->rtt_ms < 5);
    world_kill(world, 2);
    world_input(world, 0,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_PING, .node = "node-2", .ticket = 22});
    world_run(world, 1500);
    must(world,
         world->nodes[0].answer.ticket == 22 && world->nodes[0].answer.err.code == CX_TIMEOUT);
}

static void count_event(void *watcher, size_t at, const cx_gossip_notice *notice)
{
    size_t *counts = watcher;

    if (notice->kind == CX_GOSSIP_USER_EVENT && strcmp(notice->name, "deploy") == 0 &&
        cx_bytes_equal(notice->payload, cx_bytes_of("v1.2")))
        counts[at]++;
}

static void a_user_event_arrives_once_everywhere(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(10, 12);
    size_t counts[WORLD_NODES_MAX] = {0};

    (void)state;
    world->loss_percent = 5;
    world_start_all(world);
    must(world, world_wait(world, 10000, world_agrees));
    world->watcher = counts;
    world->on_notice = count_event;
    world_user_event(world, 3, NULL, cx_bytes_of("v1.2"));
    /* Gossip brings it to nearly all, push/pull to the rest. */
    world_run(world, 70000);
    for (size_t i = 0; i < 10; i++)
        must(world, counts[i] == 1);
}

static void without_the_key_nobody_joins(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(3, 13);

    (void)state;
    world->keyring = KEYRING;
    world_start(world, 0);
    world_start(world, 1);
    world_join(world, 1, 0, 1);
    world->keyring = NULL;
    world_start(world, 2);
    world_join(world, 2, 0, 2);
    world_run(world, 5000);
    must(world, world->nodes[1].answer.joined == 1);
    must(world,
         world->nodes[2].answer.ticket == 2 && world->nodes[2].answer.err.code == CX_PROTOCOL);
    must(world, count_of(world, 2, CX_GOSSIP_ALIVE) == 1);
    must(world, count_of(world, 0, CX_GOSSIP_ALIVE) == 2);
}

static void joining_nobody_fails_and_says_so(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(3, 14);
    cx_gossip_addr addrs[] = {world_addr(1), world_addr(2)};

    (void)state;
    world_start(world, 0);
    world_input(world, 0,
                &(cx_gossip_event){
                    .kind = CX_GOSSIP_ON_JOIN, .addrs = addrs, .addr_count = 2, .ticket = 1});
    world_run(world, 1000);
    must(world,
         world->nodes[0].answer.ticket == 1 && world->nodes[0].answer.err.code == CX_UNAVAILABLE);
    world->nodes[0].group = 1; /* behind a cut cable it takes the deadline */
    world_start(world, 1);
    world_join(world, 0, 1, 2);
    world_run(world, 11000);
    must(world,
         world->nodes[0].answer.ticket == 2 && world->nodes[0].answer.err.code == CX_TIMEOUT);
    world_input(world, 0, &(cx_gossip_event){.kind = CX_GOSSIP_ON_REJOIN, .ticket = 3});
    must(world,
         world->nodes[0].answer.ticket == 3 && world->nodes[0].answer.err.code == CX_NOT_FOUND);
}

static void the_same_seed_gives_the_same_history(void **state)
{
    uint64_t sent[2], bytes[2];
    char digests[2][CX_GOSSIP_DIGEST_SIZE];

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        CX_AUTO(world_close) struct world *world = world_new(10, 15);

        world->loss_percent = 10;
        world->keyring = KEYRING;
        world_start_all(world);
        world_run(world, 20000);
        world_kill(world, 9);
        world_run(world, 20000);
        sent[i] = world->sent_packets;
        bytes[i] = world->sent_bytes;
        memcpy(digests[i], cx_gossip_look(world->nodes[0].core).digest, CX_GOSSIP_DIGEST_SIZE);
    }
    assert_int_equal(sent[0], sent[1]);
    assert_int_equal(bytes[0], bytes[1]);
    assert_string_equal(digests[0], digests[1]);
}

static void nobody_is_accused_in_a_healthy_cluster(void **state)
{
    CX_AUTO(world_close) struct world *world = world_new(20, 16);
    struct tally count = {0};

    (void)state;
    world->watcher = &count;
    world->on_notice = tally;
    world_start_all(world);
    world_run(world, 300000);
    must(world, world_agrees(world));
    must(world, count.by_kind[CX_GOSSIP_MEMBER_SUSPECT] == 0);
    must(world, count.by_kind[CX_GOSSIP_MEMBER_FAILED] == 0);
    must(world, cx_gossip_look(world->nodes[0].core).refused == 0);
    must(world, cx_gossip_look(world->nodes[0].core).queued == 0);
    must(world, cx_gossip_look(world->nodes[0].core).health_score == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cluster_comes_together),
        cmocka_unit_test(tags_arrive_and_change),
        cmocka_unit_test(a_killed_node_is_seen_by_all_and_nobody_else_is_accused),
        cmocka_unit_test(a_killed_node_comes_back_with_a_higher_incarnation),
        cmocka_unit_test(a_node_without_its_state_comes_back_too),
        cmocka_unit_test(a_paused_node_refutes_and_accuses_nobody),
        cmocka_unit_test(a_leaving_node_shows_as_left_not_as_failed),
        cmocka_unit_test(a_new_tag_does_not_undo_a_leave),
        cmocka_unit_test(who_left_may_come_back),
        cmocka_unit_test(leaving_alone_takes_no_time),
        cmocka_unit_test(a_partition_has_a_majority_and_heals),
        cmocka_unit_test(the_large_side_keeps_its_majority_when_a_split_ends),
        long_unit_test(only_one_side_has_a_majority_whatever_restarts),
        cmocka_unit_test(a_node_that_joins_the_small_side_counts_the_others_too),
        long_unit_test(who_was_away_hears_of_those_that_left),
        cmocka_unit_test(rejoin_heals_at_once),
        cmocka_unit_test(a_failed_node_can_be_removed),
        cmocka_unit_test(the_word_of_the_node_decides_what_a_majority_is),
        cmocka_unit_test(after_the_highest_times_a_member_can_still_be_removed),
        cmocka_unit_test(a_new_agent_learns_the_times_of_an_old_cluster),
        cmocka_unit_test(accusations_are_kept),
        cmocka_unit_test(a_ping_tells_the_round_trip),
        cmocka_unit_test(a_user_event_arrives_once_everywhere),
        cmocka_unit_test(without_the_key_nobody_joins),
        cmocka_unit_test(joining_nobody_fails_and_says_so),
        cmocka_unit_test(the_same_seed_gives_the_same_history),
        cmocka_unit_test(nobody_is_accused_in_a_healthy_cluster),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
