/* The rules by which messages change what is known of a member (section 13). */
#pragma once

#include "gossip/core/core_private.h"

/* What somebody says of a member; checked: every field has a value that may be stored and sent. */
typedef struct cx_claim {
    cx_bytes name;
    cx_gossip_addr addr;
    cx_bytes meta;
    uint8_t versions[CX_VERSIONS];
    uint32_t incarnation;
    cx_wire_state state; /* of a push/pull */
} cx_claim;

/* Check the fields of a message; a port of 0 becomes the own one. */
CX_MUST_CHECK bool cx_claim_of_alive(const cx_gossip *core, const cx_wire_alive *alive,
                                     cx_claim *claim, cx_err *err);
CX_MUST_CHECK bool cx_claim_of_node(const cx_gossip *core, const cx_wire_push_node *node,
                                    cx_claim *claim, cx_err *err);

/* An accusation: suspect, or dead. */
typedef struct cx_charge {
    cx_member *member;
    uint32_t incarnation;
    const char *from;
    cx_gossip_source source;
} cx_charge;

/* bootstrap: about ourselves and from ourselves. */
void cx_rules_alive(cx_gossip *core, const cx_claim *claim, bool bootstrap);
void cx_rules_suspect(cx_gossip *core, const cx_charge *charge);
/* Section 13.3, with one exception. When a split ends, the other side still spreads that our side is dead. So the charge
 * only counts as a suspicion if we see its accuser as suspect, failed or gone, or if the accuser came back within a
 * suspicion's max_ms. The exception does not apply to a member's own leave, or to a charge against us. */
void cx_rules_dead(cx_gossip *core, const cx_charge *charge);
/* Ends suspicions whose time has come; sets core->suspicion_ms anew. */
void cx_rules_tick(cx_gossip *core);
/* Announces ourselves with the next incarnation and this meta. */
void cx_rules_announce(cx_gossip *core, cx_bytes meta);
/* Takes members that have been dead for long out of memberlist's list. */
void cx_rules_forget_dead(cx_gossip *core);
/* Appends the alive message, or push/pull node, of a member. */
void cx_rules_put_node(const cx_member *member, cx_buffer *message);
/* Forgets the oldest name of those that are gone, if more than `kept` are known. */
void cx_rules_forget_gone(cx_gossip *core, size_t kept);
/* A member that failed or left long ago, as a push/pull node of incarnation 0: whoever knows more of it
 * takes that for old news. */
void cx_rules_put_absent(const cx_member *member, cx_buffer *message);
/* Somebody tells of a member that failed or left before we ever heard of it. */
void cx_rules_learn_absent(cx_gossip *core, const cx_claim *claim);
