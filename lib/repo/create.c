#include "repo/create.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "repo/content.h"
#include "repo/create_private.h"
#include "repo/create_snapshot.h"
#include "repo/files/beneath.h"
#include "seal/sha256.h"

enum {
    INDEX_BLOCK = 64 * 1024, /* bytes of lines that are compressed at once */
    STORE_THREADS = 4,
};

static const int64_t file_bytes_max =
    INT64_C(4000000000000); /* leaves room in the manifest for other files */
static const int64_t total_bytes_max = INT64_C(1) << 53; /* what a reader of JSON can hold */

static const char scratch_folder[] = "scratch";

/* ---- a component's files */

static bool take_snapshots(struct create *create, struct part *part, cx_err *err)
{
    for (size_t i = 0; i < part->walk.count; i++) {
        struct item *item = &part->items[i];

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (item->entry->kind == CX_TAR_FILE && item->cached_count == 0 && !item->vanished &&
            item->stream == NULL && (!part->component->is_foreign || item->entry->is_database) &&
            !cx_create_snapshot(create, part, item, err) &&
            !cx_create_leave_out(create, part, item, err))
            return false;
    }
    return true;
}

/* Leaves out files that are too large: a sparse file can claim more bytes than any disk has. */
static bool check_sizes(struct create *create, struct part *part, cx_err *err)
{
    for (size_t i = 0; i < part->walk.count; i++) {
        struct item *item = &part->items[i];

        if (item->content_bytes <= file_bytes_max &&
            item->content_bytes <= total_bytes_max - create->total_bytes) {
            create->total_bytes += item->content_bytes;
            continue;
        }
        cx_fail(err, CX_TOO_LARGE, "it has %lld bytes, more than a backup can hold",
                (long long)item->content_bytes);
        item->content_bytes = 0;
        if (!cx_create_leave_out(create, part, item, err))
            return false;
    }
    return true;
}

/* The folders that a backup must not contain: the cache and the destinations. */
static size_t list_excluded_folders(const struct create *create,
                                    cx_walk_folder closed[CX_TARGETS_MAX + 1])
{
    struct stat info;
    size_t count = 0;

    if (fstat(create->cache_fd, &info) == 0)
        closed[count++] = (cx_walk_folder){info.st_dev, info.st_ino};
    for (size_t i = 0; i < create->targets.count; i++) {
        const char *folder = cx_dest_folder(create->targets.items[i].repo->dest);

        if (folder != NULL && stat(folder, &info) == 0)
            closed[count++] = (cx_walk_folder){info.st_dev, info.st_ino};
    }
    return count;
}

/* Root follows no link in a directory of another user. The backup then has the link, but not what was meant. */
static void note_unfollowed_links(struct create *create, const struct part *part)
{
    for (size_t i = 0; i < part->walk.count; i++) {
        const cx_walk_entry *entry = &part->walk.entries[i];
        const cx_walk_root *root = &part->component->roots[entry->root];
        cx_err reason;

        if (entry->kind != CX_TAR_LINK || strcmp(entry->path, root->name) != 0)
            continue;
        cx_fail(&reason, CX_PERMISSION,
                "%s is a link in a directory of another user, which root does not follow: name its "
                "target, %s, instead",
                root->path, entry->target);
        cx_faults_add(&create->created->missing, part->component->name, entry->path, &reason);
    }
}

