/* Waits until `caxton status` knows of the backups that a person has just made. It reads what `cx-health run-checks` publishes. */
#include <signal.h>

#include "backup/common/backup.h"
#include "backup/findings/safety.h"
#include "base/time.h"
#include "health/timers.h"
#include "repo/store/pace.h"
#include "service/notes.h"

enum { RESULTS_MS = 3000, TIMERS_MS = 20 * 1000, STEP_MS = 100 };

/* Returns the document, unless it is from before that time. New reference. */
static json_t *read_since(const char *path, int64_t since_ms)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_err ignored; /* the status reports it */

    return cx_json_read_file(path, CX_JSON_DOCUMENT_MAX, &document, &ignored) &&
                   cx_json_time_or_zero(document, "written_at") >= since_ms
               ? CX_TAKE(document)
               : NULL;
}

static void await_file(const char *path, int64_t since_ms, int64_t limit_ms)
{
    const int64_t deadline_ms = cx_now_ms() + limit_ms;
    cx_err ignored;

    do {
        CX_AUTO(cx_json_free) json_t *document = read_since(path, since_ms);

        if (document != NULL)
            return;
    } while (cx_now_ms() < deadline_ms && cx_pause_ms(STEP_MS, &ignored));
}

void backup_await_status(const cx_run *run, const cx_config *config, bool retries_timers)
{
    CX_AUTO(cx_free) char *results_path = cx_config_results(config);
    CX_AUTO(cx_free) char *timers_path = cx_format(CX_TIMERS_FILE, config->run_dir);
    CX_AUTO(cx_json_free) json_t *results = read_since(results_path, 0);
    const pid_t publisher = (pid_t)cx_json_int_or_zero(results, "pid");

    if (publisher <= 0 || kill(publisher, 0) < 0)
        return;
    if (retries_timers && backup_retry_failed_timers(run, true))
        await_file(timers_path, cx_wall_ms(), TIMERS_MS);
    await_file(results_path, cx_notes_changed_ms(config), RESULTS_MS);
}
