#include "closed_ports.h"

#include <string.h>

#include "config/config.h"

static const char OPENING[] = "sudo caxton setup --open-ports";

static bool is_shut_out(const cx_run *run, const cx_identity *identity)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    cx_err unused;

    return cx_config_load(run->config_path, true, &config, &unused) &&
           cx_config_has_closed_ports(config) &&
           (identity == NULL || identity->kind != CX_IDENTITY_NODE ||
            strcmp(identity->name, config->node_id) != 0);
}

void ca_remark_on_closed_ports(const cx_run *run, const cx_identity *identity)
{
    if (is_shut_out(run, identity))
        cx_remark(run, "cx listens only on loopback. For another machine or a container: %s",
                  OPENING);
}

bool ca_need_open_ports(const cx_run *run, cx_err *err)
{
    if (run->dry_run) {
        ca_remark_on_closed_ports(run, NULL);
        return true;
    }
    if (!is_shut_out(run, NULL))
        return true;
    cx_fail(err, CX_UNAVAILABLE, "cx listens only on loopback, so no host can join");
    return cx_hint(err, "sudo caxton security token create opens the ports first; so does %s",
                   OPENING);
}
