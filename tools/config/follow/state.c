#include "state.h"

#include <unistd.h>

#include "base/io.h"
#include "config/settings.h"

enum { LOCK_MS = 10000, RESERVE_BYTES = 16 * 1024 };

/* A full disk is one of the things that the state must report. So a spare file holds room for it. */
static bool write_state(const cx_config *config, const json_t *state, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_settings_path(config, "state.json");
    CX_AUTO(cx_free) char *reserve = cx_settings_path(config, "reserve");
    CX_AUTO(cx_free) char *text = cx_json_line(state);
    static const uint8_t zeros[RESERVE_BYTES];
    cx_err ignored;

    if (!cx_replace(path, 0644, cx_bytes_of(text), err))
        return unlink(reserve) == 0 && cx_replace(path, 0644, cx_bytes_of(text), err);
    if (json_object_get(state, "finished_id") != NULL && !cx_exists(reserve))
        (void)!cx_replace(reserve, 0600, (cx_bytes){zeros, sizeof zeros}, &ignored);
    return true;
}

static bool update_state(const cx_config *config, json_t *changes, cx_err *err)
{
    CX_AUTO(cx_free) char *lock_path = cx_settings_path(config, "state.lock");
    CX_AUTO(cx_json_free) json_t *before = NULL, *state = NULL;
    CX_AUTO(cx_fd_close) int lock = -1;
    const char *key;
    json_t *value;

    if (!cx_lock_wait(lock_path, LOCK_MS, &lock, err))
        return false;
    before = cx_settings_state(config);
    state = json_is_object(before) ? json_copy(before) : json_pack("{s:i}", "format", 1);
    json_object_foreach (changes, key, value) {
        if (json_is_null(value))
            json_object_del(state, key);
        else
            json_object_set(state, key, value);
    }
    return json_equal(before, state) || write_state(config, state, err);
}

void follow_state_update(const follow_request *request, json_t *changes)
{
    cx_err err;

    if (!update_state(request->config, changes, &err))
        cx_log_error(request->log, CX_ERROR, "settings_state_not_saved", &err);
    cx_json_free(&changes);
}
