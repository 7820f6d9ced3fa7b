#include "place.h"

#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/own_ca.h"
#include "base/io.h"
#include "base/text.h"
#include "config/address.h"
#include "config/ca_dir.h"
#include "gossip/control.h"

enum { MEMBERS_MS = 2000 };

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
    place->config = CX_TAKE(config);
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
    cx_config_free(&place->config);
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

/* Returns the name of the member at the address of ca_url, or NULL. Caller owns. */
static char *find_ca_node(const cx_config *config)
{
    CX_AUTO(cx_free) char *socket = cx_config_run(config, "gossip.sock"), *ca = NULL;
    CX_AUTO(cx_json_free) json_t *request = json_pack("{s:s}", "command", "members");
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const json_t *member;
    cx_err ignored;
    size_t at;

    if (config->ca_url[0] == '\0' ||
        !cx_address_normal(config->ca_url + strlen("https://"), 443, &ca, &ignored) ||
        !cx_control_once(socket, request, MEMBERS_MS, &answer, &ignored))
        return NULL;
    json_array_foreach (json_object_get(answer, "members"), at, member) {
        const char *name = cx_json_text_or_empty(member, "node_id");
        CX_AUTO(cx_free) char *address = NULL, *ca_there = NULL;

        if (!cx_json_has_text(member, "status", "alive") || !cx_check_id("node", name, &ignored) ||
            !cx_address_normal(cx_json_text_or_empty(member, "addr"), 1, &address, &ignored))
            continue;
        ca_there = cx_address_combine(address, ca);
        if (strcmp(ca_there, ca) == 0)
            return cx_strdup(name);
    }
    return NULL;
}

bool ca_place_name_host(const ca_place *place, cx_err *err)
{
    const cx_config *config = place->config;
    CX_AUTO(cx_free) char *node = NULL;

    if (config == NULL || (config->ca_url[0] == '\0' && config->seeds.count == 0))
        return false;
    node = find_ca_node(config);
    if (node == NULL || strcmp(node, config->node_id) == 0)
        return cx_hint(err,
                       "run this on the CA's host, which `caxton on-node --all -- caxton config "
                       "has-ca` finds. If that host is lost: caxton recover --help");
    return cx_hint(err, "the CA is on %s: put `caxton on-node %s --` before this command", node,
                   node);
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
