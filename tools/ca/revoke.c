/* revoke: certificates that must no longer be trusted. By name, all of them are revoked, so
 * that none is forgotten. Of a compromised key, all certificates with that key are. The record
 * comes first, then the audit log, then crl.pem. */
#include <ctype.h>
#include <string.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"
#include "base/time.h"
#include "ca/records/catch_up.h"
#include "ca/records/revocation.h"
#include "ca/records/withdraw.h"
#include "commands.h"
#include "config/config.h"

enum { STORE_MS = 60000, ANSWER_MAX = 1024 * 1024 };

struct revoke_options {
    ca_key_options ca;
    const char *serial;
    const char *node_id;
    const char *operator_name;
    const char *service;
    const char *reason;
    int64_t next_update_ms;
    bool force;
};

static const cx_option options[] = {
    {"serial", CX_TEXT(struct revoke_options, serial), "CERTIFICATE_SERIAL", NULL,
     "this certificate"},
    {"node-id", CX_TEXT(struct revoke_options, node_id), "NODE_ID", NULL,
     "all certificates of this node"},
    {"operator", CX_TEXT(struct revoke_options, operator_name), "OPERATOR", NULL,
     "all certificates of this person"},
    {"service", CX_TEXT(struct revoke_options, service), "SERVICE", NULL,
     "all certificates of this service"},
    {"reason", CX_CHOICE(struct revoke_options, reason),
     "unspecified|key_compromise|ca_compromise|affiliation_changed|superseded|"
     "cessation_of_operation",
     "unspecified",
     "why; key_compromise revokes every certificate of the same key, whoever it is for"},
    {"next-update", CX_DURATION(struct revoke_options, next_update_ms), "DUR", "7d",
     "when the next list is due"},
    {"force", CX_FLAG(struct revoke_options, force), NULL, NULL,
     "also a serial that is not in the record"},
    CA_KEY_OPTIONS(struct revoke_options, ca),
    {0},
};

/* A serial as the record writes it: lower case, without the colons of other programs. */
static bool clean_serial(const char *text, char serial[CX_SERIAL_SIZE], cx_err *err)
{
    size_t size = 0;

    for (const char *at = text; *at != '\0'; at++) {
        if (*at == ':')
            continue;
        if (!isxdigit((unsigned char)*at) || size + 1 >= CX_SERIAL_SIZE)
            return cx_fail(err, CX_INVALID, "--serial: not a serial number in hexadecimal");
        serial[size++] = (char)tolower((unsigned char)*at);
    }
    serial[size] = '\0';
    if (size == 0)
        return cx_fail(err, CX_INVALID, "--serial: empty");
    return true;
}

/* Revoked ones too: they are no error. */
static bool find_by_name(ca_store *store, cx_identity_kind kind, const char *name, cx_list *serials,
                         cx_err *err)
{
    if (!ca_find_by_name(store, kind, name, serials, err))
        return false;
    if (serials->count == 0) {
        cx_fail(err, CX_NOT_FOUND, "%s %s has no certificate to revoke in the record",
                cx_identity_kind_word(kind), name);
        return cx_hint(err, "sudo caxton security list --all shows the record; --serial S --force "
                            "revokes what is not in it");
    }
    return true;
}

static bool find_by_serial(ca_store *store, const struct revoke_options *option, cx_list *serials,
                           cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    char serial[CX_SERIAL_SIZE];
    bool found = false;

    if (!clean_serial(option->serial, serial, err))
        return false;
    if (store->db != NULL) {
        if (!cx_db_prepare(store->db, "SELECT 1 FROM issued WHERE serial = ?", &statement, err))
            return false;
        cx_bind_text(statement, 1, serial);
        if (!cx_step(statement, &found, err))
            return false;
    }
    if (!found && !option->force) {
        cx_fail(err, CX_NOT_FOUND, "the record has no certificate with the serial %s", serial);
        return cx_hint(
            err,
            "sudo caxton security list --all shows the record; --force revokes it all the same");
    }
    cx_list_add(serials, serial);
    return true;
}

static bool find_serials(ca_store *store, const struct revoke_options *option, cx_list *serials,
                         cx_err *err)
{
    if (option->serial != NULL)
        return find_by_serial(store, option, serials, err);
    if (option->node_id != NULL)
        return find_by_name(store, CX_IDENTITY_NODE, option->node_id, serials, err);
    if (option->service != NULL)
        return find_by_name(store, CX_IDENTITY_SERVICE, option->service, serials, err);
    return find_by_name(store, CX_IDENTITY_OPERATOR, option->operator_name, serials, err);
}

