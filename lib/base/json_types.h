/* Holds a document against the types of its schema in share/schemas, so that whoever reads a number gets a number. A shell
 * runs text that it finds in a place of arithmetic, and other hosts choose much of what the tools print.
 *
 * Only types are checked. A field that is missing, null or unknown passes, and so does a new word of an enum: that is what
 * nodes of earlier and later releases answer. The build makes the table of types (scripts/schema-types.jq).
 *
 * Pure. */
#pragma once

#include "base/json.h"

/* The types of one schema; static. Empty: there is no such schema, and every document passes. */
typedef struct cx_json_types {
    cx_bytes text;
} cx_json_types;

/* name: of a file in share/schemas, without ".json"; or "METHOD /path" of a route of node-answers.json. A query after the
 * path does not count. */
cx_json_types cx_json_types_find(const char *name);
/* Those of what a command prints: of "cx-ca" and "token list", cx-ca-token-list.json. */
cx_json_types cx_json_types_of_command(const char *program, const char *command);

/* Fails with PROTOCOL. The message names the field, and has nothing of its value. */
CX_MUST_CHECK bool cx_json_types_check(cx_json_types types, const json_t *document, cx_err *err);
/* The same for a node's answer. In a record that the node only passes on (its schema says "x-relayed": true), a wrong field is
 * removed instead: otherwise the record's author could make the answers of all nodes invalid. */
CX_MUST_CHECK bool cx_json_types_admit(cx_json_types types, json_t *answer, cx_err *err);
/* As cx_json_types_check, for output: any number of documents, and nothing else but white space. Without types, any bytes pass. */
CX_MUST_CHECK bool cx_json_types_check_text(cx_json_types types, cx_bytes text, cx_err *err);
