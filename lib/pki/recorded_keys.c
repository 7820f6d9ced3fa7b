#include "pki/recorded_keys.h"

#include <string.h>

enum { FORMAT = 1 };

static const char kind[] = "backup_keys";

bool cx_recorded_keys_sign(const json_t *nodes, EVP_PKEY *authority_key, json_t **statement,
                           cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *fields = json_pack("{s:s, s:i, s:O}", "kind", kind, "format", FORMAT, "nodes", nodes);
    CX_AUTO(cx_free) char *text = cx_json_line(fields);

    return cx_ca_statement_sign(text, authority_key, statement, err);
}

/* A state of a later release ranks with `withdrawn`. */
static int rank_state(const char *state)
{
    return state[0] == '\0'                   ? 0
           : strcmp(state, "current") == 0    ? 1
           : strcmp(state, "earlier") == 0    ? 2
           : strcmp(state, "taken_back") == 0 ? 4
                                              : 3;
}

bool cx_recorded_keys_merge(const json_t *statement, const cx_trust *trust, json_t *nodes,
                            cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *fields = NULL;
    const char *text = NULL, *node_id, *key;
    json_t *keys, *state;

    if (!cx_ca_statement_check(statement, trust, &text, err) ||
        !cx_json_parse(cx_bytes_of(text), CX_RECORDED_KEYS_MAX, "recorded keys", &fields, err))
        return false;
    if (!cx_json_has_text(fields, "kind", kind) || cx_json_int_or_zero(fields, "format") != FORMAT)
        return cx_fail(err, CX_INVALID, "these are not recorded keys of format %d", FORMAT);
    json_object_foreach (json_object_get(fields, "nodes"), node_id, keys) {
        if (json_object_get(nodes, node_id) == NULL)
            json_object_set_new(nodes, node_id, json_object());

        json_t *known = json_object_get(nodes, node_id);

        json_object_foreach (keys, key, state)
            if (rank_state(cx_json_text_or_empty(keys, key)) >
                rank_state(cx_json_text_or_empty(known, key)))
                json_object_set(known, key, state);
    }
    return true;
}

bool cx_recorded_keys_is_taken_back(const json_t *nodes, const char *node_id, const char *key)
{
    return cx_json_has_text(json_object_get(nodes, node_id), key, "taken_back");
}

bool cx_recorded_keys_allow(const json_t *nodes, const char *node_id, const char *key)
{
    const json_t *keys = json_object_get(nodes, node_id);
    const char *state = cx_json_text_or_empty(keys, key);

    return keys == NULL || strcmp(state, "current") == 0 || strcmp(state, "earlier") == 0;
}
