/* Secrets by their place in a statement or a file whose format is known. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

enum { FIELD_MAX = 256, STATEMENT_MAX = 300, DOCUMENT_MAX = 4096, TOLD_MAX = 60 };

static bool hit_at(cx_bytes text, size_t at, size_t from, size_t size, redact_hit *hit)
{
    *hit = (redact_hit){.keep = from - at, .cut = size, .kind = CX_SECRET_PLACED};
    return size > 0 && redact_mark_size(text, from) != size && !redact_is_nothing(text, from, size);
}

/* The last text of a call of a cipher: pgp_sym_encrypt(x, '…'), aes_decrypt(x, '…'). */
static bool find_cipher_key(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char *const calls[] = {
        "pgp_sym_encrypt", "pgp_sym_decrypt",     "aes_encrypt",
        "aes_decrypt",     "encrypt_iv",          "des_encrypt",
        "des_decrypt",     "encryptbypassphrase", "decryptbypassphrase"};

    for (size_t i = 0; i < CX_COUNT(calls); i++) {
        size_t from = at + strlen(calls[i]), last = 0, size = 0, end;

        if (calls[i][0] != (char)(text.data[at] | 0x20) || at + 1 >= text.size ||
            calls[i][1] != (char)(text.data[at + 1] | 0x20) ||
            !redact_is_at(text, at, calls[i], true) || !redact_is_any(text, from, "("))
            continue;
        end = redact_line_end_within(text, from, STATEMENT_MAX);
        while (from < end && text.data[from] != ')') {
            size_t quote = redact_quote(text, from);

            from += quote > 0 ? quote : 1;
            if (quote == 0)
                continue;
            last = from;
            size = redact_quoted(text, from, quote);
            from += size + quote;
        }
        return last > 0 && hit_at(text, at, last, size, hit);
    }
    return false;
}

/* What is below `data:` of a Kubernetes Secret, in YAML: the kind stands after it or before it. */
static bool find_kubernetes_data(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char kind[] = "kind: Secret";
    size_t name = redact_is_at(text, at, "stringData:", false) ? 11 : 5, begin, end, from;

    if (name == 5 && !redact_is_at(text, at, "data:", false))
        return false;
    begin = at > DOCUMENT_MAX ? at - DOCUMENT_MAX : 0;
    end = text.size - at > DOCUMENT_MAX ? at + DOCUMENT_MAX : text.size;
    if (memmem(text.data + begin, end - begin, kind, strlen(kind)) == NULL)
        return false;
    from = at + name + redact_blanks(text, at + name);
    if (!redact_is_any(text, from, "\r\n"))
        return false;
    from = end = redact_line_end(text, from) + 1;
    while (end < text.size && redact_is_blank(text.data[end]))
        end = redact_line_end(text, end) + 1;
    end = end > text.size ? text.size : end;
    while (from < end && redact_is_blank(text.data[from]))
        from++;
    while (end > from && redact_is_space(text.data[end - 1]))
        end--;
    return from < end && hit_at(text, at, from, end - from, hit);
}

/* What a call gives as its password: connect("db1", "shop", "…"), login('ada', '…'). */
static bool find_call_password(cx_bytes text, size_t at, redact_hit *hit)
{
    static const struct {
        const char *name;
        size_t number; /* or 0: the last */
    } calls[] = {{"connect", 3},        {"getconnection", 3}, {"pdo", 3},
                 {"mysqli", 3},         {"setbasicauth", 0},  {"wifi.begin", 0},
                 {"mysqli_connect", 3}, {"imap_open", 3},     {"->__construct", 3},
                 {"jwt.sign", 2},       {"jwt.verify", 2},    {"jwt.encode", 2},
                 {"jwt.decode", 2},     {"createhmac", 2},    {"create_superuser", 3},
                 {"create_user", 3},    {"login", 0},         {"auth", 0},
                 {"auth=", 0},          {"authenticate", 0},  {"credential", 0},
                 {"credentials", 0},    {"bind", 0},          {"bind_s", 0}};
    size_t from = at + 1, end = redact_line_end_within(text, at, STATEMENT_MAX), count = 0,
           last = 0, size = 0, number = 1, texts = 0;
    size_t i = 0;

    if (at == 0 ||
        strchr("topndslriyecNTOPDSLRIYEC=", text.data[at - 1]) == NULL) /* how the names end */
        return false;
    while (i < CX_COUNT(calls) &&
           (at < strlen(calls[i].name) ||
            !redact_is_at(text, at - strlen(calls[i].name), calls[i].name, true)))
        i++;
    if (i == CX_COUNT(calls))
        return false;
    number = calls[i].number;
    while (from < end && text.data[from] != ')') {
        size_t quote = redact_quote(text, from);

        if (quote == 0) {
            count += text.data[from] == ',';
            from++;
            continue;
        }
        from += quote;
        size = redact_quoted(text, from, quote);
        last = from;
        texts++;
        from += size + quote;
        if (count + 1 == number)
            return hit_at(text, at, last, size, hit);
    }
    return number == 0 && texts > 1 && hit_at(text, at, last, size, hit);
}

