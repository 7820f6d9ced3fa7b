/* merge: one YAML file with the keys of another. */
#include "base/io.h"
#include "commands.h"
#include "config/yaml.h"
#include "merge_yaml.h"

static bool read_input(const char *path, cx_buffer *text, merge_input *input, cx_err *err)
{
    if (!cx_read_file(path, CX_CONF_BYTES_MAX, text, err))
        return false;
    *input = (merge_input){path, cx_buffer_bytes(text)};
    return true;
}

static bool merge_files(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer base_text = {0}, added_text = {0}, merged = {0};
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    merge_input base, addition;

    (void)parsed;
    if (!read_input(run->args[0], &base_text, &base, err))
        return false;
    if (run->arg_count == 1)
        cx_buffer_add(&merged, base_text.data, base_text.size);
    else if (!read_input(run->args[1], &added_text, &addition, err) ||
             !merge_yaml(base, addition, &merged, err))
        return false;
    if (!cx_conf_parse(cx_buffer_bytes(&merged), base.name, &conf, &errors, err))
        return false;

    CX_AUTO(cx_json_free)
    json_t *document = json_pack("{s:s, s:o}", "text", (const char *)merged.data ?: "", "values",
                                 cx_conf_to_json(cx_conf_root(conf)));

    return cx_emit(run, document, err);
}

const cx_command config_merge = {
    .name = "merge",
    .arguments = "FILE [ADDITION]",
    .arguments_min = 1,
    .arguments_max = 2,
    .summary = "print a YAML file with the keys of another, as text and as JSON",
    .description = "Maps merge, and other values replace. `KEY: null` removes a key. A receiver "
                   "that is given with its `type` is "
                   "replaced whole. `text` keeps the comments of what stays, and `values` has no "
                   "defaults. No file is changed: "
                   "`caxton edit NAME --merge` does that. `-` is stdin.",
    .run = merge_files,
};
