/* revocations: brings nodes the CA's list of revoked certificates. */
#include "base/io.h"
#include "command/ask.h"
#include "commands.h"
#include "pki/cert.h"

static bool run_revocations(cx_run *run, const void *target, cx_err *err)
{
    const char *path = run->dry_run ? "/api/v1/cluster/crl?dry_run=1" : "/api/v1/cluster/crl";
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    CX_AUTO(cx_json_free) json_t *body = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    json_t *results = json_array();
    bool changed = false;

    document = json_pack("{s:b, s:o}", "changed", 0, "nodes", results);
    if (!cx_read_file(run->args[0], CX_CERTS_BYTES_MAX, &pem, err) ||
        !cx_api_scope_open(run, target, &scope, err))
        return false;
    body = json_pack("{s:o}", "crl_pem", cx_json_text_n((const char *)pem.data, pem.size));

    CX_AUTO(cx_free) json_t **answers = cx_alloc(scope.nodes.count, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(scope.nodes.count, sizeof *errors);

    if (!cx_api_call_all(scope.api, &scope.nodes, "PUT", path, body, scope.timeout_ms, answers,
                         errors, err))
        return false;
    for (size_t i = 0; i < scope.nodes.count; i++) {
        bool has_changed = json_is_true(json_object_get(answers[i], "changed"));
        json_t *result = json_pack("{s:o, s:b, s:b}", "node_id",
                                   cx_json_text(cx_api_node_name(&scope.nodes.items[i])), "ok",
                                   answers[i] != NULL, "changed", has_changed);

        changed = changed || has_changed;
        json_object_set_new(result, "enforced",
                            json_boolean(json_is_true(json_object_get(answers[i], "enforced"))));
        if (answers[i] == NULL) {
            json_object_set_new(result, "reason", cx_json_text(errors[i].message));
            run->answer_no = true;
        }
        json_array_append_new(results, result);
        json_decref(answers[i]);
    }
    json_object_set_new(document, "changed", json_boolean(changed));
    return cx_emit(run, document, err);
}

const cx_command node_revocations = {
    .name = "revocations",
    .arguments = "FILE",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "give nodes the CA's list of revoked certificates",
    .description =
        "FILE: crl.pem of the CA. A node takes a list that its CA has signed, unless that "
        "would undo a revocation. `enforced`: the node has confirmed that it refuses every "
        "certificate on the list. Exit status 1 when a node refused it or did not answer.",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .changes = true,
    .run = run_revocations,
};
