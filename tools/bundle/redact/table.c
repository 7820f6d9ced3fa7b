/* Columns of passwords: CSV, and the tables that psql, mysql, Markdown and many programs print. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

enum { COLUMNS_MAX = 64, CELL_MAX = 40 };

typedef struct table_cell {
    size_t at, size; /* without blanks and quotes */
    size_t end;      /* at the delimiter, or the end of the line */
} table_cell;

typedef struct secret_table {
    char delimiter; /* ' ' stands for two blanks and more */
    size_t count;   /* of columns; 0: no table */
    redact_name_kind kinds[COLUMNS_MAX];
} secret_table;

static bool is_delimiter(cx_bytes text, size_t at, char delimiter)
{
    return delimiter == ' ' ? redact_is_at(text, at, "  ", false)
                            : text.data[at] == (uint8_t)delimiter;
}

static table_cell take_cell(cx_bytes text, size_t at, size_t line, char delimiter)
{
    table_cell cell = {.at = at};
    bool quoted;

    while (cell.at < line && text.data[cell.at] == ' ')
        cell.at++;
    quoted = cell.at < line && text.data[cell.at] == '"';
    cell.at += quoted;
    cell.end = cell.at;
    if (quoted)
        cell.end += redact_quoted(text, cell.at, 1);
    cell.size = cell.end - cell.at;
    while (cell.end < line && !is_delimiter(text, cell.end, delimiter))
        cell.end++;
    if (!quoted)
        cell.size = cell.end - cell.at;
    while (cell.size > 0 && redact_is_space(text.data[cell.at + cell.size - 1]))
        cell.size--;
    return cell;
}

/* The cells of a line; more than COLUMNS_MAX are as good as none. */
static size_t split_cells(cx_bytes text, size_t at, size_t line, char delimiter, table_cell *cells)
{
    size_t count = 0;

    for (;;) {
        if (count == COLUMNS_MAX)
            return 0;
        cells[count] = take_cell(text, at, line, delimiter);
        at = cells[count++].end + 1;
        while (delimiter == ' ' && at < line && redact_is_space(text.data[at]))
            at++;
        if (at > line || (at == line && delimiter == ' '))
            return count;
    }
}

/* What follows the first name of a line. Most lines begin with no name, or have none of these after it. */
static char delimiter_of(cx_bytes text, size_t at, size_t line)
{
    size_t from = at + redact_span(text, at, CELL_MAX, redact_is_blank);

    if (redact_is_any(text, from, "|"))
        return '|';
    from += redact_is_any(text, from, "\"#");
    for (size_t words = 0; words < 3 && from < line; words++) {
        size_t size = redact_name_size(text, from);

        from += size;
        from += redact_is_any(text, from, "\"");
        if (size == 0 || from >= line)
            return 0;
        if (redact_is_any(text, from, ",;|\t"))
            return (char)text.data[from];
        if (redact_is_at(text, from, "  ", false))
            return redact_is_any(text, from + redact_blanks(text, from), "|") ? '|' : ' ';
        if (redact_is_at(text, from, " |", false))
            return '|';
        from++;
    }
    return 0;
}

/* `wrong password, try again` is none. */
static bool is_title(cx_bytes text, const table_cell *cell, char delimiter)
{
    size_t blanks = 0;
    /* `Access key ID,Secret access key` */
    bool capital = cell->size > 0 && isupper(text.data[cell->at]) &&
                   (cell->at == 0 || text.data[cell->at - 1] != ' ');

    for (size_t i = cell->at; i < cell->at + cell->size; i++) {
        blanks += text.data[i] == ' ';
        if (!redact_is_name(text.data[i]) && !redact_is_any(text, i, " #()") && text.data[i] < 0x80)
            return false;
    }
    return cell->size <= CELL_MAX && (cell->size == 0 || !isdigit(text.data[cell->at])) &&
           (blanks == 0 || (blanks <= 2 && ((delimiter != ',' && delimiter != ';') ||
                                            redact_is_any(text, cell->at - 1, "\"") || capital)));
}

/* The names of a list in brackets, up to `end`. */
static size_t take_names(cx_bytes text, size_t names, size_t end, redact_name_kind *kinds)
{
    size_t count = 0;

    do {
        while (names < end && redact_is_any(text, names, " `\"[,"))
            names++;
        kinds[count] =
            redact_name_of(text, names, redact_span(text, names, CELL_MAX, redact_is_name));
        while (names < end && text.data[names] != ',')
            names++;
    } while (++count < COLUMNS_MAX && names < end);
    return count;
}

/* Whether the line has names alone, one of which is that of a secret. */
static bool take_header(cx_bytes text, size_t at, size_t line, secret_table *table)
{
    table_cell cells[COLUMNS_MAX];
    bool secret = false;

    table->count = 0;
    if (redact_is_at(text, at, "COPY ", false) && line - at > 12 &&
        redact_line_has(text, at, "FROM stdin")) {
        const uint8_t *open = memchr(text.data + at, '(', line - at);
        const uint8_t *close = memchr(text.data + at, ')', line - at);

        if (open == NULL || close == NULL || close < open)
            return false;
        table->delimiter = '\t';
        table->count = take_names(text, (size_t)(open - text.data) + 1, (size_t)(close - text.data),
                                  table->kinds);
        return true;
    }
    table->delimiter = delimiter_of(text, at, line);
    if (table->delimiter == 0)
        return false;
    table->count = split_cells(text, at, line, table->delimiter, cells);
    for (size_t i = 0; i < table->count; i++) {
        if (!is_title(text, &cells[i], table->delimiter))
            return false;
        table->kinds[i] = cells[i].size > 1 ? redact_name_of(text, cells[i].at, cells[i].size)
                                            : REDACT_OTHER_NAME;
        secret |= table->kinds[i] != REDACT_OTHER_NAME;
    }
    return secret && table->count > 1;
}

