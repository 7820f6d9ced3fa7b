#include "lease/recall.h"

#include <string.h>

#include "base/map.h"
#include "lease/grant.h"

/* Clocks differ in speed. */
#define LONGEST_MS (CX_LEASE_TTL_SAFE_MS + CX_LEASE_TTL_SAFE_MS / 100)

typedef struct peer {
    int64_t birth; /* 0: unknown */
    bool gone;     /* it left or was removed */
    int64_t gone_ms;
    enum { UNASKED, FAILED, BLANK, REMEMBERS } last_answer;
    bool settled;     /* it was asked after CX_RECALL_SETTLE_MS */
    bool is_informed; /* it knows that this node grants */
    bool doubted;     /* it said that our memory is not the last one */
} peer;

struct cx_recall {
    char *node_id;
    int64_t least;
    int64_t unseen;
    bool kept, lost, grants;
    bool removed; /* and came back */
    int64_t birth;
    int64_t opened_ms, granted_ms;
    cx_map *peers;
};

static bool has_memory(const cx_recall *recall)
{
    return recall->kept || recall->grants;
}

/* Notes the birth of another node's memory. A new memory counts only once its node remembers,
 * and that of a removed node only once it grants: until then the node must be told of its
 * earlier memory. */
static bool note_birth(peer *known, const cx_recall_word *word)
{
    if (word->birth <= known->birth || !word->remembers ||
        (known->birth == CX_RECALL_REMOVED && !word->grants))
        return false;
    known->birth = word->birth;
    return true;
}

/* Another node says which birth of this node's memory it knows. An older birth than ours names
 * an earlier memory: either ours was kept and the other node missed the change, or ours is new
 * and the earlier one is lost. A newer birth means that our memory is an old copy. Each node is
 * believed only once in this, because our birth is then set above the one it named: else a node
 * that was broken into could keep this one from granting for ever. */
static void note_own_birth(cx_recall *recall, peer *by, int64_t birth, int64_t now_ms)
{
    bool is_old = birth > recall->birth;

    if (is_old && by->doubted)
        return;
    by->doubted |= is_old;
    if (birth == 0 || birth == recall->birth || (recall->grants && !is_old))
        return;
    if (recall->kept && !is_old) {
        recall->removed |= birth == CX_RECALL_REMOVED;
        return;
    }
    if (recall->grants)
        recall->opened_ms = now_ms;
    recall->lost = true;
    recall->kept = recall->grants = false;
    if (is_old)
        recall->birth = birth < CX_RECALL_BIRTH_MAX ? birth + 1 : birth;
}

struct tally {
    int64_t answered, remember, settled, failed;
    int64_t witnesses; /* other nodes that may have granted a lease that is still held */
};

static struct tally count_others(const cx_recall *recall, int64_t now_ms)
{
    struct tally tally = {0};
    int64_t members = 0;
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(recall->peers, &cursor, NULL, &value)) {
        const peer *each = value;

        if (each->gone) {
            tally.witnesses += now_ms - each->gone_ms < LONGEST_MS;
            continue;
        }
        members++;
        tally.witnesses += each->last_answer != BLANK || each->birth != 0;
        tally.answered += each->last_answer == BLANK || each->last_answer == REMEMBERS;
        tally.remember += each->last_answer == REMEMBERS;
        tally.settled += each->last_answer == REMEMBERS && each->settled;
        tally.failed += each->last_answer == FAILED;
    }
    tally.witnesses += cx_recall_expected(recall) - 1 - members; /* those that nobody named yet */
    return tally;
}

/* How many other nodes must say what they remember, so that at least one of them knows of each
 * lease that is still held. */
static int64_t count_needed(const cx_recall *recall, const struct tally *tally)
{
    return (tally->witnesses + (recall->lost ? 2 : 1)) / 2;
}

static bool is_known(const cx_recall *recall, int64_t now_ms)
{
    const struct tally tally = count_others(recall, now_ms);
    int64_t expected = cx_recall_expected(recall);

    if (expected == 1) /* nobody could tell more */
        return true;
    if (recall->kept && !recall->removed)
        return tally.answered + tally.failed >= expected - 1 ||
               now_ms - recall->opened_ms >= CX_RECALL_KEPT_MS;
    if (tally.remember == 0)
        return tally.answered == expected - 1 && tally.witnesses == 0;
    return tally.answered >= (expected + 1) / 2 &&
           (recall->lost ? tally.settled : tally.remember) >= count_needed(recall, &tally);
}

/* ---- public */

cx_recall *cx_recall_open(const cx_recall_options *options, int64_t now_ms)
{
    cx_recall *recall = cx_alloc(1, sizeof *recall);

    *recall = (cx_recall){.node_id = cx_strdup(options->node_id),
                          .least = options->least,
                          .kept = options->kept && !options->lost,
                          .lost = options->lost,
                          .birth = options->birth,
                          .opened_ms = now_ms,
                          .peers = cx_map_open()};
    return recall;
}

