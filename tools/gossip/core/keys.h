/* The gossip keys of all members: one of them changes its own key ring, and asks the others until they have
 * the same. Whatever was interrupted is finished by the next change.
 *
 * Two ways (core.h, keys_by_certificate). With certificates the question holds only the ids of the keys, and
 * who lacks some fetches the key ring from the asker's node API; a key that was retired once is not
 * taken back, so a member that lags behind brings nothing old. Without them it is Serf's queries
 * (section 15.9), to each member alone, so that nobody else hears of the new key. */
#pragma once

#include "gossip/core/core_private.h"

/* The command. */
void cx_keys_change(cx_gossip *core, const cx_gossip_event *event);
/* The key ring of another node, or why it did not come. */
void cx_keys_take_ring(cx_gossip *core, const cx_gossip_event *event);
void cx_keys_tick(cx_gossip *core);
int64_t cx_keys_next_ms(const cx_gossip *core);

/* Whether it is one of Serf's queries about keys, and whoever has the gossip key may ask that here. */
bool cx_keys_is_open_query(const cx_gossip *core, const cx_wire_query *query);
/* Answers a query about keys with this payload. asker NULL: no member. False: the query is about something else. */
bool cx_keys_answer(cx_gossip *core, const cx_wire_query *query, cx_member *asker,
                    cx_buffer *payload);
void cx_keys_on_response(cx_gossip *core, const cx_wire_response *response);
