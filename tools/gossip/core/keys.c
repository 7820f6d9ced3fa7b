#include "gossip/core/keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <sodium.h>

#include "base/text.h"
#include "gossip/core/out.h"
#include "gossip/core/spread.h"
#include "gossip/core/state_file.h"

enum {
    ASK_INTERVAL_MS = 500,
    ROUND_MS = 5000,         /* for all to answer; who is away fetches the keys later */
    FETCH_INTERVAL_MS = 250, /* whoever asks, and however often */
    LEADER_MS = 2000,        /* two who change the keys at once would take them from each other */
    ID_SIZE = sizeof(uint64_t),
    REFUSALS_MAX = 6,    /* then nobody waits for a member that says why it has not the keys */
    QUERY_ID_STEPS = 16, /* the last digit of a query's id counts; peers answer each id once */
};

static const char LIST[] = "_serf_list-keys", INSTALL[] = "_serf_install-key",
                  USE[] = "_serf_use-key", REMOVE[] = "_serf_remove-key",
                  SAME_RING[] = "_cx_same-keys"; /* payload: the ids of the asker's keys */

/* ---- the own key ring */

/* by: the member that asked for the change; NULL: unknown. */
static void save_ring(cx_gossip *core, const char *by)
{
    cx_buffer text = {0};

    cx_store_save(core);                           /* first what may not come back */
    cx_buffer_reserve(&text, CX_KEYRING_TEXT_MAX); /* no copy stays behind when it grows */
    cx_keyring_write(core->ring, &text);
    cx_keyring_wipe_buffer(&core->secret);
    core->secret = text;
    /* Of two in one input both are the last. */
    for (size_t i = 0; i < core->action_count; i++)
        if (core->actions[i].kind == CX_GOSSIP_SAVE_KEYRING)
            core->actions[i].bytes = cx_buffer_bytes(&core->secret);
    cx_out_add(core, CX_GOSSIP_SAVE_KEYRING)->bytes = cx_buffer_bytes(&core->secret);
    cx_out_log(core, CX_INFO, "keys_changed", by, NULL, "%zu keys, the first is %016" PRIx64,
               cx_keyring_count(core->ring), cx_keyring_id(cx_keyring_key(core->ring, 0)));
}

/* The place of the key in the own ring; the ring's size: it is not there. */
static size_t place_of(const cx_gossip *core, uint64_t id)
{
    size_t at = 0;

    while (at < cx_keyring_count(core->ring) && cx_keyring_id(cx_keyring_key(core->ring, at)) != id)
        at++;
    return at;
}

static bool remove_key(cx_gossip *core, cx_bytes key, bool *changed, cx_err *err)
{
    uint64_t id = cx_keyring_id(key);

    if (!cx_keyring_remove(core->ring, key, changed, err))
        return false;
    if (*changed)
        cx_store_retire_key(core, id);
    return true;
}

static bool change_ring(cx_gossip *core, const cx_gossip_event *event, bool *changed, cx_err *err)
{
    uint8_t copy[CX_KEYRING_KEY_MAX]; /* the ring moves its keys while it changes */
    cx_bytes key = event->bytes;
    bool done = true;

    if (event->key_change != CX_GOSSIP_KEY_LIST && event->key_change != CX_GOSSIP_KEY_KEEP &&
        key.size == 0) {
        size_t at = place_of(core, event->key_id);

        if (at == cx_keyring_count(core->ring) && event->key_change == CX_GOSSIP_KEY_REMOVE)
            return true;
        if (at == cx_keyring_count(core->ring))
            return cx_fail(err, CX_NOT_FOUND, "no key %016" PRIx64 " is in the key ring",
                           event->key_id);
        key = cx_keyring_key(core->ring, at);
        memcpy(copy, key.data, key.size);
        key.data = copy;
    }
    switch (event->key_change) {
    case CX_GOSSIP_KEY_LIST: break;
    case CX_GOSSIP_KEY_INSTALL:
        if (core->keys_by_certificate && cx_store_has_retired(core, cx_keyring_id(key)))
            done =
                cx_fail(err, CX_INVALID, "this key was removed before: it may be known to others");
        else
            done = cx_keyring_install(core->ring, key, changed, err);
        break;
    case CX_GOSSIP_KEY_USE: done = cx_keyring_use(core->ring, key, changed, err); break;
    case CX_GOSSIP_KEY_REMOVE: done = remove_key(core, key, changed, err); break;
    case CX_GOSSIP_KEY_KEEP:
        while (done && cx_keyring_count(core->ring) > 1) {
            key = cx_keyring_key(core->ring, cx_keyring_count(core->ring) - 1);
            memcpy(copy, key.data, key.size);
            done = remove_key(core, (cx_bytes){copy, key.size}, changed, err);
        }
        break;
    }
    sodium_memzero(copy, sizeof(copy));
    return done;
}