static bool walk_part(struct create *create, struct part *part, cx_err *err)
{
    const cx_create_component *component = part->component;
    cx_walk_folder closed[CX_TARGETS_MAX + 1];

    if (component->is_foreign) {
        part->walk.closed = closed;
        part->walk.closed_count = list_excluded_folders(create, closed);
    }
    if (!cx_walk_run(component->roots, component->root_count, &part->walk, err))
        return cx_wrap(err, "component %s", component->name);
    part->walk.closed = NULL;
    for (size_t i = 0; i < component->stream_count; i++)
        if (!cx_walk_add_file(&part->walk, component->streams[i].path, err))
            return false;
    if (component->is_foreign && part->walk.count == 0 && part->walk.faults.count > 0) {
        *err = part->walk.faults.items[0].error; /* there is nothing to back up */
        return false;
    }
    part->items = cx_alloc(part->walk.count + 1, sizeof *part->items);
    for (size_t i = 0; i < part->walk.count; i++) {
        cx_walk_entry *entry = &part->walk.entries[i];

        part->items[i] = (struct item){
            .entry = entry,
            .mode = entry->identity.mode,
            .content_bytes = entry->kind == CX_TAR_FILE ? entry->identity.size : 0,
        };
        if (i >= part->walk.count - component->stream_count)
            part->items[i].stream =
                &component->streams[i - (part->walk.count - component->stream_count)];
        if (entry->kind == CX_TAR_HARD_LINK)
            cx_sha256(cx_bytes_of(entry->target), part->items[i].sha256);
    }
    create->created->skipped += part->walk.skipped;
    cx_faults_add_all(&create->created->missing, component->name, &part->walk.faults);
    if (!create->spec->allow_missing)
        note_unfollowed_links(create, part);
    return check_sizes(create, part, err) && cx_create_compare(create, part, err) &&
           take_snapshots(create, part, err) && cx_create_add_journals(part, err);
}

/* The queues are captured before the registry. So if an agent gets its first message in between,
 * the backup never has the message without the agent. The other components come last, because they
 * take the longest. */
static const char *const snapshot_order[] = {"message_queues", "agent_registry"};

static bool walk_parts(struct create *create, cx_err *err)
{
    for (size_t i = 0; i < CX_COUNT(snapshot_order); i++)
        for (size_t j = 0; j < create->part_count; j++)
            if (strcmp(create->parts[j].component->name, snapshot_order[i]) == 0 &&
                !walk_part(create, &create->parts[j], err))
                return false;
    for (size_t i = 0; i < create->part_count; i++)
        if (create->parts[i].items == NULL && !walk_part(create, &create->parts[i], err))
            return false;
    return true;
}

static void free_parts(struct create *create)
{
    for (size_t i = 0; i < create->part_count; i++) {
        struct part *part = &create->parts[i];

        for (size_t j = 0; part->items != NULL && j < part->walk.count; j++)
            cx_free(&part->items[j].snapshot);
        cx_free(&part->items);
        cx_walk_free(&part->walk);
        cx_list_free(&part->unmounted);
    }
}

/* ---- index and manifest */

static void count_part(const struct create *create, const struct part *part,
                       cx_created_component *counted)
{
    *counted = (cx_created_component){.name = part->component->name,
                                      .segments = part->piece_end - part->first_piece};
    for (size_t i = 0; i < part->walk.count; i++)
        if (!part->items[i].vanished && part->items[i].entry->kind == CX_TAR_FILE) {
            counted->files++;
            counted->bytes += part->items[i].content_bytes;
        }
    create->created->files += counted->files;
    create->created->bytes += counted->bytes;
}

static bool accept_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    (void)entry, (void)arg, (void)err;
    return true;
}

static bool pass_lines(cx_sealer *sealer, const cx_buffer *lines, cx_err *err)
{
    if (sealer != NULL)
        return cx_seal_add(sealer, cx_buffer_bytes(lines), err);
    return cx_index_read(cx_buffer_bytes(lines), accept_entry, NULL, err) ||
           cx_wrap(err, "no restore could read this backup");
}

/* Makes the lines of the index block by block, and adds their bytes to *size. With a sealer it compresses them; without,
 * it reads them as a restore will. */
