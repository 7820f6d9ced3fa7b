/* collect: collect logs, figures, configuration, messages and state in one file. */
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/io.h"
#include "base/shell_word.h"
#include "base/text.h"
#include "base/time.h"
#include "bundle.h"
#include "config/workstation.h"
#include "seal/age.h"
#include "seal/sha256.h"
#include "service/service.h"

struct collect_options {
    bool logs, metrics, config, traces;
    int64_t duration_ms, collector_ms, max_size;
    cx_target target;
    const char *service, *output;
    bool obfuscate, no_redaction;
    cx_list encrypt_to;
};

#define OPTIONS struct collect_options
static const cx_option options[] = {
    {"include-logs", CX_FLAG(OPTIONS, logs), NULL, NULL, "logs and audit logs of this host"},
    {"include-metrics", CX_FLAG(OPTIONS, metrics), NULL, NULL, "metrics of the nodes"},
    {"include-config", CX_FLAG(OPTIONS, config), NULL, NULL,
     "configuration, policies, certificates"},
    {"include-traces", CX_FLAG(OPTIONS, traces), NULL, NULL, "messages with their hops"},
    {"service", CX_TEXT(OPTIONS, service), "SERVICE", NULL,
     "journal, logs and checks of a service of this host"},
    {"duration", CX_DURATION(OPTIONS, duration_ms), "DUR", "1h",
     "only logs and messages of this last period"},
    CX_TARGET_OPTIONS(OPTIONS, target),
    {"output", CX_TEXT(OPTIONS, output), "FILE", NULL,
     "a .tar.gz or .tar.zst, or - for a .tar.gz on stdout; default caxton-debug-NODE-TIME.tar.gz "
     "here"},
    {"obfuscate", CX_FLAG(OPTIONS, obfuscate), NULL, NULL,
     "replace addresses and host names; the map of them stays beside FILE, but --output - keeps "
     "none"},
    {"encrypt-to", CX_LIST(OPTIONS, encrypt_to), "RECIPIENT", NULL,
     "encrypt the bundle for this age recipient"},
    {"collector-timeout", CX_DURATION(OPTIONS, collector_ms), "DUR", "15s",
     "time-out of each collector"},
    {"max-size", CX_SIZE(OPTIONS, max_size), "SIZE", "512M",
     "maximum size of all files, before compression"},
    {"no-redaction", CX_FLAG(OPTIONS, no_redaction), NULL, NULL,
     "leave secrets in the bundle; the name of its directory then says UNREDACTED"},
    {0},
};

/* In this order; state and the host's system are always part of it. */
static const struct step {
    const char *name;
    bundle_collect_function *collect;
    bool always;
} steps[] = {
    {"state", bundle_collect_state, true},    {"metrics", bundle_collect_metrics, false},
    {"traces", bundle_collect_traces, false}, {"logs", bundle_collect_logs, false},
    {"config", bundle_collect_config, false}, {"service", bundle_collect_service, false},
    {"system", bundle_collect_system, true},
};

typedef struct making {
    cx_run *run;
    const struct collect_options *option;
    cx_config *config;
    bundle_source source;
    bundle_sink sink;
    cx_age_recipients recipients;
    char *output, *folder;
    bundle_compression compression;
    json_t *collectors;
    bool is_for_stdout;
    bool failed; /* a collector, wholly or in part */
} making;

static void close_making(making *job)
{
    bundle_writer_close(&job->sink.writer);
    cx_redactor_close(&job->sink.redactor);
    bundle_obfuscator_close(&job->sink.obfuscator);
    cx_json_free(&job->sink.files);
    cx_json_free(&job->sink.skipped);
    cx_json_free(&job->collectors);
    cx_json_free(&job->source.absent);
    cx_free(&job->source.silent);
    cx_api_nodes_free(&job->source.nodes);
    cx_api_close(&job->source.api);
    cx_config_free(&job->config);
    cx_free(&job->output);
    cx_free(&job->folder);
}

