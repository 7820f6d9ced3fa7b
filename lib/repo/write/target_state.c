/* What this host remembers of a destination: part of repo/write/target.h. */
#include <stdio.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/write/target.h"

enum { FORMAT = 1 };

static void add_texts(const json_t *texts, cx_list *list)
{
    const json_t *text;
    size_t at;

    json_array_foreach (texts, at, text)
        if (json_is_string(text))
            cx_list_add(list, json_string_value(text));
}

/* The state file that 0.2.0 or older has left is a list of segments, with `backups` in its first line. */
static json_t *read_old_state(const char *path)
{
    FILE *file = fopen(path, "re");
    json_t *head = file == NULL ? NULL : json_loadf(file, JSON_DISABLE_EOF_CHECK, NULL);

    if (file != NULL)
        fclose(file);
    return head;
}

void cx_target_read_state(cx_target *target)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    cx_target_state *state = &target->state;
    cx_err ignored;

    if (!cx_json_read_file(target->state_path, CX_JSON_DOCUMENT_MAX, &json, &ignored))
        json = read_old_state(target->old_state_path);
    add_texts(json_object_get(json, "backups"), &state->backups);
    add_texts(json_object_get(json, "sparse"), &state->sparse);
    add_texts(json_object_get(json, "marks"), &state->marks);
    state->is_wasteful = json_is_true(json_object_get(json, "wasteful"));
    state->last = cx_strdup(cx_json_text_or_empty(json, "last"));
}

void cx_target_write_state(const cx_target *target)
{
    const cx_target_state *state = &target->state;
    CX_AUTO(cx_json_free)
    json_t *json = json_pack("{s:i, s:o, s:o, s:s, s:o, s:o, s:b}", "format", FORMAT, "repo",
                             cx_json_text(cx_dest_name(target->repo->dest)), "backups",
                             cx_json_texts(&state->backups), "last", state->last, "marks",
                             cx_json_texts(&state->marks), "sparse", cx_json_texts(&state->sparse),
                             "wasteful", state->is_wasteful);
    CX_AUTO(cx_free) char *line = cx_json_line(json);
    cx_err ignored;

    if (cx_replace(target->state_path, 0600, cx_bytes_of(line), &ignored))
        (void)unlink(target->old_state_path);
}

void cx_target_state_free(cx_target_state *state)
{
    cx_list_free(&state->backups);
    cx_list_free(&state->sparse);
    cx_list_free(&state->marks);
    cx_free(&state->last);
}
