/* The commands for the journals of procedures. libexec/lib/core/journal.bash and change/resume.bash call them. */
#pragma once

#include "cli/cli.h"

extern const cx_command runs_save, runs_fetch, runs_journal_place, runs_journal_begin,
    runs_journal_write, runs_journal_find, runs_journal_adopt;
