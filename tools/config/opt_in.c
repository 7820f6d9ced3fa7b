/* opt-in and opt-out: whether root on this host follows the cluster's settings and signed steps. */
#include <ctype.h>
#include <string.h>
#include <unistd.h>

#include <openssl/x509.h>

#include "api/own_ca.h"
#include "base/io.h"
#include "base/secret.h"
#include "base/time.h"
#include "commands.h"
#include "config/settings.h"
#include "config/workstation.h"
#include "follow/state.h"
#include "follow/versions.h"
#include "pki/authority.h"
#include "pki/token.h"
#include "settings/exposure.h"
#include "settings/trust.h"

enum { SYNC_MS = 30000 };

struct opt_in_options {
    const char *fingerprint;
    const char *token_file;
    bool same_cluster;
    bool force;
};

static const cx_option options[] = {
    {"fingerprint", CX_TEXT(struct opt_in_options, fingerprint), "SHA256", NULL,
     "of the CA's certificate, as `caxton config opt-in` prints it on the CA's host"},
    {"token-file", CX_TEXT(struct opt_in_options, token_file), "FILE", NULL,
     "take the fingerprint from this join token, which may be used up; -: stdin"},
    {"same-cluster", CX_FLAG(struct opt_in_options, same_cluster), NULL, NULL,
     "this CA has replaced the pinned one, so the settings stay in force"},
    {"force", CX_FLAG(struct opt_in_options, force), NULL, NULL,
     "opt in although the node's user can reach the CA's key, or files that root relies on"},
    {0},
};

static bool advise_fingerprint(cx_err *err)
{
    return cx_hint(err, "on the CA's host, `sudo caxton config opt-in` prints the fingerprint, and "
                        "so does `sudo caxton security ca-status`; give it with --fingerprint");
}

/* A user who owns the whole cluster, as with local-cluster, needs no root. */
static bool advise_root(cx_err *err)
{
    return (err->code == CX_PERMISSION || err->code == CX_CANT_CREATE) && geteuid() != 0 &&
           cx_hint(err, "run it with sudo");
}

/* Also as openssl prints it: in capitals, with colons. */
static bool parse_fingerprint(const char *text, char wanted[CX_FINGERPRINT_SIZE], cx_err *err)
{
    size_t size = 0;

    for (; *text != '\0'; text++) {
        if (*text == ':' || isspace((unsigned char)*text))
            continue;
        if (!isxdigit((unsigned char)*text) || size == CX_FINGERPRINT_SIZE - 1)
            break;
        wanted[size++] = (char)tolower((unsigned char)*text);
    }
    return (*text == '\0' && size == CX_FINGERPRINT_SIZE - 1) ||
           cx_fail(err, CX_USAGE, "--fingerprint: not a SHA-256 of 64 hex digits") ||
           advise_fingerprint(err);
}

/* wanted stays "" if no option gives a fingerprint. */
static bool read_fingerprint(const struct opt_in_options *option, char wanted[CX_FINGERPRINT_SIZE],
                             cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    CX_AUTO(cx_token_wipe) cx_token token = {0};

    if (option->fingerprint != NULL && option->token_file != NULL)
        return cx_fail(err, CX_USAGE, "give --fingerprint or --token-file, not both");
    if (option->token_file == NULL)
        return option->fingerprint == NULL || parse_fingerprint(option->fingerprint, wanted, err);
    if (!cx_read_file(option->token_file, 2 * CX_TOKEN_TEXT_MAX, &text, err))
        return false;

    cx_bytes line = cx_secret_line(cx_buffer_bytes(&text));
    CX_AUTO(cx_free_secret)
    char *word = line.size > 0 ? cx_strndup((const char *)line.data, line.size) : cx_strdup("");

    if (!cx_token_parse(word, &token, err))
        return cx_wrap(err, "--token-file");
    memcpy(wanted, token.ca_sha256, CX_FINGERPRINT_SIZE);
    return true;
}

/* The authority with this fingerprint in a file that anybody may have written; with "", the file's first
 * one, and wanted is set. NULL: none. Caller owns. */
static X509 *find_authority(const char *path, char wanted[CX_FINGERPRINT_SIZE])
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;
    cx_err ignored;

    cx_read_plain_file(path, CX_CERTS_BYTES_MAX, &pem);
    if (pem.size == 0 || !cx_certs_from_pem(cx_buffer_bytes(&pem), path, &certs, &ignored))
        return NULL;
    if (wanted[0] == '\0')
        cx_cert_fingerprint(sk_X509_value(certs, 0), wanted);
    for (int i = 0; i < sk_X509_num(certs); i++) {
        char fingerprint[CX_FINGERPRINT_SIZE];

        cx_cert_fingerprint(sk_X509_value(certs, i), fingerprint);
        if (strcmp(fingerprint, wanted) == 0 && cx_is_authority(sk_X509_value(certs, i)))
            return sk_X509_delete(certs, i);
    }
    return NULL;
}

