/* ids: what `-` means to the tools, for scripts. */
#include "cli/ids.h"

#include "base/io.h"
#include "commands.h"

struct ids_options {
    bool needs_input;
};

static const cx_option options[] = {
    {"needs-input", CX_FLAG(struct ids_options, needs_input), NULL, NULL,
     "end with 66 if stdin is empty; for a script whose exit status is an answer"},
    {0},
};

static bool print_ids(cx_run *run, const void *parsed, cx_err *err)
{
    const struct ids_options *option = parsed;
    const cx_ids_query query = {.kind = cx_id_kind_find(run->args[0]),
                                .needs_input = option->needs_input};
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *found = NULL;

    if (query.kind == NULL) {
        for (const cx_id_kind *kind = cx_id_kinds; kind->name != NULL; kind++)
            cx_buffer_addf(&text, " %s", kind->name);
        return cx_fail(err, CX_USAGE, "unknown kind '%.64s'", run->args[0]) ||
               cx_hint(err, "one of%s", (const char *)text.data);
    }
    if (!cx_read_file("-", CX_IDS_BYTES_MAX, &text, err) ||
        !cx_ids_parse(cx_buffer_bytes(&text), &query, &found, err))
        return false;
    cx_buffer_clear(&text);
    for (size_t i = 0; i < json_array_size(found); i++)
        cx_buffer_addf(&text, "%s\n", cx_json_text_or_empty(json_array_get(found, i), "id"));
    return text.size == 0 || cx_emit_text(run, (const char *)text.data, err);
}

const cx_command config_ids = {
    .name = "ids",
    .arguments = "KIND",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "print the ids that the JSON on stdin names, one a line",
    .description = "For scripts that take `-` as the tools do. KIND is node, service, agent or "
                   "another kind of --describe. Nothing is printed unless all of the input is "
                   "right; else the exit status is 65.",
    .options = options,
    .options_size = sizeof(struct ids_options),
    .run = print_ids,
};
