/* Subject alternative names (SANs, RFC 5280, 4.2.1.6): the DNS names and IP addresses of a certificate,
 * as a list of texts such as `DNS:node-1` and `IP:10.0.0.1`. Used by lib/pki and cx-ca.
 *
 * The texts are canonical (names in lower case, addresses as inet_ntop writes them), so they can be
 * compared with strcmp. cx-ca stores and prints them, so their form must stay.
 *
 * The agents that a service may send to are in the same list, as `sends_to:AGENT`: so they are approved, kept by a renewal
 * and compared as its names are. In a certificate each is an otherName of the type CX_SENDS_TO_OID, which other programs
 * skip. */
#pragma once

#include <openssl/x509v3.h>

#include "base/err.h"

enum { CX_SANS_MAX = 64 };

/* Below CX_OWNER_OID. The value is a UTF8String. */
#define CX_SENDS_TO_OID "1.2.840.113556.1.8000.2554.38145.16428.434.18231.33657.2372033.9385902.1"

/* Adds one name, or several separated by commas: `DNS:name`, `IP:address`, or either without its prefix.
 * A name that is in the list already is not added again. INVALID for anything else, and for more than
 * CX_SANS_MAX names. A URI is refused because a certificate's only URI is its identity. */
CX_MUST_CHECK bool cx_sans_add(cx_list *sans, const char *text, cx_err *err);
/* Adds one agent, or several separated by commas. No text given to cx_sans_add does that. */
CX_MUST_CHECK bool cx_sans_add_agents(cx_list *sans, const char *text, cx_err *err);
/* The agent that one text of such a list names; NULL: it is a host name or an address. */
const char *cx_san_agent(const char *san);
/* Appends the host names and addresses to `hosts`, and the agents' ids to `agents`. Either may be NULL. */
void cx_sans_split(const cx_list *sans, cx_list *hosts, cx_list *agents);
/* Whether text is a host name (RFC 1123, underscores allowed, no wildcard). */
bool cx_is_dns_name(const char *text);
/* Whether both lists hold the same names, in any order. */
bool cx_sans_equal(const cx_list *a, const cx_list *b);

/* The first name of `wanted` that `sans` lacks; NULL: none. */
const char *cx_sans_missing(const cx_list *wanted, const cx_list *sans);
/* With commas between; caller owns. The first has the host names and addresses. The second has the agents, or is NULL. */
char *cx_sans_text(const cx_list *sans);
char *cx_sans_agents_text(const cx_list *sans);

/* Converts the list to OpenSSL's type. `uri`, unless NULL, becomes the first name. */
CX_MUST_CHECK bool cx_sans_to_names(const cx_list *sans, const char *uri, GENERAL_NAMES **names,
                                    cx_err *err);
/* Adds the DNS names, addresses and agents among `names`, up to CX_SANS_MAX, and skips other kinds. The DNS
 * names are not validated and may hold commas: pass untrusted ones through cx_sans_add, as csr.c does. */
void cx_sans_from_names(const GENERAL_NAMES *names, cx_list *sans);
/* The options of cx-ca that ask for these: " --san NAMES --sends-to AGENTS", as far as there are any. Caller owns. */
char *cx_sans_options(const cx_list *sans);
