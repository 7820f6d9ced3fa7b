#include "recovery.h"

#include <string.h>

#include "api/client.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"
#include "recovery_json.h"
#include "recovery_private.h"

enum {
    LOOK_MS = 1000,
    MS_PER_MINUTE = 60000,
    NOTE_RUNNING_MS = 60 * 60 * 1000, /* after a crash, the time of the stop is this exact */
};

/* ---- may it grant? */

typedef struct counting {
    const node_recovery *recovery;
    bool is_told;
} counting;

static bool is_counted(const char *node_id, void *arg)
{
    const counting *by = arg;
    const node_recovery *recovery = by->recovery;

    return strcmp(node_id, recovery->options.node_id) == 0 ||
           cx_recovery_has(recovery->core, node_id) ||
           (!by->is_told && cx_list_has(&recovery->unproven, node_id));
}

void recovery_count_unseen(node_recovery *recovery)
{
    counting by = {recovery, cx_recovery_look(recovery->core, cx_now_ms()).heard > 0};

    cx_recovery_set_unseen(
        recovery->core,
        recovery->unseen_seeds + (by.is_told ? 0 : (int64_t)recovery->unproven.count) +
            node_reported_nodes_open_questions(recovery->reported, is_counted, &by));
}

void recovery_review(node_recovery *recovery)
{
    recovery_count_unseen(recovery);
    recovery_raise_least_fence(recovery, recovery->file_fence);

    cx_recovery_verdict verdict = cx_recovery_judge(recovery->core, cx_now_ms());
    const cx_recovery_state state = cx_recovery_look(recovery->core, cx_now_ms());

    if (cx_recovery_grants(recovery->core) || recovery->saving)
        return;
    if (state.lost && !recovery->warned)
        cx_log_write(recovery->options.log, CX_WARN, "leases_forgotten", "{s:I}", "answers_needed",
                     (json_int_t)state.needed);
    recovery->warned = state.lost;
    if (verdict == CX_RECOVERY_ASK) {
        cx_timer_set(recovery->timer, LOOK_MS);
        return;
    }
    recovery->saving = true;
    if (!state.kept)
        cx_log_write(recovery->options.log, CX_INFO, "leases_recalled", "{s:I, s:b}", "answers",
                     (json_int_t)state.heard, "waited", verdict == CX_RECOVERY_OVER);
    recovery->options.known(verdict == CX_RECOVERY_OVER, recovery->changed || !state.kept,
                            recovery->options.arg);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    recovery_review(arg);
}

/* ---- what travels */

static void learn_leases(node_recovery *recovery, const json_t *answer)
{
    int64_t now_ms = cx_now_ms();
    const json_t *item;
    size_t i;

    json_array_foreach (json_object_get(answer, "leases"), i, item) {
        cx_lease lease = {0};
        cx_err err;

        if (node_recovery_parse_lease(item, now_ms, &lease, &err)) {
            recovery->changed |= cx_granter_adopt(recovery->options.granter, &lease);
        } else {
            cx_log_error(recovery->options.log, CX_WARN, "lease_unreadable", &err);
            cx_lease_free(&lease);
        }
    }
}

/* A node that was broken into must not use up the fences: half of them remain. */
static void learn_least_fence(node_recovery *recovery, const json_t *answer)
{
    int64_t fence = cx_json_int_or_zero(answer, "least_fence");

    if (fence <= cx_lease_fence_limit(0) / 2)
        recovery_raise_least_fence(recovery, fence);
}

/* A node that said farewell may have come back. */
static bool is_gone(const char *node_id, void *arg)
{
    const node_recovery *recovery = arg;

    return !cx_recovery_has(recovery->core, node_id);
}

