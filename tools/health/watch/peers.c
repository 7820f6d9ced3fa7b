#include "peers.h"

#include <string.h>

#include "api/client.h"
#include "base/text.h"
#include "base/time.h"
#include "config/address.h"
#include "health/store.h"
#include "http/client.h"
#include "http/server.h"
#include "loop/timer.h"
#include "pki/tls.h"
#include "without_gossip.h"

#define PEERS_PORT "9181"

enum {
    CALL_MS = 3000,
    POLL_MS = 5000, /* so long the answers of the others are waited for */
    PARALLEL_MAX = 16,
    CONNECTIONS_MAX = 256,
    BODY_MAX = 4 * 1024 * 1024,
};

static const char notices_path[] = "/api/v1/watch/notices";

struct watch_peers {
    watch_peers_options options;
    cx_tls *tls;
    cx_httpd *httpd;
    cx_api *api;
    cx_http_loop *http; /* NULL: it works alone */
    struct event *poll_timer;
    size_t asked; /* questions of a poll that are not answered yet */
    bool known;
    json_t *superseded; /* keys of alerts that another watcher told while our notice waited */
    json_t *questioned; /* {"NODE":true}: asked for its abilities, and not answered yet */
    char *address;
    watch_without_gossip *without_gossip; /* NULL: it works alone, or ends soon */
};

static bool keeps_quiet(const watch_peers *peers)
{
    return peers->without_gossip != NULL && watch_without_gossip_keeps_quiet(peers->without_gossip);
}

/* ---- what others say */

static void hear_notices(watch_peers *peers, const json_t *list, bool *news)
{
    size_t at;
    json_t *item;

    json_array_foreach (list, at, item) {
        const cx_alert_notice *own;
        cx_alert_notice notice;
        bool ours_waits;
        cx_err err;

        if (!cx_alert_notice_from_json(item, "notice", &notice, &err)) {
            cx_log_error(peers->options.log, CX_WARN, "peer_refused", &err);
            return;
        }
        /* About our own notices nobody knows more than we do. */
        if (strcmp(notice.by, peers->options.alerts->self) == 0)
            continue;
        own = cx_alerts_notice(peers->options.alerts, notice.key);
        ours_waits =
            own != NULL && !own->delivered && strcmp(own->by, peers->options.alerts->self) == 0;
        if (!cx_alerts_heard(peers->options.alerts, &notice))
            continue;
        *news = true;
        if (ours_waits)
            json_array_append_new(peers->superseded, json_string(notice.key));
    }
}

/* Another watcher has told of these alerts: our notices are dropped. */
static void drop_superseded(watch_peers *peers)
{
    json_t *keys = CX_TAKE(peers->superseded);

    peers->superseded = json_array();
    peers->options.drop(keys, peers->options.arg);
}

static void take_news(watch_peers *peers, const json_t *document)
{
    const json_t *silences = json_object_get(document, "silences");
    const char *node_id = cx_json_text_or_empty(document, "node_id");
    json_t *abilities = json_object_get(document, "abilities");
    bool news = false;

    if (json_is_object(abilities) && strcmp(node_id, peers->options.alerts->self) != 0 &&
        cx_list_has(&peers->options.members->watchers, node_id))
        json_object_set(peers->options.alerts->abilities, node_id, abilities);
    cx_alerts_hear_reached(peers->options.alerts, json_object_get(document, "reached"),
                           cx_wall_ms());
    hear_notices(peers, json_object_get(document, "notices"), &news);
    if (json_is_array(silences) && json_array_size(silences) > 0 &&
        json_array_size(silences) <= CX_HEALTH_SILENCES_MAX)
        peers->options.silenced(silences, peers->options.arg);
    if (!news)
        return;
    if (peers->known && json_array_size(peers->superseded) > 0)
        drop_superseded(peers);
    peers->options.heard(peers->options.arg);
}

/* ---- the server */

static json_t *all_that_we_know(const watch_peers *peers)
{
    const cx_alerts *alerts = peers->options.alerts;
    json_t *notices = json_array();

    for (size_t i = 0; i < alerts->notice_count; i++)
        json_array_append_new(notices, cx_alert_notice_to_json(alerts->notices[i]));
    return json_pack("{s:s, s:O?, s:o, s:O, s:o, s:b, s:o}", "node_id", alerts->self, "abilities",
                     json_object_get(alerts->abilities, alerts->self), "notices", notices,
                     "silences", peers->options.silences(peers->options.arg), "watchers",
                     cx_json_texts(&peers->options.members->watchers), "blind",
                     watch_peers_is_without_gossip(peers), "reached",
                     cx_alerts_reached(alerts, cx_wall_ms()));
}