/* What to pin: all authorities of this host's CA, else only the one with the fingerprint, because the node's
 * user may have added others to its file. The CA names the rest at the first refresh. */
static bool choose_authorities(const cx_config *config, bool has_fingerprint,
                               char wanted[CX_FINGERPRINT_SIZE], cx_buffer *pem, cx_err *err)
{
    CX_AUTO(cx_free) char *of_ca = cx_path_join(config->ca_dir, "ca.crt");
    CX_AUTO(cx_free) char *of_node = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_cert_free) X509 *authority = NULL;
    const char *unproven;

    if (!has_fingerprint && !api_has_own_ca(config, &unproven, err))
        return unproven == NULL &&
               (cx_fail(err, CX_USAGE,
                        "the CA is not on this host: --fingerprint or --token-file is needed") ||
                advise_fingerprint(err));
    if (!has_fingerprint)
        return cx_read_file(of_ca, CX_CERTS_BYTES_MAX, pem, err) &&
               settings_trust_check_server(config, of_ca, err);
    authority = find_authority(of_node, wanted);
    if (authority == NULL)
        return cx_fail(err, CX_CERT_INVALID, "%s has no CA with the fingerprint %s", of_node,
                       wanted) ||
               advise_fingerprint(err);
    return cx_cert_to_pem(authority, pem, err);
}

/* Whether one of the authorities has countersigned the version, or has certified its signer. */
static bool is_under(const settings_version *version, STACK_OF(X509) * authorities)
{
    const json_t *countersignature = json_object_get(version->package, "countersignature");
    char id[CX_KEY_ID_SIZE];

    for (int i = 0; i < sk_X509_num(authorities); i++) {
        X509 *authority = sk_X509_value(authorities, i);

        cx_key_id(X509_get0_pubkey(authority), id);
        if (cx_json_has_text(countersignature, "authority", id) ||
            cx_order_is_under(json_object_get(version->package, "order"), authority))
            return true;
    }
    return false;
}

/* The settings of another CA would come into force again, outrank the new cluster's, and give it their secrets. And the timers
 * may have changed while the host was out, so the hook must run again. */
static bool pin_anew(const cx_run *run, const cx_config *config, cx_bytes pem, cx_err *err)
{
    const cx_log log = {.program = "cx-config", .level = CX_ERROR, .fd = cx_log_fd()};
    CX_AUTO(cx_free) char *state = cx_settings_path(config, "state.json");
    CX_AUTO(cx_free) char *name = cx_format("earlier-%lld", (long long)cx_wall_ms());
    CX_AUTO(cx_free) char *aside = cx_settings_path(config, name);
    CX_AUTO(cx_certs_free) STACK_OF(X509) *authorities = NULL;
    CX_AUTO(settings_version_free) settings_version current = {0};
    CX_AUTO(cx_fd_close) int lock = -1;

    if (!cx_exists(state))
        return settings_trust_pin(config, pem, err); /* no follower has ever run */
    if (!cx_certs_from_pem(pem, "ca.crt", &authorities, err) ||
        !follow_store_lock(config, &lock, err) || !follow_store_current(config, &current, err))
        return false;
    if (current.manifest != NULL && !is_under(&current, authorities)) {
        if (!follow_store_set_aside(config, aside, err))
            return false;
        cx_remark(run, "this host had the settings of another CA: they are kept in %s", aside);
    }
    follow_state_update(&(follow_request){.config = config, .log = &log},
                        json_pack("{s:n, s:n, s:n, s:o*}", "finished_id", "failed",
                                  "countersigned_by", "hook_started",
                                  current.manifest != NULL ? json_true() : NULL));
    return settings_trust_pin(config, pem, err);
}

/* Neither failure undoes the opt-in: bootstrap opts in before the daemons run. */
static void catch_up(const cx_run *run, const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *request = json_pack("{s:s}", "op", "sync"), *answer = NULL;
    cx_err problem;

    if (!settings_trust_refresh(config, NULL, &problem))
        cx_remark(run, "root learns of revocations only from the node until the CA answers: %s",
                  problem.message);
    if (!cx_settings_ask(config, request, cx_timeout_for(run, SYNC_MS), &answer, &problem))
        cx_remark(run, "this host has not fetched the settings yet: %s", problem.message);
}

