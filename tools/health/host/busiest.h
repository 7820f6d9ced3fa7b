/* The units that use most of the host's CPU and memory, which an alert about either names. */
#pragma once

#include "base/json.h"

typedef struct host_busiest {
    json_t *used_us; /* {CONTROL_GROUP: its CPU time} at the last look */
    int64_t looked_ms;
    json_t *
        facts; /* {"cpu":[{"unit","value"}],"memory":[…]}: percent of all CPUs since the look before, and bytes */
} host_busiest;

/* Renews `facts` if they are half a minute old. root_fd: the host's root directory. */
void host_busiest_look(host_busiest *busiest, int root_fd);
void host_busiest_free(host_busiest *busiest);
