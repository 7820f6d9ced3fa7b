/* Finds the secrets that their own form gives away: private keys, tokens, password hashes and random
 * words. redact.c calls redact_shape at the start of every word; clause.c calls it too.
 *
 * Each find_ function looks at text.data[at], and fills `hit` when a secret begins there. The first
 * match wins, so their order in redact_shape matters.
 *
 * The thresholds and word lists are heuristics. They may change as long as test_bundle_redact.c passes:
 * its corpus has secrets that must go and harmless lines that must stay. The text may be hostile, so
 * every scan needs an upper bound. */
#include <string.h>

#include <sodium.h>

#include "redact_private.h"

enum {
    PEM_MAX = 64 * 1024, /* how far the end of a key is looked for */
    TOKEN_MIN = 8,
    TOKEN_MAX = 16 * 1024,
    WORD_MIN = 13,  /* no key is shorter, so most words are skipped at once */
    NAME_SIZE = 32, /* how much of a name is read; more than AWS_ID_SIZE */
    AWS_ID_SIZE = 20,
    AWS_SECRET_SIZE = 40,
    KEY_DER_MIN = 48,
    KEY_LINE_MIN = 40, /* an indented line needs so much base64 to count as part of a key */
    RANDOM_MIN = 20,   /* of a word without a name */
    RANDOM_MAX = 64,   /* a line of a certificate */
    PATH_TOKEN_MIN = 32,
    PREFIX_MAX = 6,  /* of the `cu` in cu_0a1b… */
    ALONE_MIN = 12,  /* of a password that is an argument of its own */
    STRONG_MIN = 10, /* of a password near a word such as "secret" */
    NEAR_MAX = 60,   /* how far before a password such a word may stand */
    HEX_MAX = 256,
    GROUP_MIN = 4, /* of the groups of a licence key */
    GROUP_MAX = 8,
    GROUPS_MIN = 4,
    GROUPS_MAX = 12,
    MINISIGN_MIN = 200, /* 158 bytes in base64; a public key has 56 characters */
};

/* ---- keys in PEM */

static size_t find_text(cx_bytes text, size_t from, size_t size_max, const char *word)
{
    size_t left = from < text.size ? text.size - from : 0;
    const uint8_t *hit =
        left == 0 ? NULL
                  : memmem(text.data + from, left < size_max ? left : size_max, word, strlen(word));

    return hit == NULL ? SIZE_MAX : (size_t)(hit - text.data);
}

/* The end of a key that has no END line: after the last line that looks like part of a key. */
static size_t end_of_key_lines(cx_bytes text, size_t at)
{
    for (;;) {
        size_t line = at, end;

        while (line < text.size && (text.data[line] == '\n' || text.data[line] == '\r'))
            line++;
        while (redact_escape(text, line) > 0 && strchr("nr", text.data[line + 1]) != NULL)
            line += 2;
        end = line + redact_blanks(text, line);
        if (end > line && redact_span(text, end, KEY_LINE_MIN, redact_is_base64) == KEY_LINE_MIN)
            line = end;
        end = line;
        if (redact_is_at(text, line, "Proc-Type:", false) ||
            redact_is_at(text, line, "DEK-Info:", false)) {
            while (end < text.size && text.data[end] != '\n' && redact_escape(text, end) == 0)
                end++;
        } else {
            end += redact_span(text, line, PEM_MAX, redact_is_base64);
            while (end < text.size && text.data[end] == '=')
                end++;
            /* A line that goes on with other text is not part of a key. */
            if (end < text.size && (strchr("\r\n\"'\\ \t", text.data[end]) == NULL ||
                                    (redact_is_blank(text.data[end]) && end - line < RANDOM_MIN)))
                end = line;
        }
        if (end == line)
            return at;
        at = end;
    }
}

