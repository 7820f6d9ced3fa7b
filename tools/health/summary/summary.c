#include "base/time.h"
#include "cli/terminal.h"
#include "service/old_copies.h"
#include "summary_private.h"

enum {
    PROBLEMS_MAX = 8, /* with the overview, about one tall screen */
    MESSAGES_MAX = 3, /* different ones of a problem */
    CHECKS_MAX = 5,   /* of a service */
    CHECK_LINES_MAX = 2,
    TITLE_LINES_MAX = 6,
    PLUGIN_LINES_MAX = 3,
    MESSAGE_LINES_MAX = 24, /* cx's own messages end with their command */
};

static const char *label_of(const summary_problem *problem)
{
    switch (problem->health) {
    case CX_HEALTH_OK: break;
    case CX_HEALTH_WARNING: return "WARNING";
    case CX_HEALTH_UNKNOWN: return "UNKNOWN";
    case CX_HEALTH_CRITICAL: return "CRITICAL";
    }
    return "Note";
}

/* Appends the text as a paragraph, and empties it. */
static void flush_paragraph(cx_buffer *out, const char *label, cx_buffer *text, size_t lines_max)
{
    if (text->size > 0)
        layout_paragraph(out, label, (const char *)text->data, lines_max);
    cx_buffer_free(text);
}

static void add_since(cx_buffer *text, int64_t since_ms, int64_t wall_ms)
{
    char time[CX_TIME_TEXT_SIZE];

    if (since_ms <= 0)
        return;
    cx_time_text(since_ms, time);
    if (wall_ms - since_ms < 86400 * 1000)
        cx_buffer_addf(text, ", since %.5s UTC (", time + strlen("2026-01-31T"));
    else
        cx_buffer_addf(text, ", since %.10s (", time);
    health_add_age(text, since_ms, wall_ms);
    cx_buffer_add_text(text, ")");
}

static void add_hosts(const summary_problem *problem, cx_buffer *text)
{
    if (!problem->is_lone)
        summary_add_group(text, " on ", &problem->hosts);
}

static void add_title(const summary_problem *problem, int64_t wall_ms, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const char *name = summary_name_of(problem->check);

    if (problem->state == NULL) {
        cx_buffer_addf(&text, "%s%s", cx_json_has_text(problem->check, "kind", "job") ? "job " : "",
                       strcmp(name, "recoverable") == 0 ? "not recoverable" : name);
        add_hosts(problem, &text);
    } else {
        layout_names(&text, &problem->hosts, NAMES_MAX);
        cx_buffer_addf(&text, " %s %s", problem->hosts.count > 1 ? "are" : "is", problem->state);
    }
    add_since(&text, problem->since_ms, wall_ms);
    flush_paragraph(out, label_of(problem), &text, TITLE_LINES_MAX);
}

/* Each different message once. If they differ, each is preceded by its hosts. */
static void add_messages(const summary_problem *problem, cx_buffer *out)
{
    CX_AUTO(cx_list_free) cx_list different = {0};
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    size_t left = problem->messages.count;

    for (size_t i = 0; i < problem->messages.count; i++)
        cx_list_add_once(&different, problem->messages.items[i]);
    for (size_t i = 0; i < different.count && i < MESSAGES_MAX; i++) {
        CX_AUTO(cx_list_free) cx_list hosts = {0};

        for (size_t at = 0; at < problem->hosts.count; at++)
            if (strcmp(problem->messages.items[at], different.items[i]) == 0)
                cx_list_add(&hosts, problem->hosts.items[at]);
        left -= hosts.count;
        if (different.count > 1) {
            layout_names(&text, &hosts, 2);
            cx_buffer_add_text(&text, ": ");
        }
        cx_buffer_add_text(&text, different.items[i]);
        flush_paragraph(
            out, "", &text,
            cx_json_has_text(problem->check, "scope", "service") && hosts.count > 0 &&
                    !cx_ends_with(cx_json_text_or_empty(problem->check, "name"), ".backup_age")
                ? PLUGIN_LINES_MAX
                : MESSAGE_LINES_MAX);
    }
    if (different.count > MESSAGES_MAX) {
        cx_buffer_add_text(&text, "and ");
        layout_count(&text, left, "more host");
        flush_paragraph(out, "", &text, 1);
    }
}

static void add_list(const char *lead, const cx_list *names, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    summary_add_group(&text, lead, names);
    flush_paragraph(out, "", &text, TITLE_LINES_MAX);
}

