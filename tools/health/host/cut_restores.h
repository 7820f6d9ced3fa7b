/* The restores of this host that have stopped half-way, for the check `unfinished_restore`. */
#pragma once

#include "config/config.h"

/* Returns [{id, message, command, take_back}]. Only root can tell them from those that are at work. New reference. */
json_t *host_list_cut_restores(const cx_config *config);
