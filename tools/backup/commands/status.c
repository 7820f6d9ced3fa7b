/* status: how old and how good the backups are. */
#include <fcntl.h>
#include <string.h>

#include "backup/common/backup.h"
#include "backup/findings/findings.h"
#include "base/io.h"
#include "base/time.h"
#include "config/settings.h"
#include "repo/files/beneath.h"
#include "repo/lock.h"
#include "repo/running.h"
#include "schedule/backup_schedule.h"
#include "service/notes.h"
#include "service/service.h"

enum { NOTE_MAX = 64 * 1024, MAX_AGE_SECONDS = 26 * 3600 };

struct status_options {
    backup_place place;
    const char *max_age;
    bool all_names, no_services;
};

static const cx_option options[] = {
    BACKUP_PLACE_OPTIONS(struct status_options, place),
    {"max-age", CX_TEXT(struct status_options, max_age), "DUR", NULL,
     "the newest backup in every storage location must be younger than this; default: 26h, or 2h "
     "more than the `frequency` of a service"},
    {"all-names", CX_FLAG(struct status_options, all_names), NULL, NULL,
     "each name in the storage; default: the node and this host's services, or each name where "
     "--repo has none of the node"},
    {"no-services", CX_FLAG(struct status_options, no_services), NULL, NULL,
     "only the node's own backups"},
    {0},
};

struct judging {
    const cx_run *run;
    const cx_config *config;
    int64_t max_age_ms;           /* -1: not given */
    cx_age_recipients recipients; /* of today; none: not known */
    bool
        is_of_host; /* the host's services count: that each has a backup, and how its last try went */
};

static json_t *backup_to_json(const struct judging *judging, const cx_manifest *manifest,
                              const cx_stored_backups *stored, int64_t now_ms)
{
    int64_t arrived_ms = 0;

    if (manifest == NULL)
        return json_null();
    for (size_t i = 0; i < stored->count; i++)
        if (strcmp(stored->items[i].id, manifest->id) == 0)
            arrived_ms = stored->items[i].arrived_ms;
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:I, s:o}", "id", manifest->id, "type",
                     manifest->type, "created_at", cx_json_time(manifest->created_ms), "arrived_at",
                     cx_json_time(arrived_ms), "age_seconds",
                     cx_json_figure((double)(now_ms - manifest->created_ms) / 1000),
                     "missing_count", (json_int_t)manifest->missing, "opens_for_all",
                     backup_opens_for_all(&manifest->recipients, &judging->recipients));
}

/* If the repository's own key can't be read, the backups are listed without a check of their
 * signatures: a restore needs a key from elsewhere anyway. */
static bool read_newest(const cx_run *run, cx_repo *repo, const cx_stored_backups *stored,
                        backup_newest *newest, cx_err *err)
{
    cx_minisign_public key;
    bool is_trusted = false;
    bool has_key = backup_trusted_key(run, NULL, repo, &key, &is_trusted, err);

    if (!has_key && is_trusted)
        return false;
    return backup_read_newest(repo, stored, has_key ? &key : NULL, newest, err);
}

static bool count_object(const cx_object *object, void *arg, cx_err *err)
{
    (void)object, (void)err;
    ++*(size_t *)arg;
    return true;
}

/* How many objects of the backup somebody has found damaged, and nothing has repaired. */
static bool count_damaged(cx_repo *repo, const cx_manifest *manifest, size_t *count, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(repo, "v2/damaged/");
    size_t notes = 0;

    if (manifest == NULL || manifest->format == 1)
        return true;
    return cx_dest_list(repo->dest, prefix, count_object, &notes, err) &&
           (notes == 0 || backup_count_faulty(repo, manifest, count, err));
}

/* A backup of this name that has not ended, one that is alive first; else the holder of the lock. */
static bool find_writer(cx_repo *repo, const cx_stored_backups *stored, int64_t now_ms,
                        json_t **holder, cx_err *err)
{
    CX_AUTO(cx_writers_free) cx_writers writers = {0};
    const cx_writer *found = NULL;

    if (!cx_writers_read(repo, stored, CX_WRITERS_UNFINISHED, now_ms, &writers, err))
        return false;
    for (const cx_writer *writer = writers.items; writer < writers.items + writers.count; writer++)
        if (writer->holder != NULL &&
            (writer->is_alive ||
             (found == NULL && (stored->count == 0 ||
                                writer->began_ms > stored->items[stored->count - 1].arrived_ms))))
            found = writer;
    if (found == NULL)
        return cx_repo_lock_show(repo, holder, err);
    *holder = json_incref(found->holder);
    json_object_del(*holder, "seen");
    json_object_set_new(*holder, "alive", json_boolean(found->is_alive));
    return true;
}

