#include "task_warnings.h"

#include <glob.h>
#include <string.h>

#include "base/io.h"

enum { REPORT_MAX = 4 * 1024 * 1024, WARNINGS_MAX = 100 };

/* The node's user writes the reports, so this follows no link and waits for no pipe. */
static void add_warnings(const char *path, json_t *warnings)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *report = NULL;
    const json_t *finding;
    cx_err ignored;
    size_t at;

    cx_read_plain_file(path, REPORT_MAX, &text);
    if (!cx_json_parse(cx_buffer_bytes(&text), REPORT_MAX, path, &report, &ignored))
        return;
    json_array_foreach (json_object_get(report, "findings"), at, finding)
        if (cx_json_has_text(finding, "severity", "warning") &&
            json_array_size(warnings) < WARNINGS_MAX)
            json_array_append_new(
                warnings,
                json_pack("{s:s, s:s, s:s, s:o}", "task", cx_json_text_or_empty(report, "task"),
                          "subject", cx_json_text_or_empty(finding, "subject"), "message",
                          cx_json_text_or_empty(finding, "message"), "report", cx_json_text(path)));
}

json_t *health_list_task_warnings(const cx_config *config)
{
    CX_AUTO(cx_free) char *pattern = cx_format("%s/reports/*/*.json", config->log_dir);
    json_t *warnings = json_array();
    glob_t found = {0};

    /* The names sort by time, so the newest report is the last of its directory. */
    if (glob(pattern, 0, NULL, &found) == 0)
        for (char **path = found.gl_pathv; *path != NULL; path++)
            if (path[1] == NULL ||
                strncmp(path[0], path[1], (size_t)(strrchr(*path, '/') - *path) + 1) != 0)
                add_warnings(*path, warnings);
    globfree(&found);
    return warnings;
}
