#include "one_database.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "config/share.h"
#include "service/service_command.h"
#include "services.h"

enum { NAME_BYTES_MAX = 63 };

/* The loaders of cx change only what a dump has. Another command may empty the server first. */
bool restore_has_known_loader(const json_t *stream)
{
    const json_t *words = json_object_get(stream, "load");

    return restore_find_loader(stream) != NULL ||
           (cx_ends_with(json_string_value(json_array_get(words, 0)) ?: "", "/services/compose") &&
            strcmp(json_string_value(json_array_get(words, 1)) ?: "", "load") == 0);
}

static bool has_databases(const json_t *service)
{
    const char *name;
    json_t *stream;

    json_object_foreach (restore_streams_of(service), name, stream)
        if (restore_has_known_loader(stream))
            return true;
    return false;
}

bool restore_check_database_name(const char *option, const char *name, size_t more_bytes,
                                 cx_err *err)
{
    for (const char *at = name; *at != '\0'; at++)
        if ((unsigned char)*at < ' ')
            return cx_fail(err, CX_USAGE, "%s: the name has a control character", option);
    return (name[0] != '\0' && strlen(name) <= NAME_BYTES_MAX + more_bytes) ||
           cx_fail(err, CX_USAGE, "%s: the name of a database has 1 to %d bytes", option,
                   NAME_BYTES_MAX);
}

bool restore_list_database_services(const cx_config *config, cx_list *names, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *services = NULL;
    const json_t *service;
    size_t at;

    if (!cx_services_load(config, &services, err))
        return false;
    json_array_foreach (services, at, service)
        if (has_databases(service))
            cx_list_add(names, cx_json_text_or_empty(service, "service"));
    return true;
}

void restore_narrow_dumps(restore_job *job)
{
    cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->count; i++)
        cx_content_narrow_dump(&index->entries[i], job->database.name);
}

static bool write_part(void *fd, cx_bytes piece, cx_err *err)
{
    return cx_write_all(*(int *)fd, piece, "the dump of the database", err);
}

/* Replaces the dump by its part. NOT_FOUND: it has no such database. */
static bool pick_database(const cx_run *run, const restore_job *job, const json_t *stream,
                          const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *program = cx_share_path("services/pick-database");
    CX_AUTO(cx_json_free) json_t *picking = json_copy((json_t *)(uintptr_t)stream);
    CX_AUTO(restore_call_free) restore_call call = {.omits_status = true};
    CX_AUTO(cx_fd_close) int dump_fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC), part_fd = -1;

    if (dump_fd < 0 || unlink(path) < 0 ||
        (part_fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)) < 0)
        return cx_fail_errno(err, "open %s", path);
    json_object_set_new(picking, "load", json_pack("[s]", program));
    if (!cx_service_stream_command(job->service, picking, "load", job->config->node_id, &call.argv,
                                   &call.env, err))
        return false;
    cx_list_add(&call.argv, job->database.name);
    cx_list_add(&call.argv, job->database.copy_name ?: "");
    call.spec =
        (cx_proc_spec){.folder = "/", .input_fd = dump_fd, .take = write_part, .arg = &part_fd};
    call.progress = cx_progress_start(job->progress_kind, "reading the dump", 0, cx_now_ms());
    if (restore_call_run(run, &call, err))
        return true;
    if (call.status != 0)
        err->code = call.status == EX_NOINPUT ? CX_NOT_FOUND
                    : call.status == EX_USAGE ? CX_USAGE
                                              : CX_INVALID;
    err->message[strcspn(err->message, "\n")] = '\0';
    return cx_wrap(err, "%s", restore_name(path));
}

bool restore_pick_database(const cx_run *run, const restore_job *job, const char *scratch,
                           cx_err *err)
{
    const char *name, *found = NULL;
    json_t *stream;
    cx_err lack;

    cx_fail(&lack, CX_NOT_FOUND,
            "it has no dump that load-postgresql, load-mariadb, load-mysql or compose loads");
    json_object_foreach (restore_streams_of(job->service), name, stream) {
        CX_AUTO(cx_free) char *path = cx_format("%s/%s/%s", scratch, cx_manifest_streams, name);
        const bool is_wanted =
            job->database.stream == NULL || strcmp(job->database.stream, name) == 0;

        if (is_wanted && restore_has_known_loader(stream) && cx_exists(path)) {
            if (pick_database(run, job, stream, path, err)) {
                if (found != NULL)
                    return cx_fail(err, CX_USAGE, "both %s and %s have a database %s", found, name,
                                   job->database.name) ||
                           cx_hint(err, "choose one with --stream; nothing was restored");
                found = name;
                continue;
            }
            if (err->code != CX_NOT_FOUND)
                return false;
            lack = *err;
        }
        if (!cx_remove_file(path, err))
            return false;
    }
    if (found != NULL)
        return true;
    *err = lack;
    cx_wrap(err, "backup %s", job->backup->manifest->id);
    return cx_hint(err, "nothing was restored; --at takes an earlier backup");
}
