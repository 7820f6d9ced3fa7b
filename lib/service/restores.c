#include "service/restores.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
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

static bool open_claims(const cx_config *config, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = cx_note_path(config, "", "");
    CX_AUTO(cx_free) char *path = cx_note_path(config, claims_name, "");

    if (!cx_make_folders(directory, 0755, NULL, err) || !cx_service_check_safe(directory, err))
        return false;
    *fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    return *fd >= 0 || cx_fail_errno(err, "lock %s", path);
}

bool cx_restore_claim(const cx_config *config, const char *word, int *fd, cx_err *err)
{
    struct flock byte = choose_byte(word);

    if (!open_claims(config, fd, err))
        return false;
    if (fcntl(*fd, F_OFD_SETLK, &byte) == 0)
        return true;
    if (errno == EAGAIN)
        cx_fail(err, CX_BUSY, "another restore is at work");
    else
        cx_fail_errno(err, "lock %s", claims_name);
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

static bool lock_word(int fd, const char *kind, const char *path, bool is_exclusive)
{
    CX_AUTO(cx_free) char *word = cx_format("%s %s", kind, path);
    struct flock byte = choose_byte(word);

    byte.l_type = is_exclusive ? F_WRLCK : F_RDLCK;
    return fcntl(fd, F_OFD_SETLK, &byte) == 0 || errno != EAGAIN;
}

/* A backup reads "at" its path, and "below" each directory on the way. A restore forbids the same the other way round. Of a pattern
 * it takes the directory above. */
static bool lock_path(int fd, const char *given, bool is_restore)
{
    CX_AUTO(cx_free)
    char *fixed = cx_strndup(given, is_restore ? strcspn(given, "*?[") : strlen(given));

    if (strcmp(fixed, given) != 0 && strchr(fixed, '/') != NULL)
        strrchr(fixed, '/')[1] = '\0';

    CX_AUTO(cx_free) char *path = realpath(fixed, NULL) ?: cx_strdup(fixed);

    if (strcmp(path, "/") == 0)
        path[0] = '\0';
    if (!lock_word(fd, is_restore ? "below" : "at", path, is_restore))
        return false;
    for (char *end = strchr(path, '\0'); end != NULL; end = strrchr(path, '/')) {
        *end = '\0';
        if (!lock_word(fd, is_restore ? "at" : "below", path, is_restore))
            return false;
    }
    return true;
}

bool cx_restore_lock_paths(const cx_config *config, const json_t *paths, bool is_restore, int *fd)
{
    const json_t *path;
    size_t at;
    cx_err ignored;

    if (json_array_size(paths) == 0 || config->path[0] == '\0' ||
        !open_claims(config, fd, &ignored))
        return true;
    json_array_foreach (paths, at, path)
        if (!lock_path(*fd, json_string_value(path) ?: "", is_restore)) {
            cx_fd_close(fd);
            return false;
        }
    return true;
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