static bool find_pem_key(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char begin[] = "-----BEGIN ", key[] = "PRIVATE KEY", dashes[] = "-----";
    size_t label = at + strlen(begin), named, closed, end;

    if (!redact_is_at(text, at, begin, false))
        return false;
    named = find_text(text, label, 64, key);
    if (named == SIZE_MAX) /* of OpenVPN */
        named = find_text(text, label, 64, "Static key");
    closed = find_text(text, label, 96, dashes);
    if (named == SIZE_MAX || closed == SIZE_MAX || named > closed)
        return false;
    closed += strlen(dashes);
    end = find_text(text, closed, PEM_MAX, "-----END ");
    if (end != SIZE_MAX && end > find_text(text, closed, PEM_MAX, begin))
        end = SIZE_MAX; /* this END line belongs to a later block */
    if (end != SIZE_MAX)
        end = find_text(text, end + strlen("-----END "), 96, dashes);
    end = end == SIZE_MAX ? end_of_key_lines(text, closed) : end + strlen(dashes);
    return redact_set_hit(hit, 0, end - at, CX_SECRET_PRIVATE_KEY);
}

/* ---- tokens */

static bool find_json_web_token(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t end = at;

    if (!redact_is_at(text, at, "eyJ", false))
        return false;
    for (int part = 0; part < 3; part++) {
        size_t size = redact_span(text, end, part == 0 ? 512 : TOKEN_MAX, redact_is_url64);

        if (size < 4 || (part < 2 && (end + size >= text.size || text.data[end + size] != '.')))
            return false;
        end += size + (part < 2);
    }
    return redact_set_hit(hit, 0, end - at, CX_SECRET_SERVICE_TOKEN);
}

static bool find_bearer_token(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char word[] = "bearer";
    size_t value = at + strlen(word), size;

    if (!redact_is_at(text, at, word, true))
        return false;
    while (value < text.size && (text.data[value] == ' ' || text.data[value] == '\t'))
        value++;
    size = redact_span(text, value, TOKEN_MAX, redact_is_token);
    if (value == at + strlen(word) || size < TOKEN_MIN)
        return false;
    return redact_set_hit(hit, value - at, size, CX_SECRET_BEARER);
}

/* `Basic ` and a name with its password in base64. */
static bool find_basic_auth(cx_bytes text, size_t at, redact_hit *hit)
{
    uint8_t plain[512];
    size_t value = at + strlen("basic "), size, count = 0;

    if (!redact_is_at(text, at, "basic ", true))
        return false;
    size = redact_span(text, value, sizeof plain, redact_is_base64);
    if (size < TOKEN_MIN ||
        sodium_base642bin(plain, sizeof plain, (const char *)text.data + value, size - size % 4,
                          NULL, &count, NULL, sodium_base64_VARIANT_ORIGINAL_NO_PADDING) != 0 ||
        (memchr(plain, ':', count) == NULL && size < 40))
        return false;
    while (value + size < text.size && text.data[value + size] == '=')
        size++;
    return redact_set_hit(hit, value - at, size, CX_SECRET_BEARER);
}

static bool is_alphanumeric(uint8_t byte)
{
    return (redact_classes[byte] & REDACT_LETTER) != 0;
}

static bool is_of_hash(uint8_t byte)
{
    return redact_is_base64(byte) || (byte != '\0' && strchr("$./=,-_:}", byte) != NULL);
}

static bool is_scheme_name(uint8_t byte)
{
    return (byte >= 'A' && byte <= 'Z') || redact_is_digit(byte) || byte == '-' || byte == '.';
}

/* {SSHA}… of LDAP and Dovecot: a scheme in braces, then the hash. */
static bool find_braced_hash(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t scheme = redact_span(text, at + 1, NAME_SIZE, is_scheme_name), size;

    if (scheme < 3 || (at > 0 && text.data[at - 1] == '$') ||
        !redact_is_any(text, at + 1 + scheme, "}"))
        return false;
    scheme += 2;
    size = redact_span(text, at + scheme, TOKEN_MAX, is_of_hash);
    return (size >= 20 || (size > 0 && redact_is_at(text, at, "{PLAIN}", false))) &&
           redact_set_hit(hit, 0, scheme + size, CX_SECRET_PASSWORD_HASH);
}

/* SASL PLAIN (RFC 4616), the login of SMTP and IMAP: NUL, name, NUL, password, in base64. */
static bool find_sasl_plain(cx_bytes text, size_t at, redact_hit *hit)
{
    uint8_t plain[512];
    size_t size = redact_span(text, at, sizeof plain, redact_is_base64), count = 0;
    const uint8_t *zero;

    if (text.data[at + 1] < 'C' || text.data[at + 1] > 'H' || /* NUL and a letter, in base64 */
        sodium_base642bin(plain, sizeof plain, (const char *)text.data + at, size, NULL, &count,
                          NULL, sodium_base64_VARIANT_ORIGINAL_NO_PADDING) != 0 ||
        (zero = memchr(plain + 1, 0, count - 1)) == NULL || zero + 1 == plain + count)
        return false;
    for (size_t i = 1; i < count; i++)
        if (plain[i] < ' ' && plain + i != zero)
            return false;
    while (redact_is_any(text, at + size, "="))
        size++;
    return redact_set_hit(hit, 0, size, CX_SECRET_BEARER);
}

