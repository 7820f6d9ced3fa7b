/* What the files of command/host_view.h and command/source.h share. */
#pragma once

#include "command/host_view.h"

/* Tells whether the view takes an entry from this layer. A pass goes through the layers in their order, with one map `taken`,
 * which is empty at first. */
bool cx_host_view_takes(cx_host_view *view, cx_host_layer *layer, cx_map *taken,
                        const char *component, const char *path, cx_entry_kind kind);
/* Reads the rules of a layer, so that it can be asked what it covers. */
void cx_host_view_prepare(cx_host_view *view, cx_host_layer *layer);
/* Appends the layers that stand in for what the view's layers could not read. */
void cx_host_view_add_stand_ins(cx_host_view *view);
/* Does the same for the view of one backup, and keeps it in order. */
void cx_host_view_complete(cx_host_view *view);
/* Tells whether an entry fits between a backup and those that stand in for it. In `taken`, an entry that is no directory and is
 * within a missing path has the view as its value. */
bool cx_host_view_admits(const cx_host_view *view, const cx_host_layer *layer, const cx_map *taken,
                         const char *path, cx_entry_kind kind);
void cx_host_view_remark_missing(const cx_host_view *view);
/* Lists a backup until `find` fails with EXISTS, which sets *is_found. A path that may be in a damaged directory of the component
 * (NULL: of any) counts as found, too: an older backup must not stand in for it unnoticed. */
CX_MUST_CHECK bool cx_source_look(cx_source *source, const cx_manifest *manifest, const char *path,
                                  const char *component, cx_index_each *find, void *arg,
                                  bool *is_found, cx_err *err);
