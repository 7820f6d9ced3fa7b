/* find: in which backups a file is, and when it changed. */
#include <stdlib.h>
#include <string.h>

#include "backup/common/backup.h"
#include "base/map.h"
#include "cli/terminal.h"
#include "look.h"
#include "moments.h"
#include "repo/backup_runs.h"
#include "repo/search.h"
#include "service/service.h"

/* One path in the backups of one name. */
struct history {
    const char *name; /* borrowed; NULL: the node's own */
    look_state state;
    int64_t mtime_seconds;
    size_t seen; /* the number of the last backup that has it; 0: it was removed since */
    size_t same; /* backups without a change since the last line of the text, */
    char same_until[BACKUP_MOMENT_SIZE]; /* and the time of the last of them */
    cx_buffer text;
};

struct finder {
    look_scope look;
    bool is_name;                    /* what was typed has no slash */
    const cx_stored_backup *stored;  /* that is being read, */
    char moment[BACKUP_MOMENT_SIZE]; /* and the time of its run */
    size_t searched, unread;
    cx_err doubt; /* why the first of the unread ones could not be read */
    bool is_output_broken;
    cx_map *by_key;
    struct history **histories;
    size_t count;
};

static void close_finder(struct finder *finder)
{
    for (size_t i = 0; i < finder->count; i++) {
        cx_buffer_free(&finder->histories[i]->text);
        cx_free(&finder->histories[i]);
    }
    cx_free(&finder->histories);
    cx_map_close(&finder->by_key);
    look_close(&finder->look);
}

static struct history *history_of(struct finder *finder, const cx_index_entry *entry)
{
    const char *name = finder->stored->name;
    CX_AUTO(cx_free)
    char *key = cx_format("%s/%s/%s", name != NULL ? name : "", entry->component, entry->meta.path);
    struct history *history = cx_map_get(finder->by_key, key);

    if (history != NULL)
        return history;
    history = cx_alloc(1, sizeof *history);
    history->name = name;
    look_add_path(&history->text, entry->component, entry->meta.path);
    cx_buffer_add_text(&history->text, entry->meta.kind == CX_ENTRY_FOLDER ? "/\n" : "\n");
    cx_map_put(finder->by_key, key, history);
    finder->histories = cx_realloc(finder->histories, finder->count + 1, sizeof(struct history *));
    return finder->histories[finder->count++] = history;
}

static void end_version(struct history *history)
{
    if (history->same > 0)
        cx_buffer_addf(&history->text, "  the same in %zu more, up to %s\n", history->same,
                       history->same_until);
    history->same = 0;
}

static void add_version(struct history *history, char mark, const struct finder *finder)
{
    char size[LOOK_TEXT_SIZE];

    end_version(history);
    /* The id tells backups of one second apart, so the line needs no zone and no milliseconds. */
    cx_buffer_addf(&history->text, "%c %.19s %5s %s\n", mark, finder->moment,
                   mark != '-' ? look_size(history->state.size, size) : "", finder->stored->id);
}

static bool print_match(struct finder *finder, const cx_index_entry *entry, const char *change,
                        cx_err *err)
{
    const cx_stored_backup *stored = finder->stored;
    CX_AUTO(cx_json_free) json_t *line = NULL;

    if (!look_entry_json(entry, &line, err))
        return false;
    json_object_del(line, "segments");
    json_object_update_new(line, json_pack("{s:s, s:s, s:s?, s:o, s:o}", "change", change, "id",
                                           stored->id, "name", stored->name, "created_at",
                                           cx_json_time(stored->created_ms), "arrived_at",
                                           cx_json_time(stored->arrived_ms)));
    backup_add_place(finder->look.run, finder->look.source.repo, line);
    finder->is_output_broken = !cx_emit_line(finder->look.run, line, err);
    return !finder->is_output_broken;
}

static bool note_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    static const char *const words[] = {"none", "metadata", "content"}; /* by look_change */
    struct finder *finder = arg;
    const char *slash = strrchr(entry->meta.path, '/');
    const char *here = finder->look.source.glob_here;

    if (!look_wants(&finder->look, entry->component, entry->meta.path) &&
        !(here != NULL && cx_scope_names(here, entry->meta.path)) &&
        !(finder->is_name && slash != NULL && cx_scope_names(finder->look.source.glob, slash + 1)))
        return true;

    if (finder->look.source.repo->search != NULL)
        finder->look.source.repo->search->hits++;

    struct history *history = history_of(finder, entry);
    look_state state = look_state_of(entry);
    look_change change = look_compare(&history->state, &state);
    bool is_new = history->seen == 0;

    /* The content of a hard link stands with the file's first name. */
    if (state.kind == CX_ENTRY_HARD_LINK && history->mtime_seconds != entry->meta.mtime_seconds)
        change = LOOK_CONTENT;
    history->state = state;
    history->mtime_seconds = entry->meta.mtime_seconds;
    history->seen = finder->searched;
    if (!finder->look.run->table)
        return print_match(finder, entry, is_new ? "added" : words[change], err);
    if (is_new || change != LOOK_SAME)
        add_version(history, is_new ? '+' : change == LOOK_CONTENT ? 'M' : 'U', finder);
    else
        history->same++;
    memcpy(history->same_until, finder->moment, sizeof finder->moment);
    return true;
}

