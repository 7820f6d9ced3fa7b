/* --database: finds the service, and cuts its dump down to that database, which the stream's `load` then gets as any other. */
#pragma once

#include "restore/job/job.h"

bool restore_has_known_loader(const json_t *stream); /* load-postgresql, load-mariadb or compose */
/* USAGE unless it can be the name of a database, with so many bytes for its server. */
CX_MUST_CHECK bool restore_check_database_name(const char *option, const char *name,
                                               size_t more_bytes, cx_err *err);
CX_MUST_CHECK bool restore_list_database_services(const cx_config *config, cx_list *names,
                                                  cx_err *err);
/* Keeps the data of other databases than job->database from being fetched. */
void restore_narrow_dumps(restore_job *job);
/* Leaves of the fetched streams only job->database. */
CX_MUST_CHECK bool restore_pick_database(const cx_run *run, const restore_job *job,
                                         const char *scratch, cx_err *err);
