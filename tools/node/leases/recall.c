#include "recall.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "api/client.h"
#include "base/io.h"
#include "base/map.h"
#include "base/text.h"
#include "base/time.h"
#include "farewells.h"
#include "hearsay.h"
#include "lease/recall.h"
#include "loop/timer.h"
#include "recall_json.h"

enum {
    LOOK_MS = 1000,
    MS_PER_MINUTE = 60000,
    ASK_AGAIN_MS = 60000, /* whether others know a farewell that is missing here */
    LEAVING_MS = 30000, /* gossip may still tell of a node that said farewell as if it were there */
};

struct node_recall {
    node_recall_options options;
    cx_recall *core;
    int64_t file;    /* tells leases.db from a copy of it */
    int64_t counted; /* of a version that kept a number only; 0: the nodes are known */
    bool changed;    /* the others told what this node did not know */
    bool saving, warned;
    node_hearsay *hearsay;
    node_farewells *farewells;
    cx_list unsaid; /* members that gossip says have left, without a farewell */
    cx_list asked;  /* nodes that were asked for it since asked_ms */
    int64_t asked_ms;
    cx_list leaving; /* nodes that said farewell since left_ms */
    int64_t left_ms;
    cx_list unproven; /* members whose nodes have not shown their certificates */
    cx_list first;    /* those of the first list after a start without a memory */
    bool is_listed;   /* there was a list */
    bool has_peers;   /* some node has shown its certificate */
    int64_t opened_ms;
    int64_t unseen_seeds;
    struct event *timer;
};

/* ---- on disk */

/* The other nodes of the cluster, and those that belong to it no longer. No migration makes the table, since the
 * version before this one must be able to open the file: else no upgrade from there could be rolled back. */
static const char member_table[] =
    "CREATE TABLE IF NOT EXISTS member"
    " (node_id TEXT PRIMARY KEY, birth INTEGER NOT NULL, gone INTEGER NOT NULL)"
    " STRICT, WITHOUT ROWID";

bool node_recall_get(cx_db *db, const char *name, int64_t *value, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT value FROM setting WHERE name = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, name);
    if (!cx_step(statement, &row, err))
        return false;
    *value = row ? cx_column_int(statement, 0) : 0;
    return true;
}

static bool set_number(cx_db *db, const char *name, int64_t value, cx_err *err)
{
    return cx_db_run(db, "INSERT OR REPLACE INTO setting (name, value) VALUES (?, ?)",
                     CX_ARGS(cx_text(name), cx_integer(value)), err);
}

typedef struct member_job {
    node_job job;
    char *node_id; /* NULL: the number of an earlier version is done with */
    int64_t birth;
    bool gone;
    json_t *answer;
    node_recall_done *done;
    void *arg;
} member_job;

static bool save_work(node_storage *storage, node_job *base, cx_err *err)
{
    const member_job *job = (const member_job *)base;
    cx_db *db = node_storage_db(storage, NODE_LEASES_DB);

    if (job->node_id == NULL)
        return set_number(db, "members", 0, err);
    return cx_db_run(db, "INSERT OR REPLACE INTO member (node_id, birth, gone) VALUES (?, ?, ?)",
                     CX_ARGS(cx_text(job->node_id), cx_integer(job->birth), cx_integer(job->gone)),
                     err);
}

static void save_done(node_job *base)
{
    member_job *job = (member_job *)base;

    if (job->done != NULL)
        job->done(CX_TAKE(job->answer), base->ok ? NULL : &base->err, job->arg);
    cx_json_free(&job->answer);
    cx_free(&job->node_id);
    cx_free(&job);
}

static void save_members(node_recall *recall, member_job initial)
{
    member_job *job = cx_alloc(1, sizeof *job);

    *job = initial;
    job->job = (node_job){
        .work = save_work, .done = save_done, .database = NODE_LEASES_DB, .durable = true};
    node_storage_add(recall->options.storage, &job->job);
}

static void save_member(node_recall *recall, const char *node_id, bool gone)
{
    save_members(recall, (member_job){.node_id = cx_strdup(node_id),
                                      .birth = cx_recall_birth(recall->core, node_id),
                                      .gone = gone});
    recall->options.counted(recall->options.arg);
}

static void add_member(node_recall *recall, const char *node_id, int64_t birth)
{
    cx_err ignored;

    if (cx_check_id("node", node_id, &ignored) && cx_recall_add(recall->core, node_id, birth))
        save_member(recall, node_id, false);
}