static int64_t find_max_age_ms(const struct judging *judging, const char *name)
{
    CX_AUTO(cx_json_free) json_t *service = NULL;
    cx_err ignored;

    if (judging->max_age_ms >= 0)
        return judging->max_age_ms;
    if (name != NULL)
        (void)!cx_service_find(judging->config, name, &service, &ignored);
    return (cx_backup_max_age_seconds(service) ?: MAX_AGE_SECONDS) * 1000;
}

static bool describe_destination(const struct judging *judging, cx_repo *repo, json_t *result,
                                 bool *good, cx_err *err)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};
    CX_AUTO(backup_free_newest) backup_newest newest = {0};
    CX_AUTO(cx_json_free) json_t *lock = NULL;
    size_t complete = 0, damaged = 0;
    int64_t now_ms = cx_wall_ms();
    json_t *last;

    if (!cx_repo_backups(repo, &stored, err) ||
        (stored.count > 0 && (!cx_dest_now(repo->dest, &now_ms, err) ||
                              !read_newest(judging->run, repo, &stored, &newest, err))) ||
        !find_writer(repo, &stored, now_ms, &lock, err) ||
        !count_damaged(repo, newest.last, &damaged, err))
        return false;
    for (size_t i = 0; i < stored.count; i++)
        complete += stored.items[i].is_complete;
    if (damaged > 0) { /* another machine may have found it */
        CX_AUTO(backup_close_entry)
        backup_entry entry = backup_open_entry(judging->run, repo, false);

        cx_findings_set_fault(entry.json, newest.last->id, "damaged",
                              "the storage has a note of damage");
    }
    last = backup_to_json(judging, newest.last, &stored, cx_wall_ms());
    *good = newest.last_full != NULL && newest.last->missing == 0 && damaged == 0 &&
            cx_wall_ms() - newest.last->created_ms < find_max_age_ms(judging, repo->name) &&
            !json_is_false(json_object_get(last, "opens_for_all"));
    json_object_set_new(result, "backups", json_integer((json_int_t)complete));
    json_object_set_new(result, "incomplete", json_integer((json_int_t)(stored.count - complete)));
    json_object_set_new(result, "damaged_segments", json_integer((json_int_t)damaged));
    json_object_set_new(result, "last", last);
    json_object_set_new(result, "last_full",
                        backup_to_json(judging, newest.last_full, &stored, cx_wall_ms()));
    json_object_set(result, "lock", lock != NULL ? lock : json_null());
    return true;
}

static bool is_own_repo(const struct judging *judging, const cx_repo *repo)
{
    return judging->config->path[0] != '\0' && strcmp(repo->node_id, judging->config->node_id) == 0;
}

/* Adds the services that this host has to save. Of one that has only streams, the host of the primary makes the backups. */
static void list_services(const cx_config *config, cx_list *names)
{
    CX_AUTO(cx_json_free) json_t *services = NULL;
    const json_t *service;
    size_t at;
    cx_err ignored;

    (void)!cx_services_load(config, &services, &ignored);
    json_array_foreach (services, at, service) {
        const char *name = cx_json_text_or_empty(service, "service");
        CX_AUTO(cx_json_free) json_t *note = cx_service_backup_read(config, name);
        const json_t *last = json_object_get(note, "last_success_at");
        const bool is_elsewhere =
            last != NULL && !json_equal(last, json_object_get(note, "streams_saved_at")) &&
            json_object_get(note, "failure") == NULL &&
            json_array_size(json_object_get(json_object_get(service, "backup"), "paths")) == 0;

        if (backup_is_described(service) && !is_elsewhere)
            cx_list_add(names, name);
    }
}

/* failure: why the destination can't be asked; NULL: it can. */
static bool add_result(const struct judging *judging, cx_repo *repo, const char *name,
                       const cx_err *failure, json_t *destinations)
{
    json_t *result = json_pack("{s:o, s:o}", "repo", cx_json_text(cx_dest_name(repo->dest)), "name",
                               cx_json_text(name));
    bool good = false;
    cx_err err;

    cx_free(&repo->name);
    repo->name = cx_strdup(name);
    repo->finds_name = false;
    if (failure != NULL || !describe_destination(judging, repo, result, &good, &err)) {
        CX_AUTO(cx_json_free) json_t *error = cx_err_to_json(failure != NULL ? failure : &err);

        json_object_set(result, "error", json_object_get(error, "error"));
    }
    if (name != NULL && is_own_repo(judging, repo)) {
        CX_AUTO(cx_json_free) json_t *note = cx_service_backup_read(judging->config, name);

        good = good && !(judging->is_of_host && json_object_get(note, "failure") != NULL);
        json_object_set(result, "failure", json_object_get(note, "failure"));
    }
    json_object_set_new(result, "ok", json_boolean(good));
    json_array_append_new(destinations, result);
    return good;
}

