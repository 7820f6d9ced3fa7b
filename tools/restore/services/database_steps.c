#include "database_steps.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "base/io.h"
#include "base/time.h"
#include "config/share.h"
#include "service/service_command.h"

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

static void list_variables(const json_t *database, const char *step, bool has_dump, cx_list *env)
{
    cx_list_take(env, cx_format("CX_STEP=%s", step));
    cx_list_take(env, cx_format("CX_STREAM=%s", cx_json_text_or_empty(database, "stream")));
    cx_list_take(env, cx_format("CX_DATABASE=%s", cx_json_text_or_empty(database, "name")));
    cx_list_take(env, cx_format("CX_SERVER=%s", cx_json_text_or_empty(database, "server")));
    cx_list_take(env, cx_format("CX_KEPT=%s", cx_json_text_or_empty(database, "suffix")));
    cx_list_take(
        env, cx_format("CX_SUFFIX=%s", has_dump ? restore_suffix_for(database)
                                                : cx_json_text_or_empty(database, "next_suffix")));
    cx_list_add(env, "CX_STARTS_UNITS");
    cx_list_add(env, "CX_ONLY_NEW");
    cx_list_add(env, has_dump && json_is_true(json_object_get(database, "discards_old"))
                         ? "CX_DISCARD_OLD=1"
                         : "CX_DISCARD_OLD");
}

/* Notes in `database` what the steps prepare and look have answered. */
static bool run_loader(const cx_run *run, const cx_config *config, json_t *database,
                       const char *step, const char *scratch, const char *progress_kind,
                       cx_err *err)
{
    const char *name = cx_json_text_or_empty(database, "stream");
    CX_AUTO(cx_free) char *dump = cx_format("%s/%s/%s", scratch ?: "", cx_manifest_streams, name);
    CX_AUTO(cx_json_free) json_t *service = NULL;
    CX_AUTO(restore_call_free) restore_call call = {0};
    CX_AUTO(cx_fd_close) int fd = -1;
    const json_t *stream;

    if (scratch != NULL && (fd = open(dump, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)) < 0)
        return cx_fail_errno(err, "open %s", dump);
    if (!cx_service_find(config, cx_json_text_or_empty(database, "service"), &service, err))
        return false;
    stream = json_object_get(restore_streams_of(service), name);
    if (!restore_knows_steps(stream))
        return cx_fail(err, CX_USAGE, "the `load` of %s is not cx's own loader by itself", name) ||
               cx_hint(err, "restore this database in a call of its own");
    list_variables(database, step, scratch != NULL, &call.env);
    call.spec =
        (cx_proc_spec){.folder = "/", .input_fd = fd, .is_repair = strcmp(step, "drop") == 0};
    if (progress_kind != NULL)
        call.progress = cx_progress_start(progress_kind, "loading the dump", 0, cx_now_ms());
    if (!cx_service_stream_command(service, stream, "load", config->node_id, &call.argv, &call.env,
                                   err) ||
        !restore_call_run(run, &call, err)) {
        err->code = call.status == EX_IOERR || call.status > 128 ? CX_IO : err->code;
        return false;
    }

    char *answer = (char *)call.output.data;

    answer[strcspn(answer, "\n")] = '\0';
    if (strcmp(step, "prepare") == 0)
        json_object_set_new(database, "server", cx_json_text(answer));
    if (strcmp(step, "look") == 0)
        json_object_set_new(database, "is_kept", json_boolean(strcmp(answer, "kept") == 0));
    return true;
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
            json_array_append_new(databases,
                                  json_pack("{s:o, s:s, s:s, s:b, s:b}", "name",
                                            cx_json_text(wanted + server_size), "service",
                                            cx_json_text_or_empty(job->service, "service"),
                                            "stream", name, "discards_old", job->discards_old,
                                            "is_foreign", !restore_knows_steps(stream)));
    }
}

bool restore_prepare_database(const cx_run *run, const restore_job *job, const char *scratch,
                              json_t *database, cx_err *err)
{
    return run_loader(run, job->config, database, "prepare", scratch, job->progress_kind, err) ||
           cx_wrap(err, "the database %s", cx_json_text_or_empty(database, "name"));
}

json_t *restore_make_database_suffix(int64_t wall_ms)
{
    CX_AUTO(cx_free) char *id = cx_backup_id(wall_ms, "x", "x", 0);

    return json_stringn(id, strcspn(id, "Z") + 1);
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
    return run_loader(run, config, database, name, scratch, NULL, err) ||
           cx_wrap(err, "the database %s", cx_json_text_or_empty(database, "name"));
}
