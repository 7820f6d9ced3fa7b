#include "starts.h"

#include <string.h>

#include "api/client.h"
#include "base/rng.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"
#include "pki/peer.h"

enum {
    CALL_MS = 2000,
    CONNECT_MS = 1000,
    TRANSFERS_MAX = 64,
    ANSWER_MAX = 256 * 1024,
    MORE_MS = 100,   /* without a majority for so long, one more node is asked */
    SOON_MS = 20,    /* what is finished waits so long for starts to go along with */
    LATER_MS = 500,  /* and so long for nodes that need not be asked */
    AGAIN_MS = 5000, /* and so long after it could not be told */
    PURGE_MS = 10000,
    SILENT_MS = 60000, /* who did not answer the last time counts as that slow */
};

/* A node that remembers starts. */
typedef struct keeper {
    char *node_id, *api; /* api NULL: this node */
    bool listed;         /* in the members' list that is being read */
    bool busy;           /* a request is under way */
    bool silent;         /* the last request had no answer */
    bool chosen;         /* it is among those that are asked */
    int64_t asked_ms;
    double answer_ms;  /* how long it takes, smoothed */
    struct call *next; /* the next request; NULL: there is nothing to tell */
    int64_t tell_ms;   /* then it goes, at the latest */
} keeper;

/* One request. */
typedef struct call {
    node_starts *starts;
    char *node_id;
    node_start_news news;
    uint64_t *deliveries; /* of each start */
} call;

/* Messages that are given to an agent together. */
typedef struct delivery {
    struct delivery *next;
    uint64_t id; /* of this question: answers to an earlier one count no more */
    char *agent;
    node_start *starts;
    node_start_answer *answers;
    size_t count;
    int64_t answered; /* by so many nodes */
    cx_list asked;    /* nodes that answered or may still do so */
    int64_t more_ms;  /* then one more is asked */
    node_starts_begun *done;
    void *arg;
} delivery;

struct node_starts {
    node_starts_options options;
    cx_http_loop *http;
    keeper **keepers; /* the first one is this node */
    size_t keeper_count;
    delivery *deliveries;
    uint64_t last_delivery;
    cx_rng rng;
    struct event *tick, *purge_timer;
    int64_t tick_ms; /* INT64_MAX: it is not set */
    bool stopped;
};

/* ---- purging */

static void on_purged(bool has_more, void *arg)
{
    node_starts *starts = arg;

    cx_timer_set(starts->purge_timer, has_more ? MORE_MS : PURGE_MS);
}

static void on_purge(evutil_socket_t fd, short what, void *arg)
{
    node_starts *starts = arg;

    (void)fd;
    (void)what;
    node_starts_db_purge(starts->options.storage, cx_wall_ms() - starts->options.retention_ms,
                         on_purged, starts);
}

/* ---- the next request to a node */

static void wake_at(node_starts *starts, int64_t at_ms)
{
    int64_t wait_ms = at_ms - cx_now_ms();

    if (starts->stopped || at_ms >= starts->tick_ms)
        return;
    starts->tick_ms = at_ms;
    cx_timer_set(starts->tick, wait_ms > 0 ? wait_ms : 0);
}

static void free_call(call *ended)
{
    node_start_news_free(&ended->news);
    cx_free(&ended->deliveries);
    cx_free(&ended->node_id);
    cx_free(&ended);
}

static call *next_call(node_starts *starts, keeper *to)
{
    if (to->next == NULL) {
        to->next = cx_alloc(1, sizeof *to->next);
        to->next->starts = starts;
        to->next->node_id = cx_strdup(to->node_id);
        to->tell_ms = INT64_MAX;
    }
    return to->next;
}

