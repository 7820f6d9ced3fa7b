/* Silences as documents, for the commands and for the dashboard. */
#pragma once

#include "health/store.h"

/* The owner of a silence from the dashboard is "dashboard@ADDRESS" when only the common token is
 * known. */
extern const char health_dashboard_owner[];
/* A file in run_dir, {"url","key"}: where the dashboard is, and the key of its passes. Without a
 * key the dashboard is read-only. */
extern const char health_dashboard_file[];
/* The person who runs the command; with sudo, the person who called sudo. Caller owns. */
char *health_person(void);

typedef struct health_silence_request {
    const char *name;    /* of an alert, or "*" */
    const char *subject; /* NULL: any */
    const char *reason, *owner;
    int64_t for_ms;
    bool until_over; /* only for what fires now, until it is over: somebody has taken it */
} health_silence_request;

/* A new silence that begins now. It is marked with the parent of this process, or with this
 * process when it is a daemon. USAGE, INVALID: the request is out of bounds. */
CX_MUST_CHECK bool health_silence_make(const health_silence_request *request, json_t **silence,
                                       cx_err *err);
/* How long a person who has taken an alert has for it; then it is told again. */
static const int64_t HEALTH_TAKEN_MS = INT64_C(7) * 86400 * 1000;
/* The silence as it will be when it ends now; it is not stored yet. owner: who ends it
 * ("dashboard" for any user of the dashboard); PERMISSION when the silence is somebody else's.
 * NULL may end any silence. *over: the silence had ended before and is unchanged. */
CX_MUST_CHECK bool health_silence_ended(cx_health_store *store, const char *id, const char *owner,
                                        json_t **silence, bool *over, cx_err *err);
