#include "connection.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/time.h"

enum {
    ANSWER_MS = 3000,
    PARAMETERS_MAX = 128, /* libpq 17 knows about 40 */
};

/* The migrations are files of SQL beside this one. The Makefile knows that this object depends on them. */
__asm__(".pushsection .rodata\n"
        ".hidden shared_schema_1\n"
        "shared_schema_1: .incbin \"tools/node/shared/schema_1.sql\"\n"
        ".byte 0\n"
        ".popsection");
extern const char shared_schema_1[] __attribute__((visibility("hidden")));

static const char *const migrations[SHARED_SCHEMA] = {shared_schema_1};

/* Query plans are cached, and a table may be empty now and large later. So no plan may read a whole table.
 * synchronous_commit is set here, so that the server's own setting can't weaken what "accepted" promises. */
static const char settings_sql[] =
    "SET enable_seqscan = off; SET enable_bitmapscan = off; SET enable_hashjoin = off;"
    "SET enable_mergejoin = off; SET jit = off; SET plan_cache_mode = force_generic_plan;"
    "SET synchronous_commit = on; SET default_transaction_isolation = 'read committed';"
    "SET client_min_messages = warning; SET lock_timeout = '2s'; SET statement_timeout = 0;"
    "SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 5;";

/* A node that hangs while it reads its answers still holds its locks. Another node that times out on these locks
 * connects again, and ends the hanging transaction with this statement. */
static const char unblock_sql[] =
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
    " WHERE datname = current_database() AND usename = current_user"
    " AND application_name LIKE 'cx-node %' AND wait_event_type = 'Client'"
    " AND backend_xid IS NOT NULL AND xact_start < now() - interval '2s'";

struct shared_address {
    PQconninfoOption *options;
    cx_list hosts, addrs, ports; /* as the URI lists them; a list may be empty */
    size_t count;
    bool is_local;
    char *ca_file, *cluster, *node_id;
};

/* ---- the address */

static const char *option_of(const shared_address *address, const char *keyword)
{
    for (const PQconninfoOption *option = address->options; option->keyword != NULL; option++)
        if (strcmp(option->keyword, keyword) == 0)
            return option->val;
    return NULL;
}

static void split_list(const char *text, cx_list *list)
{
    CX_AUTO(cx_free) char *copy = cx_strdup(text);
    char *rest = copy;

    while (rest != NULL)
        cx_list_add(list, strsep(&rest, ","));
}

/* One port may stand for all hosts. */
static const char *item_of(const cx_list *list, size_t host)
{
    return list->count == 0 ? "" : list->items[host % list->count];
}

static bool is_local_host(const shared_address *address, size_t host)
{
    const char *addr = item_of(&address->addrs, host);
    const char *name = addr[0] != '\0' ? addr : item_of(&address->hosts, host);
    struct in_addr number;

    return name[0] == '/' || strcmp(name, "localhost") == 0 || strcmp(name, "::1") == 0 ||
           (inet_pton(AF_INET, name, &number) == 1 && ntohl(number.s_addr) >> 24 == IN_LOOPBACKNET);
}

static bool check_address(shared_address *address, cx_err *err)
{
    const char *mode = option_of(address, "sslmode");

    if (option_of(address, "password") != NULL || option_of(address, "sslpassword") != NULL) {
        cx_fail(err, CX_CONFIG, "store: a password does not belong in the configuration");
        return cx_hint(err, "name a file that holds it: ?passfile=FILE");
    }
    if (address->count == 0)
        return cx_fail(err, CX_CONFIG, "store: the URL names no host");
    address->is_local = true;
    for (size_t i = 0; i < address->count; i++)
        address->is_local &= is_local_host(address, i);
    if (address->is_local || mode == NULL || strcmp(mode, "verify-full") == 0)
        return true;
    cx_fail(err, CX_CONFIG, "store: sslmode=%s does not verify the server", mode);
    return cx_hint(err, "leave sslmode out; sslrootcert=FILE names a CA other than the cluster's");
}

/* ---- statements with a deadline */

static void clear_result(PGresult **owner)
{
    libpq->clear(CX_TAKE(*owner));
}

static void close_pg(PGconn **owner)
{
    libpq->finish(CX_TAKE(*owner));
}

static bool await_result(PGconn *pg, int64_t deadline_ms, cx_err *err)
{
    for (;;) {
        int unsent = libpq->flush(pg);
        struct pollfd watched = {libpq->socket(pg), unsent > 0 ? POLLIN | POLLOUT : POLLIN, 0};
        int64_t left_ms = deadline_ms - cx_now_ms();

        if (unsent < 0)
            return shared_fail(err, libpq->errorMessage(pg));
        if (!libpq->isBusy(pg))
            return true;
        if (poll(&watched, 1, left_ms > 0 ? (int)left_ms : 0) == 0)
            return cx_fail(err, CX_UNAVAILABLE, "no answer within %d s", ANSWER_MS / 1000);
        if (!libpq->consumeInput(pg))
            return shared_fail(err, libpq->errorMessage(pg));
    }
}

