#include "base/json_scan.h"

#include <string.h>

#include "base/json.h"

enum {
    DEPTH_MAX = 32,          /* each level has a cx_json_fields on the stack */
    INTEGER_DIGITS_MAX = 18, /* below 2^63 */
    EXPONENT_DIGITS_MAX = 2, /* with so few digits no number is too large for a double */
};

/* Each skip_ function moves `at` behind what it names, or returns false. */
typedef struct scanner {
    const uint8_t *at, *end;
} scanner;

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\n' || byte == '\r';
}

static void skip_blanks(scanner *scan)
{
    while (scan->at < scan->end && is_blank(*scan->at))
        scan->at++;
}

static bool skip_byte(scanner *scan, uint8_t byte)
{
    if (scan->at == scan->end || *scan->at != byte)
        return false;
    scan->at++;
    return true;
}

static bool skip_mark(scanner *scan, uint8_t mark)
{
    skip_blanks(scan);
    return skip_byte(scan, mark);
}

static bool skip_word(scanner *scan, const char *word)
{
    while (*word != '\0' && skip_byte(scan, (uint8_t)*word))
        word++;
    return *word == '\0';
}

static bool skip_digits(scanner *scan, size_t count_max)
{
    const uint8_t *start = scan->at;

    while (scan->at < scan->end && *scan->at >= '0' && *scan->at <= '9')
        scan->at++;
    return scan->at > start && (size_t)(scan->at - start) <= count_max;
}

static bool skip_number(scanner *scan)
{
    skip_byte(scan, '-');
    if (!skip_byte(scan, '0') && !skip_digits(scan, INTEGER_DIGITS_MAX))
        return false;
    if (skip_byte(scan, '.') && !skip_digits(scan, SIZE_MAX))
        return false;
    if (!skip_byte(scan, 'e') && !skip_byte(scan, 'E'))
        return true;
    if (!skip_byte(scan, '+'))
        skip_byte(scan, '-');
    return skip_digits(scan, EXPONENT_DIGITS_MAX);
}

/* The number of a uXXXX after its backslash; 0 if it is none. */
static unsigned take_code_unit(scanner *scan)
{
    unsigned unit = 0;

    if (!skip_byte(scan, 'u') || scan->end - scan->at < 4)
        return 0;
    for (int i = 0; i < 4; i++) {
        unsigned digit = *scan->at++, letter = digit | 0x20;

        if (digit >= '0' && digit <= '9')
            unit = unit * 16 + digit - '0';
        else if (letter >= 'a' && letter <= 'f')
            unit = unit * 16 + letter - 'a' + 10;
        else
            return 0;
    }
    return unit;
}

/* After the backslash. Surrogates come in pairs: D800 to DBFF, then DC00 to DFFF. */
static bool skip_escape(scanner *scan)
{
    static const char letters[] = "\"\\/bfnrt";

    if (scan->at < scan->end && memchr(letters, *scan->at, sizeof letters - 1) != NULL) {
        scan->at++;
        return true;
    }

    unsigned unit = take_code_unit(scan);

    if ((unit & 0xFC00) == 0xD800)
        return skip_byte(scan, '\\') && (take_code_unit(scan) & 0xFC00) == 0xDC00;
    return unit != 0 && (unit & 0xFC00) != 0xDC00;
}

/* Whether all eight bytes are plain. A byte that is below what is subtracted from it gets its top bit set. */
static bool are_plain(const uint8_t *at)
{
    const uint64_t ones = 0x0101010101010101;
    uint64_t bytes;

    memcpy(&bytes, at, sizeof bytes);
    return ((bytes | (bytes - ones * ' ') | ((bytes ^ ones * '"') - ones) |
             ((bytes ^ ones * '\\') - ones)) &
            ones * 0x80) == 0;
}

/* ASCII that stands for itself in a string. */
static void skip_plain(scanner *scan)
{
    const uint8_t *at = scan->at;

    while (scan->end - at >= 8 && are_plain(at))
        at += 8;
    while (at < scan->end && *at >= ' ' && *at < 0x80 && *at != '"' && *at != '\\')
        at++;
    scan->at = at;
}

/* After the opening quote. */
static bool skip_string(scanner *scan)
{
    for (skip_plain(scan); !skip_byte(scan, '"'); skip_plain(scan)) {
        if (skip_byte(scan, '\\')) {
            if (!skip_escape(scan))
                return false;
            continue;
        }

        size_t left = (size_t)(scan->end - scan->at);
        size_t size = left > 0 ? cx_json_character_size(scan->at, left) : 0;

        if (size < 2) /* the end, a control character, or no UTF-8 */
            return false;
        scan->at += size;
    }
    return true;
}