static void remove_member(node_recall *recall, const char *node_id)
{
    if (cx_recall_remove(recall->core, node_id, cx_now_ms()))
        save_member(recall, node_id, true);
}

/* Made of the file's inode number and creation time: a copy has others. */
static int64_t name_file(const char *path)
{
    struct statx info;
    uint64_t name = 0;

    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &info) < 0)
        return 0;
    name = info.stx_ino;
    if (info.stx_mask & STATX_BTIME)
        name =
            name * 1000003 + (uint64_t)info.stx_btime.tv_sec * 1000000000U + info.stx_btime.tv_nsec;
    return (int64_t)(name % INT64_MAX) + 1;
}

static bool load_members(node_recall *recall, cx_db *db, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT node_id, birth, gone FROM member", &rows, err))
        return false;
    while (true) {
        const char *node_id;

        if (!cx_step(rows, &row, err))
            return false;
        if (!row)
            return true;
        node_id = cx_column_text(rows, 0);
        cx_recall_add(recall->core, node_id, cx_column_int(rows, 1));
        if (cx_column_int(rows, 2) != 0)
            cx_recall_remove(recall->core, node_id, cx_now_ms());
    }
}

typedef struct counting {
    const node_recall *recall;
    bool is_told;
} counting;

static bool is_counted(const char *node_id, void *arg)
{
    const counting *by = arg;
    const node_recall *recall = by->recall;

    return strcmp(node_id, recall->options.node_id) == 0 || cx_recall_has(recall->core, node_id) ||
           (!by->is_told && cx_list_has(&recall->unproven, node_id));
}

/* A node that remembers tells of all others; until one has, any member may be a node with a memory. */
static void count_unseen(node_recall *recall)
{
    counting by = {recall, cx_recall_look(recall->core, cx_now_ms()).heard > 0};

    cx_recall_set_unseen(recall->core,
                         recall->unseen_seeds + (by.is_told ? 0 : (int64_t)recall->unproven.count) +
                             node_hearsay_open_questions(recall->hearsay, is_counted, &by));
}

static bool load_state(node_recall *recall, cx_err *err)
{
    const node_recall_options *options = &recall->options;
    cx_db *db = node_storage_db(options->storage, NODE_LEASES_DB);
    CX_AUTO(cx_free) char *path = cx_path_join(options->data_dir, "leases.db");
    CX_AUTO(cx_free) char *carried = cx_path_join(options->data_dir, NODE_LEASES_CARRIED);
    bool is_last = cx_exists(carried), is_copy;
    int64_t remembers = 0, file = 0, birth = 0;

    if (!cx_db_exec(db, member_table, err) ||
        !node_recall_get(db, "members", &recall->counted, err) ||
        !node_recall_get(db, "birth", &birth, err) || !node_recall_get(db, "file", &file, err) ||
        !node_recall_get(db, "remembers", &remembers, err))
        return false;
    if (recall->counted > 0) /* an earlier version was here, and has stored whatever it granted */
        remembers = 1;
    recall->file = name_file(path);
    is_copy = file != 0 && file != recall->file && !is_last;
    /* The old folder of a restore may be put back: then the others know of a newer birth. */
    if (remembers == 0 || is_copy || is_last || birth == 0)
        birth = cx_wall_ms();
    recall->core = cx_recall_open(&(cx_recall_options){.node_id = options->node_id,
                                                       .least = options->bootstrap_expect,
                                                       .kept = remembers != 0,
                                                       .lost = is_copy,
                                                       .birth = birth},
                                  cx_now_ms());
    recall->hearsay = node_hearsay_open();
    recall->unseen_seeds = options->has_seeds; /* until the gossip agent tells */
    count_unseen(recall);
    return load_members(recall, db, err) &&
           node_farewells_open(options->storage, options->tls, &recall->farewells, err) &&
           (remembers == 0 || is_copy || node_recall_mark(db, node_recall_name_of(recall), err)) &&
           (!is_last || cx_remove_file(carried, err));
}

/* ---- may it grant? */

static void review(node_recall *recall)
{
    count_unseen(recall);

    cx_recall_verdict verdict = cx_recall_judge(recall->core, cx_now_ms());
    const cx_recall_state state = cx_recall_look(recall->core, cx_now_ms());

    if (cx_recall_grants(recall->core) || recall->saving)
        return;
    if (state.lost && !recall->warned)
        cx_log_write(recall->options.log, CX_WARN, "leases_forgotten", "{s:I}", "answers_needed",
                     (json_int_t)state.needed);
    recall->warned = state.lost;
    if (verdict == CX_RECALL_ASK) {
        cx_timer_set(recall->timer, LOOK_MS);
        return;
    }
    recall->saving = true;
    if (!state.kept)
        cx_log_write(recall->options.log, CX_INFO, "leases_recalled", "{s:I, s:b}", "answers",
                     (json_int_t)state.heard, "waited", verdict == CX_RECALL_OVER);
    recall->options.known(verdict == CX_RECALL_OVER, recall->changed || !state.kept,
                          recall->options.arg);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    review(arg);
}

