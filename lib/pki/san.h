/* Subject alternative names (SANs, RFC 5280, 4.2.1.6): the DNS names and IP addresses of a certificate,
 * as a list of texts such as `DNS:node-1` and `IP:10.0.0.1`. Used by lib/pki and cx-ca.
 *
 * The texts are canonical (names in lower case, addresses as inet_ntop writes them), so they can be
 * compared with strcmp. cx-ca stores and prints them, so their form must stay. */
#pragma once

#include <openssl/x509v3.h>

#include "base/err.h"

enum { CX_SANS_MAX = 64 };

/* Adds one name, or several separated by commas: `DNS:name`, `IP:address`, or either without its prefix.
 * A name that is in the list already is not added again. INVALID for anything else, and for more than
 * CX_SANS_MAX names. A URI is refused because a certificate's only URI is its identity. */
CX_MUST_CHECK bool cx_sans_add(cx_list *sans, const char *text, cx_err *err);
/* Whether text is a host name (RFC 1123, underscores allowed, no wildcard). */
bool cx_is_dns_name(const char *text);
/* Whether both lists hold the same names, in any order. */
bool cx_sans_equal(const cx_list *a, const cx_list *b);

/* The first name of `wanted` that `sans` lacks; NULL: none. */
const char *cx_sans_missing(const cx_list *wanted, const cx_list *sans);
char *cx_sans_text(const cx_list *sans); /* with commas between; caller owns */

/* Converts the list to OpenSSL's type. `uri`, unless NULL, becomes the first name. */
CX_MUST_CHECK bool cx_sans_to_names(const cx_list *sans, const char *uri, GENERAL_NAMES **names,
                                    cx_err *err);
/* Adds the DNS names and addresses among `names`, up to CX_SANS_MAX, and skips other kinds. The DNS
 * names are not validated and may hold commas: pass untrusted ones through cx_sans_add, as csr.c does. */
void cx_sans_from_names(const GENERAL_NAMES *names, cx_list *sans);
