#include "alerts_print.h"

#include <string.h>

#include "cli/cli.h"

enum { COLUMNS = 80, INDENT = 4 };

typedef enum section { FIRING, PENDING, QUIET, OVER, SECTIONS } section;

static const char *const titles[SECTIONS] = {"Firing", "Pending", "Quiet", "Over"};

static section section_of(const json_t *alert)
{
    if (cx_json_has_text(alert, "state", "resolved") ||
        json_is_true(json_object_get(alert, "recovering")))
        return OVER;
    if (cx_json_has_text(alert, "state", "silenced") ||
        !cx_json_has_text(alert, "inhibited_by", ""))
        return QUIET;
    return cx_json_has_text(alert, "state", "pending") ? PENDING : FIRING;
}

/* Appends any text, broken at blanks. The first line has `indent` blanks, the others INDENT. Takes `text`. */
static void add_wrapped(cx_buffer *out, bool wraps, int indent, char *text)
{
    CX_AUTO(cx_buffer_free) cx_buffer clean = {0};

    cx_add_for_people(&clean, text);
    cx_free(&text);
    for (const char *at = (const char *)clean.data; at != NULL && *at != '\0'; indent = INDENT) {
        size_t room = (size_t)(COLUMNS - indent), size = strlen(at);

        if (wraps && size > room) {
            for (size = room; size > 0 && at[size] != ' ';)
                size--;
            size = size > 0 ? size : 1 + strcspn(at + 1, " ");
        }
        cx_buffer_addf(out, "%*s%.*s\n", indent, "", (int)size, at);
        at += size + strspn(at + size, " ");
    }
}

/* "2026-11-24 10:00 UTC"; caller owns. */
static char *minute_of(const json_t *object, const char *key)
{
    const char *time = cx_json_text_or_empty(object, key);

    return strlen(time) > strlen("2026-11-24T10:00")
               ? cx_format("%.10s %.5s UTC", time, time + strlen("2026-11-24T"))
               : cx_strdup("?");
}

static void add_affected(cx_buffer *out, bool wraps, const json_t *alert)
{
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const json_t *name;
    size_t at;

    json_array_foreach (json_object_get(alert, "affected"), at, name)
        cx_buffer_addf(&names, "%s%s", at > 0 ? ", " : "Affects: ",
                       json_is_string(name) ? json_string_value(name) : "");
    if (names.size > 0)
        add_wrapped(out, wraps, INDENT, cx_buffer_take_text(&names));
}

/* Whether the alert of its host names it already. */
static bool is_listed_by_cause(const json_t *alerts, const json_t *alert)
{
    const json_t *cause, *name;
    size_t i, j;

    json_array_foreach (alerts, i, cause)
        if (section_of(cause) != OVER &&
            cx_json_has_text(cause, "name", cx_json_text_or_empty(alert, "inhibited_by")) &&
            cx_json_has_text(cause, "subject", cx_json_text_or_empty(alert, "cause_subject")))
            json_array_foreach (json_object_get(cause, "affected"), j, name)
                if (json_equal(name, json_object_get(alert, "subject")))
                    return true;
    return false;
}

static void add_alert(cx_buffer *out, bool wraps, const json_t *alert)
{
    CX_AUTO(cx_free) char *since = minute_of(alert, "since");
    CX_AUTO(cx_buffer_free) cx_buffer label = {0};
    const char *cause = cx_json_text_or_empty(alert, "inhibited_by");
    const json_t *parts = json_object_get(alert, "parts");
    bool is_over = section_of(alert) == OVER;

    add_wrapped(out, wraps, 2,
                cx_format("%s, %s %s", cx_json_text_or_empty(alert, "headline"),
                          is_over ? "began" : "since", since));
    if (json_array_size(parts) < 2)
        add_wrapped(out, wraps, INDENT, cx_strdup(cx_json_text_or_empty(alert, "message")));
    else
        for (size_t i = 0; i < json_array_size(parts); i++) {
            CX_AUTO(cx_free) char *began = minute_of(json_array_get(parts, i), "since");

            add_wrapped(out, wraps, INDENT,
                        cx_format("%s (since %s)",
                                  cx_json_text_or_empty(json_array_get(parts, i), "message"),
                                  began));
        }
    if (!is_over)
        add_affected(out, wraps, alert);
    cx_buffer_addf(&label, "%s %s", cx_json_text_or_empty(alert, "name"),
                   cx_json_text_or_empty(alert, "subject"));
    if (!is_over)
        cx_buffer_addf(&label, " (%s)", cx_json_text_or_empty(alert, "severity"));
    if (!is_over && cause[0] != '\0')
        cx_buffer_addf(&label, ", follows from %s %s", cause,
                       cx_json_text_or_empty(alert, "cause_subject"));
    else if (cx_json_has_text(alert, "state", "silenced"))
        cx_buffer_add_text(&label, ", silenced");
    add_wrapped(out, wraps, INDENT, cx_buffer_take_text(&label));
}

static void add_section(cx_buffer *out, bool wraps, const json_t *alerts, section wanted)
{
    static const char *const severities[] = {"critical", "warning", "info", ""};
    size_t start = out->size, at;
    const json_t *alert;

    for (size_t i = 0; i < CX_COUNT(severities); i++)
        json_array_foreach (alerts, at, alert) {
            if (section_of(alert) != wanted ||
                !cx_json_has_text(alert, "severity", severities[i]) ||
                is_listed_by_cause(alerts, alert))
                continue;
            if (out->size == start)
                cx_buffer_addf(out, "%s%s:\n", start > 0 ? "\n" : "", titles[wanted]);
            add_alert(out, wraps, alert);
        }
}

static void add_silences(cx_buffer *out, bool wraps, const json_t *silences)
{
    const json_t *silence;
    size_t at;

    json_array_foreach (silences, at, silence) {
        CX_AUTO(cx_free) char *until = minute_of(silence, "ends_at");
        const char *subject = cx_json_text_or_empty(silence, "subject");
        const char *reason = cx_json_text_or_empty(silence, "reason");

        cx_buffer_add_text(out, at == 0 ? "\nSilences:\n" : "");
        add_wrapped(out, wraps, 2,
                    cx_format("%s%s%s until %s, by %s%s%s (%s)",
                              cx_json_text_or_empty(silence, "name"), subject[0] != '\0' ? " " : "",
                              subject, until, cx_json_text_or_empty(silence, "owner"),
                              reason[0] != '\0' ? ": " : "", reason,
                              cx_json_text_or_empty(silence, "id")));
    }
}

char *health_alerts_text(const json_t *document, bool wraps)
{
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};
    CX_AUTO(cx_free) char *evaluated = minute_of(document, "evaluated_at");
    const json_t *outbox = json_object_get(document, "outbox");

    for (section each = FIRING; each < SECTIONS; each++)
        add_section(&out, wraps, json_object_get(document, "alerts"), each);
    if (out.size == 0)
        cx_buffer_add_text(&out, "No alerts.\n");
    add_silences(&out, wraps, json_object_get(document, "silences"));
    if (json_array_size(outbox) > 0 || json_object_size(outbox) > 0)
        cx_buffer_add_text(&out,
                           "\nSome messages are not sent yet: --json lists them as outbox.\n");
    if (!json_is_true(json_object_get(document, "watched")))
        cx_buffer_addf(&out, "\nThe watcher does not run. Its last check: %s.\n",
                       json_is_string(json_object_get(document, "evaluated_at")) ? evaluated
                                                                                 : "never");
    return cx_buffer_take_text(&out);
}
