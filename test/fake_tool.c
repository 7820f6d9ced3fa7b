/* Stands in for the tools in tests of the procedures, linked as cx-gossip, cx-node, cx-health, …
 * It is written in C because those tests start it thousands of times. It frees nothing.
 *
 * The files in the folder $FAKE:
 *   cluster.json      {"nodes": {"node-1": {"version", "state", "status", "started_at", "agents",
 *                     "critical": [check, …], "mute", "stuck", "addr",
 *                     "host": [the host's own checks], "host_after": [the same after an upgrade]}}}
 *   agents, messages  lists: what cx-agents list and cx-queue messages list answer
 *   backups           what the destinations answer; without it no node has keys for backups
 *   behaviour         how a version behaves once `fake-upgrade`, the operator's command, has
 *                     installed it: {"0.1.1": "sick", "0.1.1/node-3": "gone"}
 *   calls             gets a line for every call */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include <jansson.h>

static char **words;  /* of the command line */
static json_t *nodes; /* by name */

static const char *format(const char *pattern, ...)
{
    char *text;
    va_list arguments;

    va_start(arguments, pattern);
    if (vasprintf(&text, pattern, arguments) < 0)
        abort();
    va_end(arguments);
    return text;
}

static const char *path_of(const char *name)
{
    return format("%s/%s", getenv("FAKE"), name);
}

static json_t *load_file(const char *name)
{
    return json_load_file(path_of(name), JSON_ALLOW_NUL, NULL);
}

static double now_seconds(void)
{
    struct timespec time;

    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static _Noreturn void refuse(const char *code, int status, const char *message)
{
    json_t *error = json_pack("{s:{s:s, s:s, s:s, s:i}}", "error", "code", code, "message", message,
                              "hint", "", "exit", status);

    fprintf(stderr, "%s\n", json_dumps(error, 0));
    exit(status);
}

static _Noreturn void answer(bool success, const json_t *document)
{
    puts(json_dumps(document, JSON_COMPACT));
    exit(success ? 0 : 1);
}

static char **find_word(const char *word)
{
    for (char **at = words; *at != NULL; at++)
        if (strcmp(*at, word) == 0)
            return at;
    return NULL;
}

static const char *option_or(const char *name, const char *otherwise)
{
    return find_word(name) != NULL ? find_word(name)[1] : otherwise;
}

static const char *text_or(const json_t *object, const char *key, const char *otherwise)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : otherwise;
}

static bool has_text(const json_t *object, const char *key, const char *text)
{
    return strcmp(text_or(object, key, ""), text) == 0;
}

/* ---- the cluster */

/* Sets fields of a node, atomically. */
static void change_node(const char *name, json_t *fields)
{
    json_t *cluster;

    flock(open(path_of("state-lock"), O_RDWR | O_CREAT, 0600), LOCK_EX);
    cluster = load_file("cluster.json");
    json_object_update(json_object_get(json_object_get(cluster, "nodes"), name), fields);
    json_dump_file(cluster, path_of("cluster.json.new"), 0);
    rename(path_of("cluster.json.new"), path_of("cluster.json"));
}

static bool is_there(const json_t *node)
{
    return has_text(node, "status", "alive") && !json_is_true(json_object_get(node, "mute"));
}

static json_t *need_node(const char *name)
{
    json_t *node = json_object_get(nodes, name);

    if (node == NULL)
        refuse("not_found", 66, format("no member %s", name));
    if (!is_there(node))
        refuse("unavailable", 69, format("%s does not answer", name));
    return node;
}

static json_t *with_name(json_t *node, const char *name)
{
    json_object_set(node, "node_id", json_string(name));
    return node;
}

/* ---- commands */

