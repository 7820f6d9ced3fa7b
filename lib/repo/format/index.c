#include "repo/format/index.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "base/time.h"
#include "repo/format/line.h"

enum { USUAL_LINE_SIZE = 2048 };

/* ---- writing, without a tree of objects: there is a line for each file of the node */

/* The inside of a JSON string; false when a byte had to be replaced. */
static bool add_escaped(const char *text, cx_buffer *line)
{
    bool is_exact = true;

    for (const uint8_t *at = (const uint8_t *)text; *at != '\0';) {
        const uint8_t *from = at;
        size_t size = 1;

        while (*at >= 0x20 && *at < 0x80 && *at != '"' && *at != '\\')
            at++;
        if (at > from) {
            cx_buffer_add(line, from, (size_t)(at - from));
            continue;
        }
        if (*at < 0x80)
            cx_buffer_addf(line, *at == '"' || *at == '\\' ? "\\%c" : "\\u%04x", *at);
        else if ((size = cx_json_character_size(at, strnlen((const char *)at, 4))) > 0)
            cx_buffer_add(line, at, size);
        else {
            cx_buffer_add_text(line, "\xef\xbf\xbd");
            is_exact = false;
            size = 1;
        }
        at += size;
    }
    return is_exact;
}

static bool add_text(const char *key, const char *text, cx_buffer *line)
{
    bool is_exact;

    cx_buffer_add_text(line, "\"");
    cx_buffer_add_text(line, key);
    cx_buffer_add_text(line, "\":\"");
    is_exact = add_escaped(text, line);
    cx_buffer_add_text(line, "\",");
    return is_exact;
}

static void add_exact(const char *key, const char *text, cx_buffer *line)
{
    if (add_text(key, text, line))
        return;

    CX_AUTO(cx_free) char *base64 = cx_base64(cx_bytes_of(text));

    cx_buffer_addf(line, "\"%s_base64\":\"%s\",", key, base64);
}

static void add_mode(mode_t mode, cx_buffer *line)
{
    char digits[] = "0000";

    for (size_t i = strlen(digits); i-- > 0; mode >>= 3)
        digits[i] = (char)('0' | (mode & 7));
    add_text("mode", digits, line);
}

static void add_number(const char *before, int64_t number, cx_buffer *line)
{
    cx_line_add_int(line, before, number);
    cx_buffer_add_text(line, ",");
}

const char *cx_index_kind_word(cx_entry_kind kind)
{
    switch (kind) {
    case CX_ENTRY_FILE: return "file";
    case CX_ENTRY_FOLDER: return "folder";
    case CX_ENTRY_LINK: return "link";
    case CX_ENTRY_HARD_LINK: return "hard_link";
    case CX_ENTRY_PIPE: return "pipe";
    case CX_ENTRY_CHARACTER_DEVICE: return "character_device";
    case CX_ENTRY_BLOCK_DEVICE: return "block_device";
    }
    return NULL;
}

static bool is_device(cx_entry_kind kind)
{
    return kind == CX_ENTRY_CHARACTER_DEVICE || kind == CX_ENTRY_BLOCK_DEVICE;
}

