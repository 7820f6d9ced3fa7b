/* has-ca: whether this host has the cluster's CA. */
#include "api/own_ca.h"
#include "commands.h"

static bool has_ca(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    const char *unproven;
    cx_err why;

    (void)parsed;
    if (!config_load(run, &config, err))
        return false;
    run->answer_no = !api_has_own_ca(config, &unproven, &why);

    CX_AUTO(cx_json_free)
    json_t *document = json_pack("{s:b, s:o, s:o, s:o, s:o}", "has_ca", !run->answer_no, "ca_dir",
                                 cx_json_text(config->ca_dir), "unproven_dir",
                                 unproven != NULL ? cx_json_text(unproven) : json_null(), "reason",
                                 run->answer_no ? cx_json_text(why.message) : json_null(), "hint",
                                 run->answer_no ? cx_json_text(why.hint) : json_null());

    return cx_emit(run, document, err);
}

const cx_command config_has_ca = {
    .name = "has-ca",
    .summary = "say whether this host has the cluster's CA; exit status 1 if not",
    .description = "A CA counts if ca_dir in config.yaml names it, if only root can have put it in "
                   "its place, or if it has the key of a certificate that root has pinned. On a "
                   "host that has opted in, a CA with none of the pinned certificates counts only "
                   "if it is named. `unproven_dir` is a CA that does not count.",
    .run = has_ca,
};
