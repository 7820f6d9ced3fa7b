/* The reader of format 1, in which a component is a tar stream that is cut into segments. */
#pragma once

#include "repo/content.h"

/* cx_content_read for a backup of that format. Directories and links of a damaged segment come from the index, which has no
 * ACLs and extended attributes: such a directory has `attributes->left_out`. */
CX_MUST_CHECK bool cx_segments_read(const cx_content_spec *spec,
                                    const cx_manifest_component *component, cx_err *err);