/* ---- keys in base64 */

/* Whether a word shortly before `at` says that the value is a digest or a public key. */
static bool is_public_value(cx_bytes text, size_t at)
{
    static const char *const words[] = {
        "sha256", "sha-256", "sha512",      "md5",           "digest", "etag",
        "sum",    "public",  "integrity",   "peer",          "cf-ray", "h1:",
        " txt ",  "accept",  "fingerprint", "websocket-key", "bh="};
    size_t from = at > 24 ? at - 24 : 0;

    for (size_t i = from; i < at; i++) {
        if (text.data[i] == '\n')
            continue;
        for (size_t word = 0; word < CX_COUNT(words); word++)
            if ((text.data[i] | 0x20) == words[word][0] &&
                redact_is_at(text, i, words[word], true) && i + strlen(words[word]) <= at &&
                memchr(text.data + i, '\n', at - i) == NULL)
                return true;
    }
    return false;
}

/* Upper case, lower case and digits: random text has all three, words seldom do. */
static bool is_mixed(cx_bytes text, size_t at, size_t size)
{
    size_t upper = 0, lower = 0, digits = 0;

    for (size_t i = at; i < at + size; i++) {
        upper += text.data[i] >= 'A' && text.data[i] <= 'Z';
        lower += text.data[i] >= 'a' && text.data[i] <= 'z';
        digits += text.data[i] >= '0' && text.data[i] <= '9';
    }
    return upper >= 3 && lower >= 3 && digits >= 1;
}

static bool is_upper_or_digit(uint8_t byte)
{
    return (byte >= 'A' && byte <= 'Z') || (byte >= '0' && byte <= '9');
}

static bool find_aws_id(cx_bytes text, size_t at, redact_hit *hit)
{
    if (!redact_is_at(text, at, "AKIA", false) && !redact_is_at(text, at, "ASIA", false))
        return false;
    if (redact_span(text, at, NAME_SIZE, is_upper_or_digit) != AWS_ID_SIZE ||
        redact_span(text, at, NAME_SIZE, redact_is_word) != AWS_ID_SIZE)
        return false;
    return redact_set_hit(hit, 0, AWS_ID_SIZE, CX_SECRET_AWS_KEY);
}

/* Whether a private key in base64 begins here, without its BEGIN line: PKCS #8, SEC 1, PKCS #1, OpenSSH. */
static bool is_key_der(cx_bytes text, size_t at)
{
    static const char *const begins[] = {"MIGHAgEA",
                                         "MIG2AgEA",
                                         "MIHuAgEA",
                                         "MC4CAQAw",
                                         "MHcCAQEE",
                                         "MIGkAgEB",
                                         "b3BlbnNzaC1rZXktdjE",
                                         "/u3+7QAAAA" /* a keystore of Java */};

    for (size_t i = 0; i < CX_COUNT(begins); i++)
        if (redact_is_at(text, at, begins[i], false))
            return true;
    return redact_is_at(text, at, "MII", false) && (redact_is_at(text, at + 6, "IBADAN", false) ||
                                                    redact_is_at(text, at + 6, "IBAAKC", false));
}

/* `-----BEGIN ` in base64, as in Kubernetes' secrets. Certificates and public keys don't count. */
static bool is_key_pem(cx_bytes text, size_t at)
{
    return redact_is_at(text, at, "LS0tLS1CRUdJTi", false) &&
           !redact_is_at(text, at, "LS0tLS1CRUdJTiBDRVJU", false) &&
           !redact_is_at(text, at, "LS0tLS1CRUdJTiBQVUJM", false);
}