static void list_members(void)
{
    json_t *members = json_array(), *node;
    const char *name;

    json_object_foreach (nodes, name, node) {
        json_t *tags = json_pack(
            "{s:s, s:O, s:O, s:s}", "role", "node", "state", json_object_get(node, "state"),
            "version", json_object_get(node, "version"), "agents",
            format("%lld", json_integer_value(json_object_get(node, "agents"))));

        json_array_append(members, json_pack("{s:s, s:s, s:s, s:O, s:o}", "node_id", name, "addr",
                                             text_or(node, "addr", "127.0.0.1:7946"), "api_addr",
                                             text_or(node, "addr", "127.0.0.1:8080"), "status",
                                             json_object_get(node, "status"), "tags", tags));
    }
    answer(true, json_pack("{s:o, s:i, s:s}", "members", members, "count",
                           (int)json_array_size(members), "digest", "d"));
}

static void show_status(void)
{
    const char *name = option_or("--node", "node-1");
    json_t *list = json_array(), *node;
    bool all_answer = true;

    if (find_word("--all") == NULL)
        answer(true, with_name(need_node(name), name));
    json_object_foreach (nodes, name, node) {
        json_t *error =
            json_pack("{s:{s:s, s:s}}", "error", "code", "unavailable", "message", "no answer");

        all_answer &= is_there(node);
        json_array_append(list, with_name(is_there(node) ? node : error, name));
    }
    answer(all_answer, json_pack("{s:o, s:i}", "nodes", list, "count", (int)json_array_size(list)));
}

/* The flags are those of lib/policy/check_rows.h, for the checks that the tests use. */
static json_t *new_check(const char *scope, const char *name, const char *status,
                         const char *message)
{
    json_t *check = json_pack("{s:s, s:s, s:s, s:s}", "scope", scope, "name", name, "status",
                              status, "message", message);

    if (strcmp(name, "version_consistency") == 0)
        json_object_set(check, "upkeep", json_true());
    if (strcmp(name, "cpu_usage") == 0)
        json_object_set(check, "load", json_true());
    if (strcmp(name, "disk_usage") == 0)
        json_object_set(check, "capacity", json_true());
    if (json_object_get(check, "load") != NULL || json_object_get(check, "capacity") != NULL) {
        json_object_set_new(check, "status", json_string("warning"));
        json_object_set(check, "blocking", json_true());
    }
    return check;
}

/* Answers --wait: load holds nothing up, and the nodes after `--` must be active. */
static void show_fitness(const json_t *checks)
{
    json_t *problems = json_array(), *busy = json_array(), *check;
    size_t at;

    json_array_foreach (checks, at, check) {
        const char *id = format("%s/%s", text_or(check, "name", ""), text_or(check, "node_id", ""));

        if (json_object_get(check, "blocking") != NULL)
            json_object_set(check, "status", json_string("critical"));
        if (!has_text(check, "status", "critical") || json_object_get(check, "host") != NULL ||
            find_word(format("--ignore=%s", id)) != NULL)
            continue;
        json_object_set(check, "check", json_object_get(check, "name"));
        if (json_is_true(json_object_get(check, "load")))
            json_array_append(busy, json_string(id));
        else
            json_array_append(problems, check);
    }
    for (char **name = find_word("--") + 1; *name != NULL; name++) {
        json_t *node = json_object_get(nodes, *name);

        if (!is_there(node) || !has_text(node, "state", "active"))
            json_array_append(problems,
                              json_pack("{s:s, s:s, s:s, s:s}", "check", "node", "node_id", *name,
                                        "status", "critical", "message", "is out"));
    }
    answer(json_array_size(problems) == 0,
           json_pack("{s:o, s:o}", "problems", problems, "busy", busy));
}