/* ---- what is wanted */

static bool is_wanted(const struct collect_options *option, const struct step *step)
{
    bool any = option->logs || option->metrics || option->config || option->traces;

    if (strcmp(step->name, "service") == 0)
        return option->service != NULL;
    if (step->always || (!any && option->service == NULL))
        return true;
    return (option->logs && strcmp(step->name, "logs") == 0) ||
           (option->metrics && strcmp(step->name, "metrics") == 0) ||
           (option->config && strcmp(step->name, "config") == 0) ||
           (option->traces && strcmp(step->name, "traces") == 0);
}

static bool read_recipients(making *job, cx_err *err)
{
    for (size_t i = 0; i < job->option->encrypt_to.count; i++)
        if (!cx_age_add_recipient(&job->recipients, job->option->encrypt_to.items[i], err))
            return cx_wrap(err, "--encrypt-to");
    return true;
}

/* 20261124T135800Z */
static char *time_stamp(int64_t wall_ms)
{
    char text[CX_TIME_TEXT_SIZE];
    CX_AUTO(cx_buffer_free) cx_buffer out = {0};

    for (const char *from = cx_time_text(wall_ms / 1000 * 1000, text); *from != '\0'; from++)
        if (*from != '-' && *from != ':')
            cx_buffer_add(&out, from, 1);
    return cx_buffer_take_text(&out);
}

static bool choose_names(making *job, cx_err *err)
{
    CX_AUTO(cx_free) char *time = time_stamp(job->sink.started_wall_ms);

    job->folder =
        cx_format("caxton-debug-%s-%s%s", job->option->obfuscate ? "node" : job->config->node_id,
                  time, job->sink.redact ? "" : "-UNREDACTED");
    job->sink.folder = job->folder;
    job->output = job->option->output != NULL ? cx_strdup(job->option->output)
                                              : cx_format("%s.tar.gz%s", job->folder,
                                                          job->recipients.count > 0 ? ".age" : "");
    job->is_for_stdout = strcmp(job->output, "-") == 0;
    if (!job->is_for_stdout)
        return bundle_compression_of(job->output, &job->compression, err);
    job->compression = BUNDLE_GZIP;
    return !isatty(STDOUT_FILENO) || cx_fail(err, CX_USAGE, "--output -: stdout is a terminal") ||
           cx_hint(err, "add > FILE.tar.gz, or name the file with --output");
}

/* ---- where it is from */

/* A configuration that can't be read may be the very reason for the bundle. So go on with the
 * defaults. */
static bool load_config(making *job, cx_err *err)
{
    job->source.config_path = job->run->config_path;
    if (!cx_config_load_client(job->run->config_path, true, &job->config,
                               &job->source.config_error) &&
        !cx_config_load("", true, &job->config, err))
        return false;
    job->source.config = job->config;
    if (job->config->path[0] != '\0')
        job->source.config_path = job->config->path;
    return true;
}

static bool find_nodes(making *job, cx_err *err)
{
    bundle_source *source = &job->source;
    const cx_target *target = &job->option->target;
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    cx_err ignored;

    if (!cx_api_open_person(job->config, &source->api, &source->api_error))
        return true;
    if (!cx_api_targets(source->api, target, job->run->nodes, &source->nodes,
                        &source->members_error)) {
        if (!target->all || source->members_error.code == CX_USAGE) {
            *err = source->members_error;
            return false;
        }
        /* The members could not be listed. So only this host's node is used, and the cluster is
         * not asked again. */
        return cx_api_targets(source->api, &(cx_target){0}, NULL, &source->nodes, err);
    }
    if (target->all &&
        cx_api_cluster(source->api, cx_timeout_within(job->run, source->collector_ms), &cluster,
                       &ignored)) {
        cx_json_free(&source->absent);
        source->absent = cx_api_absent(cluster);
    }
    return true;
}

