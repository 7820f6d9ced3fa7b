#include "check_reasons.h"

#include <string.h>
#include <unistd.h>

#include "cli/terminal.h"
#include "policy/checks.h"

static void add_reason(const json_t *check, cx_buffer *text)
{
    const char *name = cx_json_text_or_empty(check, "name");
    const char *message = cx_json_text_or_empty(check, "message");
    bool is_setup = strcmp(name, "setup") == 0;
    bool is_of_runs = cx_json_has_text(check, "kind", "job") ||
                      json_object_get(check, "findings") != NULL ||
                      strcmp(name, cx_check_name(CX_CHECK_PATCHING)) == 0;

    if (is_of_runs && !cx_json_has_text(check, "status", "ok"))
        cx_buffer_addf(text, "\n%s: %s\n", name, message);
    else if (strcmp(name, cx_check_name(CX_CHECK_FAILED_MESSAGES)) == 0 &&
             cx_json_int_or_zero(check, "value") > 0)
        cx_buffer_addf(text, "\n%s keeps %s\n", cx_json_text_or_empty(check, "node_id"), message);
    else if ((is_setup || strcmp(name, cx_check_name(CX_CHECK_RECOVERABLE)) == 0) &&
             json_object_get(check, "parts") != NULL)
        cx_buffer_addf(text, "\n%s is not %s: %s\n", cx_json_text_or_empty(check, "node_id"),
                       is_setup ? "complete" : "recoverable", message);
}

bool health_print_reasons(cx_run *run, const json_t *checks, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *check;
    size_t at;

    if (cx_terminal_columns(STDOUT_FILENO) > 0) /* there, the table has all of each message */
        return true;
    json_array_foreach (checks, at, check) {
        size_t start = text.size + 1;

        add_reason(check, &text);
        /* The text comes from another host, which must not control this terminal. */
        for (size_t i = start; i + 1 < text.size; i++)
            if (text.data[i] < ' ' || text.data[i] > '~')
                text.data[i] = '?';
    }
    return text.size == 0 || cx_emit_text(run, (const char *)text.data, err);
}
