#include "lease/client.h"

#include <inttypes.h>
#include <string.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <event2/event.h>

#include "api/entry.h"
#include "base/interrupt.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "http/client.h"
#include "lease/client_private.h"
#include "lease/grant.h"
#include "lease/nesting.h"

enum {
    TRANSFERS_MAX = 64,
    TICK_MS = 50, /* how soon a blocking call notices a signal or its deadline */
    /* Even a caller that doesn't want to wait is given this time: clients that ask at the same
     * moment settle who is first, and a node that has just started learns the leases of the
     * others. */
    TIMEOUT_MS = 3000,
    GIVE_BACK_MS = 1000,
    REMARK_MS = 10000,
    STOP_MIN_MS = 1000, /* between SIGTERM and SIGKILL, even for a lease that ran out long ago */
    MS_PER_SECOND = 1000,
};

/* One message under way. */
struct message {
    cx_lease_client *client;
    size_t granter;
    unsigned round;
};

/* ---- what granters say */

static bool read_vote(const json_t *answer, cx_lease_vote *vote, cx_err *err)
{
    bool granted = false;
    const json_t *holder = json_object_get(answer, "holder");
    json_int_t fence = cx_json_int_or_zero(answer, "fence");
    json_int_t last_fence = cx_json_int_or_zero(answer, "last_fence");
    double expires = json_number_value(json_object_get(answer, "expires_in_seconds"));

    if (!json_is_boolean(json_object_get(answer, "granted")) ||
        !cx_json_get_bool(answer, "answer", "granted", &granted, err) || fence < 0 ||
        fence > CX_LEASE_FENCE_MAX || last_fence < 0 ||
        last_fence > cx_lease_fence_limit(cx_wall_ms()))
        return cx_fail(err, CX_PROTOCOL, "its answer is not about a lease");
    *vote = (cx_lease_vote){
        .kind = granted ? CX_VOTE_GRANTED : CX_VOTE_REFUSED,
        .fence = granted ? fence : 0,
        .last_fence = last_fence,
        .expected = cx_json_int_or_zero(answer, "expected"),
        .holder = cx_json_text_or_empty(holder, "owner"),
        .holder_fence = granted ? 0 : fence,
        .expires_in_ms =
            expires > 0 && expires < CX_LEASE_TTL_MAX_MS ? (int64_t)(expires * MS_PER_SECOND) : 0,
    };
    return true;
}

/* A node that is listed with two addresses has only one vote. */
static bool has_voted(const cx_lease_client *client, size_t granter, const json_t *answer)
{
    const char *node_id = cx_json_text_or_empty(answer, "node_id");

    for (size_t i = 0; i < client->nodes.count; i++)
        if (i != granter && client->granters[i].answer != NULL &&
            cx_json_has_text(client->granters[i].answer, "node_id", node_id))
            return true;
    return false;
}

static void take_vote(cx_lease_client *client, size_t granter, json_t **answer, const cx_err *error)
{
    struct granter *from = &client->granters[granter];
    cx_lease_vote *vote = &client->votes[granter];

    vote->kind = CX_VOTE_FAILED;
    if (*answer == NULL) {
        from->error = *error;
    } else if (has_voted(client, granter, *answer)) {
        cx_fail(&from->error, CX_INVALID, "%s: is named twice",
                cx_api_node_name(&client->nodes.items[granter]));
    } else if (!read_vote(*answer, vote, &from->error)) {
        vote->kind = CX_VOTE_FAILED;
        cx_wrap(&from->error, "%s", cx_api_node_name(&client->nodes.items[granter]));
    } else {
        from->answer = CX_TAKE(*answer);
    }
}

/* ---- messages */

/* The time is relative, because faketime would shift an absolute one as if it were of the wall. */
static void set_wake(cx_lease_client *client, int64_t at_ms)
{
    struct itimerspec when = {0}; /* turns the timer off */

    if (at_ms != INT64_MAX) {
        int64_t in_ms = at_ms - cx_boot_ms();

        in_ms = in_ms > 0 ? in_ms : 0;
        when.it_value.tv_sec = in_ms / MS_PER_SECOND;
        when.it_value.tv_nsec = in_ms % MS_PER_SECOND * 1000000 + 1;
    }
    timerfd_settime(client->wake_fd, 0, &when, NULL);
}