/* What this node says of itself, and all that it knows: it may be all that is left. */
static json_t *answer_json(const node_recovery *recovery, const char *node_id)
{
    json_t *answer = node_recovery_word_to_json(cx_recovery_say(recovery->core, node_id));
    json_t *leases = json_array(), *members = json_array();
    int64_t now_ms = cx_now_ms();
    const cx_lease *lease;
    const char *member;
    size_t cursor = 0;

    while ((lease = cx_granter_next(recovery->options.granter, &cursor)) != NULL)
        json_array_append_new(leases, node_recovery_lease_to_json(lease, now_ms));
    cursor = 0;
    while ((member = cx_recovery_next(recovery->core, &cursor)) != NULL)
        json_array_append_new(members,
                              json_pack("{s:s, s:I}", "node_id", member, "birth",
                                        (json_int_t)cx_recovery_birth(recovery->core, member)));
    node_witnesses_mark(answer, recovery->joined_ms);
    json_object_set_new(answer, "farewells",
                        node_farewells_latest(recovery->farewells, is_gone, (void *)recovery));
    if (recovery->least_fence > 0)
        json_object_set_new(answer, "least_fence", json_integer(recovery->least_fence));
    json_object_set_new(answer, "leases", leases);
    json_object_set_new(answer, "members", members);
    return answer;
}

/* ---- members that gossip alone tells of */

static void count_member(node_recovery *recovery, const char *node_id)
{
    cx_list *unproven = &recovery->unproven;

    for (size_t i = 0; i < unproven->count; i++) {
        if (strcmp(unproven->items[i], node_id) != 0)
            continue;
        recovery_add_member(recovery, node_id, 0);
        cx_free(&unproven->items[i]);
        unproven->items[i] = unproven->items[--unproven->count];
        recovery_review(recovery);
        return;
    }
}

/* It does not answer. A node that starts without a memory, and finds no other node, may be cut off from all of them. */
static void count_silent(node_recovery *recovery, const char *node_id)
{
    if (!recovery->has_peers && cx_list_has(&recovery->first, node_id) &&
        cx_now_ms() - recovery->opened_ms >= CX_RECOVERY_KEPT_MS)
        count_member(recovery, node_id);
}

/* For the witnesses after the next start, which a node without peers does not need. */
static void note_running(node_recovery *recovery)
{
    size_t cursor = 0;

    recovery->noted_ms = cx_wall_ms();
    if (cx_recovery_next(recovery->core, &cursor) != NULL)
        recovery_save_members(recovery,
                              (member_job){.name = "ran_until", .number = recovery->noted_ms});
}

/* ---- public */

bool node_recovery_open(const node_recovery_options *options, node_recovery **result, cx_err *err)
{
    CX_AUTO(node_recovery_close) node_recovery *recovery = cx_alloc(1, sizeof *recovery);

    recovery->options = *options;
    recovery->opened_ms = cx_now_ms();
    recovery->started_ms = recovery->noted_ms = cx_wall_ms();
    recovery->timer = evtimer_new(options->loop, on_timer, recovery);
    if (recovery->timer == NULL)
        return cx_fail(err, CX_INTERNAL, "can't create a timer for the leases");
    if (!recovery_load_state(recovery, err))
        return false;
    node_farewells_publish_lost(recovery->farewells, options->data_dir);
    cx_timer_set(recovery->timer, 0);
    *result = CX_TAKE(recovery);
    return true;
}

void node_recovery_close(node_recovery **owner)
{
    node_recovery *recovery = *owner;

    if (recovery == NULL)
        return;
    cx_recovery_close(&recovery->core);
    cx_list_free(&recovery->unproven);
    cx_list_free(&recovery->first);
    cx_list_free(&recovery->unsaid);
    cx_list_free(&recovery->asked);
    cx_list_free(&recovery->leaving);
    cx_json_free(&recovery->early);
    node_reported_nodes_close(&recovery->reported);
    node_witnesses_close(&recovery->witnesses);
    node_farewells_close(&recovery->farewells);
    if (recovery->timer != NULL)
        event_free(recovery->timer);
    cx_free(owner);
}

void node_recovery_stop(node_recovery *recovery)
{
    note_running(recovery);
}