static bool find_base64_key(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size, pad = 0;

    if (at > 0 && redact_is_base64(text.data[at - 1]) &&
        (at < 2 || redact_escape(text, at - 2) == 0))
        return false; /* the midst of a longer run */
    size = redact_span(text, at, TOKEN_MAX, redact_is_base64);
    while (at + size + pad < text.size && text.data[at + size + pad] == '=')
        pad++;
    if (size >= KEY_DER_MIN && (is_key_der(text, at) || is_key_pem(text, at))) {
        size_t body = end_of_key_lines(text, at) - at;

        return redact_set_hit(hit, 0, body > size + pad ? body : size + pad, CX_SECRET_PRIVATE_KEY);
    }
    if (size >= MINISIGN_MIN && redact_is_at(text, at, "RW", false))
        return redact_set_hit(hit, 0, size + pad, CX_SECRET_MINISIGN_KEY);
    if (((size == 43 && pad == 1) || (size == 22 && pad == 2)) && !is_public_value(text, at))
        return redact_set_hit(hit, 0, size + pad, CX_SECRET_KEY_BYTES);
    /* A path begins with a slash. */
    if (size == AWS_SECRET_SIZE && pad == 0 && text.data[at] != '/' && is_mixed(text, at, size) &&
        !redact_is_wordy(text, at, size) &&
        !redact_is_at(text, at, "MI", false) && /* a public key */
        (at + size == text.size || !redact_is_word(text.data[at + size])))
        return redact_set_hit(hit, 0, size, CX_SECRET_AWS_KEY);
    return false;
}

/* ---- words that look random, judged with the text around them */

static bool is_of_directory(uint8_t byte)
{
    return (byte >= 'a' && byte <= 'z') || redact_is_digit(byte) || byte == '-' || byte == '_';
}

/* `/api/…/lights`: below a directory with a name, and not in the midst of base64. */
static bool is_in_url_path(cx_bytes text, size_t at)
{
    size_t from = at - 1;

    while (from > 0 && at - from < NAME_SIZE && is_of_directory(text.data[from - 1]))
        from--;
    return at - 1 - from >= 3 && from > 0 && text.data[from - 1] == '/';
}

/* `/reset/…`, `/hooks/…`: whoever knows such a URL can use it. */
static bool is_secret_url(cx_bytes text, size_t at)
{
    static const char *const words[] = {"hook",  "reset",     "verif",   "confirm", "invit",
                                        "magic", "unsubscri", "activat", "private-"};

    for (size_t from = at + 1;
         from > 0 && at + 1 - from < REDACT_URL_MAX && redact_is_of_url(text.data[from - 1]);
         from--)
        for (size_t i = 0; i < CX_COUNT(words); i++)
            if ((text.data[from - 1] | 0x20) == words[i][0] &&
                redact_is_at(text, from - 1, words[i], true))
                return true;
    return false;
}

/* Whether the word before `at` says that the value is an id: `cluster id: …`, `request-id=…`. */
static bool is_called_id(cx_bytes text, size_t at)
{
    static const char *const names[] = {
        "id",      "entry",     "event",  "job",      "build",     "task",   "object",
        "record",  "order",     "run",    "request",  "trace",     "commit", "upload",
        "image",   "node",      "volume", "message",  "revision",  "track",  "endpoint",
        "video",   "container", "base",   "project",  "workspace", "site",   "mail",
        "msg",     "channel",   "device", "instance", "host",      "pod",    "snapshot",
        "backup",  "file",      "bucket", "queue",    "cluster",   "charge", "invoice",
        "payment", "customer"};
    size_t end;

    while (at > 0 &&
           (redact_is_blank(text.data[at - 1]) || redact_is_any(text, at - 1, "\"'\\:=[(<~2")))
        at--;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        end = at - strlen(names[i]);
        if (redact_is_at(text, end, names[i], true) &&
            (i == 0 || end == 0 || !redact_is_word(text.data[end - 1])))
            return true;
    }
    return false;
}

static bool is_hex(uint8_t byte)
{
    return redact_is_digit(byte) || ((byte | 0x20) >= 'a' && (byte | 0x20) <= 'f');
}

/* Whether the word is alone on its line, as the last line of a certificate is. */
static bool is_whole_line(cx_bytes text, size_t at, size_t size)
{
    size_t from = at;

    while (from > 0 && redact_is_blank(text.data[from - 1]))
        from--;
    return (from == 0 || text.data[from - 1] == '\n' ||
            (from > 1 && redact_escape(text, from - 2) > 0)) &&
           (at + size == text.size || redact_is_any(text, at + size, "\r\n\\"));
}

