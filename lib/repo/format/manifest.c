#include "repo/format/manifest.h"

#include <inttypes.h>
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "repo/format/line.h"

const char cx_manifest_files[] = "files", cx_manifest_streams[] = "streams",
           cx_manifest_description[] = "description";

/* In JSON without blanks this can only be a key: within a text the quotes would be escaped. */
static const char segments_key[] = "\"segments\":[";

static const int64_t bytes_max = INT64_C(1) << 53; /* what every JSON reader can hold */

bool cx_check_backup_id(const char *id, cx_err *err)
{
    size_t size = strnlen(id, CX_BACKUP_ID_MAX + 1);

    if (size == 0 || size > CX_BACKUP_ID_MAX || id[0] < '0' || id[0] > '9' ||
        strspn(id, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-") != size)
        return cx_fail(err, CX_INVALID, "no backup has an id like \"%.40s\"", id);
    return true;
}

/* RFC 3339 without what separates: "2025-11-23T02:00:00.123Z" -> "20251123T020000Z". */
char *cx_backup_id(int64_t wall_ms, const char *node_id, const char *type, uint16_t random)
{
    char text[CX_TIME_TEXT_SIZE];
    char stamp[CX_TIME_TEXT_SIZE];
    size_t size = 0;

    for (const char *at = cx_time_text(wall_ms - wall_ms % 1000, text); *at != '\0'; at++)
        if (*at != '-' && *at != ':')
            stamp[size++] = *at;
    stamp[size] = '\0';
    return cx_format("%s-%s-%s-%04x", stamp, node_id, type, random);
}

char *cx_backup_name(const char *id, const char *node_id)
{
    const size_t start = strlen("20251123T020000Z-");
    size_t size = strlen(node_id);
    const char *from = id + start + size;
    const char *end = strrchr(id, '-'); /* before the random digits, then before the type */

    if (strnlen(id, start + size) < start + size || memcmp(id + start, node_id, size) != 0 ||
        *from != '-')
        return NULL;
    while (end > from && *--end != '-')
        ;
    return end > from ? cx_strndup(from + 1, (size_t)(end - from) - 1) : NULL;
}

bool cx_backup_id_time(const char *id, int64_t *wall_ms)
{
    const size_t size = strlen("20251123T020000Z");
    CX_AUTO(cx_free) char *text = NULL;
    cx_err ignored;

    if (strnlen(id, size) < size)
        return false;
    text = cx_format("%.4s-%.2s-%.5s:%.2s:%.3s", id, id + 4, id + 6, id + 11, id + 13);
    return cx_time_parse(text, wall_ms, &ignored);
}

bool cx_backup_is_full(const char *id)
{
    const char *last = strrchr(id, '-');
    size_t size = strlen("-full");

    return last != NULL && (size_t)(last - id) > size && memcmp(last - size, "-full", size) == 0;
}

bool cx_backup_is_interim(const char *id)
{
    return cx_ends_with(id, "-incremental-0000");
}

void cx_manifest_free(cx_manifest **owner)
{
    cx_manifest *manifest = CX_TAKE(*owner);

    if (manifest == NULL)
        return;
    for (size_t i = 0; i < manifest->component_count; i++) {
        cx_free(&manifest->components[i].name);
        cx_free(&manifest->components[i].segments);
        cx_buffer_free(&manifest->components[i].lists);
        cx_buffer_free(&manifest->components[i].uses);
    }
    cx_free(&manifest->components);
    cx_free(&manifest->indexes);
    cx_free(&manifest->id);
    cx_free(&manifest->type);
    cx_free(&manifest->parent);
    cx_free(&manifest->cluster);
    cx_free(&manifest->node_id);
    cx_free(&manifest->version);
    cx_free(&manifest->sealed_paths);
    cx_free(&manifest->missing_paths.sealed);
    cx_free(&manifest->missing_paths.mark);
    cx_free(&manifest->followed_by);
    cx_free(&manifest);
}

/* ---- writing */

static json_t *hex_to_json(const uint8_t *bytes, size_t size)
{
    CX_AUTO(cx_free) char *text = cx_hex((cx_bytes){bytes, size});

    return json_string(text);
}

static json_t *segment_to_json(const cx_segment *segment)
{
    return json_pack("{s:o, s:I, s:I, s:o}", "id", hex_to_json(segment->id, sizeof segment->id),
                     "size", (json_int_t)segment->size, "stored_bytes",
                     (json_int_t)segment->stored_bytes, "sha256",
                     hex_to_json(segment->sha256, sizeof segment->sha256));
}

static json_t *component_to_json(const cx_manifest_component *component, bool as_shown)
{
    json_t *list = json_array();
    json_t *json = json_pack("{s:s, s:I, s:I, s:o}", "name", component->name, "files",
                             (json_int_t)component->files, "bytes", (json_int_t)component->bytes,
                             as_shown ? "segments" : "lists", list);
    CX_AUTO(cx_free) char *uses = NULL;

    for (size_t i = 0; as_shown && i < component->segment_count; i++)
        json_array_append_new(list, segment_to_json(&component->segments[i]));
    if (as_shown)
        return json;
    for (size_t at = 0; at < component->lists.size; at += sizeof(cx_piece_id))
        json_array_append_new(list, hex_to_json(component->lists.data + at, sizeof(cx_piece_id)));
    uses = cx_base64(cx_buffer_bytes(&component->uses));
    json_object_set_new(json, "packs", json_integer(component->object_count));
    json_object_set_new(json, "stored_bytes", json_integer(component->stored_bytes));
    json_object_set_new(json, "uses", json_string(uses));
    return json;
}

static json_t *missing_to_json(const cx_manifest_missing *missing)
{
    if (missing->sealed == NULL)
        return NULL;
    return json_pack("{s:s, s:s, s:o, s:I}", "sealed", missing->sealed, "mark", missing->mark,
                     "since", cx_json_time(missing->since_ms), "others",
                     (json_int_t)missing->others);
}

json_t *cx_recipients_to_json(const cx_age_recipients *recipients)
{
    json_t *list = json_array();

    for (size_t i = 0; i < recipients->count; i++) {
        CX_AUTO(cx_free) char *text = cx_age_recipient_text(recipients->keys[i]);

        json_array_append_new(list, json_string(text));
    }
    return list;
}

json_t *cx_manifest_to_json(const cx_manifest *manifest, bool as_shown)
{
    json_t *components = json_array(), *indexes = manifest->format > 1 ? json_array() : NULL;
    json_t *index = NULL;

    for (size_t i = 0; i < manifest->component_count; i++)
        json_array_append_new(components, component_to_json(&manifest->components[i], as_shown));
    for (size_t i = 0; i < manifest->index_count; i++)
        json_array_append_new(
            indexes, json_pack("{s:o, s:I, s:I}", "sha256",
                               hex_to_json(manifest->indexes[i].name, CX_PACK_NAME_SIZE),
                               "stored_bytes", (json_int_t)manifest->indexes[i].stored_bytes,
                               "pieces", (json_int_t)manifest->indexes[i].piece_count));
    if (as_shown)
        index = json_pack("{s:I, s:I, s:o}", "size", (json_int_t)manifest->index.size,
                          "stored_bytes", (json_int_t)manifest->index.stored_bytes, "sha256",
                          hex_to_json(manifest->index.sha256, sizeof manifest->index.sha256));
    return json_pack(
        "{s:i, s:s, s:s, s:s?, s:s, s:s, s:s, s:o, s:I, s:I, s:I, s:o, s:o, s:o*, s:o*, s:s*, "
        "s:o*, s:s*, s:o*}",
        "format", manifest->format, "id", manifest->id, "type", manifest->type, "parent",
        manifest->parent, "cluster", manifest->cluster, "node_id", manifest->node_id, "version",
        manifest->version, "created_at", cx_json_time(manifest->created_ms), "files",
        (json_int_t)manifest->files, "bytes", (json_int_t)manifest->bytes, "missing",
        (json_int_t)manifest->missing, "recipients", cx_recipients_to_json(&manifest->recipients),
        "components", components, "index", index, "indexes", indexes, "sealed_paths",
        manifest->sealed_paths, "interim", manifest->is_interim ? json_true() : NULL, "followed_by",
        manifest->followed_by, "missing_paths", missing_to_json(&manifest->missing_paths));
}

/* ---- reading */

static bool need_hex(const json_t *object, const char *where, const char *key, uint8_t *bytes,
                     size_t size, cx_err *err)
{
    cx_scan scan = {0};

    if (!cx_json_need_text(object, where, key, &scan.at, err))
        return false;
    /* Lower case only: it is a file's name. */
    for (size_t i = 0; i < size; i++)
        bytes[i] = cx_scan_byte(&scan);
    if (scan.failed || *scan.at != '\0')
        return cx_fail(err, CX_INVALID, "%s.%s: not %zu lower-case hex digits", where, key,
                       2 * size);
    return true;
}

static bool parse_segment(const json_t *json, const char *where, cx_segment *segment, cx_err *err)
{
    return need_hex(json, where, "id", segment->id, sizeof segment->id, err) &&
           need_hex(json, where, "sha256", segment->sha256, sizeof segment->sha256, err) &&
           cx_json_need_int(json, where, "size", 0, CX_SEGMENT_MAX, &segment->size, err) &&
           cx_json_need_int(json, where, "stored_bytes", 0, CX_SEGMENT_STORED_MAX,
                            &segment->stored_bytes, err);
}

/* Lists of segments that are exactly as releases wrote them are taken out of the text before it is parsed: as a
 * tree they would need ten times the memory and time. The list's number stands in for it. */
struct lists {
    cx_manifest_component items[CX_MANIFEST_COMPONENTS_MAX]; /* only their segments */
    size_t count;
};

static void free_lists(struct lists *lists)
{
    for (size_t i = 0; i < lists->count; i++)
        cx_free(&lists->items[i].segments);
}

/* Takes one segment and the comma or bracket behind it. */
static bool scan_segment(cx_bytes *rest, cx_segment *segment)
{
    char copy[256] = "";
    cx_scan scan = {.at = copy};
    uint64_t size, stored_bytes;

    memcpy(copy, rest->data, rest->size < sizeof copy ? rest->size : sizeof copy - 1);
    cx_scan_hex(&scan, "{\"id\":", segment->id, sizeof segment->id);
    size = cx_scan_number(&scan, ",\"size\":");
    stored_bytes = cx_scan_number(&scan, ",\"stored_bytes\":");
    cx_scan_hex(&scan, ",\"sha256\":", segment->sha256, sizeof segment->sha256);
    cx_scan_text(&scan, "}");
    if (scan.failed || size > CX_SEGMENT_MAX || stored_bytes > CX_SEGMENT_STORED_MAX ||
        (*scan.at != ',' && *scan.at != ']'))
        return false;
    segment->size = (int64_t)size;
    segment->stored_bytes = (int64_t)stored_bytes;
    *rest =
        (cx_bytes){rest->data + (scan.at - copy) + 1, rest->size - (size_t)(scan.at - copy) - 1};
    return true;
}

/* Takes a list up to its closing bracket, or nothing. */
static bool scan_list(cx_bytes *text, cx_manifest_component *list)
{
    cx_bytes rest = *text;

    for (size_t capacity = 0; list->segment_count < CX_MANIFEST_SEGMENTS_MAX;) {
        if (list->segment_count == capacity) {
            capacity = 2 * capacity + 16;
            list->segments = cx_realloc(list->segments, capacity, sizeof *list->segments);
        }
        if (!scan_segment(&rest, &list->segments[list->segment_count++]))
            break;
        if (rest.data[-1] == ']') {
            *text = rest;
            return true;
        }
    }
    cx_free(&list->segments);
    list->segment_count = 0;
    return false;
}

static void take_lists(cx_bytes text, struct lists *lists, cx_buffer *outline)
{
    const size_t key_size = strlen(segments_key);

    for (const uint8_t *key;
         text.size > 0 && lists->count < CX_COUNT(lists->items) &&
         (key = memmem(text.data, text.size, segments_key, key_size)) != NULL;) {
        size_t size = (size_t)(key - text.data) + key_size;

        cx_buffer_add(outline, text.data, size - 1);
        text = (cx_bytes){text.data + size, text.size - size};
        if (scan_list(&text, &lists->items[lists->count]))
            cx_buffer_addf(outline, "%zu ", lists->count++);
        else
            cx_buffer_add_text(outline, "[");
    }
    cx_buffer_add(outline, text.data, text.size);
}

static bool need_id(const json_t *object, const char *where, const char *key, char **to,
                    cx_err *err)
{
    const char *text = NULL;

    if (!cx_json_need_text(object, where, key, &text, err) || !cx_check_id(key, text, err))
        return false;
    *to = cx_strdup(text);
    return true;
}

static bool parse_pieces(const json_t *json, const char *where, cx_manifest_component *component,
                         cx_err *err)
{
    const json_t *lists = json_object_get(json, "lists"), *list;
    const char *uses = NULL;
    size_t at;

    if (!json_is_array(lists))
        return cx_fail(err, CX_INVALID, "%s.lists: not a list", where);
    json_array_foreach (lists, at, list) {
        cx_piece_id id;

        if (!json_is_string(list) ||
            !cx_from_hex(json_string_value(list), id.bytes, sizeof id.bytes, err))
            return cx_fail(err, CX_INVALID, "%s.lists[%zu]: not an id", where, at);
        cx_buffer_add(&component->lists, &id, sizeof id);
    }
    return cx_json_need_int(json, where, "packs", 0, CX_MANIFEST_PIECES_MAX,
                            &component->object_count, err) &&
           cx_json_need_int(json, where, "stored_bytes", 0, bytes_max, &component->stored_bytes,
                            err) &&
           cx_json_need_text(json, where, "uses", &uses, err) &&
           cx_from_base64(uses, CX_JSON_DOCUMENT_MAX, &component->uses, err);
}

static bool parse_component(const json_t *json, size_t number, int format, struct lists *lists,
                            cx_manifest_component *component, cx_err *err)
{
    CX_AUTO(cx_free) char *where = cx_format("components[%zu]", number);
    const json_t *segments = json_object_get(json, "segments");
    size_t count = json_array_size(segments), list = (size_t)json_integer_value(segments);

    if (!need_id(json, where, "name", &component->name, err) ||
        !cx_json_need_int(json, where, "files", 0, bytes_max, &component->files, err) ||
        !cx_json_need_int(json, where, "bytes", 0, bytes_max, &component->bytes, err))
        return false;
    if (format > 1)
        return parse_pieces(json, where, component, err);
    if (json_is_integer(segments) && list < lists->count && lists->items[list].segments != NULL) {
        component->segments = CX_TAKE(lists->items[list].segments);
        component->segment_count = lists->items[list].segment_count;
        return true;
    }
    if (!json_is_array(segments))
        return cx_fail(err, CX_INVALID, "%s.segments: not a list", where);
    component->segments = cx_alloc(count + 1, sizeof *component->segments);
    for (; component->segment_count < count; component->segment_count++)
        if (!parse_segment(json_array_get(segments, component->segment_count), where,
                           &component->segments[component->segment_count], err))
            return cx_wrap(err, "segment %zu", component->segment_count);
    return true;
}

static bool parse_components(const json_t *json, struct lists *lists, cx_manifest *manifest,
                             cx_err *err)
{
    const json_t *components = json_object_get(json, "components");
    size_t count = json_array_size(components);

    if (!json_is_array(components) || count > CX_MANIFEST_COMPONENTS_MAX)
        return cx_fail(err, CX_INVALID, "components: not a list of at most %d",
                       CX_MANIFEST_COMPONENTS_MAX);
    manifest->components = cx_alloc(count + 1, sizeof *manifest->components);
    for (size_t i = 0; i < count; i++) {
        manifest->component_count++;
        if (!parse_component(json_array_get(components, i), i, manifest->format, lists,
                             &manifest->components[i], err))
            return false;
        manifest->components[i].object_count += (int64_t)manifest->components[i].segment_count;
        for (size_t j = 0; j < manifest->components[i].segment_count; j++)
            manifest->components[i].stored_bytes +=
                manifest->components[i].segments[j].stored_bytes;
        for (size_t j = 0; j < i; j++)
            if (strcmp(manifest->components[j].name, manifest->components[i].name) == 0)
                return cx_fail(err, CX_INVALID, "component %s is listed twice",
                               manifest->components[i].name);
    }
    return true;
}

static bool parse_index(const json_t *json, cx_segment *index, cx_err *err)
{
    const json_t *object = json_object_get(json, "index");

    if (!json_is_object(object))
        return cx_fail(err, CX_INVALID, "index is missing");
    return need_hex(object, "index", "sha256", index->sha256, sizeof index->sha256, err) &&
           cx_json_need_int(object, "index", "size", 0, bytes_max, &index->size, err) &&
           cx_json_need_int(object, "index", "stored_bytes", 0, bytes_max, &index->stored_bytes,
                            err);
}

static bool parse_indexes(const json_t *json, cx_manifest *manifest, cx_err *err)
{
    const json_t *indexes = json_object_get(json, "indexes");
    int64_t room = CX_MANIFEST_PIECES_MAX;

    if (!json_is_array(indexes))
        return cx_fail(err, CX_INVALID, "indexes: not a list");
    manifest->index_count = json_array_size(indexes);
    manifest->indexes = cx_alloc(manifest->index_count + 1, sizeof *manifest->indexes);
    for (size_t i = 0; i < manifest->index_count; room -= manifest->indexes[i++].piece_count) {
        const json_t *object = json_array_get(indexes, i);
        cx_manifest_index *index = &manifest->indexes[i];

        if (!need_hex(object, "indexes", "sha256", index->name, sizeof index->name, err) ||
            !cx_json_need_int(object, "indexes", "stored_bytes", 1, CX_PACK_STORED_MAX,
                              &index->stored_bytes, err) ||
            !cx_json_need_int(object, "indexes", "pieces", 1, room, &index->piece_count, err))
            return false;
    }
    return true;
}

bool cx_recipients_parse(const json_t *document, cx_age_recipients *recipients, cx_err *err)
{
    size_t at;
    const json_t *recipient;

    json_array_foreach (json_object_get(document, "recipients"), at, recipient)
        if (!json_is_string(recipient) ||
            !cx_age_add_recipient(recipients, json_string_value(recipient), err))
            return cx_fail(err, CX_INVALID, "recipients[%zu] is not an age recipient", at);
    return true;
}

static bool parse_missing(const json_t *json, cx_manifest_missing *missing, cx_err *err)
{
    static const char where[] = "missing_paths";
    const json_t *object = json_object_get(json, where);
    const char *sealed = NULL, *mark = NULL, *since = NULL;

    if (object == NULL)
        return true;
    if (!cx_json_need_text(object, where, "sealed", &sealed, err) ||
        !cx_json_need_text(object, where, "mark", &mark, err) ||
        !cx_json_need_text(object, where, "since", &since, err))
        return false;
    missing->sealed = cx_strdup(sealed);
    missing->mark = cx_strdup(mark);
    return cx_time_parse(since, &missing->since_ms, err) &&
           cx_json_need_int(object, where, "others", 0, bytes_max, &missing->others, err);
}

static bool parse_head(const json_t *json, cx_manifest *manifest, cx_err *err)
{
    const char *id = NULL, *parent = NULL, *created_at = NULL;
    int64_t format = 0;

    if (!json_is_object(json))
        return cx_fail(err, CX_MALFORMED, "not an object");
    if (!cx_json_need_int(json, "manifest", "format", 1, INT32_MAX, &format, err))
        return false;
    if (format > CX_MANIFEST_FORMAT) {
        cx_fail(err, CX_CONFIG, "it has format %" PRId64 ", this program knows up to %d", format,
                CX_MANIFEST_FORMAT);
        return cx_hint(err, "a newer release wrote it: use that release");
    }
    if (!cx_json_need_text(json, "manifest", "id", &id, err) || !cx_check_backup_id(id, err) ||
        !cx_json_get_text(json, "manifest", "parent", &parent, err) ||
        (parent != NULL && !cx_check_backup_id(parent, err)) ||
        !cx_json_need_text(json, "manifest", "created_at", &created_at, err) ||
        !cx_time_parse(created_at, &manifest->created_ms, err))
        return false;
    manifest->format = (int)format;
    manifest->id = cx_strdup(id);
    manifest->parent = cx_strdup(parent);
    manifest->sealed_paths = cx_strdup(json_string_value(json_object_get(json, "sealed_paths")));
    manifest->is_interim = json_is_true(json_object_get(json, "interim"));
    manifest->followed_by = cx_strdup(json_string_value(json_object_get(json, "followed_by")));
    return need_id(json, "manifest", "type", &manifest->type, err) &&
           need_id(json, "manifest", "cluster", &manifest->cluster, err) &&
           need_id(json, "manifest", "node_id", &manifest->node_id, err) &&
           need_id(json, "manifest", "version", &manifest->version, err) &&
           cx_json_need_int(json, "manifest", "files", 0, bytes_max, &manifest->files, err) &&
           cx_json_need_int(json, "manifest", "bytes", 0, bytes_max, &manifest->bytes, err) &&
           cx_json_get_int(json, "manifest", "missing", 0, bytes_max, &manifest->missing, err) &&
           parse_missing(json, &manifest->missing_paths, err) &&
           cx_recipients_parse(json, &manifest->recipients, err);
}

bool cx_manifest_parse(cx_bytes text, const char *name, cx_manifest **manifest, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(cx_manifest_free) cx_manifest *new_manifest = cx_alloc(1, sizeof *new_manifest);
    CX_AUTO(free_lists) struct lists lists = {0};
    CX_AUTO(cx_buffer_free) cx_buffer outline = {0};

    if (text.size > CX_MANIFEST_MAX)
        return cx_fail(err, CX_TOO_LARGE, "%s: more than %d bytes", name, CX_MANIFEST_MAX);
    take_lists(text, &lists, &outline);
    if (!cx_json_parse(cx_buffer_bytes(&outline), CX_JSON_DOCUMENT_MAX, name, &json, err))
        return false;
    if (!parse_head(json, new_manifest, err) ||
        !parse_components(json, &lists, new_manifest, err) ||
        !(new_manifest->format == 1 ? parse_index(json, &new_manifest->index, err)
                                    : parse_indexes(json, new_manifest, err)))
        return cx_wrap(err, "%s", name);
    if (strcmp(new_manifest->type, "full") != 0 && strcmp(new_manifest->type, "incremental") != 0)
        return cx_fail(err, CX_INVALID, "%s: type is neither full nor incremental", name);
    *manifest = CX_TAKE(new_manifest);
    return true;
}

const cx_manifest_component *cx_manifest_find(const cx_manifest *manifest, const char *component)
{
    for (size_t i = 0; i < manifest->component_count; i++)
        if (strcmp(manifest->components[i].name, component) == 0)
            return &manifest->components[i];
    return NULL;
}
