#include "gossip/core/query.h"

#include <string.h>

#include "gossip/core/clock.h"
#include "gossip/core/keys.h"
#include "gossip/core/out.h"
#include "gossip/core/spread.h"
#include "gossip/crypt.h"

enum { FILTER_NODES, FILTER_TAG };                      /* a filter's first byte on the wire */
enum { DIRECT_COPIES_MAX = 8, DIRECT_BYTES_MAX = 512 }; /* see send_direct_copies */

/* ---- filters */

static bool has_own_name(const cx_gossip *core, cx_bytes list)
{
    size_t count = 0;
    cx_bytes name;
    cx_err err;

    if (!cx_msgpack_take_array(&list, &count, &err))
        return false;
    for (size_t i = 0; i < count; i++)
        if (cx_msgpack_take_text(&list, &name, &err) &&
            cx_bytes_equal(name, cx_bytes_of(core->self->name)))
            return true;
    return false;
}

static cx_bytes own_tag(const cx_gossip *core, cx_bytes key)
{
    for (size_t i = 0; i < cx_member_tags(core->self)->count; i++)
        if (cx_bytes_equal(cx_bytes_of(cx_member_tags(core->self)->items[i].key), key))
            return cx_bytes_of(cx_member_tags(core->self)->items[i].value);
    return cx_bytes_of("");
}

/* Serf allows a regular expression here. We support only plain text, with or without ^ and $, so that
 * hostile input never reaches a regex engine. Any other expression matches nothing. */
static bool matches_expression(cx_bytes value, cx_bytes expression)
{
    bool from_start = expression.size > 0 && expression.data[0] == '^';
    bool to_end = false;

    if (from_start)
        expression = (cx_bytes){expression.data + 1, expression.size - 1};
    if (expression.size > 0 && expression.data[expression.size - 1] == '$') {
        to_end = true;
        expression.size--;
    }
    for (size_t i = 0; i < expression.size; i++)
        if (expression.data[i] == '\0' || strchr("\\^$.|?*+()[]{}", expression.data[i]) != NULL)
            return false;
    if (expression.size > value.size)
        return false;
    if (from_start && to_end)
        return cx_bytes_equal(value, expression);
    if (from_start)
        return cx_bytes_equal((cx_bytes){value.data, expression.size}, expression);
    if (to_end)
        return cx_bytes_equal(
            (cx_bytes){value.data + value.size - expression.size, expression.size}, expression);
    return expression.size == 0 ||
           memmem(value.data, value.size, expression.data, expression.size) != NULL;
}

static bool filter_matches_us(const cx_gossip *core, cx_bytes filter)
{
    cx_bytes rest = {filter.data + 1, filter.size - 1};
    cx_wire_tag_filter tag;
    cx_err err;

    if (filter.data[0] == FILTER_NODES)
        return has_own_name(core, rest);
    return filter.data[0] == FILTER_TAG &&
           cx_wire_read(rest, &cx_wire_tag_filter_record, &tag, &err) &&
           matches_expression(own_tag(core, tag.tag), tag.expr);
}

/* *matches_us: every filter selects this member. An empty filter crashes Serf's own agents, so such
 * a query is refused and not gossiped on. */
static bool read_filters(const cx_gossip *core, cx_bytes filters, bool *matches_us, cx_err *err)
{
    size_t count = 0;

    *matches_us = true;
    if (filters.size == 0)
        return true;
    if (!cx_msgpack_take_array(&filters, &count, err))
        return false;
    for (size_t i = 0; i < count; i++) {
        cx_bytes filter;

        if (!cx_msgpack_take_bytes(&filters, &filter, err))
            return false;
        if (filter.size == 0)
            return cx_fail(err, CX_MALFORMED, "a query with an empty filter");
        *matches_us = *matches_us && filter_matches_us(core, filter);
    }
    return true;
}

/* ---- receiving */

/* Serf's internal queries need a payload, except the ping. An empty payload crashes Serf's own agents. */
static bool needs_payload(cx_bytes name)
{
    static const char prefix[] = "_serf_";

    return name.size >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0 &&
           !cx_bytes_equal(name, cx_bytes_of("_serf_ping"));
}

static bool check_query(cx_gossip *core, const cx_wire_query *query, cx_err *err)
{
    if (!cx_clock_check(core, core->query_clock, query->ltime, CX_AHEAD_EVENTS_MAX, err))
        return cx_wrap(err, "query");
    if (!cx_text_is_plain(query->name))
        return cx_fail(err, CX_MALFORMED, "a query whose name is not valid text");
    if (query->name.size + query->payload.size > CX_QUERY_RECEIVE_MAX)
        return cx_fail(err, CX_TOO_LARGE, "a query of %zu bytes",
                       query->name.size + query->payload.size);
    if (needs_payload(query->name) && query->payload.size == 0)
        return cx_fail(err, CX_MALFORMED, "an internal query without payload");
    return true;
}

