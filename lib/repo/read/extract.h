/* Restoring the entries of a backup into a fresh folder that no other user can enter.
 *
 * The stream is hostile: paths were checked by the reader, and here nothing is ever written through a
 * link or above the folder (openat2 with RESOLVE_BENEATH and RESOLVE_NO_SYMLINKS), nothing that is
 * there is overwritten. A link may point anywhere, since the backed up one did; it is not followed. A hard link leads to
 * a file of this restore.
 *
 * Owners are set when the process may do so: by name where this host knows the name, else by number. An ACL
 * that a folder hands down is not taken: each entry has its own, or none.
 *
 * Who can make a backup says in it what he likes, so no file gets rights from one that its reader would not have
 * without it: no set-uid and set-gid programs, no file capabilities, no devices; and in a folder that is not root's, nothing
 * belongs to root. What was withheld is named. Only cx_extract_trust and cx_extract_keep_root change that. */
#pragma once

#include <sys/stat.h>

#include "repo/files/entry.h"
#include "repo/files/fault.h"

typedef struct cx_extract cx_extract;

CX_MUST_CHECK bool cx_extract_open(const char *folder, cx_extract **extract, cx_err *err);
void cx_extract_close(cx_extract **owner);
/* Closes the last few large files, which stay open after their end. For a caller that goes on with another extract. */
void cx_extract_close_files(cx_extract *extract);
/* Whose the folder will be: what the backup says is root's will be his. Without a call, the owner of the first entry.
 * For a copy of what is here already, where each owner is true, 0. */
void cx_extract_set_owner(cx_extract *extract, uid_t uid, gid_t gid);
/* Nobody but root can have made the backup: everything comes back as it was. */
void cx_extract_trust(cx_extract *extract);
/* Root's files and directories stay root's in another user's folder. Its links do not: programs follow those for their owner. */
void cx_extract_keep_root(cx_extract *extract);
/* Directories on the way that the backup has no entry for get the mode 755, not 700: for files that go back in place. */
void cx_extract_open_parents(cx_extract *extract);
/* The entry of the folder itself, which nothing is made of: whose it says the folder is. */
void cx_extract_see_folder(cx_extract *extract, const cx_file_entry *entry);
/* False when nobody was named and no entry came. */
bool cx_extract_owner(const cx_extract *extract, uid_t *uid, gid_t *gid);
/* An entry, its content (no more than its size) piece by piece, its end. Threads make the folders, links and small files a little
 * later, so any later call can fail for one of them. */
CX_MUST_CHECK bool cx_extract_begin(cx_extract *extract, const cx_file_entry *entry, cx_err *err);
CX_MUST_CHECK bool cx_extract_data(cx_extract *extract, cx_bytes piece, cx_err *err);
/* So many zeros, which take no room on the disk. */
CX_MUST_CHECK bool cx_extract_hole(cx_extract *extract, int64_t size, cx_err *err);
CX_MUST_CHECK bool cx_extract_end(cx_extract *extract, cx_err *err);
/* Until all entries so far are there. */
CX_MUST_CHECK bool cx_extract_wait(cx_extract *extract, cx_err *err);
/* Takes a file back, if it is there; for the one under way, instead of its end. */
CX_MUST_CHECK bool cx_extract_remove(cx_extract *extract, const char *path, bool *removed,
                                     cx_err *err);

typedef enum cx_fit {
    CX_FIT_NONE,
    CX_FIT_ADJUSTABLE, /* it has one name, and nothing that only a fresh file may get */
    CX_FIT_SAME,
} cx_fit;

/* Compares owner, mode, time and attributes of a file or link that exists (O_PATH will do) with those of the entry. */
cx_fit cx_extract_compare(cx_extract *extract, const cx_file_entry *entry, int fd,
                          const struct stat *info);
/* Whoever has a file open for writing keeps that right under a new owner or mode. */
bool cx_extract_may_have_writers(int fd);
/* Gives such a file, or a directory, those that a restored one would get. If only its time differs, it keeps all rights. */
CX_MUST_CHECK bool cx_extract_adjust(cx_extract *extract, const cx_file_entry *entry, int fd,
                                     cx_err *err);
/* Moves the entry's file here from the same path in another private folder, and adjusts it. */
CX_MUST_CHECK bool cx_extract_take(cx_extract *extract, const cx_file_entry *entry, int folder,
                                   bool *is_taken, cx_err *err);

/* How many extended attributes and ACLs this file system or user could not have. */
size_t cx_extract_lost(const cx_extract *extract);
/* Entries that got fewer rights than they had, and why. */
const cx_faults *cx_extract_withheld(const cx_extract *extract);
/* After the last entry: modes, owners and times of the folders; then all of it is made durable. */
CX_MUST_CHECK bool cx_extract_finish(cx_extract *extract, cx_err *err);
