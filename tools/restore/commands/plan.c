/* plan: what `run` would restore, and where to. */
#include <string.h>
#include <sys/statvfs.h>

#include "base/io.h"
#include "commands.h"
#include "restore/services/services.h"

struct plan_options {
    cx_source_options source;
    const char *target;
    cx_list components;
};

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(struct plan_options, source),
    {"target", CX_TEXT(struct plan_options, target), "DIR", NULL,
     "restore everything into this directory; default: the node's own places"},
    {"component", CX_LIST(struct plan_options, components), "C", NULL, "only this component"},
    {0},
};

static json_t *place_to_json(const restore_place *place)
{
    CX_AUTO(cx_free) char *parent = restore_parent(place->path);
    struct statvfs about;
    json_t *json =
        json_pack("{s:o, s:b}", "path",
                  cx_json_text(place->merged_into != NULL ? place->merged_into : place->path),
                  "replaces", cx_exists(place->path));

    if (statvfs(parent, &about) == 0)
        json_object_set_new(json, "free_bytes",
                            json_integer((json_int_t)(about.f_bavail * about.f_frsize)));
    return json;
}

static bool plan_restore(cx_run *run, const void *parsed, cx_err *err)
{
    const struct plan_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(restore_close) restore_backup backup = {0};
    CX_AUTO(restore_job_close)
    restore_job job = {.is_plan = true, .lock_fd = -1, .node_lock_fd = -1};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    json_t *components = json_array();
    json_t *places = json_array();
    int64_t bytes = 0, stored = 0;
    cx_source_options source = option->source;
    bool runs = false;

    source.is_look = option->target != NULL;
    document = json_pack("{s:o, s:o}", "components", components, "places", places);
    if (!cx_kit_load_config(run, &source.kit, &config, err) ||
        !restore_open(run, config, &source, false, &backup, err))
        return false;
    job.config = config;
    job.backup = &backup;
    job.target = option->target;
    if (!restore_lay_out(&job, &option->components, err) || !restore_node_runs(config, &runs, err))
        return false;
    if (job.place_count == 0)
        cx_remark(run, "to restore this backup, give run --target DIR, or --path PATH");
    if (job.components.count == 0 && cx_manifest_find(backup.manifest, cx_manifest_files) != NULL)
        cx_list_add(&job.components, cx_manifest_files);
    for (size_t i = 0; i < job.components.count; i++) {
        const cx_manifest_component *component =
            cx_manifest_find(backup.manifest, job.components.items[i]);

        stored += component->stored_bytes;
        bytes += component->bytes;
        json_array_append_new(components, json_pack("{s:s, s:I, s:I, s:I}", "name", component->name,
                                                    "files", (json_int_t)component->files, "bytes",
                                                    (json_int_t)component->bytes, "segments",
                                                    (json_int_t)component->object_count));
    }
    for (size_t i = 0; i < job.place_count; i++)
        json_array_append_new(places, place_to_json(&job.places[i]));
    json_object_set_new(document, "id", json_string(backup.manifest->id));
    json_object_set_new(document, "type", json_string(backup.manifest->type));
    json_object_set_new(document, "created_at", cx_json_time(backup.manifest->created_ms));
    json_object_set_new(document, "node_id", json_string(backup.manifest->node_id));
    if (!run->table) { /* so that `cx-restore run -` finds the backup */
        json_object_set_new(document, "dest", cx_json_text(cx_dest_text(backup.repo->dest)));
        json_object_set_new(document, "cluster", cx_json_text(backup.repo->cluster));
    }
    json_object_set_new(document, "version", json_string(backup.manifest->version));
    json_object_set_new(document, "bytes", json_integer(bytes));
    json_object_set_new(document, "read_bytes", json_integer(stored));
    json_object_set_new(document, "node_runs",
                        json_boolean(runs && option->target == NULL && job.place_count > 0));
    json_object_set_new(document, "trusted", json_boolean(backup.source.is_trusted));
    return cx_emit(run, document, err);
}

const cx_command restore_plan = {
    .name = "plan",
    .arguments = "[ID|-]",
    .arguments_max = 1,
    .ids = {.kind = "backup"},
    .summary = "show what a restore would bring back, and what it would replace",
    .options = options,
    .options_size = sizeof(struct plan_options),
    .run = plan_restore,
};
