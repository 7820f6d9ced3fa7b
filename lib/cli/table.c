#include "cli/table.h"

#include <stdio.h>
#include <string.h>

#include "base/json_exact.h"
#include "cli/terminal.h"

enum { CELL_WIDTH_MAX = 64 }; /* in a pipe, of all columns but the last: a SHA-256 in hex fits */

/* ---- values for people */

/* U+2028 to U+202E and U+2066 to U+2069: they end a line, or turn the direction of writing. */
static bool is_layout_control(const unsigned char *at)
{
    return at[0] == 0xE2 && ((at[1] == 0x80 && at[2] >= 0xA8 && at[2] <= 0xAE) ||
                             (at[1] == 0x81 && at[2] >= 0xA6 && at[2] <= 0xA9));
}

/* Names and messages come from other hosts: nothing of them may steer the terminal. */
void cx_table_add_text(cx_buffer *out, const char *text)
{
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
        bool space = *at == '\n' || *at == '\t' || *at == '\r';
        bool second_control = *at == 0xC2 && at[1] >= 0x80 && at[1] < 0xA0; /* U+0080 to U+009F */
        bool third_control = is_layout_control(at);

        at += third_control ? 2 : second_control;
        if (space)
            cx_buffer_add_text(out, " ");
        else if (*at < 0x20 || *at == 0x7F || second_control || third_control)
            cx_buffer_add_text(out, "?");
        else
            cx_buffer_add(out, at, 1);
    }
}

bool cx_table_is_empty(const json_t *value)
{
    return value == NULL || json_is_null(value) ||
           (json_is_string(value) && json_string_length(value) == 0) ||
           (json_is_array(value) && json_array_size(value) == 0) ||
           (json_is_object(value) && json_object_size(value) == 0);
}

static bool is_list_of_objects(const json_t *value)
{
    return json_is_array(value) && json_is_object(json_array_get(value, 0));
}

void cx_table_add_pairs(cx_buffer *out, const json_t *object)
{
    const char *key;
    json_t *value;
    const char *space = "";

    json_object_foreach ((json_t *)object, key, value) {
        cx_buffer_add_text(out, space);
        cx_table_add_text(out, key);
        cx_buffer_add_text(out, "=");
        if (json_is_object(value) && !cx_table_is_empty(value)) {
            cx_buffer_add_text(out, "(");
            cx_table_add_pairs(out, value);
            cx_buffer_add_text(out, ")");
        } else {
            cx_table_add_value(out, value);
        }
        space = " ";
    }
}

static void add_items(cx_buffer *out, const json_t *list)
{
    size_t at;
    json_t *item;

    if (is_list_of_objects(list)) {
        cx_buffer_addf(out, "%zu item%s", json_array_size(list),
                       json_array_size(list) == 1 ? "" : "s");
        return;
    }
    json_array_foreach (list, at, item) {
        cx_buffer_add_text(out, at > 0 ? "," : "");
        cx_table_add_value(out, item);
    }
}

/* In one line. */
void cx_table_add_value(cx_buffer *out, const json_t *value)
{
    if (cx_table_is_empty(value)) {
        cx_buffer_add_text(out, "-");
        return;
    }
    switch (json_typeof(value)) {
    case JSON_OBJECT: cx_table_add_pairs(out, value); break;
    case JSON_ARRAY: add_items(out, value); break;
    case JSON_STRING: cx_table_add_text(out, json_string_value(value)); break;
    case JSON_INTEGER: cx_buffer_addf(out, "%lld", (long long)json_integer_value(value)); break;
    case JSON_REAL:
        cx_buffer_add_text(out,
                           cx_json_real_text(json_real_value(value), (char[CX_JSON_REAL_SIZE]){0}));
        break;
    case JSON_TRUE: cx_buffer_add_text(out, "yes"); break;
    case JSON_FALSE: cx_buffer_add_text(out, "no"); break;
    case JSON_NULL: break; /* is empty */
    }
}

/* Characters, as most terminals show them. */
static size_t width_of(const char *text)
{
    size_t width = 0;

    for (; *text != '\0'; text++)
        width += ((unsigned char)*text & 0xC0) != 0x80;
    return width;
}