static void add_leftover(const json_t *leftover, cx_buffer *out)
{
    const char *run_id = json_string_value(json_object_get(leftover, "run_id"));
    CX_AUTO(cx_free)
    char *removal = run_id != NULL ? cx_format("caxton runs remove %s", run_id) : NULL;
    const json_t *command;
    size_t at;

    layout_paragraph(out, "", cx_json_text_or_empty(leftover, "message"), TITLE_LINES_MAX);
    json_array_foreach (json_object_get(leftover, "commands"), at, command) {
        const char *host = cx_json_text_or_empty(command, "node_id");
        CX_AUTO(cx_free)
        char *lead =
            cx_format("%s%s%s:", at > 0 ? "Or" : "Run", host[0] != '\0' ? " on " : "", host);

        layout_command(out, lead, cx_json_text_or_empty(command, "command"));
    }
    if (removal != NULL)
        layout_command(out, "Or forget it:", removal);
}

/* Appends the leftovers of a check, each with its own commands. False: it has none. */
static bool add_leftovers(const summary_problem *problem, cx_buffer *out)
{
    const json_t *leftovers = json_object_get(problem->check, "leftovers");

    for (size_t i = 0; i < json_array_size(leftovers) && i < CHECKS_MAX; i++)
        add_leftover(json_array_get(leftovers, i), out);
    if (json_array_size(leftovers) > CHECKS_MAX)
        layout_paragraph(out, "", "--full shows more", 1);
    return leftovers != NULL;
}

/* Each `command` of the message gets a line of its own, from which it can be pasted. */
static void add_with_commands(const char *message, cx_buffer *out)
{
    while (*message != '\0') {
        size_t size = strcspn(message, "`");
        const char *command = message + size + (message[size] == '`');
        size_t command_size = strcspn(command, "`");
        CX_AUTO(cx_free) char *lead = cx_format("%.*s", (int)size, message);
        CX_AUTO(cx_free) char *words = cx_format("%.*s", (int)command_size, command);

        layout_paragraph(out, "", lead, MESSAGE_LINES_MAX);
        layout_command(out, "", words);
        message = command + command_size + (command[command_size] == '`');
    }
}

/* Appends the message of a check whose commands may be longer than a line. False: it is another check. */
static bool add_long_commands(const summary_problem *problem, cx_buffer *out)
{
    if (!cx_json_has_text(problem->check, "name", "failed_messages") &&
        !cx_json_has_text(problem->check, "name", "site_ports") &&
        !cx_json_has_text(problem->check, "name", "unfinished_restore") &&
        !cx_json_has_text(problem->check, "name", "websites_watched"))
        return false;
    add_with_commands(problem->messages.items[0], out);
    if (problem->hosts.count > 1)
        layout_paragraph(out, "", "--full shows those of the other hosts", 1);
    return true;
}

/* Appends a line for each unit of a host. False: the check has no such lines. */
static bool add_lines(const summary_problem *problem, int64_t wall_ms, cx_buffer *out)
{
    const json_t *lines = json_object_get(problem->check, "lines"), *line;
    size_t at;

    if (json_array_size(lines) < 2 || problem->hosts.count > 1)
        return false;
    json_array_foreach (lines, at, line) {
        CX_AUTO(cx_buffer_free) cx_buffer text = {0};
        const char *message = cx_json_text_or_empty(line, "message");
        const char *advice = strstr(message, ": ") ?: strchr(message, '\0');

        cx_buffer_addf(&text, "%.*s", (int)(advice - message), message);
        add_since(&text, cx_json_time_or_zero(line, "since"), wall_ms);
        cx_buffer_add_text(&text, advice);
        flush_paragraph(out, "", &text, MESSAGE_LINES_MAX);
    }
    return true;
}

static void add_problem(const summary_problem *problem, int64_t wall_ms, cx_buffer *out)
{
    add_title(problem, wall_ms, out);
    if (problem->hosts.count == 1 && json_is_true(json_object_get(problem->check, "under_way"))) {
        layout_paragraph(out, "", "the first backups and a drill are under way: wait for their end",
                         MESSAGE_LINES_MAX);
        return;
    }
    if (add_leftovers(problem, out))
        return;
    if (!add_long_commands(problem, out) && !add_lines(problem, wall_ms, out))
        add_messages(problem, out);
    add_list("Services there: ", &problem->services, out);
    add_list("Failing because of that: ", &problem->affected, out);
    summary_add_advice(problem, out);
}

