#include "merge_yaml.h"

#include <string.h>

#include "config/yaml.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_/"

/* A map of one document, and its lines from `first` to before `end`, counted from 0. */
typedef struct section {
    const cx_conf_node *map;
    const cx_list *lines; /* NULL: its keys have no lines of their own, as in {a: 1} */
    size_t first, end;
} section;

static const cx_conf_node no_keys = {.kind = CX_CONF_MAP, .text = ""};

/* ---- values that are written anew */

static void write_text(const char *text, cx_buffer *out)
{
    CX_AUTO(cx_json_free) json_t *json = json_string(text);
    CX_AUTO(cx_free) char *quoted = json_dumps(json, JSON_ENCODE_ANY);
    bool is_plain = strspn(text, LETTERS) > 0 &&
                    text[strspn(text, LETTERS "0123456789.-")] == '\0' &&
                    strcasecmp(text, "null") != 0 && strcasecmp(text, "true") != 0 &&
                    strcasecmp(text, "false") != 0;

    cx_buffer_add_text(out, is_plain ? text : quoted);
}

static void write_value(const cx_conf_node *node, cx_buffer *out)
{
    bool is_map = node->kind == CX_CONF_MAP;

    if (node->kind == CX_CONF_TEXT) {
        write_text(node->text, out);
        return;
    }
    if (!is_map && node->kind != CX_CONF_LIST) {
        cx_buffer_add_text(out, node->kind == CX_CONF_NULL ? "null" : node->text);
        return;
    }
    cx_buffer_add_text(out, is_map ? "{" : "[");
    for (size_t i = 0; i < node->count; i++) {
        cx_buffer_add_text(out, i > 0 ? ", " : "");
        if (is_map) {
            write_text(node->keys[i].name, out);
            cx_buffer_add_text(out, ": ");
        }
        write_value(&node->items[i], out);
    }
    cx_buffer_add_text(out, is_map ? "}" : "]");
}

static void write_key(const char *name, size_t indent, cx_buffer *out)
{
    cx_buffer_addf(out, "%*s", (int)indent, "");
    write_text(name, out);
    cx_buffer_add_text(out, ":");
}

/* ---- lines that are kept */

static bool is_blank(const cx_conf_node *node)
{
    return node->kind == CX_CONF_NULL && node->text[0] == '\0';
}

static section make_section(const cx_conf_node *node, const cx_list *lines, size_t first,
                            size_t end)
{
    const cx_conf_node *map = node->kind == CX_CONF_MAP ? node : &no_keys;
    bool is_block =
        map->count > 0 && map->line == map->keys[0].line && map->column == map->keys[0].column;

    return (section){map, is_block || is_blank(node) ? lines : NULL, first, end};
}

static size_t find_indent(section in, size_t otherwise)
{
    return in.lines != NULL && in.map->count > 0 ? in.map->column - 1 : otherwise;
}

/* Returns the line of a key; after the last key, the end of the section. */
static size_t find_key_line(section in, size_t index)
{
    return index < in.map->count ? in.map->keys[index].line - 1 : in.end;
}

/* Returns the first of the comments and empty lines above that line. What is indented deeper belongs to the key before. */
static size_t find_comments(section in, size_t index)
{
    size_t line = find_key_line(in, index);

    for (; in.lines != NULL && line > in.first && line <= in.lines->count; line--) {
        const char *text = in.lines->items[line - 1];
        size_t blanks = strspn(text, " ");

        if (text[blanks] != '\0' && (text[blanks] != '#' || blanks > find_indent(in, blanks)))
            break;
    }
    return line;
}

static section enter_key(section in, size_t index)
{
    if (index == in.map->count)
        return (section){.map = &no_keys};
    return make_section(&in.map->items[index], in.lines, find_key_line(in, index) + 1,
                        find_comments(in, index + 1));
}

static void copy_lines(section in, size_t first, size_t end, size_t indent, cx_buffer *out)
{
    size_t own_indent = find_indent(in, indent);

    for (size_t i = first; in.lines != NULL && i < end && i < in.lines->count; i++) {
        const char *text = in.lines->items[i];

        if (text[0] == '\0' || strspn(text, " ") < own_indent)
            cx_buffer_addf(out, "%s\n", text);
        else
            cx_buffer_addf(out, "%*s%s\n", (int)indent, "", text + own_indent);
    }
}

static void copy_comments(section in, size_t index, size_t indent, cx_buffer *out)
{
    copy_lines(in, find_comments(in, index), find_key_line(in, index), indent, out);
}

static void copy_entry(section in, size_t index, size_t indent, cx_buffer *out)
{
    if (in.lines != NULL) {
        copy_lines(in, find_key_line(in, index), find_comments(in, index + 1), indent, out);
        return;
    }
    write_key(in.map->keys[index].name, indent, out);
    cx_buffer_add_text(out, " ");
    write_value(&in.map->items[index], out);
    cx_buffer_add_text(out, "\n");
}

/* ---- merging */

/* Returns the number of keys if the section lacks this one. */
static size_t find_key(section in, const char *name)
{
    const cx_conf_node *value = cx_conf_at(in.map, name);

    return value != NULL ? (size_t)(value - in.map->items) : in.map->count;
}

