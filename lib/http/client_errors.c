/* Codes and messages of failed HTTP requests. */
#include <ctype.h>
#include <string.h>

#include <openssl/x509_vfy.h>

#include "base/time.h"
#include "http/client_private.h"

/* In TLS 1.3 the peer's verdict on our certificate comes only when we read its answer. */
static const struct {
    const char *words; /* of OpenSSL */
    cx_code code;
    const char *text;
} alerts[] = {
    {"alert certificate expired", CX_CERT_EXPIRED, "it says that our certificate has expired"},
    {"alert certificate revoked", CX_REVOKED, "it says that our certificate is revoked"},
    {"alert certificate required", CX_UNAUTHENTICATED, "it demands a certificate"},
    {"alert bad certificate", CX_UNAUTHENTICATED, "it refused our certificate"},
    {"alert certificate unknown", CX_UNAUTHENTICATED, "it refused our certificate"},
    {"alert unsupported certificate", CX_UNAUTHENTICATED, "it refused our certificate"},
    {"alert unknown ca", CX_UNAUTHENTICATED, "it doesn't know our certificate's authority"},
    {"alert access denied", CX_UNAUTHENTICATED, "it refused our certificate"},
    {"alert handshake failure", CX_UNAVAILABLE, "TLS handshake failed"},
    {"alert protocol version", CX_UNAVAILABLE, "it does not speak TLS 1.3"},
};

/* The message is "BEFORE host:port AFTER: reason". "Connection refused" reads well alone, but not
 * after a colon, so the reason loses its capital. */
static bool fail_with_reason(cx_http_call *call, cx_code code, const char *before,
                             const char *after, const char *reason)
{
    CX_AUTO(cx_free) char *text = cx_strdup(reason);

    if (isupper((unsigned char)text[0]) && islower((unsigned char)text[1]))
        text[0] = (char)tolower((unsigned char)text[0]);
    return cx_fail(&call->answer->error, code, "%s%s%s: %s", before, call->host_port, after, text);
}

bool cx_http_fail_timeout(cx_http_call *call, bool was_connected)
{
    cx_err *err = &call->answer->error;
    char limit[CX_TIME_TEXT_SIZE];

    cx_duration_text(cx_now_ms() - call->started_ms, limit);
    if (was_connected)
        return cx_fail(err, CX_TIMEOUT, "%s: no answer within %s", call->host_port, limit);
    return cx_fail(err, CX_TIMEOUT, "connect to %s: timed out after %s", call->host_port, limit);
}

bool cx_http_fail_connect(cx_http_call *call, const char *reason)
{
    return fail_with_reason(call, CX_UNAVAILABLE, "connect to ", "", reason);
}

bool cx_http_fail_not_http(cx_http_call *call, const char *reason)
{
    return fail_with_reason(call, CX_PROTOCOL, "", ": its answer is not HTTP", reason);
}

bool cx_http_fail_too_large(cx_http_call *call, const char *part)
{
    return cx_fail(&call->answer->error, CX_TOO_LARGE, "%s: the %s of its answer is too large",
                   call->host_port, part);
}

bool cx_http_fail_certificate(cx_http_call *call, long verdict, const char *reason)
{
    cx_code code = CX_CERT_INVALID;

    if (verdict == X509_V_ERR_CERT_HAS_EXPIRED || verdict == X509_V_ERR_CRL_HAS_EXPIRED)
        code = CX_CERT_EXPIRED;
    else if (verdict == X509_V_ERR_CERT_REVOKED)
        code = CX_REVOKED;
    return fail_with_reason(call, code, "connect to ", ": its certificate was refused",
                            verdict != X509_V_OK ? X509_verify_cert_error_string(verdict) : reason);
}

bool cx_http_fail_connection(cx_http_call *call, bool in_handshake, const char *reason)
{
    for (size_t i = 0; i < CX_COUNT(alerts); i++)
        if (strstr(reason, alerts[i].words))
            return fail_with_reason(call, alerts[i].code, "connect to ", "", alerts[i].text);
    if (in_handshake)
        return fail_with_reason(call, CX_UNAVAILABLE, "connect to ", ": no TLS", reason);
    return fail_with_reason(call, CX_UNAVAILABLE, "connection to ", " lost", reason);
}
