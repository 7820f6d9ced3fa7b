/* A name and what stands between it and its value: `"password": `, `--token `, `PASSWORD=`. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

/* Where it stands in its line; a YAML key does so alone, or after the dash of a list. */
void redact_look_before(cx_bytes text, redact_key *named)
{
    size_t start = named->at;
    bool in_text = redact_begins_text(text, start);

    if (start > 0 && redact_is_any(text, start - 1, "\"'"))
        start--;
    named->indent = start;
    while (start > 0 && (redact_is_blank(text.data[start - 1]) || text.data[start - 1] == '-'))
        start--;
    named->leads = start == 0 || text.data[start - 1] == '\n';
    named->indent -= start;
    in_text = in_text || redact_begins_text(text, start);
    while (start > 0 && redact_is_any(text, start - 1, " \t-#;/*<>+|"))
        start--;
    named->starts = start == 0 || text.data[start - 1] == '\n' ||
                    (start < named->at && text.data[start] == ';') || /* the next statement */
                    in_text;
}

static bool is_dash(uint8_t byte)
{
    return byte == '-';
}

/* `--list-tokens`, `--show-session-key`: what the program is to do, and no secret. */
static bool is_question(cx_bytes text, const redact_key *named)
{
    static const char *const verbs[] = {"list-",  "show-", "try-", "no-",       "get-",
                                        "print-", "ask-",  "use-", "generate-", "without-"};
    size_t at = named->at + redact_span(text, named->at, 2, is_dash);

    for (size_t i = 0; i < CX_COUNT(verbs); i++)
        if (redact_is_at(text, at, verbs[i], false))
            return true;
    return redact_is_any(text, named->at + named->size - 1, "."); /* the end of a sentence */
}

/* The argument after an option: `--name value`, "--name","value", or on the next line. */
static bool option_value(cx_bytes text, redact_key *named)
{
    redact_argument next;

    if (text.data[named->at] != '-' || is_question(text, named) ||
        named->size < (named->kind == REDACT_PASS_NAME ? 3 : 4) || /* -pw */
        (named->at > 0 && redact_is_name(text.data[named->at - 1])) ||
        !redact_next_argument(text, named->at + named->size, &next) ||
        redact_is_prose(text, next.at, next.size) || redact_is_at(text, next.at, "http", false))
        return false;
    named->separator = ' ';
    named->value = next.at - (next.at > 0 && redact_is_any(text, next.at - 1, "\"'") ? 1 : 0);
    while (named->value > 0 && named->value < next.at && text.data[named->value - 1] == '\\')
        named->value--;
    return true;
}

/* ('DB_PASSWORD', '…') and ["authorization", "…"]: exactly two texts, the name is the first. */
static bool two_texts(cx_bytes text, redact_key *named)
{
    size_t quote = redact_quote(text, named->at + named->size), before = named->at;
    size_t end = named->at + named->size + quote, after;
    redact_argument next;

    while (before > 0 && redact_is_any(text, before - 1, "\"'\\ \t"))
        before--;
    if (quote == 0 || before == 0 || !redact_is_any(text, before - 1, "([") ||
        !redact_is_any(text, end + redact_blanks(text, end), ",") ||
        !redact_next_argument(text, named->at + named->size, &next) ||
        next.end == next.at + next.size)
        return false;
    after = next.end + redact_span(text, next.end, REDACT_NAME_MAX, redact_is_space);
    if (!redact_is_any(text, after, ")]") ||
        (text.data[after] == ']' && !redact_is_made_up(text, next.at, next.size)))
        return false;
    named->separator = ',';
    named->value = next.at - quote;
    return true;
}

/* ` 1` of `Unseal Key 1: …` */
static size_t number_size(cx_bytes text, size_t at)
{
    size_t blanks = redact_blanks(text, at), size = blanks;

    while (size < blanks + 3 && at + size < text.size && isdigit(text.data[at + size]))
        size++;
    return size > blanks && blanks > 0 && redact_is_any(text, at + size, ":") ? size : 0;
}

