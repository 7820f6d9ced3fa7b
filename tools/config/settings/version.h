/* A version of the cluster's settings: its files, and the package in which it travels.
 *
 * Package, format 1: {"order", "countersignature"?, "salt", "files": {PATH: base64}}. The text of the order (pki/order.h)
 * is the manifest: {"kind":"settings","format":1,"cluster","epoch","version","fence","parent","by","at","message"?,
 * "files":[{"path","size","sha256","executable"}],"changes":[{"path","change"}],"recovery"?}; config/settings.h explains
 * "recovery". The id of a version is the SHA-256 of that text.
 * The digest of a secret is keyed with the salt, so that whoever reads the manifest can't test guesses.
 * A package for somebody who is no owner lacks the salt and the secrets. */
#pragma once

#include "base/json.h"
#include "pki/trust.h"

enum {
    SETTINGS_BYTES_MAX = 4 * 1024 * 1024,   /* of all files of a version */
    SETTINGS_FILES_MAX = 500,               /* so that the manifest fits into an order */
    SETTINGS_NAME_MAX = 100,                /* bytes of a file's name */
    SETTINGS_MESSAGE_MAX = 500,             /* bytes */
    SETTINGS_PACKAGE_MAX = 8 * 1024 * 1024, /* bytes of a package as JSON */
    SETTINGS_ID_SIZE = 65,
};

typedef struct settings_file {
    char *path;        /* "policies/alerts.yaml" */
    cx_buffer content; /* empty if is_withheld */
    bool is_executable;
    bool is_withheld; /* the manifest names the file, but the package does not have it */
} settings_file;

/* Sorted by path. {0} is empty. */
typedef struct settings_files {
    settings_file *items;
    size_t count;
} settings_files;

/* The caller owns all of it, and frees it with settings_version_free, also after a failure. {0} is "no version". */
typedef struct settings_version {
    json_t *package; /* as it came, without unknown fields; the owner may set "countersignature" */
    json_t *manifest;
    char id[SETTINGS_ID_SIZE];
    const char *parent; /* id, borrowed from the manifest; "" for the first version */
    int64_t number;     /* "version": 1, 2, 3 */
    int64_t epoch, fence;
    settings_files files;
    bool is_whole; /* no file is withheld: only such a version can be put in force */
} settings_version;

/* INVALID unless the path is policies/NAME.yaml, services/NAME.yaml, secrets/NAME, files/NAME or files/runbooks/NAME.
 * NAME has A-Z a-z 0-9 . _ - @ + and begins with a letter, a digit or _. */
CX_MUST_CHECK bool settings_check_path(const char *path, cx_err *err);
bool settings_is_secret(const char *path);

/* Adds an empty file at its place in the order; the pointer is valid until the next call. */
settings_file *settings_files_add(settings_files *files, const char *path);
const settings_file *settings_files_find(const settings_files *files,
                                         const char *path); /* or NULL */
void settings_files_free(settings_files *files);
/* [{"path","change"}], where change is added, changed or removed. A withheld file counts as changed. New reference. */
json_t *settings_files_changes(const settings_files *before, const settings_files *after);

/* Reads a package from anybody. It checks the manifest, every path, the limits, and each content against its digest, but
 * no signature. An object with "order" alone, such as a node's GET /api/v1/settings, gives a version whose files are all
 * withheld. INVALID, TOO_LARGE, CORRUPT. */
CX_MUST_CHECK bool settings_version_parse(const json_t *package, settings_version *version,
                                          cx_err *err);
/* Whether the version is of this cluster, and either countersigned by an authority of the trust, or signed by an owner who
 * is valid at now_ms. PERMISSION, REVOKED, CERT_EXPIRED, CERT_INVALID. */
CX_MUST_CHECK bool settings_version_verify(const settings_version *version, const cx_trust *trust,
                                           const char *cluster, int64_t now_ms, cx_err *err);
/* By rank, which is (epoch, fence): below 0 if a is older than b. "No version" is older than all. */
int settings_version_compare(const settings_version *a, const settings_version *b);
void settings_version_free(settings_version *version);

typedef struct settings_draft {
    const char *cluster;
    const settings_version *parent; /* {0} for the first version */
    const settings_files *files;
    int64_t lease_fence; /* the version's fence is this, or the parent's + 1 if that is more */
    bool starts_epoch;   /* it outranks all versions of the parent's epoch */
    const char *by;
    const char *message; /* NULL: none */
    bool
        is_whole; /* a directory was applied as it is; else the version is a change to its parent */
    int64_t at_ms;
    json_t *recovery;       /* NULL: the parent's, so that no directory can drop a kit */
    const char *cert, *key; /* PEM files of the signer */
} settings_draft;

/* Makes and signs the next version. */
CX_MUST_CHECK bool settings_version_make(const settings_draft *draft, settings_version *version,
                                         cx_err *err);
