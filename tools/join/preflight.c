/* preflight: check whether this host can become a node: network, certificates, folders, ports,
 * clock, disk. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <unistd.h>

#include "api/client.h"
#include "ask.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "http/client.h"
#include "join.h"
#include "pki/tls.h"
#include "ports.h"

enum {
    ASK_MS = 5000,
    SKEW_MAX_MS = 5000,
    DISK_FREE_MIN_MIB = 512,
    DISK_FREE_MIN_PERCENT = 5,
};

struct preflight_options {
    cx_list seeds;
    bool without_certificates;
};

static const cx_option options[] = {
    {"seed", CX_LIST(struct preflight_options, seeds), "HOST:PORT", NULL,
     "gossip address of a member; default: seeds of the configuration"},
    {"without-certificates", CX_FLAG(struct preflight_options, without_certificates), NULL, NULL,
     "do not check certificates: the host will get them with a join token"},
    {0},
};

struct preflight {
    const struct preflight_options *option;
    const cx_config *config;
    const cx_list *seeds;
    json_t *document;
};

/* ---- the six checks */

static void check_network(struct preflight *preflight)
{
    CX_AUTO(cx_buffer_free) cx_buffer detail = {0};
    size_t reached = 0, others = 0;

    for (size_t i = 0; i < preflight->seeds->count; i++) {
        const char *seed = preflight->seeds->items[i];
        cx_err err = {0};

        if (strcmp(seed, preflight->config->advertise_addr) == 0)
            continue; /* a seed need not reach itself before it is started */
        others++;
        if (ports_try_seed(seed, &err))
            reached++;
        else
            cx_buffer_addf(&detail, "%s%s", detail.size ? "; " : "", err.message);
    }

    CX_AUTO(cx_free)
    char *text = others == 0
                     ? cx_strdup("no other seed is configured: this host can only start a cluster")
                     : cx_format("%zu of %zu seeds reached%s%s", reached, others,
                                 detail.size ? ": " : "", detail.size ? (char *)detail.data : "");

    join_checks_add(preflight->document, "network_connectivity", others == 0 || reached > 0, text);
}

static void check_certificates(struct preflight *preflight)
{
    const cx_config *config = preflight->config;
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_free) char *cert = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_free) char *key = cx_config_cert(config, "node.key");
    CX_AUTO(cx_free) char *crl = cx_config_cert(config, "crl.pem");
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    char until[CX_TIME_TEXT_SIZE];
    cx_err err = {0};

    if (preflight->option->without_certificates && !cx_exists(cert)) {
        join_checks_add(preflight->document, "certificates", true,
                        "none yet: they come with the join token");
        return;
    }
    if (!cx_tls_open(&(cx_tls_files){ca, cert, key, crl, config->cluster}, &tls, &err)) {
        if (err.code == CX_NOT_FOUND)
            cx_hint(&err,
                    "sudo caxton security issue makes them, or sudo caxton bootstrap with a token");
        join_checks_add_error(preflight->document, "certificates", &err);
        return;
    }

    CX_AUTO(cx_free)
    char *detail = cx_format("valid until %s", cx_time_text(cx_tls_not_after_ms(tls), until));

    join_checks_add(preflight->document, "certificates", true, detail);
}

/* The folder itself, or the nearest one above it that is there: init makes the rest. */
static bool is_usable(const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *at = cx_strdup(path);

    while (!cx_exists(at)) {
        char *slash = strrchr(at, '/');

        if (!slash || slash == at)
            break;
        *slash = '\0';
    }
    if (access(at, W_OK | X_OK) == 0)
        return true;
    return cx_fail_errno(err, "%s", at);
}

/* Names the daemons' files in the folder that its owner, as whom they run, can't use: a run as root may have left them. */
static void find_foreign_files(const char *folder, const char *names, mode_t needed,
                               cx_buffer *detail)
{
    CX_AUTO(cx_free) char *pattern = cx_path_join(folder, names);
    struct stat of_folder, of_file;
    glob_t found;

    if (stat(folder, &of_folder) < 0 || of_folder.st_uid == 0 ||
        glob(pattern, GLOB_BRACE, NULL, &found) != 0)
        return;

    const struct passwd *user = getpwuid(of_folder.st_uid);
    CX_AUTO(cx_free)
    char *owner = user != NULL ? cx_strdup(user->pw_name) : cx_format("%u", of_folder.st_uid);

    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *path = found.gl_pathv[i];

        if (stat(path, &of_file) < 0 || of_file.st_uid == of_folder.st_uid)
            continue;

        bool is_in_group = of_file.st_gid == (user != NULL ? user->pw_gid : of_folder.st_gid);

        if (((is_in_group ? of_file.st_mode >> 3 : of_file.st_mode) & needed) != needed)
            cx_buffer_addf(detail,
                           "%s%s can't be used by %s, who runs the daemons (chown -h %s: %s)",
                           detail->size ? "; " : "", path, owner, owner, path);
    }
    globfree(&found);
}

