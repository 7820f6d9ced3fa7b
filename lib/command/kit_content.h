/* The recovery kit: a tar stream that age has sealed with a passphrase. Its kit.json lists every other file with its digest.
 *
 * Format 1 has identity.txt, sign.pub, ca/, gossip.keys, config.yaml, policies/, cluster-settings/, backup/ and
 * restore-by-hand.md; a kit for one host has this format. Format 2 is for the cluster. It adds the recovery identity to
 * identity.txt, and has the keys of each bucket as storage/credentials-N. Its kit.json adds "recovery_recipient",
 * "destinations" (see cx_settings_destination) and "repos" (the same, with a credentials_file relative to the kit). "members" is
 * {NODE_ID: API address}; a kit of 0.3.0 or older has none.
 *
 * In both, "backup_format" is the newest format of backups that the kit restores without cx; 1 where it is missing. With 2
 * the kit has the script restore-by-hand.
 *
 * "cx" describes the maker: {"version", "has_package", "reason" if it has none, "formats" as in base/formats.h}. start-here/ has
 * recover.txt and the package cx.deb. A kit of 0.6.0 or older has neither "cx" nor start-here/. */
#pragma once

#include <sys/types.h>

#include "base/json.h"

enum { CX_KIT_MAX = 64 * 1024 * 1024, CX_KIT_FORMAT = 2 };

#define CX_KIT_INVENTORY     "kit.json"
#define CX_KIT_RECORDED_KEYS "backup/recorded-keys.json"
#define CX_KIT_IDENTITY      "identity.txt"
#define CX_KIT_CREDENTIALS   "&credentials_file="

typedef struct cx_kit_file {
    char *path;
    mode_t mode;
    cx_buffer content;
} cx_kit_file;

/* A kit in memory. Links are left out. {0} is empty. */
typedef struct cx_kit_content {
    cx_kit_file *files;
    size_t count;
    json_t *inventory;
} cx_kit_content;

void cx_kit_wipe(cx_buffer *secret);
void cx_kit_content_free(cx_kit_content *kit);
/* Reads the tar stream inside the seal, and compares it with its inventory. */
CX_MUST_CHECK bool cx_kit_parse(cx_bytes stream, cx_kit_content *kit, cx_err *err);
/* Opens a kit of any release, and compares it with its inventory. untrimmed (may be NULL) is tried second. PERMISSION:
 * the passphrase is wrong. */
CX_MUST_CHECK bool cx_kit_read(const char *path, const char *passphrase, const char *untrimmed,
                               cx_kit_content *kit, cx_err *err);
/* Adds an empty file; the pointer is valid until the next call. */
cx_kit_file *cx_kit_add(cx_kit_content *kit, const char *path);
const cx_kit_file *cx_kit_find(const cx_kit_content *kit, const char *path); /* NULL: none */
/* Writes the files into a directory that is new or empty, for this user alone. */
CX_MUST_CHECK bool cx_kit_unpack(const cx_kit_content *kit, const char *directory, cx_err *err);
/* Reads the storage locations of an unpacked kit: [{"dest": without credentials, "credentials": their file's name in the kit, or
 * null}]. Those of format 1 come from its policies. There may be none. */
CX_MUST_CHECK bool cx_kit_read_places(const char *directory, json_t **places, cx_err *err);
/* Joins such a "dest" and a file (may be NULL) to a DEST text. Caller owns. */
char *cx_kit_format_repo(const char *dest, const char *credentials_file);