/* One result for each name, the node's own first. A destination of the policy must have the node's backups. */
static bool add_results(const struct judging *judging, const struct status_options *option,
                        cx_repo *repo, json_t *destinations)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups all = {0};
    CX_AUTO(cx_list_free) cx_list names = {0}, services = {0}, left = {0};
    bool is_open, is_trusted, good = true;
    cx_minisign_public key;
    cx_err err;

    cx_dest_allow_new(repo->dest); /* no backup is not ok either */
    if (!cx_repo_all_backups(repo, &all, &err))
        return add_result(judging, repo, option->place.name, &err, destinations);
    backup_note_listing(judging->run, repo, &all);
    if (backup_trusted_key(judging->run, NULL, repo, &key, &is_trusted, &err))
        backup_recheck_damage(judging->run, repo, &key, false);
    if (option->place.name != NULL)
        return add_result(judging, repo, option->place.name, NULL, destinations);
    cx_stored_names(&all, &names);
    is_open = names.count > 0 && cx_repo_is_name_open(repo, &all);
    if (!is_open)
        good = add_result(judging, repo, NULL, NULL, destinations);
    if (judging->is_of_host && is_own_repo(judging, repo))
        list_services(judging->config, &services);
    /* A destination that was named may have only a copy of some backups. */
    for (size_t i = 0; i < services.count; i++)
        if (option->place.repos.count == 0 && !cx_list_has(&names, services.items[i]))
            cx_list_add(&names, services.items[i]);
    for (size_t i = 0; i < names.count; i++)
        if (is_open || option->all_names || cx_list_has(&services, names.items[i]))
            good &= add_result(judging, repo, names.items[i], NULL, destinations);
        else
            cx_list_add(&left, names.items[i]);
    if (judging->is_of_host)
        backup_remark_other_names(judging->run, repo, &left);
    return good;
}

/* An identity that opens nothing looks like the one to keep. */
static void remark_useless_identity(const cx_run *run, const cx_age_recipients *today)
{
    CX_AUTO(cx_free) char *path = backup_key_path(run, backup_identity_file);
    CX_AUTO(cx_age_identities_free) cx_age_identities *identities = NULL;
    cx_err ignored;

    if (today->count > 0 && cx_age_read_identities(path, &identities, &ignored) &&
        !backup_identity_fits(identities, today))
        cx_remark(run, "%s does not open the new backups: its public key is not in %s", path,
                  backup_recipients_file);
}

/* The folder belongs to the node's user: no link in it may lead root to another file. */
json_t *backup_read_note(const char *path)
{
    const char *name;
    int nofollow;
    CX_AUTO(cx_fd_close) int above = cx_open_above(path, &name, &nofollow);
    CX_AUTO(cx_fd_close)
    int fd = above < 0 ? -1 : openat(above, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC | nofollow);
    CX_AUTO(cx_free) char *held = cx_beneath_path(fd, NULL);
    json_t *note = NULL;
    cx_err ignored;

    return fd >= 0 && cx_json_read_file(held, NOTE_MAX, &note, &ignored) ? note : json_null();
}

/* The last kit, and whether the identity in it opens what is backed up today; null: not known. Every backup is encrypted
 * for the cluster's kit, so a host that knows one needs no kit of its own. */
