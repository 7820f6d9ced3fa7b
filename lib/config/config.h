/* The node's configuration, /etc/caxton/config.yaml: read, validated, defaults filled in.
 * Every tool reads it here and nowhere else; the table of keys in config.c is the only list. */
#pragma once

#include "config/yaml.h"

enum { CX_CONFIG_GOSSIP_PORT = 7946, CX_API_PORT = 8080, CX_CA_PORT = 8443 };

/* Why ca_dir counts. */
typedef enum cx_ca_basis { CX_CA_BY_NAME, CX_CA_BY_PLACE, CX_CA_BY_PIN } cx_ca_basis;

/* What `caxton setup` has chosen for the ports of a lone host. CLOSING: the daemons may not have restarted yet. */
typedef enum cx_ports {
    CX_PORTS_UNCHOSEN,
    CX_PORTS_OPEN,
    CX_PORTS_CLOSING,
    CX_PORTS_CLOSED
} cx_ports;

typedef struct cx_open_addresses {
    const char *bind_addr, *api_addr, *api_advertise_addr, *ca_url;
} cx_open_addresses;

typedef struct cx_config {
    const char *path; /* the file read, or "" for defaults alone */
    const char *cluster;
    const char *node_id;            /* default: the first label of the host name */
    const char *bind_addr;          /* host:port of gossip, UDP and TCP */
    const char *advertise_addr;     /* what others are told; default: bind_addr, or the host's own
                                   address (private IPv4 first) when that is every address */
    const char *api_addr;           /* host:port of the node API */
    const char *api_advertise_addr; /* what others are told; default: api_addr, with the host of
                                       advertise_addr when api_addr binds every address */
    const char *data_dir;
    const char *cert_dir;
    const char *ca_dir; /* of the CA, on its host; the default is config/ca_dir.h's */
    cx_ca_basis ca_dir_basis;
    const char *unproven_ca_dir; /* has a CA that was passed over; else NULL */
    const char *ca_url;          /* of cx-ca serve, without a slash at the end; "" for none */
    const char
        *configured_ca_url; /* the same, but never the address at which root has found the CA */
    cx_ports ports;
    cx_open_addresses
        open; /* as they are with open ports; while those are closed, the four above are on loopback */
    const char *log_dir;
    const char *run_dir;
    const char *policy_dir; /* default: the folder `policies` beside the config file */
    int64_t bootstrap_expect;
    cx_list seeds; /* host:port */
    cx_list tags;  /* KEY=VALUE */
    int64_t max_agents;
    int64_t audit_max_megabytes;
    const char *gossip_profile; /* lan, wan, local */
    const char *gossip_keys_by; /* certificate, gossip */
    cx_list on_members_change;  /* a command and its arguments; empty: none */
    const char *log_level;
    int64_t drain_timeout_ms;
    int64_t message_retention_ms;    /* done and cancelled messages are kept this long, */
    int64_t failed_retention_ms;     /* and failed ones this long */
    int64_t queue_max;               /* queued messages of one agent; 503 above it */
    const char *store;               /* URL of the shared store; "": the embedded one */
    bool encrypt;                    /* gossip; needs cert_dir/gossip.keys */
    struct cx_config_memory *memory; /* private: owner of the texts */
} cx_config;

/* Reads path. A missing file is NOT_FOUND, or, where missing_ok, all defaults. Findings are CONFIG
 * with file, line and column. */
CX_MUST_CHECK bool cx_config_load(const char *path, bool missing_ok, cx_config **config,
                                  cx_err *err);
void cx_config_free(cx_config **owner);
bool cx_config_has_closed_ports(const cx_config *config);
/* Puts the addresses of `open` in force in this copy, for comparing options with what config.yaml says. */
void cx_config_use_open_addresses(cx_config *config);
/* Path of a file in cert_dir, run_dir or data_dir; caller owns. */
char *cx_config_cert(const cx_config *config, const char *name);
char *cx_config_run(const cx_config *config, const char *name);
char *cx_config_data(const cx_config *config, const char *name);
/* The path of a file or folder beside the configuration; caller owns. */
char *cx_config_beside(const cx_config *config, const char *name);
/* Where `cx-health run-checks` writes, and the node reads, how the services of this host do: in a folder of its own, which
 * the node can't change. Caller owns. */
char *cx_config_results(const cx_config *config);
/* Whether a node sets the tag with this key by itself. */
bool cx_config_is_node_tag(const char *key);
/* A tag that a user may give a host: KEY=VALUE, both ids, and not a key that cx sets by itself. */
CX_MUST_CHECK bool cx_config_check_tag(const char *text, cx_err *err);
/* Sets the keys of `tags` in the object. */
void cx_config_put_tags(const cx_config *config, json_t *object);
/* The effective values in the table's order; with origins each is {"value","origin"}. */
json_t *cx_config_to_json(const cx_config *config, bool with_origin);
/* The list of keys whose values differ, without those that a reload puts in force. New reference. */
json_t *cx_config_needs_restart(const cx_config *running, const cx_config *read);
/* The table of keys: a list of {"key","kind","default","help"}; default is null where the value is
 * derived from other keys or from the host. with_details adds "reloads" (a change needs no restart),
 * and for a word its "choices", for a number or duration its "min" and "max". */
json_t *cx_config_keys(bool with_details);
/* All findings of a document that was read, for `cx-config check`. */
void cx_config_check_conf(const cx_conf *conf, cx_conf_errors *errors);
/* A config.yaml (0644) from values: what cx-join init writes. Takes the keys of the table only, and
 * checks them as if they had been read: with a finding (CONFIG, INVALID) nothing is written. */
CX_MUST_CHECK bool cx_config_write(const char *path, const json_t *values, cx_err *err);
