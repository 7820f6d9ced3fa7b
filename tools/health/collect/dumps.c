#include "dumps.h"

#include "health/checks/judge.h"

/* Returns the copy that stands last in a service's note, which is the newest; NULL: it has none. */
static const json_t *find_newest_copy(const json_t *note)
{
    json_t *copy, *newest = NULL;
    const char *repo;

    json_object_foreach (json_object_get(note, "copies"), repo, copy)
        newest = copy;
    return newest;
}

/* A database's user chooses the name, and a backtick would begin a command in the message. */
static void add_name(cx_buffer *message, const char *name)
{
    for (; *name != '\0'; name++)
        cx_buffer_addf(message, "%c", *name == '`' ? '?' : *name);
}

void cx_health_check_dumps(const cx_health_policy *policy, const cx_health_node *node,
                           json_t *checks)
{
    const json_t *services = json_object_get(json_object_get(node->node, "services"), "services");
    CX_AUTO(cx_json_free) json_t *parts = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    const json_t *service, *name;
    bool has_dump = false;
    size_t i, j;

    json_array_foreach (services, i, service) {
        const json_t *note = json_object_get(service, "backup");

        has_dump |= json_object_get(note, "streams_saved_at") != NULL;
        json_array_foreach (json_object_get(find_newest_copy(note), "left_out"), j, name) {
            if (j == 0)
                cx_buffer_addf(&message, "%sthe dump of %s leaves out",
                               message.size > 0 ? "; " : "",
                               cx_json_text_or_empty(service, "service"));
            cx_buffer_add_text(&message, j == 0 ? " " : ", ");
            add_name(&message, json_string_value(name) ?: "");
            json_array_append_new(parts, cx_json_text(json_string_value(name) ?: ""));
        }
    }
    if (message.size > 0)
        cx_buffer_add_text(&message, ". All data is saved. Fix or drop what is broken; `sudo "
                                     "caxton backup create` says why it is left out");
    if (has_dump || message.size > 0)
        cx_judge_parts(policy, (cx_judged){"node", node->node_id, CX_CHECK_DUMPS},
                       json_integer((json_int_t)json_array_size(parts)), "",
                       message.size > 0 ? CX_HEALTH_WARNING : CX_HEALTH_OK,
                       message.size > 0 ? (const char *)message.data
                                        : "no dump leaves anything out",
                       parts, checks);
}
