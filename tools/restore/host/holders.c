#include "holders.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/io.h"
#include "holder_names.h"
#include "host.h"

enum { KEY_SIZE = 64 };

struct restore_holders {
    json_t *files;      /* by key: a list of process ids, and of this host's mount points */
    json_t *deleted;    /* by the last part of its name: a list of [process id, path] */
    json_t *namespaces; /* of mounts, by key: those that have been read */
    json_t *described;  /* the memory of restore_describe_holder */
};

static const char deleted_mark[] = " (deleted)";

static const char *format_key(unsigned major, unsigned minor, uintmax_t inode, char key[KEY_SIZE])
{
    snprintf(key, KEY_SIZE, "%x:%x:%ju", major, minor, inode);
    return key;
}

/* Gives the key of a regular file. It asks no server, since a dead one would make the restore hang. */
static bool find_key(int folder, const char *path, int flags, struct statx *info,
                     char key[KEY_SIZE])
{
    if (statx(folder, path, flags | AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT,
              STATX_TYPE | STATX_INO | STATX_NLINK, info) < 0 ||
        !S_ISREG(info->stx_mode))
        return false;
    format_key(info->stx_dev_major, info->stx_dev_minor, info->stx_ino, key);
    return true;
}

/* Takes `item`, and adds it to the list of the key unless that ends with the same. */
static void add_item(json_t *lists, const char *key, json_t *item)
{
    json_t *list = json_object_get(lists, key);

    if (list == NULL)
        json_object_set_new_nocheck(lists, key, list = json_array());
    if (json_equal(item, json_array_get(list, json_array_size(list) - 1)))
        json_decref(item);
    else
        json_array_append_new(list, item);
}

/* ---- the pass over /proc */

struct lines {
    FILE *file;
    char *line;
    size_t size;
};

static struct lines open_lines(const char *folder, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, name);

    return (struct lines){.file = fopen(path, "re")};
}

static bool read_line(struct lines *lines)
{
    return lines->file != NULL && getline(&lines->line, &lines->size, lines->file) > 0;
}

static void close_lines(struct lines *lines)
{
    if (lines->file != NULL)
        fclose(lines->file);
    free(lines->line);
}

/* Notes the file to which a link of /proc leads. */
static void note_link(restore_holders *holders, pid_t pid, int folder, const char *link)
{
    char key[KEY_SIZE], path[PATH_MAX] = "";
    struct statx info;

    if (!find_key(folder, link, 0, &info, key))
        return;
    add_item(holders->files, key, json_integer(pid));
    if (info.stx_nlink > 0 || readlinkat(folder, link, path, sizeof path - 1) < 0 ||
        !cx_ends_with(path, deleted_mark))
        return;
    path[strlen(path) - strlen(deleted_mark)] = '\0';
    add_item(holders->deleted, restore_name(path),
             json_pack("[i, o]", pid, json_string_nocheck(path)));
}

static void note_open_files(restore_holders *holders, pid_t pid, const char *process)
{
    CX_AUTO(cx_free) char *folder = cx_path_join(process, "fd");
    CX_AUTO(cx_free) char *program = cx_path_join(process, "exe");
    CX_AUTO(cx_close_directory) DIR *links = opendir(folder);

    note_link(holders, pid, AT_FDCWD, program);
    for (const struct dirent *link; links != NULL && (link = readdir(links)) != NULL;)
        note_link(holders, pid, dirfd(links), link->d_name);
}

static void note_mapped_files(restore_holders *holders, pid_t pid, const char *process)
{
    CX_AUTO(close_lines) struct lines maps = open_lines(process, "maps");
    char key[KEY_SIZE];
    unsigned major, minor;
    uintmax_t inode;

    while (read_line(&maps))
        if (sscanf(maps.line, "%*s %*s %*s %x:%x %ju", &major, &minor, &inode) == 3 && inode != 0)
            add_item(holders->files, format_key(major, minor, inode, key), json_integer(pid));
}

static void note_locked_files(restore_holders *holders)
{
    CX_AUTO(close_lines) struct lines locks = open_lines("/proc", "locks");
    char key[KEY_SIZE];
    unsigned major, minor;
    uintmax_t inode;
    int pid;

    while (read_line(&locks))
        if (sscanf(locks.line, "%*s POSIX %*s %*s %d %x:%x:%ju", &pid, &major, &minor, &inode) ==
                4 &&
            pid > 0 && pid != getpid())
            add_item(holders->files, format_key(major, minor, inode, key), json_integer(pid));
}