static bool same_rings(const cx_keyring *a, const cx_keyring *b)
{
    bool same = cx_keyring_count(a) == cx_keyring_count(b);

    for (size_t i = 0; same && i < cx_keyring_count(a); i++)
        same = cx_bytes_equal(cx_keyring_key(a, i), cx_keyring_key(b, i));
    return same;
}

/* ---- asking */

static bool is_excepted(const cx_gossip_event *event, const char *name)
{
    for (size_t i = 0; i < event->except_count; i++)
        if (strcmp(event->except[i], name) == 0)
            return true;
    return false;
}

static void note_own_keys(const cx_gossip *core, cx_gossip_key_holder *holder)
{
    holder->answered = holder->done = true;
    holder->key_count = cx_keyring_count(core->ring);
    for (size_t i = 0; i < holder->key_count; i++)
        holder->key_ids[i] = cx_keyring_id(cx_keyring_key(core->ring, i));
}

static void start_round(cx_gossip *core, const cx_gossip_event *event, bool changed)
{
    cx_key_round *round = &core->key_round;

    *round = (cx_key_round){
        .ticket = event->ticket,
        .corrects = event->key_change != CX_GOSSIP_KEY_LIST,
        .changed = changed,
        .key_id = event->bytes.size > 0 ? cx_keyring_id(event->bytes) : event->key_id,
        .ask_ms = core->now_ms,
        .until_ms = core->now_ms + ROUND_MS,
        .holders = cx_alloc(core->members.count, sizeof(*round->holders)),
    };
    if (round->key_id == 0)
        round->key_id = cx_keyring_id(cx_keyring_key(core->ring, 0));
    for (size_t i = 0; i < core->members.count; i++) {
        const cx_member *member = core->members.all[i];
        cx_gossip_key_holder *holder = &round->holders[round->count];

        if (member->status == CX_GOSSIP_UNKNOWN || member->status == CX_GOSSIP_LEFT_CLUSTER)
            continue;
        round->count++;
        cx_name_copy(holder->name, cx_bytes_of(member->name));
        holder->query_id =
            (uint32_t)cx_rng_below(&core->rng, (1U << 31) / QUERY_ID_STEPS) * QUERY_ID_STEPS;
        holder->excepted = is_excepted(event, member->name);
        if (member == core->self)
            note_own_keys(core, holder);
    }
}

static void ask_holder(cx_gossip *core, cx_gossip_key_holder *holder, const char *name,
                       cx_bytes key)
{
    CX_AUTO(cx_keyring_wipe_buffer) cx_buffer payload = {0}, message = {0};
    const cx_member *member = cx_members_find(&core->members, holder->name);
    const cx_wire_key_request request = {.key = key};
    const uint8_t type = CX_SERF_KEY_REQUEST;

    if (member == NULL)
        return;
    cx_buffer_add(&payload, &type, 1);
    cx_record_put(&payload, &cx_wire_key_request_record, &request);

    const cx_wire_query query = {
        .ltime = core->key_round.ltime,
        .id = holder->query_id,
        .addr = {core->addr.bytes, core->addr.size},
        .port = core->addr.port,
        .source_node = cx_bytes_of(core->self->name),
        .flags = CX_SERF_FLAG_NO_BROADCAST,
        .timeout_ns = (int64_t)ROUND_MS * 1000000,
        .name = cx_bytes_of(name),
        .payload = cx_buffer_bytes(&payload),
    };

    holder->query_id = holder->query_id / QUERY_ID_STEPS * QUERY_ID_STEPS +
                       (holder->query_id + 1) % QUERY_ID_STEPS;
    cx_wire_put_serf(&message, CX_SERF_QUERY, &cx_wire_query_record, &query);

    cx_bytes part = cx_buffer_bytes(&message);

    cx_spread_send_bare(core, &member->addr, member, &part, 1);
}

