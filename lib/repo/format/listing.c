#include "repo/format/listing.h"

#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "repo/format/index.h"
#include "repo/format/line.h"

enum { ID_LINE_SIZE = 2 * sizeof(cx_piece_id) + 1 };

/* Stored listings have these marks as extended attributes, under names that no file can have. */
static const char changed_mark[] = "SCHILY.xattr.cx.changed",
                  holes_mark[] = "SCHILY.xattr.cx.sparse_sha256",
                  databases_mark[] = "SCHILY.xattr.cx.databases_1";
static const uint8_t no_sha256[CX_SHA256_SIZE];

static bool has_target(cx_entry_kind kind)
{
    return kind == CX_ENTRY_LINK || kind == CX_ENTRY_HARD_LINK;
}

static bool has_device(cx_entry_kind kind)
{
    return kind == CX_ENTRY_CHARACTER_DEVICE || kind == CX_ENTRY_BLOCK_DEVICE;
}

static bool has_pieces(cx_entry_kind kind)
{
    return kind == CX_ENTRY_FILE || kind == CX_ENTRY_FOLDER;
}

/* How many bytes at the start can stand in JSON as they are. */
static size_t count_plain(const char *text)
{
    const uint8_t *at = (const uint8_t *)text;

    for (size_t size = 1; size > 0 && *at >= 0x20 && *at != 0x7f && *at != '"' && *at != '\\';
         at += size)
        size = *at < 0x80 ? 1 : cx_json_character_size(at, strnlen((const char *)at, 4));
    return (size_t)(at - (const uint8_t *)text);
}

/* ---- writing */

static void add_base64(const char *before, cx_bytes bytes, cx_buffer *line)
{
    CX_AUTO(cx_free) char *base64 = cx_base64(bytes);

    cx_buffer_addf(line, "%s\"%s\"", before, base64);
}

/* key: with all that comes before it, and without its closing quote. */
static void add_text(const char *key, const char *text, cx_buffer *line)
{
    size_t size = count_plain(text);

    cx_buffer_add_text(line, key);
    if (text[size] != '\0') {
        add_base64("_base64\":", cx_bytes_of(text), line);
        return;
    }
    cx_buffer_add(line, "\":\"", 3);
    cx_buffer_add(line, text, size);
    cx_buffer_add(line, "\"", 1);
}

void cx_listing_add_attributes(const cx_attributes *attributes, cx_buffer *text)
{
    for (size_t i = 0; i < attributes->count; i++) {
        const cx_attribute *attribute = &attributes->items[i];

        add_base64(i == 0 ? "[[" : ",[", cx_bytes_of(attribute->key), text);
        add_base64(",", (cx_bytes){attribute->value, attribute->size}, text);
        cx_buffer_add_text(text, i + 1 < attributes->count ? "]" : "]]");
    }
}

/* Appends a mark and a comma. */
static void add_mark(const char *key, const char *value, cx_buffer *line)
{
    add_base64("[", cx_bytes_of(key), line);
    add_base64(",", cx_bytes_of(value), line);
    cx_buffer_add_text(line, "],");
}

static void add_marks_and_attributes(const cx_file_entry *entry, const uint8_t sha256[32],
                                     cx_bytes attributes, cx_buffer *line)
{
    cx_buffer_add_text(line, ",\"attributes\":[");
    if (entry->has_changed)
        add_mark(changed_mark, "true", line);
    if (entry->databases != NULL)
        add_mark(databases_mark, entry->databases, line);
    if (entry->has_holes) {
        CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){sha256, CX_SHA256_SIZE});

        add_mark(holes_mark, hex, line);
    }
    if (attributes.size > 0)
        cx_buffer_add(line, attributes.data + 1, attributes.size - 1);
    else
        line->data[line->size - 1] = ']';
}

void cx_listing_begin(const cx_file_entry *entry, const uint8_t sha256[32], cx_bytes attributes,
                      cx_buffer *line)
{
    char mode[] = "0000";

    for (size_t i = 0; i < 4; i++)
        mode[i] = (char)('0' | (entry->mode >> (9 - 3 * i) & 7));
    add_text("{\"name", entry->path, line);
    add_text(",\"type", cx_index_kind_word(entry->kind), line);
    add_text(",\"mode", mode, line);
    cx_line_add_int(line, ",\"uid\":", entry->uid);
    cx_line_add_int(line, ",\"gid\":", entry->gid);
    if (entry->user != NULL)
        add_text(",\"user", entry->user, line);
    if (entry->group != NULL)
        add_text(",\"group", entry->group, line);
    cx_line_add_int(line, ",\"mtime\":", entry->mtime_seconds);
    cx_line_add_int(line, ",\"mtime_ns\":", entry->mtime_ns);
    if (entry->kind == CX_ENTRY_FILE) {
        cx_line_add_int(line, ",\"size\":", entry->size);
        cx_line_add_hex(line, entry->is_sparse ? ",\"sparse\":true,\"sha256\":" : ",\"sha256\":",
                        (cx_bytes){entry->has_holes ? no_sha256 : sha256, CX_SHA256_SIZE});
    }
    if (has_target(entry->kind))
        add_text(",\"target", entry->target, line);
    if (has_device(entry->kind))
        cx_buffer_addf(line, ",\"device\":\"%" PRIu32 ":%" PRIu32 "\"", entry->device_major,
                       entry->device_minor);
    if (attributes.size > 0 || entry->has_changed || entry->has_holes || entry->databases != NULL)
        add_marks_and_attributes(entry, sha256, attributes, line);
}