/* ---- what travels */

static void learn_leases(node_recall *recall, const json_t *answer)
{
    int64_t now_ms = cx_now_ms();
    const json_t *item;
    size_t i;

    json_array_foreach (json_object_get(answer, "leases"), i, item) {
        cx_lease lease = {0};
        cx_err err;

        if (node_recall_parse_lease(item, now_ms, &lease, &err)) {
            recall->changed |= cx_granter_adopt(recall->options.granter, &lease);
        } else {
            cx_log_error(recall->options.log, CX_WARN, "lease_unreadable", &err);
            cx_lease_free(&lease);
        }
    }
}

/* A node that said farewell may have come back. */
static bool is_gone(const char *node_id, void *arg)
{
    const node_recall *recall = arg;

    return !cx_recall_has(recall->core, node_id);
}

/* What this node says of itself, and all that it knows: it may be all that is left. */
static json_t *answer_json(const node_recall *recall, const char *node_id)
{
    json_t *answer = node_recall_word_to_json(cx_recall_say(recall->core, node_id));
    json_t *leases = json_array(), *members = json_array();
    int64_t now_ms = cx_now_ms();
    const cx_lease *lease;
    const char *member;
    size_t cursor = 0;

    while ((lease = cx_granter_next(recall->options.granter, &cursor)) != NULL)
        json_array_append_new(leases, node_recall_lease_to_json(lease, now_ms));
    cursor = 0;
    while ((member = cx_recall_next(recall->core, &cursor)) != NULL)
        json_array_append_new(members,
                              json_pack("{s:s, s:I}", "node_id", member, "birth",
                                        (json_int_t)cx_recall_birth(recall->core, member)));
    json_object_set_new(answer, "farewells",
                        node_farewells_latest(recall->farewells, is_gone, (void *)recall));
    json_object_set_new(answer, "leases", leases);
    json_object_set_new(answer, "members", members);
    return answer;
}

/* ---- members that gossip alone tells of */

static void count_member(node_recall *recall, const char *node_id)
{
    cx_list *unproven = &recall->unproven;

    for (size_t i = 0; i < unproven->count; i++) {
        if (strcmp(unproven->items[i], node_id) != 0)
            continue;
        add_member(recall, node_id, 0);
        cx_free(&unproven->items[i]);
        unproven->items[i] = unproven->items[--unproven->count];
        review(recall);
        return;
    }
}

/* It does not answer. A node that starts without a memory, and finds no other node, may be cut off from all of them. */
static void count_silent(node_recall *recall, const char *node_id)
{
    if (!recall->has_peers && cx_list_has(&recall->first, node_id) &&
        cx_now_ms() - recall->opened_ms >= CX_RECALL_KEPT_MS)
        count_member(recall, node_id);
}

/* ---- nodes that left */

/* Gossip says that members left, which anybody can write who has its key. What proves it comes over the API, and from
 * other nodes when this one was off. */
static void note_left(node_recall *recall, const cx_list *before, const char *node_id)
{
    if (node_id == NULL || !cx_recall_has(recall->core, node_id))
        return;
    cx_list_add(&recall->unsaid, node_id);
    if (!cx_list_has(before, node_id))
        cx_list_free(&recall->asked);
}

static void forget_old_notes(node_recall *recall)
{
    int64_t now_ms = cx_now_ms();

    if (now_ms - recall->asked_ms >= ASK_AGAIN_MS) {
        cx_list_free(&recall->asked);
        recall->asked_ms = now_ms;
    }
    if (now_ms - recall->left_ms >= LEAVING_MS)
        cx_list_free(&recall->leaving);
}

static void learn_farewells(node_recall *recall, const char *node_id, const json_t *answer)
{
    const json_t *order;
    size_t i;

    json_array_foreach (json_object_get(answer, "farewells"), i, order) {
        bool changed = false;
        cx_farewell read;
        cx_err err;

        if (!node_recall_farewell(recall, order, &read, &changed, NULL, NULL, &err))
            cx_log_write(recall->options.log, CX_WARN, "farewell_refused", "{s:s, s:o}", "node",
                         node_id, "reason", cx_json_text(err.message));
    }
}

