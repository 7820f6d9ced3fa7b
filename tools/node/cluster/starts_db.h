/* starts.db: what this node remembers of the messages that started or finished, on any node. The rules are in once.h.
 *
 * The work is done in the storage thread. Each `done` is called once, from the loop. */
#pragma once

#include "node/store/once.h"
#include "node/store/storage.h"

/* answers: one for each start; NULL: err says why nothing of the news was kept. */
typedef void node_starts_learned(const node_start_answer *answers, const cx_err *err, void *arg);
/* Saves the news, which must live until `done` was called. */
void node_starts_db_learn(node_storage *storage, const node_start_news *news,
                          node_starts_learned *done, void *arg);

/* has_more: there may be more old rows. */
typedef void node_starts_purged(bool has_more, void *arg);
/* Deletes a limited number of the rows that last changed before before_ms (wall time). */
void node_starts_db_purge(node_storage *storage, int64_t before_ms, node_starts_purged *done,
                          void *arg);
