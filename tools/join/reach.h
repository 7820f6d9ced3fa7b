/* Reach: the address of a host that joins. It is the one by which the host reaches the cluster, and a member tries it
 * before the node first starts. A node counts for the majority from its first contact on, so one that nobody reaches would
 * cost the cluster its locks. */
#pragma once

#include "place.h"

/* Listens at the addresses of the configuration, and asks a seed's node to connect to the advertised ones. UNAVAILABLE when
 * a seed has tried and nothing arrived. Nothing is checked in a dry run, for a node that has run before, and when no seed
 * can be asked: it may start later. */
CX_MUST_CHECK bool reach_check(const cx_run *run, const cx_config *config, const cx_list *seeds,
                               cx_err *err);
/* place_write_config for a host that has its certificate. Without an address in the options, it advertises the one by which
 * it reaches a seed, else ca_url (may be NULL). If reach_check fails, a new configuration is removed again, so the command
 * can be repeated with another address. */
CX_MUST_CHECK bool reach_write_config(struct place *place, const char *ca_url, cx_err *err);
