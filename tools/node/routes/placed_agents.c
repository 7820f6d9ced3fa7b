#include "placed_agents.h"

#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "drain.h"
#include "node/cluster/hosting.h"

/* The change is stored. The answer says where the agent runs, and since when. */
static void answer_placed(node_call *call, bool changed, bool pending)
{
    node_self *node = call->node;
    const node_agent *agent = node_agents_find(node->agents, call->id);
    json_t *document = json_pack("{s:b, s:o, s:I}", "changed", changed, "agent",
                                 agent != NULL ? node_agent_to_json(agent)
                                               : node_hosting_describe(node->hosting, call->id),
                                 "revision", (json_int_t)node_registry_revision(node->registry));

    if (call->dry_run)
        json_object_set_new(document, "dry_run", json_true());
    if (pending)
        json_object_set_new(document, "pending", json_true());
    node_answer_changed(call, changed, pending ? 202 : 200, document);
}

static void on_placed(const cx_err *err, void *arg)
{
    node_call *call = arg;

    if (err != NULL) {
        node_answer_error(call, err);
        return;
    }
    call->node->changed(call->node);
    answer_placed(call, true, true);
}

/* ---- orders */

/* The order of a request that has no other body; NULL: none. */
static json_t *read_order(const node_call *call)
{
    CX_AUTO(cx_json_free) json_t *body = NULL;
    cx_bytes bytes = cx_exchange_body(call->exchange);
    cx_err ignored;

    if (bytes.size == 0 || !cx_json_parse(bytes, CX_ORDER_TEXT_MAX, "body", &body, &ignored))
        return NULL;
    return json_incref(json_object_get(body, "order"));
}

/* spec_version: the version that is suspended or resumed; 0: the order deploys or removes. */
static void ask_for_order(node_call *call, int64_t spec_version, bool suspended)
{
    int64_t version = node_registry_next_version(call->node->registry, call->id);
    json_t *sign = json_pack("{s:I, s:b}", "version", (json_int_t)version, "suspended", suspended);
    json_t *document;
    cx_err err;

    cx_fail(&err, CX_PERMISSION, "%s: a change of an agent with placement any has to be signed",
            call->id);
    cx_hint(&err, "use `caxton agents`, which signs with your certificate");
    if (spec_version != 0)
        json_object_set_new(sign, "of", json_integer((json_int_t)spec_version));
    document = cx_err_to_json(&err);
    json_object_set_new(document, "sign", sign);
    call->dry_run = true; /* the same request comes again, and that one is audited */
    node_answer_changed(call, false, cx_code_to_http(CX_PERMISSION), document);
}

/* A node's certificate signs nothing. False: it was answered. */
static bool is_operator(node_call *call)
{
    cx_err err;

    if (call->who.kind == CX_IDENTITY_OPERATOR)
        return true;
    cx_fail(&err, CX_PERMISSION,
            "%s: a node's certificate changes pinned agents only, and this one has placement any",
            call->id);
    cx_identity_advise(&err, NULL, CX_ROLE_ADMIN);
    node_answer_error(call, &err);
    return false;
}

/* False: it was answered. */
static bool take_order(node_call *call, const json_t *order, node_placed *placed)
{
    const node_self *node = call->node;
    const node_orders_check check = {cx_tls_trust(node->tls), cx_wall_ms(), .was_kept = false};
    cx_identity who;
    cx_err err;

    if (node_orders_take(order, call->id, node_registry_placed(node->registry, call->id), &check,
                         placed, &who, &err)) {
        if (strcmp(who.name, call->who.name) == 0)
            return true;
        cx_fail(&err, CX_PERMISSION, "%s: the order is signed by %s, not %s", call->id, who.name,
                call->who.name);
        node_placed_free(placed);
    }
    node_answer_error(call, &err);
    return false;
}

