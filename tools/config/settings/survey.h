/* Survey: which version of the settings each node has, as a person's command sees it.
 *
 * No node is trusted. The newest version counts only if it verifies: against the authorities that root has pinned on this
 * host, else against those beside the person's certificate. Earlier versions are proved by the chain of their ids. */
#pragma once

#include "api/client.h"
#include "api/credentials.h"
#include "cli/cli.h"
#include "version.h"

#define SETTINGS_ROUTE "/api/v1/settings"

typedef struct settings_host {
    cx_api_nodes node; /* one node */
    bool is_alive;     /* by gossip */
    bool has_left;
    bool has_opted_in; /* by its answer, else by its gossip tag */
    json_t *tags;      /* by gossip; may be NULL */
    json_t *answer;    /* of GET /api/v1/settings; NULL: there was none, and `error` says why */
    cx_err error;
} settings_host;

typedef struct settings_survey {
    const cx_run *run;
    cx_config *config;
    cx_api *api;
    api_credentials credentials;
    cx_identity person;
    char *ca; /* the file of the authorities that versions are verified by */
    cx_trust *trust;
    settings_host *hosts; /* sorted by node id */
    size_t count;
    settings_version newest; /* without contents; {0}: there is none */
    bool is_newest_valid;    /* false: a majority uses it, but a new host would refuse its signer */
} settings_survey;

/* Asks no node yet. needs_owner: PERMISSION, with the way to get the role, unless the person is an owner. */
CX_MUST_CHECK bool settings_survey_open(const cx_run *run, bool needs_owner,
                                        settings_survey *survey, cx_err *err);
void settings_survey_close(settings_survey *survey);
/* Asks every member that may be alive; replaces hosts and newest. Fails when no node answers. */
CX_MUST_CHECK bool settings_survey_ask(settings_survey *survey, bool with_history, cx_err *err);
/* The number of members that have opted in and have not left. */
size_t settings_survey_voters(const settings_survey *survey);
/* Whether a majority of `size` nodes, and of bootstrap_expect, has answered, opted in or not. One node names the members: by
 * leaving out the others, it could pass off an old version as the newest. */
bool settings_survey_has_majority(const settings_survey *survey, int64_t size);
/* Whether the host has this version, and all its daemons use it. */
bool settings_host_uses(const settings_host *host, const settings_version *version);
/* Why the host can't follow the settings at all: it is down, or has not opted in. Else NULL. */
const char *settings_host_absence(const settings_host *host);
/* What keeps a host that has a version from using it. Caller owns. */
char *settings_host_delay(const settings_host *host);
/* The reason for which the host could not apply this version, or NULL. */
const char *settings_host_failure(const settings_host *host, const settings_version *version);

/* The manifests, each with "id", from the newest version back as far as the nodes remember. It needs a survey with
 * history. New reference. */
json_t *settings_survey_history(const settings_survey *survey);
/* In such a history, the manifest with this number or id; NULL: none. */
const json_t *settings_history_find(const json_t *history, const char *name);
/* A version with its contents, from the first node that has it. Only an owner is sure to get the secrets. The id "" gives
 * {0}. */
CX_MUST_CHECK bool settings_survey_fetch(settings_survey *survey, const char *id,
                                         settings_version *version, cx_err *err);
