/* Probes: the checks `http`, `tcp` and `dns`. They read what strangers send, so they never run in the daemon: see
 * services/probers.h. Each blocks, and any number of threads may probe at once. */
#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include "cli/cli.h"
#include "health/checks/check.h"

extern const cx_command health_probe;

#define PROBE_SERVE "for-run-checks" /* the argument that makes the command call probe_serve */

struct probe {
    const json_t *check; /* as in the document of a description (service/service.h) */
    int64_t timeout_ms, until_ms;
    /* What came of it. */
    cx_health health;
    cx_buffer message;
    bool has_answer;
    int64_t uncounted_ms;           /* of a second visit, which is no part of the response time */
    const char *body;               /* of an answer 200: "empty" or "filled"; else NULL */
    int64_t certificate_ends_ms;    /* of a page that has answered; 0: not known */
    char target[256];               /* the host that was asked last, as it was named; or "" */
    char address[INET6_ADDRSTRLEN]; /* its address that was tried last; or "" */
};

/* Runs a check: {"status","message","duration_ms","answered"}, and where they are known "target", "address", "body" and
 * "certificate_ends_at". The message may quote a stranger. Only the system's resolver can keep it beyond the check's time-out. New reference. */
json_t *probe_run(const json_t *check);
/* Runs the checks that come on stdin, all at once, until stdin ends. A line is a check with an "id"; the answer is a line
 * of probe_run with that id. */
CX_MUST_CHECK bool probe_serve(cx_err *err);

/* ---- for the kinds of probes */

void probe_page(struct probe *probe);
void probe_port(struct probe *probe);
void probe_name(struct probe *probe);

/* Sets the status, and adds to the message. */
void probe_say(struct probe *probe, cx_health health, const char *format, ...) CX_PRINTF(3, 4);
void probe_note_address(struct probe *probe, const struct sockaddr *address, socklen_t size);
/* Says whether this host can reach an address as a visitor would. Loopback does not count, and neither does a way to a public
 * address of IPv6 from a link-local or unique-local one. Sends nothing. */
bool probe_has_route(const struct sockaddr *address, socklen_t size);
/* A duration of a check, whose key ends in _seconds; 0: it has none. */
int64_t probe_ms_of(const json_t *check, const char *key);
/* Waits for the events of poll(2). False, with errno ETIMEDOUT: the time is over. */
bool probe_wait(int fd, short events, int64_t until_ms);
/* A connected socket of this type that does not block; or -1, and errno says why. */
int probe_connect(const struct sockaddr *address, socklen_t size, int type, int64_t until_ms);
