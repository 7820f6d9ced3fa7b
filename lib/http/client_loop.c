/* The HTTP client for daemons: many requests at once, on the event loop. */
#include <assert.h>
#include <string.h>
#include <sys/queue.h>

#include <curl/curl.h>
#include <event2/event.h>

#include "base/time.h"
#include "http/client.h"
#include "http/client_private.h"

/* A request with everything it needs, in the queue or under way. */
struct call {
    TAILQ_ENTRY(call) link;
    cx_http_request request; /* all texts of it are ours */
    cx_http_answer answer;
    cx_transfer transfer;
    cx_http_done *done;
    void *arg;
    int64_t asked_ms;
};

TAILQ_HEAD(errands, call);

struct cx_http_loop {
    struct event_base *loop;
    CURLM *multi;
    struct event *timer; /* libcurl's */
    struct event *kick;  /* to start what waits */
    struct errands waiting, running;
    size_t running_count;
    size_t parallel_max;
};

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

static struct call *copy_request(const cx_http_request *request)
{
    struct call *call = cx_alloc(1, sizeof(*call));
    cx_http_request *copy = &call->request;

    assert(!request->aws);
    *copy = *request;
    copy->method = cx_strdup(request->method);
    copy->url = cx_strdup(request->url);
    copy->ca_file = cx_strdup(request->ca_file);
    copy->tls_identity = cx_strdup(request->tls_identity);
    copy->headers = (const char *const *)copy_list(request->headers);
    copy->body.data = NULL;
    if (request->body.size > 0) {
        uint8_t *data = cx_alloc(request->body.size, 1);

        memcpy(data, request->body.data, request->body.size);
        copy->body.data = data;
    }
    return call;
}

static void free_call(struct call *call)
{
    char **headers = (char **)call->request.headers;

    cx_transfer_close(&call->transfer);
    cx_http_answer_free(&call->answer);
    for (size_t i = 0; headers && headers[i]; i++)
        cx_free(&headers[i]);
    cx_free(&headers);
    cx_free(&call->request.method);
    cx_free(&call->request.url);
    cx_free(&call->request.ca_file);
    cx_free(&call->request.tls_identity);
    cx_free(&call->request.body.data);
    cx_free(&call);
}

static void tell_caller(struct call *call)
{
    call->done(&call->answer, call->arg);
    free_call(call);
}

static void end_running(cx_http_loop *http, struct call *call)
{
    curl_multi_remove_handle(http->multi, call->transfer.handle);
    TAILQ_REMOVE(&http->running, call, link);
    http->running_count--;
}

/* The time that the request waited in the queue counts for its time-out. */
static bool start_call(struct call *call)
{
    int64_t left_ms = call->request.timeout_ms;

    if (left_ms > 0) {
        left_ms -= cx_now_ms() - call->asked_ms;
        if (left_ms <= 0)
            return cx_fail(&call->answer.error, CX_TIMEOUT,
                           "%s: not sent in time, too many requests were waiting",
                           call->request.url);
    }
    return cx_transfer_open(&call->request, left_ms, &call->answer, &call->transfer,
                            &call->answer.error);
}

static struct call *call_of(cx_http_loop *http, CURL *handle)
{
    struct call *call = NULL;

    TAILQ_FOREACH (call, &http->running, link)
        if (call->transfer.handle == handle)
            break;
    return call;
}

