/* Disks: whether this node can write where it must, and how full these places are: the data folder, the agents'
 * state folders, the logs, the run folder.
 *
 * Each place is tried every few seconds: a file without a name is made there, gets room for a message, and
 * is fsynced in the data folder. This happens in a thread for each place, so that a disk that hangs holds up
 * nothing else; a place that does not answer within NODE_PLACE_LATE_MS can't be written to either.
 *
 * Full is what makes a write fail with "no space left": used blocks (those kept for root count as used),
 * inodes, or a quota of the node's user or group. */
#pragma once

#include <event2/event.h>

#include "base/log.h"
#include "node/store/storage.h"

typedef struct node_disks node_disks;

enum { NODE_PLACE_LATE_MS = 10000 };

typedef struct node_disks_options {
    struct event_base *loop;
    const cx_log *log;
    node_storage *storage;
    const char *data_dir, *log_dir, *run_dir;
    const char *log_place; /* the file of the node's own log; NULL: none */
    /* node_disks_can_store is another one now. Told from the loop. */
    void (*changed)(void *arg);
    void *arg;
} node_disks_options;

CX_MUST_CHECK bool node_disks_open(const node_disks_options *options, node_disks **disks,
                                   cx_err *err);
void node_disks_close(node_disks **owner); /* before the storage */

/* Whether messages and the state of agents can be stored here. After a failure it stays false until all
 * was well for a while, so that agents with placement any don't move to and fro. */
bool node_disks_can_store(const node_disks *disks);
/* Of the fullest place. */
double node_disks_used_percent(const node_disks *disks);
int64_t node_disks_free_bytes(const node_disks *disks); /* of the data folder */
/* [{"path","used_percent","full_by","free_bytes","problem","device_number"}], the fullest first; full_by: "blocks", "inodes" or
 * "quota", what used_percent is about; problem null: it can be written to. New reference. */
json_t *node_disks_to_json(const node_disks *disks);

/* What can be used up: how much is, and how much more may be. */
typedef struct node_room {
    const char *limit; /* "blocks" */
    double used, left;
} node_room;
/* The one that is used up most; its share in percent. A file system without a limit has 0 and 0. */
double node_room_worst(const node_room *rooms, size_t count, const char **limit);
