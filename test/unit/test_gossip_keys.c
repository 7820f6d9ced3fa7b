/* The gossip key of a whole cluster changes while it runs, with and without certificates, and whoever must not
 * have the new one stays out. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "gossip/crypt.h"
#include "gossip/wire/packet.h"
#include "gossip/wire/wire.h"
#include "gossip_puppet.h"
#include "gossip_world.h"

#define OLD_RING "[\"NUDi22rkoCPAR6/+UegZ+jSUFHKCAsr/PieKBk+sb2o=\"]"

#define must(world, condition)                                                                 \
    do {                                                                                       \
        if (!(condition))                                                                      \
            fail_msg("%s (CX_SEED=%" PRIu64 ", at %" PRId64 " ms)", #condition, (world)->seed, \
                     (world)->now_us / 1000);                                                  \
    } while (0)

static const uint8_t new_key[32] = "a new key of thirty-two bytes!!";

static struct world *encrypted_world(size_t count, uint64_t seed, bool by_certificate)
{
    struct world *world = world_new(count, seed);

    world->keyring = OLD_RING;
    world->keys_by_certificate = by_certificate;
    world_start_all(world);
    must(world, world_wait(world, 8000, world_agrees));
    return world;
}

static bool has_answer(struct world *world)
{
    return world->nodes[0].answer.ticket == 77;
}

/* One step, asked of node-0; says how many members have its key ring afterwards. */
static size_t change_keys(struct world *world, cx_gossip_key_change change, const char *except)
{
    const cx_gossip_event event = {
        .kind = CX_GOSSIP_ON_KEYS,
        .ticket = 77,
        .key_change = change,
        .bytes = {new_key, change == CX_GOSSIP_KEY_INSTALL || change == CX_GOSSIP_KEY_USE
                               ? sizeof(new_key)
                               : 0},
        .except = &except,
        .except_count = except != NULL};

    world->nodes[0].answer.ticket = 0;
    world_input(world, 0, &event);
    must(world, world_wait(world, 6000, has_answer));
    must(world, world->nodes[0].answer.err.code == CX_OK);
    return world->nodes[0].answer.keys_done;
}

/* The node's key ring file holds the new key and no other. */
static bool has_new_key_only(const struct world *world, size_t node)
{
    CX_AUTO(cx_keyring_close) cx_keyring *ring = NULL;
    cx_err err;

    return cx_keyring_parse(cx_buffer_bytes(&world->nodes[node].ring), &ring, &err) &&
           cx_keyring_count(ring) == 1 &&
           cx_bytes_equal(cx_keyring_key(ring, 0), (cx_bytes){new_key, sizeof(new_key)});
}

static void count_failed(void *watcher, size_t at, const cx_gossip_notice *notice)
{
    (void)at;
    *(size_t *)watcher += notice->kind == CX_GOSSIP_MEMBER_FAILED;
}

static void all_members_change_their_key_without_a_failure(void **state)
{
    (void)state;
    for (int by_certificate = 0; by_certificate <= 1; by_certificate++) {
        CX_AUTO(world_close) struct world *world = encrypted_world(5, 3, by_certificate);
        size_t failed = 0;

        world->watcher = &failed;
        world->on_notice = count_failed;
        world->loss_percent = 5;
        for (int twice = 0; twice < 2; twice++) {
            must(world, change_keys(world, CX_GOSSIP_KEY_INSTALL, NULL) == 5);
            must(world, change_keys(world, CX_GOSSIP_KEY_USE, NULL) == 5);
            must(world, change_keys(world, CX_GOSSIP_KEY_KEEP, NULL) == 5);
        }
        for (size_t i = 0; i < 5; i++)
            must(world, has_new_key_only(world, i));
        world_run(world, 20000);
        must(world, failed == 0 && world_agrees(world));
    }
}

/* What somebody reads who has the old key and hears every packet. */
struct spy {
    cx_keyring *old;
    size_t read, keys;
};

