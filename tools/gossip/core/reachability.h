/* Whether the cluster reaches us under our name. It does not if two hosts have the same name, or nobody reaches the address that we advertise.
 *
 * A newcomer whose name the cluster has at another address asks there. If a living member answers, the newcomer gives
 * up. If not, the host has moved, and says so until the others believe it. A member that was ever pinged never gives up:
 * unlike Serf's vote (section 15.10), this lets nobody with the gossip key end a running agent. A node whose keys go by
 * certificate does not believe the gossip key even at its start: it only warns. */
#pragma once

#include "gossip/core/core_private.h"

/* Somebody claims the member's name from another address. */
void cx_reachability_on_conflict(cx_gossip *core, const cx_member *member,
                                 const cx_gossip_addr *claimed);
/* A member that we asked has our name at another address. True: that address is pinged, and the members should be
 * asked again soon. */
bool cx_reachability_on_rival(cx_gossip *core, const cx_gossip_addr *rival);
void cx_reachability_on_stream_ack(cx_gossip *core, uint32_t seq_no);
/* A ping for our name came, in a packet or on a stream. */
void cx_reachability_on_ping(cx_gossip *core);
/* The member answered our probe only on a stream. */
void cx_reachability_on_packets_lost(cx_gossip *core, const char *member);
/* Sets conflict and unreached. */
void cx_reachability_look(const cx_gossip *core, cx_gossip_status *status);
