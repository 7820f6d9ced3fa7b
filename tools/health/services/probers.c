#include "probers.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "health/probe/probe.h"
#include "service/service_command.h"

enum {
    GRACE_MS = 2000, /* a probe keeps its own time-out, and then says what hung */
    IDLE_MS = 5 * 60 * 1000,
    ANSWER_MAX = 16 * 1024,
    READS_MAX = 64, /* in one turn: a prober can't keep the daemon busy */
};

typedef struct request {
    struct request *next;
    int64_t id, until_ms;
    void *check;
} request;

struct prober {
    struct prober *next;
    char *user;
    pid_t pid;
    int fd; /* its stdin and stdout; -1: it was killed, and is not yet reaped */
    cx_buffer input, output;
    request *requests;
    int64_t used_ms;
    bool is_retired; /* it gets no more checks */
};

struct service_probers {
    const char *program, *node_id;
    service_probed *done;
    void *owner;
    struct prober *first;
    int64_t last_id;
};

static bool start_process(const service_probers *probers, const json_t *service,
                          struct prober *started, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *words = json_pack("[o, s, s]", cx_json_text(probers->program), "probe", PROBE_SERVE);
    CX_AUTO(cx_list_free) cx_list argv = {0}, env = {0};
    int pair[2];

    if (!cx_service_command(service, words, probers->node_id, false, &argv, &env, err))
        return false;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
        return cx_fail_errno(err, "socketpair");

    /* With root's terminal as stderr, the service's user could read what root types. */
    CX_AUTO(cx_fd_close) int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    const int fds[] = {pair[1], pair[1], isatty(STDERR_FILENO) ? null : STDERR_FILENO};
    bool is_started =
        cx_proc_start_with((const char *const *)argv.items, (const char *const *)env.items, NULL,
                           fds, CX_COUNT(fds), &started->pid, err);

    cx_fd_close(&pair[1]);
    if (!is_started)
        cx_fd_close(&pair[0]);
    started->fd = pair[0];
    return is_started;
}

static void kill_process(struct prober *prober)
{
    if (prober->fd >= 0)
        kill(prober->pid, SIGKILL);
    cx_fd_close(&prober->fd);
    prober->is_retired = true;
}

static void free_prober(struct prober *prober)
{
    while (prober->requests != NULL) {
        request *first = prober->requests;

        prober->requests = first->next;
        cx_free(&first);
    }
    cx_buffer_free(&prober->input);
    cx_buffer_free(&prober->output);
    cx_free(&prober->user);
    cx_free(&prober);
}

/* Takes the result. */
static void end_request(const service_probers *probers, request **link, json_t *result)
{
    CX_AUTO(cx_free) request *ended = *link;

    *link = ended->next;
    probers->done(probers->owner, ended->check, result);
}

static bool take_answer(const service_probers *probers, struct prober *prober, cx_bytes line)
{
    CX_AUTO(cx_json_free) json_t *result = NULL;
    request **link = &prober->requests;
    cx_err ignored;

    if (!cx_json_parse(line, ANSWER_MAX, "the answer", &result, &ignored))
        return false;

    int64_t id = cx_json_int_or_zero(result, "id");

    while (*link != NULL && (*link)->id != id)
        link = &(*link)->next;
    if (*link != NULL)
        end_request(probers, link, CX_TAKE(result));
    return true;
}

/* False: it has ended, or talks nonsense. */
static bool read_answers(const service_probers *probers, struct prober *prober)
{
    cx_buffer *output = &prober->output;

    for (int i = 0; i < READS_MAX; i++) {
        ssize_t size =
            recv(prober->fd, cx_buffer_reserve_raw(output, ANSWER_MAX), ANSWER_MAX, MSG_DONTWAIT);
        const uint8_t *end;

        if (size <= 0)
            return size < 0 && errno == EAGAIN;
        output->size += (size_t)size;
        while ((end = memchr(output->data, '\n', output->size)) != NULL) {
            cx_bytes line = {output->data, (size_t)(end - output->data)};

            if (!take_answer(probers, prober, line))
                return false;
            cx_buffer_consume(output, line.size + 1);
        }
        if (output->size > ANSWER_MAX)
            return false;
    }
    return true;
}

