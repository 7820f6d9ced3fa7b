#include "look.h"

#include <stdio.h>
#include <string.h>

#include "backup/common/backup.h"
#include "base/text.h"

bool look_open(cx_run *run, const look_options *options, const char *path, look_scope *look,
               cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list dests = {0};
    cx_source_options source = options->source;

    if (path != NULL)
        source.path = path;
    source.is_look = true;
    look->run = run;
    look->component = options->component;
    return cx_kit_load_config(run, &source.kit, &look->config, err) &&
           (source.repos.count > 0 || source.kit.path != NULL ||
            backup_policy_destinations(look->config, &dests, err)) &&
           cx_source_open(run, look->config, &source, CX_SOURCE_IDENTITY, &look->source, err);
}

void look_close(look_scope *look)
{
    cx_source_close(&look->source);
    cx_config_free(&look->config);
}

bool look_choose(look_scope *look, const char *id, cx_host_view *view, cx_err *err)
{
    const bool wants_files =
        look->component == NULL || strcmp(look->component, cx_manifest_files) == 0;

    return cx_source_choose_view(&look->source, id, wants_files, view, err);
}

bool look_wants(const look_scope *look, const char *component, const char *path)
{
    return (look->component == NULL || strcmp(look->component, component) == 0) &&
           cx_scope_names(look->source.glob, path);
}

bool look_entry_json(const cx_index_entry *entry, json_t **json, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};

    cx_index_add(entry, &line);
    return cx_json_parse((cx_bytes){line.data, line.size - 1}, line.size, "index", json, err);
}

look_state look_state_of(const cx_index_entry *entry)
{
    const cx_file_entry *meta = &entry->meta;
    const uint32_t device[] = {meta->device_major, meta->device_minor};
    look_state state = {meta->kind, meta->mode, meta->size, meta->uid, meta->gid, {0}};

    if (meta->kind == CX_ENTRY_FILE)
        memcpy(state.digest, entry->sha256, sizeof state.digest);
    else if (meta->kind == CX_ENTRY_LINK || meta->kind == CX_ENTRY_HARD_LINK)
        cx_sha256(cx_bytes_of(meta->target), state.digest);
    else if (meta->kind == CX_ENTRY_CHARACTER_DEVICE || meta->kind == CX_ENTRY_BLOCK_DEVICE)
        memcpy(state.digest, device, sizeof device);
    return state;
}

look_change look_compare(const look_state *from, const look_state *to)
{
    if (from->kind != to->kind || from->size != to->size ||
        memcmp(from->digest, to->digest, sizeof to->digest) != 0)
        return LOOK_CONTENT;
    return from->mode != to->mode || from->uid != to->uid || from->gid != to->gid ? LOOK_METADATA
                                                                                  : LOOK_SAME;
}

void look_add_path(cx_buffer *out, const char *component, const char *path)
{
    cx_buffer_add_text(out, strcmp(component, cx_manifest_files) == 0 ? "/" : "");
    cx_add_for_people(out, path);
}

const char *look_size(int64_t bytes, char text[LOOK_TEXT_SIZE])
{
    static const char *const units[] = {"", "K", "M", "G", "T", "P", "E"};
    double size = (double)bytes;
    size_t unit = 0;

    for (; size >= 1024; unit++)
        size /= 1024;
    snprintf(text, LOOK_TEXT_SIZE, "%.*f%s", unit > 0 && size < 10, size, units[unit]);
    return text;
}

void look_add_backup(cx_buffer *out, const char *word, const cx_manifest *manifest)
{
    cx_buffer_addf(out, "%-6s %s %s\n", word,
                   cx_time_for_people(manifest->created_ms / 1000, (char[LOOK_TEXT_SIZE]){0}),
                   manifest->id);
}
