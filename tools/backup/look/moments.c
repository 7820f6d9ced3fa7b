#include "moments.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "look.h"

enum { DAY_SECONDS = 24 * 60 * 60 };

static long find_offset_seconds(int64_t seconds)
{
    struct tm local = {0};

    localtime_r(&(time_t){seconds}, &local);
    return local.tm_gmtoff;
}

/* Tells whether the local time comes twice, because the clocks go back. */
static bool is_ambiguous(int64_t seconds)
{
    const long step =
        find_offset_seconds(seconds - DAY_SECONDS) - find_offset_seconds(seconds + DAY_SECONDS);

    return step > 0 && find_offset_seconds(seconds - step) != find_offset_seconds(seconds + step);
}

/* A time without a zone means the end of its second. Where that would select another backup, the text has the zone and the
 * manifest's milliseconds. */
const char *backup_write_moment(cx_repo *repo, const cx_stored_backups *stored, size_t at,
                                char text[BACKUP_MOMENT_SIZE])
{
    const cx_stored_backup *backup = &stored->items[at];
    const int64_t seconds = backup->created_ms / 1000;
    const bool shares_second =
        at + 1 < stored->count && stored->items[at + 1].created_ms / 1000 == seconds;
    const long minutes = find_offset_seconds(seconds) / 60;
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    int64_t ms = 999;
    cx_err ignored;

    cx_time_for_people(seconds, text);
    if (!shares_second && !is_ambiguous(seconds))
        return text;
    if (shares_second && cx_repo_manifest(repo, backup->id, NULL, &manifest, NULL, &ignored))
        ms = manifest->created_ms % 1000;
    snprintf(text + strlen(text), BACKUP_MOMENT_SIZE - strlen(text), ".%03d%c%02ld:%02ld", (int)ms,
             minutes < 0 ? '-' : '+', labs(minutes) / 60, labs(minutes) % 60);
    return text;
}