/* False: there is no room for them in the next request. */
static bool add_starts(node_starts *starts, keeper *to, const delivery *told)
{
    call *next = next_call(starts, to);
    size_t count = next->news.start_count;

    if (count + told->count > NODE_STARTS_MAX)
        return false;
    next->news.starts =
        cx_realloc(next->news.starts, count + told->count, sizeof *next->news.starts);
    next->deliveries = cx_realloc(next->deliveries, count + told->count, sizeof *next->deliveries);
    for (size_t i = 0; i < told->count; i++) {
        next->news.starts[count + i] = told->starts[i];
        next->news.starts[count + i].message = cx_strdup(told->starts[i].message);
        next->deliveries[count + i] = told->id;
    }
    next->news.start_count += told->count;
    to->tell_ms = 0;
    return true;
}

/* A node that is away for long misses some of them: a majority knows. */
static void add_finished(node_starts *starts, keeper *to, const char *message, int64_t tell_ms)
{
    call *next = next_call(starts, to);

    if (next->news.finished.count < NODE_STARTS_MAX)
        cx_list_add(&next->news.finished, message);
    if (tell_ms < to->tell_ms)
        to->tell_ms = tell_ms;
    wake_at(starts, to->tell_ms);
}

/* ---- deliveries */

static int64_t majority_of(const node_starts *starts)
{
    return node_leases_expected(starts->options.leases) / 2 + 1;
}

static delivery *find_delivery(const node_starts *starts, uint64_t id)
{
    delivery *found = starts->deliveries;

    while (found != NULL && found->id != id)
        found = found->next;
    return found;
}

static void end_delivery(node_starts *starts, delivery *ended, bool answered)
{
    delivery **at = &starts->deliveries;

    while (*at != ended)
        at = &(*at)->next;
    *at = ended->next;
    ended->done(answered ? ended->answers : NULL, ended->arg);
    for (size_t i = 0; i < ended->count; i++)
        cx_free(&ended->starts[i].message);
    cx_free(&ended->starts);
    cx_free(&ended->answers);
    cx_list_free(&ended->asked);
    cx_free(&ended->agent);
    cx_free(&ended);
}

/* This node is the quickest: no request is sent. */
static double slowness_of(const keeper *asked)
{
    double waits_ms = asked->busy ? (double)(cx_now_ms() - asked->asked_ms) : 0;

    if (asked->api == NULL)
        return -1;
    return (waits_ms > asked->answer_ms ? waits_ms : asked->answer_ms) +
           (asked->silent ? SILENT_MS : 0);
}

static void send_next(node_starts *starts, keeper *to);

/* Asks the quickest node that was not asked yet; false: there is none. */
static bool ask_one_more(node_starts *starts, delivery *told)
{
    keeper *best = NULL;

    for (size_t i = 0; i < starts->keeper_count; i++) {
        keeper *each = starts->keepers[i];

        /* What a member knows that does not count as a node makes no majority. */
        if ((each->api == NULL || node_leases_counts(starts->options.leases, each->node_id)) &&
            !cx_list_has(&told->asked, each->node_id) &&
            (best == NULL || slowness_of(each) < slowness_of(best)))
            best = each;
    }
    if (best == NULL || !add_starts(starts, best, told))
        return false;
    cx_list_add(&told->asked, best->node_id);
    best->chosen = true;
    send_next(starts, best);
    return true;
}

/* It may be asked again later. */
static void forget_asked(delivery *told, const char *node_id)
{
    for (size_t i = 0; i < told->asked.count; i++) {
        if (strcmp(told->asked.items[i], node_id) != 0)
            continue;
        cx_free(&told->asked.items[i]);
        told->asked.items[i] = told->asked.items[--told->asked.count];
        return;
    }
}

/* ---- requests */

static keeper *find_keeper(const node_starts *starts, const char *node_id)
{
    for (size_t i = 0; i < starts->keeper_count; i++)
        if (strcmp(starts->keepers[i]->node_id, node_id) == 0)
            return starts->keepers[i];
    return NULL;
}