static bool make_index_lines(struct create *create, cx_sealer *sealer, size_t *size, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    CX_AUTO(cx_free)
    uint8_t(*ids)[CX_SEGMENT_ID_SIZE] = cx_alloc(cx_pieces_count(create->stream) + 1, sizeof *ids);

    for (size_t i = 0; i < cx_pieces_count(create->stream); i++)
        memcpy(ids[i], cx_pieces_piece(create->stream, i)->id, sizeof *ids);
    for (size_t i = 0; i < create->part_count; i++)
        for (size_t j = 0; j < create->parts[i].walk.count; j++) {
            const struct item *item = &create->parts[i].items[j];
            cx_index_entry entry = {
                .component = create->parts[i].component->name,
                .segments = (const uint8_t(*)[CX_SEGMENT_ID_SIZE]) & ids[item->first_piece],
                .segment_count = item->piece_count,
            };

            if (item->vanished)
                continue;
            entry.tar = cx_create_tar_entry(create, item);
            memcpy(entry.sha256, item->sha256, sizeof entry.sha256);
            cx_index_add(&entry, &lines);
            if (lines.size < INDEX_BLOCK)
                continue;
            if (!pass_lines(sealer, &lines, err))
                return false;
            *size += lines.size;
            cx_buffer_clear(&lines);
        }
    *size += lines.size;
    return pass_lines(sealer, &lines, err);
}

/* The lines are made twice: first to count their bytes, because the compressed frame begins with that
 * size. Keeping all lines would take more memory than the rest of the backup. */
static bool make_index(struct create *create, cx_segment *index, cx_buffer *stored, cx_err *err)
{
    CX_AUTO(cx_sealer_close) cx_sealer *sealer = cx_sealer_open(create->spec->recipients);
    size_t size = 0, sealed_size = 0;

    if (!make_index_lines(create, NULL, &size, err))
        return false;
    if (size > CX_INDEX_MAX) { /* readers refuse a larger index */
        cx_fail(err, CX_TOO_LARGE, "the backup is too large: its index has %zu bytes", size);
        return cx_hint(err, "split the files into several backups");
    }
    cx_seal_begin(sealer, size);
    if (!make_index_lines(create, sealer, &sealed_size, err) || !cx_seal_end(sealer, stored, err))
        return false;
    index->size = (int64_t)size;
    index->stored_bytes = (int64_t)stored->size;
    cx_sha256_bulk(cx_buffer_bytes(stored), index->sha256);
    return true;
}

/* If nothing changed, the index is that of the last backup. False when no destination has it intact. */
static bool copy_last_index(const struct create *create, cx_segment *index, cx_buffer *stored)
{
    const cx_cache_head *head;
    cx_err ignored;

    if (create->created->parent == NULL || !cx_create_is_unchanged(create))
        return false;
    head = cx_cache_get_head(create->cache);
    *index = head->index;
    for (size_t i = 0; i < create->targets.count && index->stored_bytes > 0; i++) {
        const cx_target *target = &create->targets.items[i];

        if (!target->failed &&
            cx_content_stored_index(target->repo, create->created->parent, index, stored, &ignored))
            return true;
        cx_buffer_clear(stored);
    }
    return false;
}

static bool store_index(struct create *create, cx_segment *index, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};

    if (!copy_last_index(create, index, &stored) && !make_index(create, index, &stored, err))
        return false;
    for (size_t i = 0; i < create->targets.count; i++) {
        cx_target *target = &create->targets.items[i];
        CX_AUTO(cx_free)
        char *key =
            cx_repo_key(target->repo, "backups/%s/index.ndjson.zst.age", create->created->id);
        cx_err failure;

        if (!target->failed &&
            !cx_dest_put(target->repo->dest, key, cx_buffer_bytes(&stored), CX_PUT_LATER, &failure))
            cx_targets_fail(&create->targets, i, &failure);
        target->stored_bytes += (int64_t)stored.size;
    }
    return cx_targets_alive(&create->targets, err);
}

