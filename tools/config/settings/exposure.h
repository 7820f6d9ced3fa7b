/* Exposure: whether the node's user could make itself an owner, or change what root believes. With the
 * settings, either is root on this host; the CA's key is root on every host.
 *
 * Both calls do nothing where there is no such boundary: unless the caller is root and the owner of
 * data_dir is not. */
#pragma once

#include "config/config.h"

/* PERMISSION names the first file that the node's user can reach, and how to protect it. ca_dir: NULL on a host
 * without the CA. */
CX_MUST_CHECK bool settings_check_exposure(const cx_config *config, const char *ca_dir,
                                           cx_err *err);
/* The backups of the CA's host hold the CA's key. Gives the identity that opens them to root alone, and
 * sets *changed if it was not root's alone. */
CX_MUST_CHECK bool settings_protect_identity(const cx_config *config, bool dry_run, bool *changed,
                                             cx_err *err);
