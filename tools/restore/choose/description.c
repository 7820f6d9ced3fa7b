/* A host that lacks the description of a service gets it from the service's backup. A description names commands, so it is
 * taken only from a backup whose signature was checked, and the commands are shown. */
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "choose.h"
#include "config/settings.h"
#include "policy/named_files.h"
#include "service/service.h"

enum { DESCRIPTION_MAX = 1024 * 1024 };

static const char files_prefix[] = "cx-service/files";

void restore_list_lacking_files(const restore_backup *backup, cx_list *paths)
{
    for (size_t i = 0; i < backup->index.count; i++) {
        const cx_content_entry *entry = &backup->index.entries[i];
        const char *below = cx_source_path_below(entry->path, files_prefix);

        if (below != NULL && strcmp(entry->component, cx_manifest_description) == 0 &&
            !cx_exists(below - 1))
            cx_list_add(paths, below - 1);
    }
}

static bool is_plain_data(const char *path)
{
    static const char *const places[] = {"/srv", "/var/www", "/mnt", "/data"};

    for (size_t i = 0; i < CX_COUNT(places) && strstr(path, "/..") == NULL; i++)
        if (restore_is_below_path(path, places[i]))
            return !cx_exists(places[i]) || cx_path_is_within(path, places[i]); /* no link out */
    return false;
}

/* The caller has named the service, so a backup can't choose these. */
static bool is_directory_of(const char *name, const char *path)
{
    static const char *const parents[] = {"/etc", "/var/lib", "/opt"};

    for (size_t i = 0; i < CX_COUNT(parents) && strstr(path, "/..") == NULL; i++) {
        CX_AUTO(cx_free) char *own = cx_path_join(parents[i], name);

        if (restore_is_below_path(path, own))
            return !cx_exists(own) || cx_path_is_within(path, own);
    }
    return false;
}

static bool runs_as_root(const json_t *part)
{
    const struct passwd *user = getpwnam(cx_json_text_or_empty(part, "user"));

    return user != NULL && user->pw_uid == 0;
}

/* Whether root runs nothing of the description, and writes only plain data or the service's own directories for it. */
static bool is_harmless(const char *name, const json_t *service)
{
    static const char *const of_root[] = {"prepare", "migrate", "upgrade",
                                          "drain",   "resume",  "certificate"};
    const json_t *path, *part;
    const char *part_name;
    size_t at;

    for (size_t i = 0; i < CX_COUNT(of_root); i++)
        if (json_object_get(service, of_root[i]) != NULL)
            return false;
    json_array_foreach (json_object_get(json_object_get(service, "backup"), "paths"), at, path)
        if (!is_plain_data(json_string_value(path)) &&
            !is_directory_of(name, json_string_value(path)))
            return false;
    json_object_foreach (json_object_get(service, "jobs"), part_name, part)
        if (runs_as_root(part))
            return false;
    json_object_foreach (restore_streams_of(service), part_name, part)
        if (runs_as_root(part))
            return false;
    return !runs_as_root(service);
}

/* Another user of this host can sign backups with the node's key. That user must not get root's rights by it. */
static bool check_trust(const cx_config *config, const restore_backup *backup, const char *name,
                        const char *path, const cx_list *lacking, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *service = NULL;

    if (geteuid() != 0 || !backup->is_key_shared ||
        (lacking->count == 0 && cx_service_load(config, path, &service, err) &&
         is_harmless(name, service)))
        return true;
    cx_fail(err, CX_PERMISSION,
            "the service file of %s in backup %s tells root what to write and run, and other "
            "users than root can sign backups on this host",
            name, backup->manifest->id);
    return cx_hint(err, "read it first: --target DIR puts it into DIR/cx-service; then confirm by "
                        "naming the key: --trusted-key FILE");
}

