/* The queue of the HTTP client. A blocking client is the same queue on an event loop of its own. */
#include "http/client.h"

#include <assert.h>
#include <string.h>
#include <strings.h>
#include <sys/queue.h>
#include <time.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "base/time.h"
#include "http/client_private.h"
#include "loop/timer.h"

enum {
    TIMEOUT_DEFAULT_MS = 30000, /* every wait has an end */
    LOOK_MS = 100, /* between looks for an interruption: a signal does not wake the loop */
    BLOCKING_KEPT_MAX = 256, /* connections: a watcher has one to every node */
};

/* A request in the queue or under way. */
struct entry {
    cx_http_call call; /* first, so that a call leads to its entry */
    TAILQ_ENTRY(entry) link;
    cx_http_loop *http;
    cx_http_request request;
    bool is_copy; /* the entry owns the request's texts; waiting counts for its time-out */
    cx_http_answer answer;
    cx_http_done *done;
    void *arg;
    int64_t asked_ms, started_us;
};

TAILQ_HEAD(entries, entry);

struct cx_http_loop {
    struct event_base *loop;
    cx_http_curl *curl;
    struct event *kick; /* starts the waiting requests */
    struct entries waiting, running;
    size_t running_count, parallel_max;
};

struct cx_http {
    cx_http_loop *queue; /* NULL until the first request; its loop is ours */
};

/* ---- entries */

static char **copy_list(const char *const *list)
{
    size_t count = 0;
    char **copy;

    if (!list)
        return NULL;
    while (list[count])
        count++;
    copy = cx_alloc(count + 1, sizeof(*copy));
    for (size_t i = 0; i < count; i++)
        copy[i] = cx_strdup(list[i]);
    return copy;
}

static cx_http_request copy_request(const cx_http_request *request)
{
    cx_http_request copy = *request;
    cx_buffer body = {0};

    assert(!request->aws);
    cx_buffer_add(&body, request->body.data, request->body.size);
    copy.body.data = body.data;
    copy.method = cx_strdup(request->method);
    copy.url = cx_strdup(request->url);
    copy.ca_file = cx_strdup(request->ca_file);
    copy.tls_identity = cx_strdup(request->tls_identity);
    copy.headers = (const char *const *)copy_list(request->headers);
    return copy;
}

static void free_request(cx_http_request *copy)
{
    char **headers = (char **)copy->headers;

    for (size_t i = 0; headers && headers[i]; i++)
        cx_free(&headers[i]);
    cx_free(&headers);
    cx_free(&copy->method);
    cx_free(&copy->url);
    cx_free(&copy->ca_file);
    cx_free(&copy->tls_identity);
    cx_free(&copy->body.data);
}

static void add_entry(cx_http_loop *http, const struct entry *fields)
{
    struct entry *entry = cx_alloc(1, sizeof(*entry));

    *entry = *fields;
    entry->http = http;
    entry->asked_ms = cx_now_ms();
    TAILQ_INSERT_TAIL(&http->waiting, entry, link);
    event_active(http->kick, EV_TIMEOUT, 0);
}

/* The entry is in no list any more. */
static void finish_entry(struct entry *entry)
{
    entry->done(&entry->answer, entry->arg);
    cx_http_answer_free(&entry->answer);
    if (entry->is_copy)
        free_request(&entry->request);
    cx_free(&entry->call.host);
    cx_free(&entry->call.host_port);
    cx_free(&entry);
}

static void remove_running(cx_http_loop *http, struct entry *entry)
{
    TAILQ_REMOVE(&http->running, entry, link);
    http->running_count--;
}

/* ---- the queue */

static void on_ended(cx_http_call *call)
{
    struct entry *entry = (struct entry *)call;
    cx_http_loop *http = entry->http;

    entry->answer.seconds = (double)(cx_now_us() - entry->started_us) / 1e6;
    if (entry->answer.status != 0)
        entry->answer.peer_date_ms = cx_http_header_ms(&entry->answer, "Date");
    remove_running(http, entry);
    if (!TAILQ_EMPTY(&http->waiting))
        event_active(http->kick, EV_TIMEOUT, 0);
    finish_entry(entry);
}

