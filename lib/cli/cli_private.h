/* What the parts of lib/cli share, and nobody else includes. cli.c parses and runs, dash.c gives ids from stdin to a command,
 * help.c prints the tables for people and as JSON, output.c writes to stdout and stderr, with table.h, view.h and terminal.h. */
#pragma once

#include "cli/cli.h"
#include "cli/ids.h"

enum { CX_CLI_COMMON_MAX = 9 };

/* The options that every command has, and the one that `changes` adds. */
typedef struct cx_cli_common {
    const char *config;
    bool json, table, quiet, quiet_on_success, verbose, dry_run, help;
    int64_t timeout_ms;
} cx_cli_common;

extern const cx_option cx_cli_common_options[CX_CLI_COMMON_MAX];
extern const cx_option cx_cli_dry_run_option;

typedef struct cx_cli_tool {
    const char *program;
    const char *summary;
    const cx_command *const *commands;
} cx_cli_tool;

const cx_option *cx_cli_find_option(const cx_option *options, const char *name, size_t size);
/* The kind of ids that an option takes; NULL: none. */
const cx_id_kind *cx_cli_option_ids(const cx_option *option);
/* Calls the command: once, or as often as the ids on stdin need. */
CX_MUST_CHECK bool cx_cli_run(cx_run *run, const void *options, cx_err *err);

/* Names a command as the person has typed it: "caxton alerts" if caxton has run it, else "cx-health alerts". Caller owns the text. */
char *cx_cli_typed(const char *program, const char *command);
/* Returns the name that begins a message on a terminal: "caxton" if that has run the program. */
const char *cx_cli_speaker(const char *program);
/* All commands, or those that begin with the word `family` (NULL: all). Caller owns the text. */
char *cx_cli_overview(const cx_cli_tool *tool, const char *family);
char *cx_cli_help(const cx_cli_tool *tool, const cx_command *command);
json_t *cx_cli_describe(const cx_cli_tool *tool);

/* For --quiet-on-success: forks, and returns only in the child. The parent passes signals on, prints the child's
 * output if the child fails (of very much output, the end), and ends in the same way. */
CX_MUST_CHECK bool cx_cli_hold_output(const cx_run *run, cx_err *err);
void cx_cli_die_of_signal(int number);

/* Writes to stdout, and fails with IO when that fails, with INTERRUPTED when a signal came. */
CX_MUST_CHECK bool cx_cli_print(const char *text, cx_err *err);
/* An error on stderr: for people on a terminal, else a line of JSON with the status that the process ends
 * with. That of a daemon is in its log, too. command: NULL when none was recognised. */
void cx_cli_report(const char *program, const cx_command *command, const cx_err *err,
                   int exit_status);
