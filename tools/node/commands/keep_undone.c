/* keep-undone: the messages that a restore of the queues would undo stay in them, as failed ones. */
#include <string.h>

#include "base/time.h"
#include "commands.h"
#include "node/store/queue.h"

enum { IDS_MAX = 1000 }; /* named in the answer; all are in the queues */

struct undoing {
    cx_db *restored, *replaced;
    int64_t now_ms;
    int64_t undone, repeated, cancelled;
    json_t *undone_ids, *repeated_ids;
};

/* What went on to another node is there, and not undone by a restore of this one. */
#define KEPT_ROWS(due_at)                                                                     \
    "SELECT id, lane, receiver, sender, conversation_id, performative, content, hops, reply," \
    " attempts, accepted_at, " due_at ", done_at, state, error FROM message"                  \
    " WHERE NOT (state = 'done' AND substr(lane, 1, 3) = '" NODE_LANE_OUT "') ORDER BY seq"

enum { ATTEMPTS = 9, COPIED = 13, STATE = 13, ERROR = 14 };

static void add_id(json_t *ids, const char *id)
{
    if (json_array_size(ids) < IDS_MAX)
        json_array_append_new(ids, cx_json_text(id));
}

static bool find_state(cx_db *db, const char *id, node_message_state *state, bool *found,
                       cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(db, "SELECT state FROM message WHERE id = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, id);
    return cx_step(statement, found, err) &&
           (!*found || node_message_state_parse(cx_column_text(statement, 0), state, err));
}

/* It was done, and waits again in the restored queue: its next attempt is marked as a repeat. */
static bool mark_repeated(struct undoing *undoing, const char *id, int64_t attempts, cx_err *err)
{
    undoing->repeated++;
    add_id(undoing->repeated_ids, id);
    return cx_db_run(undoing->restored,
                     "UPDATE message SET attempts = max(attempts, ?, 1) WHERE id = ?",
                     CX_ARGS(cx_integer(attempts), cx_text(id)), err);
}

/* Somebody has decided that it is not to be done: a restore does not undo that. */
static bool cancel_again(struct undoing *undoing, const char *id, cx_err *err)
{
    undoing->cancelled++;
    return cx_db_run(undoing->restored,
                     "UPDATE message SET state = 'cancelled', done_at = ? WHERE id = ?",
                     CX_ARGS(cx_integer(undoing->now_ms), cx_text(id)), err);
}

/* One that had failed, or was cancelled, stays as it is. */
static bool run_keep_undone(struct undoing *undoing, cx_statement *row, node_message_state was,
                            cx_err *err)
{
    bool stays = was == NODE_FAILED || was == NODE_CANCELLED;
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(
            undoing->restored,
            "INSERT INTO message (id, lane, receiver, sender, conversation_id,"
            " performative, content, hops, reply, attempts, accepted_at, due_at,"
            " done_at, state, error) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            &statement, err))
        return false;
    for (int i = 0; i < COPIED; i++) /* a STRICT table makes numbers of the texts again */
        cx_bind_text(statement, i + 1, cx_column_text(row, i));
    if (!stays) { /* its retention begins now */
        cx_bind_int(statement, COPIED, undoing->now_ms);
        undoing->undone++;
        add_id(undoing->undone_ids, cx_column_text(row, 0));
    }
    cx_bind_text(statement, STATE + 1, node_message_state_word(stays ? was : NODE_FAILED));
    cx_bind_text(statement, ERROR + 1, stays ? cx_column_text(row, ERROR) : NODE_UNDONE);
    return cx_run_statement(statement, err);
}

static bool compare_all(struct undoing *undoing, int64_t *kept, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    bool row = false;

    /* The second statement is for the queues of a release without due times. */
    if (!cx_db_prepare(undoing->replaced, KEPT_ROWS("due_at"), &rows, err) &&
        !cx_db_prepare(undoing->replaced, KEPT_ROWS("NULL"), &rows, err))
        return false;
    for (;;) {
        const char *id;
        node_message_state was, is = NODE_FAILED;
        bool found = false;

        if (!cx_step(rows, &row, err))
            return false;
        if (!row)
            return true;
        id = cx_column_text(rows, 0);
        if (!node_message_state_parse(cx_column_text(rows, STATE), &was, err) ||
            !find_state(undoing->restored, id, &is, &found, err))
            return false;
        if (!found) {
            (*kept)++;
            if (!run_keep_undone(undoing, rows, was, err))
                return false;
        } else if (was == NODE_DONE && !node_message_is_over(is)) {
            if (!mark_repeated(undoing, id, cx_column_int(rows, ATTEMPTS), err))
                return false;
        } else if (was == NODE_CANCELLED && is != NODE_CANCELLED && is != NODE_DONE) {
            if (!cancel_again(undoing, id, err))
                return false;
        }
    }
}

static bool count_kept(struct undoing *undoing, int64_t kept, cx_err *err)
{
    const struct {
        const char *name;
        int64_t number;
    } counters[] = {{"accepted", kept}, {"undone", undoing->undone}};

    for (size_t i = 0; i < CX_COUNT(counters); i++) {
        if (counters[i].number > 0 &&
            !cx_db_run(undoing->restored,
                       "INSERT INTO counter (name, value) VALUES (?, ?)"
                       " ON CONFLICT (name) DO UPDATE SET value = value + excluded.value",
                       CX_ARGS(cx_text(counters[i].name), cx_integer(counters[i].number)), err))
            return false;
    }
    return true;
}

static bool keep_undone(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_db_close) cx_db *restored = NULL;
    CX_AUTO(cx_db_close) cx_db *replaced = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    struct undoing undoing = {.now_ms = cx_wall_ms()};
    int64_t kept = 0;

    (void)parsed;
    if (!node_storage_open_queues(run->args[1], true, &replaced, err) ||
        !node_storage_open_queues(run->args[0], false, &restored, err))
        return false;
    undoing.replaced = replaced;
    undoing.restored = restored;
    document = json_pack("{s:b, s:o, s:o}", "changed", false, "undone_ids",
                         undoing.undone_ids = json_array(), "repeated_ids",
                         undoing.repeated_ids = json_array());
    if (!cx_db_begin(restored, err))
        return false;
    if (!compare_all(&undoing, &kept, err) || !count_kept(&undoing, kept, err) ||
        (!run->dry_run && !cx_db_commit(restored, err))) {
        cx_db_rollback(restored);
        return false;
    }
    cx_db_rollback(restored); /* a dry run's */
    json_object_set_new(document, "changed",
                        json_boolean(kept + undoing.repeated + undoing.cancelled > 0));
    json_object_set_new(document, "undone", json_integer((json_int_t)undoing.undone));
    json_object_set_new(document, "repeated", json_integer((json_int_t)undoing.repeated));
    return cx_emit(run, document, err);
}

const cx_command node_keep_undone = {
    .name = "keep-undone",
    .arguments = "RESTORED REPLACED",
    .arguments_min = 2,
    .arguments_max = 2,
    .summary = "keep the messages that a restore of the queues would undo",
    .description = "caxton restore calls this before it exchanges the data directories; no node "
                   "runs on either. A message that is in the directory REPLACED but not in "
                   "RESTORED is added to RESTORED as failed, with the error \"" NODE_UNDONE
                   "\": it counts as lost until `caxton messages retry` queues it again. A message "
                   "that was done, but is queued in RESTORED, is delivered with a higher attempt. "
                   "One that was cancelled stays cancelled.",
    .changes = true,
    .run = keep_undone,
};
