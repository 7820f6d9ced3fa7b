#include "cli/ids.h"

#include <regex.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"

#define ULID "^[0-9A-Z]{26}$"

/* clang-format off */
const cx_id_kind cx_id_kinds[] = {
    {"node", "cx-gossip members", "members nodes hosts pings", "node_id api_addr", "addr api_addr", "", NULL, false},
    {"agent", "cx-agents list", "agents queues", "id agent", "placement restarts agent", "node_id:node", NULL, false},
    {"message", "cx-queue messages list", "messages", "message_id", "message_id", "node_id:node", "^[A-Za-z0-9._:-]+$", false},
    {"conversation", "cx-queue messages list", "messages", "conversation_id", "message_id", "", "^[^[:cntrl:]]+$", false},
    {"backup", "cx-backup list", "backups destinations copied", "id", "arrived_at components segments stored_bytes rpo_seconds restored",
     "dest:repo repo:repo cluster:cluster node_id:node-id", "^[0-9][A-Za-z0-9._-]*$", true},
    {"alert", "cx-health alerts", "alerts", "name", "severity", "subject:subject", NULL, false},
    /* The status lists checks and silences, and the first kind that fits names it. */
    {"check", "cx-health all", "checks", "name", "scope", "", NULL, false},
    {"silence", "cx-health alerts", "silences", "id", "ends_at", "", ULID, true},
    {"certificate", "cx-ca list", "certificates items", "serial", "not_after", "", "^[0-9A-Fa-f:]{16,}$", true},
    {"operator", "cx-ca list", "certificates", "operator", "operator", "", "^[^[:cntrl:]]+$", false},
    {"token", "cx-ca token list", "tokens", "id", "url", "", ULID, true},
    {"lock", "cx-lock list", "leases", "name", "fence", "", NULL, false},
    {"job", "cx-runs jobs", "jobs", "name", "schedule", "", NULL, false},
    {"service", "cx-config services", "services checks jobs", "service name", "service units origin", "", NULL, false},
    {"version", "cx-config history", "versions", "version", "changes", "", "^([0-9]+|[0-9a-f]{64})$", true},
    {"key", "cx-gossip keys list", "", "key_id", "key_id", "", "^[0-9a-f]{16}$", true},
    {"run", "caxton runs", "runs", "id run_id", "ended_at run_id", "", "^[0-9]{8}T[A-Za-z0-9._-]+$", true},
    {"job or service", "cx-runs jobs", "jobs services checks", "service name", "schedule service units origin", "", NULL, false},
    {0},
};
/* clang-format on */

struct reader {
    const cx_ids_query *query;
    regex_t pattern;
    json_t *found, *seen;
    size_t count; /* with those that come twice, which take as long to read */
};

static void close_reader(struct reader *reader)
{
    regfree(&reader->pattern);
    cx_json_free(&reader->found);
    cx_json_free(&reader->seen);
}

/* The value of the first of these keys that the object has, and that is not null or "". */
static json_t *find_field(const json_t *object, const char *keys, bool needs_array)
{
    for (size_t size; (size = strcspn(keys, " ")) > 0; keys += size + (keys[size] == ' ')) {
        CX_AUTO(cx_free) char *key = cx_strndup(keys, size);
        json_t *value = json_object_get(object, key);

        if (needs_array ? json_is_array(value)
                        : value != NULL && !json_is_null(value) &&
                              (!json_is_string(value) || json_string_length(value) > 0))
            return value;
    }
    return NULL;
}

/* Adds the hint for input of another kind, if there is a better one than the kind's listing. Returns false. */
static bool hint_at_selection(const cx_id_kind *given, const cx_id_kind *wanted, cx_err *err)
{
    if (strcmp(given->name, "check") != 0 || strcmp(wanted->name, "node") != 0)
        return false;
    return cx_hint(err, "pick their nodes: jq '.checks[] | select(.status == \"critical\").node_id "
                        "| values'");
}

/* Many things have an `id`, a `name` or a `node_id`. A command must not take one for another. */
static bool check_kind(const cx_ids_query *query, const json_t *object, cx_err *err)
{
    const cx_id_kind *kind = query->kind;

    if (find_field(object, kind->marks, false) != NULL ||
        (query->takes_hosted && find_field(object, kind->fields, false) != NULL))
        return true;
    for (const cx_id_kind *other = cx_id_kinds; other->name != NULL; other++)
        if (find_field(object, other->marks, false) != NULL)
            return query->takes_hosted ||
                   cx_fail(err, CX_INVALID, "this %s is no %s", other->name, kind->name) ||
                   hint_at_selection(other, kind, err);
    for (const cx_id_kind *other = cx_id_kinds; other->name != NULL; other++) {
        CX_AUTO(cx_free) char *list = cx_strndup(other->lists, strcspn(other->lists, " "));

        if (find_field(object, list, true) != NULL)
            return cx_fail(err, CX_INVALID, "this is a list of %s, not of %ss", list, kind->name) ||
                   hint_at_selection(other, kind, err);
    }
    return true;
}

