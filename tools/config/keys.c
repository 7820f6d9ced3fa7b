/* keys: what a configuration may contain. */
#include "commands.h"

struct keys_options {
    bool details;
};

static const cx_option options[] = {
    {"details", CX_FLAG(struct keys_options, details), NULL, NULL,
     "also the allowed values, and whether a reload puts a change in force"},
    {0},
};

static bool list_keys(cx_run *run, const void *parsed, cx_err *err)
{
    const struct keys_options *option = parsed;
    CX_AUTO(cx_json_free) json_t *document = NULL;

    document = json_pack("{s:o}", "keys", cx_config_keys(option->details));
    return cx_emit(run, document, err);
}

const cx_command config_keys = {
    .name = "keys",
    .summary = "list the keys of the configuration with their defaults and meaning",
    .description = "caxton.conf(5) also has the keys of policies, services and agent specs.",
    .options = options,
    .options_size = sizeof(struct keys_options),
    .run = list_keys,
};
