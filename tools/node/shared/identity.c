#include "identity.h"

#include <stdio.h>
#include <string.h>

#include "cause.h"

enum { FORMAT = 1, TEXT_MAX = 1024 * 1024 };

static json_t *start_document(const shared_mark *mark)
{
    return json_pack("{s:i, s:s, s:I}", "format", FORMAT, "id", mark->id, "accepted_at_ms",
                     (json_int_t)mark->accepted_at_ms);
}

void shared_label_free(shared_label *label)
{
    cx_list_free(&label->authorities);
    *label = (shared_label){0};
}

bool shared_label_parse(cx_bytes text, const char *where, shared_label *label, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    const json_t *authority;
    const char *id = NULL;
    int64_t format = 0;
    size_t i;

    if (!cx_json_parse(text, TEXT_MAX, where, &json, err) ||
        !cx_json_need_int(json, where, "format", 1, INT64_MAX, &format, err))
        return false;
    if (format > FORMAT) {
        cx_fail(err, CX_CONFIG, "%s has format %lld, this program knows up to %d", where,
                (long long)format, FORMAT);
        return cx_hint(err, "a newer release wrote it: use that release");
    }
    if (!cx_json_need_text(json, where, "id", &id, err))
        return false;
    if (strlen(id) != CX_ULID_SIZE - 1)
        return cx_fail(err, CX_INVALID, "%s: 'id' is not the id of a store", where);
    label->mark = (shared_mark){.accepted_at_ms = cx_json_int_or_zero(json, "accepted_at_ms"),
                                .changes = cx_json_int_or_zero(json, "changes"),
                                .lane_version = cx_json_int_or_zero(json, "lane_version")};
    snprintf(label->mark.id, sizeof label->mark.id, "%s", id);
    json_array_foreach (json_object_get(json, "authorities"), i, authority)
        if (json_is_string(authority))
            cx_list_add(&label->authorities, json_string_value(authority));
    return true;
}

char *shared_label_text(const shared_label *label)
{
    CX_AUTO(cx_json_free) json_t *json = start_document(&label->mark);

    json_object_set_new(json, "authorities", cx_json_texts(&label->authorities));
    return cx_json_line(json);
}

char *shared_mark_text(const shared_mark *mark)
{
    CX_AUTO(cx_json_free) json_t *json = start_document(mark);

    json_object_set_new(json, "changes", json_integer(mark->changes));
    json_object_set_new(json, "lane_version", json_integer(mark->lane_version));
    return cx_json_line(json);
}

bool shared_check_owner(const shared_label *found, const shared_mark *seen,
                        const cx_list *authorities, cx_err *err)
{
    if (found->mark.id[0] == '\0' || strcmp(found->mark.id, seen->id) == 0)
        return true;
    for (size_t i = 0; i < authorities->count; i++)
        if (cx_list_has(&found->authorities, authorities->items[i]))
            return true;
    cx_fail(err, CX_CONFIG,
            SHARED_SAYS_FOREIGN " to this cluster, but to one of the same name with "
                                "another CA");
    return cx_hint(err, "each cluster needs a database of its own; if the other cluster is gone "
                        "for good: caxton node store accept --take-over");
}

bool shared_check_history(const shared_mark *found, const shared_mark *seen, cx_err *err)
{
    const char *what = NULL;

    if (seen->id[0] == '\0' || found->accepted_at_ms > seen->accepted_at_ms)
        return true;
    if (strcmp(found->id, seen->id) != 0)
        what = "is empty, or another one";
    else if (found->accepted_at_ms < seen->accepted_at_ms || found->changes < seen->changes ||
             found->lane_version < seen->lane_version)
        what = "is an older copy";
    else
        return true;
    cx_fail(err, CX_UNAVAILABLE, SHARED_SAYS_REPLACED ": the database %s than this node last saw",
            what);
    return cx_hint(
        err, "bring the right database back, or go on with this one: caxton node store accept");
}

bool shared_label_add(shared_label *label, const cx_list *authorities)
{
    size_t before = label->authorities.count;

    for (size_t i = 0; i < authorities->count; i++)
        if (!cx_list_has(&label->authorities, authorities->items[i]))
            cx_list_add(&label->authorities, authorities->items[i]);
    return label->authorities.count > before;
}