void cx_index_add(const cx_index_entry *entry, cx_buffer *lines)
{
    const cx_file_entry *meta = &entry->meta;
    char time[CX_TIME_TEXT_SIZE];

    cx_buffer_add_text(lines, "{");
    add_text("component", entry->component, lines);
    add_exact("path", meta->path, lines);
    add_text("type", cx_index_kind_word(meta->kind), lines);
    add_mode(meta->mode, lines);
    add_number("\"uid\":", meta->uid, lines);
    add_number("\"gid\":", meta->gid, lines);
    if (meta->user != NULL)
        add_text("user", meta->user, lines);
    if (meta->group != NULL)
        add_text("group", meta->group, lines);
    add_number("\"size\":", meta->size, lines);
    add_text("mtime", cx_time_text(meta->mtime_seconds * 1000, time), lines);
    if (meta->mtime_ns != 0)
        add_number("\"mtime_ns\":", meta->mtime_ns, lines);
    if (meta->kind == CX_ENTRY_FILE) {
        cx_line_add_hex(lines, meta->has_holes ? "\"sparse_sha256\":" : "\"sha256\":",
                        (cx_bytes){entry->sha256, sizeof entry->sha256});
        cx_buffer_add_text(lines, ",");
    }
    if (meta->kind == CX_ENTRY_LINK || meta->kind == CX_ENTRY_HARD_LINK)
        add_exact("target", meta->target, lines);
    if (is_device(meta->kind))
        cx_buffer_addf(lines, "\"device\":\"%" PRIu32 ":%" PRIu32 "\",", meta->device_major,
                       meta->device_minor);
    if (meta->has_changed)
        cx_buffer_add_text(lines, "\"changed_while_read\":true,");
    if (meta->is_sparse)
        cx_buffer_add_text(lines, "\"sparse\":true,");
    cx_buffer_add_text(lines, "\"segments\":[");
    for (size_t i = 0; i < entry->segment_count; i++)
        cx_line_add_hex(lines, i == 0 ? "" : ",",
                        (cx_bytes){entry->segments[i], CX_SEGMENT_ID_SIZE});
    cx_buffer_add_text(lines, "]}\n");
}

/* ---- reading */

struct line {
    cx_index_entry entry;
    char *path, *target; /* where they were in base64 */
    uint8_t (*segments)[CX_SEGMENT_ID_SIZE];
};

static void free_line(struct line *line)
{
    cx_free(&line->path);
    cx_free(&line->target);
    cx_free(&line->segments);
}

bool cx_index_kind_of(const char *word, cx_entry_kind *kind)
{
    for (int i = 0; cx_index_kind_word((cx_entry_kind)i) != NULL; i++)
        if (strcmp(cx_index_kind_word((cx_entry_kind)i), word) == 0) {
            *kind = (cx_entry_kind)i;
            return true;
        }
    return false;
}

static bool need_exact(const json_t *json, const char *key, const char **text, char **owner,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *base64_key = cx_format("%s_base64", key);
    const char *base64 = NULL;
    cx_buffer bytes = {0};

    if (!cx_json_need_text(json, "entry", key, text, err) ||
        !cx_json_get_text(json, "entry", base64_key, &base64, err))
        return false;
    if (base64 == NULL)
        return true;
    if (!cx_from_base64(base64, CX_ENTRY_PATH_MAX, &bytes, err)) {
        cx_buffer_free(&bytes);
        return false;
    }
    *text = *owner = cx_buffer_take_text(&bytes);
    return true;
}

static bool parse_mode(const char *text, mode_t *mode)
{
    size_t size = strlen(text);

    *mode = (mode_t)strtoul(text, NULL, 8);
    return size >= 1 && size <= 5 && strspn(text, "01234567") == size && *mode <= 07777;
}

static bool parse_segments(const json_t *json, struct line *line, cx_err *err)
{
    const json_t *list = json_object_get(json, "segments");
    size_t count = json_array_size(list);

    if (!json_is_array(list))
        return cx_fail(err, CX_INVALID, "entry.segments: not a list");
    line->segments = cx_alloc(count + 1, sizeof *line->segments);
    for (size_t i = 0; i < count; i++) {
        const char *text = json_string_value(json_array_get(list, i));

        if (text == NULL || !cx_from_hex(text, line->segments[i], CX_SEGMENT_ID_SIZE, err))
            return cx_fail(err, CX_INVALID, "entry.segments: not an id");
    }
    line->entry.segments = (const uint8_t(*)[CX_SEGMENT_ID_SIZE])line->segments;
    line->entry.segment_count = count;
    return true;
}

static bool parse_device(const json_t *json, cx_file_entry *meta, cx_err *err)
{
    const char *text = NULL;
    char rest;

    if (!cx_json_need_text(json, "entry", "device", &text, err))
        return false;
    return sscanf(text, "%" SCNu32 ":%" SCNu32 "%c", &meta->device_major, &meta->device_minor,
                  &rest) == 2 ||
           cx_fail(err, CX_INVALID, "entry: device is not MAJOR:MINOR");
}

