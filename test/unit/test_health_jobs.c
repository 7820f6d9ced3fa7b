/* The checks of jobs and of the patching. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/time.h"
#include "health/checks/jobs.h"

#define AT(clock) "'2027-06-20T" clock "Z'"
#define JOB(zone, since, times)                                                           \
    "{'services':{'services':[{'service':'shop','jobs':{'import':{'schedule':'0 * * * *'" \
    ",'timezone':'" zone "','since':" AT(since) ",'planned':[" times "]}}}]}}"
#define HOURS  AT("11:00:00") "," AT("12:00:00") "," AT("13:00:00")
#define HOURLY JOB("UTC", "01:00:00", HOURS)
#define RUN(planned, status, more)                                                             \
    "{'id':'" planned status "','name':'shop.import','kind':'job','service':'shop','node_id':" \
    "'one','planned_at':" AT(planned) ",'status':'" status "'" more "}"
#define HOURLY_WITH(node, job)                                                  \
    "{" node "'services':{'services':[{'service':'shop','jobs':{'import':{" job \
    "'planned':[" HOURS "]}}}]}}"
#define DRAINED HOURLY_WITH("'state':'drained',", "")
#define SKIPS   HOURLY_WITH("", "'overlap':'skip',")
#define PAUSE(clock, paused)                                                     \
    "{'name':'shop.import.pause','kind':'pause','status':'ok','paused':" #paused \
    ",'started_at':" AT(clock) "}"
#define ENDED(clock)    ",'ended_at':" AT(clock)
#define ATTEMPT(number) ",'attempt':" #number ",'attempts':2"
#define PATCH(started, status, more)                                                      \
    "{'id':'" started "','name':'patch','kind':'patch','node_id':'two','status':'" status \
    "','started_at':" AT(started) ",'updated_at':" AT(started) more "}"

static json_t *parse(const char *quoted)
{
    CX_AUTO(cx_free) char *text = cx_strdup(quoted);
    json_t *json;

    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    json = json_loads(text, 0, NULL);
    assert_non_null(json);
    return json;
}

static int64_t ms_at(const char *clock)
{
    CX_AUTO(cx_free) char *text = cx_format("2027-06-20T%sZ", clock);
    int64_t ms;
    cx_err err;

    assert_true(cx_time_parse(text, &ms, &err));
    return ms;
}

static json_t *runs_of(const char *runs)
{
    CX_AUTO(cx_free) char *text = cx_format("{'runs':[%s]}", runs);
    CX_AUTO(cx_json_free) json_t *node = parse(text);
    json_t *run;
    size_t at;

    json_object_set_new(node, "job_hosts", json_object());
    json_array_foreach (json_object_get(node, "runs"), at, run) {
        json_object_set_new(run, "id", json_sprintf("run-%zu", at));
        json_object_update_missing_new(run,
                                       json_pack("{s:i, s:O*}", "rev", CX_RUN_STARTED, "started_at",
                                                 json_object_get(run, "planned_at")));
    }
    return cx_health_runs(&(cx_health_node){.node_id = "two", .node = node}, 1,
                          &(cx_runs_reader){.node_id = "two", .now_ms = ms_at("23:00:00")});
}

/* NULL: that node does not answer. */
static void note(const char *one, const char *two, json_t *jobs)
{
    CX_AUTO(cx_json_free) json_t *first = one != NULL ? parse(one) : NULL, *second = parse(two);
    const cx_health_node nodes[] = {{.node_id = "one", .node = first},
                                    {.node_id = "two", .node = second}};

    cx_health_note_jobs(nodes, CX_COUNT(nodes), ms_at("12:05:00"), jobs);
}

