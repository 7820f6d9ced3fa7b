/* Streams: push/pull of whole states, pings by stream, joins (section 11). */
#pragma once

#include "gossip/core/core_private.h"

void cx_exchange_on_accept(cx_gossip *core, uint64_t id, const cx_gossip_addr *from);
void cx_exchange_on_bytes(cx_gossip *core, uint64_t id, cx_bytes bytes);
void cx_exchange_on_end(cx_gossip *core, uint64_t id, const char *reason);

/* Between two periodic exchanges; it grows with the cluster. */
int64_t cx_exchange_interval_ms(const cx_gossip *core);
/* The periodic exchange with a random member, and the end of streams that take too long. */
void cx_exchange_tick(cx_gossip *core);
int64_t cx_exchange_next_ms(const cx_gossip *core);

/* One exchange with the member at that address, at most one a second: its clocks are far ahead. */
void cx_exchange_catch_up(cx_gossip *core, const cx_gossip_addr *addr);
/* One exchange with a member that failed: is it back? */
void cx_exchange_reconnect(cx_gossip *core, const cx_gossip_addr *addr);
typedef struct cx_join_options {
    uint64_t ticket;
    bool replay; /* take old events */
    bool again;  /* these were tried in vain before: another failure is no news */
} cx_join_options;

/* A join with some addresses: answers the ticket when all have ended. */
void cx_exchange_join(cx_gossip *core, const cx_gossip_addr *addrs, size_t count,
                      const cx_join_options *options);
/* A ping by stream; returns the stream, 0 if there are too many. */
uint64_t cx_exchange_ping(cx_gossip *core, const cx_gossip_addr *addr, uint32_t seq_no,
                          int64_t until_ms, cx_bytes message);
void cx_exchange_overslept(cx_gossip *core, int64_t slept_ms);
void cx_exchange_free(cx_gossip *core);
