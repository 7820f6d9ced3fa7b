/* cx-restore: brings back what cx-backup made. */
#include <malloc.h>

#include "restore.h"

enum { KEPT_MEMORY_BYTES = 64 * 1024 * 1024 };

int main(int argc, char **argv)
{
    static const cx_command *const commands[] = {
        &restore_plan, &restore_run, &restore_verify, &restore_drill, NULL,
    };

    cx_confined_serve(restore_database_jobs, argc, argv);
    /* Buffers of a few MiB come and go all the time. The kernel would clear each anew. */
    mallopt(M_MMAP_THRESHOLD, KEPT_MEMORY_BYTES / 2);
    mallopt(M_TRIM_THRESHOLD, KEPT_MEMORY_BYTES);
    return cx_tool_main("restore a node from its backups", commands, argc, argv);
}
