#include "api/local.h"

#include <stdlib.h>
#include <unistd.h>

#include "api/client.h"
#include "base/text.h"
#include "base/time.h"
#include "pki/order.h"

enum { FRESH_MS = 60000 }; /* a signed request is of no use to whoever finds it later */

/* No JSON, so it can't pass for another kind of order. */
static char *make_text(const json_t *request)
{
    CX_AUTO(cx_json_free) json_t *unsigned_request = json_copy((json_t *)request);
    CX_AUTO(cx_free_secret) char *line = NULL;

    json_object_del(unsigned_request, "order");
    line = json_dumps(unsigned_request, JSON_COMPACT | JSON_SORT_KEYS);
    return cx_format("cx request 1\n%s", line);
}

static bool find_signer(const cx_config *config, const json_t *request, cx_identity *who,
                        cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_free) char *crl = cx_config_cert(config, "crl.pem");
    CX_AUTO(cx_free_secret) char *text = make_text(request);
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    const json_t *order = json_object_get(request, "order");
    int64_t now_ms = cx_wall_ms(), signed_ms = 0;

    if (!cx_json_has_text(order, "text", text))
        return cx_fail(err, CX_PERMISSION, "request: its order is about another request");
    return cx_json_need_int(request, "request", "signed_at_ms", now_ms - FRESH_MS,
                            now_ms + FRESH_MS, &signed_ms, err) &&
           cx_trust_open(ca, crl, config->cluster, &trust, err) &&
           cx_order_check(order, trust, now_ms, false, who, err);
}

bool cx_local_check_role(const cx_config *config, const json_t *request, cx_role role,
                         const char *action, cx_identity *who, cx_err *err)
{
    bool is_signed = config != NULL && json_object_get(request, "order") != NULL;

    if (is_signed && !find_signer(config, request, who, err))
        return false;
    if (is_signed && who->role >= role)
        return true;
    cx_fail(err, CX_PERMISSION, "only root, or a person with the role %s, may %s",
            cx_role_word(role), action);
    return cx_hint(err,
                   "use sudo, or a certificate in ~/.config/caxton: on the CA's host, sudo caxton "
                   "security issue --operator %s --role %s makes one",
                   is_signed ? who->name : "NAME", cx_role_word(role));
}

bool cx_local_show_role(const char *config_path, json_t *request, cx_err *refusal)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_free_secret) char *text = NULL;
    json_t *order = NULL;
    cx_err err = {0};

    if (refusal->code != CX_PERMISSION)
        return false;
    if (cx_api_start(config_path, &config, &api, &err)) {
        json_object_set_new(request, "signed_at_ms", json_integer(cx_wall_ms()));
        text = make_text(request);
        if (cx_api_sign(api, text, &order, &err))
            return json_object_set_new(request, "order", order) == 0;
    }
    /* Without a certificate, the daemon's words say best what is needed. */
    if (err.code == CX_CERT_EXPIRED || err.code == CX_REVOKED)
        *refusal = err;
    return false;
}