/* A description with a mistake is collected, too: it may be the very reason for the bundle. */
static bool find_service(making *job, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *ignored = NULL;

    job->source.service = job->option->service;
    return job->source.service == NULL ||
           cx_service_find(job->config, job->source.service, &ignored, err) ||
           (err->code != CX_NOT_FOUND && err->code != CX_USAGE && err->code != CX_INVALID);
}

static void add_known_host(bundle_obfuscator *obfuscator, const char *address)
{
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port;
    cx_err ignored;

    if (address != NULL && address[0] != '\0' &&
        cx_parse_host_port(address, 1, &host, &port, &ignored))
        bundle_obfuscator_add_name(obfuscator, host);
}

static void add_known_names(making *job)
{
    bundle_obfuscator *obfuscator = job->sink.obfuscator = bundle_obfuscator_open();
    struct utsname name = {0};

    (void)uname(&name);
    bundle_obfuscator_add_name(obfuscator, name.nodename);
    name.nodename[strcspn(name.nodename, ".")] = '\0';
    bundle_obfuscator_add_name(obfuscator, name.nodename);
    add_known_host(obfuscator, job->config->advertise_addr);
    add_known_host(obfuscator, job->config->api_addr);
    add_known_host(obfuscator, job->config->api_advertise_addr);
    for (size_t i = 0; i < job->config->seeds.count; i++)
        add_known_host(obfuscator, job->config->seeds.items[i]);
    for (size_t i = 0; i < job->source.nodes.count; i++)
        add_known_host(obfuscator, job->source.nodes.items[i].api_addr);
}

static bool prepare_job(making *job, cx_err *err)
{
    const struct collect_options *option = job->option;

    job->sink.started_wall_ms = cx_wall_ms();
    job->sink.bytes_max = option->max_size;
    job->sink.redact = !option->no_redaction;
    job->sink.files = json_array();
    job->sink.skipped = json_array();
    job->collectors = json_array();
    job->source.absent = json_array();
    job->source.duration_ms = option->duration_ms;
    job->source.since_wall_ms = job->sink.started_wall_ms - option->duration_ms;
    job->source.collector_ms = option->collector_ms;
    if (!read_recipients(job, err) || !load_config(job, err) || !find_service(job, err) ||
        !choose_names(job, err) || !find_nodes(job, err))
        return false;
    job->source.silent = cx_alloc(job->source.nodes.count + 1, sizeof(bool));
    job->sink.redactor = cx_redactor_open();
    bundle_add_known_secrets(job->config, job->sink.redactor);
    if (option->obfuscate)
        add_known_names(job);
    return true;
}

/* ---- collecting */

/* A collector has its own time, and never more than is left of --timeout. */
static int64_t get_deadline_ms(const making *job)
{
    int64_t own_ms = job->source.collector_ms;

    if (job->run->timeout_ms > 0 && cx_timeout_or(job->run, own_ms) < own_ms)
        own_ms = cx_timeout_or(job->run, own_ms);
    return cx_now_ms() + own_ms;
}

static bool collect_step(making *job, const struct step *step, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *errors = json_array();
    bundle_collector collector = {.sink = &job->sink,
                                  .name = step->name,
                                  .started_ms = cx_now_ms(),
                                  .deadline_ms = get_deadline_ms(job),
                                  .errors = errors};
    json_t *result;
    bool ok;

    if (!job->run->quiet && job->run->verbose)
        cx_remark(job->run, "collecting %s", step->name);
    if (!step->collect(&job->source, &collector, err))
        return cx_wrap(err, "collect %s", step->name);
    ok = json_array_size(errors) == 0;
    result = json_pack("{s:s, s:b, s:I, s:I, s:o}", "name", step->name, "ok", ok, "files",
                       (json_int_t)collector.files, "bytes", (json_int_t)collector.bytes,
                       "duration_seconds",
                       cx_json_figure((double)(cx_now_ms() - collector.started_ms) / 1000));
    if (!ok)
        json_object_set(result, "errors", errors);
    job->failed |= !ok;
    json_array_append_new(job->collectors, result);
    return true;
}

