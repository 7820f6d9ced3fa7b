/* Makes config.json and nodes.json of a sender (config/sender.h) that reaches the node of `config` at api_addr. Caller owns. */
#pragma once

#include "config/config.h"

char *ca_sender_config_text(const cx_config *config, const char *api_addr);
/* Lists that node, and the others that gossip knows. What gossip can't tell now is taken from the present file at `path`. */
char *ca_sender_nodes_text(const cx_config *config, const char *api_addr, const char *path);
