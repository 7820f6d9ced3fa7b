#include "loop/port_advice.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/proc.h"
#include "base/rights.h"
#include "base/text.h"

enum {
    ASK_MS = 2000, /* what a command may take that only improves a message */
    ANSWER_MAX = 64 * 1024,
};

/* Who listens at the port, as ss tells it: users:(("nginx",pid=4711,fd=6)). NULL: nobody, or we may not know. */
static char *find_listener(const char *host, unsigned port)
{
    static const char mark[] = "users:((\"";
    bool everywhere = strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
    CX_AUTO(cx_free)
    char *filter =
        everywhere ? cx_format("sport = :%u", port)
                   : cx_format("sport = :%u and ( src %s or src 0.0.0.0 or src [::] )", port, host);
    const char *const argv[] = {"ss", "-Hlntup", filter, NULL};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = ASK_MS, .output_max = ANSWER_MAX};
    cx_err ignored = {0};

    if (!cx_proc_run(&spec, &result, &ignored) || result.output.size == 0)
        return NULL;

    const char *user = strstr((const char *)result.output.data, mark);
    const char *name = user != NULL ? user + strlen(mark) : NULL;
    const char *pid = name != NULL ? strstr(name, "\",pid=") : NULL;

    if (pid == NULL)
        return NULL;
    return cx_format("%.*s, process %ld,", (int)(pid - name), name,
                     strtol(pid + strlen("\",pid="), NULL, 10));
}

bool cx_advise_port(cx_err *err, const char *address, int number)
{
    CX_AUTO(cx_free) char *host = NULL;
    CX_AUTO(cx_free) char *listener = NULL;
    CX_AUTO(cx_free) char *full = cx_format("%s%s", address[0] == ':' ? "0.0.0.0" : "", address);
    cx_err ignored = {0};
    uint16_t port = 0;

    if (number == EADDRNOTAVAIL)
        return cx_hint(err,
                       "no interface of this host has that address; ip -brief address lists them");
    if ((number != EADDRINUSE && number != EACCES) ||
        !cx_parse_host_port(full, 0, &host, &port, &ignored))
        return false;
    if (number == EACCES)
        return cx_hint(err, "only root can use ports below 1024: choose a higher one");
    listener = find_listener(host, port);
    if (listener != NULL)
        return cx_hint(err, "%s listens there: end it, or choose another port", listener);
    return cx_hint(err, "another process listens there; %sss -lntup 'sport = :%u'", cx_as_root(),
                   port);
}
