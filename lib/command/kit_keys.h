/* Opens the seal of a recovery kit in memory, and chooses the identities with which a command reads backups. */
#pragma once

#include "cli/cli.h"
#include "command/kit_content.h"
#include "repo/read/content.h"

typedef struct cx_kit_options {
    const char *path;
    const char *passphrase_file;
} cx_kit_options;

#define CX_KIT_OPTIONS(type, field)                                                                \
    {"kit", CX_TEXT(type, field.path), "FILE", NULL,                                               \
     "recovery kit that opens the backups, such as those from before this host was recovered; on " \
     "another machine it also names the storage"},                                                 \
    {                                                                                              \
        "passphrase-file", CX_TEXT(type, field.passphrase_file), "FILE", NULL,                     \
            "file with the kit's passphrase; default: ask on the terminal"                         \
    }

/* Whether it can be typed on a terminal with UTF-8. */
bool cx_kit_is_utf8_text(const char *text);
/* Reads the first line of the file ("-": stdin), without the blanks around it. untrimmed (may be NULL) gets the line as it
 * stands: a kit of 0.2.0 or older is sealed with that. Without a path it asks on the terminal, and leaves untrimmed alone.
 * For a caller that takes untrimmed, a file in UTF-16 is converted, and untrimmed gets its own bytes. */
CX_MUST_CHECK bool cx_kit_read_passphrase(const char *path, char **passphrase, char **untrimmed,
                                          cx_err *err);
/* Decrypts the tar stream of a kit, which the caller wipes. The kit may have age's text form, or added line ends. untrimmed
 * (may be NULL) is tried second, and Windows-1252 third. PERMISSION: the passphrase is wrong. */
CX_MUST_CHECK bool cx_kit_unseal(const char *path, const char *passphrase, const char *untrimmed,
                                 cx_buffer *stream, cx_err *err);
/* Reads the identities of the kit, if the options name one, and those of identity_file (may be NULL). Without either,
 * *identities stays NULL. `content` gets the kit's files. */
CX_MUST_CHECK bool cx_kit_read_identities(const cx_kit_options *kit, const char *identity_file,
                                          cx_kit_content *content, cx_age_identities **identities,
                                          cx_err *err);