static void put_ids(const cx_gossip *core, cx_buffer *ids)
{
    for (size_t i = 0; i < cx_keyring_count(core->ring); i++) {
        uint64_t id = cx_keyring_id(cx_keyring_key(core->ring, i));

        for (size_t byte = 0; byte < ID_SIZE; byte++) {
            uint8_t next = (uint8_t)(id >> 8 * (ID_SIZE - 1 - byte));

            cx_buffer_add(ids, &next, 1);
        }
    }
}

static void ask_for_ring(cx_gossip *core, cx_gossip_key_holder *holder)
{
    CX_AUTO(cx_buffer_free) cx_buffer ids = {0};

    if (!core->keys_by_certificate) {
        ask_holder(core, holder, LIST, (cx_bytes){0});
        return;
    }
    if (core->key_round.corrects)
        put_ids(core, &ids);
    ask_holder(core, holder, SAME_RING, cx_buffer_bytes(&ids));
}

/* Who has failed has the status that tells so: nobody waits for its answer. */
static bool is_awaited(cx_gossip *core, cx_gossip_key_holder *holder)
{
    const cx_member *member = cx_members_find(&core->members, holder->name);

    if (member != NULL)
        holder->status = (cx_gossip_status_word)member->status;
    return !holder->excepted && !holder->done && holder->refusals < REFUSALS_MAX &&
           member != NULL &&
           (holder->status == CX_GOSSIP_ALIVE || holder->status == CX_GOSSIP_LEAVING);
}

static void end_round(cx_gossip *core)
{
    cx_key_round *round = &core->key_round;
    cx_gossip_action *action = cx_out_answer(core, round->ticket, NULL);

    action->changed = round->changed;
    action->key_id = round->key_id;
    action->holders = cx_out_keep(core, round->holders);
    action->holder_count = round->count;
    *round = (cx_key_round){0};
}

/* ---- answers of Serf's queries: towards our key ring, one step at a time */

static bool read_ring(cx_bytes list, cx_keyring *ring, cx_err *err)
{
    size_t count = 0;
    cx_bytes text;

    if (list.size == 0 || cx_msgpack_is_nil(list))
        return true;
    if (!cx_msgpack_take_array(&list, &count, err))
        return false;
    for (size_t i = 0; i < count; i++) {
        CX_AUTO(cx_keyring_wipe_buffer) cx_buffer key = {0};
        bool changed;

        if (!cx_msgpack_take_text(&list, &text, err))
            return false;

        CX_AUTO(cx_free) char *copy = cx_strndup((const char *)text.data, text.size);
        bool good = cx_from_base64(copy, CX_KEYRING_KEY_MAX, &key, err) &&
                    cx_keyring_install(ring, cx_buffer_bytes(&key), &changed, err);

        sodium_memzero(copy, text.size);
        if (!good)
            return false;
    }
    return true;
}

static void correct_holder(cx_gossip *core, cx_gossip_key_holder *holder, const cx_keyring *theirs)
{
    const cx_keyring *ours = core->ring;

    for (size_t i = 0; i < cx_keyring_count(ours); i++)
        if (!cx_keyring_has(theirs, cx_keyring_key(ours, i))) {
            ask_holder(core, holder, INSTALL, cx_keyring_key(ours, i));
            return;
        }
    if (!cx_bytes_equal(cx_keyring_key(theirs, 0), cx_keyring_key(ours, 0))) {
        ask_holder(core, holder, USE, cx_keyring_key(ours, 0));
        return;
    }
    for (size_t i = 0; i < cx_keyring_count(theirs); i++)
        if (!cx_keyring_has(ours, cx_keyring_key(theirs, i))) {
            ask_holder(core, holder, REMOVE, cx_keyring_key(theirs, i));
            return;
        }
    holder->done = true;
}

static void on_serf_answer(cx_gossip *core, cx_gossip_key_holder *holder,
                           const cx_wire_key_response *response)
{
    CX_AUTO(cx_keyring_close) cx_keyring *theirs = cx_keyring_new();
    cx_err err;

    if (!response->result)
        return;
    if (!read_ring(response->keys, theirs, &err)) {
        snprintf(holder->reason, sizeof(holder->reason), "its keys are unreadable: %.100s",
                 err.message);
        return;
    }
    if (cx_keyring_count(theirs) == 0) { /* a step is done: what is the next one? */
        ask_holder(core, holder, LIST, (cx_bytes){0});
        return;
    }
    holder->key_count = cx_keyring_count(theirs);
    for (size_t i = 0; i < holder->key_count; i++)
        holder->key_ids[i] = cx_keyring_id(cx_keyring_key(theirs, i));
    if (core->key_round.corrects)
        correct_holder(core, holder, theirs);
    else
        holder->done = true;
}

