#include "repo/format/cache.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "base/text.h"
#include "repo/format/line.h"

enum {
    FORMAT = 2,
    LINE_SIZE = 64 * 1024, /* a path takes up to six times its bytes */
    BLOCK_SIZE = 64 * 1024,
    SEGMENT_LINE_MIN = 64,
    COMPONENTS_MAX = 64,
};

struct cx_cache {
    cx_cache_head head;
    char *path;
    FILE *file;
    struct {
        off_t offset;
        size_t count;
        size_t counted;        /* in their segments */
    } entries[COMPONENTS_MAX]; /* where each component's lines are */
    char line[LINE_SIZE];
    char block[BLOCK_SIZE]; /* the file's buffer */
};

void cx_cache_head_free(cx_cache_head *head)
{
    cx_free(&head->segments);
    cx_free(&head->backup_id);
    cx_list_free(&head->components);
}

/* ---- reading: of exactly what is written below */

static bool fail_damaged(const cx_cache *cache, cx_err *err)
{
    return cx_fail(err, CX_MALFORMED, "%s is damaged", cache->path);
}

/* At the end of the file the line is empty. */
static cx_scan read_line(cx_cache *cache)
{
    return (cx_scan){.at = fgets(cache->line, LINE_SIZE, cache->file) != NULL ? cache->line : ""};
}

/* 0.1.0 and the first 0.2.0 did not note the index. */
static void parse_index(const json_t *json, cx_segment *index)
{
    cx_err ignored;

    if (!cx_from_hex(cx_json_text_or_empty(json, "sha256"), index->sha256, sizeof index->sha256,
                     &ignored) ||
        !cx_json_need_int(json, "index", "size", 0, INT64_MAX, &index->size, &ignored) ||
        !cx_json_need_int(json, "index", "stored_bytes", 0, INT32_MAX, &index->stored_bytes,
                          &ignored))
        *index = (cx_segment){0};
}

static bool read_head(cx_cache *cache, int64_t file_bytes, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    cx_cache_head *head = &cache->head;
    const char *path = cache->path, *backup_id = NULL, *naming = NULL;
    int64_t format = 0, segments = 0, entries = 0;
    size_t at;
    const json_t *component;

    if (!cx_json_parse(cx_bytes_of(read_line(cache).at), LINE_SIZE, path, &json, err) ||
        !cx_json_need_int(json, path, "format", FORMAT, FORMAT, &format, err) ||
        !cx_json_need_text(json, path, "backup_id", &backup_id, err) ||
        !cx_json_need_text(json, path, "naming", &naming, err) ||
        !cx_from_hex(naming, head->naming, sizeof head->naming, err) ||
        !cx_json_need_int(json, path, "read_ms", 0, INT64_MAX / 1000000, &head->read_ms, err) ||
        !cx_json_need_int(json, path, "segments", 0, UINT32_MAX / 2, &segments, err) ||
        !cx_json_need_int(json, path, "entries", 0, CX_WALK_ENTRIES_MAX, &entries, err) ||
        segments > file_bytes / SEGMENT_LINE_MIN)
        return fail_damaged(cache, err);
    json_array_foreach (json_object_get(json, "components"), at, component) {
        if (at >= COMPONENTS_MAX || json_string_value(component) == NULL)
            return fail_damaged(cache, err);
        cx_list_add(&head->components, json_string_value(component));
    }
    parse_index(json_object_get(json, "index"), &head->index);
    head->backup_id = cx_strdup(backup_id);
    head->segment_count = (size_t)segments;
    head->entry_count = (size_t)entries;
    return true;
}

static bool read_segments(cx_cache *cache, cx_err *err)
{
    cache->head.segments = cx_alloc(cache->head.segment_count + 1, sizeof *cache->head.segments);
    for (size_t i = 0; i < cache->head.segment_count; i++) {
        cx_cache_segment *segment = &cache->head.segments[i];
        cx_scan scan = read_line(cache);

        cx_scan_hex(&scan, "[", segment->id, sizeof segment->id);
        segment->size = (int64_t)cx_scan_number(&scan, ",");
        cx_scan_text(&scan, "]\n");
        if (scan.failed)
            return fail_damaged(cache, err);
    }
    return true;
}

/* Notes where the lines of each component are, and checks that no line is missing. */
static bool find_entries(cx_cache *cache, cx_err *err)
{
    uint64_t last = 0;

    for (size_t i = 0; i < cache->head.entry_count; i++) {
        cx_scan scan = read_line(cache);
        uint64_t component = cx_scan_number(&scan, "[");

        if (scan.failed || component >= cache->head.components.count || component < last)
            return fail_damaged(cache, err);
        if (cache->entries[component].count++ == 0)
            cache->entries[component].offset = ftello(cache->file) - (off_t)strlen(cache->line);
        last = component;
    }
    return fgetc(cache->file) == EOF || fail_damaged(cache, err);
}