static bool parse_line(const json_t *json, struct line *line, cx_err *err)
{
    cx_file_entry *meta = &line->entry.meta;
    const char *type = NULL, *mode = NULL, *mtime = NULL, *sha256 = NULL;
    int64_t mtime_ms = 0;

    if (!cx_json_need_text(json, "entry", "component", &line->entry.component, err) ||
        !need_exact(json, "path", &meta->path, &line->path, err) ||
        !cx_entry_check_path(meta->path, err) ||
        !cx_json_need_text(json, "entry", "type", &type, err) ||
        !cx_json_need_text(json, "entry", "mode", &mode, err) ||
        !cx_json_need_int(json, "entry", "uid", 0, UINT32_MAX, &meta->uid, err) ||
        !cx_json_need_int(json, "entry", "gid", 0, UINT32_MAX, &meta->gid, err) ||
        !cx_json_get_text(json, "entry", "user", &meta->user, err) ||
        !cx_json_get_text(json, "entry", "group", &meta->group, err) ||
        !cx_json_need_int(json, "entry", "size", 0, INT64_MAX, &meta->size, err) ||
        !cx_json_need_text(json, "entry", "mtime", &mtime, err) ||
        !cx_time_parse(mtime, &mtime_ms, err) ||
        !cx_json_get_int(json, "entry", "mtime_ns", 0, 999999999, &meta->mtime_ns, err))
        return false;
    if (!cx_index_kind_of(type, &meta->kind) || !parse_mode(mode, &meta->mode))
        return cx_fail(err, CX_INVALID, "entry: type or mode is wrong");
    meta->mtime_seconds = mtime_ms / 1000 - (mtime_ms % 1000 < 0);
    if (meta->kind == CX_ENTRY_FILE &&
        (!cx_json_need_text(json, "entry", "sha256", &sha256, err) ||
         !cx_from_hex(sha256, line->entry.sha256, sizeof line->entry.sha256, err)))
        return false;
    if ((meta->kind == CX_ENTRY_LINK || meta->kind == CX_ENTRY_HARD_LINK) &&
        !need_exact(json, "target", &meta->target, &line->target, err))
        return false;
    if (meta->kind == CX_ENTRY_HARD_LINK && !cx_entry_check_path(meta->target, err))
        return false;
    if (is_device(meta->kind) && !parse_device(json, meta, err))
        return false;
    meta->is_sparse = json_is_true(json_object_get(json, "sparse"));
    return parse_segments(json, line, err);
}

/* ---- reading the usual line: a small file with plain names, exactly as it is written above. The
 * JSON parser takes ten times as long, and reads all other lines. */

/* A string without escapes. Its closing quote becomes the NUL that ends it. */
static const char *scan_plain(cx_scan *scan, const char *before, char *line)
{
    char *text, *end;

    cx_scan_text(scan, before);
    end = text = line + (scan->at - line);
    while (*end >= 0x20 && *end < 0x7f && *end != '"' && *end != '\\')
        end++;
    scan->at = end;
    cx_scan_text(scan, "\"");
    if (!scan->failed)
        *end = '\0';
    return text;
}

static int64_t scan_int(cx_scan *scan, const char *before, uint64_t most)
{
    uint64_t number = cx_scan_number(scan, before);

    scan->failed |= number > most;
    return (int64_t)number;
}

static bool is_next(const cx_scan *scan, const char *text)
{
    return cx_starts_with(scan->at, text);
}

