#include "recovery_rules.h"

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
    bool settled;     /* it was asked after CX_RECOVERY_SETTLE_MS */
    bool is_informed; /* it knows that this node grants */
    bool doubted;     /* it said that our memory is not the last one */
} peer;

struct cx_recovery {
    char *node_id;
    int64_t least;
    int64_t unseen;
    bool kept, lost, grants;
    bool removed; /* and came back */
    int64_t birth;
    int64_t opened_ms, granted_ms;
    cx_map *peers;
};

static bool has_memory(const cx_recovery *recovery)
{
    return recovery->kept || recovery->grants;
}

/* Notes the birth of another node's memory. A new memory counts only once its node remembers,
 * and that of a removed node only once it grants: until then the node must be told of its
 * earlier memory. */
static bool note_birth(peer *known, const cx_recovery_word *word)
{
    if (word->birth <= known->birth || !word->remembers ||
        (known->birth == CX_RECOVERY_REMOVED && !word->grants))
        return false;
    known->birth = word->birth;
    return true;
}

/* Another node says which birth of this node's memory it knows. An older birth than ours names
 * an earlier memory: either ours was kept and the other node missed the change, or ours is new
 * and the earlier one is lost. A newer birth means that our memory is an old copy. Each node is
 * believed only once in this, because our birth is then set above the one it named: else a node
 * that was broken into could keep this one from granting for ever. */
static void note_own_birth(cx_recovery *recovery, peer *by, int64_t birth, int64_t now_ms)
{
    bool is_old = birth > recovery->birth;

    if (is_old && by->doubted)
        return;
    by->doubted |= is_old;
    if (birth == 0 || birth == recovery->birth || (recovery->grants && !is_old))
        return;
    if (recovery->kept && !is_old) {
        recovery->removed |= birth == CX_RECOVERY_REMOVED;
        return;
    }
    if (recovery->grants)
        recovery->opened_ms = now_ms;
    recovery->lost = true;
    recovery->kept = recovery->grants = false;
    if (is_old)
        recovery->birth = birth < CX_RECOVERY_BIRTH_MAX ? birth + 1 : birth;
}

struct tally {
    int64_t answered, remember, settled, failed;
    int64_t witnesses; /* other nodes that may have granted a lease that is still held */
};

static struct tally count_others(const cx_recovery *recovery, int64_t now_ms)
{
    struct tally tally = {0};
    int64_t members = 0;
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(recovery->peers, &cursor, NULL, &value)) {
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
    tally.witnesses +=
        cx_recovery_expected(recovery) - 1 - members; /* those that nobody named yet */
    return tally;
}

/* How many other nodes must say what they remember, so that at least one of them knows of each
 * lease that is still held. */
static int64_t count_needed(const cx_recovery *recovery, const struct tally *tally)
{
    return (tally->witnesses + (recovery->lost ? 2 : 1)) / 2;
}

static bool is_known(const cx_recovery *recovery, int64_t now_ms)
{
    const struct tally tally = count_others(recovery, now_ms);
    int64_t expected = cx_recovery_expected(recovery);

    if (expected == 1) /* nobody could tell more */
        return true;
    if (recovery->kept && !recovery->removed)
        return tally.answered + tally.failed >= expected - 1 ||
               now_ms - recovery->opened_ms >= CX_RECOVERY_KEPT_MS;
    if (tally.remember == 0)
        return tally.answered == expected - 1 && tally.witnesses == 0;
    return tally.answered >= (expected + 1) / 2 &&
           (recovery->lost ? tally.settled : tally.remember) >= count_needed(recovery, &tally);
}

/* ---- public */

cx_recovery *cx_recovery_open(const cx_recovery_options *options, int64_t now_ms)
{
    cx_recovery *recovery = cx_alloc(1, sizeof *recovery);

    *recovery = (cx_recovery){.node_id = cx_strdup(options->node_id),
                              .least = options->least,
                              .kept = options->kept && !options->lost,
                              .lost = options->lost,
                              .birth = options->birth,
                              .opened_ms = now_ms,
                              .peers = cx_map_open()};
    return recovery;
}

void cx_recovery_close(cx_recovery **owner)
{
    cx_recovery *recovery = *owner;
    size_t cursor = 0;
    void *value = NULL;

    if (recovery == NULL)
        return;
    while (cx_map_next(recovery->peers, &cursor, NULL, &value))
        cx_free(&value);
    cx_map_close(&recovery->peers);
    cx_free(&recovery->node_id);
    cx_free(owner);
}

bool cx_recovery_add(cx_recovery *recovery, const char *node_id, int64_t birth)
{
    peer *known = cx_map_get(recovery->peers, node_id);

    if (strcmp(node_id, recovery->node_id) == 0)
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
        cx_map_put(recovery->peers, node_id, known);
    }
    known->gone = false;
    return true;
}

