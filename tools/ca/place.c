#include "place.h"

#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/own_ca.h"
#include "base/io.h"
#include "config/ca_dir.h"
#include "config/config.h"

static void set_paths(ca_place *place, char *folder, char *cert, char *key)
{
    place->folder = folder;
    place->cert = cert != NULL ? cert : cx_path_join(folder, "ca.crt");
    place->key = key != NULL ? key : cx_path_join(folder, "ca.key");
    place->db = cx_path_join(folder, "ca.db");
    place->audit = cx_path_join(folder, "audit.log");
    place->lock = cx_path_join(folder, "ca.lock");
    place->crl = cx_path_join(folder, "crl.pem");
}

static bool find_by_config(const cx_run *run, ca_place *place, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    const char *unproven;

    if (!cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    set_paths(place, cx_strdup(config->ca_dir), NULL, NULL);
    /* Other users can't read the key that would prove the CA. */
    if (geteuid() == 0 ? !api_has_own_ca(config, &unproven, &place->refusal) && unproven != NULL
                       : config->unproven_ca_dir != NULL &&
                             !cx_ca_dir_refuse(config->unproven_ca_dir, &place->refusal))
        place->is_refused = true;
    return true;
}

/* `caxton complete-node` moves a CA into the directory ca below its old one, and leaves this link. */
static bool has_moved_down(const char *folder)
{
    CX_AUTO(cx_free) char *cert = cx_path_join(folder, "ca.crt");
    char target[16] = "";

    return readlink(cert, target, sizeof target - 1) > 0 && strcmp(target, "ca/ca.crt") == 0;
}

static bool find_as_named(const cx_run *run, const ca_place_options *options, ca_place *place,
                          cx_err *err)
{
    if (options->ca_key != NULL) {
        char *folder = ca_folder_of(options->ca_key);
        char *cert = options->ca_cert != NULL  ? cx_strdup(options->ca_cert)
                     : options->ca_dir != NULL ? cx_path_join(options->ca_dir, "ca.crt")
                                               : NULL;

        set_paths(place, folder, cert, cx_strdup(options->ca_key));
        return true;
    }
    if (options->ca_dir != NULL) {
        set_paths(place, cx_strdup(options->ca_dir), cx_strdup(options->ca_cert), NULL);
        return true;
    }
    if (options->ca_cert != NULL) {
        set_paths(place, ca_folder_of(options->ca_cert), cx_strdup(options->ca_cert), NULL);
        return true;
    }
    return find_by_config(run, place, err);
}

bool ca_place_look(const cx_run *run, const ca_place_options *options, ca_place *place, cx_err *err)
{
    if (!find_as_named(run, options, place, err))
        return false;
    if (!cx_exists(place->key) && has_moved_down(place->folder)) {
        char *folder = cx_path_join(place->folder, "ca");

        ca_place_free(place);
        set_paths(place, folder, NULL, NULL);
    }
    return true;
}

bool ca_place_find(const cx_run *run, const ca_place_options *options, ca_place *place, cx_err *err)
{
    if (!ca_place_look(run, options, place, err))
        return false;
    if (place->is_refused)
        *err = place->refusal;
    return !place->is_refused;
}

void ca_place_free(ca_place *place)
{
    cx_free(&place->folder);
    cx_free(&place->cert);
    cx_free(&place->key);
    cx_free(&place->db);
    cx_free(&place->audit);
    cx_free(&place->lock);
    cx_free(&place->crl);
}

bool ca_place_advise(const ca_place *place, cx_err *err)
{
    struct passwd entry, *owner = NULL;
    char texts[1024];
    struct stat info;

    if (err->code != CX_PERMISSION || geteuid() == 0 || stat(place->folder, &info) < 0)
        return false;
    if (info.st_uid == geteuid())
        return (stat(place->key, &info) == 0 && info.st_uid != geteuid()) &&
               cx_hint(err, "the CA's files belong to another user than its directory: sudo caxton "
                            "security adopt-ca");
    (void)getpwuid_r(info.st_uid, &entry, texts, sizeof texts, &owner);
    return cx_hint(err,
                   "the CA belongs to %s: run it as root, with sudo or from root's crontab. caxton "
                   "security renew and caxton security refresh need no root where ca_url is set",
                   owner != NULL ? owner->pw_name : "another user");
}

bool ca_place_has_moved(const ca_place *place)
{
    CX_AUTO(cx_free) char *mark = cx_path_join(place->folder, "move.json");

    return cx_exists(mark) && !cx_exists(place->key);
}

char *ca_folder_of(const char *path)
{
    size_t size = strlen(path);

    while (size > 1 && path[size - 1] == '/')
        size--;
    while (size > 0 && path[size - 1] != '/')
        size--;
    while (size > 1 && path[size - 1] == '/')
        size--;
    return size > 0 ? cx_strndup(path, size) : cx_strdup(".");
}
