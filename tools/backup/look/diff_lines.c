/* The changed lines of one text file, by diff(1). */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "diff.h"

enum { TEXT_MAX = 4 * 1024 * 1024, DIFF_MS = 30 * 1000 };

/* Leaves the content empty where the view has no such file. */
static bool read_version(cx_host_view *view, const diff_row *file, cx_buffer *content, cx_err *err)
{
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};

    if (!cx_host_view_index(view, &index, err))
        return false;
    for (size_t i = 0; i < index.count; i++) {
        const cx_content_entry *entry = &index.entries[i];

        if (strcmp(entry->component, file->component) == 0 &&
            strcmp(entry->path, file->path) == 0 &&
            (entry->kind == CX_ENTRY_FILE || entry->kind == CX_ENTRY_HARD_LINK))
            return cx_host_view_read_file(view, entry, TEXT_MAX, content, err);
    }
    return true;
}

static bool is_text(const cx_buffer *content)
{
    return content->size == 0 || memchr(content->data, '\0', content->size) == NULL;
}

/* Neither version touches a disk: the file may be a secret. */
static bool run_diff(const cx_buffer *old, const cx_buffer *now, cx_proc_result *result,
                     cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = memfd_create("old", MFD_CLOEXEC);
    CX_AUTO(cx_free) char *path = cx_format("/proc/%d/fd/%d", getpid(), fd);
    const char *const argv[] = {"diff", "-u", "--label=from", "--label=to", path, "-", NULL};

    if (fd < 0)
        return cx_fail_errno(err, "memfd_create");
    return cx_write_all(fd, cx_buffer_bytes(old), "memory", err) &&
           cx_proc_run(&(cx_proc_spec){.argv = argv,
                                       .input = cx_buffer_bytes(now),
                                       .timeout_ms = DIFF_MS,
                                       .output_max = 4 * TEXT_MAX},
                       result, err) &&
           (result->status <= 1 ||
            cx_fail(err, CX_UNAVAILABLE, "diff -u: exit status %d: %.200s", result->status,
                    result->errors.size > 0 ? (const char *)result->errors.data : ""));
}

/* Tabs and line ends stay. Nothing else in a file may steer the terminal. */
static void add_output(cx_buffer *text, const char *output)
{
    while (*output != '\0') {
        CX_AUTO(cx_free) char *part = cx_strndup(output, strcspn(output, "\t\n"));

        cx_add_for_people(text, part);
        output += strlen(part);
        if (*output != '\0')
            cx_buffer_add(text, output++, 1);
    }
}

bool diff_add_lines(cx_buffer *text, cx_host_view *from, cx_host_view *to, const diff_row *file,
                    cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer old = {0}, now = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};

    if (!read_version(from, file, &old, err) || !read_version(to, file, &now, err))
        return err->code == CX_TOO_LARGE;
    if (!is_text(&old) || !is_text(&now))
        return true;
    if (!run_diff(&old, &now, &result, err))
        return false;
    add_output(text, result.output.size > 0 ? (const char *)result.output.data : "");
    return true;
}
