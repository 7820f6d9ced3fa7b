/* Prints results, errors and remarks: JSON for programs, tables for people. */
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/json_exact.h"
#include "base/json_types.h"
#include "base/log.h"
#include "cli/cli_private.h"

enum { CELL_WIDTH_MAX = 64 }; /* of all columns but the last: a SHA-256 in hex fits */

/* ---- values for people */

/* U+2028 to U+202E and U+2066 to U+2069: they end a line, or turn the direction of writing. */
static bool is_layout_control(const unsigned char *at)
{
    return at[0] == 0xE2 && ((at[1] == 0x80 && at[2] >= 0xA8 && at[2] <= 0xAE) ||
                             (at[1] == 0x81 && at[2] >= 0xA6 && at[2] <= 0xA9));
}

/* Names and messages come from other hosts: nothing of them may steer the terminal. */
static void add_clean(cx_buffer *out, const char *text)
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

static bool is_empty(const json_t *value)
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

static void add_value(cx_buffer *out, const json_t *value);

static void add_pairs(cx_buffer *out, const json_t *object)
{
    const char *key;
    json_t *value;
    const char *space = "";

    json_object_foreach ((json_t *)object, key, value) {
        cx_buffer_add_text(out, space);
        add_clean(out, key);
        cx_buffer_add_text(out, "=");
        if (json_is_object(value) && !is_empty(value)) {
            cx_buffer_add_text(out, "(");
            add_pairs(out, value);
            cx_buffer_add_text(out, ")");
        } else {
            add_value(out, value);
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
        add_value(out, item);
    }
}

/* In one line. */
static void add_value(cx_buffer *out, const json_t *value)
{
    if (is_empty(value)) {
        cx_buffer_add_text(out, "-");
        return;
    }
    switch (json_typeof(value)) {
    case JSON_OBJECT: add_pairs(out, value); break;
    case JSON_ARRAY: add_items(out, value); break;
    case JSON_STRING: add_clean(out, json_string_value(value)); break;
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
    bool filled;  /* any row has a value */
    bool numbers; /* all of them are numbers */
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
            if (is_empty(value))
                continue;
            columns[at].filled = true;
            columns[at].numbers = columns[at].numbers && json_is_number(value);
        }
    }
    return columns;
}

static char *cell_text(const json_t *row, const struct column *column, bool last)
{
    cx_buffer cell = {0};

    add_value(&cell, json_object_get(row, column->key));

    char *text = cx_buffer_take_text(&cell);

    if (!last)
        cut_to_width(text, CELL_WIDTH_MAX);
    return text;
}

static void add_cell(cx_buffer *out, const char *text, const struct column *column, bool last)
{
    size_t width = width_of(text);
    int padding = column->width > width ? (int)(column->width - width) : 0;

    if (column->numbers)
        cx_buffer_addf(out, "%*s%s", padding, "", text);
    else
        cx_buffer_addf(out, "%s%*s", text, last ? 0 : padding, "");
    cx_buffer_add_text(out, last ? "\n" : "  ");
}

static void add_table(cx_buffer *out, const json_t *rows)
{
    size_t count;
    size_t kept = 0;
    size_t at;
    json_t *row;
    CX_AUTO(cx_free) struct column *columns = find_columns(rows, &count);

    for (size_t i = 0; i < count; i++)
        if (columns[i].filled)
            columns[kept++] = columns[i];
    for (size_t i = 0; i < kept; i++)
        json_array_foreach (rows, at, row) {
            CX_AUTO(cx_free) char *text = cell_text(row, &columns[i], i + 1 == kept);

            if (width_of(text) > columns[i].width)
                columns[i].width = width_of(text);
        }
    for (size_t i = 0; i < kept; i++) {
        cx_buffer title = {0};

        add_clean(&title, columns[i].key);

        CX_AUTO(cx_free) char *text = cx_buffer_take_text(&title);

        for (char *letter = text; *letter != '\0'; letter++)
            if (*letter >= 'a' && *letter <= 'z')
                *letter = (char)(*letter - 'a' + 'A');
        add_cell(out, text, &columns[i], i + 1 == kept);
    }
    json_array_foreach (rows, at, row) {
        for (size_t i = 0; i < kept; i++) {
            CX_AUTO(cx_free) char *text = cell_text(row, &columns[i], i + 1 == kept);

            add_cell(out, text, &columns[i], i + 1 == kept);
        }
    }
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

    add_clean(&clean, name);
    *items = cx_realloc(*items, *count + 1, sizeof(**items));
    (*items)[(*count)++] = (struct field){cx_buffer_take_text(&clean), value};
}

