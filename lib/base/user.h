/* Root's rules about other users: how it becomes one, and who can change what a path leads to.
 *
 * No other module changes the ids of a process; `make layers` checks that. */
#pragma once

#include <sys/stat.h>

#include "base/err.h"

/* ---- finding a user */

typedef struct cx_user {
    uid_t uid;
    gid_t gid;
    gid_t *groups; /* the supplementary ones; a caller who wants none sets group_count to 0 */
    size_t group_count;
    char *name; /* NULL: the number has no account */
    char *home; /* "/" without an account */
} cx_user;

/* NOT_FOUND when this host has no such account. */
CX_MUST_CHECK bool cx_user_by_name(const char *name, cx_user *user, cx_err *err);
/* The groups are those of the account. A number without an account has only fallback_gid. */
cx_user cx_user_by_id(uid_t uid, gid_t fallback_gid);
void cx_user_free(cx_user *user);

/* ---- changing the user
 *
 * Only root can change to another user, also while it acts as somebody else. For any other process, its own user is no
 * change, and another is PERMISSION. The signal of cx_proc_end_with_parent stays in force. */

/* For good, unless the process is root. */
CX_MUST_CHECK bool cx_drop_capabilities(cx_err *err);
/* For good: all ids and groups, no controlling terminal, and no capability, unless the user is root. Call it while the
 * process has one thread. It allocates and looks up nothing, so it can stand between fork and exec. After a failure the
 * process must exit. */
CX_MUST_CHECK bool cx_become_user(const cx_user *user, cx_err *err);
/* The same for a program that base/proc.h starts: adds the words to put before it. Only for root. */
void cx_become_user_by_command(const cx_user *user, cx_list *argv);

/* What cx_act_as_user has replaced. {0}: nothing. */
typedef struct cx_acting {
    bool is_active;
    cx_user earlier;
} cx_acting;

/* For a while: the effective ids and the groups, of all threads. The kernel then judges each access as that user's. Code
 * that takes over the process can undo this, so it is no sandbox for a parser. Calls nest, and the user may be root.
 * A failure changes nothing.
 *
 *     CX_AUTO(cx_stop_acting) cx_acting acting = {0};
 *     if (!cx_act_as_user(&user, &acting, err)) …
 */
CX_MUST_CHECK bool cx_act_as_user(const cx_user *user, cx_acting *acting, cx_err *err);
/* Puts the earlier ids and groups back, or ends the process. errno stays. */
void cx_stop_acting(cx_acting *acting);

/* The same for the calling thread alone, and only for its access to files. The user may be NULL: nothing changes. For root.
 *
 *     CX_AUTO(cx_thread_stop_acting) cx_acting acting = cx_thread_act_as_user(user);
 *
 * The process ends if the kernel refuses. errno stays. */
cx_acting cx_thread_act_as_user(const cx_user *user);
void cx_thread_stop_acting(cx_acting *acting);
/* The owner of a directory, if this process is root and the owner is not; else a user with the uid 0. */
cx_user cx_user_below_root(const char *directory);

/* openat(2) as the owner of that directory, for a root that has CAP_SETUID but no right to pass through directories.
 * It affects only the calling thread. */
int cx_open_as_owner(int dir_fd, const char *name, int flags);

/* ---- who can change a path
 *
 * Every part on the way counts, from / on: directories, links, what the links lead to, and the last part. A part that is
 * missing ends the way. In a directory with the sticky bit, others can replace only what is theirs. */

typedef enum cx_changer_kind {
    CX_ONLY_TRUSTED,   /* root, and whom the rules trust */
    CX_OTHER_OWNER,    /* the first part that belongs to another user */
    CX_OTHER_WRITERS,  /* no such part; the first one that its group or everybody may write */
    CX_CHANGER_UNKNOWN /* a part can't be examined, or the links form a circle */
} cx_changer_kind;

typedef struct cx_changer {
    cx_changer_kind kind;
    char *part; /* the absolute path of that part; NULL for CX_ONLY_TRUSTED */
    uid_t uid;  /* its owner */
    gid_t gid;
} cx_changer;

/* {0}, or NULL in its place, trusts root alone. */
typedef struct cx_change_rules {
    uid_t trusted_user;    /* counts as root */
    bool trust_root_group; /* the group root may write, if no access list adds others */
    bool ignore_file;      /* a regular file at the end does not count: it will be replaced */
} cx_change_rules;

cx_changer cx_who_can_change(const char *path, const cx_change_rules *rules);
void cx_changer_free(cx_changer *changer);
/* The same rule for a single part, for a caller that walks by descriptors. */
bool cx_only_root_can_change_part(const struct stat *part);
/* Whether this user can change the path. The kernel judges, so groups and access lists count. In doubt, as when the caller
 * can't act as that user: true. */
bool cx_user_can_change(const cx_user *user, const char *path);
