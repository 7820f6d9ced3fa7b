/* verify: whether restored data is whole. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "commands.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "repo/files/walk.h"
#include "restore/place/discard.h"
#include "restore/services/services.h"
#include "service/old_copies.h"

enum { PROBLEMS_MAX = 1000 };

struct verify_options {
    cx_source_options source;
    const char *target;
    bool discard_old;
};

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(struct verify_options, source),
    {"target", CX_TEXT(struct verify_options, target), "DIR", NULL,
     "the directory that was restored; default: data_dir, and for the files of a service their own "
     "places"},
    {"discard-old", CX_FLAG(struct verify_options, discard_old), NULL, NULL,
     "if everything is intact, remove the old data that restores have replaced"},
    {0},
};

struct verifying {
    const char *folder;
    json_t *problems;
    size_t databases, files;
};

static void add_problem(struct verifying *verifying, const char *path, const char *reason)
{
    if (json_array_size(verifying->problems) < PROBLEMS_MAX)
        json_array_append_new(
            verifying->problems,
            json_pack("{s:o, s:o}", "path", cx_json_text(path), "reason", cx_json_text(reason)));
}

static bool check_databases(struct verifying *verifying, cx_err *err)
{
    CX_AUTO(cx_walk_free) cx_walk walk = {0};
    static const char *const except[] = {".cx-backup", ".cx-backup-findings.*", ".cx-restore.*",
                                         NULL};
    cx_walk_root root = {.path = verifying->folder, .name = "", .except = except};

    if (!cx_walk_all(&root, 1, &walk, err))
        return false;
    for (size_t i = 0; i < walk.count; i++) {
        const cx_walk_entry *entry = &walk.entries[i];
        const char *name;
        CX_AUTO(cx_fd_close)
        int folder = entry->kind == CX_ENTRY_FILE ? cx_walk_open_folder(&walk, entry, &name) : -1;
        cx_err failure;

        if (folder < 0 || !cx_snapshot_is_database(folder, name))
            continue;

        CX_AUTO(cx_free) char *path = cx_beneath_path(folder, name);

        verifying->databases++;
        if (entry->is_database ? restore_check_database_in_use(folder, name, &failure)
                               : restore_check_database(path, &failure))
            continue;
        cx_beneath_explain(path, entry->path, &failure);
        add_problem(verifying, entry->path, failure.message);
    }
    return true;
}

/* Without a target, the node's data is in data_dir, and the files of a service are in their own places. */
static bool is_compared(const char *component, bool is_target)
{
    return is_target || restore_is_data(component) || strcmp(component, cx_manifest_files) == 0;
}

/* Compares the files with the backup's index. If the node has run since the restore, its changes are reported, too. */
static void check_files(struct verifying *verifying, const restore_backup *backup, bool is_target)
{
    CX_AUTO(cx_fd_close)
    int folder = open(!is_target && cx_manifest_find(backup->manifest, cx_manifest_files) != NULL
                          ? "/"
                          : verifying->folder,
                      O_PATH | O_DIRECTORY | O_CLOEXEC);

    for (size_t i = 0; i < backup->index.count; i++) {
        cx_content_entry *entry = &backup->index.entries[i];
        cx_err failure;

        if (entry->kind != CX_ENTRY_FILE || !is_compared(entry->component, is_target))
            continue;
        verifying->files++;
        if (!restore_compare_file(backup, entry, folder, &failure))
            add_problem(verifying, entry->path, failure.message);
    }
    for (size_t i = 0; i < backup->index.gap_count; i++) {
        const cx_content_gap *gap = &backup->index.gaps[i];

        if (is_compared(gap->component, is_target))
            add_problem(verifying, gap->path[0] != '\0' ? gap->path : ".", gap->reason.message);
    }
}

static void add_lost(struct verifying *verifying, const json_t *mark)
{
    const json_t *lost;
    size_t at;

    json_array_foreach (json_object_get(mark, "lost"), at, lost)
        add_problem(verifying, cx_json_text_or_empty(lost, "path"),
                    "it was not restored: its backup is damaged");
}

static json_t *read_mark(const char *folder)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, restore_mark_name);
    json_t *mark = NULL;
    cx_err ignored;

    return cx_json_read_file(path, RESTORE_MARK_MAX, &mark, &ignored) ? mark : NULL;
}

