/* Chooses the backup, and lays out the places of a job. At most a service file that the host lacks is installed, with the files
 * that it names. */
#pragma once

#include "restore/place/place.h"

/* ---- source.c */

CX_MUST_CHECK bool restore_config(const cx_run *run, cx_config **config, cx_err *err);
/* Chooses (by the run's argument, else as cx_source_choose_view), checks the signature, opens the index. What
 * restores needs a trusted key and an identity. */
CX_MUST_CHECK bool restore_open(const cx_run *run, const cx_config *config,
                                const cx_source_options *options, bool restores,
                                restore_backup *backup, cx_err *err);
void restore_close(restore_backup *backup);

/* ---- layout.c */

/* Components (empty: the default ones) and places; fails on one that the backup has not, on a target that
 * has no name (USAGE), and on a place that holds what the next restore needs, or is in it (INVALID). */
CX_MUST_CHECK bool restore_lay_out(restore_job *job, const cx_list *wanted, cx_err *err);
/* Whether an absolute path is spelled as one at or below a path of a description. */
bool restore_is_below_path(const char *path, const char *described);
/* A backup chooses the links in its service's directories, and they belong to root afterwards. PERMISSION: the way to this
 * path leaves such a directory, of any service of the host, through a link. */
CX_MUST_CHECK bool restore_check_way(const restore_job *job, const char *path, cx_err *err);

/* ---- description.c */

/* Adds the files that the description in the backup names, that the backup has, and that this host lacks. */
void restore_list_lacking_files(const restore_backup *backup, cx_list *paths);
/* Installs the description that the backup has, and the files that it names and the host lacks. PERMISSION: the backup's
 * key is shared. */
CX_MUST_CHECK bool restore_take_description(const cx_run *run, const cx_config *config,
                                            restore_backup *backup, const char *name,
                                            json_t **service, cx_err *err);
/* Installs the files of the `certificate` of the job's description that the host lacks, unless they come with its paths. */
CX_MUST_CHECK bool restore_take_certificate(const cx_run *run, const restore_job *job, cx_err *err);

/* ---- left_out.c */

/* For a job that is laid out. is_whole: no component was asked for. */
void restore_list_left_out(restore_job *job, bool is_whole, json_t *left_out);

/* ---- left_out_host.c */

/* For the path in a view of the host. The job needs only its configuration and its backup. */
void restore_list_left_out_of_host(restore_job *job, json_t *left_out);

/* ---- extract.c */

/* Restores one component into SCRATCH/COMPONENT. If the fetch is cut off, the directory may stay for the next restore. */
CX_MUST_CHECK bool restore_extract(const cx_config *config, restore_backup *backup,
                                   const char *component, cx_scratch *scratch, cx_progress progress,
                                   cx_err *err);