/* A backup that can't be read whole says nothing of what was removed. */
static bool search_backup(struct finder *finder, const cx_stored_backup *stored, cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    cx_source *source = &finder->look.source;

    finder->stored = stored;
    finder->searched++;
    if (!cx_source_manifest(source, stored->id, &manifest, err) ||
        !cx_source_entries(source, manifest, note_entry, finder, err)) {
        if (finder->is_output_broken || !cx_repo_is_damage(err))
            return false;
        /* The error in the end counts the backups that lack their key. */
        if (err->code != CX_PERMISSION ||
            (finder->unread > 0 && finder->doubt.code != CX_PERMISSION))
            cx_remark(source->run, "backup %s can't be searched: %s", stored->id, err->message);
        if (finder->unread++ == 0)
            finder->doubt = *err;
        return true;
    }
    for (size_t i = 0; i < finder->count; i++) {
        struct history *history = finder->histories[i];

        if (history->seen == 0 || history->seen == finder->searched ||
            !cx_stored_has_name(stored, history->name))
            continue;
        history->seen = 0;
        add_version(history, '-', finder);
    }
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

static bool search_backups(struct finder *finder, const char *id, cx_err *err)
{
    cx_source *source = &finder->look.source;
    const cx_source_options *option = &source->options;

    finder->searched = finder->unread = 0;
    for (size_t i = 0, run_end = 0; i < source->backups.count; i++) {
        const cx_stored_backup *stored = &source->backups.items[i];

        if (i == run_end && finder->look.run->table) {
            run_end = cx_backup_run_end(&source->backups, i, CX_SERVICE_REST);
            backup_write_moment(source->repo, &source->backups, run_end - 1, finder->moment);
        }
        if ((id == NULL || strcmp(id, stored->id) == 0) &&
            (option->name == NULL || cx_stored_has_name(stored, option->name)) &&
            !(option->latest && backup_has_newer(&source->backups, i)) &&
            cx_source_is_in_time(source, stored) && !search_backup(finder, stored, err))
            return false;
    }
    return true;
}

/* Each text begins with its path. */
static int compare_histories(const void *a, const void *b)
{
    return strcmp((const char *)(*(struct history *const *)a)->text.data,
                  (const char *)(*(struct history *const *)b)->text.data);
}

static bool print_histories(struct finder *finder, cx_err *err)
{
    if (finder->count > 1)
        qsort(finder->histories, finder->count, sizeof(struct history *), compare_histories);
    for (size_t i = 0; i < finder->count; i++) {
        struct history *history = finder->histories[i];

        end_version(history);
        cx_buffer_add_text(&history->text, i + 1 < finder->count ? "\n" : "");
        if (!cx_emit_fitted(finder->look.run, (const char *)history->text.data, err))
            return false;
    }
    return true;
}

static bool find_path(cx_run *run, const void *parsed, cx_err *err)
{
    const char *typed = run->args[run->arg_count - 1];
    CX_AUTO(close_finder)
    struct finder finder = {.is_name = strchr(typed, '/') == NULL, .by_key = cx_map_open()};
    cx_source *source = &finder.look.source;

    if (!look_open(run, parsed, typed, &finder.look, err) || !cx_source_list(source, err))
        return false;
    source->lists_all = finder.is_name;
    if (run->arg_count == 1 && !source->options.latest) {
        cx_source_begin_search(source);
        for (size_t i = 0; i < source->count; i++)
            source->places[i].repo->search->skips_misses = true;
    }
    do {
        if (!search_backups(&finder, run->arg_count > 1 ? run->args[0] : NULL, err))
            return false;
    } while (finder.count == 0 && cx_source_list_more(source));
    if (run->table && !print_histories(&finder, err))
        return false;
    if (finder.unread > 0) {
        *err = finder.doubt;
        return cx_wrap(err, "%zu of %zu backups can't be searched", finder.unread, finder.searched);
    }
    if (finder.count > 0)
        return true;
    cx_fail(err, CX_NOT_FOUND, "no path in %zu backups of node %s in %s matches %s",
            finder.searched, source->repo->node_id, cx_dest_name(source->repo->dest), typed);
    return !finder.is_name && source->glob != NULL && cx_source_hint_at_name(source, err);
}

static const cx_option options[] = {CX_SOURCE_OPTIONS(look_options, source), {0}};

const cx_command backup_find = {
    .name = "find",
    .arguments = "[ID|-] PATH|GLOB",
    .arguments_min = 1,
    .arguments_max = 2,
    .ids = {.kind = "backup"},
    .summary = "show in which backups a file is, and when it changed",
    .description =
        "It searches all backups of all names, the oldest first; with --at those up to then, and "
        "with --latest the newest of each name. A word without a slash also matches that name in "
        "any directory. On a terminal each version has a line, with the time of its run as `list` "
        "has it: + is added, M has other content, U "
        "has only another owner or mode, and - is the first backup without it. A pipe gets a line "
        "for each backup that has the file. The command fails if nothing matches, and if a backup "
        "can't be searched; the others are still searched.",
    .options = options,
    .options_size = sizeof(look_options),
    .streams = true,
    .run = find_path,
};