static bool opt_in(cx_run *run, const void *parsed, cx_err *err)
{
    const struct opt_in_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    char wanted[CX_FINGERPRINT_SIZE] = "";
    bool took_identity = false;

    if (!cx_need_host(run->config_path, err) || !read_fingerprint(option, wanted, err) ||
        !config_load(run, &config, err))
        return false;

    CX_AUTO(cx_free) char *pinned_path = cx_settings_path(config, SETTINGS_TRUST_CA);
    /* A CA that does not count may still be the one to be pinned, and its key within the node's reach. */
    const char *ca_dir = config->unproven_ca_dir ?: config->ca_dir;
    CX_AUTO(cx_free) char *ca_key = cx_path_join(ca_dir, "ca.key");
    CX_AUTO(cx_free) char *ca_cert = cx_path_join(ca_dir, "ca.crt");
    bool has_ca = cx_exists(ca_key), has_fingerprint = wanted[0] != '\0';
    CX_AUTO(cx_cert_free) X509 *pinned = find_authority(pinned_path, wanted);
    CX_AUTO(cx_cert_free) X509 *own = has_ca ? find_authority(ca_cert, wanted) : NULL;

    has_ca = own != NULL; /* the key of another CA opens nothing here */
    if ((!option->force && !settings_check_exposure(config, has_ca ? ca_dir : NULL, err)) ||
        (pinned == NULL && !choose_authorities(config, has_fingerprint, wanted, &pem, err)) ||
        (has_ca && !settings_protect_identity(config, run->dry_run, &took_identity, err)) ||
        (pinned == NULL && !run->dry_run &&
         !(option->same_cluster && cx_settings_opted_in(config)
               ? settings_trust_pin(config, cx_buffer_bytes(&pem), err)
               : pin_anew(run, config, cx_buffer_bytes(&pem), err))))
        return advise_root(err);
    if (took_identity)
        cx_remark(
            run,
            "backup/identity.txt opens backups that hold the CA's key, so only root may read it. "
            "Run drills on this host as root: sudo caxton backup drill");
    if (pinned == NULL && !run->dry_run)
        catch_up(run, config);

    CX_AUTO(cx_json_free)
    json_t *document = json_pack("{s:b, s:s, s:s}", "changed", pinned == NULL || took_identity,
                                 "node_id", config->node_id, "fingerprint_sha256", wanted);

    return cx_emit(run, document, err);
}

/* The files of the version in force that no local file hides. */
static json_t *list_losses(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *manifest = cx_settings_current(config);
    json_t *losses = json_array();
    const json_t *file;
    size_t i;

    json_array_foreach (json_object_get(manifest, "files"), i, file) {
        CX_AUTO(cx_free)
        char *local = cx_config_beside(config, cx_json_text_or_empty(file, "path"));

        if (!cx_exists(local))
            json_array_append(losses, json_object_get(file, "path"));
    }
    return losses;
}

/* Only trust/ca.crt goes. The versions, the revocations and the records of steps stay, so that a host that
 * opts in again takes no older version and repeats no step. */
static bool opt_out(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;

    (void)parsed;
    if (!config_load(run, &config, err))
        return false;

    bool changed = cx_settings_opted_in(config);
    CX_AUTO(cx_json_free) json_t *losses = list_losses(config);
    CX_AUTO(cx_json_free)
    json_t *document = json_pack("{s:b, s:s, s:O}", "changed", changed, "node_id", config->node_id,
                                 "lost", losses);

    if (changed && !run->dry_run && !settings_trust_unpin(config, err))
        return advise_root(err);
    if (json_array_size(losses) > 0)
        cx_remark(run, "this host does without the files in `lost`, and so without their "
                       "receivers, checks and "
                       "backups. Put what it needs beside config.yaml, then run: sudo caxton "
                       "maintenance schedule");
    if (changed && strcmp(config->ca_url, config->configured_ca_url) != 0)
        cx_remark(run, "the CA has moved: set ca_url in %s to %s", config->path, config->ca_url);
    return cx_emit(run, document, err);
}

const cx_command config_opt_in = {
    .name = "opt-in",
    .summary = "let the cluster's owners change this host's settings and order steps on it",
    .description = "Root pins the cluster's CA. From then on, every owner is root on this host. On "
                   "the CA's host no "
                   "option is needed, and the answer has the fingerprint for the other hosts. On a "
                   "host that has "
                   "opted in, another fingerprint replaces the pinned CA. It refuses if the node's "
                   "user can reach "
                   "the CA's key, and on the CA's host it gives backup/identity.txt to root.",
    .options = options,
    .options_size = sizeof(struct opt_in_options),
    .changes = true,
    .run = opt_in,
};

const cx_command config_opt_out = {
    .name = "opt-out",
    .summary = "stop following the cluster's settings and signed steps on this host",
    .description =
        "Only local and installed files count afterwards. `lost` names the files of the "
        "settings for which this host has no local file. Procedures reach the host by ssh.",
    .changes = true,
    .run = opt_out,
};
