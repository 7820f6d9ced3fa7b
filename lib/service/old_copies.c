#include "service/old_copies.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/io.h"
#include "service/notes.h"
#include "service/service.h"

enum { LOCK_MS = 30 * 1000 };

json_t *cx_old_copies_list(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *note = cx_note_read(config, "replaced", ".json");
    json_t *copies = json_array(), *copy;
    struct stat info;
    size_t at;

    json_array_foreach (json_object_get(note, "copies"), at, copy)
        if (lstat(cx_json_text_or_empty(copy, "path"), &info) == 0 || errno == EACCES)
            json_array_append(copies, copy);
    return copies;
}

bool cx_old_copies_note(const cx_config *config, json_t *added, cx_err *err)
{
    CX_AUTO(cx_fd_close) int lock_fd = -1;

    if (!cx_service_lock_data(config, "cx-replaced", LOCK_MS, &lock_fd, err))
        return false;

    json_t *copies = cx_old_copies_list(config);
    CX_AUTO(cx_json_free) json_t *note = json_pack("{s:i, s:o}", "format", 1, "copies", copies);
    json_t *earlier = cx_json_find(copies, "path", cx_json_text_or_empty(added, "path"));

    if (earlier != NULL)
        json_object_update(earlier, added);
    else if (added != NULL)
        json_array_append(copies, added);
    return cx_note_write(config, "replaced", ".json", note, true, err);
}

bool cx_old_copies_check(const cx_config *config, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_note_path(config, "replaced", ".json");

    return !cx_exists(path) || cx_service_check_safe(path, err);
}

int64_t cx_old_copies_bytes(const json_t *copies)
{
    int64_t bytes = 0;

    for (size_t i = 0; i < json_array_size(copies); i++)
        bytes += cx_json_int_or_zero(json_array_get(copies, i), "bytes");
    return bytes;
}
