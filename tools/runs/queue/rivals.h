/* The queue of changes. Its locks and places are leases of the cluster:
 *
 *   cluster               a change of whole hosts, of members or certificates
 *   cx-change.service.S   a change of the service S. The nodes grant no cx-change.* together with `cluster`
 *   cx-change.cx          a restart or upgrade of cx
 *   cx-host.NODE          the turn of a host in one of those two changes
 *   cx-waiting.*          a place in the queue for one of the first three, whose name is the first word of its reason
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

#define QUEUE_PLACE_PREFIX "cx-waiting."

/* Returns the first of the leases that keeps the lock from us; NULL: it is our turn. A place counts only if it was among the
 * leases at our arrival: so of two queued deployments the later one stays. Borrowed. */
const json_t *queue_find_rival(const char *lock, const json_t *leases, const json_t *at_arrival);
/* Says who holds a lease, for people. Caller owns. */
char *queue_describe_lease(const json_t *lease);
