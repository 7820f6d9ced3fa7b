#include "repo/marks.h"

#include <string.h>

#include "base/text.h"
#include "repo/format/line.h"

enum { FORMAT = 1, MARK_MAX = 100 * CX_MARK_OBJECTS_MAX, RANDOM_SIZE = 12 };

static char *make_key(const cx_repo *repo, const char *name)
{
    return cx_repo_key(repo, "v2/marks/%s.json", name);
}

/* Takes the name. */
static cx_mark *add_mark(cx_marks *marks, char *name, int64_t since_ms)
{
    marks->items = cx_realloc(marks->items, marks->count + 1, sizeof *marks->items);
    marks->items[marks->count] = (cx_mark){.name = name, .since_ms = since_ms};
    return &marks->items[marks->count++];
}

static bool add_listed(const cx_object *object, void *arg, cx_err *err)
{
    const char *name = strrchr(object->key, '/') + 1;
    const size_t size = strspn(name, "0123456789abcdef");

    (void)err;
    if (size == 2 * RANDOM_SIZE && strcmp(name + size, ".json") == 0)
        add_mark(arg, cx_strndup(name, size), object->arrived_ms);
    return true;
}

static bool list_marks(cx_repo *repo, cx_marks *marks, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(repo, "v2/marks/");

    return cx_dest_list(repo->dest, prefix, add_listed, marks, err);
}

bool cx_marks_list(cx_repo *repo, cx_list *names, cx_err *err)
{
    CX_AUTO(cx_marks_free) cx_marks marks = {0};

    if (!list_marks(repo, &marks, err))
        return false;
    for (size_t i = 0; i < marks.count; i++)
        cx_list_take(names, CX_TAKE(marks.items[i].name));
    return true;
}

/* A mark that is gone by now has been dealt with. A damaged one names nothing: prune removes it, and marks its objects again. */
static bool read_mark(cx_catalog *catalog, cx_mark *mark, cx_err *err)
{
    CX_AUTO(cx_free) char *key = make_key(catalog->repo, mark->name);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *json = NULL;
    const json_t *item;
    int64_t since_ms;
    size_t at;

    if (!cx_dest_get(catalog->repo->dest, key, MARK_MAX, &text, err))
        return err->code == CX_NOT_FOUND || err->code == CX_TOO_LARGE;
    if (!cx_json_parse(cx_buffer_bytes(&text), MARK_MAX, key, &json, err))
        return true;
    since_ms = cx_json_int_or_zero(json, "since_ms");
    if (since_ms > 0 && since_ms < mark->since_ms)
        mark->since_ms = since_ms;
    json_array_foreach (json_object_get(json, "objects"), at, item) {
        uint8_t name[CX_PACK_NAME_SIZE];
        uint32_t number;

        if (!json_is_string(item) || !cx_from_hex(json_string_value(item), name, sizeof name, err))
            continue;
        number = cx_catalog_add(catalog, name);
        catalog->objects[number].is_marked = true;
        cx_numbers_add(&mark->objects, number);
    }
    return true;
}

bool cx_marks_read(cx_catalog *catalog, cx_marks *marks, cx_err *err)
{
    for (uint32_t i = 1; i < catalog->object_end; i++)
        catalog->objects[i].is_marked = false;
    if (!list_marks(catalog->repo, marks, err))
        return false;
    for (size_t i = 0; i < marks->count; i++)
        if (!read_mark(catalog, &marks->items[i], err))
            return false;
    return true;
}

bool cx_marks_add(cx_catalog *catalog, const uint32_t *objects, size_t count, int64_t since_ms,
                  bool dry_run, cx_marks *marks, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_free) char *name = NULL;
    CX_AUTO(cx_free) char *key = NULL;
    uint8_t random[RANDOM_SIZE];

    cx_random(random, sizeof random);
    name = cx_hex((cx_bytes){random, sizeof random});
    key = make_key(catalog->repo, name);
    cx_line_add_int(&text, "{\"format\":", FORMAT);
    cx_line_add_int(&text, ",\"since_ms\":", since_ms);
    for (size_t i = 0; i < count; i++)
        cx_line_add_hex(&text, i == 0 ? ",\"objects\":[" : ",",
                        (cx_bytes){catalog->objects[objects[i]].name, CX_PACK_NAME_SIZE});
    cx_buffer_add_text(&text, "]}\n");
    if (!dry_run &&
        !cx_dest_put(catalog->repo->dest, key, cx_buffer_bytes(&text), CX_PUT_REPLACE, err))
        return false;
    cx_buffer_add(&add_mark(marks, CX_TAKE(name), since_ms)->objects, objects,
                  count * sizeof *objects);
    return true;
}

bool cx_marks_remove(cx_repo *repo, const char *name, cx_err *err)
{
    CX_AUTO(cx_free) char *key = make_key(repo, name);

    return cx_dest_remove(repo->dest, key, err);
}

void cx_marks_free(cx_marks *marks)
{
    for (size_t i = 0; i < marks->count; i++) {
        cx_free(&marks->items[i].name);
        cx_buffer_free(&marks->items[i].objects);
    }
    cx_free(&marks->items);
    marks->count = 0;
}
