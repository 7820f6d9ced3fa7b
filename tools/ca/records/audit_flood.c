/* The limit on refusals: a part of audit.h. */
#include "audit.h"

bool audit_is_flood(cx_db *db, const char *event, const json_t *fields)
{
    CX_AUTO(cx_statement_done) cx_statement *counts = NULL;
    bool has_row = false;
    cx_err ignored; /* in doubt, the line is written */

    if (!cx_ends_with(event, "_refused") ||
        !cx_db_prepare(db,
                       "SELECT count(*), sum(json_extract(line, '$.name') IS ?) "
                       "FROM (SELECT line FROM audit ORDER BY seq DESC LIMIT ?) "
                       "WHERE json_extract(line, '$.event') GLOB '*_refused'",
                       &counts, &ignored))
        return false;
    cx_bind_text(counts, 1, cx_json_text_or_empty(fields, "name"));
    cx_bind_int(counts, 2, AUDIT_RECENT_LINES);
    return cx_step(counts, &has_row, &ignored) &&
           (cx_column_int(counts, 0) >= AUDIT_REFUSALS_MAX ||
            cx_column_int(counts, 1) >= AUDIT_REFUSALS_OF_NAME_MAX);
}
