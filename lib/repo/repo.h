/* A repository: the backups of one node of one cluster at one destination.
 * doc/contributing/backup-format.md names its objects. It can hold backups of both formats. */
#pragma once

#include "repo/earlier_keys.h"
#include "repo/format/manifest.h"
#include "repo/format/segments.h"
#include "repo/store/dest.h"
#include "seal/minisign.h"

/* The format in repo.json is 1, whichever format its backups have. */
enum { CX_REPO_FORMAT = 1, CX_REPO_BACKUPS_MAX = 100000 };
enum { CX_REPO_FUTURE_MS = 5 * 60 * 1000 }; /* a date that is less far ahead counts as now */

typedef struct cx_catalog cx_catalog;
typedef struct cx_search cx_search;
typedef struct cx_view cx_view;

typedef struct cx_repo {
    cx_dest *dest;
    char *dest_text; /* as it was given: with credentials_file, which cx_dest_name leaves out */
    char *cluster, *node_id;
    /* Which backups are meant: those of this service, or of these folders; NULL: the node's own. */
    char *name;
    /* When there is no name and the node has no backups of its own, the name of the others is taken, if they have the
     * same. */
    bool finds_name;
    /* Set by a writer: it is the right storage, even if it lacks all backups that the name's cache remembers. */
    bool is_expected;
    char *missed_id;    /* the last of those backups, if a writer was refused for their lack */
    bool is_known;      /* its format was looked at */
    bool has_repo_json; /* that was read */
    cx_earlier_keys stated_keys;     /* of repo.json: they prove only that a manifest is intact */
    cx_earlier_keys earlier_keys;    /* one with a list signs nothing else, also as the given key */
    cx_earlier_keys taken_back_keys; /* see repo/taken_back.h */
    char *taken_back_cache;
    /* Set by a reader: a manifest may be signed by an earlier key instead of the given one. A writer builds only on its own. */
    bool accepts_earlier_keys;
    bool has_used_earlier_key; /* for the manifest that was checked last */
    /* Set by a reader: the same host's repositories at other destinations, which may have what this one lacks. Borrowed. */
    struct cx_repo **others;
    size_t other_count;
    cx_catalog *catalog; /* see repo/catalog.h; NULL until it is needed */
    cx_search *search;   /* see repo/search.h; NULL: none */
    cx_view *view;       /* see repo/view.h; set by a timed run, and borrowed */
} cx_repo;

/* Whose repository it is. What is NULL is looked for at the destination: this host's own if it is there, else the
 * only one. */
typedef struct cx_repo_owner {
    const char *cluster, *node_id;
    const char *own_cluster, *own_node_id;
} cx_repo_owner;

/* A backup as a listing tells it, before anything of it was read. */
typedef struct cx_stored_backup {
    char *id;
    char *name; /* as in cx_repo */
    int format;
    bool is_complete; /* a signature is there, alone or in the spare */
    bool has_manifest, has_signature, is_removed;
    bool is_future;                  /* by its date, it has not been made yet */
    bool is_taken_back;              /* see repo/taken_back.h */
    int64_t spare_bytes, pair_bytes; /* the pair is the manifest and its signature */
    int64_t index_bytes;             /* of format 1; 0: there is no index */
    size_t accepted_loss;            /* a person knows that it lacks so many pieces */
    int64_t created_ms; /* when it was made, to the second: by its id, which is signed with it */
    int64_t
        arrived_ms; /* of its first signature, by the storage's clock; of an incomplete one: of the
                           last object that came. A copy arrives anew */
} cx_stored_backup;

typedef struct cx_stored_backups {
    cx_stored_backup *items; /* those from the future first, the newest last */
    size_t count;
} cx_stored_backups;

CX_MUST_CHECK bool cx_repo_open(const char *dest, const cx_repo_owner *owner, cx_repo **repo,
                                cx_err *err);
void cx_repo_close(cx_repo **owner);
/* Reads this host's earlier keys, if the repository is this node's. A lock of another host from before such a key was replaced
 * is dead. */
void cx_repo_read_earlier_keys(cx_repo *repo, const char *key_folder, const char *own_node_id);
/* Reads the key that the caller names. It alone counts then, and for what its own file says. */
CX_MUST_CHECK bool cx_repo_trust_only(cx_repo *repo, const char *key_file, cx_minisign_public *key,
                                      cx_err *err);
/* The key of an object: cx_repo_key(repo, "backups/%s/%s", id, name). Caller owns. */
char *cx_repo_key(const cx_repo *repo, const char *format, ...) CX_PRINTF(2, 3);

/* The key of an object of a backup, such as "manifest.json". Caller owns. */
char *cx_repo_backup_key(const cx_repo *repo, int format, const char *id, const char *name);

