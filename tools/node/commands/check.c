/* check: check the node's databases for damage, and count their messages. */
#include "commands.h"
#include "config/config.h"
#include "node/store/storage.h"

static bool run_check(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;

    (void)parsed;
    if (!cx_config_load(run->config_path, true, &config, err) ||
        !node_storage_check(config->data_dir, &document, err))
        return false;
    run->answer_no = !json_is_true(json_object_get(document, "ok"));
    return cx_emit(run, document, err);
}

const cx_command node_check = {
    .name = "check",
    .summary = "check the node's databases for damage, and count their messages",
    .description =
        "Reads the databases in data_dir directly, so it also shows what a dead node had "
        "accepted. Exit status 1: a database is damaged or missing; if that is queues.db, "
        "`messages` is null. A database that the release which last ran here did not have is left "
        "out. Nothing is changed.",
    .run = run_check,
};
