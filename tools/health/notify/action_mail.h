/* Mail by SMTP (libcurl): STARTTLS, TLS or plain, as the action says. For action.c. */
#pragma once

#include "action.h"

/* `password` is NULL or the file's text. The server has timeout_ms for each step, but at least ten
 * minutes for its answer to the whole mail. An error quotes the server's refusal. */
CX_MUST_CHECK bool cx_action_mail(const json_t *definition, const json_t *notices,
                                  const char *password, int64_t timeout_ms,
                                  cx_action_outcome *outcome, cx_err *err);
