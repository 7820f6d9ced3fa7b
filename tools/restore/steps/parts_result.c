/* Tells of the parts of a restore: before the question, and in one result. */
#include <string.h>

#include "cli/terminal.h"
#include "parts.h"

static char *name_part(const restore_part *part)
{
    return part->job.database.is_chosen ? cx_format("the database %s", part->job.database.name)
           : part->job.glob != NULL     ? cx_format("/%s", part->job.glob)
                                        : cx_format("the service %s", part->service_name);
}

static const char *write_time(const restore_part *part, char text[CX_TIME_TEXT_SIZE])
{
    return cx_time_for_people(part->backup.manifest->created_ms / 1000, text);
}

void restore_remark_times(const restore_parts *parts)
{
    for (const restore_part *part = parts->items; part < parts->items + parts->count; part++) {
        CX_AUTO(cx_free) char *name = name_part(part);

        cx_remark(parts->run, "%s comes back as of %s", name,
                  write_time(part, (char[CX_TIME_TEXT_SIZE]){0}));
    }
}

/* A file that is missing differs, too. */
static size_t count_differing(restore_job *job)
{
    const cx_content_index *index = &job->backup->index;
    const char *below;
    size_t count = 0;

    for (const cx_content_entry *entry = index->entries; entry < index->entries + index->count;
         entry++)
        count += entry->kind != CX_ENTRY_FOLDER && restore_place_of(job, entry, &below) != NULL &&
                 !restore_is_unchanged(&job->present, entry->path);
    return count;
}

char *restore_describe_parts(const restore_parts *parts)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    for (restore_part *part = parts->items; part < parts->items + parts->count; part++) {
        const size_t differing = count_differing(&part->job);
        CX_AUTO(cx_free) char *name = name_part(part);
        CX_AUTO(cx_free)
        char *added = part->option.exact || part->job.glob == NULL
                          ? restore_describe_added(&part->job)
                          : NULL;

        cx_buffer_add_text(&text, "  ");
        cx_add_for_people(&text, name);
        cx_buffer_addf(&text, ", as of %s", write_time(part, (char[CX_TIME_TEXT_SIZE]){0}));
        if (!part->job.database.is_chosen)
            cx_buffer_addf(&text, "\n    %zu %s", differing,
                           differing == 1 ? "file differs" : "files differ");
        if (added != NULL)
            cx_buffer_addf(&text, "\n    it moves aside %s", added);
        if (!part->job.database.is_chosen && restore_part_has_dumps(part))
            cx_buffer_add_text(&text, "\n    and its databases");
        cx_buffer_add_text(&text, "\n");
    }
    return cx_buffer_take_text(&text);
}

/* Adds up the counts, and joins the lists. Of other fields the last value counts. */
static void add_result(json_t *sum, json_t *result)
{
    const char *key;
    json_t *value;

    json_object_foreach (result, key, value) {
        json_t *known = json_object_get(sum, key), *item;
        size_t at;

        if (json_is_integer(known)) {
            json_integer_set(known, json_integer_value(known) + json_integer_value(value));
        } else if (json_is_array(known)) {
            json_array_foreach (value, at, item)
                if (!json_is_string(item) || !cx_json_list_has(known, json_string_value(item)))
                    json_array_append(known, item);
        } else if (json_is_boolean(known)) {
            if (json_is_true(value) != (strcmp(key, "verified") == 0))
                json_object_set(sum, key, value);
        } else if (known == NULL || !json_is_null(value)) {
            json_object_set(sum, key, value);
        }
    }
}

json_t *restore_tell_parts(restore_parts *parts)
{
    json_t *sum = json_object(), *list = json_array();

    for (restore_part *part = parts->items; part < parts->items + parts->count; part++) {
        CX_AUTO(cx_json_free) json_t *result = restore_part_tell(parts->run, part);
        const bool is_database = part->job.database.is_chosen;
        CX_AUTO(cx_free)
        char *name = is_database ? cx_strdup(part->job.database.name) : name_part(part);

        json_array_append_new(list,
                              json_pack("{s:o, s:O, s:O, s:O}", is_database ? "database" : "path",
                                        cx_json_text(name), "id", json_object_get(result, "id"),
                                        "created_at", json_object_get(result, "created_at"),
                                        "local_time", json_object_get(result, "local_time")));
        add_result(sum, result);
    }
    if (parts->count > 1)
        json_object_set(sum, "parts", list);
    json_decref(list);
    return sum;
}