void node_recovery_members(node_recovery *recovery, const json_t *answer)
{
    const json_t *gone = json_object_get(answer, "gone"), *member;
    CX_AUTO(cx_list_free) cx_list before = recovery->unsaid;
    int64_t left = (int64_t)json_array_size(gone);
    cx_err ignored;
    size_t i;

    cx_list_free(&recovery->unproven);
    recovery->unsaid = (cx_list){0};
    recovery_forget_old_notes(recovery);
    if (cx_wall_ms() - recovery->noted_ms >= NOTE_RUNNING_MS)
        note_running(recovery);
    json_array_foreach (gone, i, member)
        recovery_note_left(recovery, &before, json_string_value(member));
    json_array_foreach (json_object_get(answer, "members"), i, member) {
        const char *node_id = cx_json_text_or_empty(member, "node_id");

        if (cx_json_has_text(member, "status", "left")) {
            recovery_note_left(recovery, &before, node_id);
            left++;
        } else if (cx_api_member_address(member)[0] !=
                       '\0' && /* else it grants nothing, as a serf agent */
                   strcmp(node_id, recovery->options.node_id) != 0 &&
                   !cx_recovery_has(recovery->core, node_id) &&
                   !cx_list_has(&recovery->leaving, node_id) &&
                   cx_check_id("node", node_id, &ignored)) {
            cx_list_add(&recovery->unproven, node_id);
        }
    }
    for (i = 0; i < recovery->unproven.count && !recovery->is_listed; i++)
        if (!cx_recovery_look(recovery->core, cx_now_ms()).kept)
            cx_list_add(&recovery->first, recovery->unproven.items[i]);
    recovery->is_listed = true;
    recovery->unseen_seeds = cx_json_int_or_zero(answer, "unseen_seeds");
    recovery_count_unseen(recovery);
    if (recovery->counted > 0 && cx_recovery_expected(recovery->core) + left >= recovery->counted) {
        recovery->counted = 0;
        recovery_save_members(recovery, (member_job){.name = "members"});
    }
    recovery_review(recovery);
}

int64_t node_recovery_expected(const node_recovery *recovery)
{
    int64_t expected = cx_recovery_expected(recovery->core);

    return expected < recovery->counted ? recovery->counted : expected;
}

json_t *node_recovery_nodes(const node_recovery *recovery)
{
    json_t *nodes;
    const char *node_id;
    size_t cursor = 0;

    if (!cx_recovery_grants(recovery->core))
        return NULL;
    nodes = json_array();
    while ((node_id = cx_recovery_next(recovery->core, &cursor)) != NULL)
        json_array_append_new(nodes, json_string(node_id));
    return json_pack("{s:I, s:o}", "expected", (json_int_t)node_recovery_expected(recovery),
                     "nodes", nodes);
}

void node_recovery_prove(node_recovery *recovery, const char *node_id)
{
    recovery->has_peers = true;
    count_member(recovery, node_id);
}

bool node_recovery_counts(const node_recovery *recovery, const char *node_id)
{
    return cx_recovery_has(recovery->core, node_id);
}

const char *node_recovery_next(const node_recovery *recovery, size_t *cursor)
{
    return cx_recovery_next(recovery->core, cursor);
}

void node_recovery_list(const node_recovery *recovery, cx_list *nodes)
{
    const char *node_id;
    size_t cursor = 0;

    while ((node_id = cx_recovery_next(recovery->core, &cursor)) != NULL)
        cx_list_add(nodes, node_id);
}

json_t *node_recovery_lost(const node_recovery *recovery)
{
    return node_farewells_lost(recovery->farewells);
}

int64_t node_recovery_joined_ms(const node_recovery *recovery)
{
    return recovery->joined_ms;
}

