/* A directory of settings as a whole: the team's, or a version on this host. */
#pragma once

#include "config/settings.h"

/* Adds every finding of DIRECTORY/policies and DIRECTORY/services, with file, line and key: also a reference to a file
 * that the directory lacks, and a YAML file that no tool would read. Judges nothing that depends on a host. */
void cx_settings_check_tree(const char *directory, cx_conf_errors *errors);
/* The descriptions in the directory, as in service.h. New reference. */
json_t *cx_settings_services(const char *directory);
/* {"NAME":["postgres"]}: for each secrets/NAME, the users who run the commands that name it, by the descriptions in the
 * directory that are for this host. A secret that only descriptions for other hosts name has an empty list. New reference. */
json_t *cx_settings_secret_users(const cx_config *config, const char *directory);
/* {"SERVICE":HOSTS} for every description of the version in force, also those for other hosts. HOSTS is a list of node
 * ids, {"tag":"role=web"}, or null for every host. New reference. */
json_t *cx_settings_hosts(const cx_config *config);