/* "page on a, b: status 500". Of different messages, that of the first host. */
static void add_check_line(const summary_problem *problem, cx_health gravest, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    bool differs = false;

    for (size_t i = 1; i < problem->messages.count; i++)
        differs |= strcmp(problem->messages.items[i], problem->messages.items[0]) != 0;
    cx_buffer_add_text(&text, strchr(cx_json_text_or_empty(problem->check, "name"), '.') + 1);
    add_hosts(problem, &text);
    if (problem->health != gravest)
        cx_buffer_addf(&text, " (%s)", cx_json_text_or_empty(problem->check, "status"));
    if (differs)
        cx_buffer_addf(&text, "; on %s", problem->hosts.items[0]);
    cx_buffer_addf(&text, ": %s", problem->messages.items[0]);
    flush_paragraph(out, "", &text, CHECK_LINES_MAX);
}

/* `count` checks of one service, the gravest first. */
static void add_service(const summary_problem *checks, size_t count, int64_t wall_ms,
                        cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_free) char *subject = summary_subject_of(checks[0].check);
    int64_t since_ms = 0;

    for (size_t i = 0; i < count; i++)
        if (checks[i].health == checks[0].health && checks[i].since_ms > 0 &&
            (since_ms == 0 || checks[i].since_ms < since_ms))
            since_ms = checks[i].since_ms;
    cx_buffer_add_text(&text, subject);
    add_since(&text, since_ms, wall_ms);
    flush_paragraph(out, label_of(&checks[0]), &text, TITLE_LINES_MAX);
    for (size_t i = 0; i < count && i < CHECKS_MAX; i++)
        add_check_line(&checks[i], checks[0].health, out);
    if (count > CHECKS_MAX) {
        cx_buffer_add_text(&text, "and ");
        layout_count(&text, count - CHECKS_MAX, "more check");
        flush_paragraph(out, "", &text, 1);
    }
    summary_add_advice(&checks[0], out);
}

/* Appends the block that begins with the first of `count` problems. Returns how many it has taken. */
static size_t add_block(const summary_problem *problems, size_t count, int64_t wall_ms,
                        cx_buffer *out)
{
    size_t size = 1;

    while (size < count && summary_share_block(&problems[0], &problems[size]))
        size++;
    if (size > 1)
        add_service(problems, size, wall_ms, out);
    else
        add_problem(problems, wall_ms, out);
    cx_buffer_add_text(out, "\n");
    return size;
}

/* A note does not make the cluster unhealthy, and may stay for months: only that of its first host is shown. */
static void add_note(const summary_problem *note, int64_t wall_ms, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    add_title(note, wall_ms, out);
    if (add_leftovers(note, out) || add_long_commands(note, out))
        return;
    if (note->hosts.count > 1)
        cx_buffer_addf(&text, "%s: ", note->hosts.items[0]);
    cx_buffer_add_text(&text, note->messages.items[0]);
    if (note->hosts.count > 1)
        cx_buffer_add_text(&text, " (--full shows more)");
    flush_paragraph(out, "", &text, MESSAGE_LINES_MAX);
}

/* `count` problems that are not shown. */
static void add_rest(const summary_problem *problems, size_t count, cx_buffer *out)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    size_t critical = 0;

    for (size_t i = 0; i < count; i++) {
        cx_list_add_once(&names, summary_name_of(problems[i].check));
        critical += problems[i].health == CX_HEALTH_CRITICAL;
    }
    layout_count(&text, count, "more problem");
    if (critical > 0)
        cx_buffer_addf(&text, ", %zu critical", critical);
    cx_buffer_add_text(&text, ": ");
    layout_names(&text, &names, NAMES_MAX);
    flush_paragraph(out, "...", &text, TITLE_LINES_MAX);
    layout_command(out, "Run:", "caxton status --full");
    cx_buffer_add_text(out, "\n");
}

static const char *choose_headline(const summary_problems *notes)
{
    for (size_t i = 0; i < notes->count; i++)
        if (json_object_get(notes->items[i].check, "leftovers") != NULL)
            return "no check fails, but a change is not finished: see below";
    return "all is healthy; --full shows every check";
}

/* All hosts of a cluster share the kit, so the first note stands for all. */
static void add_older_kit_note(const json_t *checks, cx_buffer *out)
{
    const json_t *check;
    size_t at;

    json_array_foreach (checks, at, check)
        if (json_object_get(check, "older_kit") != NULL) {
            cx_buffer_add_text(out, "\n");
            layout_paragraph(out, "Note", cx_json_text_or_empty(check, "older_kit"),
                             MESSAGE_LINES_MAX);
            return;
        }
}