/* The entry points into line and to segment. */
static bool scan_usual_line(char *line, cx_index_entry *entry, uint8_t segment[CX_SEGMENT_ID_SIZE])
{
    cx_file_entry *meta = &entry->meta;
    cx_scan scan = {.at = line};
    const char *mode, *mtime;
    int64_t mtime_ms = 0;
    cx_err ignored;

    entry->component = scan_plain(&scan, "{\"component\":\"", line);
    meta->path = scan_plain(&scan, ",\"path\":\"", line);
    meta->kind = CX_ENTRY_FILE;
    mode = scan_plain(&scan, ",\"type\":\"file\",\"mode\":\"", line);
    meta->uid = scan_int(&scan, ",\"uid\":", UINT32_MAX);
    meta->gid = scan_int(&scan, ",\"gid\":", UINT32_MAX);
    if (is_next(&scan, ",\"user\""))
        meta->user = scan_plain(&scan, ",\"user\":\"", line);
    if (is_next(&scan, ",\"group\""))
        meta->group = scan_plain(&scan, ",\"group\":\"", line);
    meta->size = scan_int(&scan, ",\"size\":", INT64_MAX);
    mtime = scan_plain(&scan, ",\"mtime\":\"", line);
    if (is_next(&scan, ",\"mtime_ns\""))
        meta->mtime_ns = scan_int(&scan, ",\"mtime_ns\":", 999999999);
    cx_scan_hex(&scan, ",\"sha256\":", entry->sha256, sizeof entry->sha256);
    cx_scan_hex(&scan, ",\"segments\":[", segment, CX_SEGMENT_ID_SIZE);
    cx_scan_text(&scan, "]}\n");
    if (scan.failed || !cx_entry_check_path(meta->path, &ignored) ||
        !parse_mode(mode, &meta->mode) || !cx_time_parse(mtime, &mtime_ms, &ignored))
        return false;
    meta->mtime_seconds = mtime_ms / 1000 - (mtime_ms % 1000 < 0);
    entry->segments = (const uint8_t(*)[CX_SEGMENT_ID_SIZE])segment;
    entry->segment_count = 1;
    return true;
}

/* text: with its line break, if it has one. */
static bool read_line(cx_index_reader *reader, cx_bytes text, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(free_line) struct line line = {0};

    reader->lines++;
    if (text.size < USUAL_LINE_SIZE) {
        char copy[USUAL_LINE_SIZE];
        uint8_t segment[CX_SEGMENT_ID_SIZE];
        cx_index_entry entry = {0};

        memcpy(copy, text.data, text.size);
        copy[text.size] = '\0';
        if (scan_usual_line(copy, &entry, segment))
            return reader->each(&entry, reader->arg, err);
    }
    if (!cx_json_parse(text, CX_INDEX_LINE_MAX, "index", &json, err) ||
        !parse_line(json, &line, err))
        return cx_wrap(err, "index, line %zu", reader->lines);
    return reader->each(&line.entry, reader->arg, err);
}

bool cx_index_read(cx_bytes lines, cx_index_each *each, void *arg, cx_err *err)
{
    CX_AUTO(cx_index_reader_free) cx_index_reader reader = {.each = each, .arg = arg};

    return cx_index_reader_add(&reader, lines, err) && cx_index_reader_end(&reader, err);
}

bool cx_index_reader_add(cx_index_reader *reader, cx_bytes block, cx_err *err)
{
    while (block.size > 0) {
        const uint8_t *end = memchr(block.data, '\n', block.size);
        size_t size = end == NULL ? block.size : (size_t)(end - block.data) + 1;

        if (size > CX_INDEX_LINE_MAX - reader->rest.size)
            return cx_fail(err, CX_TOO_LARGE, "index, line %zu: more than %d bytes",
                           reader->lines + 1, CX_INDEX_LINE_MAX);
        cx_buffer_add(&reader->rest, block.data, size);
        if (end != NULL && !cx_index_reader_end(reader, err))
            return false;
        block = (cx_bytes){block.data + size, block.size - size};
    }
    return true;
}

bool cx_index_reader_end(cx_index_reader *reader, cx_err *err)
{
    bool is_read = reader->rest.size == 0 || read_line(reader, cx_buffer_bytes(&reader->rest), err);

    cx_buffer_clear(&reader->rest);
    return is_read;
}

void cx_index_reader_free(cx_index_reader *reader)
{
    cx_buffer_free(&reader->rest);
}