/* A compromise is about the key: every certificate that has it loses its trust. */
static bool add_same_key(const cx_run *run, ca_store *store, cx_crl_reason reason, cx_list *serials,
                         cx_err *err)
{
    size_t named = serials->count;
    bool unknown = false;

    if (reason != CX_REVOKED_KEY_COMPROMISE)
        return true;
    if (!ca_find_same_key(store, serials, &unknown, err))
        return false;
    if (unknown)
        cx_remark(run, "the record does not know the key of this certificate: others with the same "
                       "key can't be found, and the key is not refused later");
    if (serials->count > named)
        cx_remark(run, "certificates with the same key: %zu more", serials->count - named);
    return true;
}

/* If every host is lost, only the list beside the backups keeps the revocation. Returns the field `stored`: null for a CA
 * that is not that of a host with backups. */
static json_t *store_list(const cx_run *run, const char *ca_folder)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_free) char *keys = NULL, *program = cx_proc_sibling("cx-backup");
    cx_err err = {0};

    if (run->dry_run || !cx_config_load(run->config_path, false, &config, &err))
        return json_null();
    keys = cx_config_beside(config, "backup/sign.pub");
    if (!cx_path_is_within(ca_folder, config->ca_dir) || !cx_exists(keys))
        return json_null();

    const char *const argv[] = {program, "records", "--config", config->path, "--json", NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = STORE_MS, .output_max = ANSWER_MAX};

    if (cx_proc_run(&spec, &result, &err) && result.status == 0) {
        answer = json_loadb((const char *)result.output.data, result.output.size, 0, NULL);
        return json_array_size(json_object_get(answer, "destinations")) > 0 ? json_true()
                                                                            : json_null();
    }
    cx_remark(run,
              "the list is not in every storage of the backups yet: if all hosts were lost now, so "
              "would be this revocation. sudo caxton backup records says why, and tries again");
    return json_false();
}

static bool revoke_certificates(cx_run *run, const void *parsed, cx_err *err)
{
    struct revoke_options typed = *(const struct revoke_options *)parsed, *option = &typed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_list_free) cx_list serials = {0};
    CX_AUTO(cx_json_free) json_t *revoked = json_array();
    CX_AUTO(cx_json_free) json_t *document = NULL;
    bool changed = false, was_behind = false;
    cx_crl_reason reason;
    ca_crl_result list;

    if (run->arg_count + (option->serial != NULL) + (option->node_id != NULL) +
            (option->operator_name != NULL) + (option->service != NULL) !=
        1)
        return cx_fail(err, CX_USAGE,
                       "one of SERIAL, --serial, --node-id, --operator and --service is needed");
    if (run->arg_count > 0)
        option->serial = run->args[0];
    if (!cx_crl_reason_parse(option->reason, &reason, err) ||
        !ca_store_open_any_age(run, &option->ca, &store, err) ||
        !find_serials(store, option, &serials, err) ||
        !add_same_key(run, store, reason, &serials, err) ||
        !ca_withdraw(store, &serials, reason, revoked, &changed, err) ||
        !ca_crl_update(store, option->next_update_ms, false, &list, err) ||
        !ca_was_behind(store, &was_behind, err))
        return false;
    if (was_behind && (option->operator_name != NULL || option->service != NULL))
        cx_remark(run,
                  "this CA came back from an old copy, and does not know certificates that were "
                  "made after that copy: revoke such a one by --serial S --force, or end them "
                  "all by caxton security rotate-ca");
    document =
        json_pack("{s:b, s:O, s:I, s:s, s:o, s:I}", "changed", changed || list.changed, "revoked",
                  revoked, "count", (json_int_t)serials.count, "reason", option->reason, "crl",
                  cx_json_text(store->place.crl), "crl_number", (json_int_t)list.number);
    cx_fd_close(&store->lock); /* a slow storage must not hold up the CA */
    json_object_set_new(document, "stored", store_list(run, store->place.folder));
    if (changed && !run->dry_run && option->service != NULL)
        cx_remark(run, "services with a `crl` get the new list within an hour, or by sudo caxton "
                       "security refresh");
    else if (changed && !run->dry_run)
        cx_remark(run, "run caxton security distribute-crl, which copies the new list to every "
                       "node: until then, nodes still accept the certificate");
    return cx_emit(run, document, err);
}

const cx_command ca_revoke = {
    .name = "revoke",
    .arguments = "[SERIAL|-]",
    .arguments_max = 1,
    .ids = {.kind = "certificate"},
    .summary = "revoke certificates",
    .description =
        "Records the revocation and signs a new list. Nodes read it from crl.pem in their "
        "cert_dir; `caxton security distribute-crl` copies it there. The list is also put beside "
        "the backups: `stored` says whether that has worked. With a name, every "
        "certificate that this person or node ever had is revoked, since an expired one can still "
        "sign; of a service, every one that is valid or could be renewed. A key that was "
        "revoked as compromised never gets a certificate again, under any name.",
    .options = options,
    .options_size = sizeof(struct revoke_options),
    .changes = true,
    .run = revoke_certificates,
};
