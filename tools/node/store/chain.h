/* A chain of JSON lines of bounded size. Each line has the SHA-256 of the line before it as "prev"; the first has zeros.
 *
 * New lines go to PATH. When that is full, it becomes PATH.NUMBER, and the next PATH begins with a line of the action
 * "log_continued". That line has "format", and in "oldest_file" the lowest number that is kept, so that the loss of
 * the oldest file shows, too. Files are counted, not weighed: a larger one, from before the limit, stays its turn.
 * For one thread. */
#pragma once

#include "base/json.h"
#include "base/text.h"

#define NODE_CHAIN_CONTINUED "log_continued"
/* PATH with this suffix exists during a rotation, which is the only time when PATH may be missing. */
#define NODE_CHAIN_ROTATING ".rotating"

enum {
    NODE_CHAIN_FILES = 8, /* with PATH itself */
    NODE_CHAIN_LINE_MAX = 64 * 1024,
    NODE_CHAIN_HASH_SIZE = 2 * CX_SHA256_SIZE + 1,
};

typedef struct node_chain node_chain;

/* Finds the end of the chain. A torn last line is ended, and stays. */
CX_MUST_CHECK bool node_chain_open(const char *path, node_chain **chain, cx_err *err);
void node_chain_close(node_chain **owner);
/* Sets "prev" in the entry, and appends it durably. max_bytes is for all files together. */
CX_MUST_CHECK bool node_chain_append(node_chain *chain, json_t *entry, int64_t max_bytes,
                                     cx_err *err);

/* Appends the paths of the full files, oldest first. PATH has a slash. */
CX_MUST_CHECK bool node_chain_list_full(const char *path, cx_list *files, cx_err *err);
/* Returns the number of a full file. */
int64_t node_chain_file_number(const char *file);
void node_chain_hash_line(cx_bytes line, char hash[NODE_CHAIN_HASH_SIZE]);