static void look_for_key(void *context, uint8_t type, cx_bytes body)
{
    struct spy *spy = context;

    (void)type;
    spy->read++;
    spy->keys += memmem(body.data, body.size, new_key, sizeof(new_key)) != NULL;
}

static void spy_on(void *watcher, size_t from, size_t to, cx_bytes datagram)
{
    const cx_packet_sink sink = {.context = watcher, .message = look_for_key};
    cx_err err;

    (void)from, (void)to;
    (void)!cx_packet_read(datagram, ((struct spy *)watcher)->old, &sink, &err);
}

/* The last node has the old key and is a member; its certificate is revoked, or it is left out by name. */
static void a_hostile_member_is_out_and_learns_nothing(void **state)
{
    (void)state;
    for (int by_certificate = 0; by_certificate <= 1; by_certificate++) {
        CX_AUTO(world_close) struct world *world = encrypted_world(4, 4, by_certificate);
        const char *except = by_certificate ? NULL : "node-3";
        struct spy spy = {0};
        cx_err err;

        assert_true(cx_keyring_parse(cx_bytes_of(OLD_RING), &spy.old, &err));
        world->watcher = &spy;
        world->on_packet = by_certificate ? spy_on : NULL;
        world->nodes[3].is_revoked = true;
        must(world, change_keys(world, CX_GOSSIP_KEY_INSTALL, except) == 3);
        must(world, change_keys(world, CX_GOSSIP_KEY_USE, except) == 3);
        must(world, change_keys(world, CX_GOSSIP_KEY_KEEP, except) == 3);
        must(world, spy.keys == 0 && (spy.read > 0) == by_certificate);
        world_run(world, 30000);
        for (size_t i = 0; i < 3; i++)
            must(world, world_sees(world, i, 3, CX_GOSSIP_FAILED) && has_new_key_only(world, i));
        world_start(world, 3);
        world_join(world, 3, 0, 9);
        world_run(world, 10000);
        for (size_t i = 0; i < 3; i++) {
            must(world, world_sees(world, i, 3, CX_GOSSIP_FAILED));
            must(world, !world_sees(world, 3, i, CX_GOSSIP_ALIVE));
        }
        cx_keyring_close(&spy.old);
    }
}

static void what_was_interrupted_is_finished_by_the_next_change(void **state)
{
    (void)state;
    for (int by_certificate = 0; by_certificate <= 1; by_certificate++)
        for (size_t steps = 0; steps < 3; steps++) {
            static const cx_gossip_key_change changes[] = {CX_GOSSIP_KEY_INSTALL,
                                                           CX_GOSSIP_KEY_USE};
            CX_AUTO(world_close) struct world *world = encrypted_world(3, 5, by_certificate);
            static const uint8_t lost[32] = "the key of an interrupted change";

            /* Another key was given to some, used by some, and forgotten. */
            for (size_t i = 0; i < steps; i++)
                world_input(world, 1,
                            &(cx_gossip_event){.kind = CX_GOSSIP_ON_KEYS,
                                               .ticket = 5 + i,
                                               .key_change = changes[i],
                                               .bytes = {lost, sizeof(lost)}});
            world_run(world, 6000);
            must(world, change_keys(world, CX_GOSSIP_KEY_INSTALL, NULL) == 3);
            must(world, change_keys(world, CX_GOSSIP_KEY_USE, NULL) == 3);
            must(world, change_keys(world, CX_GOSSIP_KEY_KEEP, NULL) == 3);
            for (size_t i = 0; i < 3; i++)
                must(world, has_new_key_only(world, i));
            must(world, world_agrees(world));
        }
}

static void take_ring(struct world *world, size_t node, cx_bytes ring)
{
    world_input(world, node,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_KEYRING, .node = "", .bytes = ring});
}

