/* What a bare machine needs first of a kit, the package of cx and a page: part of kit.h. */
#include "base/formats.h"
#include "base/io.h"
#include "base/proc.h"
#include "config/share.h"
#include "kit.h"
#include "repo/format/manifest.h"

enum { TIMEOUT_MS = 5 * 60 * 1000, REASON_MAX = 4096 };

_Static_assert((int)CX_MANIFEST_FORMAT == CX_FORMAT_BACKUPS, "base/formats.h");

static bool read_file(const char *directory, const char *name, cx_kit_content *files, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, name);
    CX_AUTO(cx_free) char *member = cx_path_join("start-here", name);
    CX_AUTO(cx_buffer_free) cx_buffer content = {0};

    if (!cx_read_file(path, CX_KIT_MAX, &content, err))
        return false;

    cx_kit_file *file = cx_kit_add(files, member);

    file->mode = 0644; /* apt reads the package as a user of its own */
    cx_buffer_add(&file->content, content.data, content.size);
    return true;
}

/* Fails with the reason why there is no package. The page may have been added all the same. */
static bool make_files(const char *node_id, bool has_ca, cx_kit_content *files, cx_err *err)
{
    CX_AUTO(cx_scratch_close) cx_scratch scratch = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_free) char *script = cx_script_path("lib/kit-start");
    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-backup");

    if (!cx_scratch_open(NULL, "cx-kit-start.", &scratch, err))
        return false;

    const char *argv[] = {
        script, scratch.path, program, cx_version, node_id, has_ca ? "true" : "false", NULL};

    if (!cx_proc_run(
            &(cx_proc_spec){.argv = argv, .timeout_ms = TIMEOUT_MS, .output_max = REASON_MAX},
            &result, err))
        return false;
    if (result.status != 0)
        return cx_fail(err, CX_IO, "%s ended with %d: %.*s", script, result.status,
                       (int)result.errors.size, (const char *)result.errors.data ?: "");
    if (!read_file(scratch.path, "recover.txt", files, err))
        return false;
    if (result.output.size > 0)
        return cx_fail(err, CX_NOT_FOUND, "%.*s", (int)result.output.size,
                       (const char *)result.output.data);
    return read_file(scratch.path, "cx.deb", files, err);
}

bool kit_make_start(const char *node_id, bool has_ca, cx_kit_content *files, json_t **cx,
                    cx_err *err)
{
    const bool has_package = make_files(node_id, has_ca, files, err);

    if (!has_package && err->code == CX_INTERRUPTED)
        return false;
    *cx = json_pack("{s:s, s:b, s:o*, s:o}", "version", cx_version, "has_package", has_package,
                    "reason", has_package ? NULL : cx_json_text(err->message), "formats",
                    cx_formats_to_json());
    return true;
}
