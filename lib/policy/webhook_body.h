/* The `body` of a webhook: JSON whose strings may hold placeholders, as in "{{text|chat|2000}}". See doc/reference/alerts.md.
 *
 * Placeholders are replaced in the parsed document, so no value can change its structure. Pure. */
#pragma once

#include "base/json.h"

/* Appends the name of each placeholder to `names`, once. INVALID: a placeholder is unknown or malformed. */
CX_MUST_CHECK bool cx_webhook_body_check(const json_t *body, cx_list *names, cx_err *err);
/* Replaces the placeholders of a checked body by the texts of the object `values`. A body without {{link}} gets the link at the
 * end of {{text}}. Without a link, keys and items whose only placeholder is {{link}} are left out. New reference. */
json_t *cx_webhook_body_fill(const json_t *body, const json_t *values);
/* Whether a checked body has this placeholder. */
bool cx_webhook_body_uses(const json_t *body, const char *name);
