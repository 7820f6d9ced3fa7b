/* Listing a backup of format 1 without its index: part of repo/read/segments_read.h. */
#include <openssl/evp.h>

#include "base/interrupt.h"
#include "repo/files/tar.h"
#include "repo/read/segments_read.h"

enum { TAR_BLOCK = 512 };

struct scan {
    cx_repo *repo;
    const cx_age_identities *identities;
    const cx_manifest_component *component;
    size_t count;      /* of its segments that were read */
    cx_buffer content; /* of the last one */
    EVP_MD_CTX *digest;
};

static void free_scan(struct scan *scan)
{
    cx_buffer_free(&scan->content);
    EVP_MD_CTX_free(scan->digest);
}

static bool read_segment(void *arg, cx_bytes *piece, cx_err *err)
{
    struct scan *scan = arg;

    cx_buffer_clear(&scan->content);
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (scan->count < scan->component->segment_count &&
        !cx_content_segment(scan->repo, &scan->component->segments[scan->count++], scan->identities,
                            &scan->content, err))
        return false;
    *piece = cx_buffer_bytes(&scan->content);
    return true;
}

/* Completes an entry whose header was read just now. */
static bool scan_content(struct scan *scan, cx_tar_reader *tar, cx_index_entry *entry,
                         cx_buffer *ids, cx_err *err)
{
    const size_t first = scan->count - 1;
    bool ends_segment = false;

    EVP_DigestInit_ex(scan->digest, EVP_sha256(), NULL);
    for (cx_bytes piece;;) {
        if (!cx_tar_content(tar, &piece, err))
            return false;
        if (piece.size == 0)
            break;
        EVP_DigestUpdate(scan->digest, piece.data, piece.size);
        ends_segment = piece.data + piece.size == scan->content.data + scan->content.size;
    }
    if (entry->meta.kind == CX_ENTRY_FILE)
        EVP_DigestFinal_ex(scan->digest, entry->sha256, NULL);
    /* The padding of a command's output is a segment of its own. */
    entry->segment_count = scan->count - first +
                           (ends_segment && entry->meta.size % TAR_BLOCK != 0 &&
                            scan->count < scan->component->segment_count);
    for (size_t i = 0; i < entry->segment_count; i++)
        cx_buffer_add(ids, scan->component->segments[first + i].id, CX_SEGMENT_ID_SIZE);
    entry->segments = (const void *)ids->data;
    return true;
}

bool cx_segments_list(cx_repo *repo, const cx_manifest *manifest,
                      const cx_age_identities *identities, cx_index_each *each, void *arg,
                      cx_err *err)
{
    for (size_t i = 0; i < manifest->component_count; i++) {
        CX_AUTO(free_scan)
        struct scan scan = {repo, identities, &manifest->components[i], .digest = EVP_MD_CTX_new()};
        CX_AUTO(cx_tar_close) cx_tar_reader *tar = cx_tar_open(read_segment, &scan);

        for (bool found = true; found;) {
            CX_AUTO(cx_buffer_free) cx_buffer ids = {0};
            cx_index_entry entry = {.component = scan.component->name};

            if (!cx_tar_next(tar, &entry.meta, &found, err) ||
                (found &&
                 (!scan_content(&scan, tar, &entry, &ids, err) || !each(&entry, arg, err))))
                return false;
        }
    }
    return true;
}