static void assert_check(const char *row, const json_t *checks, const char *status,
                         const char *words)
{
    const json_t *check = json_array_get(checks, 0);

    if (json_array_size(checks) != 1 ||
        strcmp(cx_json_text_or_empty(check, "status"), status) != 0 ||
        strstr(cx_json_text_or_empty(check, "message"), words) == NULL ||
        !json_is_null(json_object_get(check, "node_id")) ||
        !json_is_true(json_object_get(check, "advisory")))
        fail_msg("%s: %s", row, cx_json_line(checks));
}

static void a_job_is_judged_by_its_runs_and_its_planned_times(void **state)
{
    static const struct {
        const char *name, *one, *two, *runs, *now, *status, *words;
    } rows[] = {
        {"it worked", HOURLY, HOURLY, RUN("12:00:00", "ok", ""), "12:30:00", "ok", "13:00:00"},
        {"held back", DRAINED, "{}", "", "12:10:00", "warning", "held back"},
        {"a drained host stays away", DRAINED, "{}", "", "12:30:00", "critical", "not started"},
        {"paused", HOURLY, "{}", PAUSE("10:00:00", true), "12:30:00", "warning", "jobs resume"},
        {"resumed", HOURLY, "{}", PAUSE("12:20:00", false), "12:30:00", "ok", ""},
        {"expected after a resume", HOURLY, "{}", PAUSE("11:20:00", false), "12:30:00", "critical",
         "not started"},
        {"disabled", HOURLY_WITH("", "'enabled':false,"), "{}", "", "12:30:00", "ok", "disabled"},
        {"stopped", HOURLY, "{}", RUN("12:00:00", "stopped", ENDED("12:29:50")), "12:30:00",
         "warning", "stopped"},
        {"it may skip", SKIPS, "{}", RUN("11:00:00", "running", ",'alive':true"), "12:30:00", "ok",
         "running"},
        {"a skip clears no failure", SKIPS, "{}",
         RUN("11:00:00", "failed", ENDED("12:10:00")) "," RUN("12:00:00", "skipped", ""),
         "12:30:00", "critical", "failed"},
        {"a revoked run clears no failure", HOURLY, "{}",
         RUN("11:00:00", "failed", "") "," RUN("12:00:00", "ok", ",'author':{'revoked':true}"),
         "12:30:00", "critical", "11:00:00Z failed"},
        {"an operator's run is not ok", HOURLY, "{}",
         RUN("12:00:00", "ok", ",'author':{'role':'operator'}"), "12:30:00", "warning",
         "does not count"},
        {"it runs", HOURLY, "{}", RUN("12:00:00", "running", ",'alive':true"), "12:30:00", "ok",
         ""},
        {"it failed", HOURLY, "{}",
         RUN("12:00:00", "failed", ENDED("12:01:00") ",'exit':3,'summary':'no such table'"),
         "12:30:00", "critical", "12:00:00Z failed on one with exit status 3: no such table"},
        {"it only warns", HOURLY_WITH("", "'severity':'warning',"), "{}",
         RUN("12:00:00", "failed", ENDED("12:01:00")), "12:30:00", "warning", "failed on one"},
        {"it hung", HOURLY, "{}", RUN("12:00:00", "timeout", ",'summary':'step 4'"), "12:30:00",
         "critical", "(timeout) on one: step 4"},
        {"its host died", HOURLY, HOURLY, RUN("12:00:00", "running", ""), "12:00:30", "critical",
         "lost on one"},
        {"a missed run has no retry", HOURLY, "{}",
         RUN("12:00:00", "missed", ATTEMPT(1) ENDED("12:30:00")), "12:30:00", "critical", "missed"},
        {"it may start late", HOURLY, "{}", RUN("11:00:00", "ok", ""), "12:02:59", "ok", ""},
        {"it has not started", HOURLY, HOURLY, RUN("11:00:00", "ok", ""), "12:03:01", "critical",
         "12:00:00Z has not started on one or two"},
        {"the run before holds it up", HOURLY, "{}", RUN("11:00:00", "running", ",'alive':true"),
         "12:04:00", "critical", "is running on one"},
        {"it never ran", HOURLY, "{}", "", "12:30:00", "critical", "has not started"},
        {"it is new", JOB("UTC", "11:59:30", HOURS), "{}", "", "12:30:00", "ok", "no run yet"},
        {"it is new on one host only", JOB("UTC", "12:10:00", HOURS), HOURLY, "", "12:30:00",
         "critical", ""},
        {"a run by hand makes up for it", HOURLY, "{}",
         RUN("11:00:00", "failed", "") ",{'id':'a','name':'shop.import','kind':'job','service':"
                                       "'shop','status':'ok','started_at':" AT("12:20:00") "}",
         "12:30:00", "ok", ""},
        {"a lock of the same name does not", HOURLY, "{}",
         "{'id':'a','name':'shop.import','kind':'job','status':'ok','started_at':" AT(
             "12:20:00") "}",
         "12:30:00", "critical", ""},
        {"a failure outlasts the next run", HOURLY, "{}",
         RUN("12:00:00", "ok", "") "," RUN("11:00:00", "failed", ENDED("11:59:50")), "12:01:19",
         "critical", "11:00:00Z failed"},
        {"so does a loss", HOURLY, HOURLY,
         RUN("12:00:00", "ok", "") "," RUN("11:00:00", "lost",
                                           ",'rev':2,'updated_at':" AT("12:00:01")),
         "12:01:19", "critical", "11:00:00Z was lost"},
        {"but not for long", HOURLY, "{}",
         RUN("12:00:00", "ok", "") "," RUN("11:00:00", "failed", ENDED("11:59:50")), "12:01:21",
         "ok", ""},
        {"a retry is to come", HOURLY, "{}",
         RUN("12:00:00", "failed", ATTEMPT(1) ENDED("12:01:00")), "12:02:00", "warning",
         "attempt 1 of 2"},
        {"the retry has not come", HOURLY, "{}",
         RUN("12:00:00", "failed", ATTEMPT(1) ENDED("12:01:00")), "12:07:00", "critical", ""},
        {"the retry worked", HOURLY, "{}",
         RUN("12:00:00", "failed", ATTEMPT(1) ENDED("12:01:00")) "," RUN("12:00:00", "ok",
                                                                         ATTEMPT(2)),
         "12:02:00", "ok", "attempt 2 of 2"},
        {"the last attempt failed", HOURLY, "{}",
         RUN("12:00:00", "failed", ATTEMPT(2) ENDED("12:01:00")), "12:02:00", "critical", ""},
        {"another host will retry what is lost", HOURLY, HOURLY,
         RUN("12:00:00", "running", ATTEMPT(1)), "12:30:00", "warning", "lost"},
        {"no other host can", HOURLY, "{}", RUN("12:00:00", "running", ATTEMPT(1)), "12:30:00",
         "critical", "lost"},
        {"zones with other times", HOURLY,
         JOB("Asia/Kolkata", "12:00:00", AT("11:30:00") "," AT("12:30:00")),
         RUN("12:00:00", "ok", ""), "12:20:00", "warning", "UTC on one, Asia/Kolkata on two"},
        {"zones with the same times", HOURLY,
         JOB("Etc/UTC", "01:00:00", AT("12:00:00") "," AT("13:00:00") "," AT("14:00:00")),
         RUN("12:00:00", "ok", ""), "12:20:00", "ok", ""},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *jobs = json_object(), *checks = json_array();
        CX_AUTO(cx_json_free) json_t *runs = runs_of(rows[i].runs);

        note(rows[i].one, rows[i].two, jobs);
        cx_health_check_jobs(jobs, runs, ms_at(rows[i].now), checks);
        assert_check(rows[i].name, checks, rows[i].status, rows[i].words);
    }
}

