/* issue: a certificate with its key for a node, an operator or a service, written to a folder.
 * The order is: the key, the record, the CA's files, the certificate. So until the last step the
 * old certificate (or none) is there, and the key always belongs to the certificate. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "ca/files/sender_config.h"
#include "ca/records/leaf.h"
#include "ca/records/withdraw.h"
#include "closed_ports.h"
#include "commands.h"
#include "config/config.h"
#include "config/sender.h"
#include "config/workstation.h"
#include "emit.h"
#include "pki/san.h"

struct issue_options {
    ca_key_options ca;
    ca_leaf_subject subject;
    cx_list sans;
    int64_t validity_ms;
    const char *key_type;
    const char *output;
    const char *kept_on;
    bool force;
    bool new_key;
};

static const cx_option options[] = {
    CA_LEAF_SUBJECT_OPTIONS(struct issue_options, subject),
    {"san", CX_LIST(struct issue_options, sans), "DNS:NAME|IP:ADDR", NULL,
     "more alternative names; a node has its own name anyway. Default: those of the certificate "
     "that is there"},
    {"validity", CX_DURATION(struct issue_options, validity_ms), "DUR", "90d",
     "how long it is valid, at most as long as the CA"},
    {"key-type", CX_CHOICE(struct issue_options, key_type), "p256|p384|ed25519", "p256",
     "kind of a new key; a key that is there is kept"},
    {"output", CX_TEXT(struct issue_options, output), "DIR", NULL,
     "directory for node.crt, node.key (operator.…, service.…), ca.crt and crl.pem; an operator "
     "also gets a config.yaml, and a sender a config.json"},
    {"kept-on", CX_TEXT(struct issue_options, kept_on), "HOST", NULL,
     "record that the key stays on this node's host: its recovery or its move revokes an owner's "
     "certificate. Default: this host, for an owner's ~/.config/caxton"},
    {"force", CX_FLAG(struct issue_options, force), NULL, NULL,
     "replace the certificate even if it is valid or belongs to somebody else"},
    {"new-key", CX_FLAG(struct issue_options, new_key), NULL, NULL,
     "also make a new key: until the command ends there is no certificate"},
    CA_KEY_OPTIONS(struct issue_options, ca),
    {0},
};

/* A certificate of somebody else is not overwritten unasked. */
static bool check_owner(const ca_store *store, const struct issue_options *option,
                        const ca_leaf_request *leaf_request, const ca_leaf_files *files, X509 *cert,
                        cx_err *err)
{
    cx_identity identity = {0};
    cx_err unused;

    if (option->force)
        return true;
    if (!cx_cert_identity(cert, &identity, &unused) ||
        identity.kind != leaf_request->identity.kind ||
        strcmp(identity.name, leaf_request->identity.name) != 0) {
        cx_fail(err, CX_EXISTS, "%s is the certificate of %s", files->cert,
                identity.name[0] != '\0' ? identity.name : "somebody else");
        return cx_hint(err, "choose another --output; --force replaces it");
    }
    if (!ca_store_has_signed(store, cert)) {
        cx_fail(err, CX_EXISTS, "%s is signed by another CA", files->cert);
        return cx_hint(err, "--force replaces it");
    }
    return true;
}

/* The certificate that is there, NULL when there is none. */
static bool read_current(const struct issue_options *option, const ca_leaf_files *files,
                         X509 **cert, cx_err *err)
{
    if (!cx_exists(files->cert) || cx_cert_read(files->cert, cert, err) || option->force)
        return true;
    return cx_hint(err, "--force replaces it");
}

/* Without --san and --force the names of the current certificate stay, and so do its agents without --sends-to. Otherwise a
 * remark tells which are lost. */
static void keep_names(cx_run *run, const struct issue_options *option, X509 *current,
                       ca_leaf_request *leaf_request)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    cx_cert_sans(current, &names);
    for (size_t i = 0; i < names.count; i++) {
        const char *agent = cx_san_agent(names.items[i]);
        size_t given = agent != NULL ? option->subject.sends_to.count : option->sans.count;

        if (cx_list_has(&leaf_request->sans, names.items[i]))
            continue;
        if (given == 0 && !option->force)
            cx_list_add(&leaf_request->sans, names.items[i]);
        else if (agent != NULL)
            cx_remark(run, "the new certificate may not send to %s; --sends-to %s keeps that",
                      agent, agent);
        else
            cx_remark(run, "the new certificate lacks a name of the old one; --san %s keeps it",
                      names.items[i]);
    }
}

