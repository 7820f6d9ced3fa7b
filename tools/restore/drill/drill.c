/* drill: the whole way from a backup to a node that answers, or to a verified service, in a scratch folder. */
#include "drill.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/client.h"
#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "repo/store/downloads.h"
#include "restore/host/apart.h"
#include "service/service.h"

enum {
    START_TIMEOUT_MS = 60000,
    STOP_TIMEOUT_MS = 20000,
    VERIFY_TIMEOUT_MS = 30 * 60 * 1000,
    FILES_BYTES_MAX = 1000 * 1000 * 1000,
    POLL_MS = 50,
    STATS_MS = 10000,
    LOG_TAIL = 300
};

struct drill_options {
    cx_source_options source;
    const char *scratch;
    const char *progress;
    const char *max_files;
    int64_t files_ms;
    bool no_start, no_named_files, allow_newer;
    bool keep;
};

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(struct drill_options, source),
    {"scratch", CX_TEXT(struct drill_options, scratch), "DIR", NULL,
     "make the scratch directory in this one; default: $TMPDIR, else /var/tmp"},
    {"max-files", CX_TEXT(struct drill_options, max_files), "SIZE", NULL,
     "restore no more of the files than this, like 10G; 0: as many as there is room for; default: "
     "1 GB, and with --keep 0"},
    {"files-time", CX_DURATION(struct drill_options, files_ms), "DUR", "15m",
     "restore files for no longer than this; no limit with --max-files 0"},
    {"no-start", CX_FLAG(struct drill_options, no_start), NULL, NULL,
     "restore and check only; start no node"},
    {"no-named-files", CX_FLAG(struct drill_options, no_named_files), NULL, NULL,
     "don't look in the backup for the files that this host's settings name"},
    {"allow-newer", CX_FLAG(struct drill_options, allow_newer), NULL, NULL,
     "let the backup lack such a file if the file or its setting has changed since the backup"},
    {"keep", CX_FLAG(struct drill_options, keep), NULL, NULL,
     "keep the scratch directory, for a week at least"},
    {"progress", CX_CHOICE(struct drill_options, progress), "auto|json|none", "auto",
     "auto: a bar when stderr is a terminal"},
    {0},
};

struct drill {
    const struct drill_options *option;
    char *scratch; /* made by mkdtemp */
    int lock_fd;   /* of drill.lock in it: whoever clears up sees that we live */
    char *data;
    cx_user user; /* of the scratch node */
    json_t *steps, *loaded, *not_loaded, *share;
    int64_t bytes_max; /* of files; 0: no limit */
    /* Set by a step whose error may quote a command, a log or a database: the failure without that text, for viewers. */
    char *summary;
    int64_t step_started_ms;
    pid_t pid; /* of the node; 0: none */
    bool ok;
    bool keep;
};

static void close_drill(struct drill *drill)
{
    cx_err ignored;

    if (drill->pid > 0) {
        kill(drill->pid, SIGKILL);
        waitpid(drill->pid, NULL, 0);
    }
    if (drill->scratch != NULL && drill->keep) {
        /* A free lock would tell the next procedure that a killed drill has left the directory. */
        CX_AUTO(cx_free) char *lock = cx_path_join(drill->scratch, "drill.lock");

        (void)unlink(lock);
    } else if (drill->scratch != NULL) {
        (void)!cx_remove_tree(drill->scratch, &ignored);
    }
    cx_fd_close(&drill->lock_fd);
    cx_free(&drill->scratch);
    cx_free(&drill->data);
    cx_user_free(&drill->user);
    cx_json_free(&drill->steps);
    cx_json_free(&drill->loaded);
    cx_json_free(&drill->not_loaded);
    cx_json_free(&drill->share);
}

/* Notes the result of a step. A step that fails is a result of the drill, not an error of the
 * command. */
static bool note_step(struct drill *drill, const char *name, bool done, const cx_err *err)
{
    int64_t now_ms = cx_now_ms();
    json_t *step = json_pack("{s:s, s:b, s:o}", "name", name, "ok", done, "seconds",
                             cx_json_figure((double)(now_ms - drill->step_started_ms) / 1000));

    if (!done)
        json_object_set_new(step, "detail", cx_json_text(err->message));
    if (drill->summary != NULL)
        json_object_set_new(step, "summary", cx_json_text(drill->summary));
    cx_free(&drill->summary);
    json_array_append_new(drill->steps, step);
    drill->step_started_ms = now_ms;
    drill->ok = drill->ok && done;
    return done;
}

