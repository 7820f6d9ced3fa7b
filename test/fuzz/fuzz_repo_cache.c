/* The cache of a host's last backup: whatever the file holds, each of its records can be read, and is found by its path. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include "repo/format/cache.h"

static void add_path(const cx_record *record, void *arg)
{
    CX_AUTO(cx_buffer_free) cx_buffer copy = {0};

    cx_buffer_add(&copy, record->attributes.data, record->attributes.size);
    cx_buffer_add(&copy, record->pieces.data, record->pieces.size);
    if (record->content_bytes < 0 || record->pieces.size % sizeof(cx_piece_id) != 0)
        abort();
    cx_list_add(arg, record->entry.path);
}

/* The input lacks the sum at the end, which no fuzzer would guess. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[] = "/tmp/cx-fuzz-cache-XXXXXX";
    CX_AUTO(cx_fd_close) int fd = mkstemp(path);
    CX_AUTO(cx_cache_close) cx_cache *cache = NULL;
    CX_AUTO(cx_list_free) cx_list paths = {0};
    const uint64_t crc = crc32_z(0, data, size);
    cx_record record;
    cx_err err;
    bool is_open;

    if (!cx_write_all(fd, (cx_bytes){data, size}, path, &err) ||
        !cx_write_all(fd, (cx_bytes){(const uint8_t *)&crc, sizeof crc}, path, &err))
        abort();
    is_open = cx_cache_open(path, (uint8_t[32]){0}, &cache, &err);
    unlink(path);
    if (is_open && !cx_cache_read(cache, "files", add_path, &paths, &err))
        abort();
    for (size_t i = paths.count; i-- > 0;)
        if (!cx_cache_find(cache, "files", paths.items[i], &record))
            abort();
    return 0;
}