bool node_recovery_grants(const node_recovery *recovery, cx_err *err)
{
    const cx_recovery_state state = cx_recovery_look(recovery->core, cx_now_ms());

    if (cx_recovery_grants(recovery->core))
        return true;
    if (state.kept)
        return cx_fail(err, CX_BUSY, "%s has just started, and asks the others for their leases",
                       recovery->options.node_id) ||
               cx_hint(err, "try again in some seconds");
    cx_fail(err, CX_BUSY,
            "%s does not know yet which leases there are: %lld other nodes have answered, %lld "
            "are needed",
            recovery->options.node_id, (long long)state.heard, (long long)state.needed);
    return cx_hint(err, "start the other nodes; without them it grants leases in %lld min",
                   (long long)(state.left_ms / MS_PER_MINUTE + 1));
}

void node_recovery_saved(node_recovery *recovery, bool ok)
{
    recovery->saving = false;
    if (ok) {
        cx_recovery_grant(recovery->core, cx_now_ms());
        recovery->options.counted(recovery->options.arg);
    } else
        cx_timer_set(recovery->timer, LOOK_MS);
}

node_recovery_name node_recovery_name_of(const node_recovery *recovery)
{
    return (node_recovery_name){cx_recovery_look(recovery->core, cx_now_ms()).birth,
                                recovery->file};
}

bool node_recovery_wants(const node_recovery *recovery, const char *node_id)
{
    return cx_recovery_wants(recovery->core, node_id) ||
           cx_list_has(&recovery->unproven, node_id) ||
           json_object_get(recovery->early, node_id) != NULL ||
           (recovery->unsaid.count > 0 && !cx_list_has(&recovery->asked, node_id));
}

json_t *node_recovery_question(const node_recovery *recovery, const char *node_id)
{
    return node_recovery_word_to_json(cx_recovery_say(recovery->core, node_id));
}

void node_recovery_learn(node_recovery *recovery, const char *node_id, const json_t *answer,
                         int64_t asked_ms)
{
    const json_t *member;
    cx_recovery_word word = {0};
    cx_err err;
    size_t i;

    if (!cx_list_has(&recovery->asked, node_id))
        cx_list_add(&recovery->asked, node_id);
    if (answer == NULL || !node_recovery_parse_word(answer, &word, &err)) {
        count_silent(recovery, node_id);
        cx_recovery_miss_answer(recovery->core, node_id);
        recovery_review(recovery);
        return;
    }
    learn_least_fence(recovery, answer);
    if (cx_recovery_hear_answer(recovery->core, node_id, &word, asked_ms, cx_now_ms()))
        recovery_save_member(recovery, node_id, false);
    if (!cx_recovery_grants(recovery->core)) {
        node_reported_nodes_begin(recovery->reported, node_id);
        json_array_foreach (json_object_get(answer, "members"), i, member) {
            const char *told = cx_json_text_or_empty(member, "node_id");
            int64_t birth = cx_json_int_or_zero(member, "birth");

            if (cx_check_id("node", told, &err) &&
                node_reported_nodes_add(recovery->reported, node_id, told, &birth))
                recovery_add_member(recovery, told, birth);
        }
        learn_leases(recovery, answer);
    }
    recovery_learn_farewells(recovery, node_id, answer);
    recovery_review(recovery);
}

void node_recovery_answer(node_recovery *recovery, const char *node_id, const json_t *question,
                          node_recovery_done *done, void *arg)
{
    cx_recovery_word word = {0};
    cx_err err;

    if (!node_recovery_parse_word(question, &word, &err)) {
        done(NULL, &err, arg);
        return;
    }
    node_recovery_prove(recovery, node_id);
    (void)cx_recovery_hear_question(recovery->core, node_id, &word, cx_now_ms());
    recovery->options.counted(recovery->options.arg); /* it may be new */
    recovery_review(recovery);
    recovery_save_members(recovery,
                          (member_job){.node_id = cx_strdup(node_id),
                                       .birth = cx_recovery_birth(recovery->core, node_id),
                                       .answer = answer_json(recovery, node_id),
                                       .done = done,
                                       .arg = arg});
}
