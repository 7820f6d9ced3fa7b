/* Files: whether the daemons of this host could start with what is on disk now. They read their
 * certificates, keys, configuration and policies again while they run, and keep the last good ones: so a
 * bad file would show only at the next start, which fails. Here it is found as soon as it is there.
 *
 * Reads small files, when they have changed and once a minute (certificates end by themselves). */
#pragma once

#include "base/log.h"
#include "config/config.h"

typedef struct node_files node_files;

node_files *node_files_open(const cx_config *config, const cx_log *log);
void node_files_close(node_files **owner);
/* From a timer, and before an answer. */
void node_files_look(node_files *files);
/* What is wrong: [{"kind","file","message","since"}], kind is certificates, keys,
 * configuration or policy. Borrowed; lives until the next look. */
json_t *node_files_bad(const node_files *files);
/* Files that stop no start, but are not in force or can't be used: [{"file","message"}]. Borrowed likewise. */
json_t *node_files_warnings(const node_files *files);
/* Peers know a node by its certificate: one of another node would be refused by all of them. */
CX_MUST_CHECK bool node_files_check_owner(const cx_config *config, const char *path, cx_err *err);