static void who_was_away_takes_the_new_ring_and_nobody_the_old_one(void **state)
{
    CX_AUTO(world_close) struct world *world = encrypted_world(4, 6, true);

    (void)state;
    world_kill(world, 3);
    must(world, change_keys(world, CX_GOSSIP_KEY_INSTALL, NULL) == 3);
    must(world, change_keys(world, CX_GOSSIP_KEY_USE, NULL) == 3);
    must(world, change_keys(world, CX_GOSSIP_KEY_KEEP, NULL) == 3);
    world_start(world, 3);
    world_run(world, 3000);
    must(world, !world_agrees(world));

    /* A node that fetches from one that was away gets nothing old, also after a restart. */
    for (int restarted = 0; restarted < 2; restarted++) {
        take_ring(world, 1, cx_bytes_of(OLD_RING));
        must(world, has_new_key_only(world, 1));
        world_run(world, 1000);
        world_start(world, 1);
    }
    take_ring(world, 3, cx_buffer_bytes(&world->nodes[0].ring));
    must(world, has_new_key_only(world, 3));
    must(world, world_wait(world, 8000, world_agrees));
}

/* A query about keys by the last node, sealed with the old key. */
static void say_query(struct world *world, size_t to, const char *name, uint64_t ltime)
{
    CX_AUTO(cx_keyring_close) cx_keyring *old = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer payload = {0}, message = {0}, datagram = {0};
    const cx_wire_key_request request = {.key = {new_key, sizeof(new_key)}};
    const cx_gossip_addr asker = world_addr(world->count - 1);
    const uint8_t type = CX_SERF_KEY_REQUEST;
    cx_rng nonces = cx_rng_seed(ltime);
    char from[32];
    cx_err err;

    snprintf(from, sizeof(from), "node-%zu", world->count - 1);
    assert_true(cx_keyring_parse(cx_bytes_of(OLD_RING), &old, &err));
    cx_buffer_add(&payload, &type, 1);
    cx_record_put(&payload, &cx_wire_key_request_record, &request);

    const cx_wire_query query = {.ltime = ltime,
                                 .addr = {asker.bytes, 4},
                                 .port = asker.port,
                                 .source_node = cx_bytes_of(from),
                                 .flags = CX_SERF_FLAG_NO_BROADCAST,
                                 .name = cx_bytes_of(name),
                                 .payload = cx_buffer_bytes(&payload)};
    const cx_packet_options options = {.ring = old, .nonces = &nonces};

    cx_wire_put_serf(&message, CX_SERF_QUERY, &cx_wire_query_record, &query);

    cx_bytes part = cx_buffer_bytes(&message);

    cx_packet_write(&part, 1, &options, &datagram);
    world_input(world, to,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_PACKET,
                                   .from = asker,
                                   .bytes = cx_buffer_bytes(&datagram)});
}

static void gossip_changes_no_key_where_certificates_do(void **state)
{
    static const char *const names[] = {"_serf_install-key", "_serf_use-key", "_serf_remove-key",
                                        "_serf_list-keys"};
    CX_AUTO(world_close) struct world *world = encrypted_world(3, 7, true);

    (void)state;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        say_query(world, 0, names[i], 2 + i);
        world_run(world, 1000);
        for (size_t node = 0; node < 3; node++)
            must(world, cx_gossip_look(world->nodes[node].core).keys == 1);
    }
    must(world, world->nodes[0].ring.size == strlen(OLD_RING)); /* never saved anew */
}

/* It asks all the time to have its own key ring fetched. */
static void a_hostile_asker_keeps_no_other_waiting(void **state)
{
    CX_AUTO(world_close) struct world *world = encrypted_world(4, 8, true);
    const cx_gossip_event event = {.kind = CX_GOSSIP_ON_KEYS,
                                   .ticket = 77,
                                   .key_change = CX_GOSSIP_KEY_INSTALL,
                                   .bytes = {new_key, sizeof(new_key)}};

    (void)state;
    world->nodes[3].is_revoked = true;
    world_input(world, 0, &event);
    for (uint64_t turn = 0; turn < 60; turn++) {
        say_query(world, 1 + turn % 2, "_cx_same-keys", 2 + turn);
        world_run(world, 25);
    }
    for (size_t node = 0; node < 3; node++)
        must(world, cx_gossip_look(world->nodes[node].core).keys == 2);
}