bool cx_cache_open(const char *path, cx_cache **cache, cx_err *err)
{
    CX_AUTO(cx_cache_close) cx_cache *new_cache = cx_alloc(1, sizeof *new_cache);
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    struct stat info;

    if (fd < 0 || fstat(fd, &info) < 0 || (new_cache->file = fdopen(fd, "r")) == NULL)
        return cx_fail_errno(err, "open %s", path);
    fd = -1;
    new_cache->path = cx_strdup(path);
    setvbuf(new_cache->file, new_cache->block, _IOFBF, sizeof new_cache->block);
    if (!S_ISREG(info.st_mode))
        return fail_damaged(new_cache, err);
    if (!read_head(new_cache, info.st_size, err) || !read_segments(new_cache, err) ||
        !find_entries(new_cache, err))
        return false;
    *cache = CX_TAKE(new_cache);
    return true;
}

void cx_cache_close(cx_cache **owner)
{
    cx_cache *cache = CX_TAKE(*owner);

    if (cache == NULL)
        return;
    if (cache->file != NULL)
        fclose(cache->file);
    cx_cache_head_free(&cache->head);
    cx_free(&cache->path);
    cx_free(&cache);
}

const cx_cache_head *cx_cache_get_head(const cx_cache *cache)
{
    return &cache->head;
}

static bool is_plain(uint8_t byte)
{
    return byte >= 0x20 && byte < 0x7f && byte != '"' && byte != '\\';
}

static void scan_path(cx_scan *scan, char path[CX_TAR_PATH_MAX + 1])
{
    size_t size = 0;

    cx_scan_text(scan, ",\"");
    while (!scan->failed && *scan->at != '"' && size < CX_TAR_PATH_MAX) {
        if (is_plain((uint8_t)*scan->at)) {
            path[size++] = *scan->at++;
        } else {
            cx_scan_text(scan, "\\u00");
            path[size++] = (char)cx_scan_byte(scan);
        }
    }
    cx_scan_text(scan, "\"");
    path[size] = '\0';
}

/* What follows the path. */
static void scan_entry(cx_scan *scan, size_t segment_count, cx_cache_entry *entry)
{
    cx_file_identity *identity = &entry->identity;
    uint64_t kind = cx_scan_number(scan, ",");

    identity->device = cx_scan_number(scan, ",");
    identity->inode = cx_scan_number(scan, ",");
    identity->size = (int64_t)cx_scan_number(scan, ",");
    identity->mtime.tv_sec = (time_t)cx_scan_number(scan, ",");
    identity->mtime.tv_nsec = (long)cx_scan_number(scan, ",");
    identity->ctime_ns = (int64_t)cx_scan_number(scan, ",");
    identity->wal_size = (int64_t)cx_scan_number(scan, ",");
    identity->wal_mtime_ns = (int64_t)cx_scan_number(scan, ",");
    identity->mode = (uint32_t)cx_scan_number(scan, ",");
    identity->uid = (uint32_t)cx_scan_number(scan, ",");
    identity->gid = (uint32_t)cx_scan_number(scan, ",");
    entry->is_database = cx_scan_number(scan, ",") != 0;
    entry->content_bytes = (int64_t)cx_scan_number(scan, ",");
    entry->first_segment = (uint32_t)cx_scan_number(scan, ",");
    entry->segment_count = (uint32_t)cx_scan_number(scan, ",");
    cx_scan_hex(scan, ",", entry->sha256, sizeof entry->sha256);
    cx_scan_text(scan, "]\n");
    if (kind > CX_TAR_BLOCK_DEVICE || entry->content_bytes < 0 ||
        entry->first_segment > segment_count ||
        entry->segment_count > segment_count - entry->first_segment)
        scan->failed = true;
    else
        entry->kind = (cx_tar_kind)kind;
}

bool cx_cache_read(cx_cache *cache, const char *component, cx_cache_each *each, void *arg,
                   cx_err *err)
{
    cx_cache_head *head = &cache->head;
    char path[CX_TAR_PATH_MAX + 1];
    size_t number = 0;

    while (number < head->components.count &&
           strcmp(head->components.items[number], component) != 0)
        number++;
    if (number == head->components.count)
        return true;
    if (fseeko(cache->file, cache->entries[number].offset, SEEK_SET) < 0)
        return cx_fail_errno(err, "read %s", cache->path);
    for (size_t i = 0; i < cache->entries[number].count; i++) {
        cx_scan scan = read_line(cache);
        cx_cache_entry entry = {.path = path};

        (void)cx_scan_number(&scan, "[");
        scan_path(&scan, path);
        scan_entry(&scan, head->segment_count, &entry);
        if (scan.failed)
            return fail_damaged(cache, err);
        if (i == cache->entries[number].counted) {
            cache->entries[number].counted++;
            head->segments[entry.first_segment].entries += entry.segment_count > 0;
        }
        each(&entry, arg);
    }
    return true;
}