/* only: the path in the backup of the one file that is wanted; NULL: all below the prefix. */
static bool install_files(const cx_config *config, restore_backup *backup, const char *prefix,
                          const char *only, const char *folder, cx_err *err)
{
    CX_AUTO(restore_job_close)
    restore_job job = {.config = config,
                       .backup = backup,
                       .target = "/",
                       .glob = only,
                       .keeps_existing = true,
                       .lock_fd = -1,
                       .node_lock_fd = -1};

    cx_list_add(&job.components, cx_manifest_description);
    return cx_make_folders(folder, 0755, NULL, err) &&
           restore_plan_merge(&job, folder, prefix, err) && restore_make_stages(&job, err) &&
           restore_fill_stages(&job, err) && restore_check_usable(NULL, backup, err) &&
           restore_swap(&job, err);
}

/* Adds where the files/ and secrets/ of the cluster's settings go, which this host lacks. Returns whether the backup has
 * anything of the settings. */
static bool list_references(const cx_config *config, const restore_backup *backup, cx_list *paths)
{
    bool has_any = false;

    for (size_t i = 0; i < backup->index.count; i++) {
        const cx_content_entry *entry = &backup->index.entries[i];
        const char *below = cx_source_path_below(entry->path, cx_named_settings_of_service);
        CX_AUTO(cx_free) char *path = NULL;

        if (below == NULL || strcmp(entry->component, cx_manifest_description) != 0)
            continue;
        has_any = true;
        path = cx_settings_resolve(config, below);
        if (strcmp(below, "version.json") != 0 && !cx_exists(path))
            cx_list_add(paths, path);
    }
    return has_any;
}

static bool install_references(const cx_config *config, restore_backup *backup, const char *kind,
                               cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_path_join(cx_named_settings_of_service, kind);
    CX_AUTO(cx_free) char *folder = cx_config_beside(config, kind);

    for (size_t i = 0; i < backup->index.count; i++)
        if (cx_source_is_below(backup->index.entries[i].path, prefix))
            return install_files(config, backup, prefix, NULL, folder, err);
    return true;
}

static bool install_description(const char *from, const char *to, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = restore_parent(to);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    struct stat info;

    if (lstat(from, &info) < 0)
        return cx_fail_errno(err, "stat %s", from);
    return cx_read_file(from, DESCRIPTION_MAX, &text, err) &&
           cx_make_folders(folder, 0755, NULL, err) &&
           cx_create(to, info.st_mode & 0644, cx_buffer_bytes(&text), err);
}

static void remark_commands(const cx_run *run, const json_t *service)
{
    json_t *streams = json_object_get(json_object_get(service, "backup"), "streams"), *stream;
    const char *name;

    json_object_foreach (streams, name, stream) {
        const json_t *words = json_object_get(stream, "load");
        CX_AUTO(cx_free) char *command = words == NULL ? NULL : cx_json_line(words);

        if (command != NULL)
            cx_remark(run, "it loads %s as the user %s with %s", name,
                      restore_stream_user(service, stream), command);
    }
    if (restore_last_command(service) != NULL) {
        CX_AUTO(cx_free) char *command = cx_json_line(restore_last_command(service));

        cx_remark(run, "it ends as the user %s with %s", cx_json_text_or_empty(service, "user"),
                  command);
    }
}

