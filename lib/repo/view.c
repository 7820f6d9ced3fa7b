#include "repo/view.h"

#include <string.h>

#include "base/time.h"
#include "repo/format/line.h"

enum { FRESH_MS = 60 * 1000 };

static bool add_note(const cx_object *note, void *arg, cx_err *err)
{
    cx_scan scan = {.at = strrchr(note->key, '/') + 1};
    uint8_t name[CX_PACK_NAME_SIZE];

    (void)err;
    for (size_t i = 0; i < sizeof name; i++)
        name[i] = cx_scan_byte(&scan);
    if (!scan.failed)
        cx_buffer_add(arg, name, sizeof name);
    return true;
}

static bool list_notes(cx_view *view, cx_repo *repo, cx_err *err)
{
    CX_AUTO(cx_free) char *notes = cx_repo_key(repo, "v2/damaged/");

    return cx_dest_list(repo->dest, notes, add_note, &view->noted, err);
}

bool cx_view_refresh(cx_view *view, cx_repo *repo, cx_err *err)
{
    if (view->listed_ms != 0 && cx_now_ms() - view->listed_ms < FRESH_MS) {
        repo->is_known = true;
        return true;
    }
    cx_view_free(view);
    if (!cx_repo_all_backups(repo, &view->backups, err) || !list_notes(view, repo, err))
        return false;
    view->listed_ms = cx_now_ms();
    return true;
}

bool cx_view_recall(cx_view *view, cx_repo *repo, const char *id, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_repo_backup_key(repo, CX_MANIFEST_FORMAT, id, "spare");
    cx_object spare;

    if (!cx_dest_stat(repo->dest, key, &spare, err) ||
        (view->listed_ms == 0 && !list_notes(view, repo, err)))
        return false;
    cx_stored_backups_free(&view->backups);
    view->backups = (cx_stored_backups){cx_alloc(1, sizeof(cx_stored_backup)), 1};
    view->backups.items[0] = (cx_stored_backup){.id = cx_strdup(id),
                                                .name = cx_strdup(repo->name),
                                                .format = CX_MANIFEST_FORMAT,
                                                .is_complete = true,
                                                .arrived_ms = spare.arrived_ms};
    view->is_recalled = true;
    view->listed_ms = cx_now_ms();
    return cx_backup_id_time(id, &view->backups.items[0].created_ms) ||
           cx_fail(err, CX_INVALID, "%s has no time", id);
}

void cx_view_free(cx_view *view)
{
    cx_stored_backups_free(&view->backups);
    cx_buffer_free(&view->noted);
    *view = (cx_view){0};
}
