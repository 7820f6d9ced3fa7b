/* Which backup the options mean: by id, by time, or by a path that it must have. */
#include <string.h>
#include <unistd.h>

#include "base/shell_word.h"
#include "command/host_view_private.h"
#include "repo/missing_paths.h"

/* ---- by time */

/* before: only one that is listed before this id; NULL: any. */
static const char *find_newest(cx_source *source, const char *name, const char *before)
{
    for (size_t i = source->backups.count; i-- > 0;) {
        const cx_stored_backup *stored = &source->backups.items[i];

        if (before == NULL && cx_stored_has_name(stored, name) &&
            cx_source_is_in_time(source, stored))
            return stored->id;
        if (before != NULL && strcmp(stored->id, before) == 0)
            before = NULL;
    }
    return NULL;
}

static bool choose_newest(cx_source *source, const char *name, const char *before,
                          cx_manifest **manifest, cx_err *err)
{
    const char *id = find_newest(source, name, before);
    const char *at = source->limit_ms != INT64_MAX ? source->options.at : NULL;

    if (id == NULL && cx_source_list_more(source))
        id = find_newest(source, name, before);
    if (id != NULL)
        return cx_source_manifest(source, id, manifest, err);
    cx_fail(err, CX_NOT_FOUND, "%s has no backup of %s%snode %s%s%s",
            cx_dest_name(source->repo->dest), name != NULL ? name : "", name != NULL ? " of " : "",
            source->repo->node_id,
            before != NULL ? " before "
            : at != NULL   ? " up to "
                           : "",
            before != NULL ? before
            : at != NULL   ? at
                           : "");
    return source->backups.count > 0 &&
           cx_hint(
               err,
               "sudo caxton backup list shows the backups, and --name chooses among their names");
}

/* ---- by path */

enum match { MATCH_NONE, MATCH_PART, MATCH_WHOLE }; /* PART: only paths below it, or by a pattern */

struct search {
    cx_source *source;
    const char *path;
    bool follows_view; /* the view of the host lacks the path */
    bool skips_files;  /* of the backup that is being read: the view has judged them */
    enum match match;  /* of that backup */
    cx_list matches;   /* ids of those that have something of the path */
    const char *best;
    enum match best_match;
    cx_err doubt; /* the first backup that could not be read; code 0: none */
};

static void free_search(struct search *search)
{
    cx_list_free(&search->matches);
}

/* Ends the listing at the path itself. */
static bool match_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct search *search = arg;

    if (search->skips_files && strcmp(entry->component, cx_manifest_files) == 0)
        return true;
    if (cx_scope_names(search->path, entry->meta.path))
        search->match = strcmp(search->path, entry->meta.path) == 0 ? MATCH_WHOLE : MATCH_PART;
    return search->match != MATCH_WHOLE || cx_fail(err, CX_EXISTS, "found");
}

/* Tells whether an earlier backup will stand in for this one at the path. Without a time, the search itself goes on to that one. */
static bool leaves_to_earlier(const struct search *search, const cx_manifest *manifest)
{
    const cx_source *source = search->source;
    CX_AUTO(cx_list_free) cx_list paths = {0};

    return source->options.completes && !search->follows_view &&
           (source->options.latest || source->limit_ms != INT64_MAX) &&
           cx_missing_paths_open(manifest, source->identities, &paths) &&
           cx_source_find_above(&paths, search->path) != NULL;
}

static enum match match_backup(struct search *search, const char *id)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    cx_source *source = search->source;
    bool is_found = false;
    cx_err err;

    search->match = MATCH_NONE;
    if (cx_source_manifest(source, id, &manifest, &err) &&
        cx_source_look(source, manifest, search->path, NULL, match_entry, search, &is_found, &err))
        return search->match == MATCH_NONE && (is_found || leaves_to_earlier(search, manifest))
                   ? MATCH_PART
                   : search->match;
    if (search->match != MATCH_NONE)
        return search->match;
    /* A missing key is named once: after a recovery, all earlier backups need it. */
    if (err.code != CX_PERMISSION || search->doubt.code != CX_PERMISSION)
        cx_remark(source->run, "backup %s can't be searched: %s", id, err.message);
    if (search->doubt.code == 0)
        search->doubt = err;
    return MATCH_NONE;
}

