#include "config/recovery.h"

#include <string.h>

#include "base/io.h"
#include "base/time.h"

enum { NOTE_MAX = 4 * 1024 * 1024, GIVEN_UP_FORMAT = 1 };

int64_t cx_recovery_held_since_ms(const char *config_path)
{
    CX_AUTO(cx_free) char *path = cx_format("%s.recovering", config_path);
    CX_AUTO(cx_json_free) json_t *note = NULL;
    cx_err ignored;

    if (!cx_exists(path))
        return 0;
    if (!cx_json_read_file(path, NOTE_MAX, &note, &ignored))
        return cx_exists(path) ? cx_wall_ms() : 0;
    return cx_json_time_or_zero(note, "held_since");
}

cx_move_part cx_recovery_find_move(const char *config_path)
{
    CX_AUTO(cx_free) char *taken = cx_format("%s.taken-back", config_path);
    CX_AUTO(cx_free) char *handed = cx_format("%s.handed-over", config_path);
    CX_AUTO(cx_free) char *handing = cx_format("%s.handing-over", config_path);
    CX_AUTO(cx_free) char *path = cx_format("%s.recovering", config_path);
    CX_AUTO(cx_json_free) json_t *note = NULL;
    cx_err ignored; /* such a note holds all work back already */

    if (cx_exists(taken))
        return CX_MOVE_TAKEN_BACK;
    if (cx_exists(handing))
        return CX_MOVE_HANDING_OVER;
    if (cx_exists(handed))
        return CX_MOVE_HANDED_OVER;
    return cx_json_read_file(path, NOTE_MAX, &note, &ignored) &&
                   json_is_true(json_object_get(note, "awaits_claim"))
               ? CX_MOVE_ARRIVING
               : CX_MOVE_NONE;
}

void cx_recovery_note_taken_back(const char *config_path)
{
    CX_AUTO(cx_free) char *path = cx_format("%s.taken-back", config_path);
    cx_err ignored; /* it is there already, or the caller is not root */

    (void)!cx_create(path, 0644, cx_bytes_of(""), &ignored);
}

bool cx_recovery_read_given_up(const char *config_path, const char *node_id, json_t **services,
                               cx_err *err)
{
    const char *slash = strrchr(config_path, '/');
    const int directory_size = slash != NULL ? (int)(slash - config_path) + 1 : 0;
    CX_AUTO(cx_free) char *path = cx_format("%.*sgiven-up.json", directory_size, config_path);
    CX_AUTO(cx_json_free) json_t *note = NULL;

    if (!cx_exists(path))
        return true;
    if (!cx_json_read_file(path, NOTE_MAX, &note, err))
        return cx_wrap(err, "it is not known which backups must stay");
    if (cx_json_int_or_zero(note, "format") != GIVEN_UP_FORMAT)
        return cx_fail(err, CX_INVALID, "%s: unknown format", path);
    *services = json_incref(json_object_get(json_object_get(note, "nodes"), node_id));
    return true;
}