static bool serve_request(watch_peers *peers, cx_exchange *exchange, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_identity who;

    if (!cx_tls_authenticate(peers->tls, cx_exchange_ssl(exchange), &who, err))
        return false;
    if (!cx_identity_has_rights(&who, err))
        return false;
    if (who.kind != CX_IDENTITY_NODE && who.role < CX_ROLE_OPERATOR)
        return cx_fail(err, CX_PERMISSION, "this is for watchers: nodes, and operators");
    if (strcmp(cx_exchange_path(exchange), notices_path) != 0)
        return cx_fail(err, CX_NOT_FOUND, "%.64s: not here", cx_exchange_path(exchange));
    if (strcmp(cx_exchange_method(exchange), "GET") == 0) {
        *answer = all_that_we_know(peers);
        return true;
    }
    if (!cx_json_parse(cx_exchange_body(exchange), BODY_MAX, "notices", &document, err))
        return false;
    take_news(peers, document);
    *answer = json_pack("{s:b}", "ok", 1);
    return true;
}

static void on_request(cx_exchange *exchange, void *arg)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    cx_err err = {0};

    if (serve_request(arg, exchange, &answer, &err))
        cx_exchange_answer_json(exchange, 200, answer);
    else
        cx_exchange_answer_error(exchange, &err);
}

/* ---- the client */

/* All other watchers were asked, or nobody can be asked. */
static void all_asked(watch_peers *peers)
{
    drop_superseded(peers);
    watch_peers_tell_silences(peers);
}

void watch_peers_dropped(watch_peers *peers)
{
    if (keeps_quiet(peers))
        return;
    peers->known = true;
    peers->options.known(peers->options.arg);
}

struct question {
    watch_peers *peers;
    char *node_id;
};

static void ask_watcher(watch_peers *peers, const cx_api_node *node, cx_api_done *done)
{
    struct question *question = cx_alloc(1, sizeof *question);

    *question = (struct question){.peers = peers, .node_id = cx_strdup(node->node_id)};
    cx_api_call_on(peers->api, peers->http, node, "GET", notices_path, NULL, CALL_MS, done,
                   question);
}

/* All have answered, or their time is over. */
static void on_poll_ended(evutil_socket_t fd, short what, void *arg)
{
    watch_peers *peers = arg;

    (void)fd, (void)what;
    if (keeps_quiet(peers))
        return;
    peers->options.alerts->poll.has_ended = true;
    if (peers->known)
        peers->options.heard(peers->options.arg);
    else
        all_asked(peers);
}

static void on_polled(json_t **answer, const cx_err *error, void *arg)
{
    CX_AUTO(cx_free) struct question *question = arg;
    CX_AUTO(cx_free) char *node_id = question->node_id;
    watch_peers *peers = question->peers;

    if (*answer != NULL) {
        cx_list_add(&peers->options.alerts->poll.answered, node_id);
        take_news(peers, *answer);
    } else if (error->code == CX_INTERRUPTED) {
        return;
    } else {
        cx_log_error(peers->options.log, CX_WARN, "peer_silent", error);
    }
    if (--peers->asked == 0)
        cx_timer_set(peers->poll_timer, 0);
}

void watch_peers_poll(watch_peers *peers)
{
    const cx_api_nodes *watchers = &peers->options.members->watcher_nodes;

    peers->options.alerts->poll.is_wanted = false;
    if (peers->asked > 0 || keeps_quiet(peers))
        return;
    cx_list_free(&peers->options.alerts->poll.answered);
    peers->asked = 1; /* an answer may come at once */
    for (size_t i = 0; peers->http != NULL && i < watchers->count; i++)
        if (strcmp(watchers->items[i].node_id, peers->options.alerts->self) != 0) {
            peers->asked++;
            ask_watcher(peers, &watchers->items[i], on_polled);
        }
    cx_timer_set(peers->poll_timer, --peers->asked > 0 ? POLL_MS : 0);
}

