/* The changes of a whole host on one screen. Each directory gets a number of lines, and shares them among what is in it. So a
 * single change deep in the tree keeps its line, and a directory with hundreds of changes gets one. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/terminal.h"
#include "diff.h"

enum {
    SCREEN_LINES = 24,
    FOOTER_LINES = 3, /* the totals, the advice and the prompt */
    FILE_LINES_MIN = 12,
};

/* Changes that get their lines together: those in a directory and below, or those of the files directly in one. */
struct group {
    diff_changes changes;
    size_t folder_size; /* bytes of each path that name the directory */
    bool is_flat;       /* only the files */
    size_t lines;       /* that it gets */
};

struct summary {
    cx_buffer *text;
    size_t columns;
    bool is_summed;
};

/* ---- the order */

/* Returns the part of the path that names the directory that it is counted in. A directory is counted in itself. */
static size_t size_of_folder(const diff_change *change)
{
    const char *path = change->row->path, *slash = strrchr(path, '/');

    if (change->row->state.kind == CX_ENTRY_FOLDER)
        return strlen(path);
    return slash != NULL ? (size_t)(slash - path) : 0;
}

static int rank_byte(const char *path, size_t at, size_t size)
{
    return at == size ? 0 : path[at] == '/' ? 1 : 2 + (unsigned char)path[at];
}

/* Sorts /etc first, and in each directory its own files before the directories below. */
static int compare_changes(const void *a, const void *b)
{
    const char *left = ((const diff_change *)a)->row->path;
    const char *right = ((const diff_change *)b)->row->path;
    const size_t left_size = size_of_folder(a), right_size = size_of_folder(b);
    int order = cx_source_is_below(right, "etc") - cx_source_is_below(left, "etc");

    for (size_t at = 0; order == 0 && at <= left_size && at <= right_size; at++)
        order = rank_byte(left, at, left_size) - rank_byte(right, at, right_size);
    return order != 0 ? order : strcmp(left, right);
}

/* ---- groups */

/* Returns the bytes of the deepest directory that has all of these sorted changes. */
static size_t find_common_folder(diff_changes changes)
{
    const diff_change *first = &changes.items[0], *last = &changes.items[changes.count - 1];
    size_t common = 0;

    for (size_t at = 0;; at++) {
        const int left = rank_byte(first->row->path, at, size_of_folder(first));
        const int right = rank_byte(last->row->path, at, size_of_folder(last));

        if (left <= 1 && right <= 1)
            common = at;
        if (left != right || left == 0)
            return common;
    }
}

static struct group make_group(diff_change *items, size_t count)
{
    struct group group = {.changes = {items, count}};

    if (count > 0) {
        group.folder_size = find_common_folder(group.changes);
        group.is_flat = size_of_folder(&items[count - 1]) == group.folder_size;
    }
    return group;
}

/* Returns the bytes of the next directory on the way from the group's to the change; the group's own for one of its files. */
static size_t size_of_child(const struct group *group, const diff_change *change)
{
    const size_t begin = group->folder_size + (group->folder_size > 0);

    if (size_of_folder(change) == group->folder_size)
        return group->folder_size;
    return begin + strcspn(change->row->path + begin, "/");
}

static void split_group(const struct group *group, cx_buffer *children)
{
    const diff_changes all = group->changes;

    for (size_t begin = 0, end = 0; begin < all.count; begin = end) {
        const size_t size = size_of_child(group, &all.items[begin]);

        while (end < all.count && size_of_child(group, &all.items[end]) == size &&
               strncmp(all.items[end].row->path, all.items[begin].row->path, size) == 0)
            end++;

        const struct group child = make_group(all.items + begin, end - begin);

        cx_buffer_add(children, &child, sizeof child);
    }
}

/* A directory that came or went as a whole is one event. */
static bool is_whole_folder(const struct group *group)
{
    const diff_change *first = &group->changes.items[0];

    return first->row->state.kind == CX_ENTRY_FOLDER && first->old == NULL &&
           strlen(first->row->path) == group->folder_size;
}

/* Returns how many lines are worth giving to the group, if there are so many. Some of a directory's files would tell no more than
 * their sum does. */
static size_t count_useful_lines(const struct group *group, size_t available)
{
    CX_AUTO(cx_buffer_free) cx_buffer children = {0};
    size_t lines = 0;

    if (is_whole_folder(group))
        return 1;
    if (group->is_flat)
        return group->changes.count <= available ? group->changes.count : 1;
    split_group(group, &children);
    for (size_t at = 0; at < children.size && lines < available; at += sizeof(struct group))
        lines += count_useful_lines((const struct group *)(children.data + at), available);
    return lines < available ? lines : available;
}

static int compare_sizes(const void *a, const void *b)
{
    const struct group *left = *(struct group *const *)a, *right = *(struct group *const *)b;

    return (left->changes.count > right->changes.count) -
           (left->changes.count < right->changes.count);
}

/* Gives each group one line, and the others to those with few changes first. No more groups than lines. */
static void share_lines(struct group *groups, size_t count, size_t lines)
{
    CX_AUTO(cx_free) struct group **by_size = cx_alloc(count, sizeof(struct group *));

    for (size_t i = 0; i < count; i++)
        by_size[i] = &groups[i];
    qsort(by_size, count, sizeof(struct group *), compare_sizes);
    for (size_t i = 0; i < count; i++) {
        const size_t waiting = count - i;

        by_size[i]->lines = count_useful_lines(by_size[i], (lines + waiting - 1) / waiting);
        lines -= by_size[i]->lines;
    }
}

/* ---- lines */

