#include "database_steps.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "config/share.h"
#include "service/service_command.h"

enum { OUTPUT_MAX = 64 * 1024 };

struct step {
    const char *name;
    const char *scratch; /* where the dump is; NULL: the step needs none */
    const char *suffix;
    const char *progress_kind; /* NULL: none is shown */
    int fd;
    cx_progress progress;
    cx_buffer answer;
};

static void close_step(struct step *step)
{
    if (step->scratch != NULL)
        cx_fd_close(&step->fd);
    cx_buffer_free(&step->answer);
}

/* A copy of a loader, or a command that hides the variables from it, would take `prepare` for a whole load. */
bool restore_knows_steps(const json_t *stream)
{
    const json_t *words = json_object_get(stream, "load");
    const char *first = json_string_value(json_array_get(words, 0)) ?: "";
    const char *loader = restore_find_loader(stream) ?: first;
    CX_AUTO(cx_free) char *name = cx_format("services/%s", restore_name(loader));
    CX_AUTO(cx_free) char *own = cx_share_path(name);

    return cx_is_same_file(loader, own) &&
           (loader == first || (strcmp(restore_name(first), "env") == 0 &&
                                json_string_value(json_array_get(words, 1))[0] != '-'));
}

static bool take_answer(void *arg, cx_bytes piece, cx_err *err)
{
    struct step *step = arg;

    (void)err;
    if (step->progress_kind != NULL)
        cx_progress_follow(&step->progress, step->fd, cx_now_ms());
    if (step->answer.size < OUTPUT_MAX)
        cx_buffer_add(&step->answer, piece.data, piece.size);
    return true;
}

static void list_variables(const json_t *database, const struct step *step, cx_list *env)
{
    cx_list_take(env, cx_format("CX_STEP=%s", step->name));
    cx_list_take(env, cx_format("CX_STREAM=%s", cx_json_text_or_empty(database, "stream")));
    cx_list_take(env, cx_format("CX_DATABASE=%s", cx_json_text_or_empty(database, "name")));
    cx_list_take(env, cx_format("CX_SERVER=%s", cx_json_text_or_empty(database, "server")));
    cx_list_take(env, cx_format("CX_KEPT=%s", cx_json_text_or_empty(database, "suffix")));
    cx_list_take(env, cx_format("CX_SUFFIX=%s", step->suffix ?: ""));
    cx_list_add(env, "CX_STARTS_UNITS");
    cx_list_add(env, "CX_ONLY_NEW");
    cx_list_add(env,
                step->scratch != NULL && json_is_true(json_object_get(database, "discards_old"))
                    ? "CX_DISCARD_OLD=1"
                    : "CX_DISCARD_OLD");
    restore_pass_search_path(json_is_true(json_object_get(database, "with_search_path")), env);
}

static bool run_loader(const cx_run *run, const cx_config *config, const json_t *database,
                       struct step *step, cx_err *err)
{
    const char *name = cx_json_text_or_empty(database, "stream");
    CX_AUTO(cx_free)
    char *dump = cx_format("%s/%s/%s", step->scratch ?: "", cx_manifest_streams, name);
    CX_AUTO(cx_json_free) json_t *service = NULL;
    CX_AUTO(cx_list_free) cx_list argv = {0}, env = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const json_t *stream;
    bool has_run;

    if (step->scratch != NULL && (step->fd = open(dump, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)) < 0)
        return cx_fail_errno(err, "open %s", dump);
    if (!cx_service_find(config, cx_json_text_or_empty(database, "service"), &service, err))
        return false;
    stream = json_object_get(restore_streams_of(service), name);
    if (!restore_knows_steps(stream))
        return cx_fail(err, CX_USAGE, "the `load` of %s is not cx's own loader by itself", name) ||
               cx_hint(err, "restore this database in a call of its own");
    list_variables(database, step, &env);
    if (!cx_service_stream_command(service, stream, "load", config->node_id, &argv, &env, err))
        return false;
    step->progress =
        cx_progress_start(step->progress_kind ?: "none", "loading the dump", 0, cx_now_ms());
    has_run = cx_proc_run(&(cx_proc_spec){.argv = (const char *const *)argv.items,
                                          .env = (const char *const *)env.items,
                                          .folder = "/",
                                          .input_fd = step->fd,
                                          .output_max = OUTPUT_MAX,
                                          .is_repair = strcmp(step->name, "drop") == 0,
                                          .take = take_answer,
                                          .arg = step},
                          &result, err);
    cx_progress_erase(&step->progress);
    if (!has_run)
        return false;
    restore_remark_notes(run, &result.errors);
    cx_buffer_add_text(&step->answer, "\n");
    step->answer.data[strcspn((const char *)step->answer.data, "\n")] = '\0';
    if (result.status == 0)
        return true;
    if (restore_lacks_search_path(&result.errors, CX_UNAVAILABLE, err))
        return cx_hint(err, "load it anyway: add --with-search-path to this command");
    return cx_fail(err, result.status == EX_IOERR || result.status > 128 ? CX_IO : CX_UNAVAILABLE,
                   "exit status %d: %s", result.status, restore_last_words(&result.errors));
}

static bool take_step(const cx_run *run, const cx_config *config, const json_t *database,
                      struct step *step, cx_err *err)
{
    return run_loader(run, config, database, step, err) ||
           cx_wrap(err, "the database %s", cx_json_text_or_empty(database, "name"));
}

void restore_list_dumps(const restore_job *job, const char *scratch, json_t *databases)
{
    const char *wanted = job->database.name ?: "", *name;
    int server_size = 0; /* of 17/main/ before the name */
    json_t *stream;

    (void)sscanf(wanted, "%*[0-9]/%*[^/]/%n", &server_size);
    json_object_foreach (restore_streams_of(job->service), name, stream) {
        CX_AUTO(cx_free) char *path = cx_format("%s/%s/%s", scratch, cx_manifest_streams, name);

        if (cx_exists(path) && json_object_get(stream, "load") != NULL)
            json_array_append_new(
                databases,
                json_pack("{s:o, s:s, s:s, s:b, s:b, s:b}", "name",
                          cx_json_text(wanted + server_size), "service",
                          cx_json_text_or_empty(job->service, "service"), "stream", name,
                          "with_search_path", job->uses_search_path, "discards_old",
                          job->discards_old, "is_foreign", !restore_knows_steps(stream)));
    }
}

bool restore_prepare_database(const cx_run *run, const restore_job *job, const char *scratch,
                              json_t *database, cx_err *err)
{
    CX_AUTO(close_step)
    struct step step = {"prepare", scratch, .progress_kind = job->progress_kind};

    return take_step(run, job->config, database, &step, err) &&
           json_object_set_new(database, "server", cx_json_text((const char *)step.answer.data)) ==
               0;
}

const char *restore_suffix_for(const json_t *database)
{
    return json_is_true(json_object_get(database, "is_kept"))
               ? ""
               : cx_json_text_or_empty(database, "suffix");
}

bool restore_take_step(const cx_run *run, const cx_config *config, json_t *database,
                       const char *name, const char *scratch, cx_err *err)
{
    CX_AUTO(close_step)
    struct step step = {name, scratch,
                        .suffix = scratch != NULL ? restore_suffix_for(database) : NULL};

    if (!take_step(run, config, database, &step, err))
        return false;
    if (strcmp(name, "look") == 0)
        json_object_set_new(database, "is_kept",
                            json_boolean(strcmp((const char *)step.answer.data, "kept") == 0));
    return true;
}