static void cut_to_width(char *text, size_t width)
{
    static const char mark[] = "…";
    size_t seen = 0;

    if (width_of(text) <= width)
        return;
    for (; seen < width - 1; text++)
        seen += ((unsigned char)text[1] & 0xC0) != 0x80;
    snprintf(text, sizeof(mark), "%s", mark); /* at least two characters are cut, hence room */
}

/* ---- tables */

struct column {
    const char *key;
    size_t width;
    bool filled;   /* any row has a value */
    bool numbers;  /* all of them are numbers */
    bool is_below; /* the table has no room for it */
};

static size_t find_column(const struct column *columns, size_t count, const char *key)
{
    size_t at = 0;

    while (at < count && strcmp(columns[at].key, key) != 0)
        at++;
    return at;
}

/* In the order in which keys first appear. */
static struct column *find_columns(const json_t *rows, size_t *count)
{
    struct column *columns = NULL;
    size_t row_at;
    json_t *row;

    *count = 0;
    json_array_foreach (rows, row_at, row) {
        const char *key;
        json_t *value;

        json_object_foreach (row, key, value) {
            size_t at = find_column(columns, *count, key);

            if (at == *count) {
                columns = cx_realloc(columns, ++*count, sizeof(*columns));
                columns[at] = (struct column){.key = key, .width = width_of(key), .numbers = true};
            }
            if (cx_table_is_empty(value))
                continue;
            columns[at].filled = true;
            columns[at].numbers = columns[at].numbers && json_is_number(value);
        }
    }
    return columns;
}

struct table {
    struct column *columns;
    size_t count;
    size_t width; /* of the terminal; 0: there is none */
};

static size_t measure_cell(const struct table *table, const char *text)
{
    return table->width > 0 ? cx_text_columns(text, strlen(text)) : width_of(text);
}

/* row: NULL for the titles. */
static char *cell_text(const struct table *table, const json_t *row, size_t at)
{
    cx_buffer cell = {0};

    if (row == NULL)
        cx_table_add_text(&cell, table->columns[at].key);
    else
        cx_table_add_value(&cell, json_object_get(row, table->columns[at].key));

    char *text = cx_buffer_take_text(&cell);

    for (char *letter = text; row == NULL && *letter != '\0'; letter++)
        if (*letter >= 'a' && *letter <= 'z')
            *letter = (char)(*letter - 'a' + 'A');
    if (row != NULL && table->width == 0 && at + 1 < table->count)
        cut_to_width(text, CELL_WIDTH_MAX);
    return text;
}

/* Gives the room to the columns from left to right. */
static void place_columns(struct table *table, const json_t *rows)
{
    size_t used = 0;

    for (size_t i = 0; i < table->count; i++) {
        struct column *column = &table->columns[i];

        for (size_t at = 0; at < json_array_size(rows); at++) {
            CX_AUTO(cx_free) char *text = cell_text(table, json_array_get(rows, at), i);

            if (measure_cell(table, text) > column->width)
                column->width = measure_cell(table, text);
        }
        column->is_below = table->width > 0 && i > 0 && used + column->width > table->width;
        used += column->is_below ? 0 : column->width + strlen("  ");
    }
}

static void add_row(cx_buffer *out, const struct table *table, const json_t *row)
{
    CX_AUTO(cx_buffer_free) cx_buffer below = {0};
    size_t blanks = 0;

    for (size_t i = 0; i < table->count; i++) {
        const struct column *column = &table->columns[i];
        CX_AUTO(cx_free) char *text = cell_text(table, row, i);
        size_t width = measure_cell(table, text);
        size_t padding = column->width > width ? column->width - width : 0;

        if (!column->is_below) {
            cx_buffer_addf(out, "%*s%s", (int)(blanks + (column->numbers ? padding : 0)), "", text);
            blanks = (column->numbers ? 0 : padding) + strlen("  ");
        } else if (!cx_table_is_empty(json_object_get(row, column->key))) {
            cx_buffer_add_text(&below, below.size == 0 ? "\n    " : "; ");
            if (strcmp(column->key, "message") != 0) { /* a sentence needs no title */
                cx_table_add_text(&below, column->key);
                cx_buffer_add_text(&below, ": ");
            }
            cx_buffer_add_text(&below, text);
        }
    }
    cx_buffer_addf(out, "%s\n", below.size > 0 ? (const char *)below.data : "");
}

