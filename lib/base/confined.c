#include "base/confined.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"

enum { WORK_MS = 60 * 60 * 1000, RESULT_MAX = 16 * 1024 * 1024 };
enum { JOB_MARK_AT = 1, JOB_AT, NAME_AT, JOB_WORDS };
/* The last words. A program that does not know them fails, and does not run as root. */
enum { MARK_AT, UID_AT, GID_AT, PARENT_AT, LAST_WORDS };

static const char mark[] = "--confined", job_mark[] = "--confined-job";

/* A root that only acts as this user is still root. */
static bool is_other_user(const cx_user *user)
{
    return user->uid != getuid() || user->uid != geteuid();
}

/* The environment may have the keys of a bucket. */
static void list_variables(cx_list *names)
{
    for (char **variable = environ; *variable != NULL; variable++)
        if (!cx_starts_with(*variable, "PATH="))
            cx_list_take(names, cx_strndup(*variable, strcspn(*variable, "=")));
}

/* While a backup runs, a package may replace its program by one that has other jobs. */
static char *find_program(const char *name)
{
    return strcmp(name, program_invocation_short_name) == 0 ? cx_strdup("/proc/self/exe")
                                                            : cx_proc_sibling(name);
}

void cx_confined_command(const char *program, const char *const *args, const cx_user *user,
                         cx_list *argv, cx_list *env)
{
    cx_list_take(argv, find_program(program));
    for (; *args != NULL; args++)
        cx_list_add(argv, *args);
    cx_list_add(argv, mark);
    cx_list_take(argv, cx_format("%u", user->uid));
    cx_list_take(argv, cx_format("%u", user->gid));
    cx_list_take(argv, cx_format("%d", (int)getpid()));
    if (is_other_user(user))
        list_variables(env);
}

bool cx_confined_run(const cx_confined_job *job, const cx_user *user, int folder, const char *name,
                     const char *work_dir, json_t **result, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list variables = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result ended = {0};
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const char *const args[] = {job_mark, job->name, name, NULL};

    cx_confined_command(job->program, args, user, &argv, &variables);
    if (!cx_proc_run(&(cx_proc_spec){.argv = (const char *const *)argv.items,
                                     .folder = work_dir != NULL ? work_dir : "/",
                                     .env = (const char *const *)variables.items,
                                     .input_fd = folder,
                                     .timeout_ms = WORK_MS,
                                     .output_max = RESULT_MAX},
                     &ended, err))
        return false;
    if (ended.status != 0 ||
        !cx_json_parse(cx_buffer_bytes(&ended.output), RESULT_MAX, name, &answer, err))
        return cx_fail(err, ended.timed_out ? CX_TIMEOUT : CX_IO,
                       "%s: the process that reads it as the user %u has ended with status %d",
                       name, user->uid, ended.status);
    if (json_object_get(answer, "error") != NULL)
        return cx_err_from_json(answer, err);
    if (result != NULL)
        *result = json_incref(json_object_get(answer, "result"));
    return true;
}

static bool confine(char **words, cx_err *err)
{
    CX_AUTO(cx_user_free)
    cx_user user = cx_user_by_id((uid_t)strtoul(words[UID_AT], NULL, 10),
                                 (gid_t)strtoul(words[GID_AT], NULL, 10));

    if (is_other_user(&user) && !cx_become_user(&user, err))
        return false;
    return (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
            cx_proc_end_with_parent((pid_t)strtol(words[PARENT_AT], NULL, 10), SIGKILL)) ||
           cx_fail_errno(err, "give up rights");
}

int cx_confined_enter(int argc, char **argv)
{
    int own = argc - LAST_WORDS;
    cx_err err;

    if (own < 1 || strcmp(argv[own + MARK_AT], mark) != 0)
        return argc;
    if (!confine(argv + own, &err)) {
        json_dumpfd(cx_err_to_json(&err), STDERR_FILENO, JSON_COMPACT);
        _exit(EXIT_FAILURE);
    }
    argv[own] = NULL;
    return own;
}

static bool do_job(const cx_confined_job *job, char **argv, json_t **result, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("/proc/self/fd/%d/%s", STDIN_FILENO, argv[NAME_AT]);

    return confine(argv + JOB_WORDS, err) && job->work(path, result, err);
}

void cx_confined_serve(const cx_confined_job *const *jobs, int argc, char **argv)
{
    if (argc != JOB_WORDS + LAST_WORDS || strcmp(argv[JOB_MARK_AT], job_mark) != 0)
        return;
    for (; *jobs != NULL; jobs++) {
        json_t *result = NULL;
        cx_err err;

        if (strcmp((*jobs)->name, argv[JOB_AT]) != 0)
            continue;

        json_t *answer = do_job(*jobs, argv, &result, &err) ? json_pack("{s:o?}", "result", result)
                                                            : cx_err_to_json(&err);

        _exit(json_dumpfd(answer, STDOUT_FILENO, JSON_COMPACT) == 0 ? EXIT_SUCCESS : EXIT_FAILURE);
    }
}