static void a_job_stays_expected_until_its_host_says_that_it_is_gone(void **state)
{
    static const struct {
        const char *name, *later;
        size_t checks;
    } rows[] = {
        {"the host is dead", NULL, 1},
        {"its checks don't run", "{'services':{'error':{}}}", 1},
        {"the description is broken", "{'services':{'services':[{'service':'shop','error':{}}]}}",
         1},
        {"the job was removed", "{'services':{'services':[{'service':'shop','jobs':{}}]}}", 0},
        {"the service was removed", "{'services':null}", 0},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *jobs = json_object(), *checks = json_array();
        CX_AUTO(cx_json_free) json_t *runs = runs_of(RUN("11:00:00", "ok", ""));

        note(HOURLY, "{}", jobs);
        note(rows[i].later, "{}", jobs);
        cx_health_check_jobs(jobs, runs, ms_at("12:30:00"), checks);
        if (rows[i].checks > 0)
            assert_check(rows[i].name, checks, "critical", "has not started on one");
        else
            assert_int_equal(json_array_size(checks), 0);
    }
}

static void the_jobs_of_a_host_that_has_left_are_forgotten(void **state)
{
    CX_AUTO(cx_json_free) json_t *jobs = json_object();

    (void)state;
    note(HOURLY, "{}", jobs);
    cx_health_note_jobs(&(cx_health_node){.node_id = "two"}, 1, 0, jobs);
    assert_int_equal(json_object_size(jobs), 0);
}