static json_t *nodes_json(const bundle_source *source)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < source->nodes.count; i++)
        json_array_append_new(nodes,
                              json_pack("{s:o, s:o, s:b}", "node_id",
                                        cx_json_text(source->nodes.items[i].node_id), "api_addr",
                                        cx_json_text(source->nodes.items[i].api_addr), "answered",
                                        !source->silent[i]));
    return nodes;
}

/* Returns the command that fetches the bundle of another host, with the options that limit and protect this one. */
static char *make_fetch_command(const making *job, const char *node_id)
{
    const struct collect_options *option = job->option;
    CX_AUTO(cx_free)
    char *service = option->service != NULL ? cx_shell_word(option->service) : NULL;
    char duration[CX_TIME_TEXT_SIZE];
    cx_buffer command = {0};
    cx_err ignored;

    /* People paste this command, and a node that was named by its address has no id here. */
    if (!cx_check_id("node", node_id, &ignored))
        node_id = "NODE";
    cx_buffer_addf(&command, "caxton on-node %s -- caxton debug bundle --duration %s%s%s%s",
                   node_id, cx_duration_text(option->duration_ms, duration),
                   option->logs ? " --include-logs" : "", option->config ? " --include-config" : "",
                   option->obfuscate ? " --obfuscate" : "");
    if (service != NULL)
        cx_buffer_addf(&command, " --service %s", service);
    for (size_t i = 0; i < option->encrypt_to.count; i++)
        cx_buffer_addf(&command, " --encrypt-to %s", option->encrypt_to.items[i]);
    cx_buffer_addf(&command, " --output - > caxton-debug-%s.tar.gz%s", node_id,
                   job->recipients.count > 0 ? ".age" : "");
    return cx_buffer_take_text(&command);
}

static void add_missing_log(const making *job, const char *name, json_t *missing)
{
    CX_AUTO(cx_free) char *command = make_fetch_command(job, name);

    if (cx_config_is_workstation(job->config) || strcmp(name, job->config->node_id) != 0)
        json_array_append_new(missing, json_pack("{s:o, s:o}", "node_id", cx_json_text(name),
                                                 "command", cx_json_text(command)));
}

/* Lists the other chosen hosts, if logs are wanted. The API gives no logs, since only root and the group caxton may read them. */
static json_t *list_missing_logs(const making *job)
{
    json_t *missing = json_array(), *member;
    size_t at;

    if (cx_json_find(job->collectors, "name", "logs") == NULL && job->option->service == NULL)
        return missing;
    for (size_t i = 0; i < job->source.nodes.count; i++)
        add_missing_log(job, cx_api_node_name(&job->source.nodes.items[i]), missing);
    json_array_foreach (job->source.absent, at, member)
        add_missing_log(job, cx_json_text_or_empty(member, "node_id"), missing);
    return missing;
}

static bool is_partial(const making *job)
{
    return job->failed || job->sink.full || json_array_size(job->source.absent) > 0;
}

static json_t *make_manifest(const making *job)
{
    char duration[CX_TIME_TEXT_SIZE];
    json_t *missing = list_missing_logs(job), *host;
    size_t at;

    /* The command would not run with another word in place of its host's name. */
    if (job->option->obfuscate)
        json_array_foreach (missing, at, host)
            json_object_del(host, "command");
    return json_pack(
        "{s:s, s:i, s:o, s:s, s:s, s:s, s:s, s:b, s:b, s:b, s:O, s:o, s:O, s:O, s:O, s:o, s:o}",
        "bundle", job->folder, "format", 1, "created_at", cx_json_time(job->sink.started_wall_ms),
        "version", cx_version, "cluster", job->config->cluster, "node_id", job->config->node_id,
        "duration", cx_duration_text(job->source.duration_ms, duration), "redacted",
        job->sink.redact, "obfuscated", job->sink.obfuscator != NULL, "partial", is_partial(job),
        "collectors", job->collectors, "nodes", nodes_json(&job->source), "absent",
        job->source.absent, "files", job->sink.files, "skipped", job->sink.skipped, "redactions",
        bundle_kinds(&job->sink.redactions), "missing_logs", missing);
}

