/* Makes the config.json of a sender (config/sender.h), with the other nodes that this host's gossip agent knows. */
#pragma once

#include "config/config.h"

/* Makes the text for a program that reaches the node of `config` at api_addr. What gossip can't tell now is taken from the
 * present file at `path`. Caller owns. */
char *ca_sender_config_text(const cx_config *config, const char *api_addr, const char *path);
/* Tells whether two such texts are equal, apart from their lists of nodes. */
bool ca_sender_config_is_alike(cx_bytes one, cx_bytes other);
