#include "outcome.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/time.h"
#include "health/timers.h"
#include "services.h"

enum {
    STATUS_OF_SIGNAL = 128,
    FIGURE_NAME_MAX = 64,
    FIGURE_UNIT_MAX = 8,
    RENEWAL_PAUSE_MAX_MS = 26 * 3600 * 1000,
    /* Parts of a certificate's life that are left. cx-ca renews it at a third. */
    OVERDUE_PART = 4,
    URGENT_PART = 30,                     /* 3 of 90 days */
    CRL_URGENT_MS = 2 * 24 * 3600 * 1000, /* the CA signs a new list when 3.5 days are left */
};

/* By a plugin's exit status. */
static const cx_health healths[] = {CX_HEALTH_OK, CX_HEALTH_WARNING, CX_HEALTH_CRITICAL,
                                    CX_HEALTH_UNKNOWN};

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

/* Controls of ASCII and of Latin-1, and those of Unicode that end a line or turn the direction of writing. */
static bool is_control(const uint8_t *at, size_t size)
{
    if (size == 1)
        return at[0] < 0x20 || at[0] == 0x7f;
    if (size == 2)
        return at[0] == 0xc2 && at[1] < 0xa0;
    return at[0] == 0xe2 && ((at[1] == 0x80 && at[2] >= 0xa8 && at[2] <= 0xae) ||
                             (at[1] == 0x81 && at[2] >= 0xa6 && at[2] <= 0xa9));
}

/* The size of the sequence by which a program colours its output (ECMA-48, SGR); 0: the text begins with none. */
static size_t colour_size(const uint8_t *at, size_t left)
{
    size_t size = 2;

    if (left < 3 || at[0] != 0x1b || at[1] != '[')
        return 0;
    while (size < left && at[size] >= '0' && at[size] <= ';')
        size++;
    return size < left && at[size] == 'm' ? size + 1 : 0;
}

/* Without control characters, and not too long. */
static char *clean_text(cx_bytes line)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    cx_buffer_add_text(&text, "");
    for (size_t at = 0, size; at < line.size; at += size) {
        const uint8_t *here = line.data + at;

        size = colour_size(here, line.size - at);
        if (size > 0)
            continue;
        size = cx_json_character_size(here, line.size - at);
        size += size == 0; /* cx_json_text replaces what is no UTF-8 */
        if (text.size + size > SERVICE_MESSAGE_MAX)
            break;
        if (is_control(here, size))
            cx_buffer_add_text(&text, " ");
        else
            cx_buffer_add(&text, here, size);
    }
    return cx_buffer_take_text(&text);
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
    bool is_plugin = result->status < (int)CX_COUNT(healths);
    /* Other programs say on stderr what went wrong. */
    bool has_errors = result->output.size == 0 || (!is_plugin && result->errors.size > 0);
    cx_bytes line = first_line(has_errors ? &result->errors : &result->output);
    CX_AUTO(cx_free) char *text = clean_text(line);
    char *figures = strchr(text, '|'), duration[CX_TIME_TEXT_SIZE];
    cx_health health = is_plugin ? healths[result->status] : CX_HEALTH_CRITICAL;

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

static void copy_clean(const json_t *result, const char *key, json_t *outcome)
{
    CX_AUTO(cx_free) char *text = clean_text(cx_bytes_of(cx_json_text_or_empty(result, key)));

    if (text[0] != '\0')
        json_object_set_new(outcome, key, cx_json_text(text));
}

json_t *service_probe_outcome(const json_t *result, int64_t timeout_ms)
{
    int64_t duration_ms = result != NULL ? cx_json_int_or_zero(result, "duration_ms") : timeout_ms;
    cx_health health = CX_HEALTH_UNKNOWN;
    json_t *outcome;

    for (size_t i = 0; i < CX_COUNT(healths); i++)
        if (cx_json_has_text(result, "status", cx_health_word(healths[i])))
            health = healths[i];
    if (result != NULL)
        outcome = service_outcome_of(health, "");
    else
        outcome = service_outcome(&(cx_proc_result){.timed_out = true}, timeout_ms);
    copy_clean(result, "message", outcome);
    copy_clean(result, "target", outcome);
    copy_clean(result, "address", outcome);
    copy_clean(result, "certificate_ends_at", outcome);
    json_object_set_new(
        outcome, "duration_ms",
        json_integer(duration_ms >= 0 && duration_ms <= INT32_MAX ? duration_ms : 0));
    if (json_is_true(json_object_get(result, "answered")))
        json_array_append_new(json_object_get(outcome, "figures"),
                              json_pack("{s:s, s:f, s:s}", "name", "time", "value",
                                        (double)duration_ms / 1000, "unit", "s"));
    return outcome;
}

