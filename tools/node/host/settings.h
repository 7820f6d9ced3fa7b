/* The cluster's settings, as the node sees them: it reports what root has put in force (config/settings.h), passes packages on,
 * and pokes the follower when another member announces a newer version. A worker thread reads the files. */
#pragma once

#include "config/config.h"
#include "node/store/audit.h"
#include "relay.h"

typedef struct node_settings node_settings;

typedef struct node_settings_options {
    struct event_base *loop;
    const cx_config *config;
    node_relay *relay;
    node_audit *audit;
    void (*changed)(void *arg); /* node_settings_tag or node_settings_has_stale_tag has changed */
    void *arg;
} node_settings_options;

CX_MUST_CHECK bool node_settings_open(const node_settings_options *options,
                                      node_settings **settings, cx_err *err);
void node_settings_close(node_settings **owner); /* after the relay; open reads are finished */

/* The value of the gossip tag `settings`; NULL if the host has not opted in. */
const char *node_settings_tag(const node_settings *settings);
/* Whether gossip still shows a rank of this host, although it has opted out. */
bool node_settings_has_stale_tag(const node_settings *settings);
/* The status without orders, as it was a few seconds ago at most. New reference. */
json_t *node_settings_summary(const node_settings *settings);
/* Takes the gossip agent's list of members. */
void node_settings_members(node_settings *settings, const json_t *members);
void node_settings_look(node_settings *settings); /* something has changed: look at once */

typedef enum node_settings_part {
    NODE_SETTINGS_STATUS,
    NODE_SETTINGS_HISTORY, /* the status with "history" */
    NODE_SETTINGS_PACKAGE,
    NODE_SETTINGS_PUBLIC_PACKAGE, /* without salt and secrets */
} node_settings_part;

/* Called once, with a JSON text, or with err. */
typedef void node_settings_done(cx_bytes text, const cx_err *err, void *arg);
/* Reads the part from disk; id names the version of a package. NOT_FOUND; BUSY if too many reads of `who` are waiting. */
void node_settings_read(node_settings *settings, node_settings_part part, const char *id,
                        const char *who, node_settings_done *done, void *arg);