static bool fill_archive(making *job, int fd, cx_err *err)
{
    bundle_collector last = {.sink = &job->sink, .name = "manifest"};
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (!bundle_writer_open(fd, job->compression, &job->sink.writer, err))
        return false;
    for (size_t i = 0; i < CX_COUNT(steps); i++)
        if (is_wanted(job->option, &steps[i]) && !collect_step(job, &steps[i], err))
            return false;
    document = make_manifest(job);
    job->sink.bytes_max = INT64_MAX; /* the manifest is written even if the bundle is full */
    return bundle_add_json(&last, "manifest.json", document, err) &&
           bundle_writer_end(job->sink.writer, err);
}

/* ---- publishing */

/* Reads the finished archive back and looks for secrets, so that exactly what leaves the host is
 * checked. */
static bool is_clean(const making *job, cx_bytes archive, cx_err *err)
{
    CX_AUTO(bundle_check_free) bundle_check check = {0};
    size_t at;
    json_t *found;

    if (!bundle_check_archive(archive, job->output, job->sink.redactor, &check, err))
        return false;
    if (!job->sink.redact || check.secrets.total == 0)
        return true;
    json_array_foreach (check.found, at, found) {
        cx_fail(err, CX_INTERNAL, "the bundle still holds a secret, in %s: not published",
                cx_json_text_or_empty(found, "path"));
        break;
    }
    return cx_hint(err, "this is a bug of cx-bundle; leave out that collector");
}

static bool seal_into(const making *job, cx_bytes archive, int fd, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0};

    return cx_age_seal(&job->recipients, archive, &sealed, err) &&
           cx_write_all(fd, cx_buffer_bytes(&sealed), job->output, err);
}

static bool describe_file(const making *job, int fd, json_t *document, cx_err *err)
{
    CX_AUTO(bundle_unmap) cx_bytes bytes = {0};
    uint8_t digest[CX_SHA256_SIZE];
    CX_AUTO(cx_free) char *hex = NULL;

    if (!bundle_map(fd, job->output, &bytes, err))
        return false;
    cx_sha256_bulk(bytes, digest);
    hex = cx_hex((cx_bytes){digest, sizeof digest});
    json_object_set_new(document, "bytes", json_integer((json_int_t)bytes.size));
    json_object_set_new(document, "sha256", json_string(hex));
    return true;
}

static bool save_map(const making *job, json_t *document, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("%s.map.json", job->output);
    CX_AUTO(cx_json_free) json_t *map = bundle_obfuscator_map(job->sink.obfuscator);
    CX_AUTO(cx_free) char *text = json_dumps(map, JSON_INDENT(2));

    json_object_set_new(document, "map", cx_json_text(path));
    return cx_replace(path, 0600, cx_bytes_of(text), err);
}

/* The archive is made in memory if `fd` must not get it unchecked, or unencrypted. */
static bool write_bundle(making *job, int fd, cx_err *err)
{
    CX_AUTO(cx_fd_close) int memory = -1;
    CX_AUTO(bundle_unmap) cx_bytes archive = {0};
    bool is_in_memory = job->recipients.count > 0 || job->is_for_stdout;

    if (is_in_memory && (memory = memfd_create("bundle", MFD_CLOEXEC)) < 0)
        return cx_fail_errno(err, "memory for the archive");
    if (!fill_archive(job, is_in_memory ? memory : fd, err) ||
        !bundle_map(is_in_memory ? memory : fd, job->output, &archive, err) ||
        !is_clean(job, archive, err))
        return false;
    if (job->recipients.count > 0)
        return seal_into(job, archive, fd, err);
    return !is_in_memory || cx_write_all(fd, archive, "stdout", err);
}

