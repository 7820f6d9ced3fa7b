#include "config/ca_dir.h"

#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/user.h"

enum { CERTS_BYTES_MAX = 64 * 1024 };

static bool has_file(const char *dir, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_path_join(dir, name);

    return cx_exists(path);
}

static char *parent_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash == NULL ? cx_strdup(".")
                         : cx_strndup(path, slash == path ? 1 : (size_t)(slash - path));
}

/* ---- by its place */

/* A user who has a whole cluster may share its files with a group. */
static bool is_kept_by(uid_t user, const char *path)
{
    const cx_change_rules rules = {
        .trusted_user = user, .trust_root_group = true, .ignore_file = true};
    CX_AUTO(cx_changer_free) cx_changer changer = cx_who_can_change(path, &rules);

    return changer.kind == CX_ONLY_TRUSTED || (changer.kind == CX_OTHER_WRITERS && user != 0);
}

static bool is_kept(const char *path, const char *config_path)
{
    CX_AUTO(cx_changer_free) cx_changer of_config = cx_who_can_change(config_path, NULL);

    return is_kept_by(geteuid(), path) ||
           (of_config.kind == CX_OTHER_OWNER && is_kept_by(of_config.uid, path));
}

/* Whoever has made the directory `ca` may have given it to a user of its own. */
static bool counts_by_place(const char *dir, bool is_for_ca_alone, const char *config_path)
{
    CX_AUTO(cx_free) char *key = cx_path_join(dir, "ca.key");
    CX_AUTO(cx_free) char *parent = parent_of(dir);
    struct stat info;

    return is_kept(key, config_path) || (is_for_ca_alone && is_kept(parent, config_path) &&
                                         stat(parent, &info) == 0 && (info.st_mode & S_ISVTX) == 0);
}

/* ---- by its certificates */

/* The text without white space. Empty for all but a regular file: the node's user could put a pipe there. */
static char *read_packed(const char *path)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    char *text = cx_alloc(CERTS_BYTES_MAX + 1, 1);
    size_t kept = 0;

    cx_read_plain_file(path, CERTS_BYTES_MAX + 1, &pem);
    for (size_t i = 0; pem.size <= CERTS_BYTES_MAX && i < pem.size; i++)
        if (strchr(" \t\r\n", pem.data[i]) == NULL) /* also drops NUL, which would hide the rest */
            text[kept++] = (char)pem.data[i];
    text[kept] = '\0';
    return text;
}

static bool counts_by_pin(const char *dir, const char *pinned_path, const char *config_path)
{
    static const char begin[] = "-----BEGIN", end[] = "-----ENDCERTIFICATE-----";

    if (pinned_path == NULL || !is_kept(pinned_path, config_path))
        return false;

    CX_AUTO(cx_free) char *path = cx_path_join(dir, "ca.crt");
    CX_AUTO(cx_free) char *own = read_packed(path);
    CX_AUTO(cx_free) char *pinned = read_packed(pinned_path);
    const char *block = strstr(own, begin);

    if (block == NULL)
        return false;
    for (const char *last; block != NULL; block = strstr(last, begin)) {
        last = strstr(block, end);
        if (last == NULL ||
            memmem(pinned, strlen(pinned), block, (size_t)(last - block) + strlen(end)) == NULL)
            return false;
    }
    return true;
}

/* ---- public */

cx_ca_dir cx_ca_dir_find(const char *cert_dir, const char *config_path, const char *pinned)
{
    CX_AUTO(cx_free) char *above = parent_of(cert_dir);
    CX_AUTO(cx_free) char *sibling = cx_path_join(above, "ca");
    CX_AUTO(cx_free) char *within = cx_path_join(cert_dir, "ca");
    CX_AUTO(cx_free) char *of_config = parent_of(config_path);
    const char *const with_ca[] = {sibling, within, above};
    const char *const for_new_ca[] = {cx_exists(sibling) ? sibling : within, within, sibling};
    const char *unproven = NULL;
    cx_ca_dir found = {0};

    for (size_t i = 0; i < CX_COUNT(with_ca); i++) {
        const char *dir = with_ca[i];

        if (!has_file(dir, "ca.key") || !has_file(dir, "ca.crt"))
            continue;
        if (counts_by_place(dir, dir != above, config_path))
            return (cx_ca_dir){.path = cx_strdup(dir)};
        if (counts_by_pin(dir, pinned, config_path))
            return (cx_ca_dir){.path = cx_strdup(dir), .is_by_pin = true};
        unproven = unproven ?: dir;
    }
    for (size_t i = 0; found.path == NULL && i < CX_COUNT(for_new_ca); i++)
        if (counts_by_place(for_new_ca[i], true, config_path))
            found.path = cx_strdup(for_new_ca[i]);
    if (found.path == NULL)
        found.path = cx_path_join(of_config, "ca");
    found.unproven = unproven != NULL ? cx_strdup(unproven) : NULL;
    return found;
}

void cx_ca_dir_free(cx_ca_dir *dir)
{
    cx_free(&dir->path);
    cx_free(&dir->unproven);
}

bool cx_ca_dir_refuse(const char *unproven, cx_err *err)
{
    cx_fail(err, CX_PERMISSION,
            "the CA in %s is not used: another user can have made it, and root's pinned "
            "certificates don't prove it",
            unproven);
    return cx_hint(err, "if it is the cluster's CA: sudo caxton security adopt-ca, or set ca_dir "
                        "in config.yaml. If not, remove it, and treat its owner as broken into");
}
