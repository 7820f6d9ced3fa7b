#include "task_reports.h"

#include <glob.h>
#include <string.h>

#include "base/io.h"

enum { REPORT_MAX = 4 * 1024 * 1024, TASKS_MAX = 32, FINDINGS_MAX = 100, TEXT_MAX = 1000 };

static json_t *copy_text(const json_t *object, const char *key)
{
    CX_AUTO(cx_free) char *text = cx_format("%.*s", TEXT_MAX, cx_json_text_or_empty(object, key));

    return cx_json_text(text);
}

/* A task lists its gravest findings first, so the limit drops the mildest. */
static json_t *copy_findings(const json_t *findings)
{
    json_t *copies = json_array();

    for (size_t i = 0; i < json_array_size(findings) && i < FINDINGS_MAX; i++) {
        const json_t *finding = json_array_get(findings, i);

        json_array_append_new(copies, json_pack("{s:o, s:o, s:o}", "severity",
                                                copy_text(finding, "severity"), "subject",
                                                copy_text(finding, "subject"), "message",
                                                copy_text(finding, "message")));
    }
    return copies;
}

static const char *judge_report(const json_t *report)
{
    if (!json_is_true(json_object_get(report, "ok")))
        return "failed";
    return cx_json_find(json_object_get(report, "findings"), "severity", "warning") != NULL
               ? "warning"
               : "ok";
}

/* A report that can't be read counts as failed: it must not pass for a task that has found nothing. */
static json_t *describe_report(const char *task, const char *path)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *report = NULL;
    cx_err ignored;

    cx_read_plain_file(path, REPORT_MAX, &text);
    if (!cx_json_parse(cx_buffer_bytes(&text), REPORT_MAX, path, &report, &ignored) ||
        !json_is_boolean(json_object_get(report, "ok"))) {
        cx_json_free(&report);
        report = json_pack("{s:s}", "summary", "its last report can't be read");
    }
    return json_pack("{s:o, s:s, s:o, s:o, s:o, s:o}", "task", cx_json_text(task), "status",
                     judge_report(report), "finished_at",
                     cx_json_text_or_null(cx_json_text_or_empty(report, "finished_at")), "summary",
                     copy_text(report, "summary"), "findings",
                     copy_findings(json_object_get(report, "findings")), "report",
                     cx_json_text(path));
}

json_t *node_list_task_reports(const char *log_dir)
{
    CX_AUTO(cx_free) char *pattern = cx_format("%s/reports/*/*.json", log_dir);
    json_t *tasks = json_array();
    glob_t found = {0};

    if (glob(pattern, 0, NULL, &found) == 0)
        for (char **path = found.gl_pathv; *path != NULL && json_array_size(tasks) < TASKS_MAX;
             path++) {
            CX_AUTO(cx_free)
            char *directory = cx_strndup(*path, (size_t)(strrchr(*path, '/') - *path));

            /* The names sort by time, so the newest report is the last of its directory. */
            if (path[1] == NULL || strncmp(path[0], path[1], strlen(directory) + 1) != 0)
                json_array_append_new(tasks, describe_report(strrchr(directory, '/') + 1, *path));
        }
    globfree(&found);
    return tasks;
}
