#include "repo/write/create.h"

#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "base/time.h"
#include "repo/files/beneath.h"
#include "repo/format/old_cache.h"
#include "repo/missing_paths.h"
#include "repo/write/create_private.h"

static const char scratch_folder[] = "scratch", cache_file[] = "files",
                  old_cache_file[] = "index.ndjson";

static bool prepare_folders(struct create *create, cx_err *err)
{
    CX_AUTO(cx_free) char *lock = NULL;
    CX_AUTO(cx_free) char *scratch = NULL;

    if (!cx_make_folders(create->spec->cache_dir, 0700, NULL, err) ||
        !cx_hold_folder(create->spec->cache_dir, &create->cache_fd, &create->cache_dir, err))
        return false;
    lock = cx_path_join(create->cache_dir, "lock");
    scratch = cx_path_join(create->cache_dir, scratch_folder);
    /* A run that was killed may have left files behind. */
    return cx_lock_wait(lock, create->spec->lock_wait_ms, &create->lock_fd, err) &&
           cx_sweep_stages(create->cache_dir, err) && cx_remove_tree(scratch, err) &&
           cx_make_folders(scratch, 0700, NULL, err) &&
           cx_hold_folder(scratch, &create->scratch_fd, &create->scratch, err);
}

/* If the recipients have changed, the cache still says which files there were, but their pieces can't be used again. */
static void open_caches(struct create *create)
{
    CX_AUTO(cx_free) char *path = cx_path_join(create->cache_dir, cache_file);
    CX_AUTO(cx_free) char *old_path = cx_path_join(create->cache_dir, old_cache_file);
    CX_AUTO(cx_free) char *found_path = cx_path_join(create->scratch, "found");
    CX_AUTO(cx_free) char *converted_path = cx_path_join(create->scratch, "converted");
    const bool is_incremental = !create->is_full;
    uint8_t naming[32];
    cx_err ignored;

    cx_naming_derive(&create->naming, "cache", naming);
    if (cx_cache_open(path, naming, &create->cache, &ignored))
        create->has_parent = is_incremental && cx_cache_has_naming(create->cache);
    create->created->cache_missing = is_incremental && create->cache == NULL;
    if (create->cache == NULL && cx_old_cache_convert(old_path, converted_path, &ignored))
        (void)!cx_cache_open(converted_path, naming, &create->cache, &ignored);
    create->found = cx_records_open(found_path);
    create->next_cache = cx_cache_begin(path, naming);
}

static void plan_rereading(struct create *create)
{
    create->reread = cx_reread_load(create->cache_dir);
    if (create->cache == NULL || (create->is_full && !create->spec->reads_share))
        create->reread.due = CX_REREAD_SHARES;
    else if (create->spec->reads_share)
        cx_reread_plan(&create->reread, create->is_full, create->created->created_ms);
}

/* A cache that can't be written only makes the next backup slower. */
static void save_cache(struct create *create)
{
    CX_AUTO(cx_free) char *old_path = cx_path_join(create->cache_dir, old_cache_file);
    cx_err err;

    if (((create->cache == NULL || !cx_cache_is_same(create->cache, create->next_cache)) &&
         !cx_cache_commit(create->next_cache, &err)) ||
        !cx_reread_save(&create->reread, create->cache_dir, create->created->created_ms, &err))
        create->created->cache_error = err;
    else
        (void)unlink(old_path);
}

static void open_targets(struct create *create)
{
    const cx_create_spec *spec = create->spec;
    const cx_repo *repo = spec->repos[0];
    cx_created *created = create->created;
    CX_AUTO(cx_free)
    char *owner = cx_format("%s%s%s", repo->node_id, repo->name != NULL ? "-" : "",
                            repo->name != NULL ? repo->name : "");
    uint16_t random = 0;

    while (random == 0 && !spec->is_interim)
        cx_random(&random, sizeof random);
    created->created_ms = cx_wall_ms();
    created->id = cx_backup_id(created->created_ms, owner, spec->type, random);
    cx_targets_open(
        &create->targets,
        &(cx_targets_spec){.repos = spec->repos,
                           .repo_count = spec->repo_count,
                           .id = created->id,
                           .sign_key = spec->sign_key,
                           .cache_dir = create->cache_dir,
                           .upkeep_dir = spec->upkeep_dir,
                           .replaced = spec->replaced,
                           .reason = spec->reason,
                           .is_full = create->is_full,
                           .runs_ahead = cx_create_runs_ahead(spec),
                           .merges = create->is_full || (spec->is_frequent && !spec->is_interim),
                           .allow_missing = spec->allow_missing,
                           .dry_run = spec->dry_run});
    for (size_t i = 0; create->has_parent && created->parent == NULL && i < create->targets.count;
         i++)
        if (!create->targets.items[i].failed && create->targets.items[i].previous != NULL)
            created->parent = cx_strdup(create->targets.items[i].previous->id);
}

