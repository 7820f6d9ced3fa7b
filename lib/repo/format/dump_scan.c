#include "repo/format/dump_scan.h"

#include <string.h>

static const char rows_end[] = "\n\\.\n";

enum { ROWS_END_SIZE = sizeof rows_end - 1 };

static size_t scan_rows(cx_dump_scan *scan, cx_bytes data)
{
    size_t at = 0;

    for (; at < data.size && scan->matched < ROWS_END_SIZE; at++) {
        if (scan->matched == 0) { /* only the byte before a backslash can begin the end */
            const uint8_t *found = memchr(data.data + at + 1, '\\', data.size - at - 1);

            at = (found != NULL ? (size_t)(found - data.data) : data.size) - 1;
        }
        scan->matched =
            data.data[at] == rows_end[scan->matched] ? scan->matched + 1 : data.data[at] == '\n';
    }
    scan->is_in_rows = scan->matched < ROWS_END_SIZE;
    return at;
}

/* Returns the size of the quote that begins here: ', ", $$ or $TAG$. 0: there is none. */
static size_t measure_quote(const char *text)
{
    static const char tag[] = "0123456789_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

    if (text[0] != '$')
        return text[0] == '\'' || text[0] == '"';

    const size_t size = text[1] >= '0' && text[1] <= '9' ? 0 : strspn(text + 1, tag);

    return text[1 + size] == '$' ? size + 2 : 0;
}

/* Dumps double a quote in a string, and never put a backslash before it. */
static void follow_quotes(cx_buffer *quote, const char *text)
{
    while (*text != '\0' && (quote->size > 0 || !cx_starts_with(text, "--"))) {
        if (quote->size == 0) {
            cx_buffer_add(quote, text, measure_quote(text));
            text += quote->size ?: 1;
        } else if ((text = strstr(text, (const char *)quote->data)) != NULL) {
            text += quote->size;
            cx_buffer_clear(quote);
        } else {
            return;
        }
    }
}

static cx_dump_item judge_line(cx_dump_scan *scan, const char *line)
{
    if (!scan->is_in_statement &&
        (line[0] == '\n' || line[0] == '\\' || cx_starts_with(line, "--")))
        return CX_DUMP_LINE;
    follow_quotes(&scan->quote, line);
    scan->is_in_statement = scan->quote.size > 0 || !cx_ends_with(line, ";\n");
    if (scan->is_in_statement)
        return CX_DUMP_UNFINISHED;
    scan->is_in_rows = cx_starts_with(scan->start, "COPY ") && cx_ends_with(line, " FROM stdin;\n");
    scan->matched = 1; /* this line's end */
    return CX_DUMP_STATEMENT;
}

static cx_dump_item add_to_line(cx_dump_scan *scan, cx_bytes part)
{
    const bool has_ended = part.data[part.size - 1] == '\n';
    cx_dump_item item;

    if (!scan->is_unfinished)
        scan->size = 0;
    if (scan->size < CX_DUMP_START_MAX) {
        const size_t room = CX_DUMP_START_MAX - scan->size;

        *(char *)mempcpy(scan->start + scan->size, part.data, part.size < room ? part.size : room) =
            '\0';
    }
    scan->size += part.size;
    if (scan->is_mariadb)
        return has_ended ? CX_DUMP_LINE : CX_DUMP_UNFINISHED;
    cx_buffer_add(&scan->line, part.data, part.size);
    if (!has_ended)
        return CX_DUMP_UNFINISHED;
    item = judge_line(scan, (const char *)scan->line.data);
    cx_buffer_clear(&scan->line);
    return item;
}

size_t cx_dump_scan_next(cx_dump_scan *scan, cx_bytes data, cx_dump_item *item)
{
    if (scan->is_in_rows) {
        const size_t size = scan_rows(scan, data);

        *item = scan->is_in_rows ? CX_DUMP_ROWS : CX_DUMP_LAST_ROWS;
        return size;
    }

    const uint8_t *end = memchr(data.data, '\n', data.size);

    if (end != NULL)
        data.size = (size_t)(end - data.data) + 1;
    *item = add_to_line(scan, data);
    scan->is_unfinished = *item == CX_DUMP_UNFINISHED;
    return data.size;
}

void cx_dump_scan_free(cx_dump_scan *scan)
{
    cx_buffer_free(&scan->line);
    cx_buffer_free(&scan->quote);
    *scan = (cx_dump_scan){0};
}