static void collect_answers(cx_http_loop *http)
{
    CURLMsg *message;
    int left;

    while ((message = curl_multi_info_read(http->multi, &left)) != NULL) {
        CURLcode result = message->data.result;
        struct call *call = NULL;

        if (message->msg == CURLMSG_DONE)
            call = call_of(http, message->easy_handle);
        if (!call)
            continue;
        cx_transfer_finish(&call->transfer, result);
        end_running(http, call);
        tell_caller(call);
    }
    if (!TAILQ_EMPTY(&http->waiting) && http->running_count < http->parallel_max)
        event_active(http->kick, EV_TIMEOUT, 0);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    cx_http_loop *http = arg;
    int running;

    (void)fd;
    (void)what;
    curl_multi_socket_action(http->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    collect_answers(http);
}

static void on_kick(evutil_socket_t fd, short what, void *arg)
{
    cx_http_loop *http = arg;
    struct call *call;

    while (http->running_count < http->parallel_max && (call = TAILQ_FIRST(&http->waiting))) {
        TAILQ_REMOVE(&http->waiting, call, link);
        if (!start_call(call)) {
            tell_caller(call);
            continue;
        }
        TAILQ_INSERT_TAIL(&http->running, call, link);
        http->running_count++;
        curl_multi_add_handle(http->multi, call->transfer.handle);
    }
    on_timer(fd, what, http); /* libcurl would ask for it in the next turn */
}

static void on_ready(evutil_socket_t fd, short what, void *arg)
{
    cx_http_loop *http = arg;
    int action =
        ((what & EV_READ) ? CURL_CSELECT_IN : 0) | ((what & EV_WRITE) ? CURL_CSELECT_OUT : 0);
    int running;

    curl_multi_socket_action(http->multi, (curl_socket_t)fd, action, &running);
    collect_answers(http);
}

static int set_timer(CURLM *multi, long wait_ms, void *arg)
{
    cx_http_loop *http = arg;
    struct timeval wait = {wait_ms / 1000, (wait_ms % 1000) * 1000};

    (void)multi;
    if (wait_ms < 0)
        event_del(http->timer);
    else
        event_add(http->timer, &wait);
    return 0;
}

/* libcurl calls this when it begins or stops to wait for a socket. watched: the event of this
 * socket, which libcurl keeps for us. */
static int watch_socket(CURL *handle, curl_socket_t fd, int what, void *arg, void *watched)
{
    cx_http_loop *http = arg;
    struct event *event = watched;
    short events = EV_PERSIST;

    (void)handle;
    if (event)
        event_free(event);
    event = NULL;
    if (what != CURL_POLL_REMOVE) {
        events |= (what & CURL_POLL_IN) ? EV_READ : 0;
        events |= (what & CURL_POLL_OUT) ? EV_WRITE : 0;
        event = event_new(http->loop, fd, events, on_ready, http);
        event_add(event, NULL);
    }
    curl_multi_assign(http->multi, fd, event);
    return 0;
}

cx_http_loop *cx_http_loop_open(struct event_base *loop, size_t parallel_max)
{
    cx_http_loop *http = cx_alloc(1, sizeof(*http));

    assert(parallel_max > 0);
    curl_global_init(CURL_GLOBAL_DEFAULT);
    http->loop = loop;
    http->parallel_max = parallel_max;
    TAILQ_INIT(&http->waiting);
    TAILQ_INIT(&http->running);
    http->timer = evtimer_new(loop, on_timer, http);
    http->kick = evtimer_new(loop, on_kick, http);
    http->multi = curl_multi_init();
    assert(http->multi && http->timer && http->kick);
    /* Else libcurl keeps four connections for each request that happens to be under way. */
    curl_multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, (long)parallel_max);
    curl_multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
    curl_multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http);
    curl_multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, set_timer);
    curl_multi_setopt(http->multi, CURLMOPT_TIMERDATA, http);
    return http;
}

void cx_http_loop_close(cx_http_loop **owner)
{
    cx_http_loop *http = CX_TAKE(*owner);
    struct errands left = TAILQ_HEAD_INITIALIZER(left);
    struct call *call;

    if (!http)
        return;
    while ((call = TAILQ_FIRST(&http->running))) {
        end_running(http, call);
        TAILQ_INSERT_TAIL(&left, call, link);
    }
    TAILQ_CONCAT(&left, &http->waiting, link);
    curl_multi_cleanup(http->multi);
    event_free(http->timer);
    event_free(http->kick);
    while ((call = TAILQ_FIRST(&left))) {
        TAILQ_REMOVE(&left, call, link);
        call->answer.sent = true; /* perhaps */
        cx_fail(&call->answer.error, CX_INTERRUPTED, "%s: given up", call->request.url);
        tell_caller(call);
    }
    curl_global_cleanup();
    cx_free(&http);
}

void cx_http_loop_start(cx_http_loop *http, const cx_http_request *request, cx_http_done *done,
                        void *arg)
{
    struct call *call = copy_request(request);

    call->done = done;
    call->arg = arg;
    call->asked_ms = cx_now_ms();
    TAILQ_INSERT_TAIL(&http->waiting, call, link);
    event_active(http->kick, EV_TIMEOUT, 0);
}