static void add_table(cx_buffer *out, const json_t *rows, size_t width)
{
    size_t count;
    CX_AUTO(cx_free) struct column *columns = find_columns(rows, &count);
    struct table table = {.columns = columns, .width = width};

    for (size_t i = 0; i < count; i++)
        if (columns[i].filled)
            columns[table.count++] = columns[i];
    if (table.count == 0)
        return;
    place_columns(&table, rows);
    add_row(out, &table, NULL);
    for (size_t at = 0; at < json_array_size(rows); at++)
        add_row(out, &table, json_array_get(rows, at));
}

/* ---- documents */

/* Fields of a document and of the objects in it, as dotted names; lists of objects apart. */
struct fields {
    struct field {
        char *name;
        const json_t *value;
    } * items, *tables;
    size_t count, table_count;
};

static void free_fields(struct fields *fields)
{
    for (size_t i = 0; i < fields->count; i++)
        cx_free(&fields->items[i].name);
    for (size_t i = 0; i < fields->table_count; i++)
        cx_free(&fields->tables[i].name);
    cx_free(&fields->items);
    cx_free(&fields->tables);
}

static void add_field(struct field **items, size_t *count, const char *name, const json_t *value)
{
    cx_buffer clean = {0};

    cx_table_add_text(&clean, name);
    *items = cx_realloc(*items, *count + 1, sizeof(**items));
    (*items)[(*count)++] = (struct field){cx_buffer_take_text(&clean), value};
}

static void collect_fields(struct fields *fields, const char *prefix, const json_t *object)
{
    const char *key;
    json_t *value;

    json_object_foreach ((json_t *)object, key, value) {
        CX_AUTO(cx_free) char *name = cx_format("%s%s%s", prefix, *prefix != '\0' ? "." : "", key);

        if (json_is_object(value) && !cx_table_is_empty(value))
            collect_fields(fields, name, value);
        else if (is_list_of_objects(value))
            add_field(&fields->tables, &fields->table_count, name, value);
        else
            add_field(&fields->items, &fields->count, name, value);
    }
}

/* Text of several lines (PEM) keeps them, indented. */
static void add_lines(cx_buffer *out, const char *text)
{
    while (*text != '\0') {
        size_t size = strcspn(text, "\n");
        CX_AUTO(cx_free) char *line = cx_strndup(text, size);

        cx_buffer_add_text(out, "\n  ");
        cx_table_add_text(out, line);
        text += size + (text[size] == '\n');
    }
}

static void add_document(cx_buffer *out, const json_t *document, size_t table_width)
{
    CX_AUTO(free_fields) struct fields fields = {0};
    size_t width = 0;

    collect_fields(&fields, "", document);
    for (size_t i = 0; i < fields.count; i++)
        if (width_of(fields.items[i].name) > width &&
            (table_width == 0 || width_of(fields.items[i].name) < table_width / 3))
            width = width_of(fields.items[i].name);
    for (size_t i = 0; i < fields.count; i++) {
        const struct field *field = &fields.items[i];
        const char *text = json_string_value(field->value);
        int padding = width > width_of(field->name) ? (int)(width - width_of(field->name)) : 0;

        if (text != NULL && strchr(text, '\n') != NULL) {
            cx_buffer_addf(out, "%s:", field->name);
            add_lines(out, text);
        } else {
            cx_buffer_addf(out, "%s: %*s", field->name, padding, "");
            cx_table_add_value(out, field->value);
        }
        cx_buffer_add_text(out, "\n");
    }
    for (size_t i = 0; i < fields.table_count; i++) {
        cx_buffer_add_text(out, out->size > 0 ? "\n" : "");
        if (fields.table_count > 1)
            cx_buffer_addf(out, "%s:\n", fields.tables[i].name);
        add_table(out, fields.tables[i].value, table_width);
    }
}

void cx_table_add(cx_buffer *out, const json_t *document, size_t width)
{
    if (json_is_object(document)) {
        add_document(out, document, width);
    } else if (is_list_of_objects(document)) {
        add_table(out, document, width);
    } else {
        cx_table_add_value(out, document);
        cx_buffer_add_text(out, "\n");
    }
}