static void show_health(void)
{
    json_t *checks = json_array(), *versions = json_object(), *node, *check;
    bool all_alive = true, well;
    const char *name;
    size_t at;

    json_object_foreach (nodes, name, node) {
        json_array_foreach (json_object_get(node, "critical"), at, check)
            json_array_append(
                checks,
                with_name(new_check("node", json_string_value(check), "critical", "is bad"), name));
        json_array_foreach (json_object_get(node, "host"), at, check) {
            json_object_update_missing(check, json_pack("{s:s, s:b, s:s}", "scope", "node", "host",
                                                        true, "message", "is bad"));
            json_array_append(checks, with_name(check, name));
        }
        all_alive &= has_text(node, "status", "alive");
        json_object_set(versions, text_or(node, "version", ""), json_true());
    }
    well = all_alive && json_array_size(checks) == 0;
    json_array_append(checks, new_check("cluster", "cluster_membership",
                                        all_alive ? "ok" : "critical", "members"));
    json_array_append(checks,
                      new_check("cluster", "version_consistency",
                                json_object_size(versions) == 1 ? "ok" : "warning", "versions"));
    if (find_word("--wait") != NULL)
        show_fitness(checks);
    answer(well, json_pack("{s:s, s:o}", "status", well ? "ok" : "critical", "checks", checks));
}

static void enter_drain(void)
{
    const char *name = words[2], *other_name;
    json_t *node = need_node(name), *other;

    if (find_word("--dry-run") != NULL)
        answer(true, json_pack("{s:b, s:b}", "changed", true, "dry_run", true));
    if (json_is_true(json_object_get(node, "stuck")))
        answer(false, json_pack("{s:b, s:s, s:s, s:i}", "changed", true, "node_id", name, "state",
                                "draining", "remaining", 3));
    json_object_foreach (nodes, other_name, other)
        if (other != node && !has_text(other, "state", "active"))
            refuse("busy", 75, "another node is draining");
    change_node(name, json_pack("{s:s}", "state", "drained"));
    answer(true, json_pack("{s:b, s:s, s:s, s:i}", "changed", !has_text(node, "state", "drained"),
                           "node_id", name, "state", "drained", "remaining", 0));
}

static void exit_drain(void)
{
    const char *name = words[2];
    const json_t *node = need_node(name);

    if (find_word("--dry-run") == NULL)
        change_node(name, json_pack("{s:s}", "state", "active"));
    answer(true,
           json_pack("{s:b, s:s, s:s, s:{s:s}}", "changed", !has_text(node, "state", "active"),
                     "node_id", name, "state", "active", "health", "status", "ok"));
}

/* Held by flock: like the real lease it ends with its holder, which is this very process. */
static void run_locked(void)
{
    double deadline = now_seconds() + atof(option_or("--wait", "0s"));
    const bool is_of_host = strncmp(find_word("run")[1], "cx-host.", strlen("cx-host.")) == 0;
    int lock = open(path_of(is_of_host ? "host-lock" : "lock"), O_RDWR | O_CREAT, 0600);
    char **command = find_word("--") + 1;
    char holder[256] = "";

    while (flock(lock, LOCK_EX | LOCK_NB) < 0) {
        if (now_seconds() >= deadline) {
            ssize_t size = read(open(path_of("holder"), O_RDONLY), holder, sizeof holder - 1);

            refuse("busy", 75, format("cluster is held by %s", size > 0 ? holder : "somebody"));
        }
        usleep(50000);
    }
    dprintf(open(path_of("holder"), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600), "%s",
            option_or("--reason", ""));
    execvp(command[0], command);
    refuse("not_found", 66, command[0]);
}

static void reach_node(void)
{
    need_node(option_or("--node", "node-1"));
}

static void create_backup(void)
{
    json_t *destinations = load_file("backups"), *destination;
    bool verified = true;
    size_t at;

    if (destinations == NULL)
        refuse("not_found", 66, "open recipients.txt: No such file or directory");
    json_array_foreach (destinations, at, destination)
        verified &= json_is_true(json_object_get(destination, "verified"));
    answer(verified, json_pack("{s:o}", "destinations", destinations));
}

static void show_list(const char *name)
{
    json_t *list = load_file(name);

    if (list == NULL)
        refuse("unavailable", 69, format("no %s are known", name));
    answer(true, json_pack("{s:o}", name, list));
}