/* The queues are captured before the registry. So if an agent gets its first message in between,
 * the backup never has the message without the agent. The other components come last, because they
 * take the longest. */
static const char *const snapshot_order[] = {"message_queues", "agent_registry"};

static bool walk_parts(struct create *create, cx_err *err)
{
    create->search = cx_progress_start(create->spec->progress, "finding files", 0, cx_now_ms());
    if (create->search.kind == CX_PROGRESS_JSON) /* programs expect bytes */
        create->search.kind = CX_PROGRESS_NONE;
    for (size_t i = 0; i < CX_COUNT(snapshot_order); i++)
        for (size_t j = 0; j < create->part_count; j++)
            if (strcmp(create->parts[j].component->name, snapshot_order[i]) == 0 &&
                !cx_create_walk_part(create, &create->parts[j], err))
                return false;
    for (size_t i = 0; i < create->part_count; i++)
        if (!create->parts[i].is_walked && !cx_create_walk_part(create, &create->parts[i], err))
            return false;
    return true;
}

static bool check_not_empty(const struct create *create, cx_err *err)
{
    const cx_faults *missing = &create->created->missing;
    bool is_first = false;

    for (size_t i = 0; i < create->targets.count; i++)
        is_first |= !create->targets.items[i].failed && !create->targets.items[i].has_own_backups;
    if (!is_first || create->spec->allow_missing)
        return true;
    for (size_t i = 0; i < create->part_count; i++)
        if (create->parts[i].files > 0 &&
            strcmp(create->parts[i].component->name, cx_manifest_description) != 0)
            return true;
    cx_fail(err, CX_NOT_FOUND, "the first backup would have no file%s%s",
            missing->count > 0 ? ": " : "",
            missing->count > 0 ? missing->items[0].error.message : "");
    return cx_hint(err, "check the paths, the patterns of exclude, and that the disk is mounted; "
                        "sudo caxton backup create --allow-missing makes the backup anyway");
}

static bool open_packer(struct create *create, cx_err *err)
{
    const cx_create_spec *spec = create->spec;
    CX_AUTO(cx_free) char *all_caches = NULL;
    uint8_t seed[CX_CUT_SEED_SIZE];

    if (create->packer != NULL)
        return true;
    cx_naming_derive(spec->naming, "cuts", seed);
    create->cutter = cx_cutter_from(seed);
    create->progress =
        cx_progress_start(spec->progress, "backing up", create->total_bytes, cx_now_ms());
    all_caches = cx_path_join(create->cache_dir, "..");
    create->spool = cx_spool_open(create->scratch, all_caches, spec->warning_percent);
    return cx_packer_open(&create->targets, spec->recipients, &create->naming, create->spool,
                          &create->packer, err);
}

static bool write_part(struct create *create, size_t number, cx_err *err)
{
    cx_created *created = create->created;
    struct part *part = &create->parts[number];

    if (!open_packer(create, err))
        return false;
    create->progress.total = create->total_bytes;
    cx_packer_set_component(create->packer, number);
    if (create->spec->pauses || part->component->stream_count > 0)
        cx_packer_run_ahead(create->packer);
    if (!cx_create_write_part(create, part, &created->components[number], err))
        return cx_wrap(err, "component %s", part->component->name);
    created->files += created->components[number].files;
    created->bytes += created->components[number].bytes;
    return true;
}

