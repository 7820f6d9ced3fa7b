#include "layers.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>

/* clang-format off */

/* These are patterns for a path in the container. Docker makes the files among the first ones. */
static const char never_saved[] =
    "/@(proc|sys|dev|tmp|var/tmp|var/lib/apt/lists|.dockerenv|etc/@(hosts|hostname|resolv.conf|mtab)|?(usr/)sbin/docker-init)";
/* Programs need their directories there, with the right owners, and the link /var/run. */
static const char only_directories[] = "/@(run|var/@(run|lock|log|cache))/*";

/* These are patterns for its last name. A number before .log marks the journal of a database. */
static const char cache_directories[] = "@(.cache|__pycache__|_cacache)";
static const char passing_files[] = "@(*.pid|*.tmp|*[!0-9].log?(.[0-9]*))";

/* clang-format on */

static bool matches(const char *pattern, const char *text)
{
    return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

/* Some stores give each container a copy of its image. No program can set a file's ctime. */
static bool is_of_image(const json_t *layer, const struct stat *info)
{
    return cx_identity_from(info).ctime_ns / 1000000 < cx_json_int_or_zero(layer, "since_ms");
}

/* The place of a mount must stay out, or a recovery would give its owner and mode to the volume. A device marks a deleted file. */
static bool is_left_out(void *arg, const char *above, int folder, const char *name)
{
    const json_t *layer = arg;
    CX_AUTO(cx_free)
    char *path = cx_format("%s/%s", above + strlen(cx_json_text_or_empty(layer, "path") + 1), name);
    struct stat info;

    if (fstatat(folder, name, &info, AT_SYMLINK_NOFOLLOW) < 0)
        return false; /* the walk says why */
    if (!S_ISDIR(info.st_mode) &&
        (is_of_image(layer, &info) || S_ISCHR(info.st_mode) || S_ISBLK(info.st_mode) ||
         (!S_ISLNK(info.st_mode) &&
          (matches(only_directories, path) || matches(passing_files, name)))))
        return true;
    return matches(never_saved, path) || matches(cache_directories, name) ||
           cx_json_list_has(json_object_get(layer, "mounted"), path);
}

/* Ends the walk at the first file. */
static bool see_entry(const cx_walk_entry *entry, void *arg, cx_err *err)
{
    bool *has_files = arg;

    *has_files |= entry->kind != CX_ENTRY_FOLDER;
    return !*has_files || cx_fail(err, CX_EXISTS, "there is a file");
}

/* ---- public */

cx_walk_root backup_layer_root(json_t *layer, const cx_exclude *exclude)
{
    return (cx_walk_root){.path = cx_json_text_or_empty(layer, "directory"),
                          .name = cx_json_text_or_empty(layer, "path") + 1,
                          .exclude = exclude,
                          .leaves_out = is_left_out,
                          .leaves_out_arg = layer,
                          .optional = true, /* the container may have been removed */
                          .may_be_closed = true,
                          .every_kind = true};
}

bool backup_layers_have_files(const cx_walk_root *roots, size_t count)
{
    bool has_files = false;
    CX_AUTO(cx_walk_free) cx_walk walk = {.take = see_entry, .take_arg = &has_files};
    cx_err ignored; /* the backup reports what can't be read */

    (void)!cx_walk_run(roots, count, &walk, &ignored);
    return has_files;
}
