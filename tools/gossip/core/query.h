/* Serf queries: questions that one member gossips to all, and that each answers directly. serf.c hands
 * such messages to this module. It acknowledges queries, answers those about name conflicts, and
 * passes those about keys to keys.c. Other queries are only gossiped on.
 *
 * Messages, filter types and status numbers are Serf's wire format (sections 15.7, 15.8, 15.10; see
 * core.h). We are stricter than Serf in one point: we don't answer or relay to strangers, so nobody
 * can aim our packets at a third party. The exception is explained in send_response.
 *
 * Each `message` begins with its Serf type byte. */
#pragma once

#include "gossip/core/core_private.h"

enum { CX_QUERY_RECEIVE_MAX = 64 * 1024, CX_RESPONSE_SEND_MAX = 1024 };

/* Takes a query. *is_news: the caller should gossip it on. */
CX_MUST_CHECK bool cx_query_take(cx_gossip *core, cx_bytes message, bool *is_news, cx_err *err);
/* Takes the answer to a query of ours. */
CX_MUST_CHECK bool cx_query_take_response(cx_gossip *core, cx_bytes message, cx_err *err);
/* Forwards a message for another member: only query responses, and only between members. */
CX_MUST_CHECK bool cx_query_relay(cx_gossip *core, cx_bytes message, const cx_gossip_addr *from,
                                  cx_err *err);
