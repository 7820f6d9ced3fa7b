/* Where an argument of a command begins and ends. A shell makes one word of parts that are quoted in different ways:
 * `'it'\''s'`, `ada:"…"`, `a\ b`. The command itself may stand in quotes, whose end is no part of its last word. */
#include <ctype.h>

#include "redact_private.h"

/* The limits keep the time linear. */
enum { BEFORE_MAX = 400, PARTS_MAX = 64, PART_MAX = 1024 };

static bool ends_word(cx_bytes text, size_t at)
{
    return at >= text.size || text.data[at] == '\0' || redact_is_space(text.data[at]) ||
           redact_is_any(text, at, "|;&)`") ||
           (text.data[at] == '\\' && redact_is_any(text, at + 1, "nrt\r\n"));
}

/* What may follow a text in quotes, in a sentence, in JSON or in XML. */
static bool ends_text(cx_bytes text, size_t at)
{
    return ends_word(text, at) || redact_is_any(text, at, ",]}<>") ||
           redact_is_at(text, at, "/>", false) ||
           (redact_is_any(text, at, ".:") && ends_word(text, at + 1));
}

/* Whether the word around `at` is an item of a list such as [notify, --key, …], as YAML has it without quotes. A word
 * of a whole command in a list, as in ["sshpass -p a,b"], is not. */
static bool is_in_list(cx_bytes text, size_t at)
{
    size_t from = at;

    while (from > 0 && at - from < BEFORE_MAX && !redact_is_any(text, from - 1, ",[ \t\n"))
        from--;
    while (from > 0 && at - from < BEFORE_MAX && redact_is_blank(text.data[from - 1]))
        from--;
    if (from == 0 || !redact_is_any(text, from - 1, ",["))
        return false;
    for (; from > 0 && at - from < BEFORE_MAX; from--) {
        if (text.data[from - 1] == '[')
            return true;
        if (text.data[from - 1] == ']' || text.data[from - 1] == '\n')
            return false;
    }
    return false;
}

static size_t slashes_before(cx_bytes text, size_t at)
{
    size_t count = 0;

    while (count < at && count < BEFORE_MAX && text.data[at - count - 1] == '\\')
        count++;
    return count;
}

/* Whether the quote at `at` ends a text that began before the word. In doubt, it does. */
static bool closes_outer_quote(cx_bytes text, size_t word, size_t at)
{
    size_t quote = redact_quote(text, at), from = word;
    uint8_t mark = text.data[at + quote - 1];
    bool is_open = false;

    if (!ends_text(text, at + quote) && !redact_is_any(text, at + quote, ":"))
        return false;
    for (; from > 0 && text.data[from - 1] != '\n'; from--) {
        size_t here = from - 1;

        if (word - from == BEFORE_MAX)
            return true;
        if (text.data[here] != mark || (mark == '\'' && here > 0 && isalpha(text.data[here - 1]) &&
                                        isalpha(text.data[from]))) /* can't */
            continue;
        is_open ^= quote == 1 ? slashes_before(text, here) % 2 == 0
                              : slashes_before(text, here) + 1 == quote;
    }
    return is_open;
}

/* Where the part ends that the quote at `at` begins; 0 if nothing closes it. */
static size_t quoted_part_end(cx_bytes text, size_t at)
{
    size_t quote = redact_quote(text, at), end;

    text.size = text.size - at > PART_MAX ? at + PART_MAX : text.size;
    end = at + quote + redact_quoted(text, at + quote, quote);
    return redact_quote(text, end) > 0 ? end + quote : 0;
}

