/* Ids on stdin: which ids the JSON of one command names for the next (doc/pipelines.md).
 *
 * Pure: works on a text that the caller has read. */
#pragma once

#include "base/json.h"

enum {
    CX_IDS_BYTES_MAX = 64 * 1024 * 1024,
    CX_IDS_MAX = 10000,
};

/* A kind of thing that has ids. Texts that are lists have blanks between their words. */
typedef struct cx_id_kind {
    const char *name;
    const char *listing; /* the command that lists them */
    const char *lists;   /* keys of the arrays that hold them; other kinds refuse the first */
    const char *fields;  /* keys of an object's id */
    const char *marks;   /* keys that tell its objects from others that have such a field */
    const char *places;  /* FIELD:OPTION: what says where the thing is, and the option for that */
    const char *pattern; /* of an id; NULL: that of cx_check_id */
    bool may_be_bare;    /* the pattern tells an id from garbage, so it needs no JSON around it */
} cx_id_kind;

extern const cx_id_kind cx_id_kinds[]; /* ends with {0} */

/* The kind that a name or a placeholder of the help begins with: "node", "NODE_ID|ADDR". NULL: none. */
const cx_id_kind *cx_id_kind_find(const char *text);

typedef struct cx_ids_query {
    const cx_id_kind *kind;
    const cx_list *options; /* the places that are wanted, by their options; NULL: none */
    bool needs_objects;     /* a JSON string is not enough */
    bool takes_hosted;      /* nodes: the object of an agent, say, stands for its node */
    bool needs_input; /* the input of a command that has failed is an error, and not "no work" */
} cx_ids_query;

/* Reads any number of JSON values: documents with a list, arrays, objects, strings. *found is an array, maybe empty, of
 * {"id", "item": its object or string, "place": {OPTION: value}}. The same id in the same place counts once. Whatever
 * is no id of this kind fails with exit status 65 and names its line. With needs_input, a blank text is NOT_FOUND. */
CX_MUST_CHECK bool cx_ids_parse(cx_bytes text, const cx_ids_query *query, json_t **found,
                                cx_err *err);