static void collect_from(const service_probers *probers, struct prober *prober, int64_t now_ms)
{
    if (prober->requests != NULL && !read_answers(probers, prober))
        kill_process(prober);
    for (request **link = &prober->requests; *link != NULL;) {
        if (prober->fd < 0) {
            end_request(probers, link,
                        json_pack("{s:s, s:s}", "status", "unknown", "message",
                                  "the process of this check has ended: see the log"));
        } else if (now_ms > (*link)->until_ms) {
            prober->is_retired = true; /* what hangs in it ends with it */
            end_request(probers, link, NULL);
        } else {
            link = &(*link)->next;
        }
    }
    if (prober->requests == NULL && (prober->is_retired || now_ms - prober->used_ms > IDLE_MS))
        kill_process(prober);
}

/* Somebody may have killed it while it had nothing to do. That is no fault of the next check. */
static bool has_ended_idle(const struct prober *prober)
{
    char byte;

    return prober->requests == NULL && recv(prober->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

static struct prober *find_prober(service_probers *probers, const char *user)
{
    for (struct prober *each = probers->first; each != NULL; each = each->next) {
        if (each->is_retired || strcmp(each->user, user) != 0)
            continue;
        if (!has_ended_idle(each))
            return each;
        kill_process(each);
    }
    return NULL;
}

/* ---- public */

service_probers *service_probers_open(const char *program, const char *node_id,
                                      service_probed *done, void *owner)
{
    service_probers *probers = cx_alloc(1, sizeof *probers);

    *probers =
        (service_probers){.program = program, .node_id = node_id, .done = done, .owner = owner};
    return probers;
}

void service_probers_close(service_probers **owner)
{
    while (*owner != NULL && (*owner)->first != NULL) {
        struct prober *first = (*owner)->first;

        (*owner)->first = first->next;
        kill_process(first);
        free_prober(first);
    }
    cx_free(owner);
}

bool service_probers_add(service_probers *probers, const json_t *service, json_t *spec,
                         int64_t timeout_ms, void *check, cx_err *err)
{
    const char *user = cx_json_text_or_empty(service, "user");
    struct prober *chosen = find_prober(probers, user);

    if (chosen == NULL) {
        CX_AUTO(cx_free) struct prober *started = cx_alloc(1, sizeof *started);

        if (!start_process(probers, service, started, err))
            return false;
        started->user = cx_strdup(user);
        started->next = probers->first;
        chosen = probers->first = CX_TAKE(started);
    }

    CX_AUTO(cx_free) char *text = cx_json_line(spec);
    request *added = cx_alloc(1, sizeof *added);

    chosen->used_ms = cx_now_ms();
    *added = (request){.next = chosen->requests,
                       .id = ++probers->last_id,
                       .until_ms = chosen->used_ms + timeout_ms + GRACE_MS,
                       .check = check};
    chosen->requests = added;
    cx_buffer_addf(&chosen->input, "{\"id\":%lld,%s\n", (long long)added->id, text + 1);
    return true;
}

void service_probers_send(service_probers *probers)
{
    for (struct prober *each = probers->first; each != NULL; each = each->next) {
        if (each->fd < 0 || each->input.size == 0)
            continue;

        ssize_t size =
            send(each->fd, each->input.data, each->input.size, MSG_DONTWAIT | MSG_NOSIGNAL);

        if (size > 0)
            cx_buffer_consume(&each->input, (size_t)size);
    }
}

void service_probers_collect(service_probers *probers)
{
    for (struct prober **link = &probers->first; *link != NULL;) {
        struct prober *each = *link;

        collect_from(probers, each, cx_now_ms());
        if (each->fd < 0 && waitpid(each->pid, NULL, WNOHANG) != 0) {
            *link = each->next;
            free_prober(each);
        } else {
            link = &each->next;
        }
    }
}

void service_probers_renew(service_probers *probers)
{
    for (struct prober *each = probers->first; each != NULL; each = each->next)
        each->is_retired = true;
}