static bool check_id(const struct reader *reader, const char *id, cx_err *err)
{
    const cx_id_kind *kind = reader->query->kind;
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port;

    if (strcmp(kind->name, "node") == 0 && strchr(id, ':') != NULL)
        return cx_parse_host_port(id, 0, &host, &port, err);
    if (kind->pattern == NULL)
        return cx_check_id(kind->name, id, err);
    return regexec(&reader->pattern, id, 0, NULL, 0) == 0 ||
           cx_fail(err, CX_INVALID, "no %s has an id like \"%.40s\"", kind->name, id);
}

/* Adds {OPTION: value} to `place`. A bad value must fail here: later, other ids have had their turn. */
static bool find_place(const cx_ids_query *query, const json_t *item, const json_t *document,
                       json_t *place, cx_err *err)
{
    char field[32], option[32];
    int size;

    for (const char *rest = query->kind->places;
         query->options != NULL && sscanf(rest, " %31[^:]:%31s%n", field, option, &size) == 2;
         rest += size) {
        json_t *own = find_field(item, field, false);
        json_t *value = own != NULL ? own : find_field(document, field, false);

        if (value == NULL || !cx_list_has(query->options, option) ||
            json_object_get(place, option) != NULL)
            continue;
        if (!json_is_string(value))
            return cx_fail(err, CX_INVALID, "\"%s\" must be a string", field);
        if ((strcmp(field, "node_id") == 0 || strcmp(field, "cluster") == 0) &&
            !cx_check_id(field, json_string_value(value), err))
            return false;
        json_object_set(place, option, value);
    }
    return true;
}

static bool takes_services(const cx_id_kind *kind)
{
    return strstr(kind->name, "service") != NULL;
}

/* What the item does not say, the document around it may: a new backup has one id for all destinations. */
static bool add_item(struct reader *reader, json_t *item, const json_t *document, cx_err *err)
{
    const cx_id_kind *kind = reader->query->kind;
    const json_t *id = json_is_object(item) ? find_field(item, kind->fields, false) : item;

    if (++reader->count > CX_IDS_MAX)
        return cx_fail(err, CX_TOO_LARGE, "more than %d %ss", CX_IDS_MAX, kind->name);
    if (takes_services(kind) && cx_json_has_text(item, "scope", "service") &&
        json_object_get(item, "service") == NULL)
        return true; /* a check of `caxton services` about a host, such as one that is silent */
    if (cx_starts_with(kind->name, "job") && json_object_get(item, "schedule") != NULL)
        id = json_object_get(item, "name"); /* and not its service */
    if (cx_json_has_text(item, "kind", kind->name) &&
        json_object_get(item, "serial") != NULL) /* whose certificate it is */
        id = json_object_get(item, "name");
    else if (!check_kind(reader->query, item, err))
        return false;
    if (id == NULL && strcmp(kind->name, "backup") == 0)
        id = json_object_get(document, "id");
    if (id == NULL && strcmp(kind->name, "conversation") == 0 &&
        find_field(item, kind->marks, false))
        return true; /* a message that is in none */
    if (id == NULL && json_object_get(item, "error") != NULL)
        return cx_fail(err, CX_INVALID, "the command before has failed: %s",
                       cx_json_text_or_empty(json_object_get(item, "error"), "message"));
    if ((reader->query->needs_objects && id == item) ||
        !(json_is_string(id) || (json_is_integer(id) && strcmp(kind->name, "version") == 0)))
        return cx_fail(err, CX_INVALID, "this names no %s: it has no \"%.*s\"", kind->name,
                       (int)strcspn(kind->fields, " "), kind->fields);

    CX_AUTO(cx_free)
    char *text = json_is_string(id) ? cx_strdup(json_string_value(id))
                                    : cx_format("%lld", (long long)json_integer_value(id));
    CX_AUTO(cx_json_free)
    json_t *entry = json_pack("{s:o, s:{}}", "id", cx_json_text(text), "place");
    CX_AUTO(cx_free) char *key = NULL;

    if (!check_id(reader, text, err) ||
        !find_place(reader->query, item, document, json_object_get(entry, "place"), err))
        return false;
    key = cx_json_line(entry);
    if (json_object_get(reader->seen, key) != NULL)
        return true;
    json_object_set_new(reader->seen, key, json_true());
    json_object_set(entry, "item", item);
    json_array_append(reader->found, entry);
    return true;
}

static bool add_document(struct reader *reader, json_t *document, cx_err *err);

