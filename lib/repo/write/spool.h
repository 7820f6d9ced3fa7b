/* Where sealed packs wait for their upload: a few in memory, and more on the disk while that is allowed. A part of
 * repo/write/packer.h. Its functions may be called from any thread.
 *
 * Those on the disk are in one file without a name, so they go with the process, however it ends. A disk that has no room, can't
 * be written or is itself in memory takes none. */
#pragma once

#include <sys/statvfs.h>

#include "base/err.h"

enum { CX_SPOOL_IN_MEMORY_MAX = 8 };

typedef struct cx_spool cx_spool;

typedef struct cx_spooled {
    int64_t at;
    size_t size; /* 0: the pack is in memory */
} cx_spooled;

/* `directory` is private, and is borrowed. Its file system warns when warning_percent of it are used. Processes that name the same
 * shared_directory share one limit. */
cx_spool *cx_spool_open(const char *directory, const char *shared_directory,
                        double warning_percent);
/* All packs must have left. */
void cx_spool_close(cx_spool **owner);
/* For a caller whose many threads hold packs of their own: half as many wait in memory. Before the first pack. */
void cx_spool_halve_memory(cx_spool *spool);
void cx_spool_allow_disk(cx_spool *spool, bool is_allowed);
/* Waits until there is room for the pack, which is not empty. If it goes to the disk, the buffer is freed. Returns whether there
 * was room at once. */
bool cx_spool_add(cx_spool *spool, cx_buffer *pack, cx_spooled *place);
/* Reads a pack that is on the disk. */
CX_MUST_CHECK bool cx_spool_read(const cx_spool *spool, cx_spooled place, cx_buffer *pack,
                                 cx_err *err);
/* Frees the room of a pack. */
void cx_spool_remove(cx_spool *spool, cx_spooled place);

/* Says how many bytes may wait on this disk in all, when so many wait there already: a quarter of what would be free without them,
 * and no more than stays clear of the warning. */
int64_t cx_spool_limit_bytes(const struct statvfs *disk, int64_t waiting_bytes,
                             double warning_percent);
