#include "base/json_types.h"

#include <assert.h>
#include <math.h>
#include <string.h>

enum { KEY_SHOWN_MAX = 64 };

/* A line for each schema. As text it needs no relocations, so it costs a program nothing until a line is used. */
__asm__(".pushsection .rodata\n"
        ".hidden json_types_table\n"
        "json_types_table: .incbin \"" CX_TYPES_TABLE "\"\n"
        ".byte 0\n"
        ".popsection");
extern const char json_types_table[] __attribute__((visibility("hidden")));

/* In the name of a line, {id} stands for one part of a path. */
static bool is_line_of(const char *line, const char *name)
{
    while (*line != '\t') {
        if (*line == '{') {
            line += strcspn(line, "/\t");
            name += strcspn(name, "/?");
        } else if (*line++ != *name++) {
            return false;
        }
    }
    return *name == '\0' || *name == '?';
}

static bool is_allowed(const char *letters, const json_t *value)
{
    if (*letters == '\0')
        return true;
    switch (json_typeof(value)) {
    case JSON_OBJECT: return strchr(letters, 'o') != NULL;
    case JSON_ARRAY: return strchr(letters, 'a') != NULL;
    case JSON_STRING: return strchr(letters, 's') != NULL;
    case JSON_INTEGER: return strpbrk(letters, "in") != NULL;
    case JSON_REAL:
        return strpbrk(letters,
                       json_real_value(value) == floor(json_real_value(value)) ? "in" : "n") !=
               NULL;
    case JSON_TRUE:
    case JSON_FALSE: return strchr(letters, 'b') != NULL;
    case JSON_NULL: break;
    }
    return true;
}

static const char *word_of_letter(char letter)
{
    return letter == 'o'   ? "an object"
           : letter == 'a' ? "a list"
           : letter == 's' ? "text"
           : letter == 'i' ? "an integer"
           : letter == 'n' ? "a number"
                           : "true or false";
}

/* Where a value is in its document: a chain on the stack, which becomes text only for an error. */
struct place {
    const struct place *parent; /* NULL: the document itself */
    const char *key;            /* NULL: an item of a list */
    size_t index;
};

static void add_place(cx_buffer *out, const struct place *place)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";

    if (place->parent == NULL)
        return;
    add_place(out, place->parent);
    if (place->key == NULL) {
        cx_buffer_addf(out, "[%zu]", place->index);
        return;
    }

    /* The keys of a map are the peer's choice. */
    size_t size = strspn(place->key, plain);

    cx_buffer_addf(out, "%s%.*s%s", out->size > 0 ? "." : "",
                   size < KEY_SHOWN_MAX ? (int)size : KEY_SHOWN_MAX, place->key,
                   place->key[size] != '\0' ? "…" : "");
}

static bool fail_at(const struct place *place, const char *letters, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    add_place(&text, place);
    cx_buffer_add_text(&text, place->parent == NULL ? "the document is not " : " is not ");
    for (const char *letter = letters; *letter != '\0'; letter++)
        cx_buffer_addf(&text, "%s%s", letter == letters ? "" : " or ", word_of_letter(*letter));
    return cx_fail(err, CX_PROTOCOL, "%s", (const char *)text.data);
}

/* It goes no deeper than the type, whatever the depth of the value. */
static bool check_value(const json_t *type, const json_t *value, const struct place *place,
                        cx_err *err)
{
    const char *letters =
        json_is_string(type) ? json_string_value(type) : cx_json_text_or_empty(type, "is");
    const json_t *fields = json_object_get(type, "fields");
    const char *key;
    json_t *inner;
    size_t index;

    if (!is_allowed(letters, value))
        return fail_at(place, letters, err);
    if (!json_is_object(type))
        return true;
    json_array_foreach (value, index, inner)
        if (!check_value(json_object_get(type, "items"), inner, &(struct place){place, NULL, index},
                         err))
            return false;
    json_object_foreach ((json_t *)value, key, inner) {
        const json_t *named = json_object_get(fields, key);

        if (!check_value(named != NULL ? named : json_object_get(type, "rest"), inner,
                         &(struct place){place, key, 0}, err))
            return false;
    }
    return true;
}

static void drop_relayed(const json_t *type, json_t *value)
{
    const json_t *fields = json_object_get(type, "fields");
    bool is_relayed = json_is_true(json_object_get(type, "relayed"));
    const char *key;
    json_t *inner;
    size_t index;
    void *next;
    cx_err ignored;

    if (!json_is_object(type))
        return;
    json_array_foreach (value, index, inner)
        drop_relayed(json_object_get(type, "items"), inner);
    json_object_foreach_safe(value, next, key, inner)
    {
        if (!is_relayed)
            drop_relayed(json_object_get(fields, key), inner);
        else if (!check_value(json_object_get(fields, key), inner, &(struct place){0}, &ignored))
            json_object_del(value, key);
    }
}

static json_t *parse_types(cx_json_types types)
{
    json_t *type =
        json_loadb((const char *)types.text.data, types.text.size, JSON_DECODE_ANY, NULL);

    assert(type != NULL);
    return type;
}

cx_json_types cx_json_types_find(const char *name)
{
    for (const char *line = json_types_table, *end; (end = strchr(line, '\n')) != NULL;
         line = end + 1)
        if (is_line_of(line, name)) {
            const char *text = strchr(line, '\t') + 1;

            return (cx_json_types){{(const uint8_t *)text, (size_t)(end - text)}};
        }
    return (cx_json_types){0};
}

cx_json_types cx_json_types_of_command(const char *program, const char *command)
{
    CX_AUTO(cx_free) char *name = cx_format("%s-%s", program, command);

    for (char *space = name; (space = strchr(space, ' ')) != NULL;)
        *space = '-';
    return cx_json_types_find(name);
}

bool cx_json_types_check(cx_json_types types, const json_t *document, cx_err *err)
{
    if (types.text.size == 0)
        return true;

    CX_AUTO(cx_json_free) json_t *type = parse_types(types);

    return check_value(type, document, &(struct place){0}, err);
}

bool cx_json_types_admit(cx_json_types types, json_t *answer, cx_err *err)
{
    cx_err ignored;

    if (cx_json_types_check(types, answer, &ignored))
        return true;

    CX_AUTO(cx_json_free) json_t *type = parse_types(types);

    drop_relayed(type, answer);
    return check_value(type, answer, &(struct place){0}, err);
}

bool cx_json_types_check_text(cx_json_types types, cx_bytes text, cx_err *err)
{
    if (types.text.size == 0)
        return true;
    if (text.size > CX_JSON_DOCUMENT_MAX)
        return cx_fail(err, CX_PROTOCOL, "it has more than %d bytes", CX_JSON_DOCUMENT_MAX);

    CX_AUTO(cx_json_free) json_t *type = parse_types(types);

    for (size_t at = 0; at < text.size;) {
        if (memchr(" \t\r\n", text.data[at], 4) != NULL) {
            at++;
            continue;
        }

        json_error_t error;
        /* Of two equal keys, another parser may take the other one. */
        CX_AUTO(cx_json_free)
        json_t *document = json_loadb((const char *)text.data + at, text.size - at,
                                      JSON_REJECT_DUPLICATES | JSON_DISABLE_EOF_CHECK, &error);

        if (document == NULL)
            return cx_fail(err, CX_PROTOCOL, "it is not JSON at byte %zu",
                           at + (size_t)error.position);
        if (!check_value(type, document, &(struct place){0}, err))
            return false;
        at += (size_t)error.position;
    }
    return true;
}
