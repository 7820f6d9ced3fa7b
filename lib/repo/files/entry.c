#include "repo/files/entry.h"

#include <string.h>

enum { PART_MAX = 255 };

bool cx_entry_check_path(const char *path, cx_err *err)
{
    size_t size = strnlen(path, CX_ENTRY_PATH_MAX + 1);

    if (size == 0 || size > CX_ENTRY_PATH_MAX)
        return cx_fail(err, CX_INVALID, "the path of an entry has %s",
                       size == 0 ? "no byte" : "too many bytes");
    for (const char *part = path; part != NULL; part = strchr(part, '/')) {
        part += *part == '/' && part > path;

        size_t length = strcspn(part, "/");

        if (length == 0 || length > PART_MAX || (length == 1 && part[0] == '.') ||
            (length == 2 && part[0] == '.' && part[1] == '.'))
            return cx_fail(err, CX_INVALID,
                           "the path of an entry leads out of its directory: %.100s", path);
    }
    return true;
}