static struct message *new_message(cx_lease_client *client, size_t granter)
{
    struct message *message = cx_alloc(1, sizeof *message);

    *message = (struct message){.client = client, .granter = granter, .round = client->round};
    return message;
}

static void on_given_back(json_t **answer, const cx_err *error, void *arg)
{
    struct message *message = arg;

    (void)error;
    message->client->giving_back--;
    message->client->given_back += *answer != NULL;
    cx_free(&message);
}

static void send_release(cx_lease_client *client, size_t granter, int64_t fence)
{
    CX_AUTO(cx_json_free)
    json_t *body = json_pack("{s:s, s:I}", "owner", client->owner, "fence", (json_int_t)fence);

    client->giving_back++;
    cx_api_call_on(client->api, client->http, &client->nodes.items[granter], "DELETE", client->path,
                   body, CX_LEASE_CALL_MS, on_given_back, new_message(client, granter));
}

/* Releases what a failed claim may have been granted. Only nodes that refused or that could not
 * be reached are left out. */
static void give_back(cx_lease_client *client)
{
    if (client->claim.had_term)
        return;
    for (size_t i = 0; i < client->nodes.count; i++)
        if (client->votes[i].kind != CX_VOTE_REFUSED &&
            !(client->votes[i].kind == CX_VOTE_FAILED &&
              client->granters[i].error.code == CX_UNAVAILABLE))
            send_release(client, i, client->tried_fence);
}

static json_t *claim_body(const cx_lease_client *client, int64_t fence)
{
    char ttl[CX_TIME_TEXT_SIZE];
    json_t *body = json_pack("{s:s, s:s, s:o, s:I}", "owner", client->owner, "ttl",
                             cx_duration_text(client->claim.ttl_ms, ttl), "reason",
                             cx_json_text(client->reason), "fence", (json_int_t)fence);

    cx_mark_put(body, &client->mark);
    if (json_is_null(json_object_get(body, "started_at")))
        json_object_del(body, "started_at");
    return body;
}

static void judge_round(cx_lease_client *client);

static void on_vote(json_t **answer, const cx_err *error, void *arg)
{
    struct message *message = arg;
    cx_lease_client *client = message->client;
    size_t granter = message->granter;
    bool awaited = !client->closing && client->round_open && message->round == client->round &&
                   client->votes[granter].kind == CX_VOTE_PENDING;

    cx_free(&message);
    if (!awaited)
        return;
    take_vote(client, granter, answer, error);
    judge_round(client);
}

static void start_round(cx_lease_client *client)
{
    CX_AUTO(cx_json_free) json_t *body = NULL;

    client->tried_fence = cx_claim_begin(&client->claim, cx_boot_ms());
    client->round++;
    client->round_open = true;
    body = claim_body(client, client->tried_fence);
    for (size_t i = 0; i < client->nodes.count; i++) {
        cx_json_free(&client->granters[i].answer);
        client->granters[i].error = (cx_err){0};
        client->votes[i] = (cx_lease_vote){.kind = CX_VOTE_PENDING};
    }
    /* A loop of its own, because a call to a node without an address is answered at once. */
    for (size_t i = 0; i < client->nodes.count && client->round_open; i++)
        cx_api_call_on(client->api, client->http, &client->nodes.items[i], "POST", client->path,
                       body, cx_claim_timeout_ms(&client->claim), on_vote, new_message(client, i));
    if (client->round_open)
        judge_round(client);
}

/* ---- verdicts */

static int64_t stop_within_ms(const cx_lease_client *client)
{
    int64_t left_ms = cx_claim_end_at_ms(&client->claim) - cx_boot_ms();

    if (left_ms < STOP_MIN_MS)
        return STOP_MIN_MS;
    return left_ms < CX_CLAIM_GRACE_MAX_MS ? left_ms : CX_CLAIM_GRACE_MAX_MS;
}

