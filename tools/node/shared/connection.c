#include "connection.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <openssl/ssl.h>

#include "base/mem.h"
#include "base/time.h"
#include "cause.h"
#include "database.h"

enum {
    CONNECT_SECONDS = 2,
    PARAMETERS_MAX = 128, /* libpq 17 knows about 40 */
};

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

/* ---- connecting */

static void close_pg(PGconn **owner)
{
    libpq->finish(CX_TAKE(*owner));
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
static PGconn *start_host(const shared_address *address, size_t host)
{
    CX_AUTO(cx_free) char *name = cx_format("cx-node %s", address->node_id);
    const char *mode = option_of(address, "sslmode");
    const char *port = item_of(&address->ports, host);
    parameters list = {0};

    add_parameter(&list, "gssencmode", "disable"); /* GSS encryption would replace TLS */
    if (!address->is_local)
        add_parameter(&list, "sslmode", mode = "verify-full");
    if (mode != NULL && cx_starts_with(mode, "verify"))
        add_parameter(&list, "sslrootcert", address->ca_file);
    for (const PQconninfoOption *option = address->options; option->keyword != NULL; option++)
        add_parameter(&list, option->keyword, option->val);
    add_parameter(&list, "host", item_of(&address->hosts, host));
    add_parameter(&list, "hostaddr", item_of(&address->addrs, host));
    add_parameter(&list, "port", port[0] != '\0' ? port : "5432");
    add_parameter(&list, "target_session_attrs", "read-write");
    add_parameter(&list, "client_encoding", "UTF8");
    add_parameter(&list, "application_name", name);
    return libpq->connectStartParams(list.keywords, list.values, 0);
}

/* Step by step, so that a revoked server is refused after the handshake, and before it can ask for the password.
 * libpq's own sslcrl would refuse every server while the list is out of date, or the CA is no root (pki/trust.h). */
static bool await_connection(const shared_address *address, const cx_trust *trust, PGconn *pg,
                             cx_err *err)
{
    const char *timeout = option_of(address, "connect_timeout");
    int seconds = timeout != NULL ? (int)strtol(timeout, NULL, 10) : 0;
    int64_t limit_ms = 1000 * (int64_t)(seconds > 0 ? seconds : CONNECT_SECONDS);
    int64_t deadline_ms = cx_now_ms() + limit_ms;
    PostgresPollingStatusType next =
        libpq->status(pg) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;

    while (next == PGRES_POLLING_READING || next == PGRES_POLLING_WRITING) {
        struct pollfd watched = {libpq->socket(pg),
                                 next == PGRES_POLLING_READING ? POLLIN : POLLOUT, 0};
        int64_t left_ms = deadline_ms - cx_now_ms();
        bool is_late = poll(&watched, 1, left_ms > 0 ? (int)left_ms : 0) <= 0;

        /* A name may have more addresses, and libpq goes on to the next one only when connect() fails. */
        if (is_late && libpq->status(pg) == CONNECTION_STARTED) {
            shutdown(watched.fd, SHUT_RDWR);
            next = libpq->connectPoll(pg);
            deadline_ms = cx_now_ms() + limit_ms;
            if (next != PGRES_POLLING_FAILED)
                continue;
        }
        if (is_late)
            return cx_fail(err, CX_UNAVAILABLE, "%s:%s: timeout expired", libpq->host(pg),
                           libpq->port(pg));
        next = libpq->connectPoll(pg);
        if (!shared_check_server(trust, pg, err))
            return cx_wrap(err, "%s:%s", libpq->host(pg), libpq->port(pg));
    }
    return next == PGRES_POLLING_OK || shared_fail(err, libpq->errorMessage(pg));
}

static bool connect_host(const shared_address *address, const shared_checks *checks,
                         shared_connection *connection, cx_err *err)
{
    CX_AUTO(close_pg) PGconn *pg = start_host(address, connection->host);

    connection->pg = pg;
    if (!await_connection(address, checks->trust, pg, err))
        return false;
    if (!shared_database_prepare(address->cluster, address->node_id, checks, connection, err))
        return cx_wrap(err, "%s:%s", libpq->host(pg), libpq->port(pg));
    connection->pg = CX_TAKE(pg);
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

bool shared_connect(const shared_address *address, const shared_checks *checks,
                    shared_connection *connection, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer reasons = {0};
    size_t count = checks->purpose == SHARED_TO_READ ? 1 : address->count;
    cx_err wrong = {0}, advised = {0};

    for (size_t i = 0; i < count; i++) {
        shared_connection tried = {.host = (connection->host + i) % address->count};

        if (connect_host(address, checks, &tried, err)) {
            *connection = tried;
            return true;
        }
        if (err->code == CX_CONFIG)
            wrong = *err;
        if (err->hint[0] != '\0')
            advised = *err;
        cx_buffer_addf(&reasons, "%s%s", i > 0 ? "; " : "", err->message);
    }
    if (wrong.code != CX_OK) {
        *err = wrong;
        return false;
    }
    cx_fail(err, CX_UNAVAILABLE, "%s", (const char *)reasons.data);
    return advised.code == CX_OK ? false : cx_hint(err, "%s", advised.hint);
}

bool shared_check_server(const cx_trust *trust, PGconn *pg, cx_err *err)
{
    const SSL *ssl = libpq->sslStruct(pg, "OpenSSL");
    X509 *cert = ssl == NULL ? NULL : SSL_get0_peer_certificate(ssl);
    char serial[CX_SERIAL_SIZE];
    cx_err verdict;

    /* All else is for libpq to judge: the server may have a certificate of another CA. */
    if (cert == NULL || cx_trust_verify(trust, cert, CX_PURPOSE_ANY, NULL, &verdict) ||
        verdict.code != CX_REVOKED)
        return true;
    cx_cert_serial(cert, serial);
    cx_fail(err, CX_UNAVAILABLE, SHARED_SAYS_REVOKED ": serial %s", serial);
    return cx_hint(err, "give the server a new key and certificate: sudo caxton security certify");
}

void shared_list_authorities(const cx_trust *trust, cx_list *fingerprints)
{
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = X509_STORE_get1_all_certs(cx_trust_store(trust));
    char fingerprint[CX_FINGERPRINT_SIZE];

    for (int i = 0; i < sk_X509_num(certs); i++) {
        cx_cert_fingerprint(sk_X509_value(certs, i), fingerprint);
        cx_list_add(fingerprints, fingerprint);
    }
}

bool shared_fail(cx_err *err, const char *message)
{
    static const char prefix[] = "connection to server ";

    if (cx_starts_with(message, prefix))
        message += sizeof "connection to";
    return cx_fail(err, CX_UNAVAILABLE, "%.*s", (int)strcspn(message, "\n"), message);
}
