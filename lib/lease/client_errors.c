/* Explains, from the votes of the last round, why a lease was not won or is lost. */
#include <inttypes.h>

#include "base/text.h"
#include "lease/client_private.h"
#include "lease/holder_text.h"

/* If every failure is permanent, the error of the first node that failed; else NULL. */
static const cx_err *permanent_error(const cx_lease_client *client)
{
    const cx_err *first = NULL;

    for (size_t i = 0; i < client->nodes.count; i++) {
        if (client->votes[i].kind != CX_VOTE_FAILED)
            continue;
        if (!cx_lease_is_permanent(client->granters[i].error.code))
            return NULL;
        if (first == NULL)
            first = &client->granters[i].error;
    }
    return first;
}

static bool fail_silent(const cx_lease_client *client, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer who = {0};
    const cx_err *permanent = permanent_error(client);
    size_t answered = 0, pending = 0;

    if (permanent != NULL) {
        *err = *permanent;
        return false;
    }
    cx_buffer_add_text(&who, "");
    for (size_t i = 0; i < client->nodes.count; i++) {
        answered += client->granters[i].answer != NULL;
        pending += client->granters[i].answer == NULL && client->granters[i].error.code == CX_OK;
    }

    /* The round ends as soon as it can't succeed: then healthy nodes have had no time to answer. */
    bool is_early =
        pending > 0 && (int64_t)(answered + pending) < cx_claim_majority(&client->claim);

    for (size_t i = 0; i < client->nodes.count; i++) {
        if (client->granters[i].error.code != CX_OK)
            cx_buffer_addf(&who, "; %s", client->granters[i].error.message);
        else if (client->granters[i].answer == NULL && !is_early)
            cx_buffer_addf(&who, "; %s: no answer yet", cx_api_node_name(&client->nodes.items[i]));
    }
    cx_fail(err, CX_NO_MAJORITY,
            "lease %s: %s%zu of %" PRId64 " nodes answer, %" PRId64 " are needed%s", client->name,
            is_early ? "at most " : "", is_early ? answered + pending : answered,
            client->claim.expected, cx_claim_majority(&client->claim),
            who.data != NULL ? (const char *)who.data : "");
    return cx_lease_hint_majority(client->claim.expected, err);
}

static bool fail_busy(const cx_lease_client *client, cx_err *err)
{
    const json_t *answer = client->granters[client->verdict.vote].answer;
    CX_AUTO(cx_free) char *holder = cx_lease_holder_text(json_object_get(answer, "holder"));

    cx_fail(err, CX_BUSY, "lease %s: held by %s", client->name, holder);
    return cx_hint(err, "it expires in %.0f s unless renewed; --wait DUR waits for it",
                   json_number_value(json_object_get(answer, "expires_in_seconds")));
}

/* ---- for client.c */

bool cx_lease_is_permanent(cx_code code)
{
    return code == CX_PERMISSION || code == CX_UNAUTHENTICATED || code == CX_CERT_EXPIRED ||
           code == CX_CERT_INVALID || code == CX_REVOKED || code == CX_INVALID ||
           code == CX_USAGE || code == CX_NOT_FOUND;
}

bool cx_lease_fail_verdict(const cx_lease_client *client, cx_err *err)
{
    switch (client->verdict.kind) {
    case CX_CLAIM_BUSY: return fail_busy(client, err);
    case CX_CLAIM_SILENT: return fail_silent(client, err);
    default:
        return cx_fail(err, CX_BUSY, "lease %s: other clients ask for it at the same time",
                       client->name) ||
               cx_hint(err, "--wait DUR tries for longer");
    }
}

bool cx_lease_fail_lost(const cx_lease_client *client, cx_err *err)
{
    if (client->verdict.holder != NULL) {
        CX_AUTO(cx_free)
        char *holder = cx_lease_holder_text(
            json_object_get(client->granters[client->verdict.vote].answer, "holder"));

        return cx_fail(err, CX_BUSY, "lease %s is lost: it is %s's now", client->name, holder);
    }
    for (size_t i = 0; i < client->nodes.count; i++)
        if (client->votes[i].kind == CX_VOTE_REFUSED)
            return cx_fail(err, CX_BUSY, "lease %s is lost: it was cleared", client->name);
    cx_fail(err, CX_NO_MAJORITY,
            "lease %s is lost: too few of %" PRId64 " nodes renewed it in time", client->name,
            client->claim.held_of);
    return cx_lease_hint_majority(client->claim.held_of, err);
}

/* ---- public */

bool cx_lease_hint_majority(int64_t expected, cx_err *err)
{
    if (expected != 2)
        return cx_hint(err, "caxton cluster members shows who is alive");
    return cx_hint(err, "a cluster of two needs both hosts. If the other one is lost for good: "
                        "sudo caxton recover --take-over");
}