/* The team may have chosen that, so this is only a note. */
static void add_rest_note(const json_t *checks, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *check, *first = NULL;
    size_t at, count = 0;

    json_array_foreach (checks, at, check)
        if (json_is_false(json_object_get(check, "rest_of_host")) && count++ == 0)
            first = check;
    if (count == 0)
        return;
    cx_buffer_add_text(&text, "only what the service files list would come back of ");
    if (count == 1)
        cx_buffer_add_text(&text, cx_json_text_or_empty(first, "node_id"));
    else
        layout_count(&text, count, "host");
    cx_buffer_add_text(
        &text,
        ": no other files, accounts or packages. To save all: `sudo caxton setup --rest-of-host`");
    cx_buffer_add_text(out, "\n");
    flush_paragraph(out, "Note", &text, MESSAGE_LINES_MAX);
}

/* SFTP can't do better, so this is only a note, which the team can accept. */
static void add_safety_note(const json_t *checks, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const char *weakness = NULL, *node_id = NULL;
    const json_t *check;
    bool grows = false, is_unproved = false;
    size_t at;

    json_array_foreach (checks, at, check) {
        const json_t *safety = json_object_get(check, "safety");

        grows |= json_is_true(json_object_get(safety, "grows"));
        if (weakness == NULL && !json_is_true(json_object_get(safety, "accepted"))) {
            node_id = cx_json_text_or_empty(check, "node_id");
            weakness = json_string_value(json_object_get(safety, "reason"));
            is_unproved = !cx_json_has_text(safety, "kind", "no_versions") &&
                          !cx_json_has_text(safety, "kind", "deletes_versions") &&
                          !cx_json_has_text(safety, "kind", "owns_bucket");
        }
    }
    if (weakness != NULL)
        cx_buffer_addf(&text, "%s: %s. ",
                       is_unproved ? "the backups are not known to be safe"
                                   : "whoever breaks into a host can delete the backups",
                       weakness);
    if (grows)
        cx_buffer_addf(
            &text,
            "%so lifecycle rule removes the bucket's old versions, so pruning frees nothing. ",
            weakness != NULL ? "N" : "n");
    if (text.size == 0)
        return;
    cx_buffer_add_text(&text, "See /usr/share/doc/cx/doc/backup-storage.md");
    cx_buffer_add_text(out, "\n");
    flush_paragraph(out, "Note", &text, MESSAGE_LINES_MAX);
    if (weakness != NULL) {
        CX_AUTO(cx_free) char *label = cx_format("To accept the risk, on %s:", node_id);

        layout_command(out, label, "sudo caxton backup safety --accept");
    }
}

static void add_host_notes(const json_t *checks, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *check, *note;
    size_t i, j;

    json_array_foreach (checks, i, check)
        json_array_foreach (json_object_get(check, "notes"), j, note) {
            cx_buffer_addf(&text, "%s: %s", cx_json_text_or_empty(check, "node_id"),
                           json_string_value(note) ?: "");
            cx_buffer_add_text(out, "\n");
            flush_paragraph(out, "Note", &text, MESSAGE_LINES_MAX);
        }
}

/* A local file may be meant to drop a check, a job or a backup, so this is only a note. */
static void add_dropped_note(const json_t *checks, cx_buffer *out)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *check, *entry;
    size_t i, j, count = 0;

    json_array_foreach (checks, i, check)
        json_array_foreach (json_object_get(check, "dropped"), j, entry)
            if (count++ == 0)
                cx_buffer_addf(&text, "%s: %s %s", cx_json_text_or_empty(check, "node_id"),
                               cx_json_text_or_empty(entry, "file"),
                               cx_json_text_or_empty(entry, "message"));
    if (count == 0)
        return;
    cx_buffer_add_text(out, "\n");
    flush_paragraph(out, "Note", &text, MESSAGE_LINES_MAX);
    if (count > 1)
        layout_paragraph(out, "", "caxton config status shows more such files", 1);
}

/* A report may be months old, so this is only a note: one for each task, however many hosts warn. */
static void add_task_notes(const json_t *warnings, cx_buffer *out)
{
    for (size_t at = 0, end = 1; at < json_array_size(warnings); at = end++) {
        const json_t *first = json_array_get(warnings, at);
        const char *task = cx_json_text_or_empty(first, "task");
        CX_AUTO(cx_buffer_free) cx_buffer text = {0};

        while (cx_json_has_text(json_array_get(warnings, end), "task", task))
            end++;
        cx_buffer_addf(&text, "the last %s on %s warns of %s: %s", task,
                       cx_json_text_or_empty(first, "node_id"),
                       cx_json_text_or_empty(first, "subject"),
                       cx_json_text_or_empty(first, "message"));
        if (end - at > 1)
            cx_buffer_addf(&text, " (and %zu more)", end - at - 1);
        cx_buffer_add_text(out, "\n");
        flush_paragraph(out, "Note", &text, MESSAGE_LINES_MAX);
    }
    if (json_array_size(warnings) > 0)
        layout_command(out, "All findings:", "caxton maintenance report");
}

