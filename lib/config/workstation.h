/* Workstation: a machine with a person's certificate and no node. Its configuration only says how to reach the cluster.
 *
 * Only the clients of the node API look for the person's configuration. A daemon and a host's own work never do. */
#pragma once

#include "config/config.h"

/* /etc/caxton/config.yaml. A path is "the default" only if it is this pointer: then nobody has named a file. */
extern const char cx_config_default[];

/* The path of a file in ~/.config/caxton; with sudo, of who called it. NULL without a home. Caller owns. */
char *cx_person_path(const char *name);
/* The file that a client reads: where the default is missing, ~/.config/caxton/config.yaml takes its place. Caller owns. */
char *cx_client_config_path(const char *path);
/* cx_config_load of that file. A user who may not read the default, and has a sender's key, gets that sender's (sender.h). */
CX_MUST_CHECK bool cx_config_load_client(const char *path, bool missing_ok, cx_config **config,
                                         cx_err *err);
/* Whether the configuration is a workstation's: it has api_addr and no key of a daemon, and belongs to no node here. */
bool cx_config_is_workstation(const cx_config *config);
/* Whether the host's units of systemd serve the configuration at this path. The scripts' twin is uses_systemd. */
bool cx_config_uses_systemd(const char *path);
/* Tells whether it is the configuration of a node that systemd starts on this host. */
bool cx_config_is_enabled_host(const cx_config *config);
/* The path of a file, such as "policies/health.yaml", in a workstation's copy of the cluster's policies. NULL on a host, and
 * if the copy has no such file. Caller owns. */
char *cx_workstation_file(const cx_config *config, const char *name);
/* Brings that copy up to date with `cx-config pull`, which verifies the version. Does nothing on a host. After a failure the
 * old copy still counts: report err and go on. */
CX_MUST_CHECK bool cx_workstation_refresh(const cx_config *config, int64_t timeout_ms, cx_err *err);
/* UNAVAILABLE if the configuration of a client at this path is a workstation's. "" stands for the default. */
CX_MUST_CHECK bool cx_need_host(const char *path, cx_err *err);
/* If a command has failed on a workstation for want of a host's files, the error then says how to run it on a host.
 * typed: the command as the person has typed it. */
void cx_advise_on_node(cx_err *err, const char *path, const char *program, const char *command,
                       const char *typed);