void service_warn_unsteady(uint32_t *history, json_t *outcome)
{
    enum { RUNS = 20, SINGLE_FAILURES_MIN = 3, CALM_RUNS = 8 };
    bool has_failed = !cx_json_has_text(outcome, "status", "ok");
    uint32_t failures = (*history << 1 | has_failed) & ((1U << RUNS) - 1);
    /* Failures in a row are an outage, which is over with the first good run. */
    uint32_t single = failures & ~(failures << 1) & ~(failures >> 1);

    *history = failures;
    if (has_failed || __builtin_popcount(single) < SINGLE_FAILURES_MIN ||
        __builtin_ctz(failures) >= CALM_RUNS)
        return;
    json_object_set_new(outcome, "status", json_string(cx_health_word(CX_HEALTH_WARNING)));
    json_object_set_new(outcome, "message",
                        json_sprintf("it fails now and then, %d times within %d runs; now: %s",
                                     __builtin_popcount(failures), RUNS,
                                     cx_json_text_or_empty(outcome, "message")));
}

/* ---- units */

static bool property_contains(const json_t *unit, const char *name, const char *part)
{
    return strstr(cx_json_text_or_empty(unit, name), part) != NULL;
}

static int64_t number_of(const json_t *unit, const char *name)
{
    return strtoll(cx_json_text_or_empty(unit, name), NULL, 10);
}

static bool is_up(const json_t *unit)
{
    return cx_json_has_text(unit, "ActiveState", "active") ||
           cx_json_has_text(unit, "ActiveState", "reloading") ||
           cx_json_has_text(unit, "ActiveState", "refreshing");
}

static bool is_loaded(const json_t *unit)
{
    return cx_json_has_text(unit, "LoadState", "loaded");
}

/* A oneshot that remains after its exit stands for something that must be up, as postgresql.service does. */
static bool is_oneshot(const json_t *unit)
{
    return cx_json_has_text(unit, "Type", "oneshot") &&
           !cx_json_has_text(unit, "RemainAfterExit", "yes");
}

/* With Restart=, a unit that has failed waits in the state `activating`. */
static bool has_failed(const json_t *unit)
{
    return cx_json_has_text(unit, "ActiveState", "failed") ||
           (property_contains(unit, "SubState", "auto-restart") &&
            !cx_json_has_text(unit, "Result", "success"));
}

static int64_t started_ago_ms(const json_t *unit, int64_t now_ms)
{
    return now_ms - number_of(unit, "InactiveExitTimestampMonotonic") / 1000;
}

static void describe_unit(const json_t *unit, cx_buffer *text)
{
    const char *id = cx_json_text_or_empty(unit, "Id");
    const char *load = cx_json_text_or_empty(unit, "LoadState");
    const char *active = cx_json_text_or_empty(unit, "ActiveState");
    const char *detail = cx_json_text_or_empty(unit, has_failed(unit) ? "Result" : "SubState");

    if (strcmp(load, "not-found") == 0)
        cx_buffer_addf(text, "%s: this host has no such unit", id);
    else
        cx_buffer_addf(text, "%s is %s (%s)", id, active,
                       is_up(unit) || load[0] == '\0' || is_loaded(unit) ? detail : load);
    if (has_failed(unit) && strcmp(detail, "exit-code") == 0 &&
        number_of(unit, "ExecMainStatus") != 0)
        cx_buffer_addf(text, ", exit status %" PRId64, number_of(unit, "ExecMainStatus"));
}

static json_t *unit_outcome(cx_health health, const cx_buffer *text, int64_t running_ms)
{
    json_t *outcome = service_outcome_of(health, (const char *)text->data);

    json_object_set_new(outcome, "running_ms", json_integer(running_ms));
    return outcome;
}

static json_t *queued_outcome(cx_buffer *text)
{
    json_t *outcome;

    cx_buffer_add_text(text, ", and its start waits for another unit");
    outcome = unit_outcome(CX_HEALTH_CRITICAL, text, -1);
    json_object_set_new(outcome, "queued", json_true());
    return outcome;
}

/* Marks the outcome of a unit that has ended without an error, as after `systemctl stop`. Returns the outcome. */
static json_t *note_clean_stop(const json_t *unit, json_t *outcome)
{
    if (is_loaded(unit) && cx_json_has_text(unit, "Result", "success") &&
        !cx_json_has_text(unit, "ActiveState", "activating"))
        json_object_set_new(outcome, "stopped", json_true());
    return outcome;
}

