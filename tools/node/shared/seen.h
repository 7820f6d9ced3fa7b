/* Seen: what a node last saw of its shared store (identity.h), in the file store.json of its data_dir.
 *
 * These calls block. */
#pragma once

#include "identity.h"

/* *seen is {0} when there is no such file. */
CX_MUST_CHECK bool shared_seen_read(const char *data_dir, shared_mark *seen, cx_err *err);
CX_MUST_CHECK bool shared_seen_write(const char *data_dir, const shared_mark *seen, cx_err *err);
/* For a node that has gone back to its embedded store: its next shared store may be any. */
CX_MUST_CHECK bool shared_seen_forget(const char *data_dir, cx_err *err);
