/* ls: what a backup has. */
#include <string.h>
#include <sys/stat.h>

#include "cli/terminal.h"
#include "look.h"

struct listing {
    look_scope look;
    cx_manifest *manifest;
    size_t count;
    cx_buffer folder; /* of the line before, as it was printed */
};

static void close_listing(struct listing *listing)
{
    cx_buffer_free(&listing->folder);
    cx_manifest_free(&listing->manifest);
    look_close(&listing->look);
}

static void add_mode(cx_buffer *out, const cx_tar_entry *tar)
{
    static const char kinds[] = {
        [CX_TAR_FILE] = '-',         [CX_TAR_FOLDER] = 'd', [CX_TAR_LINK] = 'l',
        [CX_TAR_HARD_LINK] = 'h',    [CX_TAR_PIPE] = 'p',   [CX_TAR_CHARACTER_DEVICE] = 'c',
        [CX_TAR_BLOCK_DEVICE] = 'b',
    };

    cx_buffer_add(out, &kinds[tar->kind], 1);
    for (int who = 2; who >= 0; who--) {
        mode_t bits = tar->mode >> (3 * who);
        const char *last = ((tar->mode >> who) & S_ISVTX) == 0 ? "-x" : who == 0 ? "Tt" : "Ss";

        cx_buffer_addf(out, "%c%c%c", bits & 4 ? 'r' : '-', bits & 2 ? 'w' : '-', last[bits & 1]);
    }
}

static void add_owner(cx_buffer *out, const char *name, int64_t number)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    if (name != NULL && name[0] != '\0')
        cx_add_for_people(&text, name);
    else
        cx_buffer_addf(&text, "%lld", (long long)number);
    cx_buffer_addf(out, " %-8s", (const char *)text.data);
}

/* As ls -lR: the directory stands above its entries, so that lines stay short. */
static void add_line(struct listing *listing, const cx_index_entry *entry, cx_buffer *out)
{
    const cx_tar_entry *tar = &entry->tar;
    const char *slash = strrchr(tar->path, '/'), *name = slash != NULL ? slash + 1 : tar->path;
    CX_AUTO(cx_free) char *above = cx_strndup(tar->path, (size_t)(name - tar->path));
    CX_AUTO(cx_buffer_free) cx_buffer folder = {0};
    char size[LOOK_TEXT_SIZE], time[LOOK_TEXT_SIZE];

    if (listing->count == 1)
        look_add_backup(out, "backup", listing->manifest);
    look_add_path(&folder, entry->component, above);
    if (folder.size == 0)
        cx_add_for_people(&folder, entry->component);
    if (!cx_bytes_equal(cx_buffer_bytes(&folder), cx_buffer_bytes(&listing->folder))) {
        cx_buffer_addf(out, "\n%s:\n", (const char *)folder.data);
        cx_buffer_clear(&listing->folder);
        cx_buffer_add(&listing->folder, folder.data, folder.size);
    }
    add_mode(out, tar);
    add_owner(out, tar->user, tar->uid);
    add_owner(out, tar->group, tar->gid);
    cx_buffer_addf(out, " %5s %.16s ", look_size(tar->size, size),
                   look_time(tar->mtime_seconds, time));
    cx_add_for_people(out, name);
    if (tar->kind == CX_TAR_LINK || tar->kind == CX_TAR_HARD_LINK) {
        cx_buffer_add_text(out, tar->kind == CX_TAR_LINK ? " -> " : " link to ");
        look_add_path(out, tar->kind == CX_TAR_LINK ? "" : entry->component, tar->target);
    }
    cx_buffer_add_text(out, tar->has_changed ? "  (changed while it was read)\n" : "\n");
}

static bool print_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct listing *listing = arg;
    cx_run *run = listing->look.run;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *json = NULL;

    if (!look_wants(&listing->look, entry->component, entry->tar.path))
        return true;
    listing->count++;
    if (!run->table)
        return look_entry_json(entry, &json, err) && cx_emit_line(run, json, err);
    add_line(listing, entry, &text);
    return cx_emit_fitted(run, (const char *)text.data, err);
}

static bool list_content(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(close_listing) struct listing listing = {0};
    cx_source *source = &listing.look.source;

    if (run->arg_count > 0 && strchr(run->args[0], '/') != NULL)
        return cx_fail(err, CX_INVALID, "no backup has an id like \"%.40s\"", run->args[0]) ||
               cx_hint(err, "for a path, write --path before it");
    if (!look_open(run, parsed, NULL, &listing.look, err))
        return false;
    if (!cx_source_choose(source, run->arg_count > 0 ? run->args[0] : NULL, &listing.manifest,
                          err)) {
        if (source->lacks_path)
            cx_remark(run, "%s", err->message);
        return source->lacks_path;
    }
    source->names_packs = !run->table;
    if (!cx_source_entries(source, listing.manifest, print_entry, &listing, err))
        return false;
    if (listing.count == 0)
        cx_remark(run, "no path of backup %s matches", listing.manifest->id);
    return true;
}

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(look_options, source),
    {"path", CX_TEXT(look_options, source.path), "GLOB", NULL,
     "only paths that match, or that are in a matching directory, from the newest backup that has "
     "any"},
    {"component", CX_TEXT(look_options, component), "C", NULL, "only this component"},
    {0},
};

const cx_command backup_ls = {
    .name = "ls",
    .arguments = "[ID|-]",
    .arguments_max = 1,
    .ids = {.kind = "backup"},
    .summary = "list the files in a backup (default: the newest), one a line",
    .description = "If a part of the backup can't be listed, the rest is printed, and the command "
                   "fails.",
    .options = options,
    .options_size = sizeof(look_options),
    .streams = true,
    .run = list_content,
};