/* An order that does something else than the request says. */
static void refuse_order(node_call *call, node_placed *placed)
{
    cx_err err;

    cx_fail(&err, CX_INVALID, "%s: the order is to %s, but the request asks for something else",
            call->id, node_orders_verb(placed));
    node_placed_free(placed);
    node_answer_error(call, &err);
}

bool node_need_removal(node_call *call, const json_t *order, node_placed *removal)
{
    if (!is_operator(call))
        return false;
    if (order == NULL) {
        ask_for_order(call, 0, false);
        return false;
    }
    if (!take_order(call, order, removal))
        return false;
    if (removal->spec == NULL)
        return true;
    refuse_order(call, removal);
    return false;
}

/* ---- deploy */

static void answer_plan(node_call *call, const node_spec *spec)
{
    json_t *agent = node_spec_to_json(spec);

    json_object_del(agent, "env"); /* may hold secrets */
    json_object_set_new(agent, "node_id", json_string(call->node->config->node_id));
    node_answer(call, 200,
                json_pack("{s:b, s:b, s:o, s:I}", "changed", 1, "dry_run", 1, "agent", agent,
                          "revision", (json_int_t)node_registry_revision(call->node->registry)));
}

void node_deploy_placed(node_call *call, node_spec *owned, const json_t *order)
{
    CX_AUTO(node_spec_free) node_spec *spec = owned;
    CX_AUTO(node_placed_free) node_placed placed = {0};
    node_registry *registry = call->node->registry;
    const node_placed *known = node_registry_placed(registry, spec->id);

    bool is_same =
        node_placed_is_there(known) && known->is_signed && node_spec_equal(known->spec, spec);
    bool is_endorsement = cx_exchange_query(call->exchange, "endorse") != NULL;

    if (!is_operator(call))
        return;
    /* An endorsement signs the same spec again. It must not undo a change that came in between. */
    if (is_endorsement ? !is_same : is_same) {
        answer_placed(call, false, false);
        return;
    }
    if (call->dry_run) {
        answer_plan(call, spec);
        return;
    }
    if (order == NULL) {
        ask_for_order(call, 0, node_placed_is_there(known) && known->suspended);
        return;
    }
    if (!take_order(call, order, &placed))
        return;
    if (placed.spec_version != placed.version || placed.spec == NULL ||
        !node_spec_equal(placed.spec, spec))
        refuse_order(call, &placed);
    else
        node_registry_place(registry, &placed, on_placed, call);
}

/* ---- remove */

static void on_removed(const cx_err *err, void *arg)
{
    node_call *call = arg;

    if (err != NULL) {
        node_answer_error(call, err);
        return;
    }
    call->node->changed(call->node);
    node_answer(call, 200,
                json_pack("{s:b, s:s, s:I}", "changed", 1, "id", call->id, "revision",
                          (json_int_t)node_registry_revision(call->node->registry)));
}

static void refuse_busy(node_call *call, const char *node_id, int64_t queued, int64_t in_flight)
{
    cx_err err;

    cx_fail(&err, CX_BUSY, "%s: %lld messages are queued or delayed on %s, %lld in flight",
            call->id, (long long)queued, node_id, (long long)in_flight);
    cx_hint(&err, "drain it first, or let them fail with force");
    node_answer_error(call, &err);
}

typedef struct removal {
    node_call *call;
    node_placed
        placed; /* the signed version without a spec; id NULL: the client has not signed yet */
} removal;

static void free_removal(removal *ended)
{
    node_placed_free(&ended->placed);
    cx_free(&ended);
}

static void remove_now(removal *asked)
{
    node_call *call = asked->call;

    if (call->dry_run)
        node_answer(call, 200,
                    json_pack("{s:b, s:b, s:s}", "changed", 1, "dry_run", 1, "id", call->id));
    else if (asked->placed.id == NULL)
        ask_for_order(call, 0, false);
    else
        node_registry_place(call->node->registry, &asked->placed, on_removed, call);
    free_removal(asked);
}

