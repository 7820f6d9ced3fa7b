/* What `-` reads from stdin, as each kind of id. */
#include <stddef.h>
#include <stdint.h>

#include "api/client.h"
#include "cli/ids.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_list_free) cx_list options = {0};

    cx_list_add(&options, "node");
    cx_list_add(&options, "repo");
    for (const cx_id_kind *kind = cx_id_kinds; kind->name != NULL; kind++) {
        CX_AUTO(cx_json_free) json_t *found = NULL;
        CX_AUTO(cx_json_free) json_t *items = json_array();
        CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
        cx_err err = {0};

        if (!cx_ids_parse((cx_bytes){data, size},
                          &(cx_ids_query){.kind = kind, .options = &options}, &found, &err))
            continue;
        for (size_t i = 0; i < json_array_size(found); i++)
            json_array_append(items, json_object_get(json_array_get(found, i), "item"));
        (void)!cx_api_nodes_from_json(items, &nodes, &err);
    }
    return 0;
}
