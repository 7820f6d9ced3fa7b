/* The jobs of this host's descriptions, and since when the host knows each schedule: DATA_DIR-services/jobs.json. Without that
 * time, a new job would count as missed for all its past. */
#pragma once

#include "config/config.h"
#include "plan.h"

typedef struct described_job {
    char *name; /* SERVICE.JOB */
    json_t *service;
    const json_t *keys; /* of the job, within `service` */
    plan_job plan;
} described_job;

typedef struct described_jobs {
    described_job *items;
    size_t count;
    json_t *noted; /* what jobs.json should be; NULL: it is so already */
} described_jobs;

/* A schedule that jobs.json does not have counts from the minute of now_ms. */
CX_MUST_CHECK bool described_jobs_load(const cx_config *config, int64_t now_ms,
                                       described_jobs *jobs, cx_err *err);
CX_MUST_CHECK bool described_jobs_note(const cx_config *config, const described_jobs *jobs,
                                       cx_err *err);
/* name: SERVICE.JOB, or JOB if only one service has it. NOT_FOUND names the nearest. */
CX_MUST_CHECK bool described_jobs_find(const described_jobs *jobs, const char *name,
                                       const described_job **job, cx_err *err);
void described_jobs_free(described_jobs *jobs);
