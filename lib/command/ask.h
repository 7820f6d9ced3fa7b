/* Commands that ask nodes and print what they say. The usual one is a path, a view and one call:
 *
 *   static json_t *view(const cx_run *run, const void *options, const cx_api_scope *scope,
 *                       const cx_gathered *gathered) { … }
 *   static bool stats(cx_run *run, const void *target, cx_err *err)
 *   {
 *       return cx_ask_all(run, target, "/api/v1/queues", view, NULL, err);
 *   }
 */
#pragma once

#include "api/gather.h"
#include "cli/cli.h"

/* The options of a command that has --node and --all alone; its options struct is a cx_target. */
extern const cx_option cx_target_options[];

/* What a client command works with. */
typedef struct cx_api_scope {
    cx_config *config;
    cx_api *api;
    cx_api_nodes nodes;
    int64_t timeout_ms; /* of one call */
} cx_api_scope;

CX_MUST_CHECK bool cx_api_scope_open(const cx_run *run, const cx_target *target,
                                     cx_api_scope *scope, cx_err *err);
void cx_api_scope_close(cx_api_scope *scope);

/* Makes the document to print of what the nodes answered. New reference. */
typedef json_t *cx_ask_view(const cx_run *run, const void *options, const cx_api_scope *scope,
                            const cx_gathered *gathered);

/* GET path of all nodes, and prints the view of their answers. Nodes that did not answer stand under
 * "errors", and the exit status is 1. */
CX_MUST_CHECK bool cx_ask_all(cx_run *run, const cx_target *target, const char *path,
                              cx_ask_view *view, const void *options, cx_err *err);
/* GET path of a thing that one node has, and prints that one's answer. The hint (NULL:
 * none) is for who asked a single node in vain. */
CX_MUST_CHECK bool cx_ask_one(cx_run *run, const cx_target *target, const char *path,
                              const char *hint, cx_err *err);
