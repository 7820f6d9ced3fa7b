/* Judges a restored backup by what its release stored, and as of its own time: part of drill.h. */
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/automatic.h"
#include "config/settings.h"
#include "drill.h"
#include "pki/cert.h"
#include "policy/findings.h"
#include "policy/named_files.h"
#include "repo/home.h"

static bool has_successor(const restore_backup *backup, const char *name)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups all = {0};
    cx_err ignored;

    if (!cx_repo_all_backups(backup->repo, &all, &ignored))
        return false;
    for (size_t i = all.count; i-- > 0;)
        if (all.items[i].is_complete && cx_stored_has_name(&all.items[i], name) &&
            all.items[i].created_ms <= cx_wall_ms())
            return strcmp(all.items[i].id, backup->manifest->id) != 0;
    return false;
}

/* A host notes its known databases and new websites at any time, also between a backup's choice of files and its start. A new host finds
 * them again. */
static bool is_own_note(const char *path)
{
    return cx_ends_with(path, "/" CX_KNOWN_DATABASES) ||
           cx_ends_with(path, "/" CX_KNOWN_WEBSITES) ||
           cx_ends_with(path, "/" CX_AUTOMATIC_SITES ".yaml");
}

static bool has_changed_since(const char *path, const cx_manifest *manifest)
{
    struct stat about;

    return stat(path, &about) == 0 && S_ISREG(about.st_mode) &&
           about.st_mtim.tv_sec * INT64_C(1000) + about.st_mtim.tv_nsec / 1000000 >=
               manifest->created_ms;
}

/* The cluster's settings may change at any time after a backup. A new host gets such a file from the other hosts. */
static bool is_later_setting(const cx_config *config, const cx_manifest *manifest, const char *path)
{
    CX_AUTO(cx_free) char *home = cx_settings_path(config, "");

    return cx_exists(home) && cx_path_is_within(path, home) && has_changed_since(path, manifest);
}

/* A new host needs every file that the settings name. The settings of this host say nothing about the backup of another. */
bool drill_check_named_files(const cx_run *run, const cx_config *config,
                             const restore_backup *backup, const json_t *service, const char *data,
                             bool allows_newer, cx_err *err)
{
    const cx_manifest *manifest = backup->manifest;
    CX_AUTO(cx_named_files_free) cx_named_files files = {0};
    CX_AUTO(cx_free) char *name = cx_backup_name(manifest->id, manifest->node_id);
    const cx_named_file *first = NULL;
    size_t lacking = 0;

    if (strcmp(manifest->node_id, config->node_id) != 0)
        return true;
    if (name == NULL)
        cx_named_files_of_node(config, &files);
    else if (service != NULL)
        cx_named_files_of_service(config, service, &files);
    for (size_t i = 0; i < files.count; i++) {
        const cx_named_file *file = &files.items[i];
        CX_AUTO(cx_free) char *restored = cx_path_join(data, file->name);

        if (cx_exists(restored) || is_own_note(file->path) ||
            is_later_setting(config, manifest, file->path))
            continue;
        if (allows_newer && (has_changed_since(file->path, manifest) ||
                             has_changed_since(file->named_by, manifest)))
            cx_remark(run, "the backup is older than %s, or than the setting that names it",
                      file->path);
        else if (lacking++ == 0)
            first = file;
    }
    if (first != NULL && (manifest->format == 1 || has_successor(backup, name))) {
        cx_remark(run, "the backup lacks %s, which %s names today (%zu such files): %s",
                  first->path, first->named_by, lacking,
                  manifest->format == 1 ? "its release did not store these"
                                        : "only the newest one must have these");
        return true;
    }
    /* `caxton status` passes the quoted command on as advice: another drill alone would fail again. */
    return first == NULL ||
           cx_fail(err, CX_NOT_FOUND,
                   "the backup lacks %s, which %s names (%zu such files): `sudo caxton backup "
                   "create%s%s` makes a new one, and names what it leaves out",
                   first->path, first->named_by, lacking, name != NULL ? " --service " : "",
                   name ?: "");
}

void drill_remark_expiry(const cx_run *run, const restore_backup *backup, const char *data)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data, "certs/node.crt");
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    struct stat about;
    cx_err ignored;

    if (lstat(path, &about) == 0 && S_ISREG(about.st_mode) && cx_cert_read(path, &cert, &ignored) &&
        cx_cert_not_after_ms(cert) < cx_wall_ms())
        cx_remark(
            run,
            "the node's certificate in %s has expired since; a drill and a recovery make a new one",
            backup->manifest->id);
}

void drill_note_damage(const cx_run *run, const cx_config *config, const restore_backup *backup)
{
    CX_AUTO(cx_free) char *folder = cx_backup_cache_folder();
    CX_AUTO(cx_findings_close) cx_findings findings = {0};
    const cx_repo *repo = backup->repo;
    cx_err err;

    if (backup->lost == NULL)
        return;
    if (cx_findings_open(config, folder, true, &findings, &err))
        cx_findings_set_fault(cx_findings_entry(&findings, cx_dest_name(repo->dest), repo->cluster,
                                                repo->node_id, false),
                              backup->manifest->id, "damaged",
                              "a drill could not restore all files");
    if (findings.record == NULL || !cx_findings_save(&findings, &err))
        cx_remark(run, "the check backup will not know of the damage: %s", err.message);
}
