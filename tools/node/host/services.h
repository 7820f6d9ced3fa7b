/* Services of this host, as other nodes see them: the outcomes of their checks, which `cx-health run-checks` writes to a
 * file, and the beats by which jobs report that they ran.
 *
 * A beat is kept by every node that hears of it, so that it outlives the host on which the job ran. Beats are in
 * registry.db. */
#pragma once

#include "config/config.h"
#include "node/store/storage.h"
#include "pki/identity.h"
#include "pki/trust.h"

enum {
    NODE_BEATS_MAX = 10000,
    NODE_BEAT_AUTHOR_SIZE = 256,
    NODE_BEAT_AHEAD_MS = 5 * 60 * 1000, /* a beat that is further ahead comes from a wrong clock */
};

typedef struct node_services node_services;

/* Both are borrowed. */
CX_MUST_CHECK bool node_services_open(node_storage *storage, const cx_config *config,
                                      node_services **services, cx_err *err);
void node_services_close(node_services **owner); /* after the storage */

/* The file's document; null on a host without services; {"error"} when it can't be read, or nobody has written it. New
 * reference. */
json_t *node_services_results(node_services *services);
/* Whose runs count for a job (runs/merge.h): {"services":[of this host],"listed":{SERVICE:[the hosts that the settings name]}}.
 * New reference. */
json_t *node_services_job_hosts(node_services *services);
/* [{"name","at","failed"}], with "author", "node_id" and "exit_status" where they are known, name is SERVICE.CHECK. An author
 * may have "revoked" (runs/author.h). New reference. */
json_t *node_services_beats(const node_services *services, const cx_trust *trust);

typedef struct node_beat {
    char name[CX_ID_SIZE];
    int64_t at_ms; /* wall time */
    bool failed;
    char author
        [NODE_BEAT_AUTHOR_SIZE]; /* JSON (runs/author.h); "" for a beat that 0.3.0 has stored */
    /* Only for the message of an alert, so a restart may forget them. "" and 0: not known. */
    char node_id[CX_ID_SIZE];
    int exit_status;
} node_beat;

/* Keeps the newest beat of each name; one that is too far ahead gives way to any other. `done` is called from the loop when
 * the beat is on disk, or with the reason why it is not. BUSY: there are NODE_BEATS_MAX names already.
 * PERMISSION: the settings list the hosts of the service, the last beat is from one of them, and this one is from another node. */
typedef void node_beat_done(bool changed, const cx_err *err, void *arg);
void node_services_beat(node_services *services, const node_beat *beat, node_beat_done *done,
                        void *arg);