/* Remembers the query. False when it was seen before, is too old, or its slot is full. */
static bool remember_if_new(cx_gossip *core, const cx_wire_query *query)
{
    cx_query_slot *slot = &core->queries[query->ltime % CX_SLOTS];

    cx_clock_witness(&core->query_clock, query->ltime);
    if (query->ltime < core->query_min ||
        (core->query_clock > CX_SLOTS && query->ltime < core->query_clock - CX_SLOTS))
        return false;
    if (slot->ltime != query->ltime)
        *slot = (cx_query_slot){.ltime = query->ltime};
    for (size_t i = 0; i < slot->count; i++)
        if (slot->ids[i] == query->id)
            return false;
    if (slot->count == CX_SLOT_ITEMS_MAX)
        return false;
    slot->ids[slot->count++] = query->id;
    return true;
}

/* ---- answering */

static bool read_asker_addr(const cx_wire_query *query, cx_gossip_addr *addr)
{
    if (query->addr.size != 4 && query->addr.size != 16)
        return false;
    *addr = (cx_gossip_addr){.size = (uint8_t)query->addr.size, .port = query->port};
    memcpy(addr->bytes, query->addr.data, query->addr.size);
    return true;
}

/* The member at the query's reply address; NULL: the address is a stranger's. */
static cx_member *asker_of(cx_gossip *core, const cx_wire_query *query)
{
    cx_gossip_addr addr;

    if (!read_asker_addr(query, &addr))
        return NULL;

    cx_member *named = cx_members_find_bytes(&core->members, query->source_node);

    if (named != NULL && cx_gossip_addr_same(&named->addr, &addr))
        return named;
    return cx_members_at_addr(&core->members, &addr);
}

static void send_response(cx_gossip *core, const cx_wire_query *query, uint32_t flags,
                          cx_bytes payload)
{
    CX_AUTO(cx_keyring_wipe_buffer) cx_buffer message = {0}; /* the payload may hold keys */
    const cx_member *asker = asker_of(core, query);
    const cx_wire_response response = {
        .ltime = query->ltime,
        .id = query->id,
        .from = cx_bytes_of(core->self->name),
        .flags = flags,
        .payload = payload,
    };
    cx_gossip_addr to;

    /* A query about keys is answered even if we don't know the asker yet: it has proved that it
     * holds the gossip key. */
    if (asker != NULL) {
        to = asker->addr;
    } else if (!cx_keys_is_open_query(core, query) || !read_asker_addr(query, &to)) {
        cx_out_refuse(core, "query_from_stranger", NULL, "a query whose sender is not a member");
        return;
    }
    cx_wire_put_serf(&message, CX_SERF_RESPONSE, &cx_wire_response_record, &response);
    if (message.size - 1 > CX_RESPONSE_SEND_MAX)
        return;

    cx_bytes part = cx_buffer_bytes(&message);

    cx_spread_send_bare(core, &to, NULL, &part, 1);
    if (!core->left && payload.size > 0 && payload.data[0] == CX_SERF_KEY_RESPONSE)
        core->actions[core->action_count - 1].confirms_keys = true;
}

/* Two members claim the name in the payload. Answers with the member that we know by this name. */
static void answer_conflict(cx_gossip *core, const cx_wire_query *query)
{
    CX_AUTO(cx_buffer_free) cx_buffer payload = {0}, tags = {0};
    const cx_member *member = cx_members_find_bytes(&core->members, query->payload);
    const uint8_t type = CX_SERF_CONFLICT;

    if (member == core->self)
        return;
    cx_buffer_add(&payload, &type, 1);
    if (member == NULL || member->status == CX_GOSSIP_UNKNOWN) {
        cx_msgpack_put_nil(&payload);
        send_response(core, query, 0, cx_buffer_bytes(&payload));
        return;
    }
    cx_msgpack_put_map(&tags, cx_member_tags(member)->count);
    for (size_t i = 0; i < cx_member_tags(member)->count; i++) {
        cx_msgpack_put_text(&tags, cx_member_tags(member)->items[i].key);
        cx_msgpack_put_text(&tags, cx_member_tags(member)->items[i].value);
    }

    /* Serf's own numbers of a status: none, alive, leaving, left, failed. */
    static const int64_t serf_status[] = {[CX_GOSSIP_ALIVE] = 1,
                                          [CX_GOSSIP_SUSPECT] = 1,
                                          [CX_GOSSIP_LEAVING] = 2,
                                          [CX_GOSSIP_LEFT_CLUSTER] = 3,
                                          [CX_GOSSIP_FAILED] = 4};
    const cx_wire_conflict conflict = {
        .name = cx_bytes_of(member->name),
        .addr = {member->addr.bytes, member->addr.size},
        .port = member->addr.port,
        .tags = cx_buffer_bytes(&tags),
        .status = serf_status[member->status],
        .protocol_min = member->versions[0],
        .protocol_max = member->versions[1],
        .protocol_cur = member->versions[2],
        .delegate_min = member->versions[3],
        .delegate_max = member->versions[4],
        .delegate_cur = member->versions[5],
    };

    cx_record_put(&payload, &cx_wire_conflict_record, &conflict);
    send_response(core, query, 0, cx_buffer_bytes(&payload));
}