static void check_folders(struct preflight *preflight)
{
    const cx_config *config = preflight->config;
    const char *folders[] = {config->data_dir, config->cert_dir, config->log_dir, config->run_dir};
    CX_AUTO(cx_buffer_free) cx_buffer detail = {0};

    for (size_t i = 0; i < CX_COUNT(folders); i++) {
        cx_err err = {0};

        if (!is_usable(folders[i], &err))
            cx_buffer_addf(&detail, "%s%s", detail.size ? "; " : "", err.message);
    }
    find_foreign_files(config->data_dir,
                       "{*.db,*.db-wal,*.db-shm,*.lock,audit.log,operators.log,agents}",
                       S_IROTH | S_IWOTH, &detail);
    find_foreign_files(config->data_dir, "gossip.state", S_IROTH, &detail);
    find_foreign_files(config->run_dir, "gossip.lock", S_IROTH | S_IWOTH, &detail);
    find_foreign_files(config->cert_dir, "{ca.crt,crl.pem,node.crt,node.key,gossip.keys}", S_IROTH,
                       &detail);
    join_checks_add(preflight->document, "data_directories", detail.size == 0,
                    detail.size ? (char *)detail.data : "all can be written");
}

static void check_ports(struct preflight *preflight)
{
    CX_AUTO(cx_json_free) json_t *unusable = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer detail = {0};
    bool up = ports_try_node(preflight->config, unusable);
    const json_t *port;
    size_t i;

    json_array_foreach (unusable, i, port)
        cx_buffer_addf(&detail, "%s%s", i > 0 ? "; " : "", cx_json_text_or_empty(port, "reason"));
    join_checks_add(preflight->document, "ports_free", detail.size == 0,
                    detail.size ? (char *)detail.data
                    : up        ? "in use by this node's own daemons, which run already"
                                : "all can be bound");
}

/* Our clock minus a seed's, by the Date of its answer (whole seconds); false when none answered. */
static bool measure_skew(struct preflight *preflight, int64_t *skew_ms, char **peer)
{
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    cx_err err = {0};

    if (!cx_api_open(preflight->config, &api, &err))
        return false;
    for (size_t i = 0; i < preflight->seeds->count; i++) {
        CX_AUTO(cx_free) char *address = NULL;
        CX_AUTO(cx_json_free) json_t *node = NULL;

        if (strcmp(preflight->seeds->items[i], preflight->config->advertise_addr) == 0 ||
            !join_api_address(preflight->seeds->items[i], preflight->config->api_addr, &address,
                              &err))
            continue;

        cx_api_node target = {.node_id = (char *)"", .api_addr = address, .status = (char *)""};
        int64_t before_ms = cx_wall_ms(), there_ms;

        if (!cx_api_call(api, &target, "GET", "/api/v1/node", NULL, ASK_MS, &node, &err) ||
            !cx_time_parse(cx_json_text_or_empty(node, "time"), &there_ms, &err))
            continue;
        *skew_ms = before_ms + (cx_wall_ms() - before_ms) / 2 - there_ms;
        *peer = CX_TAKE(address);
        return true;
    }
    return false;
}

static void check_clock(struct preflight *preflight)
{
    CX_AUTO(cx_free) char *peer = NULL;
    CX_AUTO(cx_free) char *detail = NULL;
    struct timex clock = {0};
    int64_t skew_ms;

    if (measure_skew(preflight, &skew_ms, &peer)) {
        detail = cx_format("%.3f s %s %s's clock", (double)llabs(skew_ms) / 1000.0,
                           skew_ms < 0 ? "behind" : "ahead of", peer);
        join_checks_add(preflight->document, "clock_skew", llabs(skew_ms) <= SKEW_MAX_MS, detail);
        return;
    }
    join_checks_add(preflight->document, "clock_skew", true,
                    adjtimex(&clock) >= 0 && !(clock.status & STA_UNSYNC)
                        ? "no member to compare with; the kernel's clock is synchronised"
                        : "no member to compare with, and the kernel's clock is not synchronised");
}

static void check_disk(struct preflight *preflight)
{
    CX_AUTO(cx_free) char *at = cx_strdup(preflight->config->data_dir);
    struct statvfs disk;
    char *slash;

    while (statvfs(at, &disk) < 0 && (slash = strrchr(at, '/')) && slash != at)
        *slash = '\0';
    if (statvfs(at, &disk) < 0) {
        cx_err err = {0};

        cx_fail_errno(&err, "%s", at);
        join_checks_add_error(preflight->document, "disk_space", &err);
        return;
    }

    double free_mib = (double)disk.f_bavail * (double)disk.f_frsize / (1024.0 * 1024.0);
    double percent = disk.f_blocks ? 100.0 * (double)disk.f_bavail / (double)disk.f_blocks : 100.0;
    CX_AUTO(cx_free)
    char *detail = cx_format("%.0f MiB free (%.0f%%) at %s; at least %d MiB and %d%% are wanted",
                             free_mib, percent, at, DISK_FREE_MIN_MIB, DISK_FREE_MIN_PERCENT);

    join_checks_add(preflight->document, "disk_space",
                    free_mib >= DISK_FREE_MIN_MIB && percent >= DISK_FREE_MIN_PERCENT, detail);
}

static bool run_preflight(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *document = join_checks_new();
    struct preflight preflight = {.option = parsed, .document = document};

    if (!cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    preflight.config = config;
    preflight.seeds = preflight.option->seeds.count ? &preflight.option->seeds : &config->seeds;
    check_network(&preflight);
    check_certificates(&preflight);
    check_folders(&preflight);
    check_ports(&preflight);
    check_clock(&preflight);
    check_disk(&preflight);
    run->answer_no = !join_checks_ok(document);
    return cx_emit(run, document, err);
}

const cx_command join_preflight = {
    .name = "preflight",
    .summary = "check whether this host can become a node: network, certificates, directories, "
               "ports, clock, disk",
    .options = options,
    .options_size = sizeof(struct preflight_options),
    .run = run_preflight,
};
