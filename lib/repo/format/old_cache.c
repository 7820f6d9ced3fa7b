#include "repo/format/old_cache.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/json.h"
#include "repo/format/cache.h"
#include "repo/format/line.h"

enum { FORMAT = 2, LINE_SIZE = 64 * 1024, COMPONENT_NAME_MAX = 64 };

static void close_file(FILE **file)
{
    if (*file != NULL)
        fclose(CX_TAKE(*file));
}

/* The line begins [COMPONENT,"PATH",KIND,DEVICE. Each escape in the path stands for one byte. */
static bool add_entry(const char *line, const json_t *components, cx_records *records)
{
    char path[CX_ENTRY_PATH_MAX + 1] = "";
    cx_record record = {.entry.path = path};
    cx_scan scan = {.at = line};
    const char *component =
        json_string_value(json_array_get(components, (size_t)cx_scan_number(&scan, "[")));
    uint64_t kind;

    cx_scan_text(&scan, ",\"");
    for (size_t i = 0; i < CX_ENTRY_PATH_MAX && !scan.failed && strchr("\"", *scan.at) == NULL; i++)
        path[i] = cx_scan_if(&scan, "\\u00") ? (char)cx_scan_byte(&scan) : *scan.at++;
    kind = cx_scan_number(&scan, "\",");
    record.entry.identity.device = cx_scan_number(&scan, ",");
    if (scan.failed || kind > CX_ENTRY_BLOCK_DEVICE || component == NULL ||
        strlen(component) > COMPONENT_NAME_MAX)
        return false;
    record.entry.kind = (cx_entry_kind)kind;
    cx_records_add(records, component, &record);
    return true;
}

/* The file has lines of JSON: a head, the segments, the entries. */
bool cx_old_cache_convert(const char *old_path, const char *path, cx_err *err)
{
    static const uint8_t no_naming[32];
    CX_AUTO(cx_fd_close) int fd = open(old_path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    CX_AUTO(close_file) FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    CX_AUTO(cx_records_close) cx_records *records = cx_cache_begin(path, no_naming);
    CX_AUTO(cx_free) char *line = cx_alloc(LINE_SIZE, 1);
    CX_AUTO(cx_json_free) json_t *head = NULL;
    bool is_right;

    if (file == NULL)
        return cx_fail_errno(err, "open %s", old_path);
    fd = -1;
    is_right = fgets(line, LINE_SIZE, file) != NULL &&
               cx_json_parse(cx_bytes_of(line), LINE_SIZE, old_path, &head, err) &&
               cx_json_int_or_zero(head, "format") == FORMAT;
    while (is_right && fgets(line, LINE_SIZE, file) != NULL)
        is_right = strncmp(line, "[\"", 2) == 0 ||
                   add_entry(line, json_object_get(head, "components"), records);
    return is_right ? cx_cache_commit(records, err)
                    : cx_fail(err, CX_MALFORMED, "%s is damaged", old_path);
}
