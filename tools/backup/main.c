/* cx-backup: backups that plain tools can read. */
#include "backup.h"
#include "kit.h"
#include "look.h"

int main(int argc, char **argv)
{
    static const cx_command *const commands[] = {
        &backup_keygen,
        &backup_kit,
        &backup_kit_check,
        &backup_kit_open,
        &backup_create,
        &backup_list,
        &backup_show,
        &backup_ls,
        &backup_diff,
        &backup_dump,
        &backup_find,
        &backup_verify,
        &backup_copy,
        &backup_prune,
        &backup_run,
        &backup_records,
        &backup_survey,
        &backup_status,
        NULL,
    };

    return cx_tool_main("back up a node, and check, copy and remove its backups", commands, argc,
                        argv);
}
