/* ls: what a backup has. */
#include <string.h>
#include <sys/stat.h>

#include "backup/common/backup.h"
#include "cli/terminal.h"
#include "look.h"

struct listing {
    look_scope look;
    cx_host_view view;
    char *id;           /* of the backup of the line before; NULL: there is none */
    bool names_backups; /* in each line of JSON */
    cx_buffer folder;   /* of the line before, as it was printed */
};

static void close_listing(struct listing *listing)
{
    cx_buffer_free(&listing->folder);
    cx_free(&listing->id);
    cx_host_view_close(&listing->view);
    look_close(&listing->look);
}

static void add_mode(cx_buffer *out, const cx_file_entry *meta)
{
    static const char kinds[] = {
        [CX_ENTRY_FILE] = '-',         [CX_ENTRY_FOLDER] = 'd', [CX_ENTRY_LINK] = 'l',
        [CX_ENTRY_HARD_LINK] = 'h',    [CX_ENTRY_PIPE] = 'p',   [CX_ENTRY_CHARACTER_DEVICE] = 'c',
        [CX_ENTRY_BLOCK_DEVICE] = 'b',
    };

    cx_buffer_add(out, &kinds[meta->kind], 1);
    for (int who = 2; who >= 0; who--) {
        mode_t bits = meta->mode >> (3 * who);
        const char *last = ((meta->mode >> who) & S_ISVTX) == 0 ? "-x" : who == 0 ? "Tt" : "Ss";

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
    const cx_file_entry *meta = &entry->meta;
    const char *slash = strrchr(meta->path, '/'), *name = slash != NULL ? slash + 1 : meta->path;
    CX_AUTO(cx_free) char *above = cx_strndup(meta->path, (size_t)(name - meta->path));
    CX_AUTO(cx_buffer_free) cx_buffer folder = {0};
    char size[LOOK_TEXT_SIZE], time[LOOK_TEXT_SIZE];

    look_add_path(&folder, entry->component, above);
    if (folder.size == 0)
        cx_add_for_people(&folder, entry->component);
    if (!cx_bytes_equal(cx_buffer_bytes(&folder), cx_buffer_bytes(&listing->folder))) {
        cx_buffer_addf(out, "\n%s:\n", (const char *)folder.data);
        cx_buffer_clear(&listing->folder);
        cx_buffer_add(&listing->folder, folder.data, folder.size);
    }
    add_mode(out, meta);
    add_owner(out, meta->user, meta->uid);
    add_owner(out, meta->group, meta->gid);
    cx_buffer_addf(out, " %5s %.16s ", look_size(meta->size, size),
                   cx_time_for_people(meta->mtime_seconds, time));
    cx_add_for_people(out, name);
    if (meta->kind == CX_ENTRY_LINK || meta->kind == CX_ENTRY_HARD_LINK) {
        cx_buffer_add_text(out, meta->kind == CX_ENTRY_LINK ? " -> " : " link to ");
        look_add_path(out, meta->kind == CX_ENTRY_LINK ? "" : entry->component, meta->target);
    }
    cx_buffer_add_text(out, meta->has_changed ? "  (changed while it was read)\n" : "\n");
}

/* Each backup gets a heading. */
static void begin_backup(struct listing *listing, const cx_manifest *manifest, cx_buffer *out)
{
    cx_buffer_add_text(out, listing->id != NULL ? "\n" : "");
    look_add_backup(out, "backup", manifest);
    cx_buffer_clear(&listing->folder);
    cx_free(&listing->id);
    listing->id = cx_strdup(manifest->id);
}

static bool print_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct listing *listing = arg;
    cx_run *run = listing->look.run;
    const cx_manifest *manifest = listing->view.current->manifest;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *json = NULL;

    if (!look_wants(&listing->look, entry->component, entry->meta.path))
        return true;
    if (listing->id == NULL || strcmp(listing->id, manifest->id) != 0)
        begin_backup(listing, manifest, &text);
    if (run->table) {
        add_line(listing, entry, &text);
        return cx_emit_fitted(run, (const char *)text.data, err);
    }
    if (!look_entry_json(entry, &json, err))
        return false;
    if (listing->names_backups)
        json_object_set_new(json, "id", json_string(manifest->id));
    return cx_emit_line(run, json, err);
}

/* Lists the newest backup of each name up to --at; the node's own comes first, so the user's files stay in sight. */
static bool list_names(struct listing *listing, const cx_list *names, cx_err *err)
{
    cx_source *source = &listing->look.source;
    bool has_listed = false;

    listing->names_backups = true;
    for (size_t i = 0; i <= names->count; i++)
        for (size_t j = source->backups.count; j-- > 0;) {
            const cx_stored_backup *stored = &source->backups.items[j];
            cx_manifest *manifest = NULL;

            if (!cx_stored_has_name(stored, i > 0 ? names->items[i - 1] : NULL) ||
                !cx_source_is_in_time(source, stored))
                continue;
            if (!cx_source_manifest(source, stored->id, &manifest, err))
                return false;
            cx_host_view_of_backup(source, manifest, &listing->view);
            if (!cx_host_view_entries(&listing->view, print_entry, listing, err))
                return false;
            has_listed = true;
            break;
        }
    return has_listed ||
           cx_source_choose_view(source, NULL, false, &listing->view, err); /* says why */
}

static bool list_content(cx_run *run, const void *parsed, cx_err *err)
{
    const look_options *option = parsed;
    const bool is_open =
        run->arg_count == 0 && option->source.name == NULL && option->source.path == NULL;
    CX_AUTO(close_listing) struct listing listing = {0};
    CX_AUTO(cx_list_free) cx_list names = {0};
    cx_source *source = &listing.look.source;

    if (run->arg_count > 0 && strchr(run->args[0], '/') != NULL)
        return cx_fail(err, CX_INVALID, "no backup has an id like \"%.40s\"", run->args[0]) ||
               cx_hint(err, "for a path, write --path before it");
    if ((option->all_names || option->no_services) && !is_open)
        return cx_fail(err, CX_USAGE,
                       "ls: --all-names and --no-services do not go with an ID, --name or --path");
    if (!look_open(run, option, NULL, &listing.look, err) ||
        (is_open && !cx_source_list(source, err)))
        return false;
    cx_stored_names(&source->backups, &names);
    source->names_packs = !run->table;
    if (names.count > 0 && !option->no_services)
        return list_names(&listing, &names, err);
    if (!look_choose(&listing.look, run->arg_count > 0 ? run->args[0] : NULL, &listing.view, err)) {
        if (source->lacks_path)
            cx_remark(run, "%s", err->message);
        return source->lacks_path;
    }
    listing.names_backups = listing.view.used > 1;
    if (!cx_host_view_entries(&listing.view, print_entry, &listing, err))
        return false;
    if (listing.id == NULL)
        cx_remark(run, "no path of backup %s matches", listing.view.main->manifest->id);
    return true;
}

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(look_options, source),
    {"path", CX_TEXT(look_options, source.path), "GLOB", NULL,
     "only paths that match, or that are in a matching directory, from all backups of the host; "
     "where several have some, each line has its `id`"},
    {"all-names", CX_FLAG(look_options, all_names), NULL, NULL,
     "the newest backup of the node and of each service, each line with its `id` (the default)"},
    {"no-services", CX_FLAG(look_options, no_services), NULL, NULL, "only the node's own backup"},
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
