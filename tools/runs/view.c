#include "view.h"

#include <string.h>

#include "base/time.h"
#include "cli/terminal.h"
#include "runs/journal.h"
#include "runs/run.h"

static void drop_inner_fields(json_t *record)
{
    static const char *const keys[] = {"rev", "alive", "lease", "files", "order", "signature"};

    for (size_t i = 0; i < CX_COUNT(keys); i++)
        json_object_del(record, keys[i]);
}

static void add_duration(cx_buffer *out, const json_t *record)
{
    int64_t end_ms = cx_run_has_status(record, "running")
                         ? cx_wall_ms()
                         : cx_json_time_or_zero(record, "ended_at");
    long long seconds = (end_ms - cx_json_time_or_zero(record, "started_at") + 500) / 1000;

    if (end_ms == 0 || seconds < 0 || cx_run_has_status(record, "missed") ||
        cx_run_has_status(record, "skipped"))
        cx_buffer_add_text(out, "-");
    else if (seconds < 120)
        cx_buffer_addf(out, "%llds", seconds);
    else if (seconds < 7200)
        cx_buffer_addf(out, "%lldm", seconds / 60);
    else
        cx_buffer_addf(out, "%lldh", seconds / 3600);
}

/* An id has the time and the name, so a row fits 80 columns without them. */
static json_t *row_of(const json_t *record)
{
    CX_AUTO(cx_buffer_free) cx_buffer took = {0};
    const char *service = cx_json_text_or_empty(record, "service");
    bool is_job = cx_json_has_text(record, "kind", "job");
    const char *status =
        cx_run_is_ignored(record) ? "ignored" : cx_json_text_or_empty(record, "status");

    add_duration(&took, record);
    return json_pack("{s:O?, s:o, s:O?, s:s, s:s}", "id", json_object_get(record, "id"), "service",
                     cx_json_text_or_null(is_job ? "" : service), "host",
                     json_object_get(record, "node_id"), "status", status, "took",
                     (const char *)took.data);
}

static void add_lines(cx_buffer *out, const char *text)
{
    while (*text != '\0') {
        size_t size = strcspn(text, "\n");
        CX_AUTO(cx_free) char *line = cx_strndup(text, size);

        cx_buffer_add_text(out, "  ");
        cx_add_for_people(out, line);
        cx_buffer_add_text(out, "\n");
        text += size + (text[size] == '\n');
    }
}

static void add_fields(cx_buffer *out, const json_t *record)
{
    static const char *const keys[] = {"id",         "name",    "kind",       "node_id", "by",
                                       "caller",     "ignored", "status",     "summary", "exit",
                                       "planned_at", "attempt", "started_at", "ended_at"};

    for (size_t i = 0; i < CX_COUNT(keys); i++) {
        const json_t *value = json_object_get(record, keys[i]);

        if (!json_is_string(value) && !json_is_integer(value))
            continue;
        cx_buffer_addf(out, "%-11s ", keys[i]);
        if (json_is_string(value))
            cx_add_for_people(out, json_string_value(value));
        else
            cx_buffer_addf(out, "%lld", (long long)json_integer_value(value));
        cx_buffer_add_text(out, "\n");
    }
}

bool view_emit_run(cx_run *run, json_t *record, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const char *output = cx_json_text_or_empty(record, "output");

    if (!run->table || !run->is_format_given) {
        cx_journal_unfold(record);
        drop_inner_fields(record);
        return cx_emit(run, record, err);
    }
    add_fields(&text, record);
    if (output[0] != '\0')
        cx_buffer_add_text(&text, "\nThe end of its output:\n");
    add_lines(&text, output);
    return cx_emit_fitted(run, (const char *)text.data, err);
}

bool view_emit_list(cx_run *run, json_t *document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *table = json_pack("{s:[]}", "runs");
    json_t *runs = json_object_get(document, "runs"), *record;
    size_t at;

    json_array_foreach (runs, at, record) {
        drop_inner_fields(record);
        if (run->table)
            json_array_append_new(json_object_get(table, "runs"), row_of(record));
    }
    if (run->table && json_array_size(runs) == 0)
        return cx_emit_text(run,
                            run->arg_count > 0
                                ? "no run has that name; `caxton runs` lists those of all names\n"
                                : "no runs\n",
                            err);
    return cx_emit(run, run->table ? table : document, err);
}