/* kinit ada <<< … */
static bool here_string(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char *const readers[] = {"pass",    "kinit",      "login",  "stdin",
                                          "sudo -S", "cryptsetup", "secret", "useradd"};
    size_t line = at, from;
    redact_argument value;

    if (redact_is_any(text, at + 3, "<") || (at > 0 && text.data[at - 1] == '<'))
        return false; /* a mark, or a line of signs */
    while (line > 0 && at - line < STATEMENT_MAX && text.data[line - 1] != '\n')
        line--;
    from = at + 3 + redact_blanks(text, at + 3);
    from += redact_is_at(text, from, "$'", false); /* of Bash: with escapes */
    redact_take_argument(text, from, &value);
    for (size_t i = 0; i < CX_COUNT(readers); i++)
        if (memmem(text.data + line, at - line, readers[i], strlen(readers[i])) != NULL)
            return hit_at(text, at, value.at, value.size, hit);
    return false;
}

static bool line_has(cx_bytes text, size_t from, size_t end, const char *words)
{
    return memmem(text.data + from, end - from, words, strlen(words)) != NULL;
}

/* expect "password:" and, on the next line, send "…\r" */
static bool find_sent_password(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t from = at + strlen("send "), line = at, size;

    if (!redact_is_at(text, at, "send ", false))
        return false;
    from += redact_is_at(text, from, "-- ", false) ? 3 : 0;
    if (!redact_is_any(text, from, "\""))
        return false;
    for (size_t lines = 0; line > 0 && at - line < STATEMENT_MAX; line--)
        if (text.data[line - 1] == '\n' && ++lines == 2)
            break;
    if (!line_has(text, line, at, "assword") && !line_has(text, line, at, "assphrase"))
        return false;
    size = redact_quoted(text, ++from, 1);
    while (size > 2 && redact_escape(text, from + size - 2) > 0)
        size -= 2;
    return hit_at(text, at, from, size, hit);
}

/* "data":{…} of a Kubernetes Secret in JSON */
static bool kubernetes_json(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t name = redact_is_at(text, at, "stringData", false) ? 10 : 4;
    size_t from = at + name + redact_quote(text, at + name), end, begin, depth = 0;
    bool secret = false;

    if (from == at + name || !redact_is_any(text, from, ":") ||
        !redact_is_any(text, from + 1 + redact_blanks(text, from + 1), "{"))
        return false;
    begin = at > DOCUMENT_MAX ? at - DOCUMENT_MAX : 0;
    end = text.size - at > DOCUMENT_MAX ? at + DOCUMENT_MAX : text.size;
    for (const uint8_t *found = text.data + begin;
         !secret && (found = memmem(found, (size_t)(text.data + end - found), "Secret", 6)) != NULL;
         found += 6) {
        size_t before = (size_t)(found - text.data);

        while (before > 0 && redact_is_any(text, before - 1, "\"\\: "))
            before--;
        secret = before >= 4 && redact_is_at(text, before - 4, "kind", false);
    }
    if (!secret)
        return false;
    from += 1 + redact_blanks(text, from + 1);
    for (end = from; end < text.size && end - from < DOCUMENT_MAX; end++) {
        depth += text.data[end] == '{';
        depth -= text.data[end] == '}';
        if (depth == 0)
            break;
    }
    if (end - from < 2 || !hit_at(text, at, from, end + (end < text.size) - from, hit))
        return false;
    hit->quoted = redact_quote(text, at + name) == 1;
    return true;
}

bool redact_format(cx_bytes text, size_t at, redact_hit *hit)
{
    switch (text.data[at] | 0x20) {
    case '<' | 0x20: return redact_is_at(text, at, "<<<", false) && here_string(text, at, hit);
    case '(' | 0x20: return find_call_password(text, at, hit);
    case 'a':
    case 'e':
    case 'p': return find_cipher_key(text, at, hit);
    case 'd':
    case 's':
        return ((redact_is_at(text, at, "data", false) ||
                 redact_is_at(text, at, "stringData", false)) &&
                (at == 0 || text.data[at - 1] == '\n' ? find_kubernetes_data(text, at, hit)
                                                      : kubernetes_json(text, at, hit))) ||
               find_sent_password(text, at, hit) || find_cipher_key(text, at, hit);
    default: return false;
    }
}
