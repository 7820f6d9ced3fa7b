/* The backups of a server whose move was taken back. They lie among the host's own, and may be newer. A listing leaves them out,
 * so that only prune meets them.
 *
 * The CA's statement among the host's keys (pki/recorded_keys.h) names that server's keys. Only a manifest says who has signed it,
 * so KEY_FOLDER/taken-back-*.json remembers the answers: {"format":1,"keys":COUNT,"backups":{ID:BOOL}}. It is only a cache. */
#pragma once

#include "repo/repo.h"

void cx_taken_back_read(cx_repo *repo, const char *key_folder);
/* Sets is_taken_back. Without such keys it reads nothing. */
CX_MUST_CHECK bool cx_taken_back_mark(cx_repo *repo, cx_stored_backups *backups, cx_err *err);