bool restore_take_description(const cx_run *run, const cx_config *config, restore_backup *backup,
                              const char *name, json_t **service, cx_err *err)
{
    CX_AUTO(cx_scratch_close) cx_scratch scratch = {0};
    CX_AUTO(cx_free) char *services = cx_config_beside(config, "services");
    CX_AUTO(cx_free) char *installed = cx_format("%s/%s.yaml", services, name);
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_list_free) cx_list lacking = {0};
    const char *verb = run->dry_run ? "would be" : "is";

    if (cx_manifest_find(backup->manifest, cx_manifest_description) == NULL) {
        cx_fail(err, CX_NOT_FOUND, "%s does not exist, and backup %s has no service file",
                installed, backup->manifest->id);
        return cx_hint(err, "write the service file again, or restore the files with --target DIR");
    }
    restore_list_lacking_files(backup, &lacking);

    bool lacks_files = lacking.count > 0,
         is_of_settings = list_references(config, backup, &lacking);

    /* A local copy would hide every later version. */
    if (is_of_settings && cx_settings_opted_in(config)) {
        cx_fail(err, CX_NOT_FOUND, "the cluster's settings on this host have no service %s", name);
        return cx_hint(err, "add it with caxton config apply; --target DIR puts the saved "
                            "service file into DIR/cx-service");
    }
    if (!cx_scratch_open(NULL, "cx-restore-", &scratch, err) ||
        !restore_extract(config, backup, cx_manifest_description, &scratch, (cx_progress){0}, err))
        return false;
    path = cx_format("%s/%s/cx-service/%s.yaml", scratch.path, cx_manifest_description, name);
    if (cx_exists(path) ? !restore_check_usable(run, backup, err)
                        : !restore_check_whole(backup, err))
        return false;
    /* The owner that the backup names must not decide whether the description may be used. */
    if (lchown(path, geteuid(), getegid()) < 0)
        return cx_fail_errno(err, "the service file of %s in backup %s", name,
                             backup->manifest->id);
    if (!check_trust(config, backup, name, path, &lacking, err) ||
        (!run->dry_run && lacks_files &&
         !install_files(config, backup, files_prefix, NULL, "/", err)) ||
        (!run->dry_run && (!install_references(config, backup, "files", err) ||
                           !install_references(config, backup, "secrets", err))))
        return false;
    for (size_t i = 0; i < lacking.count; i++)
        cx_remark(run, "%s %s restored: the service file names it", lacking.items[i], verb);
    if (!cx_service_load(config, path, service, err) ||
        (!run->dry_run && !install_description(path, installed, err)))
        return cx_wrap(err, "the service file in backup %s", backup->manifest->id);
    cx_remark(run, "%s %s restored from backup %s", installed, verb, backup->manifest->id);
    if (is_of_settings)
        cx_remark(run, "it came from the cluster's settings: remove these local copies when this "
                       "host opts in, or they override the settings");
    if (json_object_get(*service, "references") != NULL &&
        !cx_json_has_text(*service, "user", "root"))
        cx_remark(
            run,
            "its user needs a way to files/ and secrets/: setfacl -m u:%s:x on the directory of %s",
            cx_json_text_or_empty(*service, "user"), config->path);
    remark_commands(run, *service);
    return true;
}

static bool is_in_saved_paths(const json_t *service, const char *file)
{
    const json_t *path;
    size_t at;

    json_array_foreach (json_object_get(json_object_get(service, "backup"), "paths"), at, path)
        if (restore_is_below_path(file, json_string_value(path)))
            return true;
    return false;
}

bool restore_take_certificate(const cx_run *run, const restore_job *job, cx_err *err)
{
    static const char *const keys[] = {"certificate", "key", "ca", "crl"};

    for (size_t i = 0; i < CX_COUNT(keys); i++) {
        const char *path =
            cx_json_text_or_empty(json_object_get(job->service, "certificate"), keys[i]);
        CX_AUTO(cx_free) char *saved = cx_format("%s%s", files_prefix, path);
        CX_AUTO(cx_free) char *prefix = restore_parent(saved);
        CX_AUTO(cx_free) char *folder = restore_parent(path);
        const cx_content_entry *entry = restore_find_entry(job, cx_manifest_description, saved);

        if (path[0] == '\0' || entry == NULL || entry->kind != CX_ENTRY_FILE || cx_exists(path) ||
            is_in_saved_paths(job->service, path))
            continue;
        if (!restore_check_way(job, path, err) ||
            (!run->dry_run && !install_files(job->config, job->backup, prefix, saved, folder, err)))
            return false;
        cx_remark(run, "%s %s restored: the service file names it", path,
                  run->dry_run ? "would be" : "is");
    }
    return true;
}