/* Whoever can read the key is an owner, and the node's user must never be one. */
static bool check_output_of_owner(const cx_run *run, const char *output, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    struct stat data;
    cx_err unused;

    if (!cx_config_load(run->config_path, true, &config, &unused) ||
        stat(config->data_dir, &data) < 0 || data.st_uid == 0 || data.st_uid == geteuid() ||
        !(cx_path_is_within(output, config->cert_dir) ||
          cx_path_is_within(output, config->data_dir)))
        return true;
    return cx_fail(err, CX_PERMISSION,
                   "--output %s: the node's user could read an owner's key there", output) ||
           cx_hint(err, "name a directory of that person, such as ~/.config/caxton");
}

/* An owner's certificate is public, in every version that it signs. With the key of a lower role, each old
 * copy of that key would become an owner's. */
static bool needs_new_key(const ca_leaf_request *leaf_request, X509 *current)
{
    cx_identity identity;
    cx_err unused;

    return leaf_request->identity.is_owner && current != NULL &&
           !(cx_cert_identity(current, &identity, &unused) && identity.is_owner);
}

/* Returns the `how` of the record. A directory that is made for handing over has another name than a person's own. Caller owns. */
static char *describe_origin(const cx_run *run, const struct issue_options *option,
                             const cx_identity *identity)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_free) char *folder = realpath(option->output, NULL);
    cx_err unused;

    if (option->kept_on != NULL)
        return cx_format(CA_HOW_KEPT_ON "%s", option->kept_on);
    if (identity->is_owner && cx_ends_with(folder ?: "", "/.config/caxton") &&
        cx_config_load(run->config_path, false, &config, &unused) &&
        strcmp(config->cluster, identity->cluster) == 0)
        return cx_format(CA_HOW_KEPT_ON "%s", config->node_id);
    return cx_strdup("issued");
}

static bool make_or_keep(cx_run *run, const struct issue_options *option, ca_store *store,
                         ca_leaf_request *leaf_request, ca_leaf_files *files, X509 **cert,
                         json_t *revoked, bool *changed, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *current = NULL;
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_free) char *how = describe_origin(run, option, &leaf_request->identity);
    bool matches = false, is_new;
    cx_key_type type;

    /* All reasons to refuse are checked before anything is written. */
    if (!cx_key_type_parse(option->key_type, &type, err) ||
        (!option->force && !ca_leaf_check_ca_file(store, files, err)) ||
        !read_current(option, files, &current, err) ||
        (current != NULL && !check_owner(store, option, leaf_request, files, current, err)))
        return false;
    if (current != NULL)
        keep_names(run, option, current, leaf_request);
    if (!ca_leaf_take_key(store, files, type,
                          option->new_key || needs_new_key(leaf_request, current), &key, changed,
                          err) ||
        (current != NULL && !ca_leaf_matches(store, current, key, leaf_request, &matches, err)))
        return false;
    if (matches && !option->force) {
        *cert = CX_TAKE(current);
        return ca_withdraw_higher_roles(store, &leaf_request->identity, revoked, err) &&
               ca_leaf_publish(store, files, NULL, changed, err);
    }
    *changed = true;
    return ca_leaf_make(store, key, leaf_request, how, option->force, cert, &is_new, err) &&
           ca_withdraw_higher_roles(store, &leaf_request->identity, revoked, err) &&
           ca_leaf_publish(store, files, *cert, changed, err);
}

/* The directory of a person or a sender also says how to reach the cluster: by this host. A file that is there stays. */
static bool write_config(const cx_run *run, const ca_leaf_request *leaf_request, const char *folder,
                         cx_err *err)
{
    const cx_identity *identity = &leaf_request->identity;
    CX_AUTO(cx_free) char *agents = cx_sans_agents_text(&leaf_request->sans);
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_free)
    char *path = cx_path_join(folder, agents != NULL ? CX_SENDER_CONFIG : "config.yaml");
    CX_AUTO(cx_json_free) json_t *values = NULL;
    cx_err unused;

    if ((identity->kind != CX_IDENTITY_OPERATOR && agents == NULL) || cx_exists(path) ||
        !cx_config_load(run->config_path, false, &config, &unused) ||
        strcmp(config->cluster, identity->cluster) != 0 ||
        cx_path_is_within(folder, config->cert_dir))
        return true;
    if (agents != NULL) {
        CX_AUTO(cx_free)
        char *text = ca_sender_config_text(config, config->api_advertise_addr, path);

        return run->dry_run || cx_replace(path, 0644, cx_bytes_of(text), err);
    }
    values = json_pack("{s:s, s:s, s:s}", "cluster", config->cluster, "node_id", config->node_id,
                       "api_addr", config->open.api_advertise_addr);
    if (config->ca_url[0] != '\0')
        json_object_set_new(values, "ca_url", json_string(config->open.ca_url));
    return run->dry_run || cx_config_write(path, values, err);
}

