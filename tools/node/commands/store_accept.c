/* store accept: go on with a shared store that was emptied or restored. */
#include "commands.h"
#include "config/config.h"
#include "node/shared/connection.h"
#include "node/shared/seen.h"

struct accept_options {
    bool take_over;
};

static const cx_option options[] = {
    {"take-over", CX_FLAG(struct accept_options, take_over), NULL, NULL,
     "also if the database is that of a cluster of the same name with another CA, whose nodes then "
     "lose it"},
    {0},
};

static bool accept_store(cx_run *run, const cx_config *config, shared_checks *checks, cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_free) char *crl = cx_config_cert(config, "crl.pem");
    CX_AUTO(shared_address_free) shared_address *address = NULL;
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    shared_connection connection = {0};

    if (!cx_trust_open(ca, crl, config->cluster, &trust, err) ||
        !shared_seen_read(config->data_dir, &checks->seen, err) ||
        !shared_address_parse(config->store, ca, config->cluster, config->node_id, &address, err))
        return false;
    checks->trust = trust;
    if (!shared_connect(address, checks, &connection, err))
        return cx_wrap(err, "store");
    document = json_pack(
        "{s:b, s:o, s:o, s:I}", "changed", 1, "server",
        json_sprintf("%s:%s", libpq->host(connection.pg), libpq->port(connection.pg)), "store_id",
        cx_json_text_or_null(connection.found.id), "waiting", (json_int_t)connection.waiting);
    libpq->finish(connection.pg);
    if (run->dry_run)
        json_object_set_new(document, "dry_run", json_true());
    return cx_emit(run, document, err);
}

static bool run_accept(cx_run *run, const void *parsed, cx_err *err)
{
    const struct accept_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    shared_checks checks = {
        .purpose = SHARED_TO_ACCEPT, .takes_over = option->take_over, .dry_run = run->dry_run};

    if (!cx_config_load(run->config_path, false, &config, err))
        return false;
    if (config->store[0] == '\0')
        return cx_fail(err, CX_CONFIG, "%s has no `store`", config->path);
    return accept_store(run, config, &checks, err);
}

const cx_command node_store_accept = {
    .name = "store accept",
    .summary = "go on with a shared store that was emptied or restored",
    .description =
        "Nodes refuse a database that is another one than they last saw, or an older copy of it, "
        "because accepted messages may be missing there. Run this once, on any node's host, when "
        "you know that nothing better will come back: all nodes then use the database as it is, "
        "within seconds. It writes to the first server of `store` that takes writes, so stop an "
        "old primary first. `waiting` counts the messages there that are not done.",
    .options = options,
    .options_size = sizeof(struct accept_options),
    .changes = true,
    .run = run_accept,
};