/* ---- the scratch node */

static bool free_port(uint16_t *port, cx_err *err)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    CX_AUTO(cx_fd_close) int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0 || bind(fd, (struct sockaddr *)&address, size) < 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) < 0)
        return cx_fail_errno(err, "find a free port");
    *port = ntohs(address.sin_port);
    return true;
}

/* How the scratch node names the scratch directory. It starts in there, so it needs no way through the directories above. */
static const char *scratch_for_node(const struct drill *drill)
{
    CX_AUTO(cx_free) char *place = restore_parent(drill->scratch);

    return drill->user.uid == geteuid() || drill_is_reachable(place) ? drill->scratch
                                                                     : "/proc/self/cwd";
}

/* Alone on the loopback interface: no seeds, no gossip agent, a run folder of its own. */
static bool write_config(const struct drill *drill, const cx_manifest *manifest, char **path,
                         cx_err *err)
{
    const char *scratch = scratch_for_node(drill);
    CX_AUTO(cx_free) char *home = cx_path_join(scratch, "node");
    CX_AUTO(cx_free) char *certs = cx_path_join(scratch, "certs");
    CX_AUTO(cx_free) char *run_dir = cx_path_join(home, "run");
    CX_AUTO(cx_json_free) json_t *values = NULL;
    uint16_t api_port = 0, gossip_port = 0;

    if (!free_port(&api_port, err) || !free_port(&gossip_port, err))
        return false;

    CX_AUTO(cx_free) char *api_addr = cx_format("127.0.0.1:%u", api_port);
    CX_AUTO(cx_free) char *bind_addr = cx_format("127.0.0.1:%u", gossip_port);

    values =
        json_pack("{s:s, s:s, s:s, s:s, s:o, s:o, s:o, s:o, s:i}", "cluster", manifest->cluster,
                  "node_id", manifest->node_id, "bind_addr", bind_addr, "api_addr", api_addr,
                  "data_dir", cx_json_text(home), "cert_dir", cx_json_text(certs), "log_dir",
                  cx_json_text(home), "run_dir", cx_json_text(run_dir), "bootstrap_expect", 1);
    *path = cx_path_join(drill->scratch, "drill.yaml");
    return cx_config_write(*path, values, err) &&
           (chmod(*path, 0644) == 0 || cx_fail_errno(err, "chmod %s", *path));
}

