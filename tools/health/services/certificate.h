/* The check that the key `certificate` of a description brings. */
#pragma once

#include "config/config.h"

/* The check's name: `certificate`, unless the description has a check of its own with that name. */
const char *service_certificate_name(const json_t *service);
/* Looks at the certificate's file and at the note of cx-ca; see service_certificate_outcome. Renewals are expected since
 * since_ms. New reference. */
json_t *service_check_certificate(const cx_config *config, const json_t *service, int64_t since_ms);
