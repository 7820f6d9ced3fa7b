#include "config/sender.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"

enum { CONFIG_BYTES_MAX = 64 * 1024 };

char *cx_sender_path(const char *service, const char *name)
{
    const char *root = getenv("CX_SENDERS");

    return cx_format("%s/%s/%s", root != NULL && root[0] == '/' ? root : "/etc/caxton-senders",
                     service, name);
}

json_t *cx_sender_read_nodes(const char *path)
{
    CX_AUTO(cx_json_free) json_t *values = NULL;

    return cx_json_read_file(path, CONFIG_BYTES_MAX, &values, &(cx_err){0})
               ? json_incref(json_object_get(values, "nodes"))
               : NULL;
}

bool cx_sender_find(char **path, cx_err *err)
{
    CX_AUTO(cx_free) char *pattern = cx_sender_path("*", "service.key");
    CX_AUTO(cx_list_free) cx_list found = {0};
    glob_t keys = {0};

    if (glob(pattern, 0, NULL, &keys) == 0)
        for (size_t i = 0; i < keys.gl_pathc; i++) {
            const char *key = keys.gl_pathv[i];

            if (access(key, R_OK) == 0)
                cx_list_take(&found, cx_format("%.*s/" CX_SENDER_CONFIG,
                                               (int)(strrchr(key, '/') - key), key));
        }
    globfree(&keys);
    if (found.count > 1)
        return cx_fail(err, CX_USAGE, "this user has the certificates of %zu senders",
                       found.count) ||
               cx_hint(err, "choose one, as with --config %s", found.items[0]);
    *path = found.count == 1 ? cx_strdup(found.items[0]) : NULL;
    return true;
}

bool cx_config_is_sender(const cx_config *config)
{
    CX_AUTO(cx_free) char *cert = cx_config_beside(config, "service.crt");
    const char *slash = strrchr(config->path, '/');

    return strcmp(slash != NULL ? slash + 1 : config->path, CX_SENDER_CONFIG) == 0 &&
           cx_exists(cert);
}

bool cx_advise_sender(cx_err *err)
{
    return cx_hint(err, "a program needs a sender's certificate: `certificate: {sends_to: [AGENT], "
                        "owner: USER}` in its service file, then sudo caxton security "
                        "certify; see /usr/share/doc/cx/doc/agents/sending.md. A person uses sudo");
}