static json_t *read_kit(const cx_config *config, const char *folder, const cx_age_recipients *today)
{
    CX_AUTO(cx_json_free) json_t *kits = cx_settings_recovery(config);
    const json_t *newest = json_array_get(kits, json_array_size(kits) - 1);
    CX_AUTO(cx_free) char *held = NULL;
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_fd_close) int fd = -1;
    json_t *kit;
    cx_age_recipients recipients = {0};
    bool opens = false;
    cx_err ignored;

    if (cx_hold_folder(folder, &fd, &held, &ignored))
        path = cx_path_join(held, "kit.json");
    kit = path != NULL ? backup_read_note(path) : json_null();
    if (newest != NULL) {
        CX_AUTO(cx_json_free) json_t *own = kit;

        return json_pack(
            "{s:s, s:s, s:[s], s:b, s:b}", "made_at", cx_json_text_or_empty(newest, "made_at"),
            "output", cx_json_text_or_empty(own, "output"), "recipients",
            cx_json_text_or_empty(newest, "recipient"), "opens", true, "of_cluster", true);
    }
    if (!json_is_object(kit))
        return kit;
    if (today->count == 0 || !cx_recipients_parse(kit, &recipients, &ignored) ||
        recipients.count == 0) {
        json_object_set_new(kit, "opens", json_null());
        return kit;
    }
    for (size_t i = 0; i < recipients.count; i++) {
        cx_age_recipients recipient = {.count = 1};

        memcpy(recipient.keys[0], recipients.keys[i], sizeof recipient.keys[0]);
        opens = opens || cx_age_recipients_include(today, &recipient);
    }
    json_object_set_new(kit, "opens", json_boolean(opens));
    return kit;
}

/* name NULL: all findings. New reference. */
static json_t *select_findings(const cx_config *config, const backup_repos *repos, const char *name)
{
    json_t *findings = json_array();

    backup_list_findings(config, repos, findings);
    for (size_t i = json_array_size(findings); name != NULL && i-- > 0;) {
        const json_t *names = json_object_get(json_array_get(findings, i), "names");

        if (json_array_size(names) > 0 && !cx_json_list_has(names, name))
            json_array_remove(findings, i);
    }
    return findings;
}

static bool show_status(cx_run *run, const void *parsed, cx_err *err)
{
    const struct status_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(backup_close_repos) backup_repos repos = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL, *findings = NULL;
    CX_AUTO(cx_free) char *note = NULL;
    CX_AUTO(cx_free) char *cache_dir = NULL;
    struct judging judging = {.run = run, .max_age_ms = -1, .is_of_host = !option->no_services};
    json_t *destinations = json_array();
    bool all_good;

    document = json_pack("{s:b, s:o}", "ok", false, "destinations", destinations);
    if (option->place.name != NULL && option->all_names)
        return cx_fail(err, CX_USAGE, "status: --name or --all-names, not both");
    if (option->max_age != NULL && !cx_duration_parse(option->max_age, &judging.max_age_ms, err))
        return cx_fail(err, CX_USAGE, "--max-age: %s", err->message);
    if (!backup_config(run, &config, err) || !backup_read_recipients(run, &judging.recipients, err))
        return false;
    judging.config = config;
    all_good = backup_open_repos(config, &option->place, &repos, err);
    /* A node without a destination has no good backup: that is an answer. */
    if (!all_good && (err->code != CX_NOT_FOUND || repos.items != NULL || config->path[0] == '\0'))
        return false;
    if (!all_good)
        cx_remark(run, "%s: %s", err->message, err->hint);
    for (size_t i = 0; i < repos.count; i++)
        all_good &= add_results(&judging, option, repos.items[i], destinations);
    remark_useless_identity(run, &judging.recipients);
    findings = select_findings(config, &repos, option->place.name);
    for (size_t i = 0; i < json_array_size(findings); i++) /* these two have cost nothing yet */
        all_good = all_good && (cx_json_has_text(json_array_get(findings, i), "kind", "refused") ||
                                cx_json_has_text(json_array_get(findings, i), "kind", "filling"));
    if (run->table) /* which has no room for the reasons */
        backup_remark_findings(run, findings);
    else
        json_object_set(document, "findings", findings);
    note = cx_config_data(config, "backup.json");
    cache_dir = backup_cache_dir(config);
    json_object_set_new(document, "ok", json_boolean(all_good));
    json_object_set_new(document, "node", backup_read_note(note));
    json_object_set_new(document, "kit", read_kit(config, cache_dir, &judging.recipients));
    run->answer_no = !all_good;
    return cx_emit(run, document, err);
}

const cx_command backup_status = {
    .name = "status",
    .ids = {.needs_input = true},
    .summary = "show the age of the last backups by storage location, and who is writing now",
    .description =
        "With several names, each has a result in each storage location, the node's first. The age "
        "is that of the data: a copied backup is as old as its original. Exit status 1: a storage "
        "location can't be reached or has no full backup, or its newest backup is too old, lacks "
        "files, was found damaged, or can't be opened by each of today's recipients. Or the last "
        "backup of a service has failed. Or `findings` "
        "has more than `refused` and `filling`: what backups, the upkeep, verify, drills and kit "
        "check have "
        "found on this host, each with the command that ends it.",
    .options = options,
    .options_size = sizeof(struct status_options),
    .run = show_status,
};
