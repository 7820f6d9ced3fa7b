#include "own_ports.h"

#include "health/checks/judge.h"

void cx_health_check_own_ports(const cx_health_policy *policy, const cx_health_node *node,
                               json_t *checks)
{
    static const cx_check_kind kinds[] = {CX_CHECK_SITE_PORTS, CX_CHECK_MAIL_CERTIFICATES};
    const json_t *findings = json_object_get(json_object_get(node->node, "recovery"), "ports");

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        const json_t *finding = json_object_get(findings, cx_checks[kinds[i]].name);
        json_t *parts = json_object_get(finding, "parts");
        size_t count = json_array_size(parts);

        if (json_is_array(parts))
            cx_judge_parts(policy, (cx_judged){"node", node->node_id, kinds[i]},
                           json_integer((json_int_t)count), "",
                           count > 0 ? CX_HEALTH_WARNING : CX_HEALTH_OK,
                           cx_json_text_or_empty(finding, "message"), parts, checks);
    }
}