static void add_paths(json_t *document, const ca_leaf_files *files, const ca_store *store,
                      bool changed)
{
    json_object_set_new(document, "certificate", cx_json_text(files->cert));
    json_object_set_new(document, "key", cx_json_text(files->key));
    json_object_set_new(document, "ca_certificate", cx_json_text(files->ca));
    if (changed && store->dry_run)
        json_object_set_new(document, "serial", json_null());
}

/* A host that has only the CA's certificate gets its node's by a request: the CA's key stays where it is. Returns false. */
static bool advise_request(const cx_run *run, const struct issue_options *option, cx_err *err)
{
    enum { NAME_IN_HINT_MAX = 40 }; /* a hint has room for three of these */
    CX_AUTO(ca_place_free) ca_place place = {0};
    const char *name = option->subject.node_id;
    cx_err unused;

    if (err->code != CX_NOT_FOUND || name == NULL ||
        !ca_place_find(run, &option->ca.place, &place, &unused) || cx_exists(place.key) ||
        !cx_exists(place.cert))
        return false;
    if (strlen(name) > NAME_IN_HINT_MAX)
        name = "ID";
    return cx_hint(err,
                   "as root, with the CA's host for HOST: caxton join csr --node-id %s | ssh HOST "
                   "caxton security sign --node-id %s | caxton join install --node-id %s",
                   name, name, name);
}

static bool issue_certificate(cx_run *run, const void *parsed, cx_err *err)
{
    const struct issue_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(ca_leaf_request_free) ca_leaf_request leaf_request = {0};
    CX_AUTO(ca_leaf_files_close) ca_leaf_files files = {.lock = -1};
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_json_free) json_t *revoked = json_array();
    bool changed = false;

    if (option->output == NULL && option->subject.service != NULL) {
        cx_fail(err, CX_USAGE, "--output DIR is needed");
        return cx_hint(
            err,
            "for the files that its service file names: sudo caxton security certify %s --approve",
            option->subject.service);
    }
    if (option->output == NULL)
        return cx_fail(err, CX_USAGE, "--output DIR is needed");
    if ((option->kept_on != NULL && !cx_check_id("--kept-on", option->kept_on, err)) ||
        !ca_leaf_request_make(&option->subject, &option->sans, option->validity_ms, &leaf_request,
                              err) ||
        (leaf_request.identity.is_owner && !check_output_of_owner(run, option->output, err)))
        return false;
    if (!ca_store_open(run, &option->ca, &store, err))
        return advise_request(run, option, err);
    ca_leaf_request_bind(&leaf_request, store);
    if (!ca_leaf_files_open(run, option->output, leaf_request.identity.kind, &files, err) ||
        !make_or_keep(run, option, store, &leaf_request, &files, &cert, revoked, &changed, err))
        return false;
    if (changed && cx_cert_not_after_ms(cert) < store->now_ms + leaf_request.validity_ms - 1000)
        cx_remark(
            run,
            "the certificate is valid for less than --validity, because the CA's ends earlier");
    if (changed && !write_config(run, &leaf_request, option->output, err))
        return false;
    if (changed)
        ca_remark_on_closed_ports(run, &leaf_request.identity);
    if (files.dropped_crl)
        cx_remark(run, "%s belonged to another CA and was removed", files.crl);
    document =
        ca_leaf_describe(cert, &leaf_request.identity, changed || json_array_size(revoked) > 0);
    ca_tell_revoked(run, &leaf_request.identity, revoked, document);
    add_paths(document, &files, store, changed);
    return ca_emit_with_roles(run, document, err);
}

const cx_command ca_issue = {
    .name = "issue",
    .summary = "make a certificate and its key for a node, an operator or a service",
    .description =
        "If a valid certificate with the same properties exists, it is kept, and `changed` is "
        "false. An existing key is used again, except when a person becomes an owner. An operator "
        "has one role: a lower role than before "
        "revokes the certificates with the higher one, and an older certificate with another role "
        "is not renewed. An owner is an admin who may also change the settings of the cluster, and "
        "so is root on every host that has opted in. The certificate of a service, such as a web "
        "server, is for other "
        "programs: no node, no operator's tool and no CA accepts it for anything but its renewal. "
        "With --sends-to it may also send messages to these agents, and read the answers to its "
        "own.",
    .options = options,
    .options_size = sizeof(struct issue_options),
    .changes = true,
    .run = issue_certificate,
};
