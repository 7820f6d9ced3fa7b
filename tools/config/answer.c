/* answer: the check that the tools make of a node's answer, for what a script has got from another host. */
#include "base/io.h"
#include "base/json_types.h"
#include "commands.h"

/* The longest name wins: the words after a command are its arguments. */
static cx_json_types find_types(const cx_run *run)
{
    CX_AUTO(cx_buffer_free) cx_buffer name = {0};
    cx_json_types types = {0};

    for (size_t i = 0; i < run->arg_count; i++) {
        cx_buffer_addf(&name, "%s%s", i > 0 ? "-" : "", run->args[i]);

        cx_json_types longer = cx_json_types_find((const char *)name.data);

        if (longer.text.size > 0)
            types = longer;
    }
    return types;
}

static bool check_answer(cx_run *run, const void *parsed, cx_err *err)
{
    cx_json_types types = find_types(run);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    (void)parsed;
    if (types.text.size == 0)
        return cx_fail(err, CX_NOT_FOUND, "no schema describes the output of %.64s", run->args[0]);
    return cx_read_file("-", CX_JSON_DOCUMENT_MAX, &text, err) &&
           (cx_json_types_check_text(types, cx_buffer_bytes(&text), err) ||
            cx_wrap(err, "invalid answer"));
}

const cx_command config_answer = {
    .name = "answer",
    .arguments = "WORD…",
    .arguments_min = 1,
    .summary = "check that the JSON on stdin has the types of a command's output",
    .description =
        "For a script that has run a tool on another host. The WORDs are that command, such as "
        "`cx-drain status`, or the name of a schema. Missing and unknown fields pass. Prints "
        "nothing. "
        "Exit status 76: a field has the wrong type, or it is no JSON; 66: there is no such "
        "schema.",
    .run = check_answer,
};