/* A unit that must run all the time. A start by hand sets NRestarts to 0, and so ends a crash loop at once. */
static json_t *judge_daemon(const json_t *unit, const json_t *crash_loops, int64_t now_ms,
                            int64_t ready_ms, cx_buffer *text)
{
    const char *id = cx_json_text_or_empty(unit, "Id");
    bool is_starting = cx_json_has_text(unit, "ActiveState", "activating");
    int64_t running_ms = is_up(unit) || is_starting ? started_ago_ms(unit, now_ms) : -1;

    if (running_ms >= 0 && number_of(unit, "NRestarts") > 0 && cx_json_list_has(crash_loops, id)) {
        cx_buffer_addf(text, "%s keeps ending: systemd has restarted it %" PRId64 " times", id,
                       number_of(unit, "NRestarts"));
        return unit_outcome(CX_HEALTH_CRITICAL, text, -1);
    }
    describe_unit(unit, text);
    if (cx_json_has_text(unit, "FreezerState", "frozen")) {
        cx_buffer_add_text(text, ", but frozen");
        return unit_outcome(CX_HEALTH_CRITICAL, text, -1);
    }
    if (is_up(unit))
        return unit_outcome(CX_HEALTH_OK, text, running_ms);
    if (is_starting && running_ms < ready_ms)
        return unit_outcome(CX_HEALTH_WARNING, text, running_ms);
    if (cx_json_has_text(unit, "ActiveState", "deactivating"))
        return note_clean_stop(unit, unit_outcome(CX_HEALTH_WARNING, text, running_ms));
    if (!is_starting && number_of(unit, "Job") != 0)
        return queued_outcome(text);
    return note_clean_stop(unit, unit_outcome(CX_HEALTH_CRITICAL, text, -1));
}

/* A unit that runs now and then. One that goes on for longer than ready_ms, and is no oneshot, has started well. */
static json_t *judge_job(const json_t *unit, int64_t now_ms, int64_t ready_ms, cx_buffer *text)
{
    bool is_idle = cx_json_has_text(unit, "ActiveState", "inactive");
    bool is_broken = has_failed(unit) || (is_idle && !is_loaded(unit));
    json_t *outcome;

    describe_unit(unit, text);
    if (is_idle && !is_broken)
        cx_buffer_add_text(text, number_of(unit, "InactiveExitTimestampMonotonic") > 0
                                     ? ": its last run worked"
                                     : ": no run has failed");
    outcome =
        service_outcome_of(is_broken ? CX_HEALTH_CRITICAL : CX_HEALTH_OK, (const char *)text->data);
    if (is_broken)
        json_object_set_new(outcome, "job", json_string("failed"));
    else if (!is_idle && (is_oneshot(unit) || started_ago_ms(unit, now_ms) < ready_ms))
        json_object_set_new(outcome, "job", json_string("running"));
    return outcome;
}

static bool is_any_relative_up(const json_t *units)
{
    for (size_t i = 1; i < json_array_size(units); i++)
        if (is_up(json_array_get(units, i)))
            return true;
    return false;
}

void service_unit_relatives(const char *properties, cx_list *units)
{
    CX_AUTO(cx_json_free) json_t *shown = cx_systemd_parse_units(properties);
    const json_t *unit = json_array_get(shown, 0);
    const char *key = cx_json_has_text(unit, "Triggers", "") ? "TriggeredBy" : "Triggers";
    CX_AUTO(cx_free) char *names = cx_strdup(cx_json_text_or_empty(unit, key));
    char *rest = names, *name;

    /* systemctl quotes a name that has a backslash, and doubles the backslash. */
    while ((name = strtok_r(rest, " \"", &rest)) != NULL) {
        for (char *at = name; (at = strstr(at, "\\\\")) != NULL; at++)
            memmove(at, at + 1, strlen(at));
        cx_list_add(units, name);
    }
}

