/* Quoted: the commands that the message of a check has between backticks.
 *
 * A message also repeats what a node has said, and a script may run these commands as an owner. So only commands of a known form
 * count, with plain names as their arguments. None of them deletes anything. Pure. */
#pragma once

#include <stdbool.h>

enum { QUOTED_COMMAND_SIZE = 256 };

typedef struct quoted_command {
    char text[QUOTED_COMMAND_SIZE];
    const char *run_on; /* "any", "host" (that of the check) or "ca" */
} quoted_command;

/* Finds the next one in *message, and moves *message behind it. False: there is none. */
bool quoted_next_command(const char **message, quoted_command *command);
