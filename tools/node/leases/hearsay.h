/* Hearsay: nodes of the cluster that other nodes tell of, to one that starts without a memory. A node that was broken
 * into may tell of some that never were: so a name counts once two nodes have told it.
 *
 * Pure. */
#pragma once

#include "base/mem.h"

typedef struct node_hearsay node_hearsay;

node_hearsay *node_hearsay_open(void);
void node_hearsay_close(node_hearsay **owner);
/* `teller` has answered, and tells whom it knows by node_hearsay_tell. */
void node_hearsay_begin(node_hearsay *hearsay, const char *teller);
/* True: another node has told the name, too. *birth (recovery.h) becomes the lower of both: a wrong higher one would make
 * that node doubt its own memory. */
bool node_hearsay_tell(node_hearsay *hearsay, const char *teller, const char *node_id,
                       int64_t *birth);
/* How many names only one node has told while no second one has answered, without those that `counts` knows. */
int64_t node_hearsay_open_questions(const node_hearsay *hearsay,
                                    bool (*counts)(const char *node_id, void *arg), void *arg);