/* Appends the paths of the changes below the group's directory, as far as the line has room. */
static void add_names(const struct summary *summary, const struct group *group, size_t column)
{
    const char *separator = ": ";

    for (size_t i = 0; i < group->changes.count; i++) {
        const char *name = group->changes.items[i].row->path + group->folder_size;

        if (name[0] == '\0')
            continue;
        name += name[0] == '/';
        column += strlen(separator) + strlen(name);
        if (column + strlen(", …") > summary->columns) {
            cx_buffer_add_text(summary->text, separator[0] == ',' ? ", …" : "");
            return;
        }
        cx_buffer_add_text(summary->text, separator);
        cx_add_for_people(summary->text, name);
        separator = ", ";
    }
}

static void add_sum(struct summary *summary, const struct group *group, const char *word)
{
    const diff_change *first = &group->changes.items[0];
    CX_AUTO(cx_free) char *folder = cx_strndup(first->row->path, group->folder_size);
    const size_t begin = summary->text->size;
    const bool is_whole = is_whole_folder(group);

    summary->is_summed = true;
    cx_buffer_addf(summary->text, "%c /", is_whole ? "+-"[first->kind] : '*');
    cx_add_for_people(summary->text, folder);
    cx_buffer_addf(summary->text, "%s  %zu %s", folder[0] != '\0' ? "/" : "",
                   group->changes.count - is_whole, is_whole ? "in it" : word);
    add_names(summary, group, summary->text->size - begin);
    cx_buffer_add_text(summary->text, "\n");
}

static void add_group(struct summary *summary, const struct group *group)
{
    CX_AUTO(cx_buffer_free) cx_buffer list = {0};

    if (group->changes.count <= group->lines) {
        for (size_t i = 0; i < group->changes.count; i++)
            diff_add_change(summary->text, &group->changes.items[i]);
        return;
    }
    if (group->lines == 1 || group->is_flat) {
        add_sum(summary, group, "changes");
        return;
    }
    split_group(group, &list);

    struct group *children = (struct group *)list.data;
    const size_t count = list.size / sizeof *children;
    const size_t shown = count <= group->lines ? count : group->lines - 1;

    share_lines(children, shown, group->lines - (shown < count));
    for (size_t i = 0; i < shown; i++)
        add_group(summary, &children[i]);
    if (shown == count)
        return;

    diff_change *begin = children[shown].changes.items;
    const diff_changes others = {begin,
                                 group->changes.count - (size_t)(begin - group->changes.items)};

    add_sum(summary, &(struct group){others, group->folder_size, true, 1}, "more");
}

/* Tells whether the file only records packages, or keeps the last version of an account file. */
static bool is_record(const char *path)
{
    static const char *const records[] = {"var/lib/@(dpkg|apt)", "etc/@(alternatives|ld.so.cache)",
                                          "etc/@(passwd|group|shadow|gshadow|subuid|subgid)-"};

    for (size_t i = 0; i < CX_COUNT(records); i++)
        if (fnmatch(records[i], path, FNM_EXTMATCH | FNM_PATHNAME | FNM_LEADING_DIR) == 0)
            return true;
    return false;
}

/* Moves the changes of such files behind the end. Tells whether there were any. */
static bool drop_records(diff_changes *changes)
{
    const size_t count = changes->count;

    for (size_t i = count; i-- > 0;) {
        const diff_change change = changes->items[i];

        if (is_record(change.row->path)) {
            changes->items[i] = changes->items[--changes->count];
            changes->items[changes->count] = change;
        }
    }
    return changes->count < count;
}

static size_t count_free_lines(const cx_buffer *text)
{
    size_t lines = SCREEN_LINES - FOOTER_LINES;

    for (size_t i = 0; i < text->size && lines > FILE_LINES_MIN; i++)
        lines -= text->data[i] == '\n';
    return lines;
}

/* ---- public */

void diff_add_change(cx_buffer *text, const diff_change *change)
{
    const look_state *now = &change->row->state, *old = change->old;

    cx_buffer_addf(text, "%c ", "+-MU"[change->kind]);
    look_add_path(text, change->row->component, change->row->path);
    cx_buffer_add_text(text, now->kind == CX_ENTRY_FOLDER ? "/" : "");
    if (change->kind == DIFF_METADATA && old->mode != now->mode)
        cx_buffer_addf(text, "  mode %04o -> %04o", old->mode, now->mode);
    if (change->kind == DIFF_METADATA && (old->uid != now->uid || old->gid != now->gid))
        cx_buffer_addf(text, "  owner %lld:%lld -> %lld:%lld", (long long)old->uid,
                       (long long)old->gid, (long long)now->uid, (long long)now->gid);
    cx_buffer_add_text(text, "\n");
}

bool diff_add_summary(cx_buffer *text, diff_changes changes, bool has_host)
{
    struct summary summary = {.text = text, .columns = cx_terminal_columns(STDOUT_FILENO) ?: 80};
    const size_t lines = count_free_lines(text);
    size_t in_etc = 0;

    if (has_host)
        summary.is_summed = drop_records(&changes);
    if (changes.count == 0)
        return summary.is_summed;
    qsort(changes.items, changes.count, sizeof *changes.items, compare_changes);
    while (in_etc < changes.count && cx_source_is_below(changes.items[in_etc].row->path, "etc"))
        in_etc++;

    struct group etc = make_group(changes.items, in_etc);
    struct group others = make_group(changes.items + in_etc, changes.count - in_etc);

    /* Settings break a server more often than data does, so /etc may take more than half. */
    if (others.changes.count > 0)
        others.lines = count_useful_lines(&others, lines * 2 / 5);
    if (in_etc > 0)
        etc.lines = count_useful_lines(&etc, lines - others.lines);
    if (others.changes.count > 0)
        others.lines = count_useful_lines(&others, lines - etc.lines);
    add_group(&summary, &etc);
    add_group(&summary, &others);
    return summary.is_summed;
}