/* Sets the host and port of the call, for its messages (RFC 3986, 3). */
static bool split_url(const char *url, cx_http_call *call, cx_err *err)
{
    call->is_https = strncasecmp(url, "https://", strlen("https://")) == 0;
    if (!call->is_https && strncasecmp(url, "http://", strlen("http://")) != 0)
        return cx_fail(err, CX_INVALID, "URL %s: neither http:// nor https://", url);
    for (const char *at = url; *at; at++)
        if ((unsigned char)*at <= ' ' || *at == 0x7f)
            return cx_fail(err, CX_INVALID, "URL %s: it has a blank or a control character", url);

    const char *authority = strstr(url, "//") + 2;
    size_t size = strcspn(authority, "/?#");
    const char *user_end = memrchr(authority, '@', size);
    const char *host = user_end != NULL ? user_end + 1 : authority;
    CX_AUTO(cx_free) char *address = cx_format("%.*s", (int)(authority + size - host), host);
    cx_err ignored;

    /* The rest of the URL may be a secret. */
    if (!cx_parse_host_port(address, call->is_https ? 443 : 80, &call->host, &call->port, &ignored))
        return cx_fail(err, CX_INVALID, "URL %.*s%s: no valid host and port",
                       (int)(authority - url), url, address);
    call->host_port =
        cx_format(strchr(call->host, ':') ? "[%s]:%u" : "%s:%u", call->host, call->port);
    return true;
}

static bool start_entry(cx_http_loop *http, struct entry *entry, cx_err *err)
{
    const cx_http_request *request = &entry->request;
    const char *method = request->method          ? request->method
                         : request->body.size > 0 ? "POST"
                                                  : "GET";
    int64_t now_ms = cx_now_ms();
    int64_t left_ms = request->timeout_ms > 0 ? request->timeout_ms : TIMEOUT_DEFAULT_MS;
    int64_t connect_ms = request->connect_timeout_ms;

    if (entry->is_copy)
        left_ms -= now_ms - entry->asked_ms;
    if (left_ms <= 0)
        return cx_fail(err, CX_TIMEOUT, "%s: not sent in time, too many requests were waiting",
                       request->url);
    entry->started_us = cx_now_us();
    entry->call = (cx_http_call){
        .request = request,
        .answer = &entry->answer,
        .method = method,
        .has_body =
            request->body.size > 0 || strcmp(method, "POST") == 0 || strcmp(method, "PUT") == 0,
        .started_ms = now_ms,
        .timeout_ms = left_ms,
        .connect_timeout_ms = connect_ms > 0 && connect_ms < left_ms ? connect_ms : left_ms,
        .ended = on_ended,
    };
    if (!split_url(request->url, &entry->call, err))
        return false;
    if (entry->call.is_https && !request->verify_by_name && request->tls_hook == NULL)
        return cx_fail(err, CX_INVALID, "%s: https needs a way to verify the peer",
                       entry->call.host_port);
    return cx_http_curl_start(http->curl, &entry->call, err);
}

static void on_kick(evutil_socket_t fd, short what, void *arg)
{
    cx_http_loop *http = arg;
    struct entry *entry;

    (void)fd, (void)what;
    while (http->running_count < http->parallel_max && (entry = TAILQ_FIRST(&http->waiting))) {
        TAILQ_REMOVE(&http->waiting, entry, link);
        if (!start_entry(http, entry, &entry->answer.error)) {
            finish_entry(entry);
            continue;
        }
        TAILQ_INSERT_TAIL(&http->running, entry, link);
        http->running_count++;
    }
}

static void abort_entries(cx_http_loop *http)
{
    struct entries aborted = TAILQ_HEAD_INITIALIZER(aborted);
    struct entry *entry;

    while ((entry = TAILQ_FIRST(&http->running))) {
        cx_http_curl_abort(http->curl, &entry->call);
        remove_running(http, entry);
        TAILQ_INSERT_TAIL(&aborted, entry, link);
    }
    TAILQ_CONCAT(&aborted, &http->waiting, link);
    while ((entry = TAILQ_FIRST(&aborted))) {
        TAILQ_REMOVE(&aborted, entry, link);
        entry->answer.sent = true; /* the peer may have got it */
        if (entry->is_copy)
            cx_fail(&entry->answer.error, CX_INTERRUPTED, "%s: given up", entry->request.url);
        else
            cx_fail(&entry->answer.error, CX_INTERRUPTED, "interrupted");
        finish_entry(entry);
    }
}

/* ---- the blocking client */

static void take_answer(cx_http_answer *answer, void *arg)
{
    *(cx_http_answer *)arg = *answer;
    *answer = (cx_http_answer){0};
}

static void on_look(evutil_socket_t fd, short what, void *arg)
{
    (void)fd, (void)what, (void)arg; /* it only ends one turn of the loop */
}