static bool is_of_element(uint8_t byte)
{
    return byte >= ' ' && byte != '<' && byte != '>';
}

/* `if ($http_x_auth != "…")`: what a name is held against is a secret if it is made up. */
static bool take_comparison(cx_bytes text, redact_key *named, size_t at)
{
    size_t quote, from;

    if (!redact_is_at(text, at, "==", false) && !redact_is_at(text, at, "!=", false))
        return false;
    from = at + 2 + redact_is_any(text, at + 2, "=");
    from += redact_blanks(text, from);
    quote = redact_quote(text, from);
    if (quote == 0 ||
        !redact_is_made_up(text, from + quote, redact_quoted(text, from + quote, quote)))
        return false;
    named->separator = '=';
    named->value = from;
    return true;
}

/* Where the text of <password>, <wsse:Password Type="…"> begins, or 0. */
static size_t element_end(cx_bytes text, const redact_key *named)
{
    size_t at = named->at, end = named->at + named->size;

    if (at > 0 && text.data[at - 1] == ':') /* of a namespace */
        for (at--; at > 0 && redact_is_word(text.data[at - 1]);)
            at--;
    if (at == 0 || text.data[at - 1] != '<' || redact_is_at(text, named->at, "code>", true))
        return 0;
    if (redact_is_any(text, end, " "))
        end += redact_span(text, end, REDACT_BEFORE_MAX, is_of_element);
    return redact_is_any(text, end, ">") ? end + 1 : 0;
}

/* The separator in a URL or in HTML: `password%3D…`, `&quot;password&quot;:&quot;…`, `&lt;password&gt;…`. */
static bool take_encoded_separator(cx_bytes text, redact_key *named, size_t end)
{
    static const struct {
        const char *text;
        char separator; /* what ends the value is written the same way */
    } signs[] = {
        {"%3D", '%'},           {"%22%3A%22", '%'},      {"%3A", '%'},     {"&gt;", '&'},
        {"&quot;:&quot;", '&'}, {"&quot;: &quot;", '&'}, {"=&quot;", '&'}, {"&#34;:&#34;", '&'},
    };

    for (size_t i = 0; redact_is_any(text, end, "%&=") && i < CX_COUNT(signs); i++) {
        if (!redact_is_at(text, end, signs[i].text, true))
            continue;
        named->separator = signs[i].separator;
        named->value = end + strlen(signs[i].text);
        return true;
    }
    return false;
}

/* `string(9) "…"`, perhaps on the next line: how PHP shows a value. */
static size_t dumped_type(cx_bytes text, size_t at)
{
    size_t size = redact_span(text, at, REDACT_NAME_MAX, redact_is_space), digits;

    if (!redact_is_at(text, at + size, "string(", false))
        return 0;
    size += strlen("string(");
    digits = redact_span(text, at + size, 8, redact_is_word);
    return redact_is_at(text, at + size + digits, ") \"", false) ? size + digits + 2 : 0;
}

/* password=0x55d0… "…", as gdb shows a text */
static size_t pointer_size(cx_bytes text, size_t at)
{
    size_t size =
        redact_is_at(text, at, "0x", false) ? redact_span(text, at, 20, redact_is_word) : 0;

    return redact_is_at(text, at + size, " \"", false) ? size + 1 : 0;
}

