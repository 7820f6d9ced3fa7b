/* One backup as a part of the view of a host (command/host_view.h): the paths for which it speaks.
 *
 * A backup *covers* a path if it would have it, had the path existed. Paths are as backups write them, without a first slash. */
#pragma once

#include "command/source.h"
#include "repo/files/exclude.h"

typedef struct cx_host_layer {
    cx_manifest *manifest;
    char *name;                /* NULL: the node's own backup */
    cx_repo *repo;             /* that has given the manifest; the source's */
    bool has_used_earlier_key; /* as in cx_repo */
    bool is_described;         /* a service file has said what it saves, and not --path */
    bool is_rest;              /* of the host */
    cx_list
        roots; /* what it is a backup of, as far as the source's path can be there; "": everything */

    /* What it leaves out below them, once cx_host_layer_read_rules was called: */
    bool has_rules;
    json_t *facts;       /* host.json of the rest; else NULL */
    json_t *description; /* the service file of another backup; else NULL */
    cx_list holes;       /* paths */
    cx_exclude exclude;  /* patterns */
    bool is_vague;  /* it leaves out more, and does not say what: so it covers only what it has */
    cx_list links;  /* of the rest: its links by which a service's backup has reached its files */
    cx_list linked; /* where those files really are */

    /* What it could not read. Until cx_host_layer_read_missing is called, none of that is named. */
    cx_map *missing;       /* paths; NULL: none */
    int64_t unnamed_count; /* further faults */
    bool is_unsure;        /* they may be any of its paths */

    /* The view's: */
    cx_map *
        fills; /* it is only for these paths, which later backups of its name could not read; NULL: it is for all */
    char *top; /* they are at or below this path */
    bool has_path; /* the view takes something of the source's path from it */
    size_t
        overruled; /* files of it that a newer backup by --path lacks, perhaps only by --exclude */
    cx_content_index part; /* its entries within the index of the view; borrowed */
} cx_host_layer;

/* Takes a manifest that the source has just read. */
cx_host_layer cx_host_layer_of(const cx_source *source, cx_manifest *manifest);
void cx_host_layer_free(cx_host_layer *layer);
/* Sets `roots`. With the host's key for names (may be NULL), that needs no request. */
CX_MUST_CHECK bool cx_host_layer_find_roots(cx_source *source, const cx_naming *names,
                                            cx_host_layer *layer, cx_err *err);
/* Reads a file of the component `description`. CORRUPT also if the backup has none of that path. */
CX_MUST_CHECK bool cx_host_layer_read_file(cx_source *source, const cx_host_layer *layer,
                                           const char *path, cx_buffer *text, cx_err *err);
/* Reads what the backup leaves out, once. If that fails, it remarks on it, and the layer is vague. */
void cx_host_layer_read_rules(cx_source *source, cx_host_layer *layer);
/* Makes the rest give way at a root of a service that it covers only as it seems: the service file has named the directory by a
 * link, and the rest has left out where that leads. */
void cx_host_layer_follow_links(cx_source *source, cx_host_layer *rest, const char *root);
/* Finds out which paths the backup could not read, once. That costs nothing if it has read all. */
void cx_host_layer_read_missing(cx_source *source, cx_host_layer *layer);
/* Asks only its roots and rules. */
bool cx_host_layer_covers(const cx_host_layer *layer, const char *path, bool is_folder);
/* Tells whether it covers the path, could read it, and is in the view for it. */
bool cx_host_layer_decides(const cx_host_layer *layer, const char *path, bool is_folder);
/* Returns the value of the path, or of the innermost directory above it that the map has; NULL: none. The map may be NULL. */
void *cx_host_find_above(const cx_map *paths, const char *path);