static void the_patching_is_critical_until_a_newer_run_is_well(void **state)
{
    static const struct {
        const char *name, *runs, *status, *words;
    } rows[] = {
        {"never patched", RUN("12:00:00", "failed", ""), NULL, ""},
        {"it worked", PATCH("11:00:00", "ok", ""), "ok", ""},
        {"it is slow", PATCH("09:00:00", "running", ",'alive':true"), "ok", ""},
        {"it failed", PATCH("11:00:00", "failed", ",'summary':'shop is down'"), "critical",
         "on two: shop is down"},
        {"its host reboots", PATCH("11:41:00", "running", ""), "ok", "two"},
        {"its host stays away", PATCH("11:39:00", "running", ""), "critical",
         "caxton maintenance patch --resume` on two"},
        {"a newer one worked", PATCH("10:00:00", "failed", "") "," PATCH("11:00:00", "ok", ""),
         "ok", ""},
    };
    cx_health_policy policy;
    cx_err err;

    (void)state;
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *runs = runs_of(rows[i].runs), *checks = json_array();

        assert_int_equal(cx_health_check_patching(&policy, runs, ms_at("12:00:00"), checks),
                         rows[i].status != NULL);
        if (rows[i].status != NULL)
            assert_check(rows[i].name, checks, rows[i].status, rows[i].words);
    }
}

static void only_a_patching_that_has_ended_well_ends_the_alert(void **state)
{
    static const struct {
        const char *runs;
        bool ends_alert;
    } rows[] = {
        {PATCH("10:00:00", "failed", "") "," PATCH("11:59:00", "running", ",'alive':true"), false},
        {PATCH("10:00:00", "failed", "") "," PATCH("11:59:00", "running", ""), false},
        {PATCH("10:00:00", "failed", "") "," PATCH("11:59:00", "ok", ""), true},
    };
    cx_health_policy policy;
    cx_err err;

    (void)state;
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *runs = runs_of(rows[i].runs), *checks = json_array();

        assert_true(cx_health_check_patching(&policy, runs, ms_at("12:00:00"), checks));
        assert_int_equal(json_is_true(json_object_get(json_array_get(checks, 0), "inconclusive")),
                         !rows[i].ends_alert);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_job_is_judged_by_its_runs_and_its_planned_times),
        cmocka_unit_test(a_job_stays_expected_until_its_host_says_that_it_is_gone),
        cmocka_unit_test(the_jobs_of_a_host_that_has_left_are_forgotten),
        cmocka_unit_test(the_patching_is_critical_until_a_newer_run_is_well),
        cmocka_unit_test(only_a_patching_that_has_ended_well_ends_the_alert),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