static bool is_base32(uint8_t byte)
{
    return (byte >= 'A' && byte <= 'Z') || (byte >= '2' && byte <= '7');
}

/* The seed of one-time codes (TOTP): 10, 16, 20, 32 or 40 bytes in base32. The shortest form counts
 * only when it is alone on its line. */
static bool find_totp_seed(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size = redact_span(text, at, RANDOM_MAX + 1, is_base32), digits = 0;

    if ((size != 16 && size != 26 && size != 32 && size != 52 && size != 64) ||
        (at > 0 && redact_is_token(text.data[at - 1]) && text.data[at - 1] != '=') ||
        (at + size < text.size && redact_is_name(text.data[at + size])) ||
        redact_span(text, at, size, is_hex) == size ||
        (size == 16 && !is_whole_line(text, at, size)) || is_called_id(text, at))
        return false;
    for (size_t i = at; i < at + size; i++)
        digits += redact_is_digit(text.data[i]);
    return digits >= 2 && redact_set_hit(hit, 0, size, CX_SECRET_KEY_BYTES);
}

/* 7Q4K-M2XB-… of licences, recovery keys and stream keys: groups of equal size, some with both letters
 * and digits. Groups of 7 are the id of a Syncthing device, which is no secret. */
static bool find_grouped_key(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t group = redact_span(text, at, GROUP_MAX + 1, is_alphanumeric), end = at, groups = 0,
           mixed = 0;

    if (group < GROUP_MIN || group > GROUP_MAX || group == 7 ||
        !redact_is_any(text, at + group, "-") || (at > 0 && redact_is_name(text.data[at - 1])))
        return false;
    while (redact_span(text, end, GROUP_MAX + 1, is_alphanumeric) == group) {
        size_t digits = redact_span(text, end, group, redact_is_digit);

        for (size_t i = end + digits; i < end + group; i++)
            digits += redact_is_digit(text.data[i]);
        mixed += digits > 0 && digits < group;
        groups++;
        end += group;
        if (!redact_is_any(text, end, "-") || groups == GROUPS_MAX)
            break;
        end++;
    }
    return groups >= GROUPS_MIN && mixed >= 2 && !redact_is_at(text, at, "GHSA-", false) &&
           (end == text.size || !redact_is_name(text.data[end])) &&
           redact_set_hit(hit, 0, end - at, CX_SECRET_SERVICE_TOKEN);
}

static bool is_hex_or_dash(uint8_t byte)
{
    return is_hex(byte) || byte == '-';
}

/* Finds the word before `at`, skipping separators. Returns its start and sets *end. */
static size_t word_before(cx_bytes text, size_t at, size_t *end)
{
    while (at > 0 && redact_is_any(text, at - 1, " \t\"'=:(,\\"))
        at--;
    *end = at;
    while (at > 0 && *end - at < NAME_SIZE && redact_is_name(text.data[at - 1]))
        at--;
    return at;
}

/* Whether the word from..end is usually followed by a key: `snyk auth …`, `-k …`, Client("…").
 * is_call: a parenthesis follows the word. */
static bool takes_key(cx_bytes text, size_t from, size_t end, bool is_call)
{
    static const char *const names[] = {"auth", "login", "init", "configure", "setup"};
    redact_name_kind kind = redact_name_of(text, from, end - from);

    for (size_t i = 0; i < CX_COUNT(names); i++)
        if (end - from >= strlen(names[i]) &&
            redact_is_at(text, end - strlen(names[i]), names[i], true))
            return true;
    if (end - from == 2 && text.data[from] == '-')
        return redact_is_any(text, from + 1, "kta");
    while (is_call && memchr(text.data + from, '.', end - from) != NULL)
        from++;
    return (is_call && text.data[from] >= 'A' && text.data[from] <= 'Z') ||
           kind >= REDACT_PASS_NAME ||
           (kind == REDACT_LIKELY_NAME && redact_is_at(text, end - 3, "key", true));
}