static bool read_parts(struct create *create, cx_err *err)
{
    for (size_t i = 0; i < create->part_count; i++)
        if (create->parts[i].component->stream_count > 0 &&
            (!cx_create_walk_part(create, &create->parts[i], err) || !write_part(create, i, err)))
            return false;
    /* Snapshots of databases may need the room that the dumps take. */
    if (create->packer != NULL && !create->spec->pauses &&
        !cx_packer_catch_up(create->packer, create->spec->progress, err))
        return false;
    if (!walk_parts(create, err) || !cx_targets_alive(&create->targets, err) ||
        !check_not_empty(create, err))
        return false;
    for (size_t i = 0; i < create->part_count; i++)
        if (create->parts[i].component->stream_count == 0 && !write_part(create, i, err))
            return false;
    return cx_create_check_time(create, err);
}

static bool store_parts(struct create *create, cx_err *err)
{
    const cx_create_spec *spec = create->spec;
    bool is_read;

    create->reading =
        (cx_create_reading){.targets = &create->targets, .missing = &create->created->missing};
    is_read =
        (spec->begin_reading == NULL || spec->begin_reading(spec->arg, &create->reading, err)) &&
        read_parts(create, err);
    if (spec->end_reading != NULL)
        spec->end_reading(spec->arg, &create->reading);
    if (!is_read || !open_packer(create, err) ||
        !cx_packer_catch_up(create->packer, spec->progress, err) ||
        !cx_packer_finish(create->packer, err))
        return false;
    create->created->component_count = create->part_count;
    cx_progress_end(&create->progress, cx_now_ms());
    return true;
}

static void name_missing(const struct create *create, const struct part *part,
                         const cx_target *target, cx_manifest *manifest)
{
    const cx_list *lost = part->component->lost_disks;
    CX_AUTO(cx_list_free) cx_list unmounted = {0};

    for (size_t i = 0; i < part->unmounted.count; i++)
        cx_list_add(&unmounted, part->unmounted.items[i]);
    for (size_t i = 0; lost != NULL && i < lost->count; i++)
        cx_list_add_once(&unmounted, lost->items[i]);
    cx_missing_paths_seal(&create->created->missing, &unmounted, &create->naming, target->previous,
                          manifest);
}

/* Each destination gets its own manifest. */
static cx_manifest *make_manifest(const struct create *create, const cx_target *target)
{
    const cx_created *created = create->created;
    cx_manifest *manifest = cx_alloc(1, sizeof *manifest);

    *manifest = (cx_manifest){
        .format = CX_MANIFEST_FORMAT,
        .id = cx_strdup(created->id),
        .type = cx_strdup(create->spec->type),
        .parent =
            create->has_parent && target->previous != NULL ? cx_strdup(target->previous->id) : NULL,
        .cluster = cx_strdup(target->repo->cluster),
        .node_id = cx_strdup(target->repo->node_id),
        .version = cx_strdup(create->spec->version),
        .sealed_paths = cx_strdup(create->spec->sealed_paths),
        .is_interim = create->spec->is_interim,
        .followed_by = cx_strdup(create->spec->followed_by),
        .created_ms = created->created_ms,
        .files = created->files,
        .bytes = created->bytes,
        .missing = (int64_t)created->missing.total,
        .recipients = *create->spec->recipients,
        .components = cx_alloc(create->part_count, sizeof *manifest->components),
        .component_count = create->part_count,
    };
    for (size_t i = 0; i < create->part_count; i++) {
        cx_manifest_component *component = &manifest->components[i];

        component->name = cx_strdup(created->components[i].name);
        component->files = created->components[i].files;
        component->bytes = created->components[i].bytes;
        cx_buffer_add(&component->lists, create->parts[i].lists.data, create->parts[i].lists.size);
        if (strcmp(component->name, cx_manifest_files) == 0)
            name_missing(create, &create->parts[i], target, manifest);
    }
    return manifest;
}

static bool finish_targets(struct create *create, cx_err *err)
{
    for (size_t i = 0; i < create->targets.count; i++) {
        cx_target *target = &create->targets.items[i];
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

        if (target->failed)
            continue;
        manifest = make_manifest(create, target);
        if (create->spec->dry_run)
            cx_catalog_fill_manifest(target->catalog, manifest);
        else
            cx_targets_finish(&create->targets, i, manifest);
        for (size_t j = 0; !target->failed && j < create->part_count; j++)
            create->created->components[j].segments = (size_t)manifest->components[j].object_count;
    }
    return cx_targets_alive(&create->targets, err);
}

