/* Namespaces that bwrap(1) makes for root and keeps open, for a program that root brings in from outside.
 *
 * A program can't change its user below bwrap: Ubuntu's AppArmor denies every capability to what bwrap starts. Nor can root
 * become the user first: bwrap would then need a user namespace, which hosts may forbid, and could not reach root's directories.
 * So bwrap starts only a placeholder, which needs no capability. */
#pragma once

#include <sys/types.h>

#include "base/err.h"

/* {0}: there are none. */
typedef struct cx_namespaces {
    pid_t bwrap;
    pid_t placeholder; /* their first process: when it ends, the kernel kills all others */
    int lifeline;      /* the placeholder ends when this is closed */
} cx_namespaces;

/* `words` are bwrap and its options, without `--` and a command. They must have --unshare-pid and --unshare-ipc, and show /usr.
 * UNAVAILABLE with bwrap's reason if the host refuses, or TIMEOUT. Close them also after a failure. */
CX_MUST_CHECK bool cx_namespaces_open(const cx_list *words, int timeout_ms,
                                      cx_namespaces *namespaces, cx_err *err);
/* Adds the words that run a command in them, as root, but unable to gain rights by a set-uid program. `has_network`: they were
 * made with --unshare-net. The command takes CAP_SYS_ADMIN and CAP_SYS_CHROOT. */
void cx_namespaces_add_entry(const cx_namespaces *namespaces, bool has_network, cx_list *argv);
/* Ends all their processes, and waits until those are gone. */
void cx_namespaces_close(cx_namespaces *namespaces);
