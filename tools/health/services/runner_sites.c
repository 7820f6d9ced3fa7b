/* The programs behind the sites, which a page names. scripts/lib/site-programs finds and remembers them. It runs when a site
 * begins to work or to fail, and else seldom, so a quiet host pays next to nothing. The pause between searches
 * doubles while they follow each other, so sites that come and go cost one search in five minutes. */
#include <string.h>

#include "base/proc.h"
#include "base/time.h"
#include "config/share.h"
#include "runner_private.h"
#include "service/service.h"
#include "sites.h"

enum {
    PAUSE_MS = 5000,
    DOUBLINGS_MAX = 6,
    REFRESH_MS = 6 * 3600 * 1000,
    SEARCH_MS = 60 * 1000,
    ANSWER_MAX = 1024 * 1024,
};

typedef struct search {
    struct runner *runner;
    cx_list argv;
    char *config_variable;
    json_t *answer;
} search;

static void free_search(search *job)
{
    cx_list_free(&job->argv);
    cx_free(&job->config_variable);
    cx_json_free(&job->answer);
    cx_free(&job);
}

static void run_search(void *arg)
{
    search *job = arg;
    const cx_proc_spec spec = {.argv = (const char *const *)job->argv.items,
                               .env = (const char *const[]){job->config_variable, NULL},
                               .timeout_ms = SEARCH_MS,
                               .output_max = ANSWER_MAX};
    cx_proc_result result = {0};
    cx_err ignored;

    if (cx_proc_run(&spec, &result, &ignored) && result.status == 0 && result.output.size > 0)
        job->answer = json_loadb((const char *)result.output.data, result.output.size, 0, NULL);
    cx_proc_result_free(&result);
}

static void end_search(void *arg)
{
    search *job = arg;
    struct runner *runner = job->runner;

    runner->is_searching = false;
    runner->searched_ms = cx_now_ms();
    if (job->answer != NULL) {
        cx_json_free(&runner->site_programs);
        runner->site_programs = CX_TAKE(job->answer);
        json_object_del(runner->texts, CX_SERVICE_WEBSITES);
        runner->is_changed = true;
    }
    free_search(job);
}

void runner_follow_sites(struct runner *runner)
{
    CX_AUTO(cx_list_free) cx_list sites = {0};
    CX_AUTO(cx_free) char *script = NULL;
    int64_t waited_ms = cx_now_ms() - runner->searched_ms;
    int64_t pause_ms = (int64_t)PAUSE_MS << runner->searches_in_row;
    search *job;

    if (runner->is_searching || waited_ms < (runner->has_site_news ? pause_ms : REFRESH_MS))
        return;
    if (waited_ms > 2 * (PAUSE_MS << DOUBLINGS_MAX))
        runner->searches_in_row = 0;
    else if (runner->searches_in_row < DOUBLINGS_MAX)
        runner->searches_in_row++;
    runner->has_site_news = false;
    runner->searched_ms = cx_now_ms();
    service_list_sites(cx_json_find(runner->services, "service", CX_SERVICE_WEBSITES), &sites);
    if (sites.count == 0)
        return;
    job = cx_alloc(1, sizeof *job);
    *job = (search){.runner = runner,
                    .config_variable = cx_format("CX_CONFIG=%s", runner->config->path)};
    script = cx_script_path("lib/site-programs");
    cx_list_add(&job->argv, script);
    cx_list_add(&job->argv, "--remember");
    for (size_t i = 0; i < sites.count; i++)
        cx_list_add(&job->argv, sites.items[i]);
    runner->is_searching = cx_pool_add(runner->pool, run_search, end_search, job);
    if (!runner->is_searching)
        free_search(job);
}
