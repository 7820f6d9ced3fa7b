/* The cache of a node's last backup: whatever the file holds, an entry names only segments that exist. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "repo/files/beneath.h"
#include "repo/format/cache.h"

static void check_entry(const cx_cache_entry *entry, void *arg)
{
    const cx_cache_head *head = cx_cache_get_head(arg);

    if (strlen(entry->path) > CX_TAR_PATH_MAX || entry->content_bytes < 0 ||
        (size_t)entry->first_segment + entry->segment_count > head->segment_count)
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_fd_close) int fd = memfd_create("cache", MFD_CLOEXEC);
    CX_AUTO(cx_free) char *path = cx_beneath_path(fd, NULL);
    CX_AUTO(cx_cache_close) cx_cache *cache = NULL;
    cx_err err;

    if (!cx_write_all(fd, (cx_bytes){data, size}, path, &err))
        abort();
    if (!cx_cache_open(path, &cache, &err))
        return 0;
    for (size_t i = 0; i < cx_cache_get_head(cache)->components.count; i++)
        (void)!cx_cache_read(cache, cx_cache_get_head(cache)->components.items[i], check_entry,
                             cache, &err);
    return 0;
}