/* Looks at the newest backup of each name; or at all, newest first, until one has the path. The node's own data goes back
 * further than its newest backup only on request. */
static void search_backups(struct search *search, bool older)
{
    CX_AUTO(cx_list_free) cx_list names = {0}; /* whose newest backup has come; "" is the node's */
    cx_source *source = search->source;
    const char *wanted = source->options.name;
    enum match enough = older ? MATCH_PART : MATCH_WHOLE;

    for (size_t i = source->backups.count;
         i-- > 0 && search->best_match < enough && !cx_interrupted();) {
        const cx_stored_backup *stored = &source->backups.items[i];
        const char *name = stored->name != NULL ? stored->name : "";
        bool is_newest = !cx_list_has(&names, name);
        enum match match;

        if ((wanted != NULL && !cx_stored_has_name(stored, wanted)) ||
            !cx_source_is_in_time(source, stored))
            continue;
        if (is_newest)
            cx_list_add(&names, name);
        /* What the view has judged absent counts as old, also in the newest backup of a name. */
        if (older ? stored->name == NULL || (is_newest && !search->follows_view) : !is_newest)
            continue;
        search->skips_files = search->follows_view && !older && stored->format > 1;
        source->lacks_path = true;
        match = match_backup(search, stored->id);
        if (match != MATCH_NONE)
            cx_list_add(&search->matches, stored->id);
        if (match > search->best_match) {
            search->best = stored->id;
            search->best_match = match;
        }
    }
}

static void take_glob_here(cx_source *source)
{
    cx_free(&source->glob);
    source->glob = CX_TAKE(source->glob_here);
}

static bool choose_by_id(cx_source *source, const char *id, cx_manifest **manifest, cx_err *err)
{
    struct search top = {.source = source, .path = source->glob};
    struct search here = {.source = source, .path = source->glob_here};

    if (!cx_source_manifest(source, id, manifest, err))
        return false;
    if (here.path != NULL && match_backup(&top, id) == MATCH_NONE && top.doubt.code == 0 &&
        match_backup(&here, id) != MATCH_NONE)
        take_glob_here(source);
    return true;
}

/* Opens the view in which this backup was the newest, unless that lacks the path: a directory may have been in several backups. */
static bool open_earlier_view(cx_source *source, const cx_manifest *manifest, cx_host_view *view)
{
    const int64_t limit_ms = source->limit_ms;

    source->limit_ms = manifest->created_ms;
    cx_host_view_open(source, view);
    source->limit_ms = limit_ms;
    return view->main != NULL;
}

/* Opens the view. A storage that did not answer says nothing about the path, so no other backup may stand in. */
static bool open_view(cx_source *source, cx_host_view *view, cx_err *err)
{
    cx_host_view_open(source, view);
    if (view->outage.code == CX_OK)
        return true;
    *err = view->outage;
    source->lacks_path = false;
    return false;
}

bool cx_source_hint_at_name(const cx_source *source, cx_err *err)
{
    const char *slash = strrchr(source->glob, '/');
    CX_AUTO(cx_free) char *name = cx_shell_word(slash != NULL ? slash + 1 : source->glob);

    return cx_hint(err,
                   "`sudo caxton backup find %s` searches all directories of all backups, and the "
                   "files of containers",
                   name);
}