/* ---- public */

bool node_recall_open(const node_recall_options *options, node_recall **result, cx_err *err)
{
    CX_AUTO(node_recall_close) node_recall *recall = cx_alloc(1, sizeof *recall);

    recall->options = *options;
    recall->opened_ms = cx_now_ms();
    recall->timer = evtimer_new(options->loop, on_timer, recall);
    if (recall->timer == NULL)
        return cx_fail(err, CX_INTERNAL, "can't create a timer for the leases");
    if (!load_state(recall, err))
        return false;
    cx_timer_set(recall->timer, 0);
    *result = CX_TAKE(recall);
    return true;
}

void node_recall_close(node_recall **owner)
{
    node_recall *recall = *owner;

    if (recall == NULL)
        return;
    cx_recall_close(&recall->core);
    cx_list_free(&recall->unproven);
    cx_list_free(&recall->first);
    cx_list_free(&recall->unsaid);
    cx_list_free(&recall->asked);
    cx_list_free(&recall->leaving);
    node_hearsay_close(&recall->hearsay);
    node_farewells_close(&recall->farewells);
    if (recall->timer != NULL)
        event_free(recall->timer);
    cx_free(owner);
}

void node_recall_members(node_recall *recall, const json_t *answer)
{
    const json_t *gone = json_object_get(answer, "gone"), *member;
    CX_AUTO(cx_list_free) cx_list before = recall->unsaid;
    int64_t left = (int64_t)json_array_size(gone);
    cx_err ignored;
    size_t i;

    cx_list_free(&recall->unproven);
    recall->unsaid = (cx_list){0};
    forget_old_notes(recall);
    json_array_foreach (gone, i, member)
        note_left(recall, &before, json_string_value(member));
    json_array_foreach (json_object_get(answer, "members"), i, member) {
        const char *node_id = cx_json_text_or_empty(member, "node_id");

        if (strcmp(cx_json_text_or_empty(member, "status"), "left") == 0) {
            note_left(recall, &before, node_id);
            left++;
        } else if (cx_api_member_address(member)[0] !=
                       '\0' && /* else it grants nothing, as a serf agent */
                   strcmp(node_id, recall->options.node_id) != 0 &&
                   !cx_recall_has(recall->core, node_id) &&
                   !cx_list_has(&recall->leaving, node_id) &&
                   cx_check_id("node", node_id, &ignored)) {
            cx_list_add(&recall->unproven, node_id);
        }
    }
    for (i = 0; i < recall->unproven.count && !recall->is_listed; i++)
        if (!cx_recall_look(recall->core, cx_now_ms()).kept)
            cx_list_add(&recall->first, recall->unproven.items[i]);
    recall->is_listed = true;
    recall->unseen_seeds = cx_json_int_or_zero(answer, "unseen_seeds");
    count_unseen(recall);
    if (recall->counted > 0 && cx_recall_expected(recall->core) + left >= recall->counted) {
        recall->counted = 0;
        save_members(recall, (member_job){0});
    }
    review(recall);
}

int64_t node_recall_expected(const node_recall *recall)
{
    int64_t expected = cx_recall_expected(recall->core);

    return expected < recall->counted ? recall->counted : expected;
}

json_t *node_recall_nodes(const node_recall *recall)
{
    json_t *nodes;
    const char *node_id;
    size_t cursor = 0;

    if (!cx_recall_grants(recall->core))
        return NULL;
    nodes = json_array();
    while ((node_id = cx_recall_next(recall->core, &cursor)) != NULL)
        json_array_append_new(nodes, json_string(node_id));
    return json_pack("{s:I, s:o}", "expected", (json_int_t)node_recall_expected(recall), "nodes",
                     nodes);
}

void node_recall_prove(node_recall *recall, const char *node_id)
{
    recall->has_peers = true;
    count_member(recall, node_id);
}

bool node_recall_counts(const node_recall *recall, const char *node_id)
{
    return cx_recall_has(recall->core, node_id);
}

bool node_recall_grants(const node_recall *recall, cx_err *err)
{
    const cx_recall_state state = cx_recall_look(recall->core, cx_now_ms());

    if (cx_recall_grants(recall->core))
        return true;
    if (state.kept)
        return cx_fail(err, CX_BUSY, "%s has just started, and asks the others for their leases",
                       recall->options.node_id) ||
               cx_hint(err, "try again in some seconds");
    cx_fail(err, CX_BUSY,
            "%s does not know yet which leases there are: %lld other nodes have answered, %lld "
            "are needed",
            recall->options.node_id, (long long)state.heard, (long long)state.needed);
    return cx_hint(err, "start the other nodes; without them it grants leases in %lld min",
                   (long long)(state.left_ms / MS_PER_MINUTE + 1));
}

