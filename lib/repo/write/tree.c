#include "repo/write/tree.h"

#include <string.h>

/* A piece of a listing is stored again whole when one entry changes, and each piece costs as much as one entry. So they are
 * small: 7 entries on average. */
enum { LINES_MIN = 4, CUT_ONE_IN = 4, PIECE_BYTES = 64 * 1024 };

struct folder {
    struct folder *above;
    char *path; /* "" for the top */
    size_t path_size;
    cx_buffer own_line; /* in the folder above, without its end */
    cx_buffer lines;    /* that are in no piece yet */
    size_t line_count;
    cx_buffer ids;
};

struct cx_tree {
    cx_packer *packer;
    const cx_cutter *cutter;
    struct folder *folder; /* the innermost that is open */
    cx_listed listed;
};

static void enter_folder(cx_tree *tree, const char *path)
{
    struct folder *folder = cx_alloc(1, sizeof *folder);

    *folder =
        (struct folder){.above = tree->folder, .path = cx_strdup(path), .path_size = strlen(path)};
    tree->folder = folder;
}

static void free_folder(struct folder **owner)
{
    struct folder *folder = CX_TAKE(*owner);

    cx_free(&folder->path);
    cx_buffer_free(&folder->own_line);
    cx_buffer_free(&folder->lines);
    cx_buffer_free(&folder->ids);
    cx_free(&folder);
}

cx_tree *cx_tree_open(cx_packer *packer, const cx_cutter *cutter)
{
    cx_tree *tree = cx_alloc(1, sizeof *tree);

    tree->packer = packer;
    tree->cutter = cutter;
    enter_folder(tree, "");
    return tree;
}

void cx_tree_close(cx_tree **owner)
{
    cx_tree *tree = CX_TAKE(*owner);

    if (tree == NULL)
        return;
    for (struct folder *above; tree->folder != NULL; tree->folder = above) {
        above = tree->folder->above;
        free_folder(&tree->folder);
    }
    cx_listed_free(&tree->listed);
    cx_free(&tree);
}

static bool store_lines(cx_tree *tree, struct folder *folder, cx_err *err)
{
    char *text = (char *)folder->lines.data;
    bool is_new = false;

    if (folder->lines.size > 0 &&
        !cx_packer_add(tree->packer, CX_PIECE_LISTING, cx_buffer_bytes(&folder->lines),
                       &folder->ids, &is_new, err))
        return false;
    while (is_new && text < (char *)folder->lines.data + folder->lines.size)
        if (!cx_listing_read(&text, &tree->listed, err))
            return cx_wrap(err, "no restore could read the entries of /%s", folder->path);
    cx_buffer_clear(&folder->lines);
    folder->line_count = 0;
    return true;
}

/* A change stores one list, and the line that names them all. That is least when a list has the root of the count. */
static bool store_lists(cx_tree *tree, cx_bytes ids, cx_buffer *lists, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer list = {0};
    const size_t count = ids.size / sizeof(cx_piece_id);
    size_t mean = CX_LISTING_INLINE_MAX, taken = 0;

    while (mean * mean < count)
        mean *= 4;
    for (size_t i = 0; i < count; i++) {
        const cx_piece_id *id = (const cx_piece_id *)ids.data + i;
        const size_t random = (size_t)id->bytes[0] << 8 | id->bytes[1];

        cx_listing_add_id(id, &list);
        if (i + 1 < count && ++taken < 4 * mean &&
            (taken < mean / 4 || random % mean != 0 || cx_hole_size(id) > 0))
            continue;
        if (!cx_packer_add(tree->packer, CX_PIECE_LISTING, cx_buffer_bytes(&list), lists, NULL,
                           err))
            return false;
        cx_buffer_clear(&list);
        taken = 0;
    }
    return true;
}

/* Ends the last line of the innermost folder. */
static bool end_line(cx_tree *tree, cx_entry_kind kind, const char *name, cx_bytes ids, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer lists = {0};
    struct folder *folder = tree->folder;
    const bool are_lists = ids.size > CX_LISTING_INLINE_MAX * sizeof(cx_piece_id);

    if (are_lists && !store_lists(tree, ids, &lists, err))
        return false;
    if (are_lists)
        ids = cx_buffer_bytes(&lists);
    cx_listing_end(kind, (const cx_piece_id *)ids.data, ids.size / sizeof(cx_piece_id), are_lists,
                   &folder->lines);
    if (folder->lines.size < PIECE_BYTES &&
        (++folder->line_count < LINES_MIN || cx_cut_hash(tree->cutter, name) % CUT_ONE_IN != 0))
        return true;
    return store_lines(tree, folder, err);
}

/* The path below the folder; NULL when it is elsewhere. */
static const char *find_name(const struct folder *folder, const char *path)
{
    if (folder->above == NULL)
        return path;
    return strncmp(path, folder->path, folder->path_size) == 0 && path[folder->path_size] == '/'
               ? path + folder->path_size + 1
               : NULL;
}

static bool leave_folder(cx_tree *tree, cx_err *err)
{
    CX_AUTO(free_folder) struct folder *left = tree->folder;

    tree->folder = left->above;
    cx_buffer_add(&tree->folder->lines, left->own_line.data, left->own_line.size);
    return store_lines(tree, left, err) &&
           end_line(tree, CX_ENTRY_FOLDER, find_name(tree->folder, left->path),
                    cx_buffer_bytes(&left->ids), err);
}

bool cx_tree_add(cx_tree *tree, const cx_file_entry *entry, const uint8_t sha256[32],
                 cx_bytes attributes, cx_bytes ids, cx_err *err)
{
    cx_file_entry named = *entry;

    while ((named.path = find_name(tree->folder, entry->path)) == NULL)
        if (!leave_folder(tree, err))
            return false;
    if (entry->kind == CX_ENTRY_FOLDER) {
        enter_folder(tree, entry->path);
        cx_listing_begin(&named, sha256, attributes, &tree->folder->own_line);
        return true;
    }
    cx_listing_begin(&named, sha256, attributes, &tree->folder->lines);
    return end_line(tree, entry->kind, named.path, ids, err);
}

bool cx_tree_finish(cx_tree *tree, cx_buffer *lists, cx_err *err)
{
    while (tree->folder->above != NULL)
        if (!leave_folder(tree, err))
            return false;
    return store_lines(tree, tree->folder, err) &&
           store_lists(tree, cx_buffer_bytes(&tree->folder->ids), lists, err);
}
