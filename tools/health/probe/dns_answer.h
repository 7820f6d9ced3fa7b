/* The answer of a name server (RFC 1035, 4.1), as texts.
 *
 * Pure. */
#pragma once

#include "base/mem.h"

/* The number of a type that a `dns` check can ask for, such as "MX"; 0: it is none. */
int dns_type_number(const char *name);
/* Whether the message is the answer to this query: its id and its question are the same. */
bool dns_is_answer_to(cx_bytes query, cx_bytes message);
bool dns_is_truncated(cx_bytes answer);
/* NULL, or what the server has said instead of an answer: "no such name (NXDOMAIN)". */
const char *dns_refusal(cx_bytes answer);
/* Adds the answer's records of this type: an address, the text of a TXT, else the name without its last dot. The numbers of
 * MX and SRV are left out. False: the answer is malformed. */
bool dns_read_records(cx_bytes answer, int type, cx_list *records);
/* Whether a record is what somebody has written down: IPv6 in any spelling, names in any case and with a last dot. */
bool dns_record_is(int type, const char *record, const char *expected);
