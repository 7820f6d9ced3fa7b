/* Secrets that are known by their shape. */
#include <string.h>

#include <sodium.h>

#include "redact_private.h"

enum {
    PEM_MAX = 64 * 1024, /* how far the end of a key is looked for */
    URL_MAX = 512,       /* of what stands between :// and @ */
    TOKEN_MIN = 8,
    TOKEN_MAX = 16 * 1024,
    WORD_MIN = 13,  /* no key is shorter: most words are passed over by this */
    NAME_SIZE = 32, /* a scheme, an AWS key id, and a byte more */
    AWS_ID_SIZE = 20,
    AWS_SECRET_SIZE = 40,
    KEY_DER_MIN = 48,
    KEY_LINE_MIN = 40, /* of a key that is indented */
    RANDOM_MIN = 20,   /* of a word without a name */
    RANDOM_MAX = 64,   /* a line of a certificate */
    PATH_TOKEN_MIN = 32,
    PREFIX_MAX = 6,
    ALONE_MIN = 12,
    STRONG_MIN = 10,
    NEAR_MAX = 60, /* how far the name of a secret may be from it */
    HEX_MAX = 256,
    GROUP_MIN = 4, /* of the groups of a licence key */
    GROUP_MAX = 8,
    GROUPS_MIN = 4,
    GROUPS_MAX = 12,
    MINISIGN_MIN = 200, /* 158 bytes in base64; a public key has 56 characters */
};

static bool hit_all(redact_hit *hit, size_t keep, size_t cut, cx_secret kind)
{
    *hit = (redact_hit){.keep = keep, .cut = cut, .kind = kind};
    return cut > 0;
}

/* ---- keys in PEM */

static size_t find_text(cx_bytes text, size_t from, size_t size_max, const char *word)
{
    size_t left = from < text.size ? text.size - from : 0;
    const uint8_t *hit =
        left == 0 ? NULL
                  : memmem(text.data + from, left < size_max ? left : size_max, word, strlen(word));

    return hit == NULL ? SIZE_MAX : (size_t)(hit - text.data);
}

/* Where a key whose end is missing ends: after the last line that can be one of a key. */
static size_t end_of_body(cx_bytes text, size_t at)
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
            /* A line that goes on with anything else is none of a key. */
            if (end < text.size && (strchr("\r\n\"'\\ \t", text.data[end]) == NULL ||
                                    (redact_is_blank(text.data[end]) && end - line < RANDOM_MIN)))
                end = line;
        }
        if (end == line)
            return at;
        at = end;
    }
}

static bool private_key(cx_bytes text, size_t at, redact_hit *hit)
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
        end = SIZE_MAX; /* that of another block */
    if (end != SIZE_MAX)
        end = find_text(text, end + strlen("-----END "), 96, dashes);
    end = end == SIZE_MAX ? end_of_body(text, closed) : end + strlen(dashes);
    return hit_all(hit, 0, end - at, CX_SECRET_PRIVATE_KEY);
}

/* ---- tokens */

static bool json_web_token(cx_bytes text, size_t at, redact_hit *hit)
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
    return hit_all(hit, 0, end - at, CX_SECRET_SERVICE_TOKEN);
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
    return hit_all(hit, value - at, size, CX_SECRET_BEARER);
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
    return hit_all(hit, value - at, size, CX_SECRET_BEARER);
}

static bool is_letter(uint8_t byte)
{
    return (redact_classes[byte] & REDACT_LETTER) != 0;
}