/* Leaves *manifest NULL if the view (may be NULL) has the path. */
static bool choose_by_path(cx_source *source, cx_host_view *view, cx_manifest **manifest,
                           cx_err *err)
{
    const char *path = source->glob;
    CX_AUTO(free_search)
    struct search search = {.source = source, .path = path, .follows_view = view != NULL};
    bool is_older = false;

    do {
        if (view != NULL) {
            if (!open_view(source, view, err))
                return false;
            if (view->main != NULL && !cx_interrupted())
                return true;
        }
        search_backups(&search, false);
        if (search.best != NULL || search.doubt.code != 0 || source->options.latest ||
            source->limit_ms != INT64_MAX)
            continue;
        cx_source_begin_search(source);
        search_backups(&search, true);
        is_older = search.best != NULL;
        if (is_older)
            cx_remark(source->run,
                      "the newest backups do not have %s: the last one that does is %s", path,
                      search.best);
    } while (search.best == NULL && search.doubt.code == 0 && cx_source_list_more(source));
    source->lacks_path &= search.best == NULL && search.doubt.code == 0 && !cx_interrupted();
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (search.best == NULL && search.doubt.code != 0) {
        *err = search.doubt;
        return false;
    }
    if (search.best == NULL && source->glob_here != NULL) {
        take_glob_here(source);
        return choose_by_path(source, view, manifest, err);
    }
    if (search.best == NULL) {
        cx_fail(err, CX_NOT_FOUND, "no path in the backups of node %s in %s%s%s matches %s",
                source->repo->node_id, cx_dest_name(source->repo->dest),
                source->limit_ms != INT64_MAX ? " up to " : "",
                source->limit_ms != INT64_MAX ? source->options.at : "", source->options.path);
        if (source->limit_ms != INT64_MAX)
            return cx_hint(err, "perhaps no backup is that old: leave --at out, or choose a time "
                                "from sudo caxton backup find PATH");
        return cx_source_hint_at_name(source, err);
    }
    for (size_t i = 0; search.best_match == MATCH_PART && i < search.matches.count; i++)
        if (strcmp(search.matches.items[i], search.best) != 0)
            cx_remark(source->run, "left out: what backup %s has of %s; choose it by its id",
                      search.matches.items[i], path);
    if (!cx_source_manifest(source, search.best, manifest, err))
        return false;
    if (view == NULL || !is_older)
        return true;

    const bool has_view = open_earlier_view(source, *manifest, view);

    cx_manifest_free(manifest);
    return has_view || cx_source_manifest(source, search.best, manifest, err);
}

/* The id has the time to the second; within that second the manifest decides. One that can't be read fails later. */
bool cx_source_is_in_time(cx_source *source, const cx_stored_backup *stored)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    cx_err ignored;

    return stored->is_complete && stored->created_ms <= source->limit_ms &&
           (stored->created_ms + 999 <= source->limit_ms ||
            !cx_source_manifest(source, stored->id, &manifest, &ignored) ||
            manifest->created_ms <= source->limit_ms);
}

/* Leaves *manifest NULL if the view (may be NULL) is chosen. */
static bool choose_backup(cx_source *source, const char *id, cx_host_view *view,
                          cx_manifest **manifest, cx_err *err)
{
    cx_repo *first = source->places[0].repo;

    if (id != NULL && source->options.at != NULL)
        return cx_fail(err, CX_USAGE, "an ID, --latest or --at, not two of them");
    if (id != NULL)
        return choose_by_id(source, id, manifest, err);
    if (!cx_source_list(source, err))
        return false;
    if (source->glob != NULL)
        return choose_by_path(source, view, manifest, err);
    if (view != NULL) {
        if (!open_view(source, view, err))
            return false;
        if (view->main != NULL)
            return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
    }
    return cx_repo_find_name(first, &source->backups, err) &&
           choose_newest(source, first->name, NULL, manifest, err);
}

static void remark_spare(const cx_source *source, const cx_host_layer *layer)
{
    cx_manifest_flaw flaw;
    cx_err ignored;

    if (layer->manifest->format > 1 &&
        cx_repo_mend_manifest(layer->repo, layer->manifest->id, &layer->manifest->signer, true,
                              &flaw, &ignored) &&
        strstr(flaw.object, "/manifest.json") != NULL)
        cx_remark(source->run, "the spare of the manifest is used: %s", flaw.reason.message);
}

