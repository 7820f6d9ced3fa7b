#include "backlog.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "texts.h"

enum {
    NAMES_SHOWN = 5,
    INSTALLED_PRIORITY = 100, /* of apt_preferences(5) */
    USUAL_PRIORITY = 500,
};

#define PATCH_NOW "sudo caxton maintenance patch --now"

static const struct {
    const char *name, *lead, *command;
    bool ages; /* it warns when it has lasted */
} reasons[BACKLOG_REASONS] = {
    [BACKLOG_PROBLEM] = {"problem", "updates may be missing: ", PATCH_NOW, true},
    [BACKLOG_SOURCE] = {"source", "apt fails to refresh ", "sudo apt-get update", true},
    [BACKLOG_UNFINISHED] = {"unfinished", "not fully installed: ", PATCH_NOW, true},
    [BACKLOG_PENDING] = {"pending", "to install: ", PATCH_NOW, true},
    [BACKLOG_STALE] = {"stale", "replaced code still runs in ", "sudo systemctl restart UNIT",
                       true},
    [BACKLOG_KEPT_BACK] = {"kept_back", "kept back by apt: ", "sudo apt-get install PACKAGE", true},
    [BACKLOG_HELD] = {"held", "held: ", "sudo apt-mark unhold PACKAGE", true},
    [BACKLOG_CHOSEN] = {"chosen", "left at the deployed version: ",
                        "caxton rolling-upgrade --service NAME --to VERSION", true},
    [BACKLOG_RELEASE] = {"release", "a new release waits: ", "caxton rolling-upgrade --to VERSION",
                         true},
    [BACKLOG_EXCLUDED] = {"excluded", "left out by the policy or a pin: ", NULL, false},
    [BACKLOG_PHASED] = {"phased", "phased, so apt takes them later: ", NULL, false},
    [BACKLOG_REMARK] = {"remark", "", NULL, false},
};

/* ---- sources */

/* Tests one condition, "o=Debian" or "Debian", against the KEY=VALUE fields of a source. */
static bool has_field(const cx_list *fields, const char *condition)
{
    CX_AUTO(cx_free)
    char *pattern = strcmp(condition, "security") == 0 ? cx_strdup("[anl]=*security*")
                    : strchr(condition, '=') != NULL   ? cx_strdup(condition)
                                                       : cx_format("*=%s", condition);

    for (size_t i = 0; i < fields->count; i++)
        if (fnmatch(pattern, fields->items[i], FNM_CASEFOLD) == 0)
            return true;
    return false;
}

static bool matches_origin(const char *description, const char *origin)
{
    CX_AUTO(cx_list_free) cx_list fields = host_split(description, ",");
    CX_AUTO(cx_list_free) cx_list conditions = host_split(origin, ",");

    for (size_t i = 0; i < conditions.count; i++)
        if (!has_field(&fields, conditions.items[i] + strspn(conditions.items[i], " ")))
            return false;
    return conditions.count > 0;
}

/* Marks the sources that `origins` names. A misspelt origin must not look like a host without updates. */
static void allow_sources(backlog *log, const json_t *origins)
{
    CX_AUTO(cx_list_free) cx_list unused = {0};
    json_t *origin, *source;
    const char *file;
    size_t i;

    json_array_foreach (origins, i, origin) {
        bool is_used = false;

        json_object_foreach (log->sources, file, source) {
            if (!matches_origin(cx_json_text_or_empty(source, "fields"), json_string_value(origin)))
                continue;
            json_object_set_new(source, "allowed", json_true());
            is_used = true;
        }
        if (!is_used)
            cx_list_add(&unused, json_string_value(origin));
    }

    backlog_reason reason =
        unused.count == json_array_size(origins) ? BACKLOG_PROBLEM : BACKLOG_REMARK;

    for (i = 0; i < unused.count; i++)
        cx_list_take(&log->names[reason],
                     cx_format("no source has the origin %s", unused.items[i]));
}

