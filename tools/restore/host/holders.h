/* Who holds a file: which unit, container or other process has it open, runs it, or has it mounted alone.
 *
 * One pass over /proc notes all held files by device and inode, so a container's other name for a file does not matter. Each
 * question then costs one look at the file. The answers are as of that pass, and never name this process. A user who is not root
 * learns of other users' processes only by their locks.
 *
 * A holder is a JSON object, which stands for all processes of its unit or container:
 *
 *   name                  for people, and unique: "the unit notes.service", "the container web", "the process 4711 (python3)"
 *   pid, process          one of its processes, and the name of that
 *   unit, user            its service; with `user`, one of that user's own systemd
 *   container, project    Docker's name, or else the short id; and its Compose project
 *   mount                 instead of all these: where this host has the file mounted alone
 *   stop, start, restart  commands for people
 *
 * Only `name` is always there. */
#pragma once

#include "base/json.h"

typedef struct restore_holders restore_holders;

restore_holders *restore_holders_open(void);
void restore_holders_close(restore_holders **owner);
/* Adds the holders of the regular file at `path` to the object `found`, by their names. If nothing is at the path, it adds those who
 * hold a file that was deleted there. */
void restore_holders_find(restore_holders *holders, const char *path, json_t *found);
