/* start: run a job now, by hand. */
#include <unistd.h>

#include "attempt.h"
#include "base/time.h"
#include "command/hold.h"
#include "commands.h"
#include "config/workstation.h"
#include "unit.h"
#include "view.h"

static bool enter_unit(const described_job *job, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_format("cx-job-%s", job->name);
    CX_AUTO(cx_free) char *description = cx_format("cx job %s", job->name);

    return unit_enter(
        &(unit_options){.name = name, .description = description, .ends_leftovers = true}, err);
}

/* Takes the job's lease at a time when no turn could cut the job off. */
static bool await_lease(const cx_run *run, cx_api *api, const described_job *job,
                        job_holder *holder, cx_err *err)
{
    const cx_work work = {cx_json_text_or_empty(job->service, "service"), .needs_majority = true};

    while (job_holder_open(run, api, job, holder, err)) {
        if (cx_hold_find(api, work).since_ms == 0)
            return true;
        job_holder_close(holder);
        cx_remark(run, CX_HOLD_REMARK);
        if (!cx_hold_await_end(api, work, err))
            return false;
    }
    return err->code == CX_BUSY && cx_hint(err, "it is running: caxton runs %s", job->name);
}

static bool start_job(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(described_jobs_free) described_jobs jobs = {0};
    CX_AUTO(job_holder_close) job_holder holder = {0};
    CX_AUTO(cx_json_free) json_t *record = NULL;
    const described_job *job = NULL;
    bool has_unit = cx_config_uses_systemd(run->config_path);

    (void)parsed;
    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !described_jobs_load(config, cx_wall_ms(), &jobs, err) ||
        !described_jobs_find(&jobs, run->args[0], &job, err) || !cx_hold_await_data(config, 0, err))
        return false;
    if (geteuid() != 0 && run->config_is_default)
        return cx_fail(err, CX_PERMISSION, "only root can run %s as its user", job->name) ||
               cx_hint(err, "use sudo");
    if (run->dry_run) {
        record = json_pack("{s:b, s:s}", "changed", true, "name", job->name);
        return cx_emit(run, record, err);
    }
    if ((has_unit && !enter_unit(job, err)) || !await_lease(run, api, job, &holder, err))
        return false;
    holder.copies_to_log = has_unit;
    record = job_new_run(&holder, (plan_step){.action = PLAN_START, .attempt = 1});
    if (!job_attempt(&holder, record, err))
        return false;
    run->answer_no = cx_run_is_bad(record);
    json_object_del(record, "output"); /* the caller has seen it */
    json_object_set_new(record, "changed", json_true());
    return view_emit_run(run, record, err);
}

const cx_command runs_start = {
    .name = "start",
    .arguments = "SERVICE.JOB|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "job"},
    .summary = "run a job of this host now",
    .description =
        "For trying a job, and for making up for a run that has failed. It runs as planned runs "
        "do, but without retries, and not while another run of the job is under way. Its output "
        "goes to stderr, and with systemd also to the journal. The exit status is 1 when the run "
        "is not ok.",
    .changes = true,
    .run = start_job,
};