/* Turns the octal escapes of mountinfo, such as \040, into their bytes. */
static void unescape(char *text)
{
    char *to = text;

    for (unsigned byte; *text != '\0'; text++)
        if (text[0] == '\\' && strspn(text + 1, "01234567") >= 3 &&
            sscanf(text + 1, "%3o", &byte) == 1) {
            *to++ = (char)byte;
            text += 3;
        } else {
            *to++ = *text;
        }
    *to = '\0';
}

/* Tells whether this host has the same mount. The namespace of each sandboxed unit has a copy of it. */
static bool is_mounted_here(const char *point, const char *key)
{
    char own_key[KEY_SIZE];
    struct statx info;

    return find_key(AT_FDCWD, point, 0, &info, own_key) && strcmp(own_key, key) == 0 &&
           (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

/* Notes the files that are mounted alone, once for each namespace. pid 0: the process is this one. */
static void note_mounted_files(restore_holders *holders, pid_t pid, const char *process)
{
    CX_AUTO(cx_free) char *namespace = cx_path_join(process, "ns/mnt");
    char key[KEY_SIZE];
    struct statx info;

    if (!find_key(AT_FDCWD, namespace, 0, &info, key) ||
        json_object_get(holders->namespaces, key) != NULL)
        return;
    json_object_set_new(holders->namespaces, key, json_true());

    CX_AUTO(close_lines) struct lines mounts = open_lines(process, "mountinfo");

    while (read_line(&mounts)) {
        char *rest = mounts.line, *fields[5]; /* the last two: what is mounted, and where */

        for (size_t i = 0; i < CX_COUNT(fields); i++)
            fields[i] = strsep(&rest, " ");
        if (fields[4] == NULL || strcmp(fields[3], "/") == 0)
            continue;
        unescape(fields[4]);

        CX_AUTO(cx_free) char *path = cx_format("%s/root%s", process, fields[4]);

        if (find_key(AT_FDCWD, path, 0, &info, key) &&
            (pid == 0 || !is_mounted_here(fields[4], key)))
            add_item(holders->files, key, pid == 0 ? cx_json_text(fields[4]) : json_integer(pid));
    }
}

/* ---- answers */

/* Tells whether the process had `held` at this path. A container has another name for its directory. */
static bool is_same_place(pid_t pid, const char *held, const char *path)
{
    CX_AUTO(cx_free) char *seen = cx_format("/proc/%d/root%s", pid, held);
    CX_AUTO(cx_free) char *seen_folder = restore_parent(seen), *folder = restore_parent(path);

    return cx_exists(folder) ? cx_is_same_file(seen_folder, folder) : strcmp(held, path) == 0;
}

static void add_holder(restore_holders *holders, const json_t *hold, json_t *found)
{
    CX_AUTO(cx_json_free)
    json_t *holder = json_is_string(hold) ? restore_describe_mount(json_string_value(hold))
                                          : restore_describe_holder((pid_t)json_integer_value(hold),
                                                                    holders->described);

    if (holder != NULL)
        json_object_set(found, cx_json_text_or_empty(holder, "name"), holder);
}

restore_holders *restore_holders_open(void)
{
    restore_holders *holders = cx_alloc(1, sizeof *holders);
    CX_AUTO(cx_close_directory) DIR *processes = opendir("/proc");

    *holders = (restore_holders){json_object(), json_object(), json_object(), json_object()};
    note_mounted_files(holders, 0, "/proc/self");
    for (const struct dirent *entry; processes != NULL && (entry = readdir(processes)) != NULL;) {
        CX_AUTO(cx_free) char *process = cx_path_join("/proc", entry->d_name);
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (pid <= 0 || pid == getpid())
            continue;
        note_open_files(holders, pid, process);
        note_mapped_files(holders, pid, process);
        note_mounted_files(holders, pid, process);
    }
    note_locked_files(holders);
    return holders;
}

void restore_holders_close(restore_holders **owner)
{
    CX_AUTO(cx_free) restore_holders *holders = CX_TAKE(*owner);

    if (holders == NULL)
        return;
    cx_json_free(&holders->files);
    cx_json_free(&holders->deleted);
    cx_json_free(&holders->namespaces);
    cx_json_free(&holders->described);
}

void restore_holders_find(restore_holders *holders, const char *path, json_t *found)
{
    char key[KEY_SIZE];
    struct statx info;
    const json_t *hold;
    size_t at;

    if (find_key(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, &info, key)) {
        json_array_foreach (json_object_get(holders->files, key), at, hold)
            add_holder(holders, hold, found);
        return;
    }
    json_array_foreach (json_object_get(holders->deleted, restore_name(path)), at, hold)
        if (!cx_exists(path) && is_same_place((pid_t)json_integer_value(json_array_get(hold, 0)),
                                              json_string_value(json_array_get(hold, 1)), path))
            add_holder(holders, json_array_get(hold, 0), found);
}
