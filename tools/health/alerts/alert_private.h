/* Inside the alerts: the set, for alert*.c only; the contract is alert.h. Pure. */
#pragma once

#include "alert.h"

cx_alert *cx_alerts_at(const cx_alerts *alerts, const char *key); /* NULL: none */
/* A new alert with this key, pending; NULL at the limit. */
cx_alert *cx_alerts_add(cx_alerts *alerts, const char *name, const char *subject);
void cx_alerts_remove(cx_alerts *alerts, cx_alert *alert);
/* The notice of a key, made when there is none. */
cx_alert_notice *cx_alerts_notice_of(cx_alerts *alerts, const char *key);
void cx_alerts_notice_remove(cx_alerts *alerts, const char *key);
void cx_alert_say(cx_alert *alert, const char *message);
/* alert_parts.c. Takes the parts that a look has seen: those of a check object, or none (NULL). */
void cx_alerts_see_parts(cx_alerts *alerts, cx_alert *alert, const cx_alert_rule *rule,
                         const json_t *check, int64_t wall_ms);
/* The names of the parts that hold now and are not among `told`, with commas; NULL: none. Caller owns. */
char *cx_alert_new_parts(const cx_alert *alert, const cx_fingerprints *told);
void cx_alert_add_parts(const cx_alert *alert, cx_fingerprints *told);
/* alert_teller.c. Whether this watcher is the one to send the next notice of the alert. */
bool cx_alerts_is_teller(const cx_alerts *alerts, const cx_alert_rule *rule, const cx_alert *alert,
                         const cx_list *watchers);
bool cx_alerts_is_watching(const cx_alerts *alerts, const cx_list *watchers, const char *node_id);
cx_alert_ability cx_alerts_ability(const cx_alerts *alerts, const char *node_id, const char *name);
/* Copies a text that cx_check_id has let through or that is cut to fit. */
void cx_alert_copy(char *to, size_t size, const char *from);
