#include "command.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/time.h"
#include "line.h"
#include "logs.h"

enum {
    PIECE_SIZE = 256 * 1024,
    READ_MAX = 64 * 1024 * 1024, /* of each file */
    KEYS_MAX = 20000,            /* paths or clients of a site */
    CLIENTS_SHOWN = 3,
};

struct visitors_options {
    int64_t since_ms;
};

static const cx_option options[] = {
    {"since", CX_DURATION(struct visitors_options, since_ms), "DUR", "5m",
     "count the requests of this time"},
    {0},
};

/* One log, while it is read. */
typedef struct log_count {
    const json_t *names;
    const char *only_site;
    int64_t from_ms;
    json_t *tallies; /* {"SITE": {"requests","errors","paths":{},"clients":{}}} */
    bool has_lines, has_known_lines;
    bool has_older_lines; /* so all of the time has been read */
    bool is_cut;
} log_count;

static void count_key(json_t *counts, const char *key)
{
    json_t *count = json_object_get(counts, key);

    if (count != NULL)
        json_integer_set(count, json_integer_value(count) + 1);
    else if (key[0] != '\0' && json_object_size(counts) < KEYS_MAX)
        json_object_set_new(counts, key, json_integer(1));
}

static json_t *find_tally(log_count *log, const char *site)
{
    if (json_object_get(log->tallies, site) == NULL)
        json_object_set_new(log->tallies, site, json_pack("{s:{}, s:{}}", "paths", "clients"));
    return json_object_get(log->tallies, site);
}

/* Counts the lines of a piece. True: one of them is recent. A single old line ends nothing: Apache dates a request by its start. */
static bool count_lines(log_count *log, cx_bytes rest)
{
    bool has_recent_line = false;
    access_line line;
    cx_bytes text;

    while (access_line_next(&rest, &text)) {
        json_t *tally;

        log->has_lines = true;
        if (!access_line_parse(text, log->names, &line) || line.wall_ms == 0)
            continue;
        log->has_known_lines = true;
        log->has_older_lines |= line.wall_ms < log->from_ms;
        has_recent_line |= line.wall_ms >= log->from_ms;
        if (line.wall_ms < log->from_ms || line.is_own)
            continue;
        tally = find_tally(log, log->only_site ?: line.site ?: "");
        count_key(tally, "requests");
        count_key(json_object_get(tally, "clients"), line.client);
        count_key(json_object_get(tally, "paths"), line.path);
        if (access_line_has_failed(&line))
            count_key(tally, "errors");
    }
    return has_recent_line;
}

/* Reads a file from its end backwards. False: errno says why it can't be opened. */
static bool count_file(log_count *log, const char *path)
{
    int fd = access_log_open(path);
    CX_AUTO(cx_buffer_free) cx_buffer piece = {0};
    struct stat about = {0};

    if (fd < 0)
        return false;
    fstat(fd, &about);
    for (int64_t end = about.st_size; end > 0 && !log->is_cut;) {
        int64_t start = end > PIECE_SIZE ? end - PIECE_SIZE : 0;
        cx_bytes rest = access_log_read(fd, start, end - start, &piece), partial;

        /* The next piece ends with the line that began before this one. */
        if (start > 0 && access_line_next(&rest, &partial) && rest.size > 0)
            start += (int64_t)partial.size + 1;
        if (!count_lines(log, rest) && log->has_older_lines)
            break;
        end = start;
        log->is_cut = about.st_size - end > READ_MAX;
    }
    cx_fd_close(&fd);
    return true;
}

/* Takes the key with the highest count out of `counts`, and returns {NAME: key, "requests": count}; NULL: none is left. */
static json_t *take_commonest(json_t *counts, const char *name)
{
    const char *key, *commonest = NULL;
    json_t *count, *entry;
    json_int_t most = 0;

    json_object_foreach (counts, key, count) {
        if (json_integer_value(count) > most) {
            most = json_integer_value(count);
            commonest = key;
        }
    }
    if (commonest == NULL)
        return NULL;
    entry = json_pack("{s:s, s:I}", name, commonest, "requests", most);
    json_object_del(counts, commonest);
    return entry;
}

