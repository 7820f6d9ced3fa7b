#include "cut_restores.h"

#include "service/restores.h"

static json_t *describe_restore(const json_t *note)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    json_t *take_back = json_object_get(note, "take_back");
    const json_t *user;
    size_t at;

    cx_buffer_add_text(&text, "a restore has begun, and has not ended");
    json_array_foreach (json_object_get(note, "stopped"), at, user)
        cx_buffer_addf(&text, "%s%s", at == 0 ? ". It has stopped " : ", ",
                       cx_json_text_or_empty(user, "name"));
    /* Only itself ends a take-back. */
    if (json_equal(take_back, json_object_get(note, "command")))
        take_back = NULL;
    return json_pack("{s:O*, s:o, s:s, s:O*}", "id", json_object_get(note, "id"), "message",
                     cx_json_text((const char *)text.data), "command",
                     cx_json_text_or_empty(note, "command"), "take_back", take_back);
}

json_t *host_list_cut_restores(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *notes = cx_restores_unfinished(config);
    json_t *restores = json_array();
    const json_t *note;
    size_t at;

    json_array_foreach (notes, at, note)
        if (!json_is_true(json_object_get(note, "is_at_work")))
            json_array_append_new(restores, describe_restore(note));
    return restores;
}