/* ---- writing */

static void write_text(cx_cache_writer *writer)
{
    if (writer->error.code == 0)
        (void)!cx_write_all(writer->stage->fd, cx_buffer_bytes(&writer->text), writer->stage->path,
                            &writer->error);
    cx_buffer_clear(&writer->text);
}

static void end_line(cx_cache_writer *writer)
{
    cx_buffer_add_text(&writer->text, "]\n");
    if (writer->text.size >= BLOCK_SIZE)
        write_text(writer);
}

static void add_head(const cx_cache_head *head, cx_buffer *text)
{
    json_t *components = json_array();
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(cx_free) char *line = NULL;
    CX_AUTO(cx_free) char *naming = cx_hex((cx_bytes){head->naming, sizeof head->naming});
    CX_AUTO(cx_free)
    char *sha256 = cx_hex((cx_bytes){head->index.sha256, sizeof head->index.sha256});

    for (size_t i = 0; i < head->components.count; i++)
        json_array_append_new(components, json_string(head->components.items[i]));
    json = json_pack("{s:i, s:s, s:s, s:I, s:I, s:I, s:o, s:{s:I, s:I, s:s}}", "format", FORMAT,
                     "backup_id", head->backup_id, "naming", naming, "read_ms",
                     (json_int_t)head->read_ms, "segments", (json_int_t)head->segment_count,
                     "entries", (json_int_t)head->entry_count, "components", components, "index",
                     "size", (json_int_t)head->index.size, "stored_bytes",
                     (json_int_t)head->index.stored_bytes, "sha256", sha256);
    line = cx_json_line(json);
    cx_buffer_addf(text, "%s\n", line);
}

void cx_cache_begin(cx_cache_writer *writer, const char *path, const cx_cache_head *head)
{
    *writer = (cx_cache_writer){0};
    if (!cx_stage_open(path, 0600, &writer->stage, &writer->error))
        return;
    add_head(head, &writer->text);
    for (size_t i = 0; i < head->segment_count; i++) {
        cx_line_add_hex(&writer->text, "[", (cx_bytes){head->segments[i].id, CX_SEGMENT_ID_SIZE});
        cx_line_add_int(&writer->text, ",", head->segments[i].size);
        end_line(writer);
    }
}

/* A byte that is no plain character becomes \u00XX: paths come back exactly, whatever they are. */
static void add_path(const char *path, cx_buffer *text)
{
    cx_buffer_add_text(text, ",\"");
    while (*path != '\0') {
        size_t size = 0;

        while (is_plain((uint8_t)path[size]))
            size++;
        cx_buffer_add(text, path, size);
        path += size;
        if (*path != '\0')
            cx_buffer_addf(text, "\\u%04x", (uint8_t)*path++);
    }
    cx_buffer_add_text(text, "\"");
}

void cx_cache_add(cx_cache_writer *writer, size_t component, const cx_cache_entry *entry)
{
    const cx_file_identity *identity = &entry->identity;
    cx_buffer *text = &writer->text;

    cx_line_add_uint(text, "[", component);
    add_path(entry->path, text);
    cx_line_add_uint(text, ",", entry->kind);
    cx_line_add_uint(text, ",", identity->device);
    cx_line_add_uint(text, ",", identity->inode);
    cx_line_add_int(text, ",", identity->size);
    cx_line_add_int(text, ",", identity->mtime.tv_sec);
    cx_line_add_int(text, ",", identity->mtime.tv_nsec);
    cx_line_add_int(text, ",", identity->ctime_ns);
    cx_line_add_int(text, ",", identity->wal_size);
    cx_line_add_int(text, ",", identity->wal_mtime_ns);
    cx_line_add_uint(text, ",", identity->mode);
    cx_line_add_uint(text, ",", identity->uid);
    cx_line_add_uint(text, ",", identity->gid);
    cx_line_add_uint(text, ",", entry->is_database);
    cx_line_add_int(text, ",", entry->content_bytes);
    cx_line_add_uint(text, ",", entry->first_segment);
    cx_line_add_uint(text, ",", entry->segment_count);
    cx_line_add_hex(text, ",", (cx_bytes){entry->sha256, sizeof entry->sha256});
    end_line(writer);
}

bool cx_cache_commit(cx_cache_writer *writer, cx_err *err)
{
    write_text(writer);
    if (writer->error.code == 0)
        return cx_stage_commit(writer->stage, err);
    *err = writer->error;
    return false;
}

void cx_cache_writer_close(cx_cache_writer *writer)
{
    cx_stage_close(&writer->stage);
    cx_buffer_free(&writer->text);
}