void cx_listing_end(cx_entry_kind kind, const cx_piece_id *ids, size_t count, bool are_lists,
                    cx_buffer *line)
{
    if (has_pieces(kind))
        cx_buffer_add_text(line, are_lists ? ",\"lists\":[" : ",\"pieces\":[");
    for (size_t i = 0; has_pieces(kind) && i < count; i++)
        cx_line_add_hex(line, i == 0 ? "" : ",", (cx_bytes){ids[i].bytes, sizeof ids[i].bytes});
    cx_buffer_add_text(line, has_pieces(kind) ? "]}\n" : "}\n");
}

void cx_listing_add_id(const cx_piece_id *id, cx_buffer *list)
{
    CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){id->bytes, sizeof id->bytes});

    cx_buffer_add_text(list, hex);
    cx_buffer_add_text(list, "\n");
}

/* ---- reading */

/* Takes a text and its closing quote, which becomes the NUL that ends it. The listing is the caller's to change. */
static char *scan_plain(cx_scan *scan)
{
    char *text = (char *)(uintptr_t)scan->at;
    size_t size = count_plain(text);

    scan->at += size;
    cx_scan_text(scan, "\"");
    if (!scan->failed)
        text[size] = '\0';
    return text;
}

/* Decodes in place. *size NULL: it is a text, and must have no NUL. */
static char *scan_base64(cx_scan *scan, const char *before, size_t *size)
{
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
    char *text;
    cx_err ignored;

    cx_scan_text(scan, before);
    text = scan_plain(scan);
    scan->failed = scan->failed || !cx_from_base64(text, CX_ATTRIBUTES_MAX, &bytes, &ignored);
    if (scan->failed)
        return text;
    if (bytes.size > 0)
        memcpy(text, bytes.data, bytes.size);
    text[bytes.size] = '\0';
    if (size != NULL)
        *size = bytes.size;
    else
        scan->failed = strlen(text) != bytes.size;
    return text;
}

/* NULL when the key is not next. */
static const char *scan_text(cx_scan *scan, const char *key, bool is_needed)
{
    if (!cx_scan_if(scan, key)) {
        scan->failed |= is_needed;
        return NULL;
    }
    return cx_scan_if(scan, "\":\"") ? scan_plain(scan) : scan_base64(scan, "_base64\":\"", NULL);
}

static int64_t scan_int(cx_scan *scan, const char *before, int64_t least, int64_t most)
{
    int64_t number = (int64_t)cx_scan_number(scan, before);

    scan->failed |= number < least || number > most;
    return number;
}

static void scan_kind_and_mode(cx_scan *scan, cx_file_entry *meta)
{
    const char *type = scan_text(scan, ",\"type", true), *mode = scan_text(scan, ",\"mode", true);

    scan->failed = scan->failed || !cx_index_kind_of(type, &meta->kind) ||
                   strspn(mode, "01234567") != 4 || mode[4] != '\0';
    for (size_t i = 0; !scan->failed && i < 4; i++)
        meta->mode = meta->mode << 3 | (mode_t)(mode[i] - '0');
}

static void scan_attributes(cx_scan *scan, cx_listed *listed)
{
    size_t bytes = 0;
    cx_err ignored;

    do {
        size_t size = 0;
        const char *key = scan_base64(scan, "[\"", NULL), *value = scan_base64(scan, ",\"", &size);

        cx_scan_text(scan, "]");
        scan->failed = scan->failed || !cx_attributes_has_key(key, strlen(key)) ||
                       (bytes += strlen(key) + size) > 2 * CX_ATTRIBUTES_MAX;
        if (scan->failed)
            return;
        if (strcmp(key, changed_mark) == 0) {
            listed->meta.has_changed = true;
        } else if (strcmp(key, databases_mark) == 0) {
            listed->meta.databases = value;
        } else if (strcmp(key, holes_mark) == 0) {
            listed->meta.has_holes = true;
            scan->failed = !cx_from_hex(value, listed->sha256, sizeof listed->sha256, &ignored);
        } else {
            cx_attributes_add(&listed->attributes, key, (cx_bytes){(const uint8_t *)value, size});
        }
    } while (cx_scan_if(scan, ","));
    cx_scan_text(scan, "]");
}