static void ask_majority(node_starts *starts, delivery *told)
{
    told->id = ++starts->last_delivery;
    told->answered = 0;
    cx_list_free(&told->asked);
    for (size_t i = 0; i < told->count; i++)
        told->answers[i] = (node_start_answer){.finished = told->answers[i].finished};
    for (size_t i = 0; i < starts->keeper_count; i++)
        starts->keepers[i]->chosen = false;
    for (int64_t i = majority_of(starts); i > 0; i--)
        ask_one_more(starts, told);
    told->more_ms = cx_now_ms() + MORE_MS;
    wake_at(starts, told->more_ms);
}

/* Whether a majority has the same attempt for each message; else the highest is told next. */
static bool have_agreed(delivery *told)
{
    bool same = true;

    for (size_t i = 0; i < told->count; i++) {
        told->starts[i].attempt = told->answers[i].attempt;
        same &= told->answers[i].finished || !told->answers[i].differs;
    }
    return same;
}

/* answers NULL: it said nothing. */
static void take_answers(const call *ended, const node_start_answer *answers)
{
    node_starts *starts = ended->starts;

    for (size_t i = 0, next; i < ended->news.start_count; i = next) {
        delivery *told = find_delivery(starts, ended->deliveries[i]);

        for (next = i;
             next < ended->news.start_count && ended->deliveries[next] == ended->deliveries[i];
             next++)
            if (told != NULL && answers != NULL)
                node_start_answer_add(&told->answers[next - i], &answers[next]);
        if (told == NULL)
            continue;
        if (answers == NULL) {
            ask_one_more(starts, told);
            forget_asked(told, ended->node_id);
        } else if (++told->answered >= majority_of(starts)) {
            if (have_agreed(told))
                end_delivery(starts, told, true);
            else
                ask_majority(starts, told);
        }
    }
}

static void end_call(call *ended, const node_start_answer *answers)
{
    node_starts *starts = ended->starts;
    keeper *from = find_keeper(starts, ended->node_id);

    if (from != NULL) {
        from->busy = false;
        from->silent = answers == NULL;
        from->answer_ms = (from->answer_ms * 7 + (double)(cx_now_ms() - from->asked_ms)) / 8;
    }
    if (!starts->stopped)
        take_answers(ended, answers);
    /* What is finished is told again. */
    for (size_t i = 0; from != NULL && answers == NULL && i < ended->news.finished.count; i++)
        add_finished(starts, from, ended->news.finished.items[i], cx_now_ms() + AGAIN_MS);
    free_call(ended);
    if (from != NULL && !starts->stopped)
        send_next(starts, from);
}

static void on_learned(const node_start_answer *answers, const cx_err *err, void *arg)
{
    call *ended = arg;

    if (err != NULL && !ended->starts->keepers[0]->silent)
        cx_log_error(ended->starts->options.log, CX_ERROR, "starts_failed", err);
    end_call(ended, answers);
}

static bool read_answer(const call *ended, const cx_http_answer *answer, node_start_answer *answers,
                        cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (answer->status == 0) {
        *err = answer->error;
        return false;
    }
    if (!cx_json_parse(cx_buffer_bytes(&answer->body), ANSWER_MAX, ended->node_id, &document, err))
        return false;
    if (answer->status != 200)
        return cx_err_from_json(document, err);
    return node_start_answers_parse(json_object_get(document, "starts"), answers,
                                    ended->news.start_count, err);
}

static void on_answer(cx_http_answer *answer, void *arg)
{
    call *ended = arg;
    CX_AUTO(cx_free)
    node_start_answer *answers = cx_alloc(ended->news.start_count + 1, sizeof *answers);
    const keeper *from = find_keeper(ended->starts, ended->node_id);
    cx_err err;
    bool good = read_answer(ended, answer, answers, &err);

    if (!good && !ended->starts->stopped && from != NULL && !from->silent)
        cx_log_write(ended->starts->options.log, CX_INFO, "starts_untold", "{s:s, s:o}", "node",
                     ended->node_id, "reason", cx_json_text(err.message));
    end_call(ended, good ? answers : NULL);
}

