/* Agent specs: what an operator deploys. Read from outside JSON, checked field by field, and written
 * back with every default filled in, so that two specs are the same when their JSON is.
 *
 * Pure: no files; whether a command exists is found out when it is started. */
#pragma once

#include "base/json.h"

enum {
    NODE_SPEC_BYTES_MAX = 64 * 1024, /* of the JSON document */
    NODE_COMMAND_MAX = 64,           /* words */
    NODE_CAPABILITIES_MAX = 32,
    NODE_ENV_MAX = 64,
    NODE_IN_FLIGHT_MAX = 256,
    NODE_WORKERS_MAX = 64,
    NODE_FOLDERS_MAX = 32, /* that it may read, and that it may write */
};

typedef enum node_priority { NODE_LOW, NODE_NORMAL, NODE_CRITICAL } node_priority;
typedef enum node_placement { NODE_PINNED, NODE_ANY } node_placement;
/* What the agent reads and writes. JSON: a message a line. LINES: the content of a message as a line of text, and the
 * next line that the program prints is the answer; so any filter is an agent. */
typedef enum node_protocol { NODE_PROTOCOL_JSON, NODE_PROTOCOL_LINES } node_protocol;

typedef struct node_spec {
    char *id;
    cx_list command; /* a first word without a slash is looked up in share/agents, then in PATH */
    cx_list capabilities;
    node_priority priority;
    node_placement placement;
    node_protocol protocol;
    cx_list env;         /* "KEY=value" */
    cx_list read, write; /* files and folders beside the system, its program and its state folder */
    int64_t in_flight_max;
    int64_t memory_bytes; /* 0: half of the host's */
    int64_t open_files;
    int64_t processes;   /* with their threads */
    int64_t tmp_bytes;   /* of its /tmp */
    int64_t state_bytes; /* of its state folder; 0: no limit */
    int64_t cpu_percent; /* 100: one processor; 0: what the others leave it */
    int64_t message_timeout_ms;
    int64_t attempts_max;
    int64_t waits_max; /* so many answers "later" with a duration are no attempts */
    int64_t workers;   /* processes that share the queue; the limits above are of each one */
    /* "order": "strict": a message that is to be tried again holds up those behind it. "any": it waits by itself. */
    bool in_order;
    bool has_status_word; /* protocol lines: see node_output_read_status */
    bool has_retry;       /* the spec names the pauses */
    int64_t pause_ms, pause_max_ms;
} node_spec;

/* id: what the spec's id must be (it may then be left out), or NULL. Unknown keys are INVALID. */
CX_MUST_CHECK bool node_spec_parse(const json_t *json, const char *id, node_spec **spec,
                                   cx_err *err);
void node_spec_free(node_spec **owner);
node_spec *node_spec_copy(const node_spec *spec);
/* New reference. Most keys that have their default are left out. */
json_t *node_spec_to_json(const node_spec *spec);
json_t *node_spec_limits(const node_spec *spec); /* new reference; the part "limits" */
/* The pause after this many attempts: it doubles with each one, up to pause_max_ms. */
int64_t node_spec_pause_ms(const node_spec *spec, int64_t attempts);
/* Lengthens a pause by up to a fifth, so that messages that failed together do not come back together. */
int64_t node_spread_pause_ms(int64_t pause_ms, uint16_t random);
/* Adds "workers", "order", "status_word" and "retry" with the values that apply. */
void node_spec_add_delivery(const node_spec *spec, json_t *json);
bool node_spec_equal(const node_spec *a, const node_spec *b);
const char *node_priority_word(node_priority priority);
const char *node_placement_word(node_placement placement);
const char *node_protocol_word(node_protocol protocol);
json_t *node_protocols(void); /* the words of all that this release knows; new reference */