static void add_fields(json_t *source, const char *key, const char *text)
{
    CX_AUTO(cx_free)
    char *fields = cx_format("%s,%s%s", cx_json_text_or_empty(source, "fields"), key, text);

    json_object_set_new(source, "fields", cx_json_text(fields));
}

/* ---- versions */

/* What `apt-cache policy` says of one package. The texts are borrowed. */
typedef struct offer {
    const char *name, *installed, *candidate;
    const char *allowed; /* the best newer version in the allowed sources; NULL: none */
    bool has_newer;      /* in a source that apt would use without a pin */
} offer;

/* Reads the lines of a package, and returns the line after them. The table has the newest version first. */
static char **read_offer(const backlog *log, char **line, offer *package)
{
    const char *version = NULL;
    long priority = 0, best = INSTALLED_PRIORITY - 1;
    bool is_newer = true;

    (*line)[strlen(*line) - 1] = '\0'; /* "NAME:" */
    *package = (offer){.name = *line, .installed = "(none)", .candidate = "(none)"};
    for (line++; *line != NULL && (*line)[0] == ' '; line++) {
        char *word = *line + strspn(*line, " "), *rest = word + strcspn(word, " ");

        if (*rest != '\0')
            *rest++ = '\0';

        const json_t *source = json_object_get(log->sources, rest);

        if (strcmp(word, "Installed:") == 0) {
            package->installed = rest;
        } else if (strcmp(word, "Candidate:") == 0) {
            package->candidate = rest;
        } else if (strcmp(word, "***") == 0) {
            is_newer = false;
        } else if (word == *line + strlen(" *** ")) {
            version = word;
            priority = strtol(rest, NULL, 10);
        } else if (source != NULL && is_newer) {
            package->has_newer |= cx_json_int_or_zero(source, "priority") >= USUAL_PRIORITY;
            if (json_is_true(json_object_get(source, "allowed")) && priority > best) {
                package->allowed = version;
                best = priority;
            }
        }
    }
    return line;
}

static const json_t *find_package(const backlog *log, const char *name)
{
    CX_AUTO(cx_free) char *plain = cx_strndup(name, strcspn(name, ":"));

    return json_object_get(log->packages, plain);
}

/* Says who keeps patching away from a package; BACKLOG_PENDING: nobody. */
static backlog_reason find_keeper(const backlog *log, const char *name, const json_t *exclude,
                                  const cx_list *chosen)
{
    CX_AUTO(cx_free) char *plain = cx_strndup(name, strcspn(name, ":"));
    const json_t *package = find_package(log, name), *pattern;
    size_t i;

    json_array_foreach (exclude, i, pattern)
        if (fnmatch(json_string_value(pattern), plain, 0) == 0)
            return BACKLOG_EXCLUDED;
    if (strcmp(plain, "cx") == 0)
        return BACKLOG_RELEASE;
    for (i = 0; i < chosen->count; i++)
        if (json_equal(json_object_get(find_package(log, chosen->items[i]), "source"),
                       json_object_get(package, "source")))
            return BACKLOG_CHOSEN;
    return json_is_true(json_object_get(package, "held")) ? BACKLOG_HELD : BACKLOG_PENDING;
}

static void pin_version(backlog *log, const char *name, const char *version)
{
    cx_buffer_addf(&log->pins,
                   "Package: %s\nPin: version %s\nPin-Priority: 990\n\n"
                   "Package: %s\nPin: version *\nPin-Priority: -1\n\n",
                   name, version, name);
}

/* Notes the cx that apt offers. Another build of the installed release, such as 1.0.0+deb13, is no reason to upgrade. */
static void note_release(backlog *log, const offer *package)
{
    size_t length = strcspn(package->candidate, "+");

    if (length == strcspn(package->installed, "+") &&
        strncmp(package->candidate, package->installed, length) == 0)
        cx_list_add(&log->names[BACKLOG_EXCLUDED], package->name);
    else
        cx_list_take(&log->names[BACKLOG_RELEASE],
                     cx_format("cx %.*s", (int)length, package->candidate));
}