void node_recall_saved(node_recall *recall, bool ok)
{
    recall->saving = false;
    if (ok) {
        cx_recall_grant(recall->core, cx_now_ms());
        recall->options.counted(recall->options.arg);
    } else
        cx_timer_set(recall->timer, LOOK_MS);
}

node_recall_name node_recall_name_of(const node_recall *recall)
{
    return (node_recall_name){cx_recall_look(recall->core, cx_now_ms()).birth, recall->file};
}

bool node_recall_mark(cx_db *db, node_recall_name name, cx_err *err)
{
    return set_number(db, "birth", name.birth, err) && set_number(db, "file", name.file, err) &&
           set_number(db, "remembers", 1, err);
}

bool node_recall_wants(const node_recall *recall, const char *node_id)
{
    return cx_recall_wants(recall->core, node_id) || cx_list_has(&recall->unproven, node_id) ||
           (recall->unsaid.count > 0 && !cx_list_has(&recall->asked, node_id));
}

json_t *node_recall_question(const node_recall *recall, const char *node_id)
{
    return node_recall_word_to_json(cx_recall_say(recall->core, node_id));
}

void node_recall_learn(node_recall *recall, const char *node_id, const json_t *answer,
                       int64_t asked_ms)
{
    const json_t *member;
    cx_recall_word word = {0};
    cx_err err;
    size_t i;

    if (!cx_list_has(&recall->asked, node_id))
        cx_list_add(&recall->asked, node_id);
    if (answer == NULL || !node_recall_parse_word(answer, &word, &err)) {
        count_silent(recall, node_id);
        cx_recall_miss_answer(recall->core, node_id);
        review(recall);
        return;
    }
    if (cx_recall_hear_answer(recall->core, node_id, &word, asked_ms, cx_now_ms()))
        save_member(recall, node_id, false);
    if (!cx_recall_grants(recall->core)) {
        node_hearsay_begin(recall->hearsay, node_id);
        json_array_foreach (json_object_get(answer, "members"), i, member) {
            const char *told = cx_json_text_or_empty(member, "node_id");
            int64_t birth = cx_json_int_or_zero(member, "birth");

            if (cx_check_id("node", told, &err) &&
                node_hearsay_tell(recall->hearsay, node_id, told, &birth))
                add_member(recall, told, birth);
        }
        learn_leases(recall, answer);
    }
    learn_farewells(recall, node_id, answer);
    review(recall);
}

void node_recall_answer(node_recall *recall, const char *node_id, const json_t *question,
                        node_recall_done *done, void *arg)
{
    cx_recall_word word = {0};
    cx_err err;

    if (!node_recall_parse_word(question, &word, &err)) {
        done(NULL, &err, arg);
        return;
    }
    node_recall_prove(recall, node_id);
    (void)cx_recall_hear_question(recall->core, node_id, &word, cx_now_ms());
    recall->options.counted(recall->options.arg); /* it may be new */
    review(recall);
    save_members(recall, (member_job){.node_id = cx_strdup(node_id),
                                      .birth = cx_recall_birth(recall->core, node_id),
                                      .answer = answer_json(recall, node_id),
                                      .done = done,
                                      .arg = arg});
}

bool node_recall_farewell(node_recall *recall, const json_t *order, cx_farewell *read,
                          bool *changed, node_farewells_done *done, void *arg, cx_err *err)
{
    if (!node_farewells_read(recall->farewells, order, read, changed, err))
        return false;
    if (!*changed)
        return true;
    if (cx_now_ms() - recall->left_ms >= LEAVING_MS)
        cx_list_free(&recall->leaving);
    recall->left_ms = cx_now_ms();
    cx_list_add(&recall->leaving, read->node_id);
    if (strcmp(read->node_id, recall->options.node_id) != 0)
        remove_member(recall, read->node_id);
    node_farewells_keep(recall->farewells, read, order, done, arg);
    cx_log_write(recall->options.log, CX_INFO, "node_left", "{s:s, s:s, s:I}", "node",
                 read->node_id, "by", read->who.name, "expected",
                 (json_int_t)node_recall_expected(recall));
    review(recall);
    return true;
}