static bool spawn_node(struct drill *drill, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *config = cx_path_join(scratch_for_node(drill), "drill.yaml");
    CX_AUTO(cx_free) char *certs = cx_path_join(drill->scratch, "certs");
    CX_AUTO(cx_free) char *log = cx_path_join(drill->scratch, "node.log");
    CX_AUTO(cx_fd_close)
    int log_fd = open(log, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
    CX_AUTO(cx_fd_close) int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list env = {0};
    const int fds[] = {nothing, log_fd, log_fd};
    /* The last one counts. The first tells in ps(1) which drill the node belongs to. */
    const char *const args[] = {"run", "--quiet", "--config", path, "--config", config, NULL};

    if (log_fd < 0)
        return cx_fail_errno(err, "create %s", log);
    setenv("CX_CERT_DIR", certs, 1); /* the node knows no other certificate, such as the caller's */
    cx_confined_command("cx-node", args, &drill->user, &argv, &env);
    return cx_proc_start_with((const char *const *)argv.items, (const char *const *)env.items,
                              drill->scratch, fds, CX_COUNT(fds), &drill->pid, err);
}

/* Why it ended is in the last lines of its log. */
static bool fail_ended(struct drill *drill, cx_err *err)
{
    CX_AUTO(cx_free) char *log = cx_path_join(drill->scratch, "node.log");
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_err ignored;
    size_t size;

    drill->pid = 0;
    if (!cx_read_file(log, 16 * 1024 * 1024, &text, &ignored) || text.size == 0)
        return cx_fail(err, CX_UNAVAILABLE, "the node ended at once");
    drill->summary = cx_strdup("the node ended");
    size = text.size < LOG_TAIL ? text.size : LOG_TAIL;
    return cx_fail(err, CX_UNAVAILABLE, "the node ended: %s",
                   (const char *)text.data + text.size - size);
}

static bool wait_for_answer(struct drill *drill, cx_api *api, const cx_api_node *node,
                            int64_t timeout_ms, json_t **answer, cx_err *err)
{
    int64_t deadline_ms = cx_now_ms() + timeout_ms;

    while (!cx_api_call(api, node, "GET", "/api/v1/node", NULL, 2000, answer, err)) {
        if (waitpid(drill->pid, NULL, WNOHANG) == drill->pid)
            return fail_ended(drill, err);
        if (cx_now_ms() >= deadline_ms)
            return cx_wrap(err, "the node does not answer");
        if (!cx_api_pause(POLL_MS, err))
            return false;
    }
    return true;
}

/* Checks that no acknowledged message is missing: each message that the restored counters
 * include is still stored, or was deleted after its time. */
static bool check_messages(cx_api *api, const cx_api_node *node, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *stats = NULL;
    const json_t *lost;

    if (!cx_api_call(api, node, "GET", "/api/v1/messages/stats", NULL, STATS_MS, &stats, err))
        return false;
    lost = json_object_get(stats, "lost");
    if (!json_is_integer(lost))
        return cx_fail(err, CX_PROTOCOL, "the node does not say how many messages are lost");
    return json_integer_value(lost) == 0 ||
           cx_fail(err, CX_CORRUPT, "%lld acknowledged messages are not in the backup",
                   (long long)json_integer_value(lost));
}

static void stop_node(struct drill *drill)
{
    int64_t deadline_ms = cx_now_ms() + STOP_TIMEOUT_MS;
    cx_err ignored;

    if (drill->pid <= 0 || kill(drill->pid, SIGTERM) < 0)
        return;
    while (cx_now_ms() < deadline_ms) {
        if (waitpid(drill->pid, NULL, WNOHANG) == drill->pid) {
            drill->pid = 0;
            return;
        }
        if (!cx_api_pause(POLL_MS, &ignored))
            return;
    }
}

/* ---- the steps */

static bool restore_data(struct drill *drill, const cx_config *config, restore_backup *backup,
                         cx_err *err)
{
    CX_AUTO(restore_job_close)
    restore_job job = {.config = config,
                       .backup = backup,
                       .target = drill->data,
                       .share.limit_ms = drill->bytes_max > 0 ? drill->option->files_ms : 0,
                       .lock_fd = -1,
                       .node_lock_fd = -1};
    cx_list all = {0};

    if (!restore_lay_out(&job, &all, err) ||
        !drill_choose_share(&job, drill->scratch, drill->bytes_max, err))
        return false;
    job.progress = cx_progress_start(drill->option->progress, "restoring", 0, cx_now_ms());
    if (!restore_make_stages(&job, err) || !restore_fill_stages(&job, err) ||
        !drill_read_left_dumps(&job, err) || !restore_check_whole(backup, err) ||
        !restore_swap(&job, err)) {
        if (job.bad_database != NULL)
            drill->summary = cx_format("what was restored: database %s", job.bad_database);
        return false;
    }
    cx_progress_end(&job.progress, cx_now_ms());
    drill->share = drill_describe_share(&job.share, backup->manifest);
    return cx_make_folders(drill->data, 0700, NULL, err); /* if nothing had room */
}

/* This host's description of the service that the backup is of. *service stays NULL for the node's own backup, for one of
 * directories, and for one of another host. */
static bool find_service(const cx_config *config, const cx_manifest *manifest, json_t **service,
                         cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_backup_name(manifest->id, manifest->node_id);

    return name == NULL || strcmp(manifest->node_id, config->node_id) != 0 ||
           cx_service_find(config, name, service, err) || err->code == CX_NOT_FOUND;
}

static bool can_verify(const json_t *service)
{
    return json_object_get(json_object_get(service, "backup"), "verify") != NULL &&
           drill_can_run_as(cx_json_text_or_empty(service, "user"));
}

static void load_dumps(struct drill *drill, drill_dump dump, const restore_backup *backup)
{
    for (size_t i = 0; i < backup->index.count && !cx_interrupted(); i++) {
        const cx_content_entry *entry = &backup->index.entries[i];
        cx_err err = {0};

        if (strcmp(entry->component, cx_manifest_streams) != 0)
            continue;
        dump.name = entry->path;
        switch (drill_load(&dump, &drill->summary, &err)) {
        case DRILL_LOADED:
            json_array_append_new(drill->loaded, cx_json_text(dump.name));
            note_step(drill, "load", true, &err);
            break;
        case DRILL_FAILED:
            cx_wrap(&err, "%s", dump.name);
            note_step(drill, "load", false, &err);
            break;
        case DRILL_NOT_TRIED:
            cx_remark(dump.run, "%s was not loaded: %s", dump.name, err.message);
            json_array_append_new(drill->not_loaded,
                                  json_pack("{s:o, s:b, s:o}", "stream", cx_json_text(dump.name),
                                            "needs_root", err.code == CX_PERMISSION, "reason",
                                            cx_json_text(err.message)));
            break;
        }
    }
}

static bool has_everything(const struct drill *drill, const restore_backup *backup)
{
    for (size_t i = 0; i < backup->index.count; i++) {
        const cx_content_entry *entry = &backup->index.entries[i];
        CX_AUTO(cx_free)
        char *dump = strcmp(entry->component, cx_manifest_streams) == 0
                         ? cx_path_join(drill->data, entry->path)
                         : NULL;

        if (dump != NULL && !cx_exists(dump))
            return false;
    }
    return json_is_true(json_object_get(drill->share, "whole"));
}

static bool make_home(struct drill *drill, const cx_manifest *manifest, cx_err *err)
{
    if (drill_make_home(drill->scratch, drill->data, manifest, &drill->user, err))
        return true;
    drill->summary = cx_strdup("the databases or the certificate of the node can't be prepared");
    return false;
}

static void run_node(struct drill *drill, const cx_run *run, const cx_manifest *manifest,
                     json_t **answer, int64_t *answered_ms)
{
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_config_free) cx_config *scratch_config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    cx_err err = {0};
    bool started = write_config(drill, manifest, &path, &err) && make_home(drill, manifest, &err) &&
                   cx_config_load(path, false, &scratch_config, &err) &&
                   spawn_node(drill, path, &err) && cx_api_open(scratch_config, &api, &err);

    if (!note_step(drill, "start", started, &err))
        return;
    cx_api_nodes_add(&nodes, scratch_config->node_id, scratch_config->api_addr, "");
    if (!note_step(drill, "answer",
                   wait_for_answer(drill, api, nodes.items, cx_timeout_for(run, START_TIMEOUT_MS),
                                   answer, &err),
                   &err))
        return;
    *answered_ms = cx_now_ms();
    note_step(drill, "messages", check_messages(api, nodes.items, &err), &err);
}