static bool save_bundle(making *job, json_t *document, cx_err *err)
{
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;

    return cx_stage_open(job->output, 0600, &stage, err) && write_bundle(job, stage->fd, err) &&
           describe_file(job, stage->fd, document, err) &&
           (job->sink.obfuscator == NULL || save_map(job, document, err)) &&
           cx_stage_commit(stage, err);
}

/* The archive takes the place of the result, so what it lacks is said on stderr. */
static bool print_bundle(making *job, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *missing = NULL;
    const json_t *host;
    size_t at;

    if (!write_bundle(job, STDOUT_FILENO, err))
        return false;
    if (job->option->obfuscate)
        cx_remark(job->run, "the map of the real names is not kept: only --output FILE writes it");
    missing = list_missing_logs(job);
    json_array_foreach (missing, at, host)
        cx_remark(job->run, "the bundle lacks the logs of %s: %s",
                  cx_json_text_or_empty(host, "node_id"), cx_json_text_or_empty(host, "command"));
    job->run->answer_no = is_partial(job);
    if (job->run->answer_no)
        cx_remark(job->run, "the bundle is written, but incomplete: its manifest.json says why");
    return true;
}

static void add_results(making *job, json_t *document)
{
    json_object_update_new(
        document, json_pack("{s:b, s:b, s:b, s:b, s:I, s:o, s:O, s:o, s:O, s:O}", "partial",
                            is_partial(job), "redacted", job->sink.redact, "obfuscated",
                            job->sink.obfuscator != NULL, "encrypted", job->recipients.count > 0,
                            "redactions", (json_int_t)job->sink.redactions.total, "redaction_kinds",
                            bundle_kinds(&job->sink.redactions), "collectors", job->collectors,
                            "nodes", nodes_json(&job->source), "absent", job->source.absent,
                            "skipped", job->sink.skipped));
    json_object_set_new(document, "missing_logs", list_missing_logs(job));
}

static bool collect(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(close_making) making job = {.run = run, .option = parsed};
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (!prepare_job(&job, err))
        return false;
    if (job.is_for_stdout && !run->dry_run)
        return print_bundle(&job, err);
    document = json_pack("{s:b, s:o}", "changed", 1, "output", cx_json_text(job.output));
    if (run->dry_run) {
        for (size_t i = 0; i < CX_COUNT(steps); i++)
            if (is_wanted(job.option, &steps[i]))
                json_array_append_new(job.collectors, json_pack("{s:s}", "name", steps[i].name));
    } else if (!save_bundle(&job, document, err)) {
        return false;
    }
    add_results(&job, document);
    run->answer_no = !run->dry_run && is_partial(&job);
    if (run->table && json_array_size(job.sink.skipped) > 0)
        json_object_set_new(document, "skipped",
                            json_integer((json_int_t)json_array_size(job.sink.skipped)));
    return cx_emit(run, document, err);
}

const cx_command bundle_collect = {
    .name = "collect",
    .ids = {.mode = CX_IDS_ONE},
    .summary = "collect logs, metrics, configuration, messages and state in one file",
    .description =
        "Metrics, messages and state come from the API: of this host's node, of --node, or with "
        "--all of every alive member. Logs, configuration and system are those of this host: for "
        "each other one, `missing_logs` has the command that fetches its own bundle. "
        "Without any --include-… everything is collected, with --service only that service; state "
        "and system are always part of it. A collector that fails or passes --collector-timeout, "
        "and a node that does not answer, are named in the bundle; the others go on, and the exit "
        "status is 1. Secrets are removed: this host's own, and those recognised by their form or "
        "field name. The content of messages is left out. The finished file is read back, and is "
        "not published if there is still a secret in it. An existing --output is replaced. "
        "With --output -, no result is printed.",
    .options = options,
    .options_size = sizeof(struct collect_options),
    .changes = true,
    .run = collect,
};