/* Makes destination and repo.json unless they are there; refuses a newer format (CONFIG). An earlier key there gives way
 * to this one. */
CX_MUST_CHECK bool cx_repo_prepare(cx_repo *repo, const cx_minisign_public *sign_key,
                                   int64_t wall_ms, cx_err *err);
/* The key in repo.json: proves that what is signed is whole, not who signed it. The earlier keys there are
 * accepted, too. NOT_FOUND when there is no repository. */
CX_MUST_CHECK bool cx_repo_sign_key(cx_repo *repo, cx_minisign_public *sign_key, cx_err *err);

/* These, and reading a manifest, refuse a newer format (CONFIG). A repo.json that is lost or damaged
 * keeps nobody from what is stored. */
CX_MUST_CHECK bool cx_repo_check_format(cx_repo *repo, cx_err *err);
CX_MUST_CHECK bool cx_repo_backups(cx_repo *repo, cx_stored_backups *backups, cx_err *err);
/* The same, whatever their names. */
CX_MUST_CHECK bool cx_repo_all_backups(cx_repo *repo, cx_stored_backups *backups, cx_err *err);
/* The same, with those of a move that was taken back. */
CX_MUST_CHECK bool cx_repo_every_backup(cx_repo *repo, cx_stored_backups *backups, cx_err *err);
/* NOT_FOUND when the destination has neither repo.json nor a backup of this node: the path is wrong, or its disk is not
 * mounted. */
CX_MUST_CHECK bool cx_repo_check_exists(cx_repo *repo, cx_err *err);
/* Adds each name once, in the order of their first backups. The node's own backups have none. */
void cx_stored_names(const cx_stored_backups *all, cx_list *names);
/* Finds the name, if that is to be done; USAGE when there are several. */
CX_MUST_CHECK bool cx_repo_find_name(cx_repo *repo, const cx_stored_backups *all, cx_err *err);
bool cx_stored_has_name(const cx_stored_backup *backup, const char *name);
bool cx_repo_has_name(const cx_repo *repo, const cx_stored_backup *backup);
/* With finds_name: whether no name was given, and there is no backup of the node that would be meant instead. */
bool cx_repo_is_name_open(const cx_repo *repo, const cx_stored_backups *all);
/* The newest last. */
void cx_stored_backups_sort(cx_stored_backups *backups);
void cx_stored_backups_free(cx_stored_backups *backups);

/* Reads a manifest from any copy that the key has signed (else it fails as cx_minisign_verify does), and that is of this id, node
 * and cluster (CORRUPT). text (may be NULL) gets its bytes.
 * Without a key it prefers a copy that an earlier key or one of repo.json has signed. If there is none, has_signer is false: such
 * a manifest may be shown, and must decide nothing. */
CX_MUST_CHECK bool cx_repo_manifest(cx_repo *repo, const char *id, const cx_minisign_public *key,
                                    cx_manifest **manifest, cx_buffer *text, cx_err *err);
/* Whether a signature of exactly this text has arrived before a time. A listing can't tell: one copy may have been replaced. */
bool cx_repo_had_manifest(cx_repo *repo, const char *id, const cx_minisign_public *key,
                          cx_bytes text, int64_t before_ms);

typedef struct cx_manifest_flaw {
    char object[CX_DEST_KEY_MAX]; /* its key; "": all copies are intact */
    cx_err reason;
} cx_manifest_flaw;

/* Reads all copies of a manifest, and stores a damaged or missing one again. Fails when none is signed. */
CX_MUST_CHECK bool cx_repo_mend_manifest(cx_repo *repo, const char *id,
                                         const cx_minisign_public *key, bool dry_run,
                                         cx_manifest_flaw *flaw, cx_err *err);
/* Mends the backups of the repository's name whose copies differ, as far as the storage allows. In a directory it compares their
 * bytes, elsewhere their listed sizes. */
void cx_repo_mend_manifests(cx_repo *repo, const cx_stored_backups *stored,
                            const cx_minisign_public *key);
CX_MUST_CHECK bool cx_repo_copy_manifest(cx_repo *from, cx_repo *to, const char *id,
                                         const cx_minisign_public *key, cx_err *err);
/* Signs a manifest and stores its copies; but only what cx_repo_manifest will be able to read. */
CX_MUST_CHECK bool cx_repo_put_manifest(cx_repo *repo, const cx_manifest *manifest,
                                        const cx_minisign_secret *sign_key, cx_err *err);
/* All segments of format 1 that are stored: id and stored_bytes; the slot's mark is the time of arrival. */
CX_MUST_CHECK bool cx_repo_segments(cx_repo *repo, cx_segments **segments, cx_err *err);

/* Whether the failure of a read is a finding about what is stored, and not one of the way to it. */
bool cx_repo_is_damage(const cx_err *err);
