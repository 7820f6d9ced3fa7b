/* The user who opens restored databases for root (base/confined.h), and the copies that this user gets. */
#pragma once

#include "base/user.h"

/* For root, a user that nobody else has: caxton-drill, or a number without an account where that is missing. It has no
 * further groups. For others, and for the root of a user namespace that has no such number, the caller. */
cx_user apart_user(void);

/* Copies NAME+ending, if it is there, between two open directories, and gives the copy to the user. It follows no link. */
CX_MUST_CHECK bool apart_copy(int from_fd, int to_fd, const char *name, const char *ending,
                              const cx_user *user, cx_err *err);
/* The same for the journals beside a database. */
CX_MUST_CHECK bool apart_copy_journals(int from_fd, int to_fd, const char *name,
                                       const cx_user *user, cx_err *err);
