/* Catalog: the jobs of the whole cluster, from this host's descriptions, the settings, and what the other hosts report. */
#pragma once

#include "api/client.h"

/* {"SERVICE.JOB":{"name","service","schedule","timezone","enabled","next_at","hosts"}}. New reference. */
CX_MUST_CHECK bool catalog_load(cx_api *api, json_t **catalog, cx_err *err);
/* Whether `name` is that of the job, with or without its service. */
bool catalog_is_named(const json_t *job, const char *name);
/* NOT_FOUND names the nearest; USAGE: several services have such a job. Borrowed. */
CX_MUST_CHECK bool catalog_find(json_t *catalog, const char *name, const json_t **job, cx_err *err);
