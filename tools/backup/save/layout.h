/* Which files and commands belong to which component of a backup: those of the node, of a service, or of given paths. */
#pragma once

#include "backup/common/backup.h"
#include "backup/host/rest.h"

enum { BACKUP_ROOTS_MAX = 6 };

typedef struct backup_layout {
    cx_create_component components[5];
    cx_walk_root roots[5][BACKUP_ROOTS_MAX];
    size_t count;
    char *registry, *queues, *config_name, *needs;
    char *ca_paths[BACKUP_ROOTS_MAX - 1], *ca_names[BACKUP_ROOTS_MAX - 1];
    cx_list lost_disks; /* of a service: see host/lost_disks.h */
    bool lacks_ca;      /* it is root's, and we are not */
    cx_list paths;      /* of what is not the node's, */
    cx_walk_root *files;
    backup_rest rest; /* if the service is the rest of the host */
    json_t *kit_note;
    cx_named_files named;
    cx_walk_root *named_roots;
    cx_user data_user, certs_user; /* whose rights root uses for these directories */
} backup_layout;

/* Also notes what a recovery must know of a service, and gives the repositories the name of a backup that has none. */
CX_MUST_CHECK bool backup_layout_open(const cx_run *run, const cx_config *config,
                                      const backup_repos *repos, const backup_keys *keys,
                                      const backup_job *job, backup_layout *layout, cx_err *err);
void backup_layout_free(backup_layout *layout);
/* The files that the settings name and the backup lacks. New reference. */
json_t *backup_layout_left_out(const cx_config *config, const backup_layout *layout);