void cx_recall_close(cx_recall **owner)
{
    cx_recall *recall = *owner;
    size_t cursor = 0;
    void *value = NULL;

    if (recall == NULL)
        return;
    while (cx_map_next(recall->peers, &cursor, NULL, &value))
        cx_free(&value);
    cx_map_close(&recall->peers);
    cx_free(&recall->node_id);
    cx_free(owner);
}

bool cx_recall_add(cx_recall *recall, const char *node_id, int64_t birth)
{
    peer *known = cx_map_get(recall->peers, node_id);

    if (strcmp(node_id, recall->node_id) == 0)
        return false;
    if (known != NULL && !known->gone) {
        if (known->birth != 0 || birth == 0)
            return false;
        known->birth = birth;
        return true;
    }
    if (known == NULL) {
        known = cx_alloc(1, sizeof *known);
        known->birth = birth;
        cx_map_put(recall->peers, node_id, known);
    }
    known->gone = false;
    return true;
}

bool cx_recall_remove(cx_recall *recall, const char *node_id, int64_t now_ms)
{
    peer *known = cx_map_get(recall->peers, node_id);

    if (known == NULL || known->gone)
        return false;
    *known = (peer){.birth = CX_RECALL_REMOVED, .gone = true, .gone_ms = now_ms};
    return true;
}

void cx_recall_set_unseen(cx_recall *recall, int64_t unseen)
{
    recall->unseen = unseen;
}

bool cx_recall_has(const cx_recall *recall, const char *node_id)
{
    const peer *known = cx_map_get(recall->peers, node_id);

    return known != NULL && !known->gone;
}

const char *cx_recall_next(const cx_recall *recall, size_t *cursor)
{
    const char *node_id = NULL;
    void *value = NULL;

    while (cx_map_next(recall->peers, cursor, &node_id, &value))
        if (!((const peer *)value)->gone)
            return node_id;
    return NULL;
}

int64_t cx_recall_expected(const cx_recall *recall)
{
    int64_t expected = 1;
    size_t cursor = 0;

    while (cx_recall_next(recall, &cursor) != NULL)
        expected++;

    if (!has_memory(recall))
        expected += recall->unseen;
    return expected < recall->least ? recall->least : expected;
}

bool cx_recall_wants(const cx_recall *recall, const char *node_id)
{
    const peer *known = cx_map_get(recall->peers, node_id);

    return known != NULL && !known->gone && !known->is_informed;
}

cx_recall_word cx_recall_say(const cx_recall *recall, const char *node_id)
{
    return (cx_recall_word){.birth = recall->birth,
                            .remembers = has_memory(recall),
                            .grants = recall->grants,
                            .your_birth = cx_recall_birth(recall, node_id)};
}

bool cx_recall_hear_question(cx_recall *recall, const char *node_id, const cx_recall_word *word,
                             int64_t now_ms)
{
    bool is_new = cx_recall_add(recall, node_id, 0);
    peer *known = cx_map_get(recall->peers, node_id);

    if (known == NULL)
        return false;
    note_own_birth(recall, known, word->your_birth, now_ms);
    return note_birth(known, word) || is_new;
}

bool cx_recall_hear_answer(cx_recall *recall, const char *node_id, const cx_recall_word *word,
                           int64_t asked_ms, int64_t now_ms)
{
    peer *known = cx_map_get(recall->peers, node_id);

    if (known == NULL || known->gone) /* it left meanwhile */
        return false;
    known->last_answer = word->remembers ? REMEMBERS : BLANK;
    known->settled = asked_ms - recall->opened_ms >= CX_RECALL_SETTLE_MS;
    known->is_informed = recall->grants && asked_ms >= recall->granted_ms;
    note_own_birth(recall, known, word->your_birth, now_ms);
    return note_birth(known, word);
}

void cx_recall_miss_answer(cx_recall *recall, const char *node_id)
{
    peer *known = cx_map_get(recall->peers, node_id);

    if (known != NULL && known->last_answer == UNASKED)
        known->last_answer = FAILED;
}

int64_t cx_recall_birth(const cx_recall *recall, const char *node_id)
{
    const peer *known = cx_map_get(recall->peers, node_id);

    return known == NULL ? 0 : known->birth;
}

cx_recall_verdict cx_recall_judge(const cx_recall *recall, int64_t now_ms)
{
    if (is_known(recall, now_ms))
        return CX_RECALL_KNOWN;
    return now_ms - recall->opened_ms >= LONGEST_MS ? CX_RECALL_OVER : CX_RECALL_ASK;
}

void cx_recall_grant(cx_recall *recall, int64_t now_ms)
{
    recall->grants = true;
    recall->granted_ms = now_ms;
}

bool cx_recall_grants(const cx_recall *recall)
{
    return recall->grants;
}

cx_recall_state cx_recall_look(const cx_recall *recall, int64_t now_ms)
{
    const struct tally tally = count_others(recall, now_ms);

    return (cx_recall_state){.kept = recall->kept,
                             .lost = recall->lost,
                             .birth = recall->birth,
                             .heard = recall->lost ? tally.settled : tally.remember,
                             .needed = count_needed(recall, &tally),
                             .left_ms = recall->opened_ms + LONGEST_MS - now_ms};
}