static bool make_backup(struct create *create, cx_err *err)
{
    open_caches(create);
    open_targets(create);
    plan_rereading(create);
    if (!cx_targets_alive(&create->targets, err) || !store_parts(create, err) ||
        !finish_targets(create, err))
        return false;
    if (!create->spec->dry_run)
        save_cache(create);
    return true;
}

/* Replaces the internal paths of held folders in a message by the paths that the user knows. */
static void explain_folders(const struct create *create, cx_err *err)
{
    CX_AUTO(cx_free) char *scratch = cx_path_join(create->spec->cache_dir, scratch_folder);

    if (create->cache_dir != NULL)
        cx_beneath_explain(create->cache_dir, create->spec->cache_dir, err);
    if (create->scratch != NULL)
        cx_beneath_explain(create->scratch, scratch, err);
}

static void report_targets(struct create *create)
{
    cx_created *created = create->created;

    created->target_count = create->targets.count;
    created->targets = cx_alloc(create->targets.count + 1, sizeof *created->targets);
    for (size_t i = 0; i < create->targets.count; i++) {
        const cx_target *target = &create->targets.items[i];

        created->targets[i] = (cx_created_target){
            .dest = cx_dest_name(target->repo->dest),
            .new_segments = target->new_packs,
            .damaged_segments = target->damaged_objects,
            .checked_bytes = target->checked_bytes,
            .stored_bytes = target->stored_bytes,
            .failed = target->failed,
            .error = target->error,
        };
        explain_folders(create, &created->targets[i].error);
        created->targets_failed += target->failed;
    }
}

static void close_create(struct create *create)
{
    CX_AUTO(cx_free)
    char *scratch = create->lock_fd < 0 ? NULL : cx_path_join(create->cache_dir, scratch_folder);
    cx_err ignored;

    cx_packer_close(&create->packer);
    cx_spool_close(&create->spool);
    cx_targets_close(&create->targets);
    for (size_t i = 0; i < create->part_count; i++) {
        cx_walk_free(&create->parts[i].walk);
        cx_map_close(&create->parts[i].remounted);
        cx_create_forget_plain(&create->parts[i]);
        cx_create_forget_early(&create->parts[i]);
        cx_list_free(&create->parts[i].unmounted);
        cx_buffer_free(&create->parts[i].lists);
    }
    cx_records_close(&create->found);
    cx_records_close(&create->next_cache);
    cx_cache_close(&create->cache);
    if (scratch != NULL)
        (void)!cx_remove_tree(scratch, &ignored);
    cx_free(&create->scratch);
    cx_free(&create->cache_dir);
    cx_fd_close(&create->scratch_fd);
    cx_fd_close(&create->lock_fd);
    cx_fd_close(&create->cache_fd);
}

bool cx_create_backup(const cx_create_spec *spec, cx_created *created, cx_err *err)
{
    CX_AUTO(close_create)
    struct create create = {.spec = spec,
                            .created = created,
                            .naming = cx_naming_for(spec->naming, spec->recipients),
                            .is_full = strcmp(spec->type, "full") == 0,
                            .part_count = spec->component_count,
                            .cache_fd = -1,
                            .scratch_fd = -1,
                            .lock_fd = -1};

    *created = (cx_created){0};
    for (size_t i = 0; i < spec->component_count; i++)
        create.parts[i].component = &spec->components[i];
    if (!prepare_folders(&create, err) || !make_backup(&create, err)) {
        explain_folders(&create, err);
        return false;
    }
    explain_folders(&create, &created->cache_error);
    report_targets(&create);
    return true;
}

bool cx_create_runs_ahead(const cx_create_spec *spec)
{
    for (size_t i = 0; i < spec->component_count; i++)
        if (spec->components[i].stream_count > 0)
            return true;
    return spec->pauses;
}

void cx_created_free(cx_created *created)
{
    cx_free(&created->id);
    cx_free(&created->parent);
    cx_faults_free(&created->missing);
    cx_faults_free(&created->emptied);
    cx_faults_free(&created->changed);
    cx_faults_free(&created->changed_silently);
    cx_free(&created->targets);
    *created = (cx_created){0};
}