bool cx_source_choose_view(cx_source *source, const char *id, bool wants_files, cx_host_view *view,
                           cx_err *err)
{
    const bool means_host =
        wants_files && source->options.path != NULL && source->options.name == NULL;
    cx_manifest *manifest = NULL;

    if (!choose_backup(source, id, means_host ? view : NULL, &manifest, err)) {
        cx_host_view_remark_missing(view);
        return false;
    }
    if (manifest != NULL)
        cx_host_view_of_backup(source, manifest, view);
    if (manifest != NULL && wants_files && source->options.completes)
        cx_host_view_complete(view);
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    cx_host_view_remark_missing(view);
    source->lacks_path = false;
    cx_source_use(source, view->main->repo);
    remark_spare(source, view->main);
    return true;
}

bool cx_source_look(cx_source *source, const cx_manifest *manifest, const char *path,
                    const char *component, cx_index_each *find, void *arg, bool *is_found,
                    cx_err *err)
{
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};

    if (cx_source_entries(source, manifest, find, arg, err))
        return true;
    *is_found = err->code == CX_EXISTS;
    if (*is_found)
        return true;
    if (err->code != CX_CORRUPT || !cx_source_index(source, manifest, &index, err))
        return false;
    for (size_t i = 0; i < index.gap_count; i++)
        *is_found |= (component == NULL || strcmp(index.gaps[i].component, component) == 0) &&
                     cx_source_gap_hides(&index.gaps[i], path);
    return true;
}

bool cx_source_choose_like(cx_source *source, const char *like, bool is_before,
                           cx_manifest **manifest, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_backup_name(like, source->repo->node_id);

    return cx_source_list(source, err) &&
           choose_newest(source, name, is_before ? like : NULL, manifest, err);
}

/* ---- paths */

const char *cx_source_path_below(const char *path, const char *folder)
{
    size_t size = strlen(folder);

    if (size == 0)
        return path;
    if (strncmp(path, folder, size) != 0 || (path[size] != '/' && path[size] != '\0'))
        return NULL;
    return path + size + (path[size] == '/');
}

bool cx_source_is_below(const char *path, const char *folder)
{
    return cx_source_path_below(path, folder) != NULL;
}

const char *cx_source_find_above(const cx_list *folders, const char *path)
{
    const char *innermost = NULL;

    for (size_t i = 0; i < folders->count; i++)
        if (cx_source_is_below(path, folders->items[i]) &&
            (innermost == NULL || strlen(folders->items[i]) > strlen(innermost)))
            innermost = folders->items[i];
    return innermost;
}

char *cx_source_path(const char *typed)
{
    if (typed == NULL)
        return NULL;

    CX_AUTO(cx_free)
    char *here =
        cx_source_is_below(typed, ".") || cx_source_is_below(typed, "..") ? getcwd(NULL, 0) : NULL;
    CX_AUTO(cx_free) char *whole = cx_format("%s/%s", here != NULL ? here : "", typed);
    CX_AUTO(cx_buffer_free) cx_buffer clean = {0};
    char *rest = whole;

    for (const char *part; (part = strsep(&rest, "/")) != NULL;)
        if (strcmp(part, "..") == 0)
            while (clean.size > 0 && clean.data[--clean.size] != '/')
                ;
        else if (part[0] != '\0' && strcmp(part, ".") != 0)
            cx_buffer_addf(&clean, "/%s", part);
    return clean.size > 0 ? cx_strndup((const char *)clean.data + 1, clean.size - 1) : NULL;
}

bool cx_source_gap_hides(const cx_content_gap *gap, const char *glob)
{
    size_t plain = glob != NULL ? strcspn(glob, "*?[\\") : 0;

    return cx_scope_names(glob, gap->path) || cx_source_is_below(glob, gap->path) ||
           (glob[plain] != '\0' && strncmp(gap->path, glob, plain) == 0);
}
