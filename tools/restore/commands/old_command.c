/* old: lists and removes what restores have kept. */
#include "commands.h"
#include "restore/place/old.h"
#include "restore/services/old_databases.h"
#include "service/old_copies.h"

struct old_options {
    bool discard, discard_databases;
};

static const cx_option options[] = {
    {"discard", CX_FLAG(struct old_options, discard), NULL, NULL,
     "remove all old files for good; some may be in no backup"},
    {"discard-databases", CX_FLAG(struct old_options, discard_databases), NULL, NULL,
     "drop all replaced databases for good; they may have rows that no backup has"},
    {0},
};

static bool list_old(cx_run *run, const void *parsed, cx_err *err)
{
    const struct old_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *copies = NULL, *document = NULL;
    const json_t *copy;
    size_t at, discarded = 0;

    if (!restore_config(run, &config, err))
        return false;
    /* The note says what root removes. */
    if (option->discard && !cx_old_copies_check(config, err))
        return false;
    copies = cx_old_copies_list(config);
    json_array_foreach (copies, at, copy) {
        const char *path = cx_json_text_or_empty(copy, "path");

        if (option->discard && !restore_remove_old(run, path, path, &discarded, err))
            return false;
    }
    document = json_pack("{s:O, s:I, s:I, s:b}", "copies", copies, "bytes",
                         (json_int_t)cx_old_copies_bytes(copies), "discarded",
                         (json_int_t)discarded, "changed", discarded > 0 && !run->dry_run);
    if ((option->discard && !run->dry_run && !cx_old_copies_note(config, NULL, err)) ||
        !restore_add_old_databases(run, config, option->discard_databases, document, err))
        return false;
    run->answer_no =
        option->discard_databases && json_array_size(json_object_get(document, "not_asked")) > 0;
    return cx_emit(run, document, err);
}

const cx_command restore_old = {
    .name = "old",
    .summary = "list or remove the old files and databases that restores have kept",
    .description =
        "A restore keeps the files that it replaces. This lists each such copy with the "
        "room that it takes; `of` is the directory that its files were in. You may also "
        "remove a copy with rm. Replaced databases of PostgreSQL, MariaDB and MySQL are in "
        "`databases`. "
        "`not_asked` has the "
        "services whose server has failed; with --discard-databases the exit status is then 1.",
    .options = options,
    .options_size = sizeof(struct old_options),
    .changes = true,
    .run = list_old,
};