/* ---- answers with ids */

static void on_ids(cx_gossip *core, cx_gossip_key_holder *holder,
                   const cx_wire_key_response *response)
{
    cx_bytes ids = response->primary_key;

    holder->key_count = 0;
    for (; ids.size >= ID_SIZE && holder->key_count < CX_GOSSIP_KEYS_MAX;
         ids = (cx_bytes){ids.data + ID_SIZE, ids.size - ID_SIZE}) {
        uint64_t id = 0;

        for (size_t i = 0; i < ID_SIZE; i++)
            id = id << 8 | ids.data[i];
        holder->key_ids[holder->key_count++] = id;
    }
    holder->done = response->result || !core->key_round.corrects;
}

/* ---- answering */

static void put_response(cx_buffer *payload, const cx_wire_key_response *response)
{
    const uint8_t type = CX_SERF_KEY_RESPONSE;

    cx_buffer_add(payload, &type, 1);
    cx_record_put(payload, &cx_wire_key_response_record, response);
}

static void note_refusal(cx_member *member, const char *why)
{
    cx_dealings *dealings = cx_member_dealings(member);

    cx_free(&dealings->key_refusal);
    dealings->key_refusal = why == NULL ? NULL : cx_format("%.120s", why);
}

/* Has the asker's key ring fetched, unless somebody else changes the keys. Each asker has its own turn: one
 * that only wants to be asked keeps no other waiting. */
static void fetch_ring(cx_gossip *core, cx_member *asker)
{
    const char *api = cx_tags_find(cx_member_tags(asker), "api");

    if (!core->keys_by_certificate) {
        note_refusal(asker, "it has no certificate");
    } else if (core->nodes != NULL && cx_map_get(core->nodes, asker->name) == NULL) {
        /* Else invented members could keep all places for fetching, and with them the key that throws them out. */
        note_refusal(asker, "the node that asks has not shown its certificate here");
    } else if (core->key_round.ticket != 0 && core->key_round.corrects) {
        note_refusal(asker, "another change of keys runs there");
    } else if (core->now_ms < core->key_leader_ms && strcmp(core->key_leader, asker->name) != 0) {
        note_refusal(asker, "another node changes the keys");
    } else if (api == NULL) {
        note_refusal(asker, "the node that asks serves no API: does cx-node run there?");
    } else if (core->now_ms >= cx_member_dealings(asker)->fetch_ms) {
        cx_gossip_action *action = cx_out_add(core, CX_GOSSIP_FETCH_KEYRING);

        cx_member_dealings(asker)->fetch_ms = core->now_ms + FETCH_INTERVAL_MS;
        action->node = cx_out_keep_text(core, cx_bytes_of(asker->name));
        action->detail = cx_out_keep_text(core, cx_bytes_of(api));
    }
}

static void answer_ids(cx_gossip *core, cx_bytes wanted, cx_member *asker, cx_buffer *payload)
{
    CX_AUTO(cx_buffer_free) cx_buffer ids = {0};
    cx_wire_key_response response = {0};

    put_ids(core, &ids);
    response.primary_key = cx_buffer_bytes(&ids);
    response.result = cx_bytes_equal(wanted, response.primary_key);
    if (!response.result && wanted.size > 0)
        fetch_ring(core, asker);
    else
        note_refusal(asker, NULL);

    const char *refusal = cx_member_dealings(asker)->key_refusal;

    response.message = cx_bytes_of(refusal != NULL ? refusal : "");
    put_response(payload, &response);
}

/* The keys for whoever has one of them; where certificates hand them out, their ids. */
static void answer_list(const cx_gossip *core, cx_buffer *payload)
{
    CX_AUTO(cx_keyring_wipe_buffer) cx_buffer keys = {0};
    cx_wire_key_response response = {.result = true};

    cx_buffer_reserve(&keys, CX_KEYRING_TEXT_MAX);
    cx_msgpack_put_array(&keys, cx_keyring_count(core->ring));
    for (size_t i = 0; i < cx_keyring_count(core->ring); i++) {
        cx_bytes key = cx_keyring_key(core->ring, i);
        CX_AUTO(cx_free)
        char *text = core->keys_by_certificate ? cx_format("%016" PRIx64, cx_keyring_id(key))
                                               : cx_base64(key);

        cx_msgpack_put_text(&keys, text);
        sodium_memzero(text, strlen(text));
    }
    response.keys = cx_buffer_bytes(&keys);
    put_response(payload, &response);
}

