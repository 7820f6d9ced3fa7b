/* `cx-health visitors`: what the ends of this host's access logs say about each site. */
#pragma once

#include "cli/cli.h"

extern const cx_command health_visitors;
