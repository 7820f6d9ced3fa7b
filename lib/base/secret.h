/* Secrets that people paste into a file: tokens, passwords, URLs. */
#pragma once

#include "base/err.h"

/* The first line of `text` that is not empty, without a byte order mark and the blanks around it. A
 * view into `text`; empty when there is no such line. */
cx_bytes cx_secret_line(cx_bytes text);
/* That line of a file, which is read as by cx_read_secret_file, but through links of root and of this
 * user. CONFIG: there is none. The caller frees *secret with cx_free_secret. */
CX_MUST_CHECK bool cx_secret_read(const char *path, char **secret, cx_err *err);
/* Overwrites with stars what `text` quotes of `secret`: all of it, or a piece such as the host or a
 * part of the path of a URL. For errors of libraries and answers of servers. */
void cx_secret_hide(char *text, const char *secret);