static bool is_decimal(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static bool is_of_hash(uint8_t byte)
{
    return redact_is_base64(byte) || (byte != '\0' && strchr("$./=,-_:}", byte) != NULL);
}

static bool is_scheme_name(uint8_t byte)
{
    return (byte >= 'A' && byte <= 'Z') || is_decimal(byte) || byte == '-' || byte == '.';
}

/* {SSHA}… of LDAP and Dovecot: a scheme in braces, right before what is hashed. */
static bool braced_hash(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t scheme = redact_span(text, at + 1, NAME_SIZE, is_scheme_name), size;

    if (scheme < 3 || (at > 0 && text.data[at - 1] == '$') ||
        !redact_is_any(text, at + 1 + scheme, "}"))
        return false;
    scheme += 2;
    size = redact_span(text, at + scheme, TOKEN_MAX, is_of_hash);
    return (size >= 20 || (size > 0 && redact_is_at(text, at, "{PLAIN}", false))) &&
           hit_all(hit, 0, scheme + size, CX_SECRET_PASSWORD_HASH);
}

/* What SMTP, IMAP and others send to log in: an empty name, a name and its password, with a zero between. */
static bool sasl_plain(cx_bytes text, size_t at, redact_hit *hit)
{
    uint8_t plain[512];
    size_t size = redact_span(text, at, sizeof plain, redact_is_base64), count = 0;
    const uint8_t *zero;

    if (text.data[at + 1] < 'C' || text.data[at + 1] > 'H' || /* a zero and a letter */
        sodium_base642bin(plain, sizeof plain, (const char *)text.data + at, size, NULL, &count,
                          NULL, sodium_base64_VARIANT_ORIGINAL_NO_PADDING) != 0 ||
        (zero = memchr(plain + 1, 0, count - 1)) == NULL || zero + 1 == plain + count)
        return false;
    for (size_t i = 1; i < count; i++)
        if (plain[i] < ' ' && plain + i != zero)
            return false;
    while (redact_is_any(text, at + size, "="))
        size++;
    return hit_all(hit, 0, size, CX_SECRET_BEARER);
}

/* ---- keys in base64 */

/* A digest or a public key, told by what stands before it. */
static bool is_open_value(cx_bytes text, size_t at)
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

/* Upper case, lower case and digits: chance has all three, words seldom do. */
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

static bool aws_id(cx_bytes text, size_t at, redact_hit *hit)
{
    if (!redact_is_at(text, at, "AKIA", false) && !redact_is_at(text, at, "ASIA", false))
        return false;
    if (redact_span(text, at, NAME_SIZE, is_upper_or_digit) != AWS_ID_SIZE ||
        redact_span(text, at, NAME_SIZE, redact_is_word) != AWS_ID_SIZE)
        return false;
    return hit_all(hit, 0, AWS_ID_SIZE, CX_SECRET_AWS_KEY);
}

/* A private key's DER in base64 without the lines around it: how PKCS #8, SEC 1, PKCS #1 and OpenSSH
 * begin. */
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

/* `-----BEGIN ` in base64, as in Kubernetes' secrets; but for certificates and public keys. */
static bool is_key_pem(cx_bytes text, size_t at)
{
    return redact_is_at(text, at, "LS0tLS1CRUdJTi", false) &&
           !redact_is_at(text, at, "LS0tLS1CRUdJTiBDRVJU", false) &&
           !redact_is_at(text, at, "LS0tLS1CRUdJTiBQVUJM", false);
}

static bool base64_key(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size, pad = 0;

    if (at > 0 && redact_is_base64(text.data[at - 1]) &&
        (at < 2 || redact_escape(text, at - 2) == 0))
        return false; /* the midst of a longer run */
    size = redact_span(text, at, TOKEN_MAX, redact_is_base64);
    while (at + size + pad < text.size && text.data[at + size + pad] == '=')
        pad++;
    if (size >= KEY_DER_MIN && (is_key_der(text, at) || is_key_pem(text, at))) {
        size_t body = end_of_body(text, at) - at;

        return hit_all(hit, 0, body > size + pad ? body : size + pad, CX_SECRET_PRIVATE_KEY);
    }
    if (size >= MINISIGN_MIN && redact_is_at(text, at, "RW", false))
        return hit_all(hit, 0, size + pad, CX_SECRET_MINISIGN_KEY);
    if (((size == 43 && pad == 1) || (size == 22 && pad == 2)) && !is_open_value(text, at))
        return hit_all(hit, 0, size + pad, CX_SECRET_KEY_BYTES);
    /* A path begins with a slash. */
    if (size == AWS_SECRET_SIZE && pad == 0 && text.data[at] != '/' && is_mixed(text, at, size) &&
        !redact_is_wordy(text, at, size) &&
        !redact_is_at(text, at, "MI", false) && /* a public key */
        (at + size == text.size || !redact_is_word(text.data[at + size])))
        return hit_all(hit, 0, size, CX_SECRET_AWS_KEY);
    return false;
}

/* ---- URLs */

static bool is_of_url(uint8_t byte)
{
    return byte > ' ' && byte != 0x7f && byte != '"' && byte != '\'' && byte != '<' &&
           byte != '>' && byte != '`' && byte != '\\';
}

static bool is_scheme(uint8_t byte)
{
    return redact_is_name(byte) || byte == '+';
}

/* Between :// and the last @ of the authority. A password may hold a slash all the same: then what has
 * a colon, but is no host:port, counts. */
static size_t userinfo_size(cx_bytes text, size_t from)
{
    size_t url_size = redact_span(text, from, URL_MAX, is_of_url), authority = 0, at_sign = 0,
           colon = SIZE_MAX;

    while (authority < url_size && strchr("/?#", text.data[from + authority]) == NULL) {
        if (text.data[from + authority] == '@')
            at_sign = authority;
        if (text.data[from + authority] == ':' && colon == SIZE_MAX)
            colon = authority;
        authority++;
    }
    if (at_sign > 0 || colon == SIZE_MAX || authority == url_size)
        return at_sign;
    for (size_t i = colon + 1; i < authority; i++)
        if (text.data[from + i] < '0' || text.data[from + i] > '9')
            for (size_t end = url_size; end > authority; end--)
                if (text.data[from + end - 1] == '@')
                    return end - 1;
    return 0;
}

/* `mailto:ada@example.com` and its like */
static bool is_before_address(cx_bytes text, size_t at, size_t size)
{
    static const char *const words[] = {"mailto", "sip",   "sips",  "xmpp", "acct", "email",
                                        "mail",   "user",  "users", "to",   "from", "cc",
                                        "bcc",    "login", "owner", "by",   "uid",  "author"};

    for (size_t i = 0; i < CX_COUNT(words); i++)
        if (strlen(words[i]) == size && redact_is_at(text, at, words[i], true))
            return true;
    return false;
}

static bool is_of_host(uint8_t byte)
{
    return redact_is_name(byte) && byte != '_';
}

/* db1:3306, but not sha256:3306… */
static bool is_host_with_port(cx_bytes text, size_t at)
{
    size_t host = redact_span(text, at, NAME_SIZE, is_of_host), port = at + host + 1;

    return host > 0 && redact_is_any(text, port - 1, ":") &&
           redact_span(text, port, 6, is_decimal) >= 2 &&
           redact_span(text, port, 6, redact_is_word) <= 5 &&
           redact_span(text, port, 6, redact_is_word) == redact_span(text, port, 6, is_decimal);
}

/* name:…@tcp(host), how Go's MySQL driver names a database. */
static bool go_source(cx_bytes text, size_t at, size_t scheme, redact_hit *hit)
{
    size_t from = at + scheme, size = 0;
    /* jdbc:oracle:thin:name/…@host */
    bool oracle = redact_is_at(text, at, "thin:", false) || redact_is_at(text, at, "oci:", false);

    if (!redact_is_any(text, from, ":") || redact_is_any(text, from + 1, " /:"))
        return false;
    from++;
    while (size < URL_MAX && from + size < text.size && is_of_url(text.data[from + size])) {
        if (oracle && size > 0 && text.data[from + size] == '@')
            return hit_all(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        if (text.data[from + size] == '@' && (redact_is_at(text, from + size, "@tcp(", false) ||
                                              redact_is_at(text, from + size, "@(", false) ||
                                              redact_is_at(text, from + size, "@unix(", false)))
            return redact_mark_size(text, from) != size &&
                   hit_all(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        if (text.data[from + size] == '@' && is_host_with_port(text, from + size + 1))
            return !is_before_address(text, at, scheme) &&
                   hit_all(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        /* `register => name:…@host.example` */
        if (text.data[from + size] == '@' && redact_is_made_up(text, from, size) &&
            memchr(text.data + from + size, '.',
                   1 + redact_span(text, from + size + 1, NAME_SIZE, is_of_host)) != NULL)
            return !is_before_address(text, at, scheme) &&
                   hit_all(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        size++;
    }
    return false;
}

static bool url_credentials(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char *const remote_login[] = {"ssh", "git+ssh", "sftp"};
    size_t scheme = redact_span(text, at, NAME_SIZE, is_scheme), from = at + scheme + 3, size;

    if (scheme == 0 || !redact_is_any(text, at + scheme, ":"))
        return false;
    if (!redact_is_at(text, at + scheme, "://", false))
        return go_source(text, at, scheme, hit);
    size = userinfo_size(text, from);
    if (size == 0 || redact_mark_size(text, from) == size)
        return false;
    for (size_t i = 0; i < CX_COUNT(remote_login); i++)
        if (scheme == strlen(remote_login[i]) && redact_is_at(text, at, remote_login[i], true) &&
            memchr(text.data + from, ':', size) == NULL)
            return false; /* git@host: a user's name alone is no secret */
    return hit_all(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
}

static bool is_of_directory(uint8_t byte)
{
    return (byte >= 'a' && byte <= 'z') || is_decimal(byte) || byte == '-' || byte == '_';
}

/* `/api/…/lights`: below a directory with a name, and not in the midst of base64. */
static bool is_in_address(cx_bytes text, size_t at)
{
    size_t from = at - 1;

    while (from > 0 && at - from < NAME_SIZE && is_of_directory(text.data[from - 1]))
        from--;
    return at - 1 - from >= 3 && from > 0 && text.data[from - 1] == '/';
}

/* `/reset/…`, `/hooks/…`: who knows such an address may use it. */
static bool is_secret_address(cx_bytes text, size_t at)
{
    static const char *const words[] = {"hook",  "reset",     "verif",   "confirm", "invit",
                                        "magic", "unsubscri", "activat", "private-"};

    for (size_t from = at + 1;
         from > 0 && at + 1 - from < URL_MAX && is_of_url(text.data[from - 1]); from--)
        for (size_t i = 0; i < CX_COUNT(words); i++)
            if ((text.data[from - 1] | 0x20) == words[i][0] &&
                redact_is_at(text, from - 1, words[i], true))
                return true;
    return false;
}

/* `cluster id: …`, `request-id=…`, `{…}` */
static bool is_of_id(cx_bytes text, size_t at)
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
    return is_decimal(byte) || ((byte | 0x20) >= 'a' && (byte | 0x20) <= 'f');
}

/* As the last line of a certificate is. */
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

/* From what codes of six digits are made: base32 of 10, 16, 20, 32 or 40 bytes. A short one stands alone in its line. */
static bool code_seed(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size = redact_span(text, at, RANDOM_MAX + 1, is_base32), digits = 0;

    if ((size != 16 && size != 26 && size != 32 && size != 52 && size != 64) ||
        (at > 0 && redact_is_token(text.data[at - 1]) && text.data[at - 1] != '=') ||
        (at + size < text.size && redact_is_name(text.data[at + size])) ||
        redact_span(text, at, size, is_hex) == size ||
        (size == 16 && !is_whole_line(text, at, size)) || is_of_id(text, at))
        return false;
    for (size_t i = at; i < at + size; i++)
        digits += is_decimal(text.data[i]);
    return digits >= 2 && hit_all(hit, 0, size, CX_SECRET_KEY_BYTES);
}

/* 7Q4K-M2XB-… of licences, recovery keys and streams: groups of one size, letters and digits in some. */
static bool grouped_key(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t group = redact_span(text, at, GROUP_MAX + 1, is_letter), end = at, groups = 0, mixed = 0;

    if (group < GROUP_MIN || group > GROUP_MAX || group == 7 ||
        /* names a device of Syncthing */ !redact_is_any(text, at + group, "-") ||
        (at > 0 && redact_is_name(text.data[at - 1])))
        return false;
    while (redact_span(text, end, GROUP_MAX + 1, is_letter) == group) {
        size_t digits = redact_span(text, end, group, is_decimal);

        for (size_t i = end + digits; i < end + group; i++)
            digits += is_decimal(text.data[i]);
        mixed += digits > 0 && digits < group;
        groups++;
        end += group;
        if (!redact_is_any(text, end, "-") || groups == GROUPS_MAX)
            break;
        end++;
    }
    return groups >= GROUPS_MIN && mixed >= 2 && !redact_is_at(text, at, "GHSA-", false) &&
           (end == text.size || !redact_is_name(text.data[end])) &&
           hit_all(hit, 0, end - at, CX_SECRET_SERVICE_TOKEN);
}

static bool is_hex_or_dash(uint8_t byte)
{
    return is_hex(byte) || byte == '-';
}

/* The word before `at`, but for the signs between. */
static size_t word_before(cx_bytes text, size_t at, size_t *end)
{
    while (at > 0 && redact_is_any(text, at - 1, " \t\"'=:(,\\"))
        at--;
    *end = at;
    while (at > 0 && *end - at < NAME_SIZE && redact_is_name(text.data[at - 1]))
        at--;
    return at;
}

/* Whether the name that ends at `end` is of what takes a key: `snyk auth …`, `-k …`, Client("…"). */
static bool takes_key(cx_bytes text, size_t from, size_t end, bool called)
{
    static const char *const names[] = {"auth", "login", "init", "configure", "setup"};
    redact_name_kind kind = redact_name_of(text, from, end - from);

    for (size_t i = 0; i < CX_COUNT(names); i++)
        if (end - from >= strlen(names[i]) &&
            redact_is_at(text, end - strlen(names[i]), names[i], true))
            return true;
    if (end - from == 2 && text.data[from] == '-')
        return redact_is_any(text, from + 1, "kta");
    while (called && memchr(text.data + from, '.', end - from) != NULL)
        from++;
    return (called && text.data[from] >= 'A' && text.data[from] <= 'Z') ||
           kind >= REDACT_PASS_NAME ||
           (kind == REDACT_LIKELY_NAME && redact_is_at(text, end - 3, "key", true));
}

/* Hexadecimal tokens and UUIDs look like digests and ids: what stands before them tells them. */
static bool hex_token(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t begin = at + (redact_is_at(text, at, "0x", false) ? 2 : 0);
    size_t size = redact_span(text, begin, HEX_MAX, is_hex_or_dash) + begin - at, end, from, quote;
    size_t prefix = redact_span(text, at, PREFIX_MAX + 1, is_letter); /* cu_0a1b… */

    if (prefix >= 2 && prefix <= PREFIX_MAX && redact_is_any(text, at + prefix, "_") &&
        redact_span(text, at + prefix + 1, HEX_MAX, is_hex) >= 32)
        return hit_all(hit, 0, redact_span(text, at, HEX_MAX, redact_is_word),
                       CX_SECRET_SERVICE_TOKEN);
    /* In capitals it is the fingerprint of a key of GnuPG. */
    if (size < 32 || (size == 40 && redact_span(text, at, size, is_upper_or_digit) == size) ||
        (at + size < text.size && redact_is_name(text.data[at + size])) ||
        (at > 0 && redact_is_name(text.data[at - 1])) || is_open_value(text, at))
        return false;
    from = word_before(text, at, &end);
    if (end > from && takes_key(text, from, end, text.data[end] == '('))
        return hit_all(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
    /* The last of several texts: client("name", "…") */
    quote = redact_quote(text, at + size);
    return quote > 0 && redact_is_any(text, at + size + quote, ")") && end < at &&
           redact_quote(text, end) > 0 && memchr(text.data + end, ',', at - end) != NULL &&
           hit_all(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
}

/* ch_3MmlLr… of Stripe: what something is called, and no key. */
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

/* Whether the line speaks of a secret near the place, or the word is a text in a list of arguments. */
static bool is_near_secret(cx_bytes text, size_t at, size_t size)
{
    static const char *const names[] = {"passw",      "secret",     "token",
                                        "credential", "passphrase", "api key"};
    size_t from = at, end = redact_line_end_within(text, at + size, NEAR_MAX / 2);

    if (at > 1 && redact_is_any(text, at - 1, "\"'") && redact_is_any(text, at - 2, "(, ") &&
        text.data[at - 1] == text.data[at + size])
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

/* An argument of its own, long enough and without the signs that names have: `doveadm auth test ada …`. */
static bool is_alone(cx_bytes text, size_t at, size_t size, size_t changes)
{
    return size >= ALONE_MIN && changes * 2 >= size && at > 1 &&
           redact_is_blank(text.data[at - 1]) && text.data[at - 2] != ':' &&
           redact_span(text, at, size, is_no_dash) == size &&
           (at + size == text.size || redact_is_space(text.data[at + size]) ||
            text.data[at + size] == '"');
}

/* Made of capitals, small letters and digits by turns, where a secret may be: `password mismatch: got …`. */
static bool strong_word(cx_bytes text, size_t at, redact_hit *hit)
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

        class = is_decimal(byte)             ? 1
                : byte >= 'a' && byte <= 'z' ? 2
                : byte >= 'A' && byte <= 'Z' ? 3
                                             : 0;
        has[class] = true;
        changes += i > at && class != before;
    }
    return has[1] && has[2] && has[3] && changes * 3 >= size && !redact_is_wordy(text, at, size) &&
           !is_of_id(text, at) && !is_object_id(text, at) && !is_open_value(text, at) &&
           (is_alone(text, at, size, changes) || is_near_secret(text, at, size)) &&
           hit_all(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
}

/* A long word without a name that chance alone has made: capitals, small letters and digits by turns. */
static bool random_word(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t size = redact_span(text, at, RANDOM_MAX, redact_is_url64);

    /* LM and NT hashes, as Samba lists them */
    if (size == 32 && redact_is_any(text, at + size, ":") &&
        redact_span(text, at, 33, is_hex) == 32 && redact_span(text, at + 33, 33, is_hex) == 32)
        return hit_all(hit, 0, 65, CX_SECRET_PASSWORD_HASH);
    if (size < RANDOM_MIN || (at > 0 && redact_is_url64(text.data[at - 1])))
        return false;
    if (at > 0 && text.data[at - 1] == '/') {
        size = redact_span(text, at, TOKEN_MAX, redact_is_url64);
        return redact_is_random(text, at, size) &&
               (is_secret_address(text, at) ||
                (size >= PATH_TOKEN_MIN && is_mixed(text, at, size) && is_in_address(text, at) &&
                 !redact_is_wordy(text, at, size) && !redact_is_any(text, at + size, ".+="))) &&
               hit_all(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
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
           !is_whole_line(text, at, size) && !is_of_id(text, at) && !is_open_value(text, at) &&
           hit_all(hit, 0, size, CX_SECRET_SERVICE_TOKEN);
}

/* The lines of a key of PuTTY. */
static bool putty_key(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t line, end;

    if (!redact_is_at(text, at, "Private-Lines:", false))
        return false;
    line = redact_line_end_within(text, at, NAME_SIZE);
    end = redact_is_any(text, line, "\n") ? end_of_body(text, line) : line;
    return end > line + 1 && hit_all(hit, line + 1 - at, end - line - 1, CX_SECRET_PRIVATE_KEY);
}

bool redact_shape(cx_bytes text, size_t at, redact_hit *hit)
{
    uint8_t first = text.data[at];

    if (first == '-')
        return private_key(text, at, hit);
    if (first == '{')
        return braced_hash(text, at, hit);
    if (!redact_is_base64(first))
        return false;
    if ((first | 0x20) == 'b' &&
        (find_bearer_token(text, at, hit) || find_basic_auth(text, at, hit)))
        return true;
    if (redact_span(text, at, WORD_MIN, redact_is_token) == WORD_MIN &&
        ((first == 'e' && json_web_token(text, at, hit)) ||
         (first == 'A' && (aws_id(text, at, hit) || sasl_plain(text, at, hit))) ||
         code_seed(text, at, hit) || (first == 'P' && putty_key(text, at, hit)) ||
         base64_key(text, at, hit) || random_word(text, at, hit) || grouped_key(text, at, hit) ||
         hex_token(text, at, hit)))
        return true;
    return url_credentials(text, at, hit) || strong_word(text, at, hit);
}
