#include "orders.h"

#include <string.h>

#include "base/text.h"

enum { ORDERS_MAX = 2 * CX_ORDER_TEXT_MAX };

static const char *const orders_keys[] = {"deploy", "suspend", NULL};
static const char *const deploy_keys[] = {"agent", "version", "suspended", "spec", NULL};
static const char *const suspend_keys[] = {"agent", "version", "suspended", "of", NULL};

/* What both kinds say. */
typedef struct words {
    json_t *json;
    const char *agent;
    int64_t version;
    bool suspended;
} words;

static void free_words(words *read)
{
    cx_json_free(&read->json);
}

static bool check_expiry(const json_t *order, const node_orders_check *check,
                         const cx_identity *who, cx_err *err)
{
    int64_t expired_ms = check->was_kept ? 0 : cx_order_expired_ms(order, check->now_ms);

    if (expired_ms == 0)
        return true;
    if (check->expired_ms == NULL)
        return cx_fail(err, CX_CERT_EXPIRED,
                       "order: the certificate of its signer, %s, has expired", who->name) ||
               cx_hint(err, "sign it with a valid certificate");
    if (*check->expired_ms == 0) /* the spec's comes first, and matters more */
        *check->expired_ms = expired_ms;
    return true;
}

static bool read_words(const json_t *order, const char *const *keys, cx_role role,
                       const node_orders_check *check, words *read, cx_identity *who, cx_err *err)
{
    const char *text = NULL;

    if (!cx_order_text(order, &text, err) ||
        !cx_json_parse(cx_bytes_of(text), CX_ORDER_TEXT_MAX, "order", &read->json, err) ||
        !cx_json_only_keys(read->json, "order", keys, err) ||
        !cx_json_need_text(read->json, "order", "agent", &read->agent, err) ||
        !cx_check_id("agent id", read->agent, err) ||
        !cx_json_need_int(read->json, "order", "version", 1, NODE_PLACED_VERSION_MAX,
                          &read->version, err) ||
        !node_placed_check_version(read->version, check->now_ms, err) ||
        !cx_json_get_bool(read->json, "order", "suspended", &read->suspended, err) ||
        !cx_order_check(order, check->trust, read->version, check->was_kept, who, err) ||
        !check_expiry(order, check, who, err))
        return false;
    return who->role >= role ||
           cx_fail(err, CX_PERMISSION, "%s is signed by %s, whose role is %s, not %s", read->agent,
                   who->name, cx_role_word(who->role), cx_role_word(role)) ||
           cx_identity_advise(err, who->name, role);
}

static bool take_deploy(const json_t *order, const node_orders_check *check, node_placed *placed,
                        cx_identity *who, cx_err *err)
{
    CX_AUTO(free_words) words read = {0};
    const json_t *spec;

    if (!read_words(order, deploy_keys, CX_ROLE_ADMIN, check, &read, who, err))
        return false;
    spec = json_object_get(read.json, "spec");
    if (spec == NULL)
        return cx_fail(err, CX_INVALID, "order: it has no spec");
    if (!json_is_null(spec) && !node_spec_parse(spec, read.agent, &placed->spec, err))
        return false;
    if (placed->spec != NULL && placed->spec->placement != NODE_ANY)
        return cx_fail(err, CX_INVALID, "spec: placement is not any");
    placed->id = cx_strdup(read.agent);
    placed->by = cx_strdup(who->name);
    placed->version = placed->spec_version = placed->changed_ms = read.version;
    placed->suspended = read.suspended;
    return true;
}

/* What this node has was checked when it came: who signed it may have been revoked since. */
static bool is_known_deploy(const node_placed *known, const json_t *deploy)
{
    CX_AUTO(cx_json_free)
    json_t *orders =
        known == NULL || known->orders == NULL ? NULL : json_loads(known->orders, 0, NULL);

    return json_equal(json_object_get(orders, "deploy"), deploy) == 1;
}

