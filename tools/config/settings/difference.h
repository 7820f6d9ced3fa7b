/* The difference between two sets of files, for people.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "version.h"

/* For each file that differs, a line such as "changed policies/alerts.yaml". Then its lines: "-" before a removed line, "+"
 * before an added one, and a blank before those around them. The lines of a secret or a binary file are never shown, and
 * at most 500 of another file. "" if nothing differs. Caller owns. */
char *settings_difference(const settings_files *before, const settings_files *after);
