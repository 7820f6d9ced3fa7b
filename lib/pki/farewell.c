#include "pki/farewell.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

enum {
    TEXT_MAX = 1024,
    /* Ahead of our clock. A time further in the future would win against all later farewells. */
    AHEAD_MAX_MS = 24 * 60 * 60 * 1000,
};

char *cx_farewell_text(const char *node_id, int64_t at_ms)
{
    CX_AUTO(cx_json_free)
    json_t *json = json_pack("{s:s, s:I}", "farewell", node_id, "at_ms", (json_int_t)at_ms);

    return cx_json_line(json);
}

static bool may_sign(const cx_identity *who, const char *node_id)
{
    switch (who->kind) {
    case CX_IDENTITY_NODE: return strcmp(who->name, node_id) == 0;
    case CX_IDENTITY_OPERATOR: return who->role >= CX_ROLE_OPERATOR;
    case CX_IDENTITY_SERVICE: return false;
    }
    return false;
}

bool cx_farewell_read(const json_t *order, const cx_trust *trust, int64_t now_ms,
                      cx_farewell *farewell, cx_err *err)
{
    static const char *const keys[] = {"farewell", "at_ms", NULL};
    CX_AUTO(cx_json_free) json_t *json = NULL;
    const char *text = NULL, *node_id = NULL;

    if (!cx_order_text(order, &text, err) ||
        !cx_json_parse(cx_bytes_of(text), TEXT_MAX, "farewell", &json, err) ||
        !cx_json_only_keys(json, "farewell", keys, err) ||
        !cx_json_need_text(json, "farewell", "farewell", &node_id, err) ||
        !cx_check_id("node", node_id, err) ||
        !cx_json_need_int(json, "farewell", "at_ms", 1, now_ms + AHEAD_MAX_MS, &farewell->at_ms,
                          err) ||
        !cx_order_signer(order, trust, farewell->at_ms, false, &farewell->who, err))
        return false;
    farewell->expired_ms = cx_order_expired_ms(order, now_ms);
    snprintf(farewell->node_id, sizeof farewell->node_id, "%s", node_id);
    return may_sign(&farewell->who, node_id) ||
           cx_fail(err, CX_PERMISSION,
                   "%s may not report that %s left: only that node itself or an operator may",
                   farewell->who.name, node_id);
}
