#include "events.h"

#include "base/time.h"

enum { MINUTE_MS = 60 * 1000 };

/* Takes the message. */
static void add_event(const char *name, const char *node_id, int64_t at_ms, char *message,
                      json_t *changes)
{
    json_array_append_new(changes,
                          json_pack("{s:s, s:o, s:s, s:o, s:o}", "state", "event", "at",
                                    cx_json_time(at_ms), "name", name, "subject",
                                    cx_json_text(node_id), "message", cx_json_text(message)));
    cx_free(&message);
}

static void find_boot(json_t *known, const char *node_id, const json_t *boot, int64_t wall_ms,
                      json_t *changes)
{
    const char *id = cx_json_text_or_empty(boot, "id");
    char time[CX_TIME_TEXT_SIZE];

    if (id[0] == '\0')
        return;
    if (json_object_get(known, "boot") != NULL && !cx_json_has_text(known, "boot", id))
        add_event("boot", node_id,
                  wall_ms - (int64_t)(uint32_t)cx_json_int_or_zero(boot, "seconds") * 1000,
                  cx_format("the host has booted; it was last seen at %.16sZ",
                            cx_time_text(cx_json_int_or_zero(known, "seen_ms"), time)),
                  changes);
    json_object_set_new(known, "boot", cx_json_text(id));
    /* The state is saved whenever it changes. */
    json_object_set_new(known, "seen_ms", json_integer(wall_ms / MINUTE_MS * MINUTE_MS));
}

static void find_kills(json_t *known, const char *node_id, const json_t *kills, json_t *changes)
{
    const json_t *kill;
    int64_t noted_ms = cx_json_int_or_zero(known, "killed_ms");
    size_t at;

    json_array_foreach (kills, at, kill) {
        int64_t at_ms = cx_json_time_or_zero(kill, "at");

        if (at_ms <= noted_ms)
            continue;
        add_event("memory_kill", node_id, at_ms,
                  cx_format("a process of %.200s was killed for lack of memory",
                            cx_json_text_or_empty(kill, "unit")),
                  changes);
        json_object_set_new(known, "killed_ms", json_integer(at_ms));
    }
}

void watch_find_events(json_t *seen, const char *node_id, const json_t *node, int64_t wall_ms,
                       json_t *changes)
{
    const json_t *host = json_object_get(json_object_get(node, "services"), "host");

    if (host == NULL)
        return;
    if (!json_is_object(json_object_get(seen, node_id)))
        json_object_set_new(seen, node_id, json_object());
    find_kills(json_object_get(seen, node_id), node_id, json_object_get(host, "killed_units"),
               changes);
    find_boot(json_object_get(seen, node_id), node_id, json_object_get(host, "boot"), wall_ms,
              changes);
}