static void list_agents(void)
{
    show_list("agents");
}

static void list_messages(void)
{
    show_list("messages");
}

static void upgrade_node(void)
{
    const char *name = getenv("CX_NODE"), *version = getenv("CX_TO_VERSION");
    const json_t *behaviours = load_file("behaviour");
    const char *behaviour =
        text_or(behaviours, format("%s/%s", version, name), text_or(behaviours, version, "fine"));
    json_int_t upgrades =
        json_integer_value(json_object_get(json_object_get(nodes, name), "upgrades"));
    json_t *critical =
        strcmp(behaviour, "sick") == 0 ? json_pack("[s]", "error_rate") : json_array();
    json_t *host = json_object_get(json_object_get(nodes, name), "host_after");
    bool gone = strcmp(behaviour, "gone") == 0;

    change_node(name,
                json_pack("{s:O*, s:s, s:s, s:o, s:b, s:s, s:I}", "host", host, "version", version,
                          "started_at", format("%f", now_seconds()), "critical", critical, "mute",
                          gone, "status", gone ? "failed" : "alive", "upgrades", upgrades + 1));
    if (strcmp(behaviour, "refused") == 0)
        refuse("invalid", 65, "the command says no");
}

static const struct {
    const char *name;
    void (*run)(void);
    const char *output; /* printed unless `run` has ended the program */
} commands[] = {
    {"cx-gossip members", list_members, NULL},
    {"cx-gossip status", NULL, "{\"partition\":\"minority\",\"alive\":1,\"expected\":3}"},
    {"cx-gossip ping", NULL, "{\"sent\":1,\"lost\":0,\"pings\":[]}"},
    {"cx-node status", show_status, NULL},
    {"cx-node checkpoint", reach_node, "{\"changed\":true}"},
    {"cx-health all", show_health, NULL},
    {"cx-health node", show_health, NULL},
    {"cx-health silence", NULL, "{\"changed\":true}"},
    {"cx-health alerts", NULL, "{\"alerts\":[],\"silences\":[]}"},
    {"cx-drain enter", enter_drain, NULL},
    {"cx-drain exit", exit_drain, NULL},
    {"cx-lock run", run_locked, NULL},
    {"cx-agents deploy", NULL, "{\"changed\":true}"},
    {"cx-agents remove", NULL, "{\"changed\":true}"},
    {"cx-agents list", list_agents, NULL},
    {"cx-agents slow", list_agents, NULL},
    {"cx-agents count", NULL, "{\"total\":0}"},
    {"cx-agents restart", NULL, "{\"agents\":[]}"},
    {"cx-agents suspend", NULL, "{\"agents\":[]}"},
    {"cx-queue send", reach_node, "{\"message_id\":\"m\",\"status\":\"done\",\"reply\":{}}"},
    {"cx-queue messages", list_messages, NULL},
    {"cx-queue stats", NULL, "{\"total\":0,\"queues\":[]}"},
    {"cx-queue drain", NULL, "{\"remaining\":0}"},
    {"cx-backup create", create_backup, NULL},
    {"fake-upgrade", upgrade_node, NULL},
};

int main(int argc, char **argv)
{
    const char *call = program_invocation_short_name;
    const char *name = argc > 1 ? format("%s %s", call, argv[1]) : call;

    for (int i = 1; i < argc; i++)
        call = format("%s %s", call, argv[i]);
    dprintf(open(path_of("calls"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600), "%s\n", call);
    words = argv;
    nodes = json_object_get(load_file("cluster.json"), "nodes");
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(commands[i].name, name) != 0)
            continue;
        if (commands[i].run != NULL)
            commands[i].run();
        if (commands[i].output != NULL)
            puts(commands[i].output);
        return 0;
    }
    refuse("usage", 64, format("no such command: %s", call));
}
