/* The texts of an http check. A header that is accepted can't begin another line of the request. The search finds in pieces
 * what memmem finds in the whole body. */
#include <stdlib.h>
#include <string.h>

#include "health/probe/page_text.h"

static void try_headers(cx_bytes file)
{
    CX_AUTO(cx_list_free) cx_list headers = {0};
    cx_err err;

    if (!page_read_headers(file, &headers, &err))
        return;
    for (size_t i = 0; i < headers.count; i++) {
        const char *header = headers.items[i], *colon = header + strcspn(header, ": \t");

        if (strpbrk(header, "\r\n") != NULL || colon == header || strncmp(colon, ": ", 2) != 0 ||
            colon[2] == '\0')
            abort();
    }
}

/* The first line is the text, and the rest is the body. */
static void try_search(cx_bytes input, size_t piece_size)
{
    const uint8_t *end = memchr(input.data, '\n', input.size);

    if (end == NULL)
        return;

    CX_AUTO(cx_free) char *text = cx_strndup((const char *)input.data, (size_t)(end - input.data));
    CX_AUTO(cx_buffer_free) cx_buffer tail = {0};
    const cx_bytes body = {end + 1, input.size - (size_t)(end + 1 - input.data)};
    bool is_found = false;

    if (text[0] == '\0')
        return;
    for (size_t at = 0; at < body.size && !is_found; at += piece_size) {
        size_t size = body.size - at < piece_size ? body.size - at : piece_size;

        is_found = page_search(text, (cx_bytes){body.data + at, size}, &tail);
        if (!is_found && tail.size >= strlen(text))
            abort();
    }
    if (is_found != (memmem(body.data, body.size, text, strlen(text)) != NULL))
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_headers((cx_bytes){data, size});
    if (size > 0)
        try_search((cx_bytes){data, size}, 1 + data[size - 1] % 32u);
    return 0;
}
