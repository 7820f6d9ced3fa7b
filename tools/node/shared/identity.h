/* Identity: whether a database is this cluster's store, and the one that this node has used.
 *
 * A name does not tell: most clusters have the default one. So the store carries a label with a random id, and the
 * fingerprints of the authorities that its cluster has had. A node may use the store if it trusts one of these, or
 * remembers the id. It then adds its other authorities, and so the label follows each change of the CA.
 *
 * A node also remembers how far the store had come. It refuses a store that is another one, or is behind: that was
 * emptied or restored, or is an old primary. Only `cx-node store accept` ends this, for all nodes at once.
 *
 * Pure. */
#pragma once

#include "base/json.h"
#include "base/text.h"

/* What a node remembers of its store, and what it finds in a database. */
typedef struct shared_mark {
    char id[CX_ULID_SIZE];  /* "": it remembers none; the database has no label */
    int64_t accepted_at_ms; /* the last `store accept`; 0: there was none */
    int64_t changes;        /* the sum of this node's session and totals, which only grow */
    int64_t lane_version;   /* the highest one, of any node's change */
} shared_mark;

/* `changes`, of a row of cx.node. */
#define SHARED_CHANGES_SQL "session + accepted + processed + failed + duplicates + retried + purged"

typedef struct shared_label {
    shared_mark mark;
    cx_list authorities;
} shared_label;

void shared_label_free(shared_label *label);
/* A label is {"format":1,"id","accepted_at_ms","authorities"}; a node's file has "changes" and "lane_version" in place
 * of the authorities. `where` names the text in errors. CONFIG: a newer format. */
CX_MUST_CHECK bool shared_label_parse(cx_bytes text, const char *where, shared_label *label,
                                      cx_err *err);
char *shared_label_text(const shared_label *label); /* caller owns the text */
char *shared_mark_text(const shared_mark *mark);

/* CONFIG: the database is another cluster's. */
CX_MUST_CHECK bool shared_check_owner(const shared_label *found, const shared_mark *seen,
                                      const cx_list *authorities, cx_err *err);
/* UNAVAILABLE: the database lacks what this node has seen, and nobody has accepted that. */
CX_MUST_CHECK bool shared_check_history(const shared_mark *found, const shared_mark *seen,
                                        cx_err *err);
/* Returns whether one of them was new. */
bool shared_label_add(shared_label *label, const cx_list *authorities);
