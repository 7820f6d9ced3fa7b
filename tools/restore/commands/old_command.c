/* old: lists and removes what restores have kept. */
#include "commands.h"
#include "restore/place/discard.h"
#include "restore/place/old.h"
#include "restore/services/old_databases.h"
#include "service/old_copies.h"

struct old_options {
    bool discard, discard_databases;
};

static const cx_option options[] = {
    {"discard", CX_FLAG(struct old_options, discard), NULL, NULL,
     "remove the named copies of files for good, or all; some files may be in no backup"},
    {"discard-databases", CX_FLAG(struct old_options, discard_databases), NULL, NULL,
     "drop the named replaced databases for good, or all; they may have rows that no backup has"},
    {0},
};

static bool is_named(const cx_run *run, const json_t *copy)
{
    for (size_t i = 0; i < run->arg_count; i++) {
        CX_AUTO(cx_free) char *name = restore_without_last_slashes(run->args[i]);

        if (cx_json_has_text(copy, "path", name) || cx_json_has_text(copy, "name", name) ||
            cx_json_has_text(copy, "restore", name))
            return name[0] != '\0';
    }
    return run->arg_count == 0;
}

static bool list_old(cx_run *run, const void *parsed, cx_err *err)
{
    const struct old_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free)
    json_t *all = NULL, *copies = json_array(), *removed = json_array(), *document = NULL;
    json_t *copy;
    size_t at;

    /* The note says what root removes. */
    if (!restore_config(run, &config, err) ||
        (option->discard && !cx_old_copies_check(config, err)))
        return false;
    all = cx_old_copies_list(config);
    json_array_foreach (all, at, copy) {
        if (!is_named(run, copy))
            continue;

        /* A restore that was cut off has noted its copy when that was empty. */
        const int64_t bytes = restore_measure_room(cx_json_text_or_empty(copy, "path"));

        if (bytes > 0)
            json_object_set_new(copy, "bytes", json_integer(bytes));
        json_array_append(copies, copy);
        if (option->discard && !restore_discard_copy(run, config, NULL, copy, removed, err))
            return false;
    }
    document = json_pack("{s:O, s:I, s:b}", "copies", copies, "bytes",
                         (json_int_t)cx_old_copies_bytes(copies), "changed",
                         json_array_size(removed) > 0 && !run->dry_run);
    restore_tell_discarded(removed, document);
    if ((option->discard && !run->dry_run && !cx_old_copies_note(config, NULL, err)) ||
        !restore_add_old_databases(run, config, is_named, option->discard_databases, document, err))
        return false;
    if (run->arg_count > 0 &&
        json_array_size(copies) + json_array_size(json_object_get(document, "databases")) == 0)
        return cx_fail(err, CX_NOT_FOUND, "no restore has kept %s", run->args[0]) ||
               cx_hint(err, "sudo caxton restore old lists the copies");
    run->answer_no =
        option->discard_databases && json_array_size(json_object_get(document, "not_asked")) > 0;
    return cx_emit(run, document, err);
}

const cx_command restore_old = {
    .name = "old",
    .arguments = "[NAME…]",
    .summary = "list or remove the old files and databases that restores have kept",
    .description =
        "A restore keeps the files that it replaces. This lists each such copy with the "
        "room that it takes; `of` is the path that was restored. What a cut restore has fetched is "
        "listed, too. A NAME is the path of a copy of files, the id of its restore, or the name of "
        "a kept "
        "database. Nothing is removed of a restore that is at work, or has not ended. Replaced "
        "databases of PostgreSQL, MariaDB and MySQL are in "
        "`databases`. "
        "`not_asked` has the "
        "services whose server has failed; with --discard-databases the exit status is then 1.",
    .options = options,
    .options_size = sizeof(struct old_options),
    .changes = true,
    .run = list_old,
};
