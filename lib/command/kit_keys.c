#include "command/kit_keys.h"

#include <iconv.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/secret.h"
#include "cli/ask.h"
#include "seal/age_armor.h"

enum { ADDED_LINE_ENDS_MAX = 4 }; /* bytes; each costs a try of the passphrase */

/* ---- the passphrase */

/* Caller wipes. */
static char *copy_first_line(cx_bytes text)
{
    const cx_bytes line = cx_secret_line(text);

    return cx_strndup(line.size > 0 ? (const char *)line.data : "", line.size);
}

/* Returns the first line as UTF-8, which the caller wipes. NULL: the text is not in that encoding. */
static char *convert_first_line(cx_bytes text, const char *encoding)
{
    char converted[3 * CX_AGE_PASSPHRASE_MAX];
    char *in = (char *)(uintptr_t)text.data, *out = converted, *line = NULL;
    size_t room = sizeof converted;
    iconv_t converter = iconv_open("UTF-8", encoding);

    if (converter == (iconv_t)-1)
        return NULL;
    if (iconv(converter, &in, &text.size, &out, &room) != (size_t)-1)
        line = copy_first_line((cx_bytes){(const uint8_t *)converted, sizeof converted - room});
    iconv_close(converter);
    explicit_bzero(converted, sizeof converted);
    return line;
}

/* Judges by the byte order mark, or by the zero byte of a first Latin letter. NULL: the text is not UTF-16. */
static const char *find_utf16_order(cx_bytes text)
{
    if (text.size < 2)
        return NULL;
    if (text.data[1] == 0 || memcmp(text.data, "\xFF\xFE", 2) == 0)
        return "UTF-16LE";
    return text.data[0] == 0 || memcmp(text.data, "\xFE\xFF", 2) == 0 ? "UTF-16BE" : NULL;
}

/* Looks for the combining accents, U+0300 to U+036F. */
static bool is_decomposed(const char *text)
{
    for (const uint8_t *at = (const uint8_t *)text; *at != 0; at++)
        if (at[0] == 0xCC || (at[0] == 0xCD && at[1] < 0xB0))
            return true;
    return false;
}

static bool ask_passphrase(char **passphrase, cx_err *err)
{
    char *typed = cx_can_ask() ? getpass("passphrase of the kit: ") : NULL;

    if (typed == NULL)
        return cx_fail(err, CX_USAGE, "the kit's passphrase is missing") ||
               cx_hint(err, "--passphrase-file FILE, or run this on a terminal");
    *passphrase = copy_first_line(cx_bytes_of(typed));
    explicit_bzero(typed, strlen(typed));
    return true;
}

static bool refuse_passphrase(const char *path, const char *passphrase, cx_err *err)
{
    cx_fail(err, CX_PERMISSION, "%s: the passphrase does not open it", path);
    if (!cx_kit_is_utf8_text(passphrase))
        return cx_hint(err, "it is not UTF-8, and does not fit as Windows-1252 either: save it as "
                            "UTF-8, or type it");
    if (is_decomposed(passphrase))
        return cx_hint(err, "its accents are characters of their own (decomposed Unicode, NFD), "
                            "unlike typed ones: type it");
    return false;
}

/* ---- the seal */

/* An editor or a paste adds line ends. The file's own last byte may look like one, so they go one by one. */
static bool open_sealed(const char *passphrase, cx_bytes sealed, cx_buffer *stream, cx_err *err)
{
    for (int cut = 0; !cx_age_open_passphrase(passphrase, sealed, 2 * CX_KIT_MAX, stream, err);
         cut++, sealed.size--)
        if (err->code != CX_CORRUPT || cut == ADDED_LINE_ENDS_MAX ||
            (sealed.data[sealed.size - 1] != '\n' && sealed.data[sealed.size - 1] != '\r'))
            return false;
    return true;
}

/* ---- public */

