#include "seen.h"

#include <errno.h>
#include <unistd.h>

#include "base/io.h"

enum { FILE_MAX = 4096 };

static const char file_name[] = "store.json";

bool shared_seen_read(const char *data_dir, shared_mark *seen, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, file_name);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(shared_label_free) shared_label kept = {0};

    *seen = (shared_mark){0};
    if (!cx_read_file(path, FILE_MAX, &text, err))
        return err->code == CX_NOT_FOUND;
    if (!shared_label_parse(cx_buffer_bytes(&text), path, &kept, err))
        return cx_hint(err, "without this file the node takes the store as it finds it");
    *seen = kept.mark;
    return true;
}

bool shared_seen_write(const char *data_dir, const shared_mark *seen, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, file_name);
    CX_AUTO(cx_free) char *text = shared_mark_text(seen);

    return cx_replace(path, 0600, cx_bytes_of(text), err);
}

bool shared_seen_forget(const char *data_dir, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, file_name);

    return unlink(path) == 0 || errno == ENOENT || cx_fail_errno(err, "remove %s", path);
}
