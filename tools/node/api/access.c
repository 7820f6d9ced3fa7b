#include "access.h"

#include <stdio.h>
#include <string.h>

#include "config/sender.h"

/* Whether the path has the pattern's shape. An empty or oversized id has not. */
static bool matches_pattern(const char *pattern, const char *path, char id[NODE_ROUTE_ID_SIZE])
{
    const char *hole = strstr(pattern, "{id}");

    if (hole == NULL)
        return strcmp(pattern, path) == 0;

    size_t before = (size_t)(hole - pattern);

    if (strncmp(pattern, path, before) != 0)
        return false;

    size_t size = strcspn(path + before, "/");

    if (size == 0 || size >= NODE_ROUTE_ID_SIZE ||
        strcmp(hole + strlen("{id}"), path + before + size) != 0)
        return false;
    memcpy(id, path + before, size);
    id[size] = '\0';
    return true;
}

/* Named here and not in the table of routes, so that no new route is open to senders by a copied line. */
static bool is_for_senders(const node_route *route)
{
    return (strcmp(route->method, "POST") == 0 && strcmp(route->path, "/api/v1/messages") == 0) ||
           strcmp(route->path, "/api/v1/messages/{id}/cancel") == 0 ||
           (strcmp(route->method, "GET") == 0 && strcmp(route->path, "/api/v1/messages/{id}") == 0);
}

static bool is_allowed(const node_route *route, const cx_identity *who, const char *cluster,
                       const char *node_id)
{
    if (strcmp(who->cluster, cluster) != 0)
        return false;
    if (route->role == NODE_OWNER)
        return who->is_owner;
    switch (who->kind) {
    case CX_IDENTITY_NODE: return route->peers || strcmp(who->name, node_id) == 0;
    case CX_IDENTITY_OPERATOR: return who->role >= route->role;
    case CX_IDENTITY_SERVICE: return who->is_sender && is_for_senders(route);
    }
    return false;
}

bool node_route_find(const node_route *routes, const char *method, const char *path,
                     char id[NODE_ROUTE_ID_SIZE], const node_route **route, cx_err *err)
{
    char methods[64] = "";

    id[0] = '\0';
    for (const node_route *each = routes; each->method != NULL; each++) {
        if (!matches_pattern(each->path, path, id))
            continue;
        if (strcmp(each->method, method) == 0) {
            *route = each;
            return true;
        }
        snprintf(methods + strlen(methods), sizeof methods - strlen(methods), "%s%s",
                 methods[0] == '\0' ? "" : ", ", each->method);
    }
    if (methods[0] == '\0')
        return cx_fail(err, CX_NOT_FOUND, "no such path: %.200s", path);
    return cx_fail(err, CX_USAGE, "%.200s: not by %.16s", path, method) ||
           cx_hint(err, "this path knows %s", methods);
}

bool node_access_check(const node_route *route, const cx_identity *who, const char *cluster,
                       const char *node_id, cx_err *err)
{
    char name[NODE_WHO_SIZE];

    if (is_allowed(route, who, cluster, node_id))
        return true;
    if (!cx_identity_has_rights(who, err))
        return is_for_senders(route) && cx_advise_sender(err);
    if (route->role == NODE_OWNER && !cx_identity_need_owner(who, err))
        return false;
    if (route->verb != NULL)
        cx_fail(err, CX_PERMISSION, "%s may not %s", node_who(who, name), route->verb);
    else
        cx_fail(err, CX_PERMISSION, "%s may not %s %s", node_who(who, name), route->method,
                route->path);
    if (route->role == NODE_NO_OPERATOR)
        return cx_hint(err, "this needs a node's certificate");
    return cx_identity_advise(err, who->kind == CX_IDENTITY_OPERATOR ? who->name : NULL,
                              route->role);
}
