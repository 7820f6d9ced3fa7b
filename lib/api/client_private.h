/* What the files of the client share. */
#pragma once

#include "api/client.h"

/* As cx_api_ask_all, but PUT of the JSON text bodies[i]. */
CX_MUST_CHECK bool api_put_all(cx_api *api, const cx_api_question *questions,
                               const char *const *bodies, size_t count, int64_t timeout_ms,
                               cx_api_answer *answers, cx_err *errors, cx_err *err);