static bool run_until_done(cx_http_loop *queue, cx_err *err)
{
    struct event *look = event_new(queue->loop, -1, EV_PERSIST, on_look, NULL);
    bool is_interrupted = false;

    cx_timer_set(look, LOOK_MS);
    while (!is_interrupted && (queue->running_count > 0 || !TAILQ_EMPTY(&queue->waiting))) {
        event_base_loop(queue->loop, EVLOOP_ONCE);
        is_interrupted = cx_interrupted();
    }
    event_free(look);
    abort_entries(queue);
    return !is_interrupted || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

cx_http *cx_http_open(void)
{
    return cx_alloc(1, sizeof(cx_http));
}

void cx_http_close(cx_http **owner)
{
    cx_http *http = *owner;

    if (http != NULL && http->queue != NULL) {
        struct event_base *loop = http->queue->loop;

        cx_http_loop_close(&http->queue);
        event_base_free(loop);
    }
    cx_free(owner);
}

bool cx_http_do(cx_http *http, const cx_http_request *request, cx_http_answer *answer, cx_err *err)
{
    if (!cx_http_do_all(http, request, 1, 1, answer, err))
        return false;
    if (answer->error.code == CX_OK)
        return true;
    *err = answer->error;
    return false;
}

bool cx_http_do_all(cx_http *http, const cx_http_request *requests, size_t count,
                    size_t parallel_max, cx_http_answer *answers, cx_err *err)
{
    assert(parallel_max > 0);
    for (size_t i = 0; i < count; i++)
        answers[i] = (cx_http_answer){0};
    if (http->queue == NULL) {
        struct event_base *loop = event_base_new();

        if (loop == NULL)
            return cx_fail_errno(err, "open an event loop");
        http->queue = cx_http_loop_open(loop, BLOCKING_KEPT_MAX);
    }
    http->queue->parallel_max = parallel_max;
    for (size_t i = 0; i < count; i++)
        add_entry(http->queue,
                  &(struct entry){.request = requests[i], .done = take_answer, .arg = &answers[i]});
    return run_until_done(http->queue, err);
}

void cx_http_answer_free(cx_http_answer *answer)
{
    cx_buffer_free(&answer->body);
    cx_buffer_free(&answer->headers);
    *answer = (cx_http_answer){0};
}

char *cx_http_header(const cx_http_answer *answer, const char *name)
{
    const char *line = (const char *)answer->headers.data;
    size_t size = strlen(name);

    while (line && *line) {
        size_t length = strcspn(line, "\r\n");

        if (length > size && line[size] == ':' && strncasecmp(line, name, size) == 0) {
            const char *value = line + size + 1;
            const char *end = line + length;

            value += strspn(value, " \t");
            while (end > value && (end[-1] == ' ' || end[-1] == '\t'))
                end--;
            return end > value ? cx_strndup(value, (size_t)(end - value)) : cx_strdup("");
        }
        line += length;
        line += strspn(line, "\r\n");
    }
    return NULL;
}

int64_t cx_http_header_ms(const cx_http_answer *answer, const char *name)
{
    CX_AUTO(cx_free) char *text = cx_http_header(answer, name);
    struct tm utc = {0};

    if (text == NULL ||
        strptime(text, "%a, %d %b %Y %H:%M:%S GMT", &utc) == NULL) /* RFC 9110, 5.6.7 */
        return 0;

    time_t seconds = timegm(&utc);

    return seconds > 0 ? (int64_t)seconds * 1000 : 0;
}

cx_http_loop *cx_http_loop_open(struct event_base *loop, size_t parallel_max)
{
    cx_http_loop *http = cx_alloc(1, sizeof(*http));

    assert(parallel_max > 0);
    *http = (cx_http_loop){.loop = loop,
                           .curl = cx_http_curl_open(loop, parallel_max),
                           .kick = evtimer_new(loop, on_kick, http),
                           .parallel_max = parallel_max};
    TAILQ_INIT(&http->waiting);
    TAILQ_INIT(&http->running);
    return http;
}

void cx_http_loop_close(cx_http_loop **owner)
{
    cx_http_loop *http = CX_TAKE(*owner);

    if (http == NULL)
        return;
    abort_entries(http);
    cx_http_curl_close(&http->curl);
    event_free(http->kick);
    cx_free(&http);
}

void cx_http_loop_start(cx_http_loop *http, const cx_http_request *request, cx_http_done *done,
                        void *arg)
{
    add_entry(http,
              &(struct entry){
                  .request = copy_request(request), .is_copy = true, .done = done, .arg = arg});
}
