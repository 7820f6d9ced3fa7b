/* Silences as documents, for the commands, the dashboard and the node API. */
#pragma once

#include "health/store.h"

/* The owner of a silence from the dashboard is "dashboard@ADDRESS" when only the common token is
 * known. */
extern const char cx_health_dashboard_owner[];

static const int64_t CX_HEALTH_SILENCE_MAX_MS = INT64_C(90) * 86400 * 1000;

typedef struct cx_health_silence_request {
    const char *name;    /* of an alert, or "*" */
    const char *subject; /* NULL: any */
    const char *reason, *owner;
    const char *kind; /* of planned work: "maintenance" or "procedure"; NULL: a person's */
    int64_t for_ms;
    bool until_over; /* only for what fires now, until it is over: somebody has taken it */
} cx_health_silence_request;

/* INVALID unless these can be the name of an alert, or "*", and a subject, or NULL. */
CX_MUST_CHECK bool cx_health_silence_check_words(const char *name, const char *subject,
                                                 cx_err *err);
/* A new silence that begins now. It is marked with the parent of this process, or with this
 * process when it is a daemon. USAGE, INVALID: the request is out of bounds. */
CX_MUST_CHECK bool cx_health_silence_make(const cx_health_silence_request *request,
                                          json_t **silence, cx_err *err);
/* Makes the document a newer version of itself, with another end. */
void cx_health_silence_set_end(json_t *silence, int64_t until_ms);
/* The silence as it will be when it ends now; it is not stored yet. owner: who ends it
 * ("dashboard" for any user of the dashboard); PERMISSION when the silence is somebody else's.
 * NULL may end any silence. *over: the silence had ended before and is unchanged. */
CX_MUST_CHECK bool cx_health_silence_ended(cx_health_store *store, const char *id,
                                           const char *owner, json_t **silence, bool *over,
                                           cx_err *err);

/* Stores a new silence, or renews the one in force that has the same name, subject, reason, owner and kind. A renewal never
 * shortens it, and is "changed" only if it asks for more time than the last one. In a dry run, the store may be NULL.
 * *result: the silence, with "changed". */
CX_MUST_CHECK bool cx_health_silence_put(cx_health_store *store,
                                         const cx_health_silence_request *request, bool dry_run,
                                         json_t **result, cx_err *err);

/* These two change the store in data_dir, whether or not the watcher runs. *result: the silence, with "changed". */
CX_MUST_CHECK bool cx_health_silence_add(const char *data_dir,
                                         const cx_health_silence_request *request, bool dry_run,
                                         json_t **result, cx_err *err);
CX_MUST_CHECK bool cx_health_silence_end(const char *data_dir, const char *id, const char *owner,
                                         bool dry_run, json_t **result, cx_err *err);
