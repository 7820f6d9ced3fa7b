/* serve: the CA over the network, for hosts that join by token and certificates that end soon. */
#include "serve.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "commands.h"
#include "config/config.h"
#include "loop/daemon.h"

enum {
    CONNECTIONS_MAX = 128,
    JOBS_MAX = 64,
    UPKEEP_SECONDS = 3600,
    END_MS = 5000, /* for the answers that are under way at the end */
};

static const cx_option options[] = {
    {"listen", CX_TEXT(serve_options, listen), "HOST:PORT", ":8443", "where to listen"},
    {"validity", CX_DURATION(serve_options, validity_ms), "DUR", "90d",
     "how long certificates are valid"},
    {"grace", CX_TEXT(serve_options, grace), "DUR", NULL,
     "how long an expired certificate may still be renewed (default: 30d, and without limit for "
     "the cluster's nodes and their services)"},
    CA_KEY_OPTIONS(serve_options, ca),
    {0},
};

/* Ends when the last answer was taken, or at the deadline. */
static void on_ending(evutil_socket_t fd, short what, void *arg)
{
    serve_self *self = arg;

    (void)fd, (void)what;
    if (cx_httpd_connections(self->httpd) == 0 || cx_now_ms() >= self->end_by_ms)
        event_base_loopexit(self->loop, NULL);
}

/* The first asks for a clean end, the second breaks the loop. */
static void on_signal(evutil_socket_t number, short what, void *arg)
{
    const struct timeval soon = {.tv_usec = 20 * 1000};
    serve_self *self = arg;

    (void)number, (void)what;
    if (self->ending != NULL) {
        event_base_loopbreak(self->loop);
        return;
    }
    cx_proc_notify("STOPPING=1");
    cx_httpd_stop_accepting(self->httpd);
    self->end_by_ms = cx_now_ms() + END_MS;
    self->ending = event_new(self->loop, -1, EV_PERSIST, on_ending, self);
    event_add(self->ending, &soon);
}

static void on_refused(void *ssl, const char *from, const char *reason, void *arg)
{
    serve_self *self = arg;
    const char *why = cx_tls_refusal(ssl);

    cx_log_write(&self->log, CX_WARN, "tls_refused", "{s:s, s:o}", "from", from, "reason",
                 cx_json_text(why[0] != '\0' ? why : reason));
}

/* Hosts would keep a server that still answers for their CA. Without systemd, nobody else stops it. */
static void on_request(cx_exchange *exchange, void *arg)
{
    serve_self *self = arg;

    if (!ca_place_has_moved(&self->place)) {
        serve_on_request(exchange, self);
        return;
    }
    cx_exchange_answer(exchange, 503, "text/plain", cx_bytes_of("the CA has moved\n"));
    if (self->ending == NULL)
        on_signal(SIGTERM, 0, self);
}

/* ---- upkeep, in the worker */

struct upkeep {
    serve_self *self;
    bool done;
    cx_err err;
};

static void do_upkeep(void *arg)
{
    struct upkeep *upkeep = arg;

    upkeep->done = serve_keep_up(upkeep->self->run, upkeep->self->option, &upkeep->err);
}

static void end_upkeep(void *arg)
{
    struct upkeep *upkeep = arg;

    if (!upkeep->done || !cx_tls_reload(upkeep->self->tls, NULL, &upkeep->err))
        cx_log_error(&upkeep->self->log, CX_ERROR, "upkeep_failed", &upkeep->err);
    cx_free(&upkeep);
}

static void on_upkeep(evutil_socket_t fd, short what, void *arg)
{
    serve_self *self = arg;
    struct upkeep *upkeep = cx_alloc(1, sizeof(*upkeep));

    (void)fd, (void)what;
    upkeep->self = self;
    self->kept_up_ms = cx_wall_ms();
    if (!cx_pool_add(self->pool, do_upkeep, end_upkeep, upkeep))
        cx_free(&upkeep); /* the next hour will do */
}

/* ---- life */

static bool open_tls(serve_self *self, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = cx_path_join(self->place.folder, "serve");
    CX_AUTO(cx_free) char *cert = cx_path_join(folder, "node.crt");
    CX_AUTO(cx_free) char *key = cx_path_join(folder, "node.key");

    return cx_tls_open(
        &(cx_tls_files){.ca = self->place.cert, .cert = cert, .key = key, .crl = self->place.crl},
        &self->tls, err);
}

/* Looks at the files for each connection: right after the old authority is retired, hosts come that no
 * longer trust it. The upkeep logs files that can't be loaded. */
static void *get_server_context(void *arg)
{
    serve_self *self = arg;
    cx_err ignored;

    /* The timer does not count the time in which the host was suspended. */
    if (cx_wall_ms() - self->kept_up_ms > 2 * UPKEEP_SECONDS * 1000)
        on_upkeep(-1, 0, self);
    (void)!cx_tls_reload(self->tls, NULL, &ignored);
    return cx_tls_server_optional(self->tls);
}

/* Without a host, the server listens on all IPv4 addresses; on IPv6 too where this host is known by such an address. Closed
 * ports leave only the port of --listen. */