/* The separator after the name. */
bool redact_look_after(cx_bytes text, redact_key *named)
{
    size_t end = named->at + named->size, quote = redact_quote(text, end);
    size_t at = element_end(text, named);

    if (at > 0) {
        named->separator = '>';
        named->value = at + (redact_is_at(text, at, "<value>", true) ? strlen("<value>") : 0);
        return true;
    }
    if (take_encoded_separator(text, named, end))
        return true;
    at = end + quote;
    if (redact_is_any(text, end, "(")) { /* PASSWORD('…') */
        named->separator = '(';
        named->value = end + 1;
        return redact_quote(text, named->value) > 0 && named->kind == REDACT_SECRET_NAME &&
               (redact_is_at(text, end - 4, "word", true) ||
                redact_is_at(text, end - 4, "rase", true));
    }
    if (quote > 0 && redact_is_at(text, at, ").unwrap_or(", false)) { /* env::var("TOKEN")… */
        named->separator = '=';
        named->value = at + strlen(").unwrap_or(");
        return true;
    }
    if (redact_is_at(text, at, "} = ", false) || /* $c->{pass} = … */
        (redact_is_any(text, at, "]") &&
         (quote > 0 || redact_is_at(text, at, "] =", false)))) /* settings['password'] = … */
        at++;
    at += number_size(text, at);
    at += redact_blanks(text, at);
    if (take_comparison(text, named, at))
        return true;
    if (!redact_is_any(text, at, "=:") || redact_is_at(text, at, "==", false) ||
        (redact_is_at(text, at, "::", false) && !redact_is_at(text, at, ":: ", false)) ||
        redact_is_at(text, at, "://", false))
        return option_value(text, named) || two_texts(text, named);
    named->separator = (char)text.data[at];
    named->quoted = quote > 0;
    named->value = at + 1 +
                   (redact_is_at(text, at, "=>", false) || redact_is_at(text, at, ":=", false) ||
                    redact_is_at(text, at, "::", false)); /* base64 in LDIF */
    if ((text.data[named->at] == '-' ||
         (named->at > 0 && redact_is_any(text, named->at - 1, "?&"))) &&
        redact_is_any(text, named->value, " ")) /* `--password= -x`, `GET /?token= HTTP/1.1` */
        return false;
    named->value += redact_blanks(text, named->value);
    named->value += dumped_type(text, named->value);
    named->value += pointer_size(text, named->value);
    named->spaced = named->value > at + 1 || (quote == 0 && at > end);
    /* N'…' of SQL, b'…' and f"…" of Python */
    if (redact_is_any(text, named->value, "NLbfru@") &&
        redact_is_any(text, named->value + 1, "\"'"))
        named->value++;
    if (redact_is_at(text, named->value, "''", false) && named->value + 2 < text.size &&
        isalnum(text.data[named->value + 2])) /* a text in a text of SQL */
        named->value++;
    if (redact_is_at(text, named->value, "Some(", false)) /* of Rust */
        named->value += strlen("Some(");
    return true;
}

/* `u=ada&p=…`, `"u":"ada","p":"…"` */
static bool is_after_user(cx_bytes text, size_t at)
{
    size_t from = at > REDACT_BEFORE_MAX ? at - REDACT_BEFORE_MAX : 0;

    if ((text.data[at] | 0x20) != 'p' || !redact_is_any(text, at + 1, "=:\""))
        return false;
    for (size_t i = at; i > from + 1 && text.data[i - 1] != '\n'; i--)
        if (text.data[i - 1] == text.data[at] + 'u' - 'p' && redact_is_any(text, i, "=:\"") &&
            (i < 2 || !redact_is_name(text.data[i - 2])))
            return true;
    return false;
}

bool redact_take_name(cx_bytes text, size_t at, redact_key *named)
{
    size_t end;

    if (at > 0 && redact_is_name(text.data[at - 1])) /* the end of a longer name, which was none */
        return false;
    *named = (redact_key){.at = at, .size = redact_name_size(text, at)};
    end = at + named->size;
    if (named->size == 1 && is_after_user(text, at)) {
        named->kind = REDACT_PASS_NAME;
        redact_look_before(text, named);
        return true;
    }
    if (named->size < 2 || named->size > REDACT_NAME_MAX || end >= text.size ||
        (redact_classes[text.data[end]] & REDACT_AFTER) == 0)
        return false;
    named->kind = redact_name_of(text, at, named->size);
    if (named->kind == REDACT_OTHER_NAME ||
        (at > 0 && text.data[at - 1] == ':' && text.data[end] == ':' &&
         !redact_is_any(text, end + 1, " "))) /* arn:…:secret:name */
        return false;
    redact_look_before(text, named);
    return true;
}
