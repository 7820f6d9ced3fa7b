/* cx-restore: brings back what cx-backup made. */
#include "restore/commands/commands.h"
#include "restore/drill/drill.h"

int main(int argc, char **argv)
{
    static const cx_command *const commands[] = {
        &restore_plan,  &restore_run,     &restore_verify, &restore_old,
        &restore_drill, &restore_measure, &restore_split,  NULL,
    };

    cx_confined_serve(restore_database_jobs, argc, argv);
    return cx_tool_main("restore a node from its backups", commands, argc, argv);
}