/* Hexadecimal tokens and UUIDs look like digests and ids. Only the text before them tells them apart. */
static bool find_hex_token(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t begin = at + (redact_is_at(text, at, "0x", false) ? 2 : 0);
    size_t size = redact_span(text, begin, HEX_MAX, is_hex_or_dash) + begin - at, end, from, quote;
    size_t prefix = redact_span(text, at, PREFIX_MAX + 1, is_alphanumeric); /* cu_0a1b… */

    if (prefix >= 2 && prefix <= PREFIX_MAX && redact_is_any(text, at + prefix, "_") &&
        redact_span(text, at + prefix + 1, HEX_MAX, is_hex) >= 32)
        return redact_set_hit(hit, 0, redact_span(text, at, HEX_MAX, redact_is_word),
                              CX_SECRET_SERVICE_TOKEN);
    /* In capitals it is the fingerprint of a key of GnuPG. */
    if (size < 32 || (size == 40 && redact_span(text, at, size, is_upper_or_digit) == size) ||
        (at + size < text.size && redact_is_name(text.data[at + size])) ||
        (at > 0 && redact_is_name(text.data[at - 1])) || is_public_value(text, at))
        return false;
    from = word_before(text, at, &end);
    if (end > from && takes_key(text, from, end, text.data[end] == '('))
        return redact_set_hit(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
    /* The last argument of a call: client("name", "…") */
    quote = redact_quote(text, at + size);
    return quote > 0 && redact_is_any(text, at + size + quote, ")") && end < at &&
           redact_quote(text, end) > 0 && memchr(text.data + end, ',', at - end) != NULL &&
           redact_set_hit(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
}

/* ch_3MmlLr… is the id of an object at Stripe, not a key. */
static bool is_object_id(cx_bytes text, size_t at)
{
    static const char *const begins[] = {
        "evt_",  "ch_",  "txn_",  "cus_",  "pi_", "pm_", "sub_", "in_", "acct_", "req_", "price_",
        "prod_", "src_", "card_", "seti_", "we_", "py_", "po_",  "tr_", "dp_",   "pk_",  "cs_"};

    for (size_t i = 0; i < CX_COUNT(begins); i++)
        if (begins[i][0] == (char)text.data[at] && redact_is_at(text, at, begins[i], false))
            return true;
    return false;
}

static bool is_of_password(uint8_t byte)
{
    return redact_is_url64(byte) || (byte != '\0' && strchr("!#$%&*+?@^~", byte) != NULL);
}

/* Whether a word such as "password" is near in the line, or the word at `at` is a quoted argument. */
static bool is_near_secret(cx_bytes text, size_t at, size_t size)
{
    static const char *const names[] = {"passw",      "secret",     "token",
                                        "credential", "passphrase", "api key"};
    size_t from = at, end = redact_line_end_within(text, at + size, NEAR_MAX / 2);

    if (at > 1 && redact_is_any(text, at - 1, "\"'") && redact_is_any(text, at - 2, "(, ") &&
        at + size < text.size && text.data[at - 1] == text.data[at + size])
        return true;
    while (from > 0 && at - from < NEAR_MAX && text.data[from - 1] != '\n')
        from--;
    for (; from < end; from++)
        for (size_t i = 0; i < CX_COUNT(names); i++)
            if (redact_is_at(text, from, names[i], true))
                return true;
    return false;
}

static bool is_no_dash(uint8_t byte)
{
    return byte != '-' && byte != '_';
}

/* A long argument of its own, without the - and _ that names have: `doveadm auth test ada …`. */
static bool is_alone(cx_bytes text, size_t at, size_t size, size_t changes)
{
    return size >= ALONE_MIN && changes * 2 >= size && at > 1 &&
           redact_is_blank(text.data[at - 1]) && text.data[at - 2] != ':' &&
           redact_span(text, at, size, is_no_dash) == size &&
           (at + size == text.size || redact_is_space(text.data[at + size]) ||
            text.data[at + size] == '"');
}

/* A password that often switches between upper case, lower case and digits, in a place where a secret
 * is likely: `password mismatch: got …`. */
static bool find_strong_password(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size = redact_span(text, at, RANDOM_MAX, is_of_password), changes = 0;
    int class = 0;
    bool has[4] = {false};

    if (size < STRONG_MIN || size == RANDOM_MAX ||
        (at > 0 && redact_is_token(text.data[at - 1]) && text.data[at - 1] != '=') ||
        redact_is_any(text, at + size, "/.([\\") ||
        (redact_is_any(text, at + size, ":=") && !redact_is_any(text, at + size + 1, " =")))
        return false;
    for (size_t i = at; i < at + size; i++) {
        uint8_t byte = text.data[i];
        int before = class;

        class = redact_is_digit(byte)        ? 1
                : byte >= 'a' && byte <= 'z' ? 2
                : byte >= 'A' && byte <= 'Z' ? 3
                                             : 0;
        has[class] = true;
        changes += i > at && class != before;
    }
    return has[1] && has[2] && has[3] && changes * 3 >= size && !redact_is_wordy(text, at, size) &&
           !is_called_id(text, at) && !is_object_id(text, at) && !is_public_value(text, at) &&
           (is_alone(text, at, size, changes) || is_near_secret(text, at, size)) &&
           redact_set_hit(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
}

/* A long random word, even if nothing calls it a secret. The prefixes at the end exclude C++ symbols
 * (_Z), public keys and certificates. */
static bool find_random_word(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size = redact_span(text, at, RANDOM_MAX, redact_is_url64);

    /* LM and NT hashes, as Samba lists them */
    if (size == 32 && redact_is_any(text, at + size, ":") &&
        redact_span(text, at, 33, is_hex) == 32 && redact_span(text, at + 33, 33, is_hex) == 32)
        return redact_set_hit(hit, 0, 65, CX_SECRET_PASSWORD_HASH);
    if (size < RANDOM_MIN || (at > 0 && redact_is_url64(text.data[at - 1])))
        return false;
    if (at > 0 && text.data[at - 1] == '/') {
        size = redact_span(text, at, TOKEN_MAX, redact_is_url64);
        return redact_is_random(text, at, size) &&
               (is_secret_url(text, at) ||
                (size >= PATH_TOKEN_MIN && is_mixed(text, at, size) && is_in_url_path(text, at) &&
                 !redact_is_wordy(text, at, size) && !redact_is_any(text, at + size, ".+="))) &&
               redact_set_hit(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
    }
    if (size == RANDOM_MAX ||
        (at > 0 && text.data[at - 1] == '[' && redact_is_any(text, at + size, "]")))
        return false; /* [request] */
    if ((at > 0 && strchr("+=.", text.data[at - 1]) != NULL && text.data[at - 1] != '=') ||
        redact_is_any(text, at + size, "/+=.("))
        return false;
    return is_mixed(text, at, size) && redact_is_random(text, at, size) &&
           !redact_is_wordy(text, at, size) && !redact_is_at(text, at, "_Z", false) &&
           !redact_is_at(text, at, "AAAA", false) && !redact_is_at(text, at, "MI", false) &&
           !redact_is_at(text, at, "MFkw", false) && !redact_is_at(text, at, "MCow", false) &&
           !is_object_id(text, at) && !redact_is_at(text, at, "LS0t", false) &&
           !is_whole_line(text, at, size) && !is_called_id(text, at) &&
           !is_public_value(text, at) && redact_set_hit(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
}

/* The private lines of a PuTTY key file. */
static bool find_putty_key(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t line, end;

    if (!redact_is_at(text, at, "Private-Lines:", false))
        return false;
    line = redact_line_end_within(text, at, NAME_SIZE);
    end = redact_is_any(text, line, "\n") ? end_of_key_lines(text, line) : line;
    return end > line + 1 &&
           redact_set_hit(hit, line + 1 - at, end - line - 1, CX_SECRET_PRIVATE_KEY);
}

bool redact_shape(cx_bytes text, size_t at, redact_hit *hit)
{
    uint8_t first = text.data[at];

    if (first == '-')
        return find_pem_key(text, at, hit);
    if (first == '{')
        return find_braced_hash(text, at, hit);
    if (!redact_is_base64(first))
        return false;
    if ((first | 0x20) == 'b' &&
        (find_bearer_token(text, at, hit) || find_basic_auth(text, at, hit)))
        return true;
    if (redact_span(text, at, WORD_MIN, redact_is_token) == WORD_MIN &&
        ((first == 'e' && find_json_web_token(text, at, hit)) ||
         (first == 'A' && (find_aws_id(text, at, hit) || find_sasl_plain(text, at, hit))) ||
         find_totp_seed(text, at, hit) || (first == 'P' && find_putty_key(text, at, hit)) ||
         find_base64_key(text, at, hit) || find_random_word(text, at, hit) ||
         find_grouped_key(text, at, hit) || find_hex_token(text, at, hit)))
        return true;
    return redact_url(text, at, hit) || find_strong_password(text, at, hit);
}