static bool is_other_alive(const cx_member *member, const void *self)
{
    return member != self && member->status == CX_GOSSIP_ALIVE;
}

/* Serf sends a query about keys only once, and fails if gossip misses a member. So we also send it
 * directly to some members; in a small cluster, to all. */
static void send_direct_copies(cx_gossip *core, const cx_wire_query *query)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    cx_member *members[DIRECT_COPIES_MAX];
    size_t count = cx_members_pick(&core->members, &core->rng, DIRECT_COPIES_MAX, is_other_alive,
                                   core->self, members);

    cx_wire_put_serf(&message, CX_SERF_QUERY, &cx_wire_query_record, query);

    cx_bytes part = cx_buffer_bytes(&message);

    for (size_t i = 0; i < count && part.size <= DIRECT_BYTES_MAX; i++)
        cx_spread_send_bare(core, &members[i]->addr, members[i], &part, 1);
    explicit_bzero(message.data, message.size);
}

/* ---- public */

bool cx_query_take(cx_gossip *core, cx_bytes message, bool *is_news, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer payload = {0};
    cx_wire_query query;
    bool matches_us = false;

    *is_news = false;
    if (!cx_wire_read((cx_bytes){message.data + 1, message.size - 1}, &cx_wire_query_record, &query,
                      err) ||
        !check_query(core, &query, err) || !read_filters(core, query.filters, &matches_us, err))
        return false;
    if (!remember_if_new(core, &query))
        return true;
    *is_news = (query.flags & CX_SERF_FLAG_NO_BROADCAST) == 0;
    if (*is_news && cx_keys_is_open_query(core, &query))
        send_direct_copies(core, &query);
    if (!matches_us)
        return true;
    if ((query.flags & CX_SERF_FLAG_ACK) != 0)
        send_response(core, &query, CX_SERF_FLAG_ACK, (cx_bytes){0});
    if (cx_bytes_equal(query.name, cx_bytes_of("_serf_conflict")))
        answer_conflict(core, &query);
    else if (cx_keys_answer(core, &query, asker_of(core, &query), &payload) && payload.size > 0)
        send_response(core, &query, 0, cx_buffer_bytes(&payload));
    if (payload.size > 0)
        explicit_bzero(payload.data, payload.size); /* it may hold keys */
    return true;
}

bool cx_query_take_response(cx_gossip *core, cx_bytes message, cx_err *err)
{
    cx_wire_response response;

    if (!cx_wire_read((cx_bytes){message.data + 1, message.size - 1}, &cx_wire_response_record,
                      &response, err))
        return false;
    cx_keys_on_response(core, &response); /* our only queries are about keys */
    return true;
}

bool cx_query_relay(cx_gossip *core, cx_bytes message, const cx_gossip_addr *from, cx_err *err)
{
    CX_AUTO(cx_keyring_wipe_buffer) cx_buffer encoded = {0}; /* the response may hold keys */
    cx_bytes rest = {message.data + 1, message.size - 1};
    const uint8_t user = CX_WIRE_USER;
    cx_wire_relay_header header;
    cx_wire_relay_addr addr;
    cx_wire_response response;
    cx_gossip_addr to = {0};

    if (!cx_record_take(&rest, &cx_wire_relay_header_record, &header, err) ||
        !cx_wire_read(header.dest_addr, &cx_wire_relay_addr_record, &addr, err))
        return false;
    if (rest.size < 2 || rest.data[0] != CX_SERF_RESPONSE || rest.size > CX_RESPONSE_SEND_MAX)
        return cx_fail(err, CX_MALFORMED, "a relay of something that is no query response");
    if (!cx_wire_read((cx_bytes){rest.data + 1, rest.size - 1}, &cx_wire_response_record, &response,
                      err))
        return false;
    if ((addr.ip.size != 4 && addr.ip.size != 16) || addr.port < 1 || addr.port > UINT16_MAX)
        return cx_fail(err, CX_MALFORMED, "a relay to an invalid address");
    to.size = (uint8_t)addr.ip.size;
    to.port = (uint16_t)addr.port;
    memcpy(to.bytes, addr.ip.data, addr.ip.size);
    /* The peer forwards to anybody; we do only among members. */
    if (cx_members_at_addr(&core->members, &to) == NULL ||
        cx_members_at_addr(&core->members, from) == NULL)
        return cx_fail(err, CX_PERMISSION, "a relay from or to somebody who is no member");
    cx_buffer_add(&encoded, &user, 1);
    cx_buffer_add(&encoded, rest.data, rest.size);

    cx_bytes part = cx_buffer_bytes(&encoded);

    cx_spread_send_bare(core, &to, NULL, &part, 1);
    return true;
}