static void lose_lease(cx_lease_client *client)
{
    client->lost = true;
    cx_lease_fail_lost(client, &client->lost_why);
    set_wake(client, INT64_MAX);
    if (client->on_lost != NULL)
        client->on_lost(&client->lost_why, stop_within_ms(client), client->lost_arg);
}

static void judge_round(cx_lease_client *client)
{
    client->verdict =
        cx_claim_judge(&client->claim, client->votes, client->nodes.count, cx_boot_ms());
    client->round_open = client->verdict.kind == CX_CLAIM_WAIT;
    set_wake(client, client->verdict.wake_at_ms);
    switch (client->verdict.kind) {
    case CX_CLAIM_WAIT: return;
    case CX_CLAIM_CONFIRM: start_round(client); return;
    case CX_CLAIM_HELD:
    case CX_CLAIM_RENEW: break;
    case CX_CLAIM_BUSY:
    case CX_CLAIM_SPLIT:
    case CX_CLAIM_SILENT:
        give_back(client);
        set_wake(client, INT64_MAX); /* acquire decides whether there is another try */
        break;
    case CX_CLAIM_LOST: lose_lease(client); break;
    }
    client->settled = true;
}

static void add_granter(cx_lease_client *client, const cx_api_node *node)
{
    const size_t at = client->nodes.count;

    cx_api_nodes_add(&client->nodes, node->node_id, node->api_addr, node->status);
    client->votes = cx_realloc(client->votes, at + 1, sizeof *client->votes);
    client->granters = cx_realloc(client->granters, at + 1, sizeof *client->granters);
    client->votes[at] = (cx_lease_vote){0};
    client->granters[at] = (struct granter){0};
}

/* `cluster` is a node's answer about the members. */
static void list_granters(const json_t *cluster, cx_api_nodes *nodes)
{
    size_t at;
    json_t *member;
    cx_err ignored;

    json_array_foreach (json_object_get(cluster, "members"), at, member) {
        const char *status = cx_json_text_or_empty(member, "status");
        const char *node_id = cx_json_text_or_empty(member, "node_id");
        const char *address = cx_api_member_address(member);

        if (strcmp(status, "left") != 0 && address[0] != '\0' &&
            cx_check_id("node_id", node_id, &ignored))
            cx_api_nodes_add(nodes, node_id, address, status);
    }
}

static bool is_granter(const cx_lease_client *client, const cx_api_node *node)
{
    for (size_t i = 0; i < client->nodes.count; i++)
        if (strcmp(client->nodes.items[i].node_id, node->node_id) == 0 ||
            strcmp(client->nodes.items[i].api_addr, node->api_addr) == 0 ||
            cx_json_has_text(client->granters[i].answer, "node_id", node->node_id))
            return true;
    return false;
}

/* Adds the nodes that have joined since the lease was taken: a majority may now need their votes.
 * A node that has just answered names them, in at most half of the time that is left to renew. */
static void add_new_granters(cx_lease_client *client)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes all = {0};
    const int64_t half_ms = (cx_claim_stop_at_ms(&client->claim) - cx_boot_ms()) / 2;
    size_t asked = 0;
    cx_err ignored = {0};

    while (asked < client->nodes.count && client->granters[asked].answer == NULL)
        asked++;
    if (asked == client->nodes.count || half_ms <= 0 ||
        !cx_api_call(client->api, &client->nodes.items[asked], "GET", "/api/v1/cluster", NULL,
                     half_ms < CX_LEASE_CALL_MS ? half_ms : CX_LEASE_CALL_MS, &cluster, &ignored))
        return;
    list_granters(cluster, &all);
    for (size_t i = 0; i < all.count; i++)
        if (!is_granter(client, &all.items[i]))
            add_granter(client, &all.items[i]);
}

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
    cx_lease_client *client = arg;
    uint64_t times;

    (void)what;
    if (read(fd, &times, sizeof times) < 0 || client->lost)
        return;
    if (client->round_open) {
        judge_round(client);
        return;
    }
    if (client->verdict.kind == CX_CLAIM_RENEW)
        add_new_granters(client);
    start_round(client);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    (void)arg; /* it only ends one turn of the loop */
}

