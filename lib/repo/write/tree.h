/* Makes the listings of a component from its entries, which come in the order of a walk. A part of repo/write/create.h.
 *
 * A new listing is parsed by the readers' own code before it is stored. */
#pragma once

#include "repo/format/cut.h"
#include "repo/format/listing.h"
#include "repo/write/packer.h"

typedef struct cx_tree cx_tree;

cx_tree *cx_tree_open(cx_packer *packer, const cx_cutter *cutter);
void cx_tree_close(cx_tree **owner);
/* The entry has its whole path. `attributes` are as in a listing, and `ids` are the pieces of a file. */
CX_MUST_CHECK bool cx_tree_add(cx_tree *tree, const cx_file_entry *entry, const uint8_t sha256[32],
                               cx_bytes attributes, cx_bytes ids, cx_err *err);
/* Appends the `lists` of the component. */
CX_MUST_CHECK bool cx_tree_finish(cx_tree *tree, cx_buffer *lists, cx_err *err);
