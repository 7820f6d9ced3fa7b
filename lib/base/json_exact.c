#include "base/json_exact.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* With 15 digits a short decimal comes back as it was written (0.1, not 0.10000000000000001). */
    DIGITS_MIN = 15,
    DIGITS_MAX = 17, /* enough for every double */
};

/* Ends a literal. It is not UTF-8, so no string from outside can end with it. */
static const char literal_mark[] = {'\0', '\xFF'};

static bool is_literal(const json_t *json)
{
    size_t size = json_string_length(json);

    return size > sizeof literal_mark &&
           memcmp(json_string_value(json) + size - sizeof literal_mark, literal_mark,
                  sizeof literal_mark) == 0;
}

static int digits_of(double value, char text[CX_JSON_REAL_SIZE])
{
    for (int digits = DIGITS_MIN;; digits++) {
        snprintf(text, CX_JSON_REAL_SIZE, "%.*g", digits, value);
        if (digits == DIGITS_MAX || strtod(text, NULL) == value)
            return digits;
    }
}

/* ---- writing */

static bool needs_care(const json_t *json)
{
    char text[CX_JSON_REAL_SIZE];
    const char *key;
    json_t *inner;
    size_t i;

    json_array_foreach (json, i, inner)
        if (needs_care(inner))
            return true;
    json_object_foreach ((json_t *)json, key, inner)
        if (needs_care(inner))
            return true;
    return is_literal(json) ||
           (json_is_real(json) && digits_of(json_real_value(json), text) > DIGITS_MIN);
}

static char *dump(const json_t *json, int digits)
{
    return json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY | (size_t)JSON_REAL_PRECISION(digits));
}

static bool add_scalar(cx_buffer *line, const json_t *json)
{
    char real[CX_JSON_REAL_SIZE];
    CX_AUTO(cx_free)
    char *text = is_literal(json) ? cx_strdup(json_string_value(json))
                                  : dump(json, digits_of(json_real_value(json), real));

    if (text != NULL)
        cx_buffer_add_text(line, text);
    return text != NULL;
}

/* jansson has one precision for a whole document, so lists and objects are written here. */
static bool add_value(cx_buffer *line, const json_t *json)
{
    const char *key;
    json_t *inner;
    size_t i = 0;

    if (!json_is_object(json) && !json_is_array(json))
        return add_scalar(line, json);
    cx_buffer_add_text(line, json_is_object(json) ? "{" : "[");
    json_object_foreach ((json_t *)json, key, inner) {
        cx_buffer_add_text(line, i++ > 0 ? "," : "");
        cx_json_add_text(line, key);
        cx_buffer_add_text(line, ":");
        if (!add_value(line, inner))
            return false;
    }
    json_array_foreach (json, i, inner) {
        cx_buffer_add_text(line, i > 0 ? "," : "");
        if (!add_value(line, inner))
            return false;
    }
    cx_buffer_add_text(line, json_is_object(json) ? "}" : "]");
    return true;
}

/* ---- reading */

static bool is_in(const char *characters, uint8_t byte)
{
    return byte != '\0' && strchr(characters, byte) != NULL;
}

/* The next number of valid JSON. */
static cx_bytes take_number(cx_bytes *rest)
{
    size_t start = 0, end;

    for (bool in_string = false; start < rest->size; start++) {
        uint8_t byte = rest->data[start];

        if (!in_string && is_in("-0123456789", byte))
            break;
        in_string ^= byte == '"';
        start += byte == '\\';
    }
    for (end = start; end < rest->size && is_in("+-.0123456789eE", rest->data[end]);)
        end++;

    cx_bytes number = {rest->data + start, end - start};

    *rest = (cx_bytes){rest->data + end, rest->size - end};
    return number;
}

/* NULL: the number is written as it was read. */
static json_t *make_literal(const json_t *number, cx_bytes text)
{
    CX_AUTO(cx_free) char *written = json_is_real(number) ? cx_json_exact_line(number) : NULL;
    CX_AUTO(cx_buffer_free) cx_buffer literal = {0};

    if (written != NULL ? cx_bytes_equal(text, cx_bytes_of(written))
                        : !cx_bytes_equal(text, cx_bytes_of("-0")))
        return NULL;
    cx_buffer_add(&literal, text.data, text.size);
    cx_buffer_add(&literal, literal_mark, sizeof literal_mark);
    return json_stringn_nocheck((const char *)literal.data, literal.size);
}

/* Walks the tree and its text side by side: jansson keeps the order of keys. Returns what replaces json, or NULL. */
static json_t *keep_numbers(json_t *json, cx_bytes *rest, bool is_payload)
{
    const char *key;
    json_t *inner, *literal;
    size_t i;

    if (json_is_number(json)) {
        cx_bytes text = take_number(rest);

        return is_payload ? make_literal(json, text) : NULL;
    }
    json_array_foreach (json, i, inner)
        if ((literal = keep_numbers(inner, rest, is_payload)) != NULL)
            json_array_set_new(json, i, literal);
    json_object_foreach (json, key, inner) {
        literal = keep_numbers(
            inner, rest, is_payload || strcmp(key, "content") == 0 || strcmp(key, "reply") == 0);
        if (literal != NULL)
            json_object_iter_set_new(json, json_object_key_to_iter(key), literal);
    }
    return NULL;
}

/* ---- public */

const char *cx_json_real_text(double value, char text[CX_JSON_REAL_SIZE])
{
    digits_of(value, text);
    return text;
}

void cx_json_keep_numbers(json_t **json, cx_bytes text)
{
    json_t *literal = keep_numbers(*json, &text, true);

    if (literal == NULL)
        return;
    json_decref(*json);
    *json = literal;
}

void cx_json_keep_payloads(json_t *json, cx_bytes text)
{
    keep_numbers(json, &text, false);
}

char *cx_json_exact_line(const json_t *json)
{
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};

    if (!needs_care(json))
        return dump(json, DIGITS_MIN);
    return add_value(&line, json) ? cx_buffer_take_text(&line) : NULL;
}
