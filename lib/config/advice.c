#include "config/advice.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/rights.h"
#include "base/text.h"
#include "config/workstation.h"

static const char run_dir_default[] = "/run/caxton";

/* Whether the node is one of local-cluster: DIR/NODE/run, and DIR/cluster.json. Sets the folder and the node's name. */
static bool is_local(const char *run_dir, char **folder, char **node)
{
    CX_AUTO(cx_free) char *path = cx_strdup(run_dir);
    char *run = strrchr(path, '/');

    if (run == NULL)
        return false;
    *run = '\0';

    char *name = strrchr(path, '/');

    if (name == NULL || name == path)
        return false;
    *name = '\0';

    CX_AUTO(cx_free) char *mark = cx_path_join(path, "cluster.json");

    if (!cx_exists(mark))
        return false;
    *folder = cx_strdup(path);
    *node = cx_strdup(name + 1);
    return true;
}

/* systemd keeps a link for each unit that is active. Daemons ask too, again and again, so no process is started for it. */
static bool is_active(const char *unit)
{
    CX_AUTO(cx_free) char *link = cx_format("/run/systemd/units/invocation:%s.service", unit);

    return cx_exists(link);
}

bool cx_advise_configuration(cx_err *err, const char *path)
{
    if (strcmp(path, cx_config_default) != 0)
        return cx_hint(err, "--config FILE or $CX_CONFIG names it; caxton init writes one");

    CX_AUTO(cx_free) char *cert = cx_person_path("operator.crt");
    CX_AUTO(cx_free) char *own = cx_person_path("config.yaml");

    /* Whoever has a certificate has a cluster, and bootstrap would make a second one. */
    if (cert != NULL && cx_exists(cert))
        return cx_hint(
            err,
            cx_exists(own)
                ? "this machine is no node: caxton on-node NODE -- COMMAND runs a command on a host"
                : "this machine is no node: write cluster, api_addr and ca_url into "
                  "~/.config/caxton/config.yaml, as /usr/share/doc/cx/doc/first-cluster.md shows");
    return cx_hint(err,
                   "this host is not a node yet: %scaxton setup; or, to take the place of "
                   "another server, caxton move or caxton recover. "
                   "--config FILE or $CX_CONFIG names another configuration",
                   cx_as_root());
}

bool cx_advise_start(cx_err *err, const char *run_dir, const char *unit)
{
    CX_AUTO(cx_free) char *folder = NULL;
    CX_AUTO(cx_free) char *node = NULL;

    if (is_local(run_dir, &folder, &node))
        return cx_hint(err, "caxton local-cluster start %s --dir %s", node, folder);
    if (strcmp(run_dir, run_dir_default) != 0)
        return cx_hint(err, "run caxton server start, or check run_dir in the configuration");
    if (access(cx_config_default, F_OK) < 0 && errno == ENOENT)
        return cx_advise_configuration(err, cx_config_default);
    if (!cx_exists("/run/systemd/system"))
        return cx_hint(err, "%scaxton server start", cx_as_root());
    /* The unit of all daemons stays active when one of them has ended: then its start does nothing. */
    return cx_hint(err, "%ssystemctl start %s", cx_as_root(),
                   is_active("caxton") ? unit : "caxton");
}

bool cx_advise_restart(cx_err *err, const char *run_dir, const char *unit)
{
    CX_AUTO(cx_free) char *folder = NULL;
    CX_AUTO(cx_free) char *node = NULL;

    if (err->code != CX_BUSY)
        return false;
    if (is_local(run_dir, &folder, &node))
        return cx_hint(err, "it runs already; caxton local-cluster restart %s --dir %s", node,
                       folder);
    if (strcmp(run_dir, run_dir_default) == 0 && is_active(unit))
        return cx_hint(err, "it runs already; %ssystemctl restart %s", cx_as_root(), unit);
    return cx_hint(err, "it runs already; end that process first");
}