void watch_peers_members_changed(watch_peers *peers)
{
    if (peers->http == NULL)
        return;
    if (peers->without_gossip != NULL && watch_without_gossip_end(peers->without_gossip)) {
        peers->known = false;
        cx_timer_set(peers->poll_timer, POLL_MS);
    }
    if (!peers->known)
        watch_peers_poll(peers);
}

void watch_peers_members_unknown(watch_peers *peers)
{
    if (peers->without_gossip != NULL && watch_without_gossip_begin(peers->without_gossip))
        peers->known = false;
}

/* ---- while it is without gossip */

static void ask_who_tells(const cx_api_node *node, bool is_watcher, cx_api_done *done,
                          void *done_arg, void *arg)
{
    watch_peers *peers = arg;

    cx_api_call_on(peers->api, peers->http, node, "GET",
                   is_watcher ? notices_path : "/api/v1/cluster", NULL, CALL_MS, done, done_arg);
}

static void on_heard(const json_t *answer, void *arg)
{
    take_news(arg, answer);
}

static void on_decided(bool tells_by_itself, void *arg)
{
    watch_peers *peers = arg;

    if (tells_by_itself)
        all_asked(peers);
    else
        peers->known = false;
}

/* ---- telling */

static void on_told(json_t **answer, const cx_err *error, void *arg)
{
    const watch_peers *peers = arg;

    if (*answer == NULL && error->code != CX_INTERRUPTED)
        cx_log_error(peers->options.log, CX_WARN, "peer_silent", error);
}

static void post_document(watch_peers *peers, const cx_api_node *node, const json_t *document)
{
    cx_api_call_on(peers->api, peers->http, node, "POST", notices_path, document, CALL_MS, on_told,
                   peers);
}

static void post_to_all(watch_peers *peers, const json_t *document)
{
    const cx_api_nodes *watchers = &peers->options.members->watcher_nodes;

    for (size_t i = 0; peers->http != NULL && i < watchers->count; i++)
        if (strcmp(watchers->items[i].node_id, peers->options.alerts->self) != 0)
            post_document(peers, &watchers->items[i], document);
}

void watch_peers_tell(watch_peers *peers, const json_t *notices)
{
    json_t *own = json_array();
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:o}", "notices", own);
    const json_t *notice;
    size_t at;

    json_array_foreach (notices, at, notice) {
        const cx_alert_notice *told =
            cx_alerts_notice(peers->options.alerts, cx_json_text_or_empty(notice, "key"));

        if (told != NULL && strcmp(told->by, peers->options.alerts->self) == 0)
            json_array_append_new(own, cx_alert_notice_to_json(told));
    }
    if (json_array_size(own) > 0)
        post_to_all(peers, document);
}

void watch_peers_tell_silences(watch_peers *peers)
{
    CX_AUTO(cx_json_free)
    json_t *document = json_pack("{s:O}", "silences", peers->options.silences(peers->options.arg));

    post_to_all(peers, document);
}

static const cx_api_node *find_watcher(const watch_peers *peers, const char *node_id)
{
    const cx_api_nodes *watchers = &peers->options.members->watcher_nodes;

    for (size_t i = 0; peers->http != NULL && i < watchers->count; i++)
        if (strcmp(watchers->items[i].node_id, node_id) == 0)
            return &watchers->items[i];
    return NULL;
}

void watch_peers_send_silences(watch_peers *peers, const char *node_id, const json_t *silences)
{
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:O}", "silences", silences);
    const cx_api_node *node = find_watcher(peers, node_id);

    if (node != NULL)
        post_document(peers, node, document);
}

/* ---- what others are able to send */

static void on_abilities(json_t **answer, const cx_err *error, void *arg)
{
    struct question *question = arg;
    watch_peers *peers = question->peers;

    json_object_del(peers->questioned, question->node_id);
    if (*answer != NULL)
        take_news(peers, *answer);
    else if (error->code != CX_INTERRUPTED)
        json_object_set_new(peers->options.alerts->abilities, question->node_id, json_object());
    cx_free(&question->node_id);
    cx_free(&question);
}

void watch_peers_ask_abilities(watch_peers *peers, const char *node_id)
{
    const cx_api_node *node = find_watcher(peers, node_id);

    if (node == NULL || json_object_get(peers->questioned, node_id) != NULL)
        return;
    json_object_set_new(peers->questioned, node_id, json_true());
    ask_watcher(peers, node, on_abilities);
}

/* ---- opening */

