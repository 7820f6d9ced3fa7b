#include "way_back.h"

#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "restore/host/host.h"
#include "service/notes.h"
#include "service/old_copies.h"
#include "service/restores.h"

enum { RECORD_MAX = 512 * 1024 * 1024, RECORDS_KEPT = 100, VERSION = 2 };

static const char name_start[] = "restored-", name_end[] = ".json";

char *restore_way_back_file(const cx_config *config, const char *id)
{
    CX_AUTO(cx_free) char *name = cx_format("%s%s", name_start, id);

    return cx_note_path(config, name, name_end);
}

bool restore_way_back_read(const cx_config *config, const char *id, json_t **record, cx_err *err)
{
    CX_AUTO(cx_free) char *path = restore_way_back_file(config, id);

    return cx_json_read_file(path, RECORD_MAX, record, err) &&
           (cx_json_int_or_zero(*record, "version") <= VERSION ||
            cx_fail(err, CX_INVALID, "%s is of a later release", path));
}

bool restore_way_back_remove(const cx_config *config, const char *id, cx_err *err)
{
    CX_AUTO(cx_free) char *path = restore_way_back_file(config, id);

    return cx_remove_file(path, err);
}

void restore_way_back_list(const cx_config *config, cx_list *ids)
{
    CX_AUTO(cx_free) char *folder = cx_note_path(config, "", "");
    CX_AUTO(cx_close_directory) DIR *entries = opendir(folder);

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        if (!cx_starts_with(entry->d_name, name_start) || !cx_ends_with(entry->d_name, name_end))
            continue;

        const char *start = entry->d_name + strlen(name_start);
        CX_AUTO(cx_free) char *id = cx_strndup(start, strcspn(start, "."));

        if (restore_is_suffix(id))
            cx_list_add(ids, id);
    }
    cx_list_sort(ids);
}

/* An old record stays for as long as it owns a copy. */
static void forget_old_records(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *copies = cx_old_copies_list(config);
    CX_AUTO(cx_list_free) cx_list ids = {0};
    cx_err ignored; /* the next restore tries again */

    restore_way_back_list(config, &ids);
    for (size_t i = 0; i + RECORDS_KEPT < ids.count; i++)
        if (cx_json_find(copies, "restore", ids.items[i]) == NULL)
            (void)!restore_way_back_remove(config, ids.items[i], &ignored);
}

bool restore_way_back_open(restore_way_back *way_back, const char *id, cx_err *why_not, cx_err *err)
{
    way_back->id = id != NULL ? cx_strdup(id) : restore_make_suffix();
    if (way_back->config->path[0] == '\0')
        cx_fail(why_not, CX_CONFIG, "this host has no configuration of cx");
    else if (cx_restore_claim(way_back->config, way_back->id, &way_back->claim_fd, why_not) &&
             id == NULL)
        forget_old_records(way_back->config);
    return way_back->claim_fd >= 0 || why_not->code != CX_BUSY || (*err = *why_not, false);
}

void restore_way_back_close(restore_way_back *way_back)
{
    cx_json_free(&way_back->record);
    cx_fd_close(&way_back->claim_fd);
    cx_free(&way_back->id);
}

bool restore_way_back_save(const restore_way_back *way_back, cx_err *err)
{
    if (way_back->claim_fd < 0)
        return true;

    CX_AUTO(cx_free) char *path = restore_way_back_file(way_back->config, way_back->id);
    CX_AUTO(cx_free) char *text = cx_json_line(way_back->record);

    return cx_replace(path, 0600, cx_bytes_of(text), err);
}

char *restore_way_back_command(const char *id)
{
    return cx_format("sudo caxton restore --take-back %s", id);
}

json_t *restore_path_to_hex(const char *path)
{
    CX_AUTO(cx_free) char *hex = cx_hex(cx_bytes_of(path));

    return json_string(hex);
}

char *restore_path_from_hex(const json_t *hex)
{
    const size_t size = json_string_length(hex) / 2;
    uint8_t *path = cx_alloc(size + 1, 1);
    cx_err ignored;

    if (!cx_from_hex(json_string_value(hex) ?: "", path, size, &ignored))
        path[0] = '\0';
    return (char *)path;
}