static void answer_change(cx_gossip *core, const cx_gossip_event *change, cx_buffer *payload)
{
    cx_wire_key_response response = {0};
    bool changed = false;
    cx_err err = {0};

    if (core->keys_by_certificate)
        cx_fail(&err, CX_PERMISSION,
                "this node takes keys from gossip only with gossip_keys_by: gossip");
    else if (core->key_round.ticket != 0 && core->key_round.corrects)
        cx_fail(&err, CX_BUSY, "another change of keys runs there");
    else
        response.result = change_ring(core, change, &changed, &err);
    if (changed)
        save_ring(core, change->node);
    response.message = cx_bytes_of(response.result ? "" : err.message);
    put_response(payload, &response);
}

/* The ring without the keys that were removed here; NULL: there is no other. */
static cx_keyring *without_retired(const cx_gossip *core, const cx_keyring *ring)
{
    CX_AUTO(cx_keyring_close) cx_keyring *wanted = cx_keyring_new();
    bool changed;
    cx_err err;

    for (size_t i = 0; i < cx_keyring_count(ring); i++)
        if (!cx_store_has_retired(core, cx_keyring_id(cx_keyring_key(ring, i))) &&
            !cx_keyring_install(wanted, cx_keyring_key(ring, i), &changed, &err))
            return NULL;
    return cx_keyring_count(wanted) > 0 ? CX_TAKE(wanted) : NULL;
}

/* ---- public */

void cx_keys_change(cx_gossip *core, const cx_gossip_event *event)
{
    bool changed = false;
    cx_err err;

    if (core->ring == NULL) {
        cx_fail(&err, CX_CONFIG, "gossip is not encrypted here");
        cx_hint(&err, "caxton cluster keys generate --raw makes a key ring, which agents read at "
                      "their start");
        cx_out_answer(core, event->ticket, &err);
        return;
    }
    if (core->key_round.ticket != 0) {
        cx_fail(&err, CX_BUSY, "another command about keys is under way");
        cx_out_answer(core, event->ticket, &err);
        return;
    }
    if (!change_ring(core, event, &changed, &err)) {
        cx_out_answer(core, event->ticket, &err);
        return;
    }
    if (changed)
        save_ring(core, core->self->name);
    if (event->ticket != 0)
        start_round(core, event, changed);
}

void cx_keys_take_ring(cx_gossip *core, const cx_gossip_event *event)
{
    CX_AUTO(cx_keyring_close) cx_keyring *theirs = NULL;
    CX_AUTO(cx_keyring_close) cx_keyring *wanted = NULL;
    cx_member *from = cx_members_find(&core->members, event->node);
    const char *refusal = event->reason;
    cx_err err;

    if (core->ring == NULL || !core->keys_by_certificate)
        return;
    if (refusal == NULL && !cx_keyring_parse(event->bytes, &theirs, &err))
        refusal = err.message;
    if (refusal == NULL)
        wanted = without_retired(core, theirs);
    if (refusal == NULL && cx_keyring_count(wanted) < cx_keyring_count(theirs))
        refusal = "some of these keys were removed before";
    if (from != NULL)
        note_refusal(from, refusal);
    if (wanted == NULL)
        return;
    if (from != NULL) {
        core->key_leader_ms = core->now_ms + LEADER_MS;
        cx_name_copy(core->key_leader, cx_bytes_of(from->name));
    }
    if (same_rings(core->ring, wanted))
        return;
    for (size_t i = 0; i < cx_keyring_count(core->ring); i++)
        if (!cx_keyring_has(wanted, cx_keyring_key(core->ring, i)))
            cx_store_retire_key(core, cx_keyring_id(cx_keyring_key(core->ring, i)));
    cx_keyring_close(&core->ring);
    core->ring = CX_TAKE(wanted);
    save_ring(core, event->node);
    core->reconnect_ms = core->now_ms; /* others may understand us only now */
}