/* Adds the other backups of a whole host: `create` prints those of the services below the node's. */
static bool add_service_backups(struct reader *reader, const json_t *document, cx_err *err)
{
    const json_t *unsaved = json_array_get(json_object_get(document, "unsaved_services"), 0);
    json_t *service;
    size_t at;

    if (unsaved != NULL && reader->query->needs_input)
        return cx_fail(err, CX_INVALID, "the command before has not saved %s",
                       cx_json_text_or_empty(unsaved, "name")) ||
               cx_hint(err, "%s", cx_json_text_or_empty(unsaved, "reason"));
    json_array_foreach (json_object_get(document, "services"), at, service)
        if (!add_document(reader, service, err))
            return false;
    return true;
}

static bool add_document(struct reader *reader, json_t *document, cx_err *err)
{
    const cx_id_kind *kind = reader->query->kind;
    const json_t *list = find_field(document, kind->lists, true);
    json_t *item;
    size_t at;

    /* A single service has a list of checks, too. */
    if (list == NULL || (takes_services(kind) && find_field(document, kind->marks, false) != NULL))
        return add_item(reader, document, NULL, err);
    json_array_foreach (list, at, item)
        if (!add_item(reader, item, document, err))
            return cx_wrap(err, "item %zu", at + 1);
    return strcmp(kind->name, "backup") != 0 || add_service_backups(reader, document, err);
}

/* One value of the input, which begins in *line; `jq -s` makes an array of documents. *size gets its bytes. */
static bool add_json(struct reader *reader, cx_bytes text, size_t *size, size_t *line, cx_err *err)
{
    json_error_t error;
    CX_AUTO(cx_json_free)
    json_t *value =
        json_loadb((const char *)text.data, text.size,
                   JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES, &error);
    json_t *item;
    size_t at;

    if (value == NULL) {
        *line += error.line > 1 ? (size_t)error.line - 1 : 0;
        cx_fail(err, CX_MALFORMED, "not JSON: %s", error.text);
        return cx_hint(err, "a name needs its quotes: use jq without -r, or add `| jq -R .`");
    }
    *size = (size_t)error.position;
    json_array_foreach (value, at, item)
        if (!add_document(reader, item, err))
            return cx_wrap(err, "item %zu", at + 1);
    return json_is_array(value) || add_document(reader, value, err);
}

static bool is_one_of(uint8_t byte, const char *bytes)
{
    return byte != 0 && strchr(bytes, byte) != NULL;
}

static bool add_word(struct reader *reader, cx_bytes text, size_t *size, cx_err *err)
{
    while (*size < text.size && !is_one_of(text.data[*size], " \t\r\n"))
        ++*size;

    CX_AUTO(cx_json_free) json_t *word = cx_json_text_n((const char *)text.data, *size);

    return add_item(reader, word, NULL, err);
}

const cx_id_kind *cx_id_kind_find(const char *text)
{
    size_t size = text != NULL ? strcspn(text, "_|") : 0;

    for (const cx_id_kind *kind = cx_id_kinds; size > 0 && kind->name != NULL; kind++)
        if (strlen(kind->name) == size && strncasecmp(kind->name, text, size) == 0)
            return kind;
    return NULL;
}

bool cx_ids_parse(cx_bytes text, const cx_ids_query *query, json_t **found, cx_err *err)
{
    const cx_id_kind *kind = query->kind;
    CX_AUTO(close_reader)
    struct reader reader = {.query = query, .found = json_array(), .seen = json_object()};
    size_t at = text.size >= 3 && memcmp(text.data, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0;
    bool is_blank = true;

    if (regcomp(&reader.pattern, kind->pattern != NULL ? kind->pattern : ".",
                REG_EXTENDED | REG_NOSUB) != 0)
        return cx_fail(err, CX_INTERNAL, "the pattern of %s ids is wrong", kind->name);
    for (size_t line = 1; at < text.size;) {
        cx_bytes rest = {text.data + at, text.size - at};
        bool is_word = kind->may_be_bare && !is_one_of(rest.data[0], "{[\"");
        bool is_space = is_one_of(rest.data[0], " \t\r\n");
        size_t size = 1;

        is_blank &= is_space;
        if (!is_space && !(is_word ? add_word(&reader, rest, &size, err)
                                   : add_json(&reader, rest, &size, &line, err))) {
            if (cx_code_status(err->code) != EX_DATAERR)
                err->code = CX_INVALID;
            if (err->hint[0] == '\0')
                cx_hint(err, "`-` takes what %s prints, or the ids that jq picks", kind->listing);
            return cx_wrap(err, "stdin, line %zu", line);
        }
        for (; size > 0; size--)
            line += text.data[at++] == '\n';
    }
    if (is_blank && query->needs_input)
        return cx_fail(err, CX_NOT_FOUND, "stdin is empty, so no %s was checked", kind->name) ||
               cx_hint(err, "check that the command before it works; [] means no work");
    *found = CX_TAKE(reader.found);
    return true;
}