/* The copy of a few small files is not worth a note. */
static void add_old_copies_note(const json_t *copies, cx_buffer *out)
{
    enum { NOTED_BYTES_MIN = 1000 * 1000 };
    const int64_t bytes = cx_old_copies_bytes(copies);
    CX_AUTO(cx_free) char *size = cx_size_for_people((double)bytes);
    CX_AUTO(cx_list_free) cx_list origins = {0};
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    if (bytes < NOTED_BYTES_MIN)
        return;
    for (size_t i = json_array_size(copies); i-- > 0;)
        cx_list_add_once(&origins, cx_json_text_or_empty(json_array_get(copies, i), "of"));
    cx_buffer_addf(&text, "restores have kept %s of old files on this host, from ", size);
    layout_names(&text, &origins, NAMES_MAX);
    cx_buffer_add_text(out, "\n");
    flush_paragraph(out, "Note", &text, MESSAGE_LINES_MAX);
    layout_command(out, "List them:", "sudo caxton restore old");
    layout_command(out, "Remove them:", "sudo caxton restore old --discard");
}

/* A workstation or a container may need the ports, so this is only a note. */
static void add_ports_note(cx_buffer *out)
{
    cx_buffer_add_text(out, "\n");
    layout_paragraph(out, "Note",
                     "this server is alone, but cx listens to the network. Only other servers, "
                     "people's tools and containers need that",
                     MESSAGE_LINES_MAX);
    layout_command(out, "To close the ports:", SUMMARY_CLOSE_PORTS);
    layout_command(out, "To accept that:", SUMMARY_OPEN_PORTS);
}

/* ---- public */

void summary_write(const summary_facts *facts, cx_buffer *out)
{
    CX_AUTO(summary_problems_free) summary_problems problems = summary_find_problems(facts, true);
    size_t count = 0, shown = 0;

    while (count < problems.count && !problems.items[count].is_note)
        count++;
    if (count == 0)
        layout_paragraph(out, "OK", choose_headline(&problems), 1);
    summary_add_backups(facts, out);
    if (count > 0)
        cx_buffer_add_text(out, "\n");
    for (size_t blocks = 0; shown < count && blocks < PROBLEMS_MAX; blocks++)
        shown += add_block(problems.items + shown, count - shown, facts->wall_ms, out);
    if (shown < count)
        add_rest(problems.items + shown, count - shown, out);
    summary_add_overview(facts, out);
    summary_add_backlogs(facts, out);
    summary_add_silences(facts, out);
    for (size_t i = count; i < problems.count; i++) {
        cx_buffer_add_text(out, "\n");
        add_note(&problems.items[i], facts->wall_ms, out);
    }
    add_dropped_note(facts->checks, out);
    add_rest_note(facts->checks, out);
    add_safety_note(facts->checks, out);
    if (facts->has_needless_ports)
        add_ports_note(out);
    add_host_notes(facts->checks, out);
    add_task_notes(facts->task_warnings, out);
    add_old_copies_note(facts->old_copies, out);
    add_older_kit_note(facts->checks, out);
}

json_t *summary_advice(const summary_facts *facts)
{
    CX_AUTO(summary_problems_free) summary_problems problems = summary_find_problems(facts, false);
    json_t *list = json_array();

    for (size_t i = 0; i < problems.count; i++)
        summary_list_advice(&problems.items[i], list);
    return list;
}

json_t *summary_rows(const json_t *checks)
{
    json_t *rows = json_array(), *check;
    size_t at;

    json_array_foreach ((json_t *)checks, at, check) {
        CX_AUTO(cx_buffer_free) cx_buffer text = {0};
        const json_t *value = json_object_get(check, "value");
        json_t *row = json_copy(check);

        if (json_is_number(value) && cx_json_has_text(check, "unit", "seconds"))
            health_add_span(&text, json_number_value(value));
        else if (json_is_number(value) && cx_json_has_text(check, "unit", "percent"))
            cx_buffer_addf(&text, "%.1f%%", json_number_value(value));
        if (text.size > 0)
            json_object_set_new(row, "value", json_string((const char *)text.data));
        json_object_del(row, "unit");
        json_object_del(row, "dropped");
        json_array_append_new(rows, row);
    }
    return rows;
}