static bool make_scratch(struct drill *drill, bool is_shared, cx_err *err)
{
    const char *place = drill->option->scratch;
    CX_AUTO(cx_free) char *pattern = NULL;

    if (place == NULL) {
        place = getenv("TMPDIR");
        if (place != NULL && is_shared && !drill_is_reachable(place))
            place = NULL;
    }
    if (place == NULL || place[0] == '\0')
        place = "/var/tmp";
    pattern = cx_format("%s/cx-drill-XXXXXX", place);
    if (mkdtemp(pattern) == NULL)
        return cx_fail_errno(err, "make a directory in %s", place);
    drill->scratch = realpath(pattern, NULL);
    if (drill->scratch == NULL)
        return cx_fail_errno(err, "%s", pattern);
    drill->data = cx_path_join(drill->scratch, "data");

    CX_AUTO(cx_free) char *lock = cx_path_join(drill->scratch, "drill.lock");

    return cx_lock(lock, &drill->lock_fd, err);
}

static void add_figures(json_t *document, const json_t *answer)
{
    const json_t *agents = json_object_get(json_object_get(answer, "agents"), "total");
    const json_t *messages = json_object_get(answer, "messages");
    static const char *const states[] = {"queued", "in_flight", "done",
                                         "failed", "delayed",   "cancelled"};
    json_int_t count = 0;

    if (answer == NULL)
        return;
    for (size_t i = 0; i < CX_COUNT(states); i++)
        count += cx_json_int_or_zero(messages, states[i]);
    json_object_set_new(document, "agents", json_integer(json_integer_value(agents)));
    json_object_set_new(document, "messages", json_integer(count));
}

