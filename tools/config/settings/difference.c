#include "difference.h"

#include <string.h>

enum {
    CONTEXT_LINES = 2,
    SHOWN_LINES_MAX = 500,
    CELLS_MAX = 4 * 1024 * 1024, /* of the table of common lines */
};

struct line {
    char sign;
    cx_bytes text;
};

struct lines {
    struct line *items;
    size_t count;
};

static void lines_free(struct lines *lines)
{
    cx_free(&lines->items);
}

static bool is_shown(const settings_file *file)
{
    return file == NULL || (!settings_is_secret(file->path) && !file->is_withheld &&
                            cx_bytes_of((char *)file->content.data).size == file->content.size);
}

static struct lines split_lines(const settings_file *file, char sign)
{
    const char *text = file != NULL && file->content.size > 0 ? (char *)file->content.data : "";
    size_t capacity = 1;

    for (const char *at = text; *at != '\0'; at++)
        capacity += *at == '\n';

    struct lines lines = {.items = cx_alloc(capacity, sizeof *lines.items)};

    while (*text != '\0') {
        size_t size = strcspn(text, "\n");

        lines.items[lines.count++] = (struct line){sign, {(const uint8_t *)text, size}};
        text += size + (text[size] == '\n');
    }
    return lines;
}

/* All lines of both in one list, by their longest common subsequence. For long files the table would be too large: there
 * a line counts as common only if the same number of lines stands before it, or after it. */
static struct lines merge_lines(const struct lines *old, const struct lines *new)
{
    size_t width = new->count + 1, i = 0, j = 0;
    bool has_table = (old->count + 1) * width <= CELLS_MAX;
    CX_AUTO(cx_free)
    uint16_t *common = has_table ? cx_alloc((old->count + 1) * width, sizeof *common) : NULL;
    struct lines merged = {.items = cx_alloc(old->count + width, sizeof *merged.items)};

    for (size_t row = has_table ? old->count : 0; row-- > 0;)
        for (size_t column = new->count; column-- > 0;) {
            uint16_t *cell = &common[row * width + column];

            if (cx_bytes_equal(old->items[row].text, new->items[column].text))
                *cell = (uint16_t)(cell[width + 1] + 1);
            else
                *cell = cell[1] > cell[width] ? cell[1] : cell[width];
        }
    while (i < old->count || j < new->count) {
        bool has_both = i < old->count && j < new->count;

        if (has_both && cx_bytes_equal(old->items[i].text, new->items[j].text)) {
            merged.items[merged.count++] = (struct line){' ', old->items[i++].text};
            j++;
        } else if (has_both && has_table ? common[(i + 1) * width + j] >= common[i * width + j + 1]
                                         : old->count - i >= new->count - j) {
            merged.items[merged.count++] = old->items[i++];
        } else {
            merged.items[merged.count++] = new->items[j++];
        }
    }
    return merged;
}

static bool is_near_change(const struct lines *lines, size_t at)
{
    for (size_t i = at > CONTEXT_LINES ? at - CONTEXT_LINES : 0;
         i <= at + CONTEXT_LINES && i < lines->count; i++)
        if (lines->items[i].sign != ' ')
            return true;
    return false;
}

static void add_lines(cx_buffer *text, const settings_file *before, const settings_file *after)
{
    CX_AUTO(lines_free) struct lines old = split_lines(before, '-'), new = split_lines(after, '+');
    CX_AUTO(lines_free) struct lines merged = merge_lines(&old, &new);
    size_t shown = 0, number = 1;

    for (size_t i = 0; i < merged.count; number += merged.items[i++].sign != '-') {
        const struct line *line = &merged.items[i];

        if (!is_near_change(&merged, i) || shown++ >= SHOWN_LINES_MAX)
            continue;
        if (i > 0 && !is_near_change(&merged, i - 1))
            cx_buffer_addf(text, "@ line %zu\n", number);
        cx_buffer_addf(text, "%c%.*s\n", line->sign, (int)line->text.size, line->text.data);
    }
    if (shown > SHOWN_LINES_MAX)
        cx_buffer_addf(text, "@ and %zu more lines\n", shown - SHOWN_LINES_MAX);
}

char *settings_difference(const settings_files *before, const settings_files *after)
{
    CX_AUTO(cx_json_free) json_t *changes = settings_files_changes(before, after);
    cx_buffer text = {0};
    const json_t *change;
    size_t i;

    json_array_foreach (changes, i, change) {
        const char *path = cx_json_text_or_empty(change, "path");
        const settings_file *old = settings_files_find(before, path);
        const settings_file *new = settings_files_find(after, path);

        cx_buffer_addf(&text, "%s %s\n", cx_json_text_or_empty(change, "change"), path);
        if (old != NULL && new != NULL && old->is_executable != new->is_executable)
            cx_buffer_addf(&text, "@ %s\n", new->is_executable ? "executable" : "not executable");
        if (is_shown(old) && is_shown(new))
            add_lines(&text, old, new);
    }
    return cx_buffer_take_text(&text);
}
