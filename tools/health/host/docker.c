#include "docker.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/local.h"
#include "base/time.h"

enum { ASK_MS = 10 * 1000, ANSWER_MAX = 16 * 1024 * 1024 };

/* With HTTP/1.0, the answer has no chunks and ends with the connection. Our side stays open, or Docker would cancel the request.
 * NULL: no answer. New reference. */
static json_t *ask_docker(int root_fd, const char *route, int64_t deadline_ms)
{
    CX_AUTO(cx_free) char *path = cx_format("/proc/self/fd/%d/run/docker.sock", root_fd);
    CX_AUTO(cx_free) char *request = cx_format("GET %s HTTP/1.0\r\nHost: docker\r\n\r\n", route);
    CX_AUTO(cx_local_close) cx_local *docker = NULL;
    int64_t left_ms = deadline_ms - cx_now_ms();
    int fd = left_ms > 0 ? cx_local_connect(path, left_ms) : -1;
    const char *body;
    cx_bytes answer;
    cx_err ignored;

    if (fd < 0)
        return NULL;
    docker = cx_local_open(fd, ANSWER_MAX, "Docker");
    if (send(fd, request, strlen(request), MSG_NOSIGNAL) < 0)
        return NULL;
    if (!cx_local_read_rest(docker, left_ms, &answer, &ignored))
        return NULL;
    body = strstr((const char *)answer.data, "\r\n\r\n");
    return body != NULL ? json_loads(body, JSON_ALLOW_NUL, NULL) : NULL;
}

/* Docker lists a container as /NAME, and also as /OTHER/ALIAS for each link to it. */
static const char *find_name(const json_t *listed)
{
    const json_t *item;
    size_t i;

    json_array_foreach (json_object_get(listed, "Names"), i, item) {
        const char *name = json_string_value(item) ?: "";

        if (strrchr(name, '/') == name)
            return name + 1;
    }
    return "";
}

json_t *docker_inspect_containers(int root_fd, const json_t *wanted)
{
    CX_AUTO(cx_json_free) json_t *list = NULL, *containers = json_object();
    int64_t deadline_ms = cx_now_ms() + ASK_MS;
    const json_t *listed;
    size_t i;

    /* A request would start a Docker that somebody has stopped. */
    if (faccessat(root_fd, "run/docker.pid", F_OK, 0) < 0 &&
        faccessat(root_fd, "run/snap.docker/docker.pid", F_OK, 0) < 0)
        return NULL;
    list = ask_docker(root_fd, "/containers/json?all=1", deadline_ms);
    if (!json_is_array(list))
        return NULL;
    json_array_foreach (list, i, listed) {
        const char *name = find_name(listed);
        CX_AUTO(cx_free)
        char *route = cx_format("/containers/%s/json", cx_json_text_or_empty(listed, "Id"));
        json_t *container;

        if (cx_json_has_text(listed, "State", "exited") && json_object_get(wanted, name) == NULL)
            continue;
        container = ask_docker(root_fd, route, deadline_ms);
        if (container == NULL)
            return NULL;
        json_object_set_new(containers, name, container);
    }
    return CX_TAKE(containers);
}