static bool listen_at(watch_peers *peers, const char *address, cx_err *err)
{
    return cx_httpd_open(peers->options.loop,
                         &(cx_httpd_options){.address = address,
                                             .tls = cx_tls_server,
                                             .tls_arg = peers->tls,
                                             .body_max = BODY_MAX,
                                             .connections_max = CONNECTIONS_MAX,
                                             .handler = on_request,
                                             .handler_arg = peers},
                         &peers->httpd, err);
}

/* Listens at the given address, else on the host of the node API: at the usual port, which
 * firewalls know, or at any free one when another program uses that port. The other watchers
 * learn the port by gossip. */
static bool listen_there(watch_peers *peers, const char *wanted, cx_err *err)
{
    const cx_config *config = peers->options.config;
    CX_AUTO(cx_free) char *usual = cx_address_combine(config->api_addr, "x:" PEERS_PORT);
    CX_AUTO(cx_free) char *free_port = cx_address_combine(config->api_addr, "x:0");
    CX_AUTO(cx_free) char *bound = NULL;
    CX_AUTO(cx_free) char *closed = NULL;

    if (wanted != NULL && strchr(wanted, ':') != NULL && cx_config_has_closed_ports(config))
        wanted = closed = cx_address_combine(config->api_addr, wanted);
    if (!listen_at(peers, wanted != NULL ? wanted : usual, err) &&
        (wanted != NULL || !listen_at(peers, free_port, err)))
        return false;
    bound = cx_format("x:%u", cx_httpd_port(peers->httpd));
    peers->address = cx_address_combine(config->api_advertise_addr, bound);
    return true;
}

static bool open_doors(watch_peers *peers, cx_err *err)
{
    return cx_tls_open_node(peers->options.config->cert_dir, peers->options.config->cluster,
                            &peers->tls, err) &&
           cx_api_open(peers->options.config, &peers->api, err) &&
           listen_there(peers, peers->options.listen, err);
}

void watch_peers_finish(watch_peers *peers)
{
    cx_http_loop_close(&peers->http);
    watch_without_gossip_close(&peers->without_gossip);
    cx_httpd_close(&peers->httpd);
    cx_api_close(&peers->api);
    cx_tls_close(&peers->tls);
    cx_free(&peers->address);
}

bool watch_peers_connect(watch_peers *peers, cx_err *err)
{
    const watch_peers_options *options = &peers->options;

    if (!open_doors(peers, err)) {
        watch_peers_finish(peers);
        return false;
    }
    peers->http = cx_http_loop_open(options->loop, PARALLEL_MAX);
    cx_timer_set(peers->poll_timer, POLL_MS);
    if (!options->is_short)
        peers->without_gossip =
            watch_without_gossip_open(&(watch_without_gossip_options){.loop = options->loop,
                                                                      .log = options->log,
                                                                      .self = options->alerts->self,
                                                                      .members = options->members,
                                                                      .ask = ask_who_tells,
                                                                      .heard = on_heard,
                                                                      .decided = on_decided,
                                                                      .arg = peers});
    return true;
}

bool watch_peers_open(const watch_peers_options *options, watch_peers **owner, cx_err *err)
{
    watch_peers *peers = cx_alloc(1, sizeof *peers);

    *owner = peers;
    peers->options = *options;
    peers->superseded = json_array();
    peers->questioned = json_object();
    peers->poll_timer = evtimer_new(options->loop, on_poll_ended, peers);
    options->alerts->poll.is_possible = !options->is_short;
    if (watch_peers_connect(peers, err))
        return true;
    if (options->listen != NULL)
        return false;
    cx_log_error(options->log, CX_WARN, "no_peers", err);
    peers->known = true;
    return true;
}

void watch_peers_close(watch_peers **owner)
{
    watch_peers *peers = *owner;

    if (peers == NULL)
        return;
    watch_peers_finish(peers);
    event_free(peers->poll_timer);
    cx_json_free(&peers->superseded);
    cx_json_free(&peers->questioned);
    cx_free(owner);
}

const char *watch_peers_address(const watch_peers *peers)
{
    return peers->address;
}

bool watch_peers_may_tell(const watch_peers *peers)
{
    return peers->known;
}

bool watch_peers_is_without_gossip(const watch_peers *peers)
{
    return peers->without_gossip != NULL && watch_is_without_gossip(peers->without_gossip);
}