static bool take_suspend(const json_t *order, const node_orders_check *check, node_placed *placed,
                         cx_identity *who, cx_err *err)
{
    CX_AUTO(free_words) words read = {0};
    int64_t deployed = 0;

    if (!read_words(order, suspend_keys, CX_ROLE_OPERATOR, check, &read, who, err) ||
        !cx_json_need_int(read.json, "order", "of", 1, NODE_PLACED_VERSION_MAX, &deployed, err))
        return false;
    if (strcmp(read.agent, placed->id) != 0 ||
        (placed->spec_version != 0 && deployed != placed->spec_version) ||
        read.version <= deployed || placed->spec == NULL)
        return cx_fail(err, CX_INVALID, "%s: an order about another version of it", placed->id);
    cx_free(&placed->by);
    placed->by = cx_strdup(who->name);
    placed->spec_version = deployed;
    placed->version = placed->changed_ms = read.version;
    placed->suspended = read.suspended;
    return true;
}

bool node_orders_read(const char *orders, const node_placed *known, const node_orders_check *check,
                      node_placed *placed, cx_identity *who, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(cx_json_free) json_t *kept = json_object();
    CX_AUTO(node_placed_free) node_placed result = {0};
    node_orders_check check_deploy = *check;
    json_t *deploy, *suspend;

    if (!cx_json_parse(cx_bytes_of(orders), ORDERS_MAX, "orders", &json, err) ||
        !cx_json_only_keys(json, "orders", orders_keys, err))
        return false;
    deploy = json_object_get(json, "deploy");
    suspend = json_object_get(json, "suspend");
    if (deploy == NULL && (suspend == NULL || known == NULL || known->is_signed))
        return cx_fail(err, CX_PERMISSION, "no administrator has signed its spec");
    check_deploy.was_kept |= is_known_deploy(known, deploy);
    if (deploy == NULL)
        result = node_placed_copy(known);
    else if (!take_deploy(deploy, &check_deploy, &result, who, err))
        return false;
    if (suspend != NULL && !take_suspend(suspend, check, &result, who, err))
        return false;
    if (deploy != NULL)
        json_object_set(kept, "deploy", deploy);
    if (suspend != NULL)
        json_object_set(kept, "suspend", suspend);
    cx_free(&result.orders);
    result.orders = cx_json_line(kept);
    result.is_signed = deploy != NULL;
    *placed = result;
    result = (node_placed){0};
    return true;
}

bool node_orders_take(const json_t *order, const char *agent, const node_placed *known,
                      const node_orders_check *check, node_placed *placed, cx_identity *who,
                      cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *before = NULL;
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(cx_json_free) json_t *orders = json_object();
    CX_AUTO(cx_free) char *line = NULL;
    CX_AUTO(node_placed_free) node_placed result = {0};
    const char *text = NULL;
    bool is_suspension;

    if (!cx_order_text(order, &text, err) ||
        !cx_json_parse(cx_bytes_of(text), CX_ORDER_TEXT_MAX, "order", &json, err))
        return false;
    is_suspension = json_object_get(json, "of") != NULL;
    if (is_suspension && known != NULL && known->orders != NULL)
        before = json_loads(known->orders, 0, NULL);
    if (json_object_get(before, "deploy") != NULL)
        json_object_set(orders, "deploy", json_object_get(before, "deploy"));
    json_object_set(orders, is_suspension ? "suspend" : "deploy", (json_t *)order);
    line = cx_json_line(orders);
    if (!node_orders_read(line, known, check, &result, who, err))
        return false;
    if (strcmp(result.id, agent) != 0)
        return cx_fail(err, CX_INVALID, "the order is about %s, not %s", result.id, agent);
    *placed = result;
    result = (node_placed){0};
    return true;
}

void node_orders_id(const node_placed *placed, char id[CX_FINGERPRINT_SIZE])
{
    CX_AUTO(cx_json_free) json_t *orders = json_loads(placed->orders, 0, NULL);
    CX_AUTO(cx_free)
    char *texts = cx_format("%s\n%s\n%s", placed->by,
                            cx_json_text_or_empty(json_object_get(orders, "deploy"), "text"),
                            cx_json_text_or_empty(json_object_get(orders, "suspend"), "text"));

    cx_order_id(texts, id);
}

const char *node_orders_verb(const node_placed *placed)
{
    if (placed->spec == NULL)
        return "remove";
    if (placed->version == placed->spec_version)
        return "deploy";
    return placed->suspended ? "suspend" : "resume";
}