static bool is_secret_cell(cx_bytes text, const table_cell *cell, redact_name_kind kind,
                           char delimiter)
{
    if (cell->size == 0 || redact_mark_size(text, cell->at) == cell->size ||
        redact_is_nothing(text, cell->at, cell->size) ||
        redact_is_state(text, cell->at, cell->size))
        return false;
    switch (kind) {
    case REDACT_OTHER_NAME: return false;
    case REDACT_LIKELY_NAME: return redact_is_random(text, cell->at, cell->size);
    case REDACT_CODE_NAME:
        if (redact_is_code(text, cell->at, cell->size))
            return true;
        break;
    case REDACT_PASS_NAME: break;
    case REDACT_SECRET_NAME:
        if (delimiter == ',' || delimiter == ';')
            return true;
        break; /* `SECRET  AGE` lists the names of secrets */
    }
    return redact_is_made_up(text, cell->at, cell->size);
}

static void take_out(cx_bytes text, const table_cell *cell, size_t *kept, cx_buffer *out,
                     cx_redactions *found)
{
    cx_buffer_add(out, text.data + *kept, cell->at - *kept);
    redact_add_mark(out, CX_SECRET_PLACED, false, found);
    *kept = cell->at + cell->size;
}

/* A value of SQL, in quotes or not. */
static table_cell take_sql(cx_bytes text, size_t at, size_t line)
{
    table_cell cell = {.at = at + redact_blanks(text, at)};
    size_t quote = redact_quote(text, cell.at);

    cell.at += quote;
    if (quote > 0)
        cell.size = redact_quoted(text, cell.at, quote);
    cell.end = cell.at + cell.size;
    while (cell.end < line && !redact_is_any(text, cell.end, ",)"))
        cell.end++;
    if (quote == 0)
        cell.size = cell.end - cell.at;
    return cell;
}

/* INSERT INTO users (name, password) VALUES ('ada', '…'), ('bob', '…') */
static void redact_insert(cx_bytes text, size_t at, size_t line, size_t *kept, cx_buffer *out,
                          cx_redactions *found)
{
    static const char values[] = ") values";
    redact_name_kind kinds[COLUMNS_MAX];
    size_t count = 0, names, start = at;
    const uint8_t *open;
    table_cell cell;

    while (at < line && !redact_is_at(text, at, values, true)) {
        const uint8_t *close = memchr(text.data + at + 1, ')', line - at - 1);

        at = close == NULL ? line : (size_t)(close - text.data);
    }
    open = at < line ? memrchr(text.data + start, '(', at - start) : NULL;
    if (open == NULL || at - (size_t)(open - text.data) > COLUMNS_MAX * CELL_MAX)
        return;
    names = (size_t)(open - text.data) + 1;
    count = take_names(text, names, at, kinds);
    for (at += strlen(values); (at += redact_blanks(text, at)) < line && text.data[at] == '(';) {
        cell.end = at;
        for (size_t i = 0; cell.end < line && text.data[cell.end] != ')'; i++) {
            cell = take_sql(text, cell.end + 1, line);
            if (i < count && is_secret_cell(text, &cell, kinds[i], ','))
                take_out(text, &cell, kept, out, found);
        }
        at = cell.end + 1 + redact_is_any(text, cell.end + 1, ",");
    }
}

/* `----+----` */
static bool is_rule(cx_bytes text, size_t at, size_t line)
{
    while (at < line && redact_is_any(text, at, "-+|=: \t\r"))
        at++;
    return at == line;
}

void redact_tables(cx_buffer *buffer, cx_redactions *found)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    cx_bytes text = cx_buffer_bytes(buffer);
    secret_table table = {0};
    size_t kept = 0, line;

    for (size_t at = 0; at < text.size; at = line + 1) {
        table_cell cells[COLUMNS_MAX];

        line = redact_line_end(text, at);
        redact_insert(text, at, line, &kept, &out, found);
        if (table.count > 0 && is_rule(text, at, line))
            continue;
        if (table.count == 0 ||
            split_cells(text, at, line, table.delimiter, cells) != table.count) {
            if (!take_header(text, at, line, &table))
                table.count = 0;
            continue;
        }
        for (size_t i = 0; i < table.count; i++) {
            if (!is_secret_cell(text, &cells[i], table.kinds[i], table.delimiter))
                continue;
            take_out(text, &cells[i], &kept, &out, found);
        }
    }
    if (kept == 0)
        return;
    cx_buffer_add(&out, text.data + kept, text.size - kept);
    cx_buffer_free(buffer);
    *buffer = out;
    out = (cx_buffer){0};
}