json_t *service_unit_outcome(const char *properties, const json_t *crash_loops, int64_t now_ms,
                             int64_t ready_ms)
{
    CX_AUTO(cx_json_free) json_t *units = cx_systemd_parse_units(properties);
    const json_t *unit = json_array_get(units, 0), *relative = json_array_get(units, 1);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    bool is_trigger = !cx_json_has_text(unit, "Triggers", "");
    bool is_idle = cx_json_has_text(unit, "ActiveState", "inactive");
    bool is_job = is_oneshot(unit) || property_contains(unit, "TriggeredBy", ".timer");

    if (is_trigger && relative != NULL && is_up(unit)) {
        describe_unit(unit, &text);
        cx_buffer_add_text(&text, "; ");
        /* The service of a socket starts for its clients, and may be as young as a daemon after its start. */
        if (!property_contains(unit, "Id", ".socket") ||
            cx_json_has_text(relative, "ActiveState", "inactive"))
            return judge_job(relative, now_ms, ready_ms, &text);
        return judge_daemon(relative, crash_loops, now_ms, ready_ms, &text);
    }
    if (!is_trigger && relative != NULL && is_idle && !is_any_relative_up(units)) {
        describe_unit(unit, &text);
        cx_buffer_add_text(&text, ", and nothing starts it: ");
        describe_unit(relative, &text);
        return unit_outcome(CX_HEALTH_CRITICAL, &text, -1);
    }
    if (is_job || (!is_trigger && relative != NULL && is_idle))
        return judge_job(unit, now_ms, ready_ms, &text);
    return judge_daemon(unit, crash_loops, now_ms, ready_ms, &text);
}

/* ---- certificates */

/* Of what the service has loaded: an older certificate than that of the file, while a reload is due. */
static void find_life(const service_certificate *facts, int64_t *not_before_ms,
                      int64_t *not_after_ms)
{
    const cx_service_renewal *noted = &facts->renewal;
    bool is_noted = facts->not_after_ms == 0 || (facts->is_reload_due && noted->not_after_ms != 0 &&
                                                 noted->not_after_ms < facts->not_after_ms);

    *not_before_ms = is_noted ? noted->not_before_ms : facts->not_before_ms;
    *not_after_ms = is_noted ? noted->not_after_ms : facts->not_after_ms;
}

json_t *service_certificate_outcome(const service_certificate *facts, int64_t wall_ms)
{
    int64_t attempted_ms = facts->renewal.attempted_ms, not_before_ms, not_after_ms;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_health health = CX_HEALTH_WARNING;
    char time[CX_TIME_TEXT_SIZE];

    find_life(facts, &not_before_ms, &not_after_ms);

    int64_t life_ms = not_after_ms - not_before_ms, left_ms = not_after_ms - wall_ms;
    int64_t crl_end_ms = facts->renewal.crl_end_ms;
    bool is_crl_urgent = crl_end_ms != 0 && crl_end_ms - wall_ms <= CRL_URGENT_MS;
    bool is_urgent = is_crl_urgent || (not_after_ms != 0 && left_ms <= life_ms / URGENT_PART);

    if (is_crl_urgent)
        cx_buffer_addf(&text, "the revocation list %s at %s; ",
                       crl_end_ms > wall_ms ? "expires" : "expired",
                       cx_time_text(crl_end_ms, time));
    if (not_after_ms == 0)
        cx_buffer_add_text(&text, "no certificate is known");
    else
        cx_buffer_addf(&text, "the certificate %s at %s", left_ms > 0 ? "expires" : "expired",
                       cx_time_text(not_after_ms, time));
    if (is_urgent)
        cx_buffer_add_text(&text, ": `sudo caxton security renew-host`");
    if (facts->file_problem != NULL)
        cx_buffer_addf(&text, "; %s: see sudo caxton security certify %s", facts->file_problem,
                       facts->service);
    else if (facts->renewal.failure[0] != '\0')
        cx_buffer_addf(&text, "; the last renewal failed: %s", facts->renewal.failure);
    else if (facts->is_reload_due)
        cx_buffer_add_text(
            &text,
            "; the service has not reloaded its files: sudo caxton security refresh --services");
    else if (wall_ms - (attempted_ms != 0 ? attempted_ms : facts->since_ms) > RENEWAL_PAUSE_MAX_MS)
        cx_buffer_add_text(
            &text, "; no renewal has run for a day: systemctl status caxton-certificates.timer");
    else if (not_after_ms != 0 && left_ms < life_ms / OVERDUE_PART)
        cx_buffer_add_text(&text,
                           "; its renewal is overdue: sudo caxton security refresh --services");
    else
        health = not_after_ms != 0 ? CX_HEALTH_OK : CX_HEALTH_UNKNOWN;
    if (is_urgent)
        health = CX_HEALTH_CRITICAL;
    return service_outcome_of(health, (const char *)text.data);
}

bool service_all_ok(const json_t *document)
{
    const json_t *service, *check;
    size_t i, j;

    json_array_foreach (json_object_get(document, "services"), i, service) {
        if (json_object_get(service, "error") != NULL)
            return false;
        json_array_foreach (json_object_get(service, "checks"), j, check)
            if (!cx_json_has_text(check, "status", "ok"))
                return false;
    }
    return true;
}