static void add_figures(json_t *row, const json_t *tally)
{
    json_int_t requests = cx_json_int_or_zero(tally, "requests");
    json_int_t errors = cx_json_int_or_zero(tally, "errors");
    CX_AUTO(cx_json_free) json_t *path = take_commonest(json_object_get(tally, "paths"), "path");
    json_t *clients = json_array();

    for (int i = 0; i < CLIENTS_SHOWN; i++)
        json_array_append_new(clients,
                              take_commonest(json_object_get(tally, "clients"), "address"));
    json_object_update_new(
        row, json_pack("{s:I, s:I, s:o, s:O?, s:I, s:o}", "requests", requests, "errors", errors,
                       "error_percent",
                       cx_json_figure(errors > 0 ? 100.0 * (double)errors / (double)requests : 0),
                       "failing_path", json_object_get(path, "path"), "failing_path_errors",
                       (json_int_t)cx_json_int_or_zero(path, "requests"), "clients", clients));
    json_object_set(row, "busiest_client", json_object_get(json_array_get(clients, 0), "address"));
}

/* Adds the rows of a log. `wanted` is a host name, or NULL for all. */
static void report_log(const char *path, const json_t *names, const char *wanted, int64_t from_ms,
                       json_t *rows, cx_list *notes)
{
    CX_AUTO(cx_json_free) json_t *tallies = json_object();
    CX_AUTO(cx_free) char *rotated = cx_format("%s.1", path);
    log_count log = {names, access_log_only_site(names), from_ms, .tallies = tallies};
    const char *site;
    json_t *tally;

    if (!count_file(&log, path)) {
        cx_list_take(notes, access_log_explain_error(path, errno));
        return;
    }
    if (log.has_lines && !log.has_known_lines) {
        cx_list_take(notes, access_log_explain_format(path));
        return;
    }
    if (!log.has_older_lines)
        count_file(&log, rotated);
    if (log.is_cut)
        cx_list_take(notes, cx_format("only the last %d MiB of %s are read", READ_MAX >> 20, path));
    if (json_object_size(tallies) == 0)
        find_tally(&log, log.only_site ?: "");
    json_object_foreach (tallies, site, tally) {
        json_t *row;

        if (wanted != NULL && site[0] != '\0' && !cx_json_has_text(names, wanted, site))
            continue;
        row = access_log_label(path, names, site);
        add_figures(row, tally);
        json_object_set_new(row, "complete", json_boolean(!log.is_cut));
        json_array_append_new(rows, row);
    }
}

/* Returns the host of a site or URL, in lower case. Caller owns. */
static char *read_host(const char *site)
{
    const char *scheme_end = strstr(site, "://"), *start = scheme_end ? scheme_end + 3 : site;
    char *host = cx_strndup(start, strcspn(start, ":/"));

    for (char *at = host; *at != '\0'; at++)
        *at = (char)(*at >= 'A' && *at <= 'Z' ? *at - 'A' + 'a' : *at);
    return host;
}

static bool run_visitors(cx_run *run, const void *parsed, cx_err *err)
{
    const struct visitors_options *option = parsed;
    CX_AUTO(cx_free) char *wanted = run->arg_count > 0 ? read_host(run->args[0]) : NULL;
    CX_AUTO(cx_list_free) cx_list notes = {0};
    CX_AUTO(cx_list_free) cx_list notes_of_settings = {0};
    CX_AUTO(cx_json_free) json_t *logs = access_logs_find(wanted ? &notes_of_settings : &notes);
    CX_AUTO(cx_json_free) json_t *rows = json_array();
    CX_AUTO(cx_json_free) json_t *report = NULL;
    int64_t from_ms = (cx_wall_ms() - option->since_ms) / 1000 * 1000;
    bool is_known = wanted == NULL;
    const char *path;
    json_t *names;

    json_object_foreach (logs, path, names) {
        if (wanted != NULL && json_object_get(names, wanted) == NULL)
            continue;
        is_known = true;
        report_log(path, names, wanted, from_ms, rows, &notes);
    }
    if (!is_known)
        return cx_fail(err, CX_NOT_FOUND,
                       "nginx and Apache on this host have no access log of %s in a plain file",
                       run->args[0]);
    report = json_pack("{s:o, s:O, s:o}", "since", cx_json_time(from_ms), "sites", rows, "notes",
                       cx_json_texts(&notes));
    return cx_emit(run, report, err);
}

const cx_command health_visitors = {
    .name = "visitors",
    .arguments = "[SITE]",
    .arguments_max = 1,
    .summary = "count the requests and the 5xx of this host's websites",
    .description = "It reads the ends of the access logs of nginx and Apache, which usually needs "
                   "root. Sites that share a log without host names are counted together. The "
                   "requests of cx are left out.",
    .options = options,
    .options_size = sizeof(struct visitors_options),
    .run = run_visitors,
};
