/* The manifest of a backup: what it is, and where its content is (doc/contributing/backup-format.md).
 *
 * A document from outside until its signature was checked, and hostile even then (a node can be
 * stolen): everything is bounded and validated when it is parsed.
 *
 * Pure: no I/O. */
#pragma once

#include "base/json.h"
#include "repo/format/pack.h"
#include "seal/minisign.h"

enum {
    CX_MANIFEST_FORMAT = 2,
    CX_MANIFEST_PIECES_MAX = 1000 * 1000 * 1000,      /* of all its indexes */
    CX_MANIFEST_SEGMENTS_MAX = 10 * 1000 * 1000,      /* of format 1 */
    CX_MANIFEST_MAX = 200 * CX_MANIFEST_SEGMENTS_MAX, /* bytes */
    CX_MANIFEST_COMPONENTS_MAX = 64,
    CX_BACKUP_ID_MAX = 200, /* a node's id and the name of a service have up to 64 each */
};

/* The components of what is not the node's: folders, what commands printed, and a service's description with the
 * files that it names. */
extern const char cx_manifest_files[], cx_manifest_streams[], cx_manifest_description[];

typedef struct cx_manifest_component {
    char *name;
    int64_t files, bytes;               /* regular files and their content */
    int64_t object_count, stored_bytes; /* of the segments or packs that it needs */
    cx_segment *segments;               /* format 1: in the order of the stream */
    size_t segment_count;
    cx_buffer lists; /* format 2: of cx_piece_id */
    cx_buffer uses;  /* a bit for each piece of the indexes, compressed */
} cx_manifest_component;

typedef struct cx_manifest_index {
    uint8_t name[CX_PACK_NAME_SIZE];
    int64_t stored_bytes, piece_count;
} cx_manifest_index;

/* What a backup of the component `files` could not read: see repo/missing_paths.h. */
typedef struct cx_manifest_missing {
    char *sealed;     /* the paths; NULL: they are not named, and nothing else is set */
    char *mark;       /* the same in backups that lack the same paths */
    int64_t since_ms; /* created_ms of the first backup in a row with this mark */
    int64_t others;   /* how many of `missing` are no paths */
} cx_manifest_missing;

typedef struct cx_manifest {
    int format;
    char *id, *type; /* full, incremental */
    char *parent;    /* the backup that unchanged files were taken over from, or NULL */
    char *cluster, *node_id, *version;
    int64_t created_ms; /* when reading began, by the node's clock */
    int64_t files, bytes;
    int64_t missing; /* entries that could not be read: the backup has all but these */
    cx_manifest_missing missing_paths;
    cx_age_recipients recipients; /* each can open it; a manifest of 0.1.0 names none */
    char *sealed_paths; /* what the component `files` is of, encrypted, in hex; NULL: not said */
    bool is_interim;    /* a timer has made it between the full hours */
    char *followed_by;  /* of dumps: the name that its run saves last; NULL: not said */
    cx_manifest_component *components;
    size_t component_count;
    cx_segment index;           /* format 1; the id is not used */
    cx_manifest_index *indexes; /* format 2 */
    size_t index_count;
    bool has_signer; /* its signature was checked, with this key */
    cx_minisign_public signer;
} cx_manifest;

/* 1 to CX_BACKUP_ID_MAX of A-Z a-z 0-9 . _ -, first a digit. INVALID else. */
CX_MUST_CHECK bool cx_check_backup_id(const char *id, cx_err *err);
/* "20251123T020000Z-node-1-full-1a2b", or "…-node-1-NAME-full-1a2b" of something else than the node
 * itself: then node_id is "node-1-NAME". Caller owns. */
char *cx_backup_id(int64_t wall_ms, const char *node_id, const char *type, uint16_t random);
/* The NAME in such an id; NULL: it has none. Caller owns. */
char *cx_backup_name(const char *id, const char *node_id);
/* Whether it is of a full one ("…-full-1a2b"). */
bool cx_backup_is_full(const char *id);
/* Whether it may be of an interim one, whose random digits are 0. Earlier releases drew that, too: only the manifest proves it. */
bool cx_backup_is_interim(const char *id);
/* The time in such an id, to the second; false when it has none. */
bool cx_backup_id_time(const char *id, int64_t *wall_ms);

void cx_manifest_free(cx_manifest **owner);
/* As it is stored; new reference. With as_shown, each component has `segments` and the whole an `index`, as in format 1. */
json_t *cx_manifest_to_json(const cx_manifest *manifest, bool as_shown);
/* The list `recipients` of a document, and back; none when it has no such list. */
json_t *cx_recipients_to_json(const cx_age_recipients *recipients);
CX_MUST_CHECK bool cx_recipients_parse(const json_t *document, cx_age_recipients *recipients,
                                       cx_err *err);
CX_MUST_CHECK bool cx_manifest_parse(cx_bytes text, const char *name, cx_manifest **manifest,
                                     cx_err *err);
const cx_manifest_component *cx_manifest_find(const cx_manifest *manifest, const char *component);
