/* What the CA says when it hands something out that another machine can't use, because this host's ports are closed. */
#pragma once

#include "cli/cli.h"
#include "pki/identity.h"

/* Remarks on closed ports, unless `identity` is this host's own node. NULL: a token. */
void ca_remark_on_closed_ports(const cx_run *run, const cx_identity *identity);
/* UNAVAILABLE if the ports are closed. A dry run only gets the remark: `caxton security token create` checks its options by
 * one before it opens them. */
CX_MUST_CHECK bool ca_need_open_ports(const cx_run *run, cx_err *err);