void cx_keys_tick(cx_gossip *core)
{
    cx_key_round *round = &core->key_round;
    bool asks = core->now_ms >= round->ask_ms;
    size_t awaited = 0;

    if (round->ticket == 0)
        return;
    if (asks) {
        round->ask_ms = core->now_ms + ASK_INTERVAL_MS;
        round->ltime = core->query_clock++;
    }
    for (size_t i = 0; i < round->count; i++) {
        if (!is_awaited(core, &round->holders[i]))
            continue;
        awaited++;
        if (asks)
            ask_for_ring(core, &round->holders[i]);
    }
    if (awaited == 0 || core->now_ms >= round->until_ms)
        end_round(core);
}

int64_t cx_keys_next_ms(const cx_gossip *core)
{
    return core->key_round.ticket == 0 ? INT64_MAX : core->key_round.ask_ms;
}

bool cx_keys_is_open_query(const cx_gossip *core, const cx_wire_query *query)
{
    const char *const names[] = {LIST, INSTALL, USE, REMOVE};

    for (size_t i = 0; i < CX_COUNT(names); i++)
        if (cx_bytes_equal(query->name, cx_bytes_of(names[i])))
            return core->ring != NULL && !core->keys_by_certificate;
    return false;
}

bool cx_keys_answer(cx_gossip *core, const cx_wire_query *query, cx_member *asker,
                    cx_buffer *payload)
{
    static const struct {
        const char *name;
        cx_gossip_key_change change;
    } changes[] = {
        {INSTALL, CX_GOSSIP_KEY_INSTALL}, {USE, CX_GOSSIP_KEY_USE}, {REMOVE, CX_GOSSIP_KEY_REMOVE}};
    const cx_wire_key_response plain = {.message = cx_bytes_of("gossip is not encrypted here")};
    bool is_list = cx_bytes_equal(query->name, cx_bytes_of(LIST));
    bool is_ids = cx_bytes_equal(query->name, cx_bytes_of(SAME_RING));
    cx_gossip_event change = {0};
    cx_wire_key_request request;
    size_t at = 0;
    cx_err err;

    while (at < CX_COUNT(changes) && !cx_bytes_equal(query->name, cx_bytes_of(changes[at].name)))
        at++;
    if (!is_list && !is_ids && at == CX_COUNT(changes))
        return false;
    if ((asker == NULL && !cx_keys_is_open_query(core, query)) || query->payload.size < 2 ||
        query->payload.data[0] != CX_SERF_KEY_REQUEST ||
        !cx_wire_read((cx_bytes){query->payload.data + 1, query->payload.size - 1},
                      &cx_wire_key_request_record, &request, &err))
        return true;
    if (core->ring == NULL) {
        put_response(payload, &plain);
    } else if (is_ids) {
        answer_ids(core, request.key, asker, payload);
    } else if (is_list) {
        answer_list(core, payload);
    } else if (request.key.size > 0) {
        change.key_change = changes[at].change;
        change.bytes = request.key;
        change.node = asker != NULL ? asker->name : NULL;
        answer_change(core, &change, payload);
    }
    return true;
}

void cx_keys_on_response(cx_gossip *core, const cx_wire_response *response)
{
    cx_key_round *round = &core->key_round;
    cx_wire_key_response keys;
    size_t at = 0;
    cx_err err;

    while (at < round->count &&
           (round->holders[at].query_id / QUERY_ID_STEPS != response->id / QUERY_ID_STEPS ||
            !cx_bytes_equal(cx_bytes_of(round->holders[at].name), response->from)))
        at++;
    if (at == round->count || round->holders[at].done || response->payload.size < 2 ||
        response->payload.data[0] != CX_SERF_KEY_RESPONSE ||
        !cx_wire_read((cx_bytes){response->payload.data + 1, response->payload.size - 1},
                      &cx_wire_key_response_record, &keys, &err))
        return;

    cx_gossip_key_holder *holder = &round->holders[at];
    size_t size =
        keys.message.size < sizeof(holder->reason) ? keys.message.size : sizeof(holder->reason) - 1;

    holder->answered = true;
    if (!cx_text_is_plain(keys.message))
        size = 0;
    if (size > 0)
        memcpy(holder->reason, keys.message.data, size);
    holder->reason[size] = '\0';
    holder->refusals += size > 0;
    if (core->keys_by_certificate)
        on_ids(core, holder, &keys);
    else
        on_serf_answer(core, holder, &keys);
}
