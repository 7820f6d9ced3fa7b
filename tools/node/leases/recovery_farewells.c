/* Nodes that left: takes their farewells, and notes for which of them the proof is missing. */
#include <string.h>

#include "base/time.h"
#include "recovery_private.h"

enum {
    ASK_AGAIN_MS = 60000, /* whether others know a farewell that is missing here */
    LEAVING_MS = 30000, /* gossip may still tell of a node that said farewell as if it were there */
};

void recovery_note_left(node_recovery *recovery, const cx_list *before, const char *node_id)
{
    if (node_id == NULL || !cx_recovery_has(recovery->core, node_id))
        return;
    cx_list_add(&recovery->unsaid, node_id);
    if (!cx_list_has(before, node_id))
        cx_list_free(&recovery->asked);
}

void recovery_forget_old_notes(node_recovery *recovery)
{
    int64_t now_ms = cx_now_ms();

    if (now_ms - recovery->asked_ms >= ASK_AGAIN_MS) {
        cx_list_free(&recovery->asked);
        recovery->asked_ms = now_ms;
    }
    if (now_ms - recovery->left_ms >= LEAVING_MS)
        cx_list_free(&recovery->leaving);
}

static void take_farewell(node_recovery *recovery, const json_t *order, const cx_farewell *read,
                          node_farewells_done *done, void *arg)
{
    if (cx_now_ms() - recovery->left_ms >= LEAVING_MS)
        cx_list_free(&recovery->leaving);
    recovery->left_ms = cx_now_ms();
    cx_list_add(&recovery->leaving, read->node_id);
    if (strcmp(read->node_id, recovery->options.node_id) != 0)
        recovery_remove_member(recovery, read->node_id);
    node_farewells_keep(recovery->farewells, read, order, done, arg);
    cx_log_write(recovery->options.log, CX_INFO, "node_left", "{s:s, s:s, s:I}", "node",
                 read->node_id, "by", read->who.name, "expected",
                 (json_int_t)node_recovery_expected(recovery));
    recovery_review(recovery);
}

static bool learn_farewell(node_recovery *recovery, const char *teller, const json_t *order,
                           bool *is_early, cx_err *err)
{
    char id[CX_FINGERPRINT_SIZE];
    bool is_news = false;
    cx_farewell read;

    if (!node_farewells_read(recovery->farewells, order, &read, &is_news, err))
        return false;
    if (!is_news)
        return true;
    if (read.expired_ms != 0) {
        const node_late_order late = {id, read.expired_ms, read.node_id};

        cx_order_id(cx_json_text_or_empty(order, "text"), id);
        node_witnesses_add(recovery->witnesses, teller, id);
        if (!node_recovery_check_witnesses(recovery, recovery->witnesses, &late, is_early, err))
            return cx_wrap(err, "the farewell of %s", read.node_id);
    }
    take_farewell(recovery, order, &read, NULL, NULL);
    return true;
}

void recovery_learn_farewells(node_recovery *recovery, const char *node_id, const json_t *answer)
{
    const json_t *order;
    size_t i;

    json_object_del(recovery->early, node_id);
    node_witnesses_begin(recovery->witnesses, node_id, answer);
    json_array_foreach (json_object_get(answer, "farewells"), i, order) {
        bool is_early = false;
        cx_err err;

        if (learn_farewell(recovery, node_id, order, &is_early, &err))
            continue;
        if (is_early)
            json_object_set_new(recovery->early, node_id, json_true());
        else
            cx_log_write(recovery->options.log, CX_WARN, "farewell_refused", "{s:s, s:o}", "node",
                         node_id, "reason", cx_json_text(err.message));
    }
}

bool node_recovery_check_witnesses(const node_recovery *recovery, const node_witnesses *witnesses,
                                   const node_late_order *order, bool *is_early, cx_err *err)
{
    int64_t expected = node_recovery_expected(recovery);
    CX_AUTO(cx_free) node_witness *nodes = cx_alloc((size_t)expected, sizeof *nodes);
    node_witness_roll roll = {.nodes = nodes,
                              .expected = expected,
                              .is_complete = cx_recovery_grants(recovery->core),
                              .joined_ms = recovery->joined_ms,
                              .stopped_ms = recovery->stopped_ms,
                              .started_ms = recovery->started_ms};
    const char *node_id;
    size_t cursor = 0;

    nodes[roll.count++] =
        (node_witness){recovery->options.node_id, node_recovery_name_of(recovery).birth};
    while ((node_id = cx_recovery_next(recovery->core, &cursor)) != NULL)
        nodes[roll.count++] = (node_witness){node_id, cx_recovery_birth(recovery->core, node_id)};
    return node_witnesses_judge(witnesses, &roll, order, cx_wall_ms(), is_early, err);
}

bool node_recovery_farewell(node_recovery *recovery, const json_t *order, cx_farewell *read,
                            bool *changed, node_farewells_done *done, void *arg, cx_err *err)
{
    if (!node_farewells_read(recovery->farewells, order, read, changed, err))
        return false;
    if (!*changed)
        return true;
    if (read->expired_ms != 0)
        return cx_fail(err, CX_CERT_EXPIRED,
                       "farewell: the certificate of its signer, %s, has expired",
                       read->who.name) ||
               cx_hint(err, "with a valid certificate: caxton cluster remove %s", read->node_id);
    take_farewell(recovery, order, read, done, arg);
    return true;
}