bool cx_recovery_remove(cx_recovery *recovery, const char *node_id, int64_t now_ms)
{
    peer *known = cx_map_get(recovery->peers, node_id);

    if (known == NULL || known->gone)
        return false;
    *known = (peer){.birth = CX_RECOVERY_REMOVED, .gone = true, .gone_ms = now_ms};
    return true;
}

void cx_recovery_set_unseen(cx_recovery *recovery, int64_t unseen)
{
    recovery->unseen = unseen;
}

void cx_recovery_lower_least(cx_recovery *recovery, int64_t least)
{
    if (least < recovery->least)
        recovery->least = least;
}

bool cx_recovery_has(const cx_recovery *recovery, const char *node_id)
{
    const peer *known = cx_map_get(recovery->peers, node_id);

    return known != NULL && !known->gone;
}

const char *cx_recovery_next(const cx_recovery *recovery, size_t *cursor)
{
    const char *node_id = NULL;
    void *value = NULL;

    while (cx_map_next(recovery->peers, cursor, &node_id, &value))
        if (!((const peer *)value)->gone)
            return node_id;
    return NULL;
}

int64_t cx_recovery_expected(const cx_recovery *recovery)
{
    int64_t expected = 1;
    size_t cursor = 0;

    while (cx_recovery_next(recovery, &cursor) != NULL)
        expected++;

    if (!has_memory(recovery))
        expected += recovery->unseen;
    return expected < recovery->least ? recovery->least : expected;
}

bool cx_recovery_wants(const cx_recovery *recovery, const char *node_id)
{
    const peer *known = cx_map_get(recovery->peers, node_id);

    return known != NULL && !known->gone && !known->is_informed;
}

cx_recovery_word cx_recovery_say(const cx_recovery *recovery, const char *node_id)
{
    return (cx_recovery_word){.birth = recovery->birth,
                              .remembers = has_memory(recovery),
                              .grants = recovery->grants,
                              .your_birth = cx_recovery_birth(recovery, node_id)};
}

bool cx_recovery_hear_question(cx_recovery *recovery, const char *node_id,
                               const cx_recovery_word *word, int64_t now_ms)
{
    bool is_new = cx_recovery_add(recovery, node_id, 0);
    peer *known = cx_map_get(recovery->peers, node_id);

    if (known == NULL)
        return false;
    note_own_birth(recovery, known, word->your_birth, now_ms);
    return note_birth(known, word) || is_new;
}

bool cx_recovery_hear_answer(cx_recovery *recovery, const char *node_id,
                             const cx_recovery_word *word, int64_t asked_ms, int64_t now_ms)
{
    peer *known = cx_map_get(recovery->peers, node_id);

    if (known == NULL || known->gone) /* it left meanwhile */
        return false;
    known->last_answer = word->remembers ? REMEMBERS : BLANK;
    known->settled = asked_ms - recovery->opened_ms >= CX_RECOVERY_SETTLE_MS;
    known->is_informed = recovery->grants && asked_ms >= recovery->granted_ms;
    note_own_birth(recovery, known, word->your_birth, now_ms);
    return note_birth(known, word);
}

void cx_recovery_miss_answer(cx_recovery *recovery, const char *node_id)
{
    peer *known = cx_map_get(recovery->peers, node_id);

    if (known != NULL && known->last_answer == UNASKED)
        known->last_answer = FAILED;
}

int64_t cx_recovery_birth(const cx_recovery *recovery, const char *node_id)
{
    const peer *known = cx_map_get(recovery->peers, node_id);

    return known == NULL ? 0 : known->birth;
}

cx_recovery_verdict cx_recovery_judge(const cx_recovery *recovery, int64_t now_ms)
{
    if (is_known(recovery, now_ms))
        return CX_RECOVERY_KNOWN;
    return now_ms - recovery->opened_ms >= LONGEST_MS ? CX_RECOVERY_OVER : CX_RECOVERY_ASK;
}

void cx_recovery_grant(cx_recovery *recovery, int64_t now_ms)
{
    recovery->grants = true;
    recovery->granted_ms = now_ms;
}

bool cx_recovery_grants(const cx_recovery *recovery)
{
    return recovery->grants;
}

cx_recovery_state cx_recovery_look(const cx_recovery *recovery, int64_t now_ms)
{
    const struct tally tally = count_others(recovery, now_ms);

    return (cx_recovery_state){.kept = recovery->kept,
                               .lost = recovery->lost,
                               .birth = recovery->birth,
                               .heard = recovery->lost ? tally.settled : tally.remember,
                               .needed = count_needed(recovery, &tally),
                               .left_ms = recovery->opened_ms + LONGEST_MS - now_ms};
}