static char *listen_address(const serve_self *self)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    const char *listen = self->option->listen;
    cx_err unused;

    if (!cx_config_load(self->run->config_path, true, &config, &unused))
        return cx_strdup(listen);
    if (cx_config_has_closed_ports(config))
        return cx_format("127.0.0.1%s", strrchr(listen, ':') ?: "");
    if (listen[0] == ':' && (config->advertise_addr[0] == '[' || config->bind_addr[0] == '[' ||
                             strchr(config->ca_url, '[') != NULL))
        return cx_format("[::]%s", listen);
    return cx_strdup(listen);
}

static bool open_server(serve_self *self, cx_err *err)
{
    CX_AUTO(cx_free) char *address = listen_address(self);

    self->loop = event_base_new();
    if (self->loop == NULL)
        return cx_fail(err, CX_INTERNAL, "no event loop");
    /* Hosts that join have no certificate yet, hosts that were off for long none that is valid. */
    return cx_pool_open(self->loop, 1, JOBS_MAX, &self->pool, err) &&
           cx_httpd_open(self->loop,
                         &(cx_httpd_options){.address = address,
                                             .tls = get_server_context,
                                             .tls_arg = self,
                                             .body_max = SERVE_ORDER_BODY_MAX,
                                             .connections_max = CONNECTIONS_MAX,
                                             .handler = on_request,
                                             .handler_arg = self,
                                             .refused = on_refused,
                                             .refused_arg = self},
                         &self->httpd, err);
}

static void on_hangup(evutil_socket_t number, short what, void *arg)
{
    serve_self *self = arg;
    cx_err err;

    (void)number, (void)what;
    if (!cx_log_reopen(&self->log, self->log_place, &err))
        cx_log_error(&self->log, CX_ERROR, "log_not_reopened", &err);
}

static bool run_loop(serve_self *self, cx_err *err)
{
    struct event *events[] = {
        evsignal_new(self->loop, SIGTERM, on_signal, self),
        evsignal_new(self->loop, SIGINT, on_signal, self),
        event_new(self->loop, -1, EV_PERSIST, on_upkeep, self),
        evsignal_new(self->loop, SIGHUP, on_hangup, self),
    };
    const struct timeval hour = {.tv_sec = UPKEEP_SECONDS};
    int status;

    for (size_t i = 0; i < CX_COUNT(events); i++)
        event_add(events[i], i == 2 ? &hour : NULL);
    cx_log_write(&self->log, CX_INFO, "ready", "{s:s, s:i, s:o}", "listen", self->option->listen,
                 "port", (int)cx_httpd_port(self->httpd), "ca", cx_json_text(self->place.cert));
    cx_proc_notify("READY=1");
    status = cx_daemon_dispatch(self->loop);
    for (size_t i = 0; i < CX_COUNT(events); i++)
        event_free(events[i]);
    return status >= 0 || cx_fail(err, CX_INTERNAL, "the event loop failed");
}

static void close_self(serve_self *self)
{
    cx_pool_close(&self->pool);
    cx_httpd_close(&self->httpd);
    cx_tls_close(&self->tls);
    ca_place_free(&self->place);
    if (self->ending != NULL)
        event_free(self->ending);
    if (self->loop != NULL)
        event_base_free(self->loop);
}

static bool check_passphrase(const char *path, cx_err *err)
{
    return path == NULL || !cx_passphrase_is_piped(path) ||
           cx_fail(err, CX_USAGE,
                   "--passphrase-file must be a file: serve reads it for each request");
}

static bool parse_grace(const char *text, int64_t *grace_ms, cx_err *err)
{
    cx_err reason;

    return cx_duration_parse(text != NULL ? text : "30d", grace_ms, &reason) ||
           cx_fail(err, CX_USAGE, "--grace: %s", reason.message);
}

static bool serve_ca(cx_run *run, const void *parsed, cx_err *err)
{
    serve_self *self = cx_alloc(1, sizeof(*self));
    bool good;

    self->run = run;
    self->kept_up_ms = cx_wall_ms();
    self->option = parsed;
    self->log = (cx_log){.program = "cx-ca", .level = CX_INFO, .fd = cx_log_fd()};
    self->log_place = cx_log_place(&self->log);
    good = parse_grace(self->option->grace, &self->grace_ms, err) &&
           check_passphrase(self->option->ca.passphrase_file, err) &&
           cx_cert_check_validity(self->option->validity_ms, err) &&
           ca_place_find(run, &self->option->ca.place, &self->place, err) &&
           serve_keep_up(run, self->option, err) && open_tls(self, err) && open_server(self, err) &&
           run_loop(self, err);
    close_self(self);
    cx_free(&self->log_place);
    cx_free(&self);
    return good;
}

const cx_command ca_serve = {
    .name = "serve",
    .summary = "let hosts join by token and renew their certificates, over TLS 1.3",
    .description = "POST /join, /renew, /certify and /trust; "
                   "GET /ca.crt, GET /crl.pem. Runs in the foreground; "
                   "logs NDJSON on stderr. The CA's key stays on this host. SIGTERM and SIGINT end "
                   "it; SIGHUP reopens its log file after a rotation.",
    .options = options,
    .options_size = sizeof(serve_options),
    .is_daemon = true,
    .run = serve_ca,
};
