/* Reads what a service file says about restores, and what its commands print. */
#include <string.h>

#include "host.h"

enum { LAST_WORDS_MAX = 300 };

json_t *restore_streams_of(const json_t *service)
{
    return json_object_get(json_object_get(service, "backup"), "streams");
}

const json_t *restore_last_command(const json_t *service)
{
    return json_object_get(json_object_get(service, "backup"), "after_restore");
}

const char *restore_stream_user(const json_t *service, const json_t *stream)
{
    return json_string_value(json_object_get(stream, "user"))
               ?: cx_json_text_or_empty(service, "user");
}

const char *restore_find_loader(const json_t *stream)
{
    const json_t *word;
    size_t at;

    json_array_foreach (json_object_get(stream, "load"), at, word) {
        const char *name = strrchr(json_string_value(word), '/') ?: "";

        if (strcmp(name, "/load-postgresql") == 0 || strcmp(name, "/load-mariadb") == 0 ||
            strcmp(name, "/load-mysql") == 0)
            return json_string_value(word);
    }
    return NULL;
}

static const char note_mark[] = "note: ";

void restore_remark_notes(const cx_run *run, const cx_buffer *errors)
{
    CX_AUTO(cx_free) char *text = cx_strdup(errors->size > 0 ? (const char *)errors->data : "");
    char *rest = text;

    for (const char *line; (line = strsep(&rest, "\n")) != NULL;)
        if (cx_starts_with(line, note_mark))
            cx_remark(run, "%s", line + strlen(note_mark));
}

const char *restore_last_words(const cx_buffer *errors)
{
    if (errors->size == 0)
        return "it says nothing";
    return (const char *)errors->data +
           (errors->size > LAST_WORDS_MAX ? errors->size - LAST_WORDS_MAX : 0);
}

int64_t restore_step_ms(const cx_run *run, int64_t default_ms)
{
    return run->timeout_ms > 0 ? run->timeout_ms : default_ms;
}