/* The node of this host tells who has shown a certificate. */
static void keys_are_fetched_only_from_nodes_that_are_known(void **state)
{
    CX_AUTO(world_close) struct world *world = encrypted_world(4, 9, true);
    CX_AUTO(cx_list_free) cx_list nodes = {0};
    const cx_gossip_event event = {.kind = CX_GOSSIP_ON_KEYS,
                                   .ticket = 77,
                                   .key_change = CX_GOSSIP_KEY_INSTALL,
                                   .bytes = {new_key, sizeof(new_key)}};

    (void)state;
    cx_list_add(&nodes, "node-0");
    cx_list_add(&nodes, "node-2");
    cx_gossip_set_nodes(world->nodes[1].core, &nodes, 3);
    world_input(world, 3, &event);
    world_run(world, 6000);
    must(world, cx_gossip_look(world->nodes[0].core).keys == 2);
    must(world, cx_gossip_look(world->nodes[1].core).keys == 1);
    cx_list_add(&nodes, "node-3");
    cx_gossip_set_nodes(world->nodes[1].core, &nodes, 4);
    world_input(world, 3, &event);
    world_run(world, 6000);
    must(world, cx_gossip_look(world->nodes[1].core).keys == 2);
}

static void a_key_query_of_a_new_member_is_answered_and_sent_to_all_others(void **state)
{
    CX_AUTO(puppet_close) struct puppet puppet;
    CX_AUTO(cx_buffer_free) cx_buffer payload = {0};
    const cx_wire_key_request request = {.key = {new_key, sizeof(new_key)}};
    const cx_gossip_addr asker = puppet_addr(99);
    const uint8_t type = CX_SERF_KEY_REQUEST;
    uint8_t got[100] = {0}; /* by the last byte of the address */

    (void)state;
    puppet_start(&puppet, OLD_RING);
    for (uint8_t i = 0; i < 5; i++)
        puppet_say_alive(&puppet, (char[]){(char)('a' + i), '\0'}, (uint8_t)(20 + i), 1);
    cx_buffer_add(&payload, &type, 1);
    cx_record_put(&payload, &cx_wire_key_request_record, &request);

    puppet_say_serf(&puppet, asker, CX_SERF_QUERY,
                    &(cx_wire_query){.ltime = 2,
                                     .addr = {asker.bytes, 4},
                                     .port = asker.port,
                                     .name = cx_bytes_of("_serf_install-key"),
                                     .payload = cx_buffer_bytes(&payload)});

    for (size_t i = 0; i < puppet.sent_count; i++)
        got[puppet.sent[i].to.bytes[3]] = puppet.sent[i].serf_type;
    assert_int_equal(cx_gossip_look(puppet.core).keys, 2);
    assert_int_equal(got[99], CX_SERF_RESPONSE);
    for (size_t i = 0; i < 5; i++)
        assert_int_equal(got[20 + i], CX_SERF_QUERY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_members_change_their_key_without_a_failure),
        cmocka_unit_test(a_hostile_member_is_out_and_learns_nothing),
        cmocka_unit_test(what_was_interrupted_is_finished_by_the_next_change),
        cmocka_unit_test(who_was_away_takes_the_new_ring_and_nobody_the_old_one),
        cmocka_unit_test(gossip_changes_no_key_where_certificates_do),
        cmocka_unit_test(a_hostile_asker_keeps_no_other_waiting),
        cmocka_unit_test(keys_are_fetched_only_from_nodes_that_are_known),
        cmocka_unit_test(a_key_query_of_a_new_member_is_answered_and_sent_to_all_others),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