static json_t *text_of(const json_t *mark, const char *key)
{
    json_t *value = json_object_get(mark, key);

    return json_is_string(value) ? json_incref(value) : json_null();
}

/* A target's copies are those of the notes, unless this host keeps none. Returns a new reference; NULL: it has failed. */
static json_t *list_copies(const cx_config *config, const char *target, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *noted = cx_old_copies_list(config), *copies = json_array();
    CX_AUTO(cx_free) char *real = target != NULL ? realpath(target, NULL) : NULL;
    CX_AUTO(cx_list_free) cx_list paths = {0};
    json_t *copy;
    size_t at;

    if ((target == NULL || config->path[0] == '\0') &&
        !restore_list_old_of_node(target ?: config->data_dir, &paths, err))
        return NULL;
    for (size_t i = 0; i < paths.count; i++)
        json_array_append_new(copies, json_pack("{s:o}", "path", cx_json_text(paths.items[i])));
    json_array_foreach (noted, at, copy)
        if (real != NULL && config->path[0] != '\0' && json_object_get(copy, "restore") != NULL &&
            cx_source_is_below(cx_json_text_or_empty(copy, "of"), real) &&
            cx_old_copies_check(config, err))
            json_array_append(copies, copy);
    return CX_TAKE(copies);
}

static bool verify_restored(cx_run *run, const void *parsed, cx_err *err)
{
    const struct verify_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(restore_close) restore_backup backup = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_json_free) json_t *mark = NULL;
    CX_AUTO(cx_json_free) json_t *copies = NULL, *removed = json_array();
    struct verifying verifying = {.problems = json_array()};
    json_t *old_paths = json_array();
    const json_t *copy;
    size_t at;
    bool ok;

    document = json_pack("{s:b, s:b, s:o, s:o}", "ok", false, "changed", false, "problems",
                         verifying.problems, "old", old_paths);
    if (!restore_config(run, &config, err))
        return false;
    verifying.folder = option->target != NULL ? option->target : config->data_dir;
    if (!cx_exists(verifying.folder))
        return cx_fail(err, CX_NOT_FOUND, "%s is not there", verifying.folder);
    if (!check_databases(&verifying, err))
        return false;
    mark = read_mark(verifying.folder);
    if (option->source.identity != NULL || option->source.kit.path != NULL) {
        cx_source_options source = option->source;

        source.is_look = option->target != NULL;
        if (!restore_open(run, config, &source, true, &backup, err))
            return false;
        check_files(&verifying, &backup, option->target != NULL);
    } else {
        add_lost(&verifying, mark);
    }
    ok = json_array_size(verifying.problems) == 0;
    if ((copies = list_copies(config, option->target, err)) == NULL)
        return false;
    json_array_foreach (copies, at, copy) {
        if (ok && option->discard_old && !run->dry_run &&
            !restore_discard_copy(run, config, NULL, copy, removed, err))
            return false;
        if (cx_exists(cx_json_text_or_empty(copy, "path")))
            json_array_append(old_paths, json_object_get(copy, "path"));
    }
    json_object_set_new(document, "ok", json_boolean(ok));
    json_object_set_new(document, "changed", json_boolean(json_array_size(removed) > 0));
    json_object_set_new(document, "path", cx_json_text(verifying.folder));
    json_object_set_new(document, "id",
                        backup.manifest != NULL ? json_string(backup.manifest->id)
                                                : text_of(mark, "id"));
    json_object_set_new(document, "restored_at", text_of(mark, "restored_at"));
    json_object_set_new(document, "databases", json_integer((json_int_t)verifying.databases));
    json_object_set_new(document, "files",
                        backup.manifest != NULL ? json_integer((json_int_t)verifying.files)
                                                : json_null());
    restore_tell_discarded(removed, document);
    run->answer_no = !ok;
    return cx_emit(run, document, err);
}

const cx_command restore_verify = {
    .name = "verify",
    .arguments = "[ID|-]",
    .arguments_max = 1,
    .ids = {.kind = "backup", .needs_input = true},
    .summary = "check that restored data is intact, and list the old data beside it",
    .description =
        "Every database is checked. With --identity or --kit each file is compared with the "
        "backup's, too: if the node has run since, this shows what it has changed. Exit "
        "status 1: something differs or is damaged.",
    .options = options,
    .options_size = sizeof(struct verify_options),
    .changes = true,
    .run = verify_restored,
};
