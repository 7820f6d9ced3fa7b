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

const char *cx_index_kind_word(cx_tar_kind kind)
{
    switch (kind) {
    case CX_TAR_FILE: return "file";
    case CX_TAR_FOLDER: return "folder";
    case CX_TAR_LINK: return "link";
    case CX_TAR_HARD_LINK: return "hard_link";
    case CX_TAR_PIPE: return "pipe";
    case CX_TAR_CHARACTER_DEVICE: return "character_device";
    case CX_TAR_BLOCK_DEVICE: return "block_device";
    }
    return NULL;
}

static bool is_device(cx_tar_kind kind)
{
    return kind == CX_TAR_CHARACTER_DEVICE || kind == CX_TAR_BLOCK_DEVICE;
}

void cx_index_add(const cx_index_entry *entry, cx_buffer *lines)
{
    const cx_tar_entry *tar = &entry->tar;
    char time[CX_TIME_TEXT_SIZE];

    cx_buffer_add_text(lines, "{");
    add_text("component", entry->component, lines);
    add_exact("path", tar->path, lines);
    add_text("type", cx_index_kind_word(tar->kind), lines);
    add_mode(tar->mode, lines);
    add_number("\"uid\":", tar->uid, lines);
    add_number("\"gid\":", tar->gid, lines);
    if (tar->user != NULL)
        add_text("user", tar->user, lines);
    if (tar->group != NULL)
        add_text("group", tar->group, lines);
    add_number("\"size\":", tar->size, lines);
    add_text("mtime", cx_time_text(tar->mtime_seconds * 1000, time), lines);
    if (tar->mtime_ns != 0)
        add_number("\"mtime_ns\":", tar->mtime_ns, lines);
    if (tar->kind == CX_TAR_FILE) {
        cx_line_add_hex(lines, tar->has_holes ? "\"sparse_sha256\":" : "\"sha256\":",
                        (cx_bytes){entry->sha256, sizeof entry->sha256});
        cx_buffer_add_text(lines, ",");
    }
    if (tar->kind == CX_TAR_LINK || tar->kind == CX_TAR_HARD_LINK)
        add_exact("target", tar->target, lines);
    if (is_device(tar->kind))
        cx_buffer_addf(lines, "\"device\":\"%" PRIu32 ":%" PRIu32 "\",", tar->device_major,
                       tar->device_minor);
    if (tar->has_changed)
        cx_buffer_add_text(lines, "\"changed_while_read\":true,");
    if (tar->is_sparse)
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

bool cx_index_kind_of(const char *word, cx_tar_kind *kind)
{
    for (int i = 0; cx_index_kind_word((cx_tar_kind)i) != NULL; i++)
        if (strcmp(cx_index_kind_word((cx_tar_kind)i), word) == 0) {
            *kind = (cx_tar_kind)i;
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
    if (!cx_from_base64(base64, CX_TAR_PATH_MAX, &bytes, err)) {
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

static bool parse_device(const json_t *json, cx_tar_entry *tar, cx_err *err)
{
    const char *text = NULL;
    char rest;

    if (!cx_json_need_text(json, "entry", "device", &text, err))
        return false;
    return sscanf(text, "%" SCNu32 ":%" SCNu32 "%c", &tar->device_major, &tar->device_minor,
                  &rest) == 2 ||
           cx_fail(err, CX_INVALID, "entry: device is not MAJOR:MINOR");
}

static bool parse_line(const json_t *json, struct line *line, cx_err *err)
{
    cx_tar_entry *tar = &line->entry.tar;
    const char *type = NULL, *mode = NULL, *mtime = NULL, *sha256 = NULL;
    int64_t mtime_ms = 0;

    if (!cx_json_need_text(json, "entry", "component", &line->entry.component, err) ||
        !need_exact(json, "path", &tar->path, &line->path, err) ||
        !cx_tar_check_path(tar->path, err) ||
        !cx_json_need_text(json, "entry", "type", &type, err) ||
        !cx_json_need_text(json, "entry", "mode", &mode, err) ||
        !cx_json_need_int(json, "entry", "uid", 0, UINT32_MAX, &tar->uid, err) ||
        !cx_json_need_int(json, "entry", "gid", 0, UINT32_MAX, &tar->gid, err) ||
        !cx_json_get_text(json, "entry", "user", &tar->user, err) ||
        !cx_json_get_text(json, "entry", "group", &tar->group, err) ||
        !cx_json_need_int(json, "entry", "size", 0, INT64_MAX, &tar->size, err) ||
        !cx_json_need_text(json, "entry", "mtime", &mtime, err) ||
        !cx_time_parse(mtime, &mtime_ms, err) ||
        !cx_json_get_int(json, "entry", "mtime_ns", 0, 999999999, &tar->mtime_ns, err))
        return false;
    if (!cx_index_kind_of(type, &tar->kind) || !parse_mode(mode, &tar->mode))
        return cx_fail(err, CX_INVALID, "entry: type or mode is wrong");
    tar->mtime_seconds = mtime_ms / 1000 - (mtime_ms % 1000 < 0);
    if (tar->kind == CX_TAR_FILE &&
        (!cx_json_need_text(json, "entry", "sha256", &sha256, err) ||
         !cx_from_hex(sha256, line->entry.sha256, sizeof line->entry.sha256, err)))
        return false;
    if ((tar->kind == CX_TAR_LINK || tar->kind == CX_TAR_HARD_LINK) &&
        !need_exact(json, "target", &tar->target, &line->target, err))
        return false;
    if (tar->kind == CX_TAR_HARD_LINK && !cx_tar_check_path(tar->target, err))
        return false;
    if (is_device(tar->kind) && !parse_device(json, tar, err))
        return false;
    tar->is_sparse = json_is_true(json_object_get(json, "sparse"));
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
    cx_tar_entry *tar = &entry->tar;
    cx_scan scan = {.at = line};
    const char *mode, *mtime;
    int64_t mtime_ms = 0;
    cx_err ignored;

    entry->component = scan_plain(&scan, "{\"component\":\"", line);
    tar->path = scan_plain(&scan, ",\"path\":\"", line);
    tar->kind = CX_TAR_FILE;
    mode = scan_plain(&scan, ",\"type\":\"file\",\"mode\":\"", line);
    tar->uid = scan_int(&scan, ",\"uid\":", UINT32_MAX);
    tar->gid = scan_int(&scan, ",\"gid\":", UINT32_MAX);
    if (is_next(&scan, ",\"user\""))
        tar->user = scan_plain(&scan, ",\"user\":\"", line);
    if (is_next(&scan, ",\"group\""))
        tar->group = scan_plain(&scan, ",\"group\":\"", line);
    tar->size = scan_int(&scan, ",\"size\":", INT64_MAX);
    mtime = scan_plain(&scan, ",\"mtime\":\"", line);
    if (is_next(&scan, ",\"mtime_ns\""))
        tar->mtime_ns = scan_int(&scan, ",\"mtime_ns\":", 999999999);
    cx_scan_hex(&scan, ",\"sha256\":", entry->sha256, sizeof entry->sha256);
    cx_scan_hex(&scan, ",\"segments\":[", segment, CX_SEGMENT_ID_SIZE);
    cx_scan_text(&scan, "]}\n");
    if (scan.failed || !cx_tar_check_path(tar->path, &ignored) || !parse_mode(mode, &tar->mode) ||
        !cx_time_parse(mtime, &mtime_ms, &ignored))
        return false;
    tar->mtime_seconds = mtime_ms / 1000 - (mtime_ms % 1000 < 0);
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
