#include "command/kit_keys.h"

#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/secret.h"
#include "repo/files/tar.h"

static void wipe_buffer(cx_buffer *secret)
{
    if (secret->data != NULL)
        explicit_bzero(secret->data, secret->capacity);
    cx_buffer_free(secret);
}

static bool give_once(void *arg, cx_bytes *piece, cx_err *err)
{
    cx_bytes *rest = arg;

    (void)err;
    *piece = *rest;
    *rest = (cx_bytes){0};
    return true;
}

static bool extract_identities(cx_bytes stream, cx_buffer *text, cx_err *err)
{
    CX_AUTO(cx_tar_close) cx_tar_reader *tar = cx_tar_open(give_once, &stream);
    cx_tar_entry entry;
    cx_bytes piece;
    bool found = false;

    do {
        if (!cx_tar_next(tar, &entry, &found, err))
            return false;
        if (!found)
            return cx_fail(err, CX_CORRUPT, "the kit has no identity.txt");
    } while (entry.kind != CX_TAR_FILE || strcmp(entry.path, "identity.txt") != 0);
    cx_buffer_add_text(text, "\n");
    do {
        if (!cx_tar_content(tar, &piece, err))
            return false;
        cx_buffer_add(text, piece.data, piece.size);
    } while (piece.size > 0);
    return true;
}

static bool ask_passphrase(char **passphrase, cx_err *err)
{
    char *typed = isatty(STDIN_FILENO) ? getpass("passphrase of the kit: ") : NULL;

    if (typed == NULL)
        return cx_fail(err, CX_USAGE, "the kit's passphrase is missing") ||
               cx_hint(err, "--passphrase-file FILE, or run this on a terminal");

    cx_bytes line = cx_secret_line((cx_bytes){(const uint8_t *)typed, strlen(typed)});

    *passphrase = cx_strndup(line.size > 0 ? (const char *)line.data : "", line.size);
    explicit_bzero(typed, strlen(typed));
    return true;
}

bool cx_kit_read_passphrase(const char *path, char **passphrase, char **untrimmed, cx_err *err)
{
    CX_AUTO(wipe_buffer) cx_buffer text = {0};
    cx_bytes line;

    if (path == NULL)
        return ask_passphrase(passphrase, err);
    if (strcmp(path, "-") == 0 ? !cx_read_file(path, CX_AGE_PASSPHRASE_MAX, &text, err)
                               : !cx_read_secret_file(path, CX_AGE_PASSPHRASE_MAX, &text, err))
        return false;
    line = cx_secret_line(cx_buffer_bytes(&text));
    *passphrase = cx_strndup(line.size > 0 ? (const char *)line.data : "", line.size);
    if (untrimmed != NULL)
        *untrimmed = cx_strndup((const char *)text.data, strcspn((const char *)text.data, "\r\n"));
    return true;
}

bool cx_kit_unseal(const char *path, const char *passphrase, const char *untrimmed,
                   cx_buffer *stream, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0};

    if (!cx_read_file(path, 2 * CX_KIT_MAX, &sealed, err))
        return false;
    if (!cx_age_open_passphrase(passphrase, cx_buffer_bytes(&sealed), 2 * CX_KIT_MAX, stream,
                                err) &&
        (err->code != CX_PERMISSION || untrimmed == NULL || strcmp(passphrase, untrimmed) == 0 ||
         !cx_age_open_passphrase(untrimmed, cx_buffer_bytes(&sealed), 2 * CX_KIT_MAX, stream, err)))
        return err->code == CX_PERMISSION
                   ? cx_fail(err, CX_PERMISSION, "%s: the passphrase does not open it", path)
                   : cx_wrap(err, "%s", path);
    return true;
}

bool cx_kit_read_identities(const cx_kit_options *kit, const char *identity_file,
                            cx_age_identities **identities, cx_err *err)
{
    CX_AUTO(cx_free_secret) char *passphrase = NULL;
    CX_AUTO(cx_free_secret) char *untrimmed = NULL;
    CX_AUTO(wipe_buffer) cx_buffer stream = {0};
    CX_AUTO(wipe_buffer) cx_buffer text = {0};

    if (kit->path == NULL && kit->passphrase_file != NULL)
        return cx_fail(err, CX_USAGE, "--passphrase-file needs --kit");
    if (kit->path == NULL)
        return identity_file == NULL || cx_age_read_identities(identity_file, identities, err);
    return (identity_file == NULL || cx_read_secret_file(identity_file, CX_KIT_MAX, &text, err)) &&
           cx_kit_read_passphrase(kit->passphrase_file, &passphrase, &untrimmed, err) &&
           cx_kit_unseal(kit->path, passphrase, untrimmed, &stream, err) &&
           (extract_identities(cx_buffer_bytes(&stream), &text, err) ||
            cx_wrap(err, "%s", kit->path)) &&
           cx_age_parse_identities(cx_buffer_bytes(&text), kit->path, identities, err);
}
