#include "resume.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "fetch.h"
#include "repo/files/beneath.h"

enum {
    NOTE_STEP_BYTES = 4 * 1024 * 1024,
    KEPT_BYTES_MIN = 1024 * 1024, /* less is fetched again sooner than somebody would find it */
};

/* One line: the format, the file's SHA-256, and how many of its pieces and bytes are written. */
#define NOTE_FORMAT "1 %64s %zu %" PRId64

static const char note_name[] = ".cx-restore.fetched";

static void find_head(restore_job *job, const restore_place *place)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_free) char *path = cx_beneath_path(place->earlier_fd, note_name);
    CX_AUTO(cx_buffer_free) cx_buffer note = {0};
    cx_content_head head = {0};
    uint8_t digest[CX_SHA256_SIZE];
    char hex[2 * sizeof digest + 1];
    cx_err ignored;

    cx_read_plain_file(path, RESTORE_MARK_MAX, &note);
    if (note.size == 0 ||
        sscanf((const char *)note.data, NOTE_FORMAT, hex, &head.piece_count, &head.size) != 3 ||
        head.size <= job->resume.head.size || !cx_from_hex(hex, digest, sizeof digest, &ignored))
        return;
    for (size_t i = 0; i < index->count; i++) {
        const char *below;
        struct stat info;

        head.file = &index->entries[i];
        if (job->present.entries[i].state != RESTORE_TO_FETCH || head.size >= head.file->size ||
            memcmp(head.file->sha256, digest, sizeof digest) != 0 ||
            restore_place_of(job, head.file, &below) != place)
            continue;
        head.fd = cx_open_beneath(place->earlier_fd, below, O_RDWR | O_NONBLOCK | O_NOCTTY, 0);
        if (head.fd >= 0 && fstat(head.fd, &info) == 0 && S_ISREG(info.st_mode) &&
            info.st_nlink == 1) {
            restore_close_head(&job->resume);
            job->resume.head = head;
            return;
        }
        cx_fd_close(&head.fd);
    }
}

/* The timers go on during a restore, and save the very state that it is to undo. */
void restore_remark_earlier(const cx_run *run, const restore_job *job)
{
    const restore_place *place = &job->places[0];
    CX_AUTO(cx_free) char *path = cx_beneath_path(place->earlier_fd, restore_mark_name);
    CX_AUTO(cx_json_free) json_t *mark = NULL;
    cx_err ignored;

    if (place->earlier != NULL && cx_json_read_file(path, RESTORE_MARK_MAX, &mark, &ignored) &&
        !cx_json_has_text(mark, "id", job->backup->manifest->id))
        cx_remark(run, "a restore of backup %.200s was cut off here, and this one takes %s",
                  cx_json_text_or_empty(mark, "id"), job->backup->manifest->id);
}

void restore_close_head(restore_resume *resume)
{
    if (resume->head.file != NULL)
        cx_fd_close(&resume->head.fd);
    resume->head = (cx_content_head){0};
}

static bool take_files(restore_job *job, cx_extract *const *extracts, cx_err *err)
{
    for (size_t i = 0; i < job->backup->index.count; i++) {
        const cx_content_entry *entry = &job->backup->index.entries[i];
        const char *below;

        if (job->present.entries[i].state != RESTORE_IN_EARLIER)
            continue;

        restore_place *place = restore_place_of(job, entry, &below);
        cx_file_entry moved = *entry->listed;
        bool is_taken;

        restore_choose_owner(job, &moved);
        moved.path = below;
        if (!cx_extract_take(extracts[place - job->places], &moved, place->earlier_fd, &is_taken,
                             err))
            return false;
        job->present.entries[i].state = is_taken ? RESTORE_STAGED : RESTORE_TO_FETCH;
        place->is_used |= is_taken;
        job->resume.staged_bytes += is_taken ? entry->size : 0;
        if (is_taken && moved.has_changed)
            restore_add_changed(job->backup, entry->path);
    }
    return true;
}

bool restore_take_earlier(restore_job *job, cx_extract *const *extracts, cx_err *err)
{
    if (!restore_tracks_entries(&job->present))
        return true;
    if (!take_files(job, extracts, err))
        return false;
    for (size_t i = 0; i < job->place_count; i++) {
        restore_place *place = &job->places[i];

        if (place->earlier == NULL)
            continue;
        find_head(job, place);
        if (!cx_remove_tree(place->earlier, err))
            return false;
        cx_free(&place->earlier);
    }
    return true;
}

void restore_note_head(restore_job *job, const restore_place *place, const cx_content_head *head)
{
    if (!restore_tracks_entries(&job->present) ||
        (head->file == job->resume.noted.file ? head->size - job->resume.noted.size : head->size) <
            NOTE_STEP_BYTES)
        return;

    CX_AUTO(cx_free) char *path = cx_path_join(place->inside, note_name);
    CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){head->file->sha256, sizeof head->file->sha256});
    CX_AUTO(cx_fd_close) int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

    job->resume.noted = *head;
    if (fd >= 0)
        dprintf(fd, NOTE_FORMAT "\n", hex, head->piece_count, head->size);
}

void restore_remove_note(const restore_place *place)
{
    CX_AUTO(cx_free) char *path = cx_path_join(place->inside, note_name);

    (void)unlink(path);
}

bool restore_keep_stages(restore_job *job, cx_err *err)
{
    const restore_place *first = &job->places[0];

    job->resume.keeps_stages =
        restore_tracks_entries(&job->present) && job->resume.staged_bytes >= KEPT_BYTES_MIN &&
        (err->code == CX_INTERRUPTED || err->code == CX_UNAVAILABLE || err->code == CX_TIMEOUT);
    if (!job->resume.keeps_stages)
        return false;
    return cx_hint(err, "the same command goes on from here; until then, %.0f MB stay in %s%s%s",
                   (double)job->resume.staged_bytes / 1e6, first->named,
                   first->stage + strlen(first->path),
                   job->place_count > 1 ? " and beside the other directories" : "");
}