/* Several statements are one transaction. *rows: the result of the last statement; rows may be NULL. */
static bool run_sql(PGconn *pg, const char *sql, PGresult **rows, cx_err *err)
{
    CX_AUTO(clear_result) PGresult *last = NULL;
    int64_t deadline_ms = cx_now_ms() + ANSWER_MS;

    if (!libpq->sendQuery(pg, sql))
        return shared_fail(err, libpq->errorMessage(pg));
    for (;;) {
        PGresult *next;

        if (!await_result(pg, deadline_ms, err))
            return false;
        if ((next = libpq->getResult(pg)) == NULL)
            break;
        clear_result(&last);
        last = next;
        if (libpq->resultStatus(last) == PGRES_FATAL_ERROR)
            return shared_fail(err, libpq->resultErrorMessage(last));
    }
    if (rows != NULL)
        *rows = CX_TAKE(last);
    return true;
}

static int64_t first_number(const PGresult *rows)
{
    return libpq->ntuples(rows) == 0 ? 0 : strtoll(libpq->getvalue(rows, 0, 0), NULL, 10);
}

/* ---- the schema. Names of clusters and nodes are ids (cx_check_id), so they need no quoting. */

/* 0: the database is empty. */
static bool read_schema(const shared_address *address, PGconn *pg, int64_t *schema, cx_err *err)
{
    CX_AUTO(clear_result) PGresult *tables = NULL;
    CX_AUTO(clear_result) PGresult *store = NULL;

    *schema = 0;
    if (!run_sql(pg,
                 "SELECT count(*) FROM pg_tables WHERE schemaname = 'cx' AND tablename = 'store'",
                 &tables, err))
        return false;
    if (first_number(tables) == 0)
        return true;
    if (!run_sql(pg, "SELECT schema, cluster FROM cx.store", &store, err))
        return false;
    *schema = first_number(store);
    if (*schema > SHARED_SCHEMA) {
        cx_fail(err, CX_CONFIG, "the database has schema %lld, this program knows up to %d",
                (long long)*schema, SHARED_SCHEMA);
        return cx_hint(err, "a newer release wrote it: use that release");
    }
    if (*schema < 1 || strcmp(libpq->getvalue(store, 0, 1), address->cluster) != 0) {
        cx_fail(err, CX_CONFIG, "the database does not belong to cluster %s", address->cluster);
        return cx_hint(err, "each cluster needs a database of its own");
    }
    return true;
}

/* Nodes that start together take turns, and only the first finds something to do. */
static bool migrate(const shared_address *address, PGconn *pg, cx_err *err)
{
    CX_AUTO(cx_free)
    char *note = cx_format("DELETE FROM cx.store; INSERT INTO cx.store VALUES (%d, '%s')",
                           SHARED_SCHEMA, address->cluster);
    int64_t schema = 0;

    if (!read_schema(address, pg, &schema, err))
        return false;
    if (schema == SHARED_SCHEMA)
        return true;
    if (!run_sql(pg, "BEGIN; SELECT pg_advisory_xact_lock(25464, -1)", NULL, err) ||
        !read_schema(address, pg, &schema, err))
        return false;
    for (; schema < SHARED_SCHEMA; schema++)
        if (!run_sql(pg, migrations[schema], NULL, err))
            return false;
    return run_sql(pg, note, NULL, err) && run_sql(pg, "COMMIT", NULL, err);
}

/* ---- connecting */

static void ignore_notice(void *arg, const PGresult *notice)
{
    (void)arg;
    (void)notice;
}

typedef struct parameters {
    const char *keywords[PARAMETERS_MAX + 1], *values[PARAMETERS_MAX + 1];
    size_t count;
} parameters;

/* Of two values for a keyword the later one counts. */
static void add_parameter(parameters *list, const char *keyword, const char *value)
{
    if (value == NULL || list->count == PARAMETERS_MAX)
        return;
    list->keywords[list->count] = keyword;
    list->values[list->count++] = value;
}

/* The hosts are tried here and not by libpq, which would always begin with the first one: that may be an old
 * primary, whose commits wait for a standby that has taken its place. */