static void post_news(call *news_call, const char *api)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    node_starts *starts = news_call->starts;
    CX_AUTO(cx_json_free) json_t *json = node_start_news_to_json(&news_call->news);
    CX_AUTO(cx_free) char *text = cx_json_line(json);

    cx_peer_ask(starts->http,
                &(cx_peer){starts->options.tls, news_call->node_id, api, "/api/v1/starts"},
                &(cx_http_request){.method = "POST",
                                   .headers = headers,
                                   .body = cx_bytes_of(text),
                                   .answer_max = ANSWER_MAX,
                                   .timeout_ms = CALL_MS,
                                   .connect_timeout_ms = CONNECT_MS},
                on_answer, news_call);
}

/* Unless a request to it is under way, or what there is to tell may wait. */
static void send_next(node_starts *starts, keeper *to)
{
    call *next = to->next;

    if (next == NULL || to->busy)
        return;
    if (to->tell_ms > cx_now_ms()) {
        wake_at(starts, to->tell_ms);
        return;
    }
    to->next = NULL;
    to->busy = true;
    to->asked_ms = cx_now_ms();
    if (to->api != NULL)
        post_news(next, to->api);
    else
        node_starts_learn(starts, &next->news, on_learned, next);
}

/* ---- time */

static void look_at_delivery(node_starts *starts, delivery *told)
{
    if (!node_held_leases_is_valid(starts->options.held_leases, told->agent)) {
        end_delivery(starts, told, false);
        return;
    }
    if (told->more_ms <= cx_now_ms()) {
        told->more_ms = cx_now_ms() + MORE_MS;
        ask_one_more(starts, told);
    }
    wake_at(starts, told->more_ms);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    node_starts *starts = arg;
    delivery *next;

    (void)fd;
    (void)what;
    starts->tick_ms = INT64_MAX;
    for (delivery *each = starts->deliveries; each != NULL; each = next) {
        next = each->next;
        look_at_delivery(starts, each);
    }
    for (size_t i = 0; i < starts->keeper_count; i++)
        send_next(starts, starts->keepers[i]);
}

/* ---- the nodes */

static keeper *add_keeper(node_starts *starts, const char *node_id)
{
    keeper *added = cx_alloc(1, sizeof *added);

    added->node_id = cx_strdup(node_id);
    starts->keepers =
        cx_realloc(starts->keepers, starts->keeper_count + 1, sizeof *starts->keepers);
    starts->keepers[starts->keeper_count++] = added;
    return added;
}

static void free_keeper(keeper *gone)
{
    if (gone->next != NULL)
        free_call(gone->next);
    cx_free(&gone->node_id);
    cx_free(&gone->api);
    cx_free(&gone);
}

static void list_keeper(node_starts *starts, const json_t *member)
{
    const char *node_id = cx_json_text_or_empty(member, "node_id");
    const char *api = cx_api_member_address(member);
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port = 0;
    keeper *known;
    cx_err ignored;

    if (strcmp(node_id, starts->options.node_id) == 0 || !cx_check_id("node", node_id, &ignored) ||
        cx_json_has_text(member, "status", "left") ||
        !cx_parse_host_port(api, 0, &host, &port, &ignored))
        return;
    known = find_keeper(starts, node_id);
    if (known == NULL)
        known = add_keeper(starts, node_id);
    known->listed = true;
    cx_free(&known->api);
    known->api = cx_strdup(api);
}

/* What waited for it was never told: if it comes back, it may be asked. A request that is under way ends by itself. */
static void drop_keeper(node_starts *starts, keeper *gone)
{
    for (size_t i = 0; gone->next != NULL && i < gone->next->news.start_count; i++) {
        delivery *told = find_delivery(starts, gone->next->deliveries[i]);

        if (told != NULL)
            forget_asked(told, gone->node_id);
    }
    free_keeper(gone);
}