static const struct cx_json_field *find_field(const cx_json_fields *fields, cx_bytes key)
{
    for (size_t i = 0; i < fields->count; i++)
        if (fields->items[i].key.size == key.size && cx_bytes_equal(fields->items[i].key, key))
            return &fields->items[i];
    return NULL;
}

/* Keys with escapes could be equal although their bytes differ. */
static bool take_key(scanner *scan, cx_bytes *key)
{
    if (!skip_mark(scan, '"'))
        return false;
    key->data = scan->at;
    if (!skip_string(scan))
        return false;
    key->size = (size_t)(scan->at - key->data) - 1;
    return memchr(key->data, '\\', key->size) == NULL;
}

/* Declared ahead, because a value can be an object or an array of further values. */
static bool skip_value(scanner *scan, int depth);

/* After the opening brace. */
static bool take_fields(scanner *scan, int depth, cx_json_fields *fields)
{
    fields->count = 0;
    if (skip_mark(scan, '}'))
        return true;
    do {
        cx_bytes key;

        if (fields->count == CX_JSON_SCAN_FIELDS_MAX || !take_key(scan, &key) ||
            find_field(fields, key) != NULL || !skip_mark(scan, ':'))
            return false;
        skip_blanks(scan);

        const uint8_t *start = scan->at;

        if (!skip_value(scan, depth + 1))
            return false;
        fields->items[fields->count++] =
            (struct cx_json_field){key, {start, (size_t)(scan->at - start)}};
    } while (skip_mark(scan, ','));
    return skip_byte(scan, '}');
}

/* After the opening bracket. */
static bool skip_items(scanner *scan, int depth)
{
    if (skip_mark(scan, ']'))
        return true;
    do {
        skip_blanks(scan);
        if (!skip_value(scan, depth + 1))
            return false;
    } while (skip_mark(scan, ','));
    return skip_byte(scan, ']');
}

static bool skip_value(scanner *scan, int depth)
{
    cx_json_fields inner;

    if (scan->at == scan->end || depth > DEPTH_MAX)
        return false;
    switch (*scan->at++) {
    case '"': return skip_string(scan);
    case '{': return take_fields(scan, depth, &inner);
    case '[': return skip_items(scan, depth);
    case 't': return skip_word(scan, "rue");
    case 'f': return skip_word(scan, "alse");
    case 'n': return skip_word(scan, "ull");
    default: scan->at--; return skip_number(scan);
    }
}

/* With both quotes. */
static size_t string_size(const char *string)
{
    size_t size = 1 + strcspn(string + 1, "\"\\");

    while (string[size] == '\\')
        size += 2 + strcspn(string + size + 2, "\"\\");
    return size + 1;
}

bool cx_json_scan(cx_bytes text, cx_json_fields *fields)
{
    if (text.size == 0)
        return false;

    scanner scan = {text.data, text.data + text.size};

    if (!skip_mark(&scan, '{') || !take_fields(&scan, 0, fields))
        return false;
    skip_blanks(&scan);
    return scan.at == scan.end;
}

cx_bytes cx_json_scanned_value(const cx_json_fields *fields, const char *key)
{
    const struct cx_json_field *field = find_field(fields, cx_bytes_of(key));

    return field != NULL ? field->value : (cx_bytes){0};
}

bool cx_json_scanned_text(cx_bytes value, cx_bytes *text)
{
    if (value.size < 2 || value.data[0] != '"' || memchr(value.data, '\\', value.size) != NULL)
        return false;
    *text = (cx_bytes){value.data + 1, value.size - 2};
    return true;
}

static char *parse_string(cx_bytes value)
{
    CX_AUTO(cx_json_free) json_t *string = NULL;

    return cx_json_parse(value, SIZE_MAX, "string", &string, &(cx_err){0})
               ? cx_strdup(json_string_value(string))
               : NULL;
}

char *cx_json_scanned_string(cx_bytes value)
{
    CX_AUTO(cx_free) char *text = NULL;
    char *to;

    if (value.size < 2 || value.data[0] != '"')
        return NULL;
    text = cx_strndup((const char *)value.data + 1, value.size - 2);
    to = text + strcspn(text, "\\");
    for (const char *from = to; *from != '\0'; *to++ = *from++)
        if (*from == '\\' && *++from != '"' && *from != '\\') /* JSON in JSON has only these two */
            return parse_string(value);
    *to = '\0';
    return CX_TAKE(text);
}

char *cx_json_scanned_line(cx_bytes value)
{
    char *line = cx_strndup((const char *)value.data, value.size), *to = line;

    if (line[0] != '{' && line[0] != '[')
        return line;
    for (const char *from = line; *from != '\0';) {
        size_t size = *from == '"' ? string_size(from) : 1;

        if (!is_blank((uint8_t)*from)) {
            memmove(to, from, size);
            to += size;
        }
        from += size;
    }
    *to = '\0';
    return line;
}