static PGconn *connect_host(const shared_address *address, size_t host)
{
    CX_AUTO(cx_free) char *name = cx_format("cx-node %s", address->node_id);
    const char *mode = option_of(address, "sslmode");
    const char *port = item_of(&address->ports, host);
    parameters list = {0};

    add_parameter(&list, "connect_timeout", "2");
    add_parameter(&list, "gssencmode", "disable"); /* GSS encryption would replace TLS */
    if (!address->is_local)
        add_parameter(&list, "sslmode", mode = "verify-full");
    if (mode != NULL && strncmp(mode, "verify", 6) == 0)
        add_parameter(&list, "sslrootcert", address->ca_file);
    for (const PQconninfoOption *option = address->options; option->keyword != NULL; option++)
        add_parameter(&list, option->keyword, option->val);
    add_parameter(&list, "host", item_of(&address->hosts, host));
    add_parameter(&list, "hostaddr", item_of(&address->addrs, host));
    add_parameter(&list, "port", port[0] != '\0' ? port : "5432");
    add_parameter(&list, "target_session_attrs", "read-write");
    add_parameter(&list, "client_encoding", "UTF8");
    add_parameter(&list, "application_name", name);
    return libpq->connectdbParams(list.keywords, list.values, 0);
}

static bool prepare_connection(const shared_address *address, PGconn *pg, int64_t *session,
                               cx_err *err)
{
    CX_AUTO(cx_free)
    char *sql = cx_format("SELECT session FROM cx.node WHERE id = '%s'", address->node_id);
    CX_AUTO(clear_result) PGresult *rows = NULL;
    const char *encoding = libpq->parameterStatus(pg, "server_encoding");

    if (encoding == NULL || strcmp(encoding, "UTF8") != 0) {
        cx_fail(err, CX_CONFIG, "the encoding of the database is not UTF8");
        return cx_hint(err, "createdb --encoding UTF8 --template template0");
    }
    libpq->setNoticeReceiver(pg, ignore_notice, NULL);
    if (libpq->setnonblocking(pg, 1) != 0)
        return shared_fail(err, libpq->errorMessage(pg));
    if (!run_sql(pg, settings_sql, NULL, err) || !run_sql(pg, unblock_sql, NULL, err) ||
        !migrate(address, pg, err) || !run_sql(pg, sql, &rows, err))
        return false;
    *session = first_number(rows) + 1;
    return true;
}

/* ---- public */

bool shared_address_parse(const char *url, const char *ca_file, const char *cluster,
                          const char *node_id, shared_address **result, cx_err *err)
{
    CX_AUTO(shared_address_free) shared_address *address = NULL;

    if (!libpq_load(err))
        return false;
    address = cx_alloc(1, sizeof *address);
    /* libpq's own message would repeat the URL, which may contain a password by mistake. */
    address->options = libpq->conninfoParse(url, NULL);
    if (address->options == NULL) {
        cx_fail(err, CX_CONFIG, "store: libpq can't read the URL");
        return cx_hint(err, "postgresql://USER@HOST,HOST/DATABASE?passfile=FILE");
    }
    split_list(option_of(address, "host"), &address->hosts);
    split_list(option_of(address, "hostaddr"), &address->addrs);
    split_list(option_of(address, "port"), &address->ports);
    address->count =
        address->hosts.count > address->addrs.count ? address->hosts.count : address->addrs.count;
    address->ca_file = cx_strdup(ca_file);
    address->cluster = cx_strdup(cluster);
    address->node_id = cx_strdup(node_id);
    if (!check_address(address, err))
        return false;
    *result = CX_TAKE(address);
    return true;
}

void shared_address_free(shared_address **owner)
{
    shared_address *address = *owner;

    if (address == NULL)
        return;
    libpq->conninfoFree(address->options);
    cx_list_free(&address->hosts);
    cx_list_free(&address->addrs);
    cx_list_free(&address->ports);
    cx_free(&address->ca_file);
    cx_free(&address->cluster);
    cx_free(&address->node_id);
    cx_free(owner);
}

bool shared_connect(const shared_address *address, shared_connection *connection, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer reasons = {0};

    for (size_t i = 0; i < address->count; i++) {
        size_t host = (connection->host + i) % address->count;
        CX_AUTO(close_pg) PGconn *pg = connect_host(address, host);

        if (libpq->status(pg) != CONNECTION_OK) {
            shared_fail(err, libpq->errorMessage(pg));
        } else if (prepare_connection(address, pg, &connection->session, err)) {
            connection->pg = CX_TAKE(pg);
            connection->host = host;
            return true;
        } else {
            cx_wrap(err, "%s:%s", libpq->host(pg), libpq->port(pg));
        }
        if (err->code == CX_CONFIG)
            return false;
        cx_buffer_addf(&reasons, "%s%s", i > 0 ? "; " : "", err->message);
    }
    return cx_fail(err, CX_UNAVAILABLE, "%s", (const char *)reasons.data);
}

bool shared_fail(cx_err *err, const char *message)
{
    static const char prefix[] = "connection to server ";

    if (strncmp(message, prefix, sizeof prefix - 1) == 0)
        message += sizeof "connection to";
    return cx_fail(err, CX_UNAVAILABLE, "%.*s", (int)strcspn(message, "\n"), message);
}
