/* kit signers: the signing keys of a node that an opened kit vouches for. */
#include "backup/kit/kit.h"
#include "survey.h"

struct signers_options {
    const char *kit_dir, *repo, *node_id;
};

static const cx_option options[] = {
    {"kit-dir", CX_TEXT(struct signers_options, kit_dir), "DIR", NULL,
     "the kit, as caxton backup kit open has unpacked it"},
    {"repo", CX_TEXT(struct signers_options, repo), "DEST", NULL, "the storage location"},
    {"node-id", CX_TEXT(struct signers_options, node_id), "NODE_ID", NULL,
     "whose keys; default: those of the only node there"},
    {0},
};

static bool list_signers(cx_run *run, const void *parsed, cx_err *err)
{
    const struct signers_options *option = parsed;
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (option->kit_dir == NULL || option->repo == NULL)
        return cx_fail(err, CX_USAGE, "kit signers: --%s is missing",
                       option->kit_dir == NULL ? "kit-dir" : "repo");
    return backup_survey_kit_signers(option->kit_dir, option->repo, option->node_id, &document,
                                     err) &&
           cx_emit(run, document, err);
}

const cx_command backup_kit_signers = {
    .name = "kit signers",
    .summary = "list the signing keys of a node that a kit vouches for",
    .description = "It judges the records in the storage as `survey` does, and changes nothing. "
                   "The commands that look at backups with only --kit call it.",
    .options = options,
    .options_size = sizeof(struct signers_options),
    .run = list_signers,
};
