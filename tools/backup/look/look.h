/* What ls, dump, diff and find share: how they open backups, compare entries, and print them for people. */
#pragma once

#include "cli/terminal.h"
#include "command/host_view.h"

extern const cx_command backup_ls, backup_dump, backup_diff, backup_find;

typedef struct look_options {
    cx_source_options source;
    const char *component;
    bool all_names, no_services; /* of ls and diff */
} look_options;

typedef struct look_scope {
    cx_run *run;
    cx_config *config;
    cx_source source;
    const char *component; /* NULL: any */
} look_scope;

/* path: an argument in the place of --path; or NULL. */
CX_MUST_CHECK bool look_open(cx_run *run, const look_options *options, const char *path,
                             look_scope *look, cx_err *err);
void look_close(look_scope *look);
/* As cx_source_choose_view, for the component that is asked for. */
CX_MUST_CHECK bool look_choose(look_scope *look, const char *id, cx_host_view *view, cx_err *err);
bool look_wants(const look_scope *look, const char *component, const char *path);
/* The line of ls. */
CX_MUST_CHECK bool look_entry_json(const cx_index_entry *entry, json_t **json, cx_err *err);

/* What is compared of an entry. */
typedef struct look_state {
    cx_entry_kind kind;
    mode_t mode;
    int64_t size, uid, gid;
    uint8_t digest[32]; /* of a file's content, a link's target, or a device's numbers */
} look_state;

typedef enum look_change { LOOK_SAME, LOOK_METADATA, LOOK_CONTENT } look_change;

look_state look_state_of(const cx_index_entry *entry);
look_change look_compare(const look_state *from, const look_state *to);

/* ---- for people */

enum { LOOK_TEXT_SIZE = 32 };

/* Of a directory's backup with its first slash. */
void look_add_path(cx_buffer *out, const char *component, const char *path);
const char *look_size(int64_t bytes, char text[LOOK_TEXT_SIZE]); /* "1.2K": 5 characters at most */
/* A line "WORD  TIME  ID". */
void look_add_backup(cx_buffer *out, const char *word, const cx_manifest *manifest);
