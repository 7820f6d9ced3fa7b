/* The recovery kit: a tar stream that age has sealed with a passphrase. Its kit.json lists every other file with its digest.
 *
 * Format 1 has identity.txt, sign.pub, ca/, gossip.keys, config.yaml, policies/, cluster-settings/, backup/ and
 * restore-by-hand.md. Format 2 adds to identity.txt the cluster's recovery identities, and the keys of each bucket as
 * storage/credentials-N. Its kit.json adds "recovery_recipient" (null in a kit for one host), "destinations" (as in
 * cx_settings_destinations) and "repos" (the same, with a credentials_file that is relative to the kit). */
#pragma once

#include "backup.h"

enum { KIT_MAX = 64 * 1024 * 1024, KIT_FORMAT = 2 };

extern const cx_command backup_kit_open;

#define KIT_INVENTORY   "kit.json"
#define KIT_CREDENTIALS "&credentials_file="

typedef struct kit_file {
    char *path;
    mode_t mode;
    cx_buffer content;
} kit_file;

/* A kit in memory. Links are left out. {0} is empty. */
typedef struct kit_content {
    kit_file *files;
    size_t count;
    json_t *inventory;
} kit_content;

void kit_wipe(cx_buffer *secret);
void kit_content_free(kit_content *kit);
/* The first line of the file ("-": stdin), without the blanks around it. untrimmed (may be NULL) gets the line as it
 * stands, which 0.2.0 and older sealed with. */
CX_MUST_CHECK bool kit_read_passphrase(const char *path, char **passphrase, char **untrimmed,
                                       cx_err *err);
/* Opens a kit of any release, and compares it with its inventory. untrimmed (may be NULL) is tried second. PERMISSION:
 * the passphrase is wrong. */
CX_MUST_CHECK bool kit_read(const char *path, const char *passphrase, const char *untrimmed,
                            kit_content *kit, cx_err *err);
const kit_file *kit_find(const kit_content *kit, const char *path); /* NULL: none */
/* Writes the files into a directory that is new or empty, for this user alone. */
CX_MUST_CHECK bool kit_unpack(const kit_content *kit, const char *directory, cx_err *err);
/* Adds the DEST texts of an unpacked kit, which work on an empty host: credentials_file points into the directory.
 * Those of format 1 come from its policies. There may be none. */
CX_MUST_CHECK bool kit_repos(const char *directory, cx_list *repos, cx_err *err);