static void collect_fields(struct fields *fields, const char *prefix, const json_t *object)
{
    const char *key;
    json_t *value;

    json_object_foreach ((json_t *)object, key, value) {
        CX_AUTO(cx_free) char *name = cx_format("%s%s%s", prefix, *prefix != '\0' ? "." : "", key);

        if (json_is_object(value) && !is_empty(value))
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
        add_clean(out, line);
        text += size + (text[size] == '\n');
    }
}

static void add_document(cx_buffer *out, const json_t *document)
{
    CX_AUTO(free_fields) struct fields fields = {0};
    size_t width = 0;

    collect_fields(&fields, "", document);
    for (size_t i = 0; i < fields.count; i++)
        if (width_of(fields.items[i].name) > width)
            width = width_of(fields.items[i].name);
    for (size_t i = 0; i < fields.count; i++) {
        const struct field *field = &fields.items[i];
        const char *text = json_string_value(field->value);
        int padding = (int)(width - width_of(field->name));

        if (text != NULL && strchr(text, '\n') != NULL) {
            cx_buffer_addf(out, "%s:", field->name);
            add_lines(out, text);
        } else {
            cx_buffer_addf(out, "%s: %*s", field->name, padding, "");
            add_value(out, field->value);
        }
        cx_buffer_add_text(out, "\n");
    }
    for (size_t i = 0; i < fields.table_count; i++) {
        cx_buffer_add_text(out, out->size > 0 ? "\n" : "");
        if (fields.table_count > 1)
            cx_buffer_addf(out, "%s:\n", fields.tables[i].name);
        add_table(out, fields.tables[i].value);
    }
}

static char *format_for_people(const json_t *document)
{
    cx_buffer out = {0};

    if (json_is_object(document)) {
        add_document(&out, document);
    } else if (is_list_of_objects(document)) {
        add_table(&out, document);
    } else {
        add_value(&out, document);
        cx_buffer_add_text(&out, "\n");
    }
    return cx_buffer_take_text(&out);
}

static char *format_for_programs(const json_t *document)
{
    CX_AUTO(cx_free) char *line = cx_json_line(document);

    return cx_format("%s\n", line);
}

/* ---- stderr */

static void print_message(int fd, const char *text)
{
    cx_err ignored;

    if (!cx_write_all(fd, cx_bytes_of(text), "stderr", &ignored))
        return; /* there is nobody left to tell */
}

static bool wait_for_stdout(cx_err *err)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};

    if (poll(&out, 1, -1) < 0 && errno != EINTR)
        return cx_fail(err, CX_IO, "stdout: poll fails");
    return true;
}

/* Not cx_write_all: a reader that does not read must not keep Ctrl-C from ending us. */
bool cx_cli_print(const char *text, cx_err *err)
{
    size_t size = strlen(text);

    while (size > 0) {
        ssize_t written = write(STDOUT_FILENO, text, size);

        if (written >= 0) {
            text += written;
            size -= (size_t)written;
        } else if (errno == EINTR || errno == EAGAIN) {
            if (errno == EAGAIN && !wait_for_stdout(err))
                return false;
            if (cx_interrupted())
                return cx_fail(err, CX_INTERRUPTED, "stdout: interrupted");
        } else {
            bool no_reader = errno == EPIPE;

            cx_fail_errno(err, "stdout");
            err->code = CX_IO;
            if (no_reader) /* as behind `| head`: it has what it wanted, and needs no message */
                err->message[0] = '\0';
            return false;
        }
    }
    return true;
}

static void report_to_people(const char *program, const cx_err *err, const char *priority)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};

    cx_buffer_addf(&out, "%s%s: ", priority, program);
    add_clean(&out, err->message);
    if (err->hint[0] != '\0') {
        cx_buffer_add_text(&out, " (");
        add_clean(&out, err->hint);
        cx_buffer_add_text(&out, ")");
    }
    cx_buffer_add_text(&out, "\n");
    print_message(STDERR_FILENO, (const char *)out.data);
}

