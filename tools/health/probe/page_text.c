#include "page_text.h"

#include <ctype.h>
#include <string.h>

static cx_bytes trimmed(cx_bytes text)
{
    while (text.size > 0 && isspace(text.data[0]))
        text = (cx_bytes){text.data + 1, text.size - 1};
    while (text.size > 0 && isspace(text.data[text.size - 1]))
        text.size--;
    return text;
}

/* RFC 9110, 5.1 and 5.5. NULL: the line is none. */
static char *read_header(cx_bytes line)
{
    size_t size = 0;

    for (size_t i = 0; i < line.size; i++)
        if (iscntrl(line.data[i]) && line.data[i] != '\t')
            return NULL;
    while (size < line.size &&
           (isalnum(line.data[size]) || strchr("!#$%&'*+-.^_`|~", line.data[size]) != NULL))
        size++;
    if (size == 0 || size + 1 >= line.size || line.data[size] != ':')
        return NULL;

    cx_bytes value = trimmed((cx_bytes){line.data + size + 1, line.size - size - 1});

    return cx_format("%.*s: %.*s", (int)size, (const char *)line.data, (int)value.size,
                     (const char *)value.data);
}

bool page_read_headers(cx_bytes file, cx_list *headers, cx_err *err)
{
    size_t at = file.size >= 3 && memcmp(file.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;

    for (size_t number = 1; at < file.size; number++) {
        const uint8_t *end = memchr(file.data + at, '\n', file.size - at);
        size_t size = end != NULL ? (size_t)(end - file.data) - at : file.size - at;
        cx_bytes line = trimmed((cx_bytes){file.data + at, size});
        char *header;

        at += size + 1;
        if (line.size == 0 || line.data[0] == '#')
            continue;
        header = read_header(line);
        if (header == NULL)
            return cx_fail(err, CX_CONFIG, "line %zu is not of the form `Name: value`", number);
        cx_list_take(headers, header);
    }
    return headers->count > 0 || cx_fail(err, CX_CONFIG, "it has no header");
}

bool page_search(const char *text, cx_bytes piece, cx_buffer *tail)
{
    size_t size = strlen(text);

    cx_buffer_add(tail, piece.data, piece.size);
    if (tail->size < size)
        return false;
    if (memmem(tail->data, tail->size, text, size) != NULL)
        return true;
    cx_buffer_consume(tail, tail->size - (size - 1));
    return false;
}
