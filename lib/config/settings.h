/* The cluster's settings as this host has them: DATA_DIR-settings, which only root writes.
 *
 *     trust/ca.crt         the host has opted in exactly when this file exists
 *     ca_url               where the CA was found, if not where config.yaml says
 *     trees/ID/            policies/, services/, files/, secrets/, and the manifest, version.json
 *     current -> trees/ID  the version in force
 *     tags.json            this node's gossip tags, as {"role":"web"}
 *     state.json, socket   of `cx-config follow`
 *
 * Precedence is by whole file: the installed one, then that of the settings, then the local one. Without opting in,
 * no tree counts. policy.h and service.h apply these rules; this module only reads. */
#pragma once

#include "config/config.h"

enum { CX_SETTINGS_LINE_MAX = 8 * 1024 * 1024 }; /* of a request to the follower, and its answer */

/* DATA_DIR-settings/NAME; with "", the directory itself. Caller owns. */
char *cx_settings_path(const cx_config *config, const char *name);
bool cx_settings_opted_in(const cx_config *config);
/* The id of the version in force; NULL: none. Cheap enough to poll. Caller owns. */
char *cx_settings_current_id(const cx_config *config);
/* The manifest of that version, with "id" added; NULL: none. New reference. */
json_t *cx_settings_current(const cx_config *config);
/* state.json; NULL if it is missing or unreadable. New reference. */
json_t *cx_settings_state(const cx_config *config);
/* Whether the follower's first sync since its start, in this boot, has ended. */
bool cx_settings_has_synced(const cx_config *config);
/* The path of a file of the version in force, such as "policies/alerts.yaml", by way of `current`. NULL only if it is
 * certain that there is no such file. Caller owns. */
char *cx_settings_file(const cx_config *config, const char *name);
/* Whether the path is spelled as one in DATA_DIR-settings. */
bool cx_settings_has_path(const cx_config *config, const char *path);
/* The local files that hide a file of the settings: a list of their absolute paths. New reference. */
json_t *cx_settings_overrides(const cx_config *config);
/* Adds to a policy or description, by its "source": "origin" (local, settings or installed), and "overrides", the
 * path of the settings' file that a local one hides. name is as for cx_settings_file. */
void cx_settings_put_origin(const cx_config *config, const char *name, json_t *document);

/* ---- references: `secrets/NAME` and `files/NAME` in a policy or description */

bool cx_settings_is_reference(const char *text);
/* The absolute path that a reference means on this host: the file beside config.yaml if it exists, else that of the
 * settings. If neither exists, the place where it is expected. Caller owns. */
char *cx_settings_resolve(const cx_config *config, const char *reference);

/* ---- `hosts:` of descriptions */

/* This host's tags: those of config.yaml, and for other keys those of tags.json. New reference. */
json_t *cx_settings_tags(const cx_config *config);
/* A copy of a member's tags, without those that its node changes as it works. */
json_t *cx_settings_lasting_tags(json_t *tags);
/* Whether HOSTS (NULL counts as null) includes the node. tags is an object of texts, or NULL. */
bool cx_settings_hosts_match(const json_t *hosts, const char *node_id, const json_t *tags);

/* ---- recovery kits */

enum { CX_SETTINGS_RECOVERY_MAX = 10 }; /* half of the recipients that a backup can have */

/* "recovery" of the version in force, one entry for each recovery identity, the newest last:
 * [{"recipient":"age1…","made_at","ca","destinations","storage_keys","backup_format"?,"cx"?}]. The other fields describe the newest
 * kit with that identity: "ca" is the SHA-256 of the signing CA's certificate (DER) in lower-case hex, "destinations" is as
 * below, "storage_keys" has a digest of each access key id, and "backup_format" and "cx" are those of its kit.json.
 * Empty if there is no kit for the cluster. New reference. */
json_t *cx_settings_recovery(const cx_config *config);
/* The canonical text of a policy's `dest`: without credentials_file and host keys, as cx_dest_name gives it. Caller owns. */
char *cx_settings_destination(const char *dest);

/* ---- the order of versions */

typedef struct cx_settings_rank {
    int64_t epoch, fence; /* both 0: no version */
} cx_settings_rank;

enum { CX_SETTINGS_RANK_SIZE = 48 };

cx_settings_rank cx_settings_rank_of(const json_t *manifest);                /* NULL gives 0.0 */
int cx_settings_rank_compare(cx_settings_rank left, cx_settings_rank right); /* as strcmp */
/* "EPOCH.FENCE", the value of the gossip tag `settings`. Returns text. */
const char *cx_settings_rank_text(cx_settings_rank rank, char text[CX_SETTINGS_RANK_SIZE]);
/* False for NULL and for anything but two numbers of at most 18 digits with a dot between them. */
CX_MUST_CHECK bool cx_settings_rank_parse(const char *text, cx_settings_rank *rank);

/* ---- the follower */

/* Sends one request to the follower's socket and blocks until it has answered. An {"error"} becomes err. UNAVAILABLE
 * when no follower listens or it hangs up, TIMEOUT after timeout_ms. */
CX_MUST_CHECK bool cx_settings_ask(const cx_config *config, const json_t *request,
                                   int64_t timeout_ms, json_t **answer, cx_err *err);
