/* What else works on a service's data during its restore: a backup, and the units of `backup.stop`. */
#include <poll.h>
#include <string.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "service/notes.h"
#include "services.h"

enum {
    BACKUP_MS = 60 * 60 * 1000,
    GUARD_MS = 10 * 1000,
    ASK_MS = 30 * 1000,
    LOOK_MS = 500,
    OUTPUT_MAX = 4096,
};

/* The guard of a backup that was killed starts its units, and must not do that in the middle of the restore. */
static bool has_units_to_resume(const cx_config *config, const char *service)
{
    CX_AUTO(cx_json_free) json_t *note = cx_note_read(config, service, CX_PAUSE_NOTE);

    return json_object_get(note, "limit_ms") != NULL;
}

bool restore_await_backup(const cx_run *run, const cx_config *config, const char *name,
                          int *lock_fd, cx_err *err)
{
    const int64_t until_ms = cx_now_ms() + restore_step_ms(run, BACKUP_MS);
    int64_t guard_ms = 0;

    for (bool has_told = false; !cx_interrupted(); poll(NULL, 0, LOOK_MS)) {
        if (cx_service_lock_data(config, name, 0, lock_fd, err)) {
            if (!has_units_to_resume(config, name) || (guard_ms += LOOK_MS) > GUARD_MS)
                return true;
            cx_fd_close(lock_fd);
        } else if (err->code != CX_BUSY) {
            return true; /* a full disk or a user without notes must not prevent a restore */
        } else if (cx_now_ms() >= until_ms) {
            return cx_hint(err, "wait for it, or end that process; no data was restored");
        } else if (!has_told) {
            cx_remark(run, "waiting: %s", err->message);
            has_told = true;
        }
    }
    return cx_fail(err, CX_INTERRUPTED, "interrupted");
}

/* An enabled unit counts, too: a restore that failed may have left it stopped. */
static bool is_in_use(const char *unit)
{
    const char *const argv[] = {"systemctl", "show", "--property=ActiveState,UnitFileState",
                                "--",        unit,   NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = ASK_MS, .output_max = OUTPUT_MAX};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    cx_err ignored;

    return cx_proc_run(&spec, &result, &ignored) && result.output.size > 0 &&
           (strstr((char *)result.output.data, "=activ") != NULL ||
            strstr((char *)result.output.data, "=enabled") != NULL);
}

void restore_list_writers(const json_t *service, cx_list *units)
{
    const json_t *unit;
    size_t at;

    json_array_foreach (json_object_get(service, "unit"), at, unit)
        cx_list_add(units, json_string_value(unit));
    json_array_foreach (json_object_get(json_object_get(service, "backup"), "stop"), at, unit)
        if (!cx_list_has(units, json_string_value(unit)) && is_in_use(json_string_value(unit)))
            cx_list_add(units, json_string_value(unit));
}
