/* The rest of a host: every file of its local disks that nothing else brings back. doc/reference/recovery.md has the rules.
 *
 * The script lib/host-facts says what the host has: mounts, packages, units, ports and containers. Those facts and what was left out
 * go into the backup as cx-service/host.json, for `caxton recover`. */
#pragma once

#include "cli/cli.h"
#include "config/config.h"
#include "repo/files/walk.h"
#include "service/packaged.h"

typedef struct backup_rest {
    json_t *note;         /* host.json */
    cx_exclude exclude;   /* the team's patterns, and cx's own */
    cx_map *left_out;     /* by path without its first slash: how much of it */
    cx_packaged packaged; /* what is marked is left out */
    cx_faults lacks;      /* disks that have gone, and images that can't be saved */
    cx_list lost_disks;   /* see lost_disks.h */
    cx_walk_root
        *roots; /* the host, and then the layers of containers; they borrow from this struct */
    size_t root_count;
} backup_rest;

typedef struct backup_rest_spec {
    const cx_config *config;
    const json_t *backup; /* of the description; NULL: there is none yet */
    bool only_looks;      /* no image is saved */
    bool forgets_disks;   /* those that have gone are no lack */
    bool is_remembered;   /* for the interim backups that follow */
    bool is_interim; /* what is remembered stands in for a new look, unless the host has changed */
} backup_rest_spec;

/* Looks at the host. The first time, that reads all files of its packages. */
CX_MUST_CHECK bool backup_rest_open(const backup_rest_spec *spec, backup_rest *rest, cx_err *err);
/* Tells whether a pattern leaves out the path, or a directory above it. */
bool backup_rest_excludes(const backup_rest *rest, const char *path);
void backup_rest_close(backup_rest *rest);
/* Saves the note; *path is its file, which the caller owns. */
CX_MUST_CHECK bool backup_rest_write_note(const cx_config *config, const backup_rest *rest,
                                          char **path, cx_err *err);
/* Appends where the last note has file systems that are not saved, such as those of the network. */
void backup_rest_list_foreign(const cx_config *config, cx_list *paths);

extern const cx_command backup_size;
