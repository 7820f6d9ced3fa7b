#include "outcome.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/time.h"
#include "services.h"

enum {
    STATUS_OF_SIGNAL = 128,
    FIGURE_NAME_MAX = 64,
    FIGURE_UNIT_MAX = 8,
    RESTARTS_MAX = 3, /* by systemd: a unit that ended so often by itself has no excuse */
};

/* ---- text of plugins */

static cx_bytes first_line(const cx_buffer *output)
{
    const uint8_t *data = output->data;
    size_t at = 0, end;

    if (data == NULL)
        return (cx_bytes){0};
    while (at < output->size && (data[at] == '\n' || data[at] == '\r' || data[at] == ' '))
        at++;
    for (end = at; end < output->size && data[end] != '\n';)
        end++;
    return (cx_bytes){data + at, end - at};
}

static void trim_end(char *text)
{
    for (size_t size = strlen(text); size > 0 && text[size - 1] == ' ';)
        text[--size] = '\0';
}

/* Without control characters, and not too long. */
static char *clean_text(cx_bytes line)
{
    size_t size = line.size < SERVICE_MESSAGE_MAX ? line.size : SERVICE_MESSAGE_MAX;
    char *text = size > 0 ? cx_strndup((const char *)line.data, size) : cx_strdup("");

    for (char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at < 0x20 || *at == 0x7f)
            *at = ' ';
    return text;
}

/* ---- figures: 'label'=value[UOM];warn;crit;min;max */

static const char *read_label(const char *at, char label[FIGURE_NAME_MAX])
{
    bool is_quoted = *at == '\'';
    size_t size;

    at += is_quoted;
    size = strcspn(at, is_quoted ? "'" : "= ");
    if (size == 0 || size >= FIGURE_NAME_MAX)
        return NULL;
    memcpy(label, at, size);
    label[size] = '\0';
    at += size;
    if (is_quoted && *at == '\'')
        at++;
    return *at == '=' ? at + 1 : NULL;
}

static json_t *read_figure(const char *at)
{
    char label[FIGURE_NAME_MAX], *end = NULL;
    double value;

    at = read_label(at, label);
    if (at == NULL)
        return NULL;
    value = strtod(at, &end);
    if (end == at || !isfinite(value))
        return NULL;

    size_t size = strcspn(end, "; ");
    CX_AUTO(cx_free) char *unit = cx_strndup(end, size < FIGURE_UNIT_MAX ? size : FIGURE_UNIT_MAX);

    return json_pack("{s:o, s:f, s:o}", "name", cx_json_text(label), "value", value, "unit",
                     cx_json_text(unit));
}

static json_t *read_figures(const char *text)
{
    json_t *figures = json_array();

    while (json_array_size(figures) < SERVICE_FIGURES_MAX) {
        const char *quote;
        json_t *figure;

        text += strspn(text, " ");
        if (*text == '\0')
            break;
        figure = read_figure(text);
        if (figure != NULL)
            json_array_append_new(figures, figure);
        /* A quoted label may hold blanks. */
        quote = *text == '\'' ? strchr(text + 1, '\'') : NULL;
        text = quote != NULL ? quote : text;
        text += strcspn(text, " ");
    }
    return figures;
}

/* ---- public */

json_t *service_outcome_of(cx_health health, const char *message)
{
    return json_pack("{s:s, s:o, s:[]}", "status", cx_health_word(health), "message",
                     cx_json_text(message), "figures");
}

