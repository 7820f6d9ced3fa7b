#include "emit.h"

#include "pki/identity.h"

static void name_owners(json_t *json)
{
    const char *key;
    json_t *value;
    size_t i;

    if (json_object_get(json, "role") != NULL && json_is_true(json_object_get(json, "owner"))) {
        json_object_set_new(json, "role", json_string(CX_OWNER_WORD));
        json_object_del(json, "owner");
    }
    json_object_foreach (json, key, value)
        name_owners(value);
    json_array_foreach (json, i, value)
        name_owners(value);
}

bool ca_emit_with_roles(cx_run *run, const json_t *document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *copy = json_deep_copy(document);

    if (run->table)
        name_owners(copy);
    return cx_emit(run, copy, err);
}
