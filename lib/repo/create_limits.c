/* What a backup is refused for before anything is uploaded: it is too large for its readers, or it holds nothing. */
#include <string.h>

#include "repo/create_private.h"

enum {
    ID_BYTES = 2 * CX_SEGMENT_ID_SIZE + 3, /* of a segment in the index, with quotes and comma */
    LINE_BYTES = 4096,                     /* of a line at most, without paths and segments */
    PATH_BYTES = 8,                        /* for each byte of a path: escaped, and in base64 */
};

/* A small file lies in one segment. A large one has a header, and pieces of at least CX_CUT_MIN. */
static int64_t most_segments(const struct item *item)
{
    return item->content_bytes < CX_CUT_LARGE && item->stream == NULL
               ? 1
               : item->content_bytes / CX_CUT_MIN + 3;
}

/* The bytes of the index without the segments' ids. The rough sum is larger, and much faster to get. */
static int64_t count_index_bytes(struct create *create, bool is_rough)
{
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    int64_t bytes = 0;

    for (size_t i = 0; i < create->part_count; i++)
        for (size_t j = 0; j < create->parts[i].walk.count; j++) {
            const struct item *item = &create->parts[i].items[j];
            const char *target = item->entry->target != NULL ? item->entry->target : "";

            if (is_rough) {
                bytes +=
                    LINE_BYTES + PATH_BYTES * (int64_t)(strlen(item->entry->path) + strlen(target));
                continue;
            }
            cx_buffer_clear(&line);
            cx_index_add(&(cx_index_entry){.component = create->parts[i].component->name,
                                           .tar = cx_create_tar_entry(create, item)},
                         &line);
            bytes += (int64_t)line.size;
        }
    return bytes;
}

static bool fail_too_large(const char *why, cx_err *err)
{
    cx_fail(err, CX_TOO_LARGE, "the backup is too large: %s", why);
    return cx_hint(err, "one backup holds about 5 TB or 3 million files: split it into several");
}

bool cx_create_check_limits(struct create *create, cx_err *err)
{
    int64_t segments = 0, room;

    for (size_t i = 0; i < create->part_count; i++)
        for (size_t j = 0; j < create->parts[i].walk.count; j++)
            segments += most_segments(&create->parts[i].items[j]);
    if (segments > CX_MANIFEST_SEGMENTS_MAX)
        return fail_too_large("it may need more segments than a manifest can name", err);
    room = CX_INDEX_MAX - segments * ID_BYTES - count_index_bytes(create, true);
    if (room < (CX_MANIFEST_SEGMENTS_MAX - segments) * ID_BYTES)
        room = CX_INDEX_MAX - segments * ID_BYTES - count_index_bytes(create, false);
    if (room < 0)
        return fail_too_large("its index would have more than 1 GiB", err);
    create->spare_segments = CX_MANIFEST_SEGMENTS_MAX - segments;
    if (create->spare_segments > room / ID_BYTES)
        create->spare_segments = room / ID_BYTES;
    return true;
}

bool cx_create_take_spare_segment(struct create *create, cx_err *err)
{
    return create->spare_segments-- > 0 || fail_too_large("a command prints more than fits", err);
}

bool cx_create_check_not_empty(const struct create *create, cx_err *err)
{
    const cx_faults *missing = &create->created->missing;
    bool is_first = false;

    for (size_t i = 0; i < create->targets.count; i++)
        is_first |= !create->targets.items[i].failed && !create->targets.items[i].has_own_backups;
    if (!is_first || create->spec->allow_missing)
        return true;
    for (size_t i = 0; i < create->part_count; i++) {
        const struct part *part = &create->parts[i];

        if (strcmp(part->component->name, cx_manifest_description) == 0)
            continue;
        for (size_t j = 0; j < part->walk.count; j++)
            if (part->walk.entries[j].kind == CX_TAR_FILE)
                return true;
    }
    cx_fail(err, CX_NOT_FOUND, "the first backup would have no file%s%s",
            missing->count > 0 ? ": " : "",
            missing->count > 0 ? missing->items[0].error.message : "");
    return cx_hint(err, "check the paths, the patterns of exclude, and that the disk is mounted; "
                        "cx-backup create --allow-missing makes the backup anyway");
}
