/* journal write: one process writes all records of a run. So a record costs no start of a program, and the run keeps its writer
 * while cx itself is replaced. */
#include <stdio.h>
#include <string.h>

#include "base/time.h"
#include "cluster_copy.h"
#include "commands.h"
#include "directory.h"
#include "rules.h"

#define SEPARATOR "\037"

/* A node that restarts is no reason to worry people: the next record brings all earlier ones with it. */
enum { FAILED_SENDS_TOLD = 3 };

struct request {
    const char *tag, *directory;
    journal_entry entry;
};

static bool parse_request(char *line, struct request *request, cx_err *err)
{
    journal_entry *entry = &request->entry;
    const char *dry_run = "";
    const char **fields[] = {&request->tag,  &request->directory, &dry_run,
                             &entry->run_id, &entry->phase,       &entry->step,
                             &entry->status, &entry->node_id,     &entry->changed};

    line[strcspn(line, "\n")] = '\0';
    for (size_t i = 0; i < CX_COUNT(fields); i++) {
        *fields[i] = strsep(&line, SEPARATOR);
        if (line == NULL)
            return cx_fail(err, CX_MALFORMED, "stdin: a line has %zu of %zu fields", i + 1,
                           CX_COUNT(fields) + 1);
    }
    entry->detail = line;
    entry->dry_run = dry_run[0] != '\0';
    return true;
}

/* Connects anew each time, as a run may change members and certificates. */
static bool send_to_cluster(const char *config_path, const char *directory)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *run = NULL;
    cx_runs_reach reach = {0};
    cx_err ignored;

    return cx_api_start(config_path, &config, &api, &ignored) &&
           journal_sign(api, directory, &run, &ignored) &&
           journal_send(api, run, CX_RUNS_CALL_MS, &reach, &ignored) && reach.is_majority;
}

/* A run goes on when the cluster can't keep it, as its directory has all that this host needs. Returns a remark, or "". */
static const char *share_run(const cx_run *run, const struct request *request, int *failed_sends)
{
    if (!journal_is_sent_after(&request->entry) ||
        send_to_cluster(run->config_path, request->directory))
        return "";
    ++*failed_sends;
    if (*failed_sends == FAILED_SENDS_TOLD ||
        (*failed_sends < FAILED_SENDS_TOLD && journal_ends_run(&request->entry)))
        return "the cluster has not stored all of this run, so other hosts may not be able to "
               "resume it";
    return "";
}

static char *answer_request(const cx_run *run, const struct request *request, int *failed_sends)
{
    CX_AUTO(cx_free) char *record = journal_format_record(&request->entry, cx_wall_ms());
    bool is_stored = request->directory[0] != '\0' && !run->dry_run;
    cx_err problem;

    if (is_stored && !journal_append(request->directory, record, &problem))
        return cx_format("%s" SEPARATOR "%s" SEPARATOR "\n", request->tag, problem.message);
    return cx_format("%s" SEPARATOR "%s" SEPARATOR "%s\n", request->tag,
                     is_stored ? share_run(run, request, failed_sends) : "", record);
}

static bool write_records(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_free) char *line = NULL;
    size_t capacity = 0;
    int failed_sends = 0;

    (void)parsed;
    /* A line without its end is from a script that was killed while it wrote. */
    while (getline(&line, &capacity, stdin) > 0 && strchr(line, '\n') != NULL) {
        CX_AUTO(cx_free) char *answer = NULL;
        struct request request = {0};

        if (!parse_request(line, &request, err))
            return false;
        answer = answer_request(run, &request, &failed_sends);
        if (!cx_emit_text(run, answer, err))
            return false;
    }
    return true;
}

const cx_command runs_journal_write = {
    .name = "journal write",
    .summary = "write records to the disk and to the cluster; procedures call it",
    .description = "This talks to Bash, so it uses no JSON: lines have fields with the byte 0x1f "
                   "between them. A line on stdin has a "
                   "tag, the run's directory (empty: store nothing), any text for a dry run, and "
                   "then run_id, phase, step, "
                   "status, node_id, changed and detail. Its answer has the tag, a remark and the "
                   "record. The record is then "
                   "on the disk; if it is empty, the remark says why it is not.",
    .changes = true,
    .run = write_records,
};
