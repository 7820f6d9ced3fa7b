/* What one alert sees of a check, so that one event makes one message (checks/host_checks.h). Pure. */
#pragma once

#include "alert.h"

/* The check as `rule` has to judge it. Of a check with `findings`, the parts are those that meet the rule's threshold; a
 * warning does not take up a part that a critical alert pages for. New reference. */
json_t *cx_alert_narrow_check(const cx_alerts *alerts, const cx_alert_rules *rules,
                              const cx_alert_rule *rule, json_t *check);