/* Messages of a command go to stderr alone, because a unit or timer of systemd may write the
 * command's document to a file. */
static int message_fd(const cx_command *command)
{
    return command != NULL && command->is_daemon ? cx_log_fd() : STDERR_FILENO;
}

void cx_cli_report(const char *program, const cx_command *command, const cx_err *err,
                   int exit_status)
{
    int log_fd = message_fd(command);

    if (err->message[0] == '\0')
        return;
    if (isatty(STDERR_FILENO)) {
        report_to_people(cx_cli_speaker(program), err, "");
        return;
    }
    /* This daemon logs to a file. People who ask systemd see only the journal, so the error goes
     * there too. */
    if (log_fd != STDERR_FILENO)
        report_to_people(program, err, "<3>"); /* the level "error" of sd-daemon(3) */

    CX_AUTO(cx_json_free) json_t *json = cx_err_to_json(err);
    CX_AUTO(cx_free) char *line = NULL;

    json_object_set_new(json_object_get(json, "error"), "exit", json_integer(exit_status));
    line = format_for_programs(json);
    print_message(log_fd, line);
}

/* Nobody may take what a dry run prints for the result of a real one. */
static json_t *mark_dry_run(const json_t *document)
{
    json_t *marked = json_copy((json_t *)document);

    if (json_is_object(marked))
        json_object_set_new(marked, "dry_run", json_true());
    return marked;
}

/* Whatever its source: a node, a socket, a stored run, a backup. A table has other columns, and no script reads it. */
static bool check_types(const cx_run *run, const json_t *document, cx_err *err)
{
    return run->table ||
           cx_json_types_check(cx_json_types_of_command(run->program, run->command->name), document,
                               err) ||
           cx_wrap(err, "invalid result");
}

bool cx_emit(cx_run *run, const json_t *document, cx_err *err)
{
    if (!check_types(run, document, err))
        return false;

    CX_AUTO(cx_json_free)
    json_t *printed = run->dry_run ? mark_dry_run(document) : json_incref((json_t *)document);
    CX_AUTO(cx_free)
    char *text = run->table ? format_for_people(printed) : format_for_programs(printed);

    if (run->dry_run && run->table &&
        !cx_cli_print("Dry run: nothing is changed. This would be the result:\n", err))
        return false;
    return cx_cli_print(text, err);
}

/* For people: the time and the event's name as they are, the rest as name=value. */
bool cx_emit_line(cx_run *run, const json_t *document, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    CX_AUTO(cx_json_free) json_t *rest = NULL;

    if (!run->table || !json_is_object(document))
        return cx_emit(run, document, err);

    static const char *const bare[] = {"time", "event"};

    rest = json_copy((json_t *)document);
    for (size_t i = 0; i < CX_COUNT(bare); i++) {
        const json_t *value = json_object_get(document, bare[i]);

        if (is_empty(value))
            continue;
        add_value(&out, value);
        cx_buffer_add_text(&out, "  ");
        json_object_del(rest, bare[i]);
    }
    add_pairs(&out, rest);
    cx_buffer_add_text(&out, "\n");
    return cx_cli_print((const char *)out.data, err);
}

void cx_add_for_people(cx_buffer *out, const char *text)
{
    CX_AUTO(cx_json_free) json_t *valid = cx_json_text(text);

    add_clean(out, json_string_value(valid));
}

bool cx_emit_text(cx_run *run, const char *text, cx_err *err)
{
    (void)run;
    return cx_cli_print(text, err);
}

void cx_remark(const cx_run *run, const char *format, ...)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    char text[sizeof(((cx_err *)0)->message)];
    va_list arguments;

    if (run->quiet)
        return;
    va_start(arguments, format);
    if (vsnprintf(text, sizeof(text), format, arguments) < 0)
        text[0] = '\0';
    va_end(arguments);
    if (isatty(STDERR_FILENO)) {
        cx_buffer_addf(&out, "%s: ", cx_cli_speaker(run->program));
        add_clean(&out, text);
        cx_buffer_add_text(&out, "\n");
    } else {
        CX_AUTO(cx_json_free) json_t *json = json_pack("{s:o}", "remark", cx_json_text(text));
        CX_AUTO(cx_free) char *line = format_for_programs(json);

        cx_buffer_add_text(&out, line);
    }
    print_message(message_fd(run->command), (const char *)out.data);
}