static bool drill_run(cx_run *run, const void *parsed, cx_err *err)
{
    const struct drill_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(restore_close) restore_backup backup = {0};
    CX_AUTO(close_drill)
    struct drill drill = {.option = option,
                          .steps = json_array(),
                          .loaded = json_array(),
                          .not_loaded = json_array(),
                          .ok = true,
                          .keep = option->keep,
                          .lock_fd = -1};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_json_free) json_t *service = NULL;
    int64_t rpo_ms, answered_ms = 0;
    cx_source_options source = option->source;
    cx_err failure = {0};

    source.is_first_only = true;
    drill.bytes_max = option->keep ? 0 : FILES_BYTES_MAX;
    if (option->max_files != NULL && !cx_size_parse(option->max_files, &drill.bytes_max, err))
        return cx_fail(err, CX_USAGE, "--max-files: %s", err->message);
    if (!restore_config(run, &config, err) ||
        !restore_open(run, config, &source, true, &backup, err))
        return false;
    drill.user = apart_user();

    bool is_described = find_service(config, backup.manifest, &service, &failure);
    bool verifies = can_verify(service);

    if (!make_scratch(&drill, verifies && geteuid() == 0, err))
        return false;

    const drill_dump restored = {run,
                                 service,
                                 backup.manifest->node_id,
                                 NULL,
                                 drill.scratch,
                                 drill.data,
                                 restore_step_ms(run, VERIFY_TIMEOUT_MS)};

    rpo_ms = cx_wall_ms() - backup.manifest->created_ms;
    drill.step_started_ms = cx_now_ms();
    if (note_step(&drill, "restore",
                  is_described && restore_data(&drill, config, &backup, &failure) &&
                      (option->no_named_files ||
                       drill_check_named_files(run, config, &backup, service, drill.data,
                                               option->allow_newer, &failure)),
                  &failure))
        load_dumps(&drill, restored, &backup);
    if (drill.ok && verifies && !has_everything(&drill, &backup))
        cx_remark(run, "backup.verify has not run, since it needs all files: --max-files 0 and "
                       "--scratch DIR let a drill restore more");
    else if (drill.ok && verifies)
        note_step(&drill, "verify", drill_verify(&restored, &backup, &drill.summary, &failure),
                  &failure);
    else if (drill.ok && !option->no_start && json_array_size(drill.loaded) == 0)
        run_node(&drill, run, backup.manifest, &answer, &answered_ms);
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (cx_dest_is_capped(&failure)) { /* it says nothing about the backup */
        *err = failure;
        return false;
    }
    if (answered_ms == 0)
        answered_ms = cx_now_ms();
    stop_node(&drill);
    document = json_pack(
        "{s:b, s:s, s:o, s:o, s:o, s:O, s:I, s:I, s:O, s:O, s:O*}", "ok", drill.ok, "id",
        backup.manifest->id, "created_at", cx_json_time(backup.manifest->created_ms), "rpo_seconds",
        cx_json_figure(rpo_ms < 0 ? 0 : (double)rpo_ms / 1000), "rto_seconds",
        cx_json_figure((double)(answered_ms - run->started_ms) / 1000), "steps", drill.steps,
        "files", (json_int_t)backup.manifest->files, "bytes", (json_int_t)backup.manifest->bytes,
        "loaded", drill.loaded, "not_loaded", drill.not_loaded, "share", drill.share);
    add_figures(document, answer);
    restore_tell_lost(run, &backup, document);
    drill_note_damage(run, config, &backup);
    drill_remark_expiry(run, &backup, drill.data);
    if (drill.keep)
        json_object_set_new(document, "scratch", cx_json_text(drill.scratch));
    run->answer_no = !drill.ok;
    return cx_emit(run, document, err);
}

const cx_command restore_drill = {
    .name = "drill",
    .arguments = "[ID|-]",
    .arguments_max = 1,
    .ids = {.kind = "backup", .needs_input = true},
    .summary = "restore into a scratch directory and start a node on it, to see that it works",
    .description =
        "It reads only the first storage location. Of many files it restores a share, another one "
        "each week; `share` says how much. The node's own data is not touched. The scratch node "
        "listens on the loopback interface alone, has no gossip, and its agents stay suspended, so "
        "that no message is done twice. rpo_seconds is the age of the backup, rto_seconds the time "
        "until the node answered. If root drills, the node runs as the user caxton-drill. Its key "
        "and certificate are made for this drill. For a service, the `drill` of each stream loads "
        "its dump into a scratch server, and backup.verify runs, instead of a node. `not_loaded` "
        "names the dumps that were not tried. Each command has 30 minutes or --timeout; it needs "
        "root or the service's user. Exit status 1 when it did not work, or when the newest backup "
        "lacks a file that the host's settings name; see `steps`.",
    .options = options,
    .options_size = sizeof(struct drill_options),
    .run = drill_run,
};