/* Where the word ends that begins at `word`, and is read up to `at`. */
static size_t word_end(cx_bytes text, size_t word, size_t at)
{
    bool follows_quote = at > word;

    for (size_t parts = 0; !(follows_quote ? ends_text(text, at) : ends_word(text, at));) {
        size_t quote = redact_quote(text, at), end = 0;

        if (quote > 0) {
            if (++parts > PARTS_MAX || closes_outer_quote(text, word, at))
                break;
            if (!follows_quote || quote == 1) /* else the \' of 'it'\''s' */
                end = quoted_part_end(text, at);
            if (end == 0 && quote == 1 && ends_text(text, at + 1))
                break;
            at = end > 0 ? end : at + quote;
        } else if (text.data[at] == ',' &&
                   (ends_text(text, at + 1) || redact_quote(text, at + 1) > 0 ||
                    ++parts > PARTS_MAX || is_in_list(text, word))) {
            break;
        } else {
            at += text.data[at] == '\\' && at + 1 < text.size ? 2 : 1;
        }
        follows_quote = end > 0;
    }
    return at;
}

void redact_take_argument(cx_bytes text, size_t at, redact_argument *argument)
{
    size_t sign = redact_is_any(text, at, "$") && redact_quote(text, at + 1) > 0; /* $'…' */
    size_t quote = redact_quote(text, at + sign), from = at + sign + quote;
    size_t size = quote > 0 ? redact_quoted(text, from, quote) : 0;
    size_t first_end = quote > 0 ? from + size + redact_quote(text, from + size) : at;
    size_t end = word_end(text, at, first_end);

    if (quote > 0 && end == first_end)
        *argument = (redact_argument){from, size, end};
    else if (quote > 0 && end - first_end >= quote &&
             memcmp(text.data + end - quote, text.data + at + sign, quote) == 0 &&
             slashes_before(text, end - quote) == 0)
        *argument = (redact_argument){from, end - quote - from, end};
    else
        *argument = (redact_argument){at, end - at, end};
}

bool redact_joined_argument(cx_bytes text, size_t option, size_t at, redact_argument *value)
{
    size_t quote = redact_quote(text, at);
    bool is_in_quotes = option > 0 && redact_is_any(text, option - 1, "\"'");
    size_t word = is_in_quotes ? option - 1 - slashes_before(text, option - 1) : option;

    if (quote > 0      ? closes_outer_quote(text, option, at)
        : is_in_quotes ? at >= text.size || redact_is_space(text.data[at])
                       : ends_word(text, at) || text.data[at] == ',')
        return false;
    if (is_in_quotes && redact_quote(text, word) > 0 && quoted_part_end(text, word) > at) {
        redact_take_argument(text, word, value); /* '-pa b', as a shell's trace has it */
        value->size = value->at + value->size > at ? value->at + value->size - at : 0;
        value->at = at;
    } else {
        redact_take_argument(text, at, value);
    }
    return value->size > 0;
}

bool redact_next_argument(cx_bytes text, size_t end, redact_argument *next)
{
    size_t quote = redact_quote(text, end), at = end + quote;
    size_t blanks = redact_blanks(text, at), line;
    bool listed = false;

    if (at < text.size && text.data[at] == '\0') {
        at++;
        return !redact_is_any(text, at, "-") &&
               (redact_take_argument(text, at, next), next->size > 0);
    }
    at += blanks;
    if (redact_is_any(text, at, ",") && (quote > 0 || is_in_list(text, end))) {
        listed = quote > 0;
        at++;
        at += redact_span(text, at, REDACT_NAME_MAX, redact_is_space);
    } else if (redact_is_any(text, at, "\\\r\n") &&
               redact_quote(text, at) == 0) { /* the next line */
        bool goes_on = text.data[at] == '\\' && redact_is_any(text, at + 1, "\r\n");

        if (text.data[at] == '\\' && !goes_on)
            return false;
        line = redact_line_end(text, at) + 1;
        at = line + redact_blanks(text, line);
        if (redact_is_at(text, at, "- ", false))
            at += 1 + redact_blanks(text, at + 1);
        else if (!goes_on)
            return false;
    } else if (blanks == 0) {
        return false;
    }
    if (at >= text.size || (listed && redact_quote(text, at) == 0))
        return false;
    redact_take_argument(text, at, next);
    /* Nobody quotes an option, unless all words are quoted. */
    return next->size > 0 && (text.data[next->at] != '-' || (quote == 0 && next->at > at));
}
