#include "placement.h"

#include "base/rendezvous.h"

const char *node_placement_owner(const char *agent, const cx_list *candidates, const bool *unable)
{
    CX_AUTO(cx_free) const char **able = cx_alloc(candidates->count + 1, sizeof *able);
    size_t count = 0;

    for (size_t i = 0; i < candidates->count; i++)
        if (unable == NULL || !unable[i])
            able[count++] = candidates->items[i];
    for (size_t i = 0; count == 0 && i < candidates->count; i++)
        able[i] = candidates->items[i];
    if (candidates->count == 0)
        return NULL;
    return able[cx_rendezvous(agent, able, count == 0 ? candidates->count : count)];
}

/* Whether the agent belongs here: to the owner, and to whoever has it while there is none. */
static bool belongs_here(const node_facts *facts)
{
    return facts->placed && facts->majority &&
           (facts->owned || (facts->ownerless && facts->lease == NODE_LEASE_HELD));
}

static node_placement_step with_lease(const node_facts *facts)
{
    switch (facts->copy) {
    case NODE_COPY_NONE: return belongs_here(facts) ? NODE_PLACE_START : NODE_PLACE_RELEASE;
    case NODE_COPY_RUNS: return belongs_here(facts) ? NODE_PLACE_REST : NODE_PLACE_LEAVE;
    case NODE_COPY_LEAVING: return NODE_PLACE_REST; /* and is renewed until the process is gone */
    }
    return NODE_PLACE_REST;
}

node_placement_step node_placement_next(const node_facts *facts)
{
    if (!facts->placed && facts->copy == NODE_COPY_RUNS)
        return NODE_PLACE_REMOVE;
    if (facts->lease == NODE_LEASE_HELD)
        return with_lease(facts);
    if (facts->copy != NODE_COPY_NONE)
        return NODE_PLACE_END;
    switch (facts->lease) {
    case NODE_LEASE_NONE:
        return belongs_here(facts) && facts->ready ? NODE_PLACE_CLAIM : NODE_PLACE_REST;
    case NODE_LEASE_ASKED: return belongs_here(facts) ? NODE_PLACE_REST : NODE_PLACE_RELEASE;
    case NODE_LEASE_LOST: return NODE_PLACE_RELEASE;
    case NODE_LEASE_HELD: break;
    }
    return NODE_PLACE_REST;
}