static void decide_update(backlog *log, const offer *package, backlog_reason keeper)
{
    bool is_offered = strcmp(package->candidate, package->installed) != 0 &&
                      strcmp(package->candidate, "(none)") != 0;
    bool is_wanted = is_offered && package->allowed != NULL;

    if (is_offered && keeper == BACKLOG_RELEASE) /* `origins` must not hide a fix of cx */
        note_release(log, package);
    else if (is_wanted)
        cx_list_add(&log->names[keeper], package->name);
    else if (is_offered || package->has_newer)
        cx_list_add(&log->names[BACKLOG_EXCLUDED], package->name);

    if (keeper != BACKLOG_PENDING || (is_offered && !is_wanted))
        pin_version(log, package->name, package->installed);
    else if (is_wanted && strcmp(package->allowed, package->candidate) != 0)
        pin_version(log, package->name, package->allowed);
}

/* ---- the report */

static json_t *describe_names(backlog_reason reason, const cx_list *names)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    cx_buffer_add_text(&text, reasons[reason].lead);
    for (size_t i = 0; i < names->count && i < NAMES_SHOWN; i++)
        cx_buffer_addf(&text, "%s%.400s", i > 0 ? ", " : "", names->items[i]);
    if (names->count > NAMES_SHOWN)
        cx_buffer_addf(&text, " and %zu more", names->count - NAMES_SHOWN);
    return cx_json_text((const char *)text.data);
}

/* Notes in `seen` since when each name is behind, and returns the earliest time. The words of a problem may change while it lasts. */
static int64_t date_names(backlog_reason reason, const cx_list *names, const json_t *seen_before,
                          int64_t wall_ms, json_t *seen)
{
    int64_t earliest_ms = wall_ms;

    for (size_t i = 0; i < names->count; i++) {
        const char *key = reason == BACKLOG_PROBLEM ? "(problem)" : names->items[i];
        int64_t since_ms = cx_json_time_or_zero(seen_before, key);

        if (since_ms == 0 || since_ms > wall_ms)
            since_ms = wall_ms;
        json_object_set_new(seen, key, cx_json_time(since_ms));
        if (since_ms < earliest_ms)
            earliest_ms = since_ms;
    }
    return earliest_ms;
}

/* ---- public */

void backlog_read_packages(backlog *log, const char *text)
{
    enum { NAME, ARCHITECTURE, SOURCE, WANT, STATUS, COLUMNS };
    CX_AUTO(cx_list_free) cx_list lines = host_split(text, "\n");

    log->packages = json_object();
    for (size_t i = 0; i < lines.count; i++) {
        CX_AUTO(cx_list_free) cx_list columns = host_split(lines.items[i], " ");
        char **column = columns.items;

        if (columns.count != COLUMNS || strcmp(column[STATUS], "not-installed") == 0 ||
            strcmp(column[STATUS], "config-files") == 0)
            continue;
        cx_list_take(&log->installed, cx_format("%s:%s", column[NAME], column[ARCHITECTURE]));
        json_object_set_new(log->packages, column[NAME],
                            json_pack("{s:o, s:b}", "source", cx_json_text(column[SOURCE]), "held",
                                      strcmp(column[WANT], "hold") == 0));
        if (strcmp(column[STATUS], "installed") != 0)
            cx_list_add(&log->names[BACKLOG_UNFINISHED], column[NAME]);
    }
}

void backlog_read_sources(backlog *log, const char *text, const json_t *origins)
{
    CX_AUTO(cx_list_free) cx_list lines = host_split(text, "\n");
    json_t *source = NULL;

    log->sources = json_object();
    for (size_t i = 0; i < lines.count; i++) {
        char *line = lines.items[i] + strspn(lines.items[i], " "), *file;
        json_int_t priority = strtol(line, &file, 10);

        if (cx_starts_with(line, "release ")) {
            add_fields(source, "", line + strlen("release "));
        } else if (cx_starts_with(line, "origin ")) {
            add_fields(source, "site=", line + strlen("origin "));
        } else if (file[0] == ' ' && cx_ends_with(file, " Packages")) {
            json_object_set_new(log->sources, file + 1,
                                json_pack("{s:I, s:b}", "priority", priority, "allowed",
                                          json_array_size(origins) == 0));
            source = json_object_get(log->sources, file + 1);
        } else {
            source = NULL;
        }
    }
    allow_sources(log, origins);
}

