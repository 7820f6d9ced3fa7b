/* A package of the settings, which root reads from the node: as it is, and as the manifest inside, which mutations of the
 * quoted text would hardly reach. No path that is accepted leaves the tree. */
#include <string.h>

#include "config/settings/difference.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_package(const json_t *package)
{
    CX_AUTO(settings_version_free) settings_version version = {0};
    cx_err err;

    if (!settings_version_parse(package, &version, &err))
        return;

    CX_AUTO(cx_free) char *difference = settings_difference(&(settings_files){0}, &version.files);

    for (size_t i = 0; i < version.files.count; i++) {
        const char *path = version.files.items[i].path;

        if (path[0] == '/' || strstr(path, "..") != NULL || strstr(difference, path) == NULL)
            __builtin_trap();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_json_free) json_t *package = NULL;
    CX_AUTO(cx_json_free)
    json_t *wrapped =
        json_pack("{s:{s:o}, s:{s:s}}", "order", "text", cx_json_text_n((const char *)data, size),
                  "files", "files/a", "YQo=");
    cx_err err;

    if (cx_json_parse((cx_bytes){data, size}, SETTINGS_PACKAGE_MAX, "input", &package, &err))
        try_package(package);
    try_package(wrapped);
    return 0;
}
