/* root init, root sign: a root that stays offline. It signs the authorities of clusters and nothing
 * else, so it is needed once in some years. Its folder has root.key and root.crt. */
#include "base/io.h"
#include "base/time.h"
#include "commands.h"
#include "pki/csr.h"
#include "pki/key.h"

struct root_options {
    const char *folder;
    const char *passphrase_file;
    const char *key_type;
    const char *cluster;
    int64_t validity_ms;
};

static const cx_option init_options[] = {
    {"dir", CX_TEXT(struct root_options, folder), "DIR", NULL,
     "directory for root.key and root.crt"},
    {"validity", CX_DURATION(struct root_options, validity_ms), "DUR", "7300d",
     "how long the root is valid"},
    {"key-type", CX_CHOICE(struct root_options, key_type), "p256|p384|ed25519", "p256",
     "what kind of key it has"},
    {"passphrase-file", CX_TEXT(struct root_options, passphrase_file), "FILE", NULL,
     "holds the passphrase of the root's key"},
    {0},
};

static const cx_option sign_options[] = {
    {"dir", CX_TEXT(struct root_options, folder), "DIR", NULL, "directory of the root"},
    {"cluster", CX_TEXT(struct root_options, cluster), "NAME", NULL,
     "the cluster that the authority is for"},
    {"validity", CX_DURATION(struct root_options, validity_ms), "DUR", "1825d",
     "how long the authority is valid, at most as long as the root"},
    {"passphrase-file", CX_TEXT(struct root_options, passphrase_file), "FILE", NULL,
     "holds the passphrase of the root's key"},
    {0},
};

struct root {
    char *key_path, *cert_path, *passphrase;
    EVP_PKEY *key;
    X509 *cert;
};

static void free_root(struct root *root)
{
    cx_free(&root->key_path);
    cx_free(&root->cert_path);
    cx_passphrase_free(&root->passphrase);
    cx_key_free(&root->key);
    cx_cert_free(&root->cert);
}

static bool find_root(const struct root_options *option, struct root *root, cx_err *err)
{
    bool is_cut;

    if (option->folder == NULL)
        return cx_fail(err, CX_USAGE, "--dir DIR is needed");
    root->key_path = cx_path_join(option->folder, "root.key");
    root->cert_path = cx_path_join(option->folder, "root.crt");
    if (!cx_cert_check_validity(option->validity_ms, err))
        return false;
    if (option->passphrase_file == NULL)
        return true;
    return cx_passphrase_read(option->passphrase_file, &root->passphrase, &is_cut, err) &&
           (!is_cut || cx_exists(root->key_path) || cx_passphrase_refuse_cut(err));
}

static bool read_root(struct root *root, cx_err *err)
{
    return cx_key_read(root->key_path, root->passphrase, &root->key, err) &&
           cx_cert_read(root->cert_path, &root->cert, err) &&
           cx_cert_check_key(root->cert, root->cert_path, root->key, root->key_path, err);
}

/* The key of an interrupted run is used again. */
static bool take_key(const cx_run *run, const struct root_options *option, struct root *root,
                     cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer pem = {0};
    cx_key_type type;

    if (cx_exists(root->key_path))
        return cx_key_read(root->key_path, root->passphrase, &root->key, err);
    return cx_key_type_parse(option->key_type, &type, err) &&
           cx_key_generate(type, &root->key, err) &&
           cx_key_to_pem(root->key, root->passphrase, &pem, err) &&
           (run->dry_run || (cx_make_folders(option->folder, 0700, NULL, err) &&
                             cx_create(root->key_path, 0600, cx_buffer_bytes(&pem), err)));
}

static bool make_root(const cx_run *run, const struct root_options *option, struct root *root,
                      cx_err *err)
{
    const cx_ca_spec spec = {.now_ms = cx_wall_ms(), .validity_ms = option->validity_ms};
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    return take_key(run, option, root, err) &&
           cx_cert_issue_ca(root->key, &spec, &root->cert, err) &&
           cx_cert_to_pem(root->cert, &pem, err) &&
           (run->dry_run || cx_create(root->cert_path, 0644, cx_buffer_bytes(&pem), err));
}

static bool init_root(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(free_root) struct root root = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    bool changed;

    if (!find_root(parsed, &root, err))
        return false;
    changed = !cx_exists(root.cert_path);
    if (!(changed ? make_root(run, parsed, &root, err) : read_root(&root, err)))
        return false;
    document = json_pack("{s:b, s:o, s:o, s:o}", "changed", changed, "certificate",
                         cx_json_text(root.cert_path), "key", cx_json_text(root.key_path),
                         "not_after", cx_json_time(cx_cert_not_after_ms(root.cert)));
    return cx_emit(run, document, err);
}

static bool sign_authority(cx_run *run, const void *parsed, cx_err *err)
{
    const struct root_options *option = parsed;
    const char *path = run->arg_count > 0 ? run->args[0] : "-";
    CX_AUTO(free_root) struct root root = {0};
    CX_AUTO(cx_buffer_free) cx_buffer request = {0}, pem = {0};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    char unused_name[CX_ID_SIZE];

    if (option->cluster == NULL)
        return cx_fail(err, CX_USAGE, "--cluster NAME is needed");
    if (!find_root(option, &root, err) || !read_root(&root, err) ||
        !cx_read_file(path, CX_CSR_BYTES_MAX, &request, err) ||
        !cx_csr_parse(cx_buffer_bytes(&request), path, &key, unused_name, err))
        return false;

    const cx_ca_spec spec = {.cluster = option->cluster,
                             .issuer = root.cert,
                             .issuer_key = root.key,
                             .now_ms = cx_wall_ms(),
                             .validity_ms = option->validity_ms};

    return cx_cert_issue_ca(key, &spec, &cert, err) && cx_cert_to_pem(cert, &pem, err) &&
           cx_cert_to_pem(root.cert, &pem, err) && cx_emit_text(run, (const char *)pem.data, err);
}

const cx_command ca_root_init = {
    .name = "root init",
    .summary = "make a root that stays offline",
    .description =
        "Run it on a host that is not part of the cluster. Run again, it changes nothing.",
    .options = init_options,
    .options_size = sizeof(struct root_options),
    .changes = true,
    .run = init_root,
};

const cx_command ca_root_sign = {
    .name = "root sign",
    .arguments = "[FILE]",
    .arguments_max = 1,
    .summary = "sign the authority of a cluster with the offline root",
    .description =
        "Reads what `caxton security authority request` has printed, from FILE or stdin. Prints "
        "the certificates (PEM) for `caxton security rotate-ca --certificate`.",
    .options = sign_options,
    .options_size = sizeof(struct root_options),
    .run = sign_authority,
};
