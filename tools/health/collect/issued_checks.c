#include "issued_checks.h"

#include <string.h>

#include "health/checks/judge.h"

/* Says who holds the certificate, and what to do. Caller owns. */
static char *describe_end(const json_t *certificate, cx_check_kind kind, const char *ca_url)
{
    const char *role = cx_json_text_or_empty(certificate, "role");
    bool is_last_owner = kind == CX_CHECK_ISSUED_EXPIRY && strcmp(role, "owner") == 0;
    cx_buffer text = {0};

    cx_buffer_addf(&text, "nothing has renewed the certificate of the %s%s %s: ",
                   is_last_owner ? "last " : "", role, cx_json_text_or_empty(certificate, "name"));
    if (cx_json_has_text(certificate, "how", "signed"))
        cx_buffer_add_text(&text, "sign its request again");
    else
        cx_buffer_addf(&text,
                       "where it is kept, run `caxton security refresh --force --dir %s%s%s`",
                       is_last_owner || kind == CX_CHECK_PERSON_EXPIRY ? "~/.config/caxton" : "DIR",
                       ca_url[0] != '\0' ? " --url " : "", ca_url);
    if (!is_last_owner)
        cx_buffer_addf(&text,
                       "; if nobody needs it, on the CA's host: `sudo caxton security revoke "
                       "--serial %s`",
                       cx_json_text_or_empty(certificate, "serial"));
    return cx_buffer_take_text(&text);
}

/* Judges the first certificate of the list, and names all that fail. Those that end with the CA are left to `ca_expiry`. */
static void judge_list(const cx_health_policy *policy, const cx_health_node *node,
                       cx_check_kind kind, const json_t *list, int64_t wall_ms, json_t *checks)
{
    const char *ca_url = cx_json_text_or_empty(json_object_get(node->node, "settings"), "ca_url");
    int64_t ca_end_ms =
        cx_json_time_or_zero(json_object_get(node->node, "certificate"), "ca_not_after");
    cx_judged subject = {"node", node->node_id, kind};
    CX_AUTO(cx_json_free) json_t *parts = json_array();
    json_t *certificate, *result = NULL;
    size_t at;

    json_array_foreach (list, at, certificate) {
        int64_t end_ms = cx_json_time_or_zero(certificate, "not_after");
        double seconds = ((double)end_ms - (double)wall_ms) / 1000;
        bool fails = cx_weigh(&policy->rules[kind], seconds, 0) != CX_HEALTH_OK;
        CX_AUTO(cx_free) char *detail = fails ? describe_end(certificate, kind, ca_url) : NULL;

        if (end_ms == ca_end_ms)
            continue;
        if (result == NULL)
            result = cx_judge(policy, subject, seconds, 0, detail, checks);
        if (fails)
            json_array_append(parts, json_object_get(certificate, "name"));
    }
    if (result == NULL)
        cx_judge_as(policy, subject, NULL, "", CX_HEALTH_OK,
                    "no such certificate ends before the CA", checks);
    else if (json_array_size(parts) > 0)
        json_object_set(result, "parts", parts);
}

void cx_health_check_issued(const cx_health_policy *policy, const cx_health_node *node,
                            int64_t wall_ms, json_t *checks)
{
    const json_t *note = json_object_get(json_object_get(node->node, "settings"), "issued");

    if (!json_is_object(note))
        return;
    if (json_object_get(note, "error") != NULL) {
        cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_ISSUED_EXPIRY}, NULL, "",
                    CX_HEALTH_WARNING,
                    "the CA's records can't be read: `sudo caxton security list` shows why",
                    checks);
        return;
    }
    judge_list(policy, node, CX_CHECK_ISSUED_EXPIRY, json_object_get(note, "vital"), wall_ms,
               checks);
    judge_list(policy, node, CX_CHECK_PERSON_EXPIRY, json_object_get(note, "people"), wall_ms,
               checks);
}
