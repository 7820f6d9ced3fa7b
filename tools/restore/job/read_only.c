#include "read_only.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/shell_word.h"
#include "job.h"
#include "repo/files/walk.h"

static bool is_as_saved(const cx_content_entry *entry, const char *live)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    char target[PATH_MAX] = "";
    struct stat info;
    cx_err ignored;

    if (lstat(live, &info) < 0 || entry->kind == CX_ENTRY_HARD_LINK)
        return cx_exists(live);
    if ((info.st_mode & S_IFMT) != cx_walk_type(entry->kind))
        return false;
    if (entry->kind == CX_ENTRY_LINK)
        return entry->listed != NULL && readlink(live, target, sizeof target - 1) > 0 &&
               strcmp(target, entry->listed->target) == 0;
    return entry->kind != CX_ENTRY_FILE ||
           (info.st_size == entry->size &&
            (fd = open(live, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)) >= 0 &&
            restore_compare_digest(fd, entry, &ignored));
}

static void count_entry(restore_read_only *read_only, const cx_content_entry *entry,
                        const char *live)
{
    json_t *mount = json_object_get(read_only->mounts, read_only->mount), *count;

    if (mount == NULL) {
        mount = json_pack("{s:i}", "count", 0);
        read_only->mounts = read_only->mounts ?: json_object();
        json_object_set_new_nocheck(read_only->mounts, read_only->mount, mount);
    }
    count = json_object_get(mount, "count");
    json_integer_set(count, json_integer_value(count) + 1);
    if (json_object_get(mount, "differs") == NULL && !is_as_saved(entry, live))
        json_object_set_new(mount, "differs", cx_json_text(live));
}

bool restore_spare_read_only(restore_job *job, const cx_content_entry *entry, const char *live,
                             bool is_whole)
{
    restore_read_only *read_only = &job->read_only;
    CX_AUTO(cx_free) char *folder = is_whole ? cx_strdup(live) : restore_parent(live);

    if (job->spared == NULL)
        return false;
    if (read_only->folder == NULL || strcmp(read_only->folder, folder) != 0) {
        cx_free(&read_only->folder);
        cx_free(&read_only->mount);
        read_only->mount = restore_find_read_only_mount(folder);
        read_only->folder = CX_TAKE(folder);
    }
    if (read_only->mount == NULL)
        return false;
    cx_map_put(job->spared, entry->path, job);
    if (entry->kind != CX_ENTRY_FOLDER || !cx_is_same_file(live, read_only->mount))
        count_entry(read_only, entry, live);
    return true;
}

void restore_list_read_only(const restore_job *job, json_t *left_out)
{
    const char *point;
    const json_t *mount;

    json_object_foreach (job->read_only.mounts, point, mount) {
        const char *differs = json_string_value(json_object_get(mount, "differs"));
        CX_AUTO(cx_free) char *word = cx_shell_word(point);
        CX_AUTO(cx_free) char *command = cx_format("sudo umount %s", word);
        CX_AUTO(cx_free)
        char *reason = cx_format(
            "this mount can't be written, so its saved entries (%lld) are not restored; %s%s",
            json_integer_value(json_object_get(mount, "count")),
            differs ?: "their content is there already",
            differs != NULL ? " is missing or differs. Restore again after you have made it "
                              "writable, or unmounted it"
                            : "");

        if (differs != NULL)
            restore_add_lack(left_out, point, reason, command);
        else
            restore_add_left_out(left_out, "path", point, reason);
    }
}

void restore_read_only_free(restore_read_only *read_only)
{
    cx_free(&read_only->folder);
    cx_free(&read_only->mount);
    cx_json_free(&read_only->mounts);
}