void backlog_read_versions(backlog *log, const char *text, const json_t *exclude,
                           const cx_list *chosen)
{
    CX_AUTO(cx_list_free) cx_list lines = host_split(text, "\n");

    for (char **line = lines.items; line != NULL && *line != NULL;) {
        offer package;

        line = read_offer(log, line, &package);
        if (strcmp(package.installed, "(none)") != 0)
            decide_update(log, &package, find_keeper(log, package.name, exclude, chosen));
    }
}

void backlog_read_simulation(backlog *log, const char *text)
{
    CX_AUTO(cx_list_free) cx_list lines = host_split(text, "\n");
    CX_AUTO(cx_list_free) cx_list wanted = log->names[BACKLOG_PENDING];

    log->names[BACKLOG_PENDING] = (cx_list){0};
    for (size_t i = 0; i < lines.count; i++) { /* Inst NAME [OLD] (NEW SOURCES) */
        CX_AUTO(cx_list_free) cx_list words = host_split(lines.items[i], " ()");

        if (words.count < 4 || strcmp(words.items[0], "Inst") != 0)
            continue;
        cx_list_add(&log->names[BACKLOG_PENDING], words.items[1]);
        cx_list_take(&log->updates, cx_format("%s=%s", words.items[1],
                                              words.items[words.items[2][0] == '[' ? 3 : 2]));
    }
    for (size_t i = 0; i < wanted.count; i++)
        if (!cx_list_has(&log->names[BACKLOG_PENDING], wanted.items[i]))
            cx_list_add(&log->names[BACKLOG_KEPT_BACK], wanted.items[i]);
}

void backlog_read_unphased(backlog *log, const char *text)
{
    CX_AUTO(cx_list_free) cx_list kept = log->names[BACKLOG_KEPT_BACK];

    log->names[BACKLOG_KEPT_BACK] = (cx_list){0};
    for (size_t i = 0; i < kept.count; i++) {
        CX_AUTO(cx_free) char *line = cx_format("\nInst %s ", kept.items[i]);

        cx_list_add(&log->names[strstr(text, line) != NULL ? BACKLOG_PHASED : BACKLOG_KEPT_BACK],
                    kept.items[i]);
    }
}

json_t *backlog_report(const backlog *log, const json_t *first_seen, int64_t wall_ms)
{
    json_t *findings = json_array(), *seen = json_object();

    for (backlog_reason reason = 0; reason < BACKLOG_REASONS; reason++) {
        const cx_list *names = &log->names[reason];

        if (names->count == 0)
            continue;

        int64_t since_ms = reason == BACKLOG_SOURCE ? log->refreshed_ms
                           : reasons[reason].ages
                               ? date_names(reason, names, first_seen, wall_ms, seen)
                               : 0;

        json_array_append_new(
            findings,
            json_pack("{s:s, s:o, s:o, s:s?, s:o}", "reason", reasons[reason].name, "since",
                      cx_json_time_or_null(since_ms), "text", describe_names(reason, names),
                      "command", reasons[reason].command, "names", cx_json_texts(names)));
    }
    return json_pack("{s:o, s:o, s:o}", "findings", findings, "updates",
                     cx_json_texts(&log->updates), "first_seen", seen);
}

void backlog_free(backlog *log)
{
    for (backlog_reason reason = 0; reason < BACKLOG_REASONS; reason++)
        cx_list_free(&log->names[reason]);
    cx_list_free(&log->installed);
    cx_list_free(&log->updates);
    cx_buffer_free(&log->pins);
    cx_json_free(&log->packages);
    cx_json_free(&log->sources);
}