json_t *service_outcome(const cx_proc_result *result, int64_t timeout_ms)
{
    static const cx_health healths[] = {CX_HEALTH_OK, CX_HEALTH_WARNING, CX_HEALTH_CRITICAL};
    cx_bytes line = first_line(result->output.size > 0 ? &result->output : &result->errors);
    CX_AUTO(cx_free) char *text = clean_text(line);
    char *figures = strchr(text, '|'), duration[CX_TIME_TEXT_SIZE];
    cx_health health =
        result->status < (int)CX_COUNT(healths) ? healths[result->status] : CX_HEALTH_UNKNOWN;

    if (result->timed_out) {
        CX_AUTO(cx_free)
        char *why = cx_format("no answer within %s", cx_duration_text(timeout_ms, duration));

        return service_outcome_of(CX_HEALTH_CRITICAL, why);
    }
    if (figures != NULL)
        *figures++ = '\0';
    trim_end(text);
    if (text[0] == '\0') {
        CX_AUTO(cx_free)
        char *status =
            result->status > STATUS_OF_SIGNAL
                ? cx_format("the check was ended by signal %d", result->status - STATUS_OF_SIGNAL)
                : cx_format("exit status %d", result->status);

        return service_outcome_of(health, health == CX_HEALTH_OK ? "ok" : status);
    }

    json_t *outcome = service_outcome_of(health, text);

    if (figures != NULL)
        json_object_set_new(outcome, "figures", read_figures(figures));
    return outcome;
}

/* ---- units */

/* The value of a property, up to the end of its line. Caller owns; "" when it is missing. */
static char *property_of(const char *properties, const char *name)
{
    size_t size = strlen(name);

    for (const char *at = properties; *at != '\0'; at += strcspn(at, "\n"), at += *at == '\n')
        if (strncmp(at, name, size) == 0 && at[size] == '=')
            return cx_strndup(at + size + 1, strcspn(at + size + 1, "\n"));
    return cx_strdup("");
}

json_t *service_unit_outcome(const char *properties, int64_t now_ms, int64_t ready_ms)
{
    CX_AUTO(cx_free) char *id = property_of(properties, "Id");
    CX_AUTO(cx_free) char *load = property_of(properties, "LoadState");
    CX_AUTO(cx_free) char *active = property_of(properties, "ActiveState");
    CX_AUTO(cx_free) char *sub = property_of(properties, "SubState");
    CX_AUTO(cx_free) char *result = property_of(properties, "Result");
    CX_AUTO(cx_free) char *started = property_of(properties, "InactiveExitTimestampMonotonic");
    CX_AUTO(cx_free) char *restarts = property_of(properties, "NRestarts");
    CX_AUTO(cx_free) char *text = NULL;
    bool is_up = strcmp(active, "active") == 0 || strcmp(active, "reloading") == 0;
    bool is_starting = strcmp(active, "activating") == 0;
    bool is_stopping = strcmp(active, "deactivating") == 0;
    int64_t running_ms = is_up || is_starting ? now_ms - strtoll(started, NULL, 10) / 1000 : -1;
    cx_health health = is_up                        ? CX_HEALTH_OK
                       : is_starting || is_stopping ? CX_HEALTH_WARNING
                                                    : CX_HEALTH_CRITICAL;

    if (strcmp(load, "not-found") == 0) {
        text = cx_format("%s: this host has no such unit", id);
    } else if (running_ms >= 0 && running_ms < ready_ms &&
               strtol(restarts, NULL, 10) >= RESTARTS_MAX) {
        text = cx_format("%s keeps ending: systemd has restarted it %s times", id, restarts);
        health = CX_HEALTH_CRITICAL;
        running_ms = -1;
    } else {
        text = cx_format("%s is %s (%s)", id, active, strcmp(active, "failed") == 0 ? result : sub);
    }

    json_t *outcome = service_outcome_of(health, text);

    json_object_set_new(outcome, "running_ms", json_integer(running_ms));
    return outcome;
}

bool service_all_ok(const json_t *document)
{
    const json_t *service, *check;
    size_t i, j;

    json_array_foreach (json_object_get(document, "services"), i, service) {
        if (json_object_get(service, "error") != NULL)
            return false;
        json_array_foreach (json_object_get(service, "checks"), j, check)
            if (strcmp(cx_json_text_or_empty(check, "status"), "ok") != 0)
                return false;
    }
    return true;
}
