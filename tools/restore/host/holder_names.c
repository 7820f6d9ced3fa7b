#include "holder_names.h"

#include <stdio.h>
#include <string.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/shell_word.h"
#include "base/user.h"

enum { TEXT_MAX = 64 * 1024, ASK_MS = 10 * 1000, ID_SIZE = 64, SHORT_ID_SIZE = 12 };

/* These start other people's programs, and a stop of them ends none of those. */
static const char *const starters[] = {"cron.service", "atd.service", "ssh.service", NULL};

static void set_text(json_t *holder, const char *key, const char *text)
{
    json_object_set_new(holder, key, cx_json_text(text));
}

static void set_name(json_t *holder, const char *kind, const char *name)
{
    CX_AUTO(cx_free) char *text = cx_format("the %s %s", kind, name);

    set_text(holder, "name", text);
}

static void set_commands(json_t *holder, const char *program, const char *name)
{
    static const char *const verbs[] = {"stop", "start", "restart"};
    CX_AUTO(cx_free) char *word = cx_shell_word(name);

    for (size_t i = 0; i < CX_COUNT(verbs); i++) {
        CX_AUTO(cx_free) char *command = cx_format("%s %s %s", program, verbs[i], word);

        set_text(holder, verbs[i], command);
    }
}

/* Returns the path of the process's control group; caller owns. NULL: it has ended. */
static char *read_group(const char *process)
{
    CX_AUTO(cx_free) char *path = cx_format("/proc/%s/cgroup", process), *group = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    cx_read_plain_file(path, TEXT_MAX, &text);
    if (text.size == 0)
        return NULL;
    group = cx_proc_cgroup((const char *)text.data, "");
    if (group != NULL && strcmp(group, "/") != 0)
        return CX_TAKE(group);
    return cx_proc_cgroup((const char *)text.data, "name=systemd") ?: cx_strdup("/");
}

/* Finds the id in a part like docker-ID.scope, libpod-ID.scope or ID. */
static const char *find_container_id(const char *part)
{
    const char *dash = strrchr(part, '-'), *id = dash != NULL ? dash + 1 : part;

    return strspn(id, "0123456789abcdef") == ID_SIZE ? id : NULL;
}

/* Sets the container's name and project, if Docker knows them. */
static void ask_docker(json_t *holder, const char *id)
{
    const char *const argv[] = {
        "docker",   "inspect",
        "--format", "{{.Name}} {{index .Config.Labels \"com.docker.compose.project\"}}",
        id,         NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = ASK_MS, .output_max = TEXT_MAX};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    char name[256] = "", project[256] = "";
    cx_err ignored;

    if (cx_proc_run(&spec, &result, &ignored) && result.status == 0 && result.output.size > 0 &&
        sscanf((const char *)result.output.data, "/%255s %255[a-z0-9_-]", name, project) > 0)
        set_text(holder, "container", name);
    if (project[0] != '\0')
        set_text(holder, "project", project);
}

/* Sets `user`, `unit` and `container`. What this process is in, too, is nothing that a person should stop. */
static void parse_group(json_t *holder, const char *group)
{
    CX_AUTO(cx_free) char *parts = cx_strdup(group), *own = read_group("self");
    unsigned uid;

    for (char *rest = parts, *part; (part = strsep(&rest, "/")) != NULL;) {
        const char *id = find_container_id(part);
        const size_t size = (size_t)(part - parts) + strlen(part);

        if (sscanf(part, "user@%u.service", &uid) == 1) {
            CX_AUTO(cx_user_free) cx_user user = cx_user_by_id(uid, uid);
            CX_AUTO(cx_free) char *number = cx_format("%u", uid);

            set_text(holder, "user", user.name ?: number);
        } else if (own != NULL && strncmp(own, group, size) == 0) {
            continue;
        } else if (id != NULL) {
            json_object_set_new(holder, "container", json_stringn(id, SHORT_ID_SIZE));
            return;
        } else if (cx_ends_with(part, ".service") && !cx_words_have(starters, part) &&
                   json_object_get(holder, "unit") == NULL) {
            set_text(holder, "unit", part);
        }
    }
}

/* Returns what all processes of the group have in common. It has no name if they have neither a unit nor a container. */
static json_t *describe_group(const char *group)
{
    json_t *holder = json_object();

    parse_group(holder, group);

    const char *unit = json_string_value(json_object_get(holder, "unit"));
    const char *user = json_string_value(json_object_get(holder, "user"));
    const bool is_docker = strstr(group, "docker") != NULL;

    if (unit != NULL) {
        CX_AUTO(cx_free) char *word = cx_shell_word(user ?: "");
        CX_AUTO(cx_free) char *program = cx_format("sudo systemctl --user --machine %s@", word);
        CX_AUTO(cx_free) char *name = cx_format("%s of %s", unit, word);

        set_name(holder, "unit", user != NULL ? name : unit);
        set_commands(holder, user != NULL ? program : "sudo systemctl", unit);
    } else if (json_object_get(holder, "container") != NULL) {
        if (is_docker && user == NULL)
            ask_docker(holder, cx_json_text_or_empty(holder, "container"));
        set_name(holder, "container", cx_json_text_or_empty(holder, "container"));
        if (user == NULL && (is_docker || strstr(group, "libpod") != NULL))
            set_commands(holder, is_docker ? "sudo docker" : "sudo podman",
                         cx_json_text_or_empty(holder, "container"));
    }
    return holder;
}

json_t *restore_describe_holder(pid_t pid, json_t *memory)
{
    CX_AUTO(cx_free) char *number = cx_format("%d", pid), *group = NULL;
    CX_AUTO(cx_free) char *comm = cx_format("/proc/%d/comm", pid), *name = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer process = {0};
    json_t *holder = json_object_get(memory, number);

    if (holder != NULL)
        return json_incref(holder);
    group = read_group(number);
    cx_read_plain_file(comm, TEXT_MAX, &process);
    if (group == NULL || process.size == 0)
        return NULL;
    process.data[strcspn((const char *)process.data, "\n")] = '\0';
    if (json_object_get(memory, group) == NULL)
        json_object_set_new_nocheck(memory, group, describe_group(group));
    holder = json_copy(json_object_get(memory, group));
    json_object_set_new(holder, "pid", json_integer(pid));
    set_text(holder, "process", (const char *)process.data);
    name = cx_format("%d (%s)", pid, (const char *)process.data);
    if (json_object_get(holder, "name") == NULL)
        set_name(holder, "process", name);
    json_object_set(memory, number, holder);
    return holder;
}

json_t *restore_describe_mount(const char *point)
{
    json_t *holder = json_object();

    set_name(holder, "mount at", point);
    set_text(holder, "mount", point);
    return holder;
}