/* ---- blocking */

static bool is_settled(const cx_lease_client *client)
{
    return client->settled;
}

static bool is_between_rounds(const cx_lease_client *client)
{
    return client->lost || !client->round_open;
}

static bool never_holds(const cx_lease_client *client)
{
    (void)client;
    return false;
}

/* Runs the loop until the condition holds or the time has come; fails only when interrupted. */
static bool run_until(cx_lease_client *client, bool (*holds)(const cx_lease_client *client),
                      int64_t until_ms, cx_err *err)
{
    struct timeval tick = {0, TICK_MS * 1000};
    bool interrupted = false;

    event_add(client->tick, &tick);
    while (!holds(client) && cx_boot_ms() < until_ms && !interrupted) {
        event_base_loop(client->loop, EVLOOP_ONCE);
        interrupted = cx_interrupted();
    }
    event_del(client->tick);
    return !interrupted || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

/* Waits until the nodes have taken the releases, even if a signal came. Once a majority has, the
 * others get only a short time. */
static void wait_given_back(cx_lease_client *client, int64_t wait_ms)
{
    struct timeval tick = {0, TICK_MS * 1000};
    int64_t until_ms = cx_boot_ms() + wait_ms;
    bool enough = false;

    event_add(client->tick, &tick);
    while (client->giving_back > 0 && cx_boot_ms() < until_ms) {
        event_base_loop(client->loop, EVLOOP_ONCE);
        if (!enough && (int64_t)client->given_back >= cx_claim_majority(&client->claim)) {
            enough = true;
            until_ms = cx_boot_ms() + CX_CLAIM_STRAGGLERS_MS;
        }
    }
    event_del(client->tick);
}

/* ---- acquire */

/* While a person waits, messages name the holder: when it changes, and now and then. */
struct waiting {
    cx_lease_remark *remark;
    void *arg;
    char last[sizeof(((cx_err *)0)->message)];
    int64_t told_ms;
};

static void tell_waiting(struct waiting *waiting, const cx_err *why)
{
    int64_t now_ms = cx_boot_ms();

    if (waiting->remark == NULL ||
        (strcmp(waiting->last, why->message) == 0 && now_ms - waiting->told_ms < REMARK_MS))
        return;
    memcpy(waiting->last, why->message, sizeof waiting->last);
    waiting->told_ms = now_ms;

    CX_AUTO(cx_free) char *text = cx_format("waiting: %s", why->message);

    waiting->remark(text, waiting->arg);
}

/* Whether another try may succeed although no holder releases the lease. */
static bool is_passing(const cx_lease_client *client)
{
    if (client->verdict.kind == CX_CLAIM_SILENT)
        for (size_t i = 0; i < client->nodes.count; i++)
            if (client->granters[i].error.code == CX_BUSY)
                return true;
    return client->verdict.kind == CX_CLAIM_SPLIT;
}

/* Counted in tries, since slow rounds could use up the time of all contenders, and none would get the lease. */
static bool is_still_contending(const cx_lease_client *client)
{
    return client->verdict.kind == CX_CLAIM_SPLIT && client->claim.tries < CX_CLAIM_SPLIT_TRIES;
}

/* ---- opening */

static char *clean_reason(const char *reason)
{
    char *clean = cx_strndup(reason != NULL ? reason : "", CX_LEASE_REASON_MAX);

    for (char *at = clean; *at != '\0'; at++)
        if ((unsigned char)*at < ' ' || *at == '\x7f')
            *at = ' ';
    return clean;
}

static bool open_loop(cx_lease_client *client, cx_err *err)
{
    client->loop = event_base_new();
    client->wake_fd = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
    if (client->loop == NULL || client->wake_fd < 0)
        return cx_fail(err, CX_INTERNAL, "no event loop");
    client->http = cx_http_loop_open(client->loop, TRANSFERS_MAX);
    client->wake = event_new(client->loop, client->wake_fd, EV_READ | EV_PERSIST, on_wake, client);
    client->tick = event_new(client->loop, -1, EV_PERSIST, on_tick, client);
    if (client->wake == NULL || client->tick == NULL || event_add(client->wake, NULL) < 0)
        return cx_fail(err, CX_INTERNAL, "no events");
    return true;
}

/* ---- public */

bool cx_lease_granters(cx_api *api, int64_t timeout_ms, cx_api_nodes *nodes, int64_t *expected,
                       cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;

    if (!cx_api_cluster(api, timeout_ms, &cluster, err))
        return cx_wrap(err, "find the members");
    list_granters(cluster, nodes);
    if (nodes->count == 0)
        return cx_fail(err, CX_UNAVAILABLE, "no member has a node API") ||
               cx_hint(err, "is cx-node running? caxton cluster members shows who is there");
    /* Each vote tells how many nodes there are: members that only gossip tells of may have been invented. */
    *expected = cx_api_least_nodes(api);
    return true;
}

bool cx_lease_open(cx_api *api, const cx_api_nodes *nodes, int64_t expected,
                   const cx_lease_request *request, cx_lease_client **result, cx_err *err)
{
    CX_AUTO(cx_lease_close) cx_lease_client *client = cx_alloc(1, sizeof *client);
    CX_AUTO(cx_free) char *reason = cx_nesting_reason(request->name, request->reason);
    uint64_t seed;

    client->wake_fd = -1;
    if (!cx_check_id("lease name", request->name, err))
        return false;
    if (request->ttl_ms < CX_LEASE_TTL_MIN_MS || request->ttl_ms > CX_LEASE_TTL_MAX_MS)
        return cx_fail(err, CX_INVALID, "ttl: 1s to 24h") ||
               cx_hint(err, "to keep a lease for longer, renew it, as caxton lock run does");
    client->api = api;
    client->name = cx_strdup(request->name);
    client->owner = cx_strdup(request->owner);
    client->reason = clean_reason(reason);
    client->path = cx_format("/api/v1/leases/%s", request->name);
    client->mark = request->mark;
    for (size_t i = 0; i < nodes->count; i++)
        add_granter(client, &nodes->items[i]);
    cx_random(&seed, sizeof seed);
    client->claim = cx_claim_new(request->ttl_ms, expected, cx_rng_seed(seed));
    if (!open_loop(client, err))
        return false;
    *result = CX_TAKE(client);
    return true;
}

void cx_lease_close(cx_lease_client **owner)
{
    cx_lease_client *client = *owner;

    if (client == NULL)
        return;
    client->closing = true;
    cx_http_loop_close(&client->http);
    if (client->wake != NULL)
        event_free(client->wake);
    if (client->tick != NULL)
        event_free(client->tick);
    if (client->loop != NULL)
        event_base_free(client->loop);
    cx_fd_close(&client->wake_fd);
    for (size_t i = 0; i < client->nodes.count; i++)
        cx_json_free(&client->granters[i].answer);
    cx_free(&client->granters);
    cx_free(&client->votes);
    cx_api_nodes_free(&client->nodes);
    cx_free(&client->name);
    cx_free(&client->owner);
    cx_free(&client->reason);
    cx_free(&client->path);
    cx_free(owner);
}

bool cx_lease_acquire(cx_lease_client *client, int64_t wait_ms, cx_lease_remark *remark, void *arg,
                      cx_err *err)
{
    struct waiting waiting = {.remark = remark, .arg = arg};
    int64_t started_ms = cx_boot_ms();
    int64_t deadline_ms = started_ms + wait_ms;
    int64_t last_ms = deadline_ms > started_ms + TIMEOUT_MS ? deadline_ms : started_ms + TIMEOUT_MS;

    while (true) {
        client->settled = false;
        start_round(client);
        if (!run_until(client, is_settled, INT64_MAX, err))
            break;
        if (client->verdict.kind == CX_CLAIM_HELD)
            return true;
        cx_lease_fail_verdict(client, err);
        if ((cx_boot_ms() >= (is_passing(client) ? last_ms : deadline_ms) &&
             !is_still_contending(client)) ||
            cx_lease_is_permanent(err->code))
            break;
        tell_waiting(&waiting, err);

        int64_t again_ms = client->verdict.wake_at_ms;

        if (!is_passing(client) && again_ms > deadline_ms)
            again_ms = deadline_ms; /* one last try */
        if (!run_until(client, never_holds, again_ms, err))
            break;
    }
    if (err->code == CX_INTERRUPTED) /* in the midst of a round */
        give_back(client);
    client->round_open = false;
    client->round++;
    client->given_back = 0;
    wait_given_back(client, GIVE_BACK_MS);
    return false;
}

bool cx_lease_is_anothers(const cx_lease_client *client)
{
    return client->verdict.kind == CX_CLAIM_BUSY;
}

int64_t cx_lease_fence(const cx_lease_client *client)
{
    return client->claim.fence;
}

int64_t cx_lease_end_at_ms(const cx_lease_client *client)
{
    return cx_claim_end_at_ms(&client->claim);
}

json_t *cx_lease_describe(const cx_lease_client *client)
{
    int64_t left_ms = client->claim.valid_until_ms - cx_boot_ms();
    int64_t valid_ms = client->claim.phase == CX_CLAIM_HOLDING && left_ms > 0 ? left_ms : 0;
    json_t *granted = json_array();

    for (size_t i = 0; i < client->nodes.count; i++)
        if (client->votes[i].kind == CX_VOTE_GRANTED)
            json_array_append_new(granted, cx_json_text(cx_json_text_or_empty(
                                               client->granters[i].answer, "node_id")));
    return json_pack("{s:s, s:s, s:I, s:o, s:o, s:I, s:I, s:o}", "name", client->name, "owner",
                     client->owner, "fence", (json_int_t)client->claim.fence, "expires_at",
                     cx_json_time(cx_wall_ms() + valid_ms), "valid_seconds",
                     cx_json_figure((double)valid_ms / MS_PER_SECOND), "expected",
                     (json_int_t)client->claim.expected, "majority",
                     (json_int_t)cx_claim_majority(&client->claim), "granted_by", granted);
}

struct event_base *cx_lease_loop(cx_lease_client *client)
{
    return client->loop;
}

bool cx_lease_tend(cx_lease_client *client, cx_err *err)
{
    int64_t timeout_ms = cx_claim_timeout_ms(&client->claim);

    event_base_loop(client->loop, EVLOOP_NONBLOCK);
    if (!run_until(client, is_between_rounds, cx_boot_ms() + timeout_ms, err))
        return false;
    if (client->lost) {
        *err = client->lost_why;
        return false;
    }
    return true;
}

void cx_lease_on_lost(cx_lease_client *client, cx_lease_lost *lost, void *arg)
{
    client->on_lost = lost;
    client->lost_arg = arg;
}

bool cx_lease_release(cx_lease_client *client, cx_err *err)
{
    client->round_open = false;
    client->round++; /* what a renewal under way brings is of no interest any more */
    client->claim.phase = CX_CLAIM_OVER;
    set_wake(client, INT64_MAX);
    if (client->claim.fence == 0)
        return true;
    client->given_back = 0;
    for (size_t i = 0; i < client->nodes.count; i++)
        send_release(client, i, client->claim.fence);

    wait_given_back(client, CX_LEASE_CALL_MS);
    if ((int64_t)client->given_back >= cx_claim_majority(&client->claim))
        return true;
    return cx_fail(err, CX_NO_MAJORITY, "release %s: %zu of %" PRId64 " nodes know of it",
                   client->name, client->given_back, client->claim.expected) ||
           cx_hint(err, "on the other nodes the lease expires by itself");
}