static void on_host_asked(const json_t *agent, const cx_err *err, void *arg)
{
    removal *asked = arg;
    node_call *call = asked->call;
    int64_t queued = cx_json_int_or_zero(agent, "queued") + cx_json_int_or_zero(agent, "delayed");
    int64_t in_flight = cx_json_int_or_zero(agent, "in_flight");

    if (err != NULL && err->code != CX_NOT_FOUND) {
        cx_err wrapped = *err;

        cx_wrap(&wrapped, "%s: can't find out whether messages are queued for it", call->id);
        cx_hint(&wrapped, "try again, or remove it with force");
        node_answer_error(call, &wrapped);
    } else if (queued + in_flight > 0) {
        refuse_busy(call, cx_json_text_or_empty(agent, "node_id"), queued, in_flight);
    } else {
        remove_now(asked);
        return;
    }
    free_removal(asked);
}

static void check_and_remove(removal *asked)
{
    node_call *call = asked->call;
    const node_self *node = call->node;
    const char *force = cx_exchange_query(call->exchange, "force");
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/agents/%s", call->id);
    CX_AUTO(cx_free) char *out = cx_format(NODE_LANE_OUT "%s", call->id);
    node_counts here = node_queue_counts(node->queue, call->id);
    node_counts leaving = node_queue_counts(node->queue, out);
    const char *host = NULL;

    if (force != NULL && strcmp(force, "1") == 0) {
        remove_now(asked);
    } else if (!node_queue_is_empty(node->queue, call->id) ||
               !node_queue_is_empty(node->queue, out)) {
        refuse_busy(call, node->config->node_id,
                    here.queued + here.delayed + leaving.queued + leaving.delayed,
                    here.in_flight + leaving.in_flight);
        free_removal(asked);
    } else if (node_router_entry(node->router, call->id, &host) != NULL &&
               node_agents_find(node->agents, call->id) == NULL) {
        node_router_ask(node->router, host, "GET", path, on_host_asked, asked);
    } else {
        remove_now(asked);
    }
}

void node_remove_placed(node_call *call)
{
    CX_AUTO(cx_json_free) json_t *order = read_order(call);
    CX_AUTO(node_placed_free) node_placed placed = {0};
    removal *asked;

    if (!is_operator(call) || (order != NULL && !node_need_removal(call, order, &placed)))
        return;
    asked = cx_alloc(1, sizeof *asked);
    asked->call = call;
    asked->placed = placed;
    placed = (node_placed){0};
    check_and_remove(asked);
}

/* ---- suspend, resume */

void node_suspend_placed(node_call *call, bool suspended)
{
    node_self *node = call->node;
    const node_placed *known = node_registry_placed(node->registry, call->id);
    CX_AUTO(cx_json_free) json_t *order = read_order(call);
    CX_AUTO(node_placed_free) node_placed placed = {0};

    if (known->suspended == suspended && !cx_list_has(&node->mode.suspended, call->id)) {
        answer_placed(call, false, false);
        return;
    }
    if (call->dry_run) {
        answer_placed(call, true, false);
        return;
    }
    if (order == NULL) {
        ask_for_order(call, known->spec_version, suspended);
        return;
    }
    if (!take_order(call, order, &placed))
        return;
    if (placed.spec_version == placed.version || placed.suspended != suspended) {
        refuse_order(call, &placed);
        return;
    }
    node_drain_forget(node, call->id);
    node_registry_place(node->registry, &placed, on_placed, call);
}

json_t *node_need_placed(node_call *call)
{
    json_t *found = node_hosting_describe(call->node->hosting, call->id);
    cx_err err;

    if (found != NULL)
        return found;
    cx_fail(&err, CX_NOT_FOUND, "no agent %s on %s", call->id, call->node->config->node_id);
    node_answer_error(call, &err);
    return NULL;
}
