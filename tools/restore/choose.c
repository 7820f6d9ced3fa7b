/* Which backup the options mean: by id, by time, or by a path that it must have. */
#include <string.h>
#include <time.h>

#include "base/interrupt.h"
#include "base/time.h"
#include "restore.h"

/* Without a zone it is the host's local time. A day alone means its end. */
static bool parse_at(const char *text, int64_t *limit_ms, cx_err *err)
{
    static const char *const forms[] = {"%Y-%m-%d", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M",
                                        "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S"};

    for (size_t i = 0; i < CX_COUNT(forms); i++) {
        struct tm parts = {.tm_isdst = -1};
        const char *rest = strptime(text, forms[i], &parts);
        int day = parts.tm_mday;

        if (rest == NULL || *rest != '\0')
            continue;
        if (i == 0)
            parts.tm_hour = 23, parts.tm_min = parts.tm_sec = 59;
        *limit_ms = (int64_t)mktime(&parts) * 1000 + 999;
        if (parts.tm_mday == day) /* not February 30 */
            return true;
    }
    if (cx_time_parse(text, limit_ms, err))
        return true;
    cx_wrap(err, "--at");
    return cx_hint(err, "write '2026-11-24 09:50' or 2026-11-24 in local time, or "
                        "2026-11-24T09:50:41Z");
}

/* The id has the time to the second; within that second the manifest decides. */
static bool is_made_by(cx_repo *repo, const cx_stored_backup *stored, int64_t limit_ms, bool *is,
                       cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

    *is = stored->is_complete && stored->created_ms <= limit_ms;
    if (!*is || stored->created_ms + 999 <= limit_ms)
        return true;
    if (!cx_repo_manifest(repo, stored->id, NULL, &manifest, NULL, err))
        return false;
    *is = manifest->created_ms <= limit_ms;
    return true;
}

static bool find_at(cx_repo *repo, const char *at, int64_t limit_ms, char **id, cx_err *err)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};

    if (!cx_repo_backups(repo, &stored, err))
        return false;
    for (size_t i = stored.count; i-- > 0;) {
        bool is_made;

        if (!is_made_by(repo, &stored.items[i], limit_ms, &is_made, err))
            return false;
        if (is_made) {
            *id = cx_strdup(stored.items[i].id);
            return true;
        }
    }
    return cx_fail(err, CX_NOT_FOUND, "%s has no backup of node %s up to %s",
                   cx_dest_name(repo->dest), repo->node_id, at);
}

/* ---- by path */

enum match { MATCH_NONE, MATCH_PART, MATCH_WHOLE }; /* PART: only paths below it, or by a pattern */

struct search {
    const cx_run *run;
    const restore_source *source;
    const restore_backup *backup;
    const cx_minisign_public *key;
    int64_t limit_ms;
    cx_stored_backups all;
    cx_list names;   /* whose newest backup was looked at; "" is the node's own */
    cx_list matches; /* ids of those that have something of the path */
    const cx_stored_backup *best;
    enum match best_match;
    cx_err doubt; /* the first backup that could not be read; code 0: none */
};

static void free_search(struct search *search)
{
    cx_stored_backups_free(&search->all);
    cx_list_free(&search->names);
    cx_list_free(&search->matches);
}

static enum match match_backup(struct search *search, const char *id)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};
    const restore_backup *backup = search->backup;
    enum match match = MATCH_NONE;
    cx_err err;

    if (!cx_repo_manifest(backup->repo, id, search->key, &manifest, NULL, &err) ||
        !cx_content_load_index(backup->repo, manifest, backup->identities, &index, &err)) {
        cx_remark(search->run, "backup %s can't be searched: %s", id, err.message);
        if (search->doubt.code == 0)
            search->doubt = err;
        return MATCH_NONE;
    }
    for (size_t i = 0; i < index.count && match != MATCH_WHOLE; i++)
        if (restore_is_named(search->source->path, index.entries[i].path))
            match =
                strcmp(search->source->path, index.entries[i].path) == 0 ? MATCH_WHOLE : MATCH_PART;
    return match;
}

/* Looks at the newest backup of each name; or at all, newest first, until one has the path. The node's own data goes back
 * further than its newest backup only on request. */
static bool search_backups(struct search *search, bool older, cx_err *err)
{
    cx_repo *repo = search->backup->repo;

    cx_list_free(&search->names);
    for (size_t i = search->all.count; i-- > 0 && !(older && search->best != NULL);) {
        const cx_stored_backup *stored = &search->all.items[i];
        const char *name = stored->name != NULL ? stored->name : "";
        bool is_made, is_newest = !cx_list_has(&search->names, name);
        enum match match;

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (!is_made_by(repo, stored, search->limit_ms, &is_made, err))
            return false;
        if (!is_made || (repo->name != NULL && !cx_repo_has_name(repo, stored)))
            continue;
        if (is_newest)
            cx_list_add(&search->names, name);
        if (is_newest == older || (older && stored->name == NULL))
            continue;
        match = match_backup(search, stored->id);
        if (match != MATCH_NONE)
            cx_list_add(&search->matches, stored->id);
        if (match > search->best_match) {
            search->best = stored;
            search->best_match = match;
        }
    }
    return true;
}

static bool find_path(struct search *search, char **id, cx_err *err)
{
    const restore_source *source = search->source;
    cx_repo *repo = search->backup->repo;

    if (!cx_repo_all_backups(repo, &search->all, err) || !search_backups(search, false, err))
        return false;
    if (search->best == NULL && search->doubt.code == 0 && !source->latest && source->at == NULL) {
        if (!search_backups(search, true, err))
            return false;
        if (search->best != NULL)
            cx_remark(search->run,
                      "the newest backups do not have %s: the last one that does is %s",
                      source->path, search->best->id);
    }
    if (search->best == NULL && search->doubt.code != 0) {
        *err = search->doubt;
        return false;
    }
    if (search->best == NULL) {
        cx_fail(err, CX_NOT_FOUND, "no path in the backups of node %s in %s matches %s",
                repo->node_id, cx_dest_name(repo->dest), source->path);
        return cx_hint(err, "write the whole path, from /; cx-backup list shows what is backed up");
    }
    for (size_t i = 0; search->best_match == MATCH_PART && i < search->matches.count; i++)
        if (strcmp(search->matches.items[i], search->best->id) != 0)
            cx_remark(search->run, "not restored: what backup %s has of %s; restore it by its id",
                      search->matches.items[i], source->path);
    *id = cx_strdup(search->best->id);
    return true;
}

bool restore_choose(const cx_run *run, const restore_source *source, const restore_backup *backup,
                    const cx_minisign_public *key, char **id, cx_err *err)
{
    CX_AUTO(free_search)
    struct search search = {
        .run = run, .source = source, .backup = backup, .key = key, .limit_ms = INT64_MAX};

    if ((run->arg_count > 0) + (source->at != NULL) + source->latest > 1)
        return cx_fail(err, CX_USAGE, "an ID, --latest or --at, not two of them");
    if (run->arg_count > 0) {
        *id = cx_strdup(run->args[0]);
        return true;
    }
    if (source->at != NULL && !parse_at(source->at, &search.limit_ms, err))
        return false;
    if (source->path != NULL)
        return find_path(&search, id, err);
    return source->at == NULL ? cx_repo_newest_id(backup->repo, id, err)
                              : find_at(backup->repo, source->at, search.limit_ms, id, err);
}
