/* People: the accounts of this host that keep a certificate of its cluster in ~/.config/caxton. */
#pragma once

#include "config/config.h"

/* Appends their directories. Each is read with the rights of its owner (owned.h). Only root looks into other homes.
 * A certificate that has expired long ago is left out: its holder may have left without a revocation. */
void ca_people_list_folders(const cx_config *config, cx_list *folders);