static void scan_ids(cx_scan *scan, cx_listed *listed)
{
    listed->are_lists = cx_scan_if(scan, ",\"lists\":[");
    if (!listed->are_lists)
        cx_scan_text(scan, ",\"pieces\":[");
    while (!scan->failed && !cx_scan_if(scan, "]")) {
        cx_piece_id id;

        cx_scan_hex(scan, listed->ids.size == 0 ? "" : ",", id.bytes, sizeof id.bytes);
        cx_buffer_add(&listed->ids, &id, sizeof id);
    }
}

bool cx_listing_read(char **text, cx_listed *listed, cx_err *err)
{
    cx_scan scan = {.at = *text};
    cx_file_entry *meta = &listed->meta;

    cx_attributes_free(&listed->attributes);
    cx_buffer_clear(&listed->ids);
    listed->are_lists = false;
    memset(listed->sha256, 0, sizeof listed->sha256);
    *meta = (cx_file_entry){.path = scan_text(&scan, "{\"name", true),
                            .attributes = &listed->attributes};
    scan_kind_and_mode(&scan, meta);
    meta->uid = scan_int(&scan, ",\"uid\":", 0, UINT32_MAX);
    meta->gid = scan_int(&scan, ",\"gid\":", 0, UINT32_MAX);
    meta->user = scan_text(&scan, ",\"user", false);
    meta->group = scan_text(&scan, ",\"group", false);
    meta->mtime_seconds =
        scan_int(&scan, ",\"mtime\":", -CX_LISTING_SECONDS_MAX, CX_LISTING_SECONDS_MAX);
    meta->mtime_ns = scan_int(&scan, ",\"mtime_ns\":", 0, 999999999);
    if (meta->kind == CX_ENTRY_FILE) {
        meta->size = scan_int(&scan, ",\"size\":", 0, INT64_C(1) << 53);
        meta->is_sparse = cx_scan_if(&scan, ",\"sparse\":true");
        cx_scan_hex(&scan, ",\"sha256\":", listed->sha256, sizeof listed->sha256);
    }
    if (has_target(meta->kind))
        meta->target = scan_text(&scan, ",\"target", true);
    if (has_device(meta->kind)) {
        meta->device_major = (uint32_t)scan_int(&scan, ",\"device\":\"", 0, UINT32_MAX);
        meta->device_minor = (uint32_t)scan_int(&scan, ":", 0, UINT32_MAX);
        cx_scan_text(&scan, "\"");
    }
    if (cx_scan_if(&scan, ",\"attributes\":["))
        scan_attributes(&scan, listed);
    if (has_pieces(meta->kind))
        scan_ids(&scan, listed);
    cx_scan_text(&scan, "}\n");
    if (scan.failed || (meta->target != NULL && strlen(meta->target) > CX_ENTRY_PATH_MAX))
        return cx_fail(err, CX_CORRUPT, "a line of the listing is wrong");
    *text += scan.at - *text;
    if (cx_entry_check_path(meta->path, err) &&
        (meta->kind != CX_ENTRY_HARD_LINK || cx_entry_check_path(meta->target, err)))
        return true;
    err->code = CX_CORRUPT;
    return false;
}

bool cx_listing_skim(char **text, cx_file_entry *entry)
{
    cx_scan scan = {.at = *text};
    char *end = strchr(*text, '\n');

    *entry = (cx_file_entry){.path = scan_text(&scan, "{\"name", true)};
    scan_kind_and_mode(&scan, entry);
    if (scan.failed || end == NULL)
        return false;
    *text = end + 1;
    return true;
}

void cx_listed_free(cx_listed *listed)
{
    cx_attributes_free(&listed->attributes);
    cx_buffer_free(&listed->ids);
}

bool cx_listing_read_ids(cx_bytes list, cx_buffer *ids, cx_err *err)
{
    cx_scan scan = {.at = (const char *)list.data, .failed = list.size % ID_LINE_SIZE != 0};

    if (ids->size / sizeof(cx_piece_id) + list.size / ID_LINE_SIZE > CX_LISTING_PIECES_MAX)
        return cx_fail(err, CX_CORRUPT, "it has more than %d pieces", CX_LISTING_PIECES_MAX);
    for (size_t line = 0; line < list.size / ID_LINE_SIZE && !scan.failed; line++) {
        cx_piece_id id;

        for (size_t i = 0; i < sizeof id.bytes; i++)
            id.bytes[i] = cx_scan_byte(&scan);
        cx_scan_text(&scan, "\n");
        cx_buffer_add(ids, &id, sizeof id);
    }
    return !scan.failed || cx_fail(err, CX_CORRUPT, "a list of pieces is wrong");
}