/* Each destination gets its own manifest; `at` is its index in create->targets. */
static cx_manifest *make_manifest(struct create *create, size_t at)
{
    const cx_target *target = &create->targets.items[at];
    const cx_created *created = create->created;
    cx_manifest *manifest = cx_alloc(1, sizeof *manifest);

    *manifest = (cx_manifest){
        .id = cx_strdup(created->id),
        .type = cx_strdup(create->spec->type),
        .parent = created->parent != NULL && cx_list_has(&target->backups, created->parent)
                      ? cx_strdup(created->parent)
                      : NULL,
        .cluster = cx_strdup(target->repo->cluster),
        .node_id = cx_strdup(target->repo->node_id),
        .version = cx_strdup(create->spec->version),
        .sealed_paths = cx_strdup(create->spec->sealed_paths),
        .created_ms = created->created_ms,
        .files = created->files,
        .bytes = created->bytes,
        .missing = (int64_t)created->missing.total,
        .recipients = *create->spec->recipients,
        .components = cx_alloc(create->part_count, sizeof *manifest->components),
        .component_count = create->part_count,
        .index = create->index,
    };
    for (size_t i = 0; i < create->part_count; i++) {
        const struct part *part = &create->parts[i];
        cx_manifest_component *component = &manifest->components[i];
        size_t count = part->piece_end - part->first_piece;

        *component = (cx_manifest_component){
            .name = cx_strdup(part->component->name),
            .files = created->components[i].files,
            .bytes = created->components[i].bytes,
            .segments = cx_alloc(count + 1, sizeof *component->segments),
            .segment_count = count,
        };
        for (size_t j = 0; j < count; j++) {
            const cx_piece *piece = cx_pieces_piece(create->stream, part->first_piece + j);

            component->segments[j] = cx_targets_get_segment(&create->targets, at, piece->id);
        }
    }
    return manifest;
}

static bool finish_targets(struct create *create, cx_err *err)
{
    for (size_t i = 0; i < create->targets.count; i++) {
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

        if (create->targets.items[i].failed)
            continue;
        manifest = make_manifest(create, i);
        cx_targets_finish(&create->targets, i, manifest, create->spec->sign_key);
    }
    return cx_targets_alive(&create->targets, err);
}

/* A cache that can't be written only makes the next backup slower. */
static bool finish_backup(struct create *create, cx_err *err)
{
    cx_err cache_error;
    bool is_cache_begun;

    if (!store_index(create, &create->index, err))
        return false;
    is_cache_begun = cx_create_begin_cache(create, &cache_error);
    if (!finish_targets(create, err))
        return false;
    if (!is_cache_begun || !cx_create_commit_cache(create, &cache_error))
        create->created->cache_error = cache_error;
    return true;
}

/* ---- the steps of a backup */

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

static bool open_stream(struct create *create, cx_err *err)
{
    cx_pieces_spec spec = {
        .targets = &create->targets,
        .recipients = create->spec->recipients,
        .naming = &create->naming,
        .seal_threads = cx_flow_processors(),
        .store_threads = STORE_THREADS,
        .dry_run = create->spec->dry_run,
    };

    return cx_pieces_open(&spec, &create->stream, err);
}

/* The last backup in the cache counts as the parent only if one of this run's destinations has it. */
static void drop_absent_parent(struct create *create)
{
    for (size_t i = 0; create->created->parent != NULL && i < create->targets.count; i++)
        if (!create->targets.items[i].failed &&
            cx_list_has(&create->targets.items[i].backups, create->created->parent))
            return;
    cx_free(&create->created->parent);
}

/* A repository can be inside a component although its path does not show it: through another
 * mount. */
static void refuse_inner_targets(struct create *create)
{
    for (size_t i = 0; i < create->targets.count; i++) {
        const char *folder = cx_dest_folder(create->targets.items[i].repo->dest);
        struct stat info;

        if (folder == NULL || stat(folder, &info) < 0)
            continue;
        for (size_t j = 0; j < create->part_count; j++)
            for (size_t k = 0; k < create->parts[j].walk.count; k++) {
                const cx_walk_entry *entry = &create->parts[j].walk.entries[k];
                cx_err err;

                if (entry->kind != CX_TAR_FOLDER || entry->identity.inode != info.st_ino ||
                    entry->identity.device != info.st_dev)
                    continue;
                cx_fail(&err, CX_INVALID, "%s: it is also mounted at %s, which is backed up",
                        folder, entry->path);
                cx_hint(&err, "unmount it there, or choose another directory for the backups");
                cx_targets_fail(&create->targets, i, &err);
            }
    }
}

