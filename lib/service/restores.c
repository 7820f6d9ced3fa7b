#include "service/restores.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "service/notes.h"
#include "service/service.h"

static const char note_start[] = "cx-restore.unfinished.", claims_name[] = "cx-restore.claims";

/* Each word has one byte of a single file, so that no lock files pile up. */
static struct flock choose_byte(const char *word)
{
    uint8_t digest[CX_SHA256_SIZE];
    uint64_t number;

    cx_sha256(cx_bytes_of(word), digest);
    memcpy(&number, digest, sizeof number);
    return (struct flock){
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = (off_t)(number >> 2), .l_len = 1};
}

bool cx_restore_claim(const cx_config *config, const char *word, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = cx_note_path(config, "", "");
    CX_AUTO(cx_free) char *path = cx_note_path(config, claims_name, "");
    struct flock byte = choose_byte(word);

    if (!cx_make_folders(directory, 0755, NULL, err) || !cx_service_check_safe(directory, err))
        return false;
    *fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (*fd >= 0 && fcntl(*fd, F_OFD_SETLK, &byte) == 0)
        return true;
    if (errno == EAGAIN)
        cx_fail(err, CX_BUSY, "another restore is at work");
    else
        cx_fail_errno(err, "lock %s", path);
    cx_fd_close(fd);
    return false;
}

bool cx_restore_is_at_work(const cx_config *config, const char *id)
{
    CX_AUTO(cx_free) char *path = cx_note_path(config, claims_name, "");
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    struct flock byte = choose_byte(id);

    return fd >= 0 && fcntl(fd, F_OFD_GETLK, &byte) == 0 && byte.l_type != F_UNLCK;
}

char *cx_restore_note_name(const char *id)
{
    return cx_format("%s%s.json", note_start, id);
}

json_t *cx_restores_unfinished(const cx_config *config)
{
    CX_AUTO(cx_free) char *directory = cx_note_path(config, "", "");
    CX_AUTO(cx_close_directory) DIR *entries = opendir(directory);
    CX_AUTO(cx_list_free) cx_list names = {0};
    json_t *notes = json_array();

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;)
        if (cx_starts_with(entry->d_name, note_start) && cx_ends_with(entry->d_name, ".json"))
            cx_list_add(&names, entry->d_name);
    cx_list_sort(&names);
    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(cx_json_free) json_t *note = cx_note_read(config, names.items[i], "");

        if (json_object_get(note, "stopped") == NULL && json_object_get(note, "has_begun") == NULL)
            continue;
        json_object_set_new(note, "file", cx_json_text(names.items[i]));
        json_object_set_new(
            note, "is_at_work",
            json_boolean(cx_restore_is_at_work(config, cx_json_text_or_empty(note, "id"))));
        json_array_append(notes, note);
    }
    return notes;
}
