#include "issued.h"

#include <string.h>
#include <sys/stat.h>

#include "api/own_ca.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "config/settings.h"

enum { LIST_MS = 10000, NOTED_MAX = 20, DAY_MS = 86400000 };

/* Returns a text that changes with the CA's records, and each day. Caller owns. */
static char *make_stamp(const cx_config *config)
{
    CX_AUTO(cx_free) char *path = cx_path_join(config->ca_dir, "audit.log");
    struct stat info;

    return cx_format("%lld %lld", stat(path, &info) == 0 ? (long long)info.st_size : 0,
                     (long long)(cx_wall_ms() / DAY_MS));
}

static bool list_certificates(const cx_config *config, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-ca");
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const char *argv[] = {program, "list", "--watched", "--json", "--config", config->path, NULL};
    cx_proc_spec spec = {.argv = argv, .timeout_ms = LIST_MS, .output_max = CX_JSON_DOCUMENT_MAX};

    if (!cx_proc_run(&spec, &result, err))
        return false;
    if (result.status != 0)
        return cx_fail(err, CX_UNAVAILABLE, "exit status %d", result.status);
    return cx_json_parse(cx_buffer_bytes(&result.output), spec.output_max, program, answer, err);
}

static json_t *make_note(const json_t *certificates, const char *stamp)
{
    json_t *vital = json_array(), *people = json_array();
    const json_t *each, *last_owner = NULL;
    size_t at;

    json_array_foreach (certificates, at, each)
        if (json_is_true(json_object_get(each, "owner")))
            last_owner = each;
    json_array_foreach (certificates, at, each) {
        const char *role = json_is_true(json_object_get(each, "owner"))
                               ? "owner"
                               : json_string_value(json_object_get(each, "role")) ?: "service";
        bool is_program = strcmp(role, "service") == 0 || strcmp(role, "viewer") == 0;
        json_t *list = is_program || each == last_owner ? vital : people;

        if (json_array_size(list) < NOTED_MAX)
            json_array_append_new(list, json_pack("{s:O, s:O, s:s, s:O, s:O}", "serial",
                                                  json_object_get(each, "serial"), "name",
                                                  json_object_get(each, "name"), "role", role,
                                                  "how", json_object_get(each, "how"), "not_after",
                                                  json_object_get(each, "not_after")));
    }
    return json_pack("{s:s, s:o, s:o}", "stamp", stamp, "vital", vital, "people", people);
}

void follow_note_issued(const follow_request *request)
{
    CX_AUTO(cx_json_free) json_t *state = cx_settings_state(request->config), *answer = NULL;
    CX_AUTO(cx_free) char *stamp = make_stamp(request->config);
    const json_t *noted = json_object_get(state, "issued");
    const char *unproven;
    json_t *note = NULL;
    cx_err err;
    bool has_ca = api_has_own_ca(request->config, &unproven, &err);

    if (has_ca ? cx_json_has_text(noted, "stamp", stamp) : noted == NULL)
        return;
    if (has_ca)
        note = list_certificates(request->config, &answer, &err)
                   ? make_note(json_object_get(answer, "certificates"), stamp)
                   : json_pack("{s:o}", "error", cx_json_text(err.message));
    follow_state_update(request, json_pack("{s:o?}", "issued", note));
}