static char *make_id(const struct create *create, uint16_t random)
{
    const cx_repo *repo = create->spec->repos[0];
    CX_AUTO(cx_free)
    char *owner = cx_format("%s%s%s", repo->node_id, repo->name != NULL ? "-" : "",
                            repo->name != NULL ? repo->name : "");

    return cx_backup_id(create->created->created_ms, owner, create->spec->type, random);
}

static bool make_backup(struct create *create, cx_err *err)
{
    const cx_create_spec *spec = create->spec;
    cx_minisign_public sign_key;
    uint8_t seed[CX_CUT_SEED_SIZE];
    uint16_t random;

    cx_minisign_public_of(spec->sign_key, &sign_key);
    cx_naming_derive(spec->naming, "cuts", seed);
    create->cutter = cx_cutter_from(seed);
    cx_create_open_cache(create);
    cx_targets_open(&create->targets, &(cx_targets_spec){.repos = spec->repos,
                                                         .repo_count = spec->repo_count,
                                                         .naming = &create->naming,
                                                         .sign_key = &sign_key,
                                                         .cache_dir = create->cache_dir,
                                                         .replaced = spec->replaced,
                                                         .reason = spec->reason,
                                                         .wait_ms = spec->lock_wait_ms,
                                                         .allow_missing = spec->allow_missing,
                                                         .dry_run = spec->dry_run});
    if (!cx_targets_alive(&create->targets, err))
        return false;
    create->targets.checks = strcmp(spec->type, "full") == 0 && !spec->dry_run;
    drop_absent_parent(create);
    cx_random(&random, sizeof random);
    create->created->created_ms = cx_wall_ms();
    create->created->id = make_id(create, random);
    if (!walk_parts(create, err))
        return false;
    refuse_inner_targets(create);
    if (!cx_targets_alive(&create->targets, err) || !cx_create_check_not_empty(create, err) ||
        !cx_create_check_limits(create, err) || !open_stream(create, err))
        return false;
    create->progress =
        cx_progress_start(spec->progress, "backing up", create->total_bytes, cx_now_ms());
    for (size_t i = 0; i < create->part_count; i++)
        if (!cx_create_write_part(create, &create->parts[i], err))
            return cx_wrap(err, "component %s", create->parts[i].component->name);
    if (create->header_error.code != 0) {
        *err = create->header_error;
        return false;
    }
    if (!cx_pieces_finish(create->stream, err))
        return false;
    for (size_t i = 0; i < create->part_count; i++)
        count_part(create, &create->parts[i], &create->created->components[i]);
    create->created->component_count = create->part_count;
    cx_progress_end(&create->progress, cx_now_ms());
    return spec->dry_run || finish_backup(create, err);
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
            .new_segments = target->new_segments,
            .checked_segments = target->checked_segments,
            .damaged_segments = target->damaged_segments,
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

    cx_flow_close(&create->cache_thread);
    cx_cache_writer_close(&create->next_cache);
    cx_pieces_close(&create->stream);
    cx_buffer_free(&create->window);
    cx_targets_close(&create->targets);
    free_parts(create);
    cx_create_free_names(&create->names);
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
                            .part_count = spec->component_count,
                            .cache_fd = -1,
                            .scratch_fd = -1,
                            .lock_fd = -1};

    *created = (cx_created){0};
    if (spec->unprepared != NULL)
        cx_faults_add(&created->missing, cx_manifest_files, "backup.before", spec->unprepared);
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

void cx_created_free(cx_created *created)
{
    cx_free(&created->id);
    cx_free(&created->parent);
    cx_faults_free(&created->missing);
    cx_faults_free(&created->emptied);
    cx_faults_free(&created->changed);
    cx_free(&created->targets);
    *created = (cx_created){0};
}