void node_starts_members(node_starts *starts, const json_t *answer)
{
    const json_t *member;
    size_t at, kept = 1;

    json_array_foreach (json_object_get(answer, "members"), at, member)
        list_keeper(starts, member);
    for (size_t i = 1; i < starts->keeper_count; i++) {
        keeper *each = starts->keepers[i];

        if (!each->listed) {
            drop_keeper(starts, each);
            continue;
        }
        each->listed = false;
        starts->keepers[kept++] = each;
    }
    starts->keeper_count = kept;
}

/* ---- public */

node_starts *node_starts_open(const node_starts_options *options)
{
    node_starts *starts = cx_alloc(1, sizeof *starts);
    uint64_t seed = 0;

    cx_random(&seed, sizeof seed);
    starts->rng = cx_rng_seed(seed);
    starts->options = *options;
    starts->http = cx_http_loop_open(options->loop, TRANSFERS_MAX);
    starts->tick = evtimer_new(options->loop, on_tick, starts);
    starts->tick_ms = INT64_MAX;
    starts->purge_timer = evtimer_new(options->loop, on_purge, starts);
    cx_timer_set(starts->purge_timer, PURGE_MS);
    add_keeper(starts, options->node_id);
    return starts;
}

void node_starts_flush(node_starts *starts)
{
    for (size_t i = 0; i < starts->keeper_count; i++) {
        starts->keepers[i]->tell_ms = 0;
        send_next(starts, starts->keepers[i]);
    }
}

void node_starts_stop(node_starts *starts)
{
    starts->stopped = true;
    event_del(starts->tick);
    event_del(starts->purge_timer);
    cx_http_loop_close(&starts->http);
    while (starts->deliveries != NULL)
        end_delivery(starts, starts->deliveries, false);
}

void node_starts_close(node_starts **owner)
{
    node_starts *starts = *owner;

    if (starts == NULL)
        return;
    for (size_t i = 0; i < starts->keeper_count; i++)
        free_keeper(starts->keepers[i]);
    cx_free(&starts->keepers);
    event_free(starts->tick);
    event_free(starts->purge_timer);
    cx_free(owner);
}

void node_starts_set_retention(node_starts *starts, int64_t retention_ms)
{
    starts->options.retention_ms = retention_ms;
}

void node_starts_begin(node_starts *starts, const char *agent, const node_message *messages,
                       size_t count, node_starts_begun *done, void *arg)
{
    delivery *told;

    if (starts->stopped) {
        done(NULL, arg);
        return;
    }
    told = cx_alloc(1, sizeof *told);
    told->agent = cx_strdup(agent);
    told->starts = cx_alloc(count, sizeof *told->starts);
    told->answers = cx_alloc(count, sizeof *told->answers);
    told->count = count;
    told->done = done;
    told->arg = arg;
    for (size_t i = 0; i < count; i++)
        told->starts[i] =
            (node_start){.message = node_message_name(&messages[i]),
                         .delivery = 1 + (int64_t)cx_rng_below(&starts->rng, NODE_DELIVERY_MAX),
                         .attempt = node_message_attempt(&messages[i])};
    told->next = starts->deliveries;
    starts->deliveries = told;
    ask_majority(starts, told);
}

void node_starts_finish(node_starts *starts, const node_message *message)
{
    CX_AUTO(cx_free) char *name = node_message_name(message);
    int64_t now_ms = cx_now_ms();

    for (size_t i = 0; i < starts->keeper_count; i++) {
        keeper *each = starts->keepers[i];

        add_finished(starts, each, name, now_ms + (each->chosen ? SOON_MS : LATER_MS));
    }
}

void node_starts_learn(node_starts *starts, const node_start_news *news, node_starts_learned *done,
                       void *arg)
{
    node_starts_db_learn(starts->options.storage, news, done, arg);
}