static bool has_null(const cx_conf_node *node)
{
    for (size_t i = 0; node->kind == CX_CONF_MAP && i < node->count; i++)
        if (has_null(&node->items[i]))
            return true;
    return node->kind == CX_CONF_NULL;
}

static bool merge_sections(section base, section addition, const char *name, size_t indent,
                           cx_buffer *out);

/* Writes a key of the addition, in the map `parent`. False: the key is removed. */
static bool merge_entry(section base, section addition, size_t index, const char *parent,
                        size_t indent, cx_buffer *out)
{
    const char *name = addition.map->keys[index].name;
    const cx_conf_node *value = &addition.map->items[index];
    section inner = enter_key(base, find_key(base, name));
    bool is_receiver = strcmp(parent, "actions") == 0 && cx_conf_at(value, "type") != NULL;
    bool is_new = inner.map->count == 0 && inner.lines == NULL;

    if (value->kind == CX_CONF_NULL)
        return false;
    if (value->kind != CX_CONF_MAP || is_receiver ||
        (is_new && addition.lines != NULL && !has_null(value))) {
        copy_entry(addition, index, indent, out);
        return true;
    }
    if (inner.lines != NULL) {
        copy_lines(base, inner.first - 1, inner.first, indent, out);
    } else {
        write_key(name, indent, out);
        cx_buffer_add_text(out, "\n");
    }
    if (!merge_sections(inner, enter_key(addition, index), name, find_indent(inner, indent + 2),
                        out))
        cx_buffer_addf(out, "%*s  {}\n", (int)indent, "");
    return true;
}

/* False: no key is left. */
static bool merge_sections(section base, section addition, const char *name, size_t indent,
                           cx_buffer *out)
{
    bool has_keys = false;

    copy_lines(base, base.first, find_comments(base, 0), indent, out);
    for (size_t i = 0; i < base.map->count; i++) {
        size_t index = find_key(addition, base.map->keys[i].name);

        copy_comments(base, i, indent, out);
        if (index < addition.map->count && !is_blank(&addition.map->items[index])) {
            has_keys |= merge_entry(base, addition, index, name, indent, out);
        } else {
            copy_entry(base, i, indent, out);
            has_keys = true;
        }
    }
    copy_comments(base, base.map->count, indent, out);
    for (size_t i = 0; i < addition.map->count; i++) {
        if (cx_conf_at(base.map, addition.map->keys[i].name) != NULL)
            continue;
        copy_comments(addition, i, indent, out);
        has_keys |= merge_entry(base, addition, i, name, indent, out);
    }
    return has_keys;
}

/* ---- documents */

static bool read_document(merge_input input, cx_conf **conf, cx_list *lines, section *document,
                          cx_err *err)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_free) char *text = cx_strndup((const char *)input.text.data ?: "", input.text.size);

    if (!cx_conf_parse(input.text, input.name, conf, &errors, err))
        return false;

    const cx_conf_node *root = cx_conf_root(*conf);

    if (root->kind != CX_CONF_MAP && root->kind != CX_CONF_NULL)
        return cx_fail(err, CX_INVALID, "%s: expected a group of keys, not %s", input.name,
                       cx_conf_kind_word(root->kind));
    for (const char *rest = text + (cx_starts_with(text, "\xEF\xBB\xBF") ? 3 : 0); *rest != '\0';) {
        size_t length = strcspn(rest, "\r\n");

        cx_list_take(lines, cx_strndup(rest, length));
        rest += length;
        rest += *rest == '\r';
        rest += *rest == '\n';
    }
    *document = make_section(root, lines, 0, lines->count);
    return true;
}

/* Returns NULL for a text that is no valid document. */
static json_t *read_values(cx_bytes text)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    cx_err ignored;

    return cx_conf_parse(text, "", &conf, &errors, &ignored) ? cx_conf_to_json(cx_conf_root(conf))
                                                             : NULL;
}

static bool have_same_values(cx_bytes left, cx_bytes right)
{
    CX_AUTO(cx_json_free) json_t *a = read_values(left), *b = read_values(right);

    return json_equal(a, b);
}

bool merge_yaml(merge_input base, merge_input addition, cx_buffer *merged, cx_err *err)
{
    CX_AUTO(cx_conf_close) cx_conf *base_conf = NULL, *added_conf = NULL;
    CX_AUTO(cx_list_free) cx_list base_lines = {0}, added_lines = {0};
    CX_AUTO(cx_buffer_free) cx_buffer commented = {0}, bare = {0};
    section old = {.map = &no_keys}, added = old;

    if (!read_document(base, &base_conf, &base_lines, &old, err) ||
        !read_document(addition, &added_conf, &added_lines, &added, err))
        return false;
    if (added.map->count == 0)
        return cx_fail(err, CX_INVALID, "%s has no keys", addition.name);
    merge_sections(old, added, "", find_indent(old, 0), &commented);
    old.lines = added.lines = NULL;
    merge_sections(old, added, "", 0, &bare);

    /* In a rare layout, copied lines change their meaning. Then the values count, and the comments are lost. */
    cx_bytes result = cx_buffer_bytes(&bare);

    if (have_same_values(result, base.text))
        result = base.text;
    else if (have_same_values(result, cx_buffer_bytes(&commented)))
        result = cx_buffer_bytes(&commented);
    cx_buffer_add(merged, result.data, result.size);
    return true;
}
