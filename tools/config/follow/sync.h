/* Sync: brings this host up to date by itself. It refreshes root's trust, notes the node's tags, takes the newest valid version
 * that a member has, and fetches what is missing of the history and a countersignature.
 *
 * What a member says of its rank only decides whom to ask. A member that lies or hangs costs one time-out. */
#pragma once

#include "config/settings/request.h"

enum { FOLLOW_SYNC_SECONDS = 5 * 60 }; /* after which a sync is ended */

/* {"op":"sync","url"?,"poke"?}. Answers as `cx-config sync` prints. Root's request, unless it is a poke, asks every member
 * and searches for the CA, also at url. */
follow_handler follow_sync;
/* The follower's own sync, which logs what went wrong. The first one goes on until a majority has answered, for 20 s at most,
 * and then as long again until the CA has answered and the node has its revocations. */
void follow_sync_by_timer(const char *config_path, const cx_log *log, bool is_first);
