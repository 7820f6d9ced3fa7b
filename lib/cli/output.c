/* Prints results, errors and remarks: JSON for programs, tables for people. */
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/json_types.h"
#include "base/log.h"
#include "cli/cli_private.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "cli/view.h"

static char *format_for_people(const cx_run *run, const json_t *document)
{
    size_t width = cx_terminal_columns(STDOUT_FILENO);
    cx_buffer out = {0};

    if (width > 0 && !run->is_format_given)
        cx_view_add(&out, cx_view_find(run->program, run->command->name), document, width);
    if (out.size == 0)
        cx_table_add(&out, document, width);
    return cx_buffer_take_text(&out);
}

static char *format_for_programs(const json_t *document)
{
    CX_AUTO(cx_free) char *line = cx_json_line(document);

    return cx_format("%s\n", line);
}

/* ---- stderr */

static void print_message(int fd, const char *text)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    cx_err ignored;

    cx_add_fitted(&out, text, cx_terminal_columns(fd));
    if (!cx_write_all(fd, cx_buffer_bytes(&out), "stderr", &ignored))
        return; /* there is nobody left to tell */
}

static bool wait_for_stdout(cx_err *err)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};

    if (poll(&out, 1, -1) < 0 && errno != EINTR)
        return cx_fail(err, CX_IO, "stdout: poll fails");
    return true;
}

/* Not cx_write_all: a reader that does not read must not keep Ctrl-C from ending us. */
bool cx_cli_print(const char *text, cx_err *err)
{
    size_t size = strlen(text);

    while (size > 0) {
        ssize_t written = write(STDOUT_FILENO, text, size);

        if (written >= 0) {
            text += written;
            size -= (size_t)written;
        } else if (errno == EINTR || errno == EAGAIN) {
            if (errno == EAGAIN && !wait_for_stdout(err))
                return false;
            if (cx_interrupted())
                return cx_fail(err, CX_INTERRUPTED, "stdout: interrupted");
        } else {
            bool no_reader = errno == EPIPE;

            cx_fail_errno(err, "stdout");
            err->code = CX_IO;
            if (no_reader) /* as behind `| head`: it has what it wanted, and needs no message */
                err->message[0] = '\0';
            return false;
        }
    }
    return true;
}

static void report_to_people(const char *program, const cx_err *err, const char *priority)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};

    cx_buffer_addf(&out, "%s%s: ", priority, program);
    cx_table_add_text(&out, err->message);
    if (err->hint[0] != '\0') {
        size_t width = cx_terminal_columns(STDERR_FILENO);
        bool fits = width == 0 || out.size + strlen(" ()") + strlen(err->hint) <= width;

        cx_buffer_add_text(&out, fits ? " (" : "\n  ");
        cx_table_add_text(&out, err->hint);
        cx_buffer_add_text(&out, fits ? ")" : "");
    }
    cx_buffer_add_text(&out, "\n");
    print_message(STDERR_FILENO, (const char *)out.data);
}

/* Messages of a command go to stderr alone, because a unit or timer of systemd may write the
 * command's document to a file. */
static int message_fd(const cx_command *command)
{
    return command != NULL && command->is_daemon ? cx_log_fd() : STDERR_FILENO;
}

void cx_cli_report(const char *program, const cx_command *command, const cx_err *err,
                   int exit_status)
{
    int log_fd = message_fd(command);

    if (err->message[0] == '\0')
        return;
    if (isatty(STDERR_FILENO)) {
        report_to_people(cx_cli_speaker(program), err, "");
        return;
    }
    /* This daemon logs to a file. People who ask systemd see only the journal, so the error goes
     * there too. */
    if (log_fd != STDERR_FILENO)
        report_to_people(program, err, "<3>"); /* the level "error" of sd-daemon(3) */

    CX_AUTO(cx_json_free) json_t *json = cx_err_to_json(err);
    CX_AUTO(cx_free) char *line = NULL;

    json_object_set_new(json_object_get(json, "error"), "exit", json_integer(exit_status));
    line = format_for_programs(json);
    print_message(log_fd, line);
}

/* Nobody may take what a dry run prints for the result of a real one. */
static json_t *mark_dry_run(const json_t *document)
{
    json_t *marked = json_copy((json_t *)document);

    if (json_is_object(marked))
        json_object_set_new(marked, "dry_run", json_true());
    return marked;
}

/* Whatever its source: a node, a socket, a stored run, a backup. A table has other columns, and no script reads it. */
static bool check_types(const cx_run *run, const json_t *document, cx_err *err)
{
    return run->table ||
           cx_json_types_check(cx_json_types_of_command(run->program, run->command->name), document,
                               err) ||
           cx_wrap(err, "invalid result");
}

bool cx_emit(cx_run *run, const json_t *document, cx_err *err)
{
    if (!check_types(run, document, err))
        return false;

    CX_AUTO(cx_json_free)
    json_t *printed = run->dry_run ? mark_dry_run(document) : json_incref((json_t *)document);
    CX_AUTO(cx_free)
    char *text = run->table ? format_for_people(run, printed) : format_for_programs(printed);

    if (run->dry_run && run->table &&
        !cx_cli_print("Dry run: nothing is changed. This would be the result:\n", err))
        return false;
    return run->table ? cx_emit_fitted(run, text, err) : cx_cli_print(text, err);
}

/* For people: the time and the event's name as they are, the rest as name=value. */
bool cx_emit_line(cx_run *run, const json_t *document, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    CX_AUTO(cx_json_free) json_t *rest = NULL;

    if (!run->table || !json_is_object(document))
        return cx_emit(run, document, err);

    static const char *const bare[] = {"time", "event"};

    rest = json_copy((json_t *)document);
    for (size_t i = 0; i < CX_COUNT(bare); i++) {
        const json_t *value = json_object_get(document, bare[i]);

        if (cx_table_is_empty(value))
            continue;
        cx_table_add_value(&out, value);
        cx_buffer_add_text(&out, "  ");
        json_object_del(rest, bare[i]);
    }
    cx_table_add_pairs(&out, rest);
    cx_buffer_add_text(&out, "\n");
    return cx_emit_fitted(run, (const char *)out.data, err);
}

void cx_add_for_people(cx_buffer *out, const char *text)
{
    CX_AUTO(cx_json_free) json_t *valid = cx_json_text(text);

    cx_table_add_text(out, json_string_value(valid));
}

bool cx_emit_text(cx_run *run, const char *text, cx_err *err)
{
    (void)run;
    return cx_cli_print(text, err);
}

void cx_remark(const cx_run *run, const char *format, ...)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    char text[sizeof(((cx_err *)0)->message)];
    va_list arguments;

    if (run->quiet)
        return;
    va_start(arguments, format);
    if (vsnprintf(text, sizeof(text), format, arguments) < 0)
        text[0] = '\0';
    va_end(arguments);
    if (isatty(STDERR_FILENO)) {
        static _Thread_local char
            last[sizeof text]; /* each service or host may cause the same remark */

        if (strcmp(text, last) == 0)
            return;
        memcpy(last, text, strlen(text) + 1);
        cx_buffer_addf(&out, "%s: ", cx_cli_speaker(run->program));
        cx_table_add_text(&out, text);
        cx_buffer_add_text(&out, "\n");
    } else {
        CX_AUTO(cx_json_free) json_t *json = json_pack("{s:o}", "remark", cx_json_text(text));
        CX_AUTO(cx_free) char *line = format_for_programs(json);

        cx_buffer_add_text(&out, line);
    }
    print_message(message_fd(run->command), (const char *)out.data);
}
