/* The list of what earlier runs of a move have put in place from the backups of one name. A move restores several times, from
 * newer and newer backups. By this list a later run knows its own files: it need not read them, keeps no old copy of them, and
 * removes those that its backup lacks. repairs.h compares with it what people have changed since.
 *
 * Only root writes the list, and it never leaves this machine. So a file's inode and change time show that nobody has touched it.
 * An empty restore_placed is that of a restore without a list. */
#pragma once

#include <sys/stat.h>

#include "base/map.h"
#include "version.h"

/* This is also its form in the file. */
typedef struct restore_record {
    uint64_t inode; /* 0: no run has finished with this path */
    int64_t changed_ns;
    uint8_t sha256[32];
    uint32_t is_folder, is_tried;

    /* Version 1 of the list lacks these. */
    restore_version saved;   /* what the backup had */
    uint64_t rights;         /* that the path got here; 0: not known */
    uint64_t coming_content; /* that an unfinished run may have put there */
    int64_t read_changed_ns; /* the change time at which a changed file had */
    uint64_t read_content;   /* this content */
    uint64_t is_own;         /* this host had the path by itself, so it is only watched */
} restore_record;

typedef struct restore_placed {
    char *file;
    cx_map *by_path;
    cx_map *
        unlinked; /* inode and change time of intact files, after this run has taken one of their names */
    cx_map *replaceable; /* the same of changed files that need no old copy */
    bool has_finished;   /* an earlier run has */
} restore_placed;

int64_t restore_change_time_ns(const struct stat *info);
int64_t restore_time_ns(struct statx_timestamp time);

/* Fills an empty `placed`. A file that does not exist is an empty list. */
CX_MUST_CHECK bool restore_placed_read(const char *file, restore_placed *placed, cx_err *err);
void restore_placed_free(restore_placed *placed);

/* NULL: the path is not on the list. */
restore_record *restore_placed_find(const restore_placed *placed, const char *path);
bool restore_placed_has(const restore_placed *placed, const char *path);
/* Whether `info` is of the very file that an earlier run has left at this path. */
bool restore_placed_is_intact(const restore_placed *placed, const char *path,
                              const struct stat *info);
/* Whether the file at this path has the content that an earlier run has left there, whatever its mode and times. Reads it. */
bool restore_placed_has_digest(const restore_placed *placed, const char *path);
/* Whether an intact file also has the content of this entry. */
bool restore_placed_has_content(const restore_placed *placed, const cx_content_entry *entry,
                                const struct stat *info);

/* Call it when an intact file, open as `fd`, has lost a name. That changes its time, but it is still intact under its other names. */
void restore_placed_note_unlinked(restore_placed *placed, int fd);

/* Notes that this state of a changed file needs no old copy. */
void restore_placed_let_replace(restore_placed *placed, uint64_t inode, int64_t changed_ns);
/* Whether a file is intact, or in such a state. */
bool restore_placed_may_replace(const restore_placed *placed, const char *path,
                                const struct stat *info);

/* Notes an entry that this run puts in place. is_tried: the caller does that later, if at all. is_own: as in the record, unless an
 * earlier run has placed the path. */
void restore_placed_add(restore_placed *placed, const cx_content_entry *entry,
                        restore_version version, bool is_tried, bool is_own);
/* Takes the paths off the list that this run has not put in place after all. `paths` may be NULL. */
void restore_placed_forget(restore_placed *placed, const cx_map *paths);

typedef struct restore_removal {
    bool (*is_spared)(void *arg, const char *path);
    /* Gets a file that somebody has changed here, or that can't be removed. `held` leads to it from a descriptor of its directory. */
    bool (*put_aside)(void *arg, const char *path, const char *held, cx_err *err);
    void *arg;
} restore_removal;

/* Removes what is on the list and not in the backup, or there of another kind. A directory stays unless it is empty. */
CX_MUST_CHECK bool restore_placed_remove_gone(restore_placed *placed, const cx_content_index *index,
                                              const restore_removal *removal, cx_err *err);
/* Writes the list: before the restore, so that a kill leaves no file without its entry, and again when the restore is finished. */
CX_MUST_CHECK bool restore_placed_save(restore_placed *placed, bool is_finished, cx_err *err);
