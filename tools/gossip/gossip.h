/* cx-gossip: what its commands share. */
#pragma once

#include "cli/cli.h"
#include "config/config.h"

enum { GOSSIP_ASK_TIMEOUT_MS = 10000 };

/* The agent's socket: RUN_DIR/gossip.sock, with run_dir from --run-dir or the configuration.
 * Caller owns the path. */
CX_MUST_CHECK bool gossip_socket(cx_run *run, const char *run_dir, char **path, cx_err *err);
/* Whether this is a workstation, which has no agent. The caller frees *config in any case. */
bool gossip_is_remote(const cx_run *run, const char *run_dir, cx_config **config);
/* Sends one request to the local agent, from a workstation to a node's, and takes its answer. Takes the request. */
CX_MUST_CHECK bool gossip_ask(cx_run *run, const char *run_dir, json_t *request, json_t **answer,
                              cx_err *err);
/* "K=V": K like an id; the texts are copied into the object. */
CX_MUST_CHECK bool gossip_parse_tag(const char *text, json_t *tags, cx_err *err);

extern const cx_command gossip_agent, gossip_members, gossip_status, gossip_join, gossip_leave,
    gossip_rejoin, gossip_remove, gossip_ping, gossip_monitor, gossip_tags_set, gossip_tags_unset,
    gossip_keys_generate, gossip_keys_list, gossip_keys_install, gossip_keys_use,
    gossip_keys_remove, gossip_keys_rotate, gossip_sim;
