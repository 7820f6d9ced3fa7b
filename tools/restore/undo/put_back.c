#include "put_back.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "restore/place/old.h"

static int open_without_links(const char *path)
{
    CX_AUTO(cx_fd_close) int root = open("/", O_PATH | O_CLOEXEC);

    return cx_open_beneath(root, path + 1, O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
}

/* Opens the copy, if it is the one that was noted; -1: it is not. Nobody else may have been able to fill a directory. */
static int open_kept(const json_t *place, const char *path, struct stat *info)
{
    const int64_t inode = cx_json_int_or_zero(place, "inode");
    int fd = open_without_links(path);

    if (fd >= 0 &&
        (fstat(fd, info) < 0 || (inode != 0 && inode != (int64_t)info->st_ino) ||
         (S_ISDIR(info->st_mode) ? info->st_uid != geteuid() || (info->st_mode & 077) != 0
                                 : inode == 0)))
        cx_fd_close(&fd);
    return fd;
}

/* Without `kept`, as in a record of version 1, it is in one of the two places that merge.c chooses. */
char *restore_find_kept(const json_t *place)
{
    CX_AUTO(cx_free) char *folder = restore_path_from_hex(json_object_get(place, "folder"));
    CX_AUTO(cx_free) char *home = restore_find_old_home(folder, false);
    CX_AUTO(cx_free) char *inside = cx_path_join(folder, restore_merge_name);

    for (int is_inside = home == NULL; is_inside < 2; is_inside++) {
        CX_AUTO(cx_free)
        char *path = json_object_get(place, "kept") != NULL
                         ? restore_path_from_hex(json_object_get(place, "kept"))
                         : cx_format("%s.old-%s", is_inside ? inside : home,
                                     cx_json_text_or_empty(place, "suffix"));
        CX_AUTO(cx_fd_close) int fd = open_kept(place, path, &(struct stat){0});

        if (fd >= 0)
            return CX_TAKE(path);
    }
    return NULL;
}

bool restore_check_kept_files(const json_t *place, cx_err *err)
{
    CX_AUTO(cx_free) char *path = restore_find_kept(place);
    CX_AUTO(cx_free)
    char *of =
        restore_path_from_hex(json_object_get(place, "of") ?: json_object_get(place, "folder"));

    return path != NULL || json_object_get(place, "inode") == NULL ||
           cx_fail(err, CX_NOT_FOUND, "the files that the restore has kept of %s are gone", of);
}

/* A service's single file is kept beside its place, with its journals. They get their own names in the stage. */
static bool stage_file(const restore_place *place, const char *kept, cx_err *err)
{
    const char *name = restore_name(kept), *ending = "";

    for (size_t i = 0; ending != NULL; ending = cx_snapshot_companions[i++]) {
        CX_AUTO(cx_free) char *folder = restore_parent(place->path);
        CX_AUTO(cx_free) char *from = cx_format("%s/%s%s", folder, name, ending);
        CX_AUTO(cx_free)
        char *to =
            cx_format("%s/%.*s%s", place->inside, (int)(strrchr(name, '.') - name), name, ending);

        if (cx_exists(from) && link(from, to) < 0)
            return cx_fail_errno(err, "take back %s", kept);
    }
    return true;
}

/* Another file may have the name now, or the file a second name. Such a one must not go to a user to whom it was closed. */
static bool put_rights_back(const json_t *rights)
{
    CX_AUTO(cx_free) char *path = restore_path_from_hex(json_array_get(rights, 0));
    CX_AUTO(cx_fd_close) int fd = open_without_links(path);
    CX_AUTO(cx_free) char *held = cx_beneath_path(fd, NULL);
    const struct stat wanted = {.st_mode = (mode_t)json_integer_value(json_array_get(rights, 1)),
                                .st_uid = (uid_t)json_integer_value(json_array_get(rights, 2)),
                                .st_gid = (gid_t)json_integer_value(json_array_get(rights, 3))};
    struct stat info;

    if (fd < 0 || fstat(fd, &info) < 0 || S_ISLNK(info.st_mode))
        return true;
    return (S_ISDIR(info.st_mode) || info.st_nlink == 1) &&
           ((int64_t)info.st_ino == json_integer_value(json_array_get(rights, 4)) ||
            !restore_would_open(&info, &wanted)) &&
           (geteuid() != 0 || chown(held, wanted.st_uid, wanted.st_gid) == 0) &&
           chmod(held, wanted.st_mode & (S_ISDIR(info.st_mode) ? 07777 : 0777)) == 0;
}

static void list_created(const json_t *noted, const char *folder, cx_list *paths)
{
    const json_t *hex;
    size_t at;

    json_array_foreach (json_object_get(noted, "created"), at, hex) {
        CX_AUTO(cx_free) char *path = restore_path_from_hex(hex);
        const char *below = cx_source_path_below(path + 1, folder + 1);

        if (below != NULL && below[0] != '\0')
            cx_list_add(paths, below);
    }
}

bool restore_put_files_back(restore_way_back *way_back, const restore_job *earlier_job,
                            const json_t *noted, cx_list *previous, cx_list *withheld, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = restore_path_from_hex(json_object_get(noted, "folder"));
    CX_AUTO(cx_free) char *of = restore_path_from_hex(json_object_get(noted, "of"));
    CX_AUTO(cx_free) char *path = cx_path_join(folder, restore_merge_name);
    CX_AUTO(cx_free) char *kept = restore_find_kept(noted);
    CX_AUTO(cx_list_free) cx_list created = {0};
    restore_backup none = {0};
    struct stat info = {0};
    CX_AUTO(cx_fd_close) int kept_fd = kept != NULL ? open_kept(noted, kept, &info) : -1;
    CX_AUTO(restore_job_close)
    restore_job job = {.config = way_back->config,
                       .backup = &none,
                       .earlier_job = earlier_job,
                       .way_back = way_back,
                       .glob = (of[0] != '\0' ? of : folder) + 1,
                       .target = "/",
                       .takes_back = true,
                       .folders = cx_map_open(),
                       .lock_fd = -1,
                       .node_lock_fd = -1};
    restore_place *place = restore_add_place(&job, path);
    const json_t *rights;
    size_t at;

    place->merged_into = folder;
    list_created(noted, folder, &created);
    if (!restore_make_stages(&job, err) ||
        (kept_fd >= 0 && !S_ISDIR(info.st_mode) && !stage_file(place, kept, err)) ||
        !restore_merge(&job, place, S_ISDIR(info.st_mode) ? kept_fd : -1, &created, err)) {
        restore_explain(&job, err);
        return false;
    }
    restore_note_old(&job, place);
    if (place->old != NULL)
        cx_list_add(previous, place->old);
    json_array_foreach (json_object_get(noted, "rights"), at, rights)
        if (!put_rights_back(rights))
            cx_list_take(withheld, restore_path_from_hex(json_array_get(rights, 0)));
    return kept_fd < 0 || restore_remove_copy(kept, err);
}
