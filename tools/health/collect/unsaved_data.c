#include "unsaved_data.h"

#include <ctype.h>
#include <string.h>

enum { OLD_SECONDS = 2 * 86400 /* the timers look every hour */ };

/* Other users choose these names, and a backtick would begin a command in the message. */
static void add_name(cx_buffer *text, const char *before, const char *name)
{
    size_t start = text->size;

    cx_buffer_addf(text, "%s%.300s", before, name);
    for (size_t i = start; i < text->size; i++)
        if (text->data[i] == '`' || text->data[i] < ' ')
            text->data[i] = '?';
}

/* Returns the word if a shell takes it as it is, else the placeholder. */
static const char *plain_or(const char *word, const char *placeholder)
{
    for (const char *at = word; *at != '\0'; at++)
        if (!isalnum((unsigned char)*at) && strchr("/._-+@", *at) == NULL)
            return placeholder;
    return word;
}

/* The path of data in a layer is /var/lib/cx-layers/CONTAINER, and then that in the container. */
static void add_layer(cx_buffer *text, const json_t *item)
{
    const char *inside = cx_json_text_or_empty(item, "path");

    for (int slashes = 0; *inside != '\0' && (*inside != '/' || ++slashes < 5);)
        inside++;
    add_name(text, "what the container ", cx_json_text_or_empty(item, "name"));
    add_name(text, " writes to ", inside[0] != '\0' ? inside : "its own layer");
}

char *cx_health_describe_unsaved(const json_t *note)
{
    const json_t *items = json_object_get(note, "items"), *first = json_array_get(items, 0), *item;
    int64_t count = cx_json_int_or_zero(note, "count");
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    size_t at;

    if (first == NULL)
        return NULL;
    json_array_foreach (items, at, item) {
        cx_buffer_add_text(&text, at == 0 ? "no backup has " : ", ");
        if (cx_json_has_text(item, "kind", "layer")) {
            add_layer(&text, item);
            continue;
        }
        add_name(&text, "", cx_json_text_or_empty(item, "path"));
        add_name(&text, " (", cx_json_text_or_empty(item, "kind"));
        add_name(&text, " ", cx_json_text_or_empty(item, "name"));
        cx_buffer_add_text(&text, json_is_true(json_object_get(item, "has_live_files"))
                                      ? "; a copy of its live files is not safe)"
                                      : ")");
    }
    if (count > (int64_t)at)
        cx_buffer_addf(&text, " and %lld more", (long long)count - (long long)at);
    if (cx_json_has_text(first, "kind", "layer")) {
        cx_buffer_addf(&text,
                       ": move that into a volume or, if it needs no backup, run `sudo caxton "
                       "service discover --accept %s`",
                       plain_or(cx_json_text_or_empty(first, "name"), "CONTAINER"));
        return cx_buffer_take_text(&text);
    }
    if (json_is_true(json_object_get(first, "needs_edit")) &&
        json_is_string(json_object_get(first, "service")))
        cx_buffer_addf(&text, ": save it with `caxton edit services/%s`",
                       plain_or(cx_json_text_or_empty(first, "service"), "NAME"));
    else
        cx_buffer_add_text(&text, ": save it with `sudo caxton service discover --add`");
    cx_buffer_addf(&text,
                   " or, if it needs no backup, run `sudo caxton service discover --ignore %s`",
                   plain_or(cx_json_text_or_empty(first, "path"), "PATH"));
    return cx_buffer_take_text(&text);
}

char *cx_health_describe_unsafe(const json_t *note, const char *node_id)
{
    const json_t *items = json_object_get(note, "unsafe"), *first = json_array_get(items, 0);
    const char *node = plain_or(node_id, "NODE");
    const char *given = plain_or(cx_json_text_or_empty(first, "path"),
                                 plain_or(cx_json_text_or_empty(first, "name"), "PATH"));
    cx_buffer text = {0};

    if (first == NULL)
        return NULL;
    add_name(&text, "the database ", cx_json_text_or_empty(first, "name"));
    add_name(&text, " in ", cx_json_text_or_empty(first, "path"));
    cx_buffer_add_text(&text, " has no dump, and a copy of its live files may not open: ");
    if (json_object_get(first, "part_of") != NULL)
        cx_buffer_add_text(&text, "dump it with `sudo caxton service discover --add`, or ");
    else if (json_object_get(first, "unit") != NULL || json_object_get(first, "container") != NULL)
        cx_buffer_addf(&text,
                       "stop it each night for its backup with `sudo caxton service discover "
                       "--node %s --stop %s`, or ",
                       node, given);
    cx_buffer_addf(&text,
                   "accept the risk with `sudo caxton service discover --node %s --accept %s`",
                   node, given);
    if (json_array_size(items) > 1)
        cx_buffer_addf(&text, " (this host has %zu such databases)", json_array_size(items));
    return cx_buffer_take_text(&text);
}

char *cx_health_describe_kept_kit(const json_t *kit)
{
    const char *path = cx_json_text_or_empty(kit, "path");
    cx_buffer text = {0};

    add_name(&text, "the recovery kit is still on this host, and would be lost with it: copy ",
             path);
    cx_buffer_addf(&text, " to a safe place elsewhere, as with scp, and only then run `sudo rm %s`",
                   plain_or(path, "FILE"));
    return cx_buffer_take_text(&text);
}

char *cx_health_doubt_unsaved(const json_t *note, double age_seconds)
{
    const char *problem = json_string_value(json_array_get(json_object_get(note, "problems"), 0));

    if (note == NULL || (problem == NULL && age_seconds <= OLD_SECONDS))
        return NULL;
    return cx_format(
        "it is not known whether all data has a backup (%s): `sudo caxton backup unsaved`",
        problem ?: "this host has not looked lately");
}