/* Some alphabets in UTF-16 are valid UTF-8, but full of control characters. */
bool cx_kit_is_utf8_text(const char *text)
{
    for (size_t size; *text != '\0'; text += size) {
        size = cx_json_character_size((const uint8_t *)text, strlen(text));
        if (size == 0 || ((uint8_t)*text < ' ' && *text != '\t'))
            return false;
    }
    return true;
}

bool cx_kit_read_passphrase(const char *path, char **passphrase, char **untrimmed, cx_err *err)
{
    CX_AUTO(cx_kit_wipe) cx_buffer text = {0};

    if (path == NULL)
        return ask_passphrase(passphrase, err);
    if (strcmp(path, "-") == 0 ? !cx_read_file(path, CX_AGE_PASSPHRASE_MAX, &text, err)
                               : !cx_read_secret_file(path, CX_AGE_PASSPHRASE_MAX, &text, err))
        return false;
    *passphrase = copy_first_line(cx_buffer_bytes(&text));
    if (untrimmed == NULL)
        return true;

    const char *order = find_utf16_order(cx_buffer_bytes(&text));
    char *converted = order != NULL ? convert_first_line(cx_buffer_bytes(&text), order) : NULL;

    if (converted != NULL) { /* the kit may have been sealed with this very file */
        *untrimmed = *passphrase;
        *passphrase = converted;
    } else {
        *untrimmed = cx_strndup((const char *)text.data, strcspn((const char *)text.data, "\r\n"));
    }
    return true;
}

bool cx_kit_unseal(const char *path, const char *passphrase, const char *untrimmed,
                   cx_buffer *stream, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0};
    CX_AUTO(cx_free_secret)
    char *of_windows = cx_kit_is_utf8_text(passphrase)
                           ? NULL
                           : convert_first_line(cx_bytes_of(passphrase), "WINDOWS-1252");
    const char *const tries[] = {passphrase, untrimmed, of_windows};

    if (!cx_read_file(path, 2 * CX_KIT_MAX, &sealed, err))
        return false;
    if (!cx_age_remove_armor(&sealed, err))
        return cx_wrap(err, "%s", path);
    for (size_t i = 0; i < CX_COUNT(tries); i++) {
        if (i > 0 && (tries[i] == NULL || tries[i][0] == '\0' || strcmp(tries[i], passphrase) == 0))
            continue;
        if (open_sealed(tries[i], cx_buffer_bytes(&sealed), stream, err))
            return true;
        if (err->code == CX_MALFORMED || err->code == CX_CORRUPT)
            cx_hint(err, "a kit must be copied as a file: an editor or a note changes its bytes");
        if (err->code != CX_PERMISSION)
            return cx_wrap(err, "%s", path);
    }
    return refuse_passphrase(path, passphrase, err);
}

bool cx_kit_read_identities(const cx_kit_options *kit, const char *identity_file,
                            cx_kit_content *content, cx_age_identities **identities, cx_err *err)
{
    CX_AUTO(cx_free_secret) char *passphrase = NULL;
    CX_AUTO(cx_free_secret) char *untrimmed = NULL;
    CX_AUTO(cx_kit_wipe) cx_buffer text = {0};

    if (kit->path == NULL && kit->passphrase_file != NULL)
        return cx_fail(err, CX_USAGE, "--passphrase-file needs --kit");
    if (kit->path == NULL)
        return identity_file == NULL || cx_age_read_identities(identity_file, identities, err);
    if ((identity_file != NULL && !cx_read_secret_file(identity_file, CX_KIT_MAX, &text, err)) ||
        !cx_kit_read_passphrase(kit->passphrase_file, &passphrase, &untrimmed, err) ||
        !cx_kit_read(kit->path, passphrase, untrimmed, content, err))
        return false;

    const cx_kit_file *file = cx_kit_find(content, CX_KIT_IDENTITY);

    if (file == NULL)
        return cx_fail(err, CX_CORRUPT, "%s: the kit has no " CX_KIT_IDENTITY, kit->path);
    cx_buffer_add_text(&text, "\n");
    cx_buffer_add(&text, file->content.data, file->content.size);
    return cx_age_parse_identities(cx_buffer_bytes(&text), kit->path, identities, err);
}
