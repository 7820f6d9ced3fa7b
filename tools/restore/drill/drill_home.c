/* The scratch directory, and what the scratch node gets in it. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "drill.h"
#include "pki/cert.h"
#include "pki/key.h"
#include "pki/san.h"

enum { VALIDITY_MS = 24 * 60 * 60 * 1000 };

static bool give_to(const char *path, const cx_user *user, cx_err *err)
{
    return user->uid == geteuid() || lchown(path, user->uid, user->gid) == 0 ||
           cx_fail_errno(err, "give %s to the user %u", path, user->uid);
}

static bool take_databases(const char *data, const char *home, const cx_user *user, cx_err *err)
{
    static const char *const names[] = {"registry.db", "registry.db-wal", "queues.db",
                                        "queues.db-wal"};

    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_free) char *from = cx_path_join(data, names[i]);
        CX_AUTO(cx_free) char *to = cx_path_join(home, names[i]);
        struct stat info;

        if (lstat(from, &info) < 0)
            continue;
        /* A link could be another name of a secret file. */
        if (!S_ISREG(info.st_mode) || info.st_nlink != 1)
            return cx_fail(err, CX_CORRUPT, "%s in the backup is a link or no regular file",
                           names[i]);
        if (link(from, to) < 0 && rename(from, to) < 0) /* some file systems have no links */
            return cx_fail_errno(err, "make %s", to);
        if (!give_to(to, user, err))
            return false;
    }
    return true;
}

static bool write_pem(const char *folder, const char *name, const cx_buffer *pem,
                      const cx_user *user, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, name);

    return cx_create(path, 0600, cx_buffer_bytes(pem), err) && give_to(path, user, err);
}

/* The CA's key is never stored, so the scratch node lets in nobody but the drill. */
static bool make_certificates(const char *folder, const cx_manifest *manifest, const cx_user *user,
                              cx_err *err)
{
    CX_AUTO(cx_key_free) EVP_PKEY *ca_key = NULL;
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *ca = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_list_free) cx_list sans = {0};
    CX_AUTO(cx_buffer_free) cx_buffer ca_pem = {0};
    CX_AUTO(cx_buffer_free) cx_buffer cert_pem = {0};
    CX_AUTO(cx_secret_free) cx_buffer key_pem = {0};
    cx_cert_spec spec = {.identity.kind = CX_IDENTITY_NODE,
                         .sans = &sans,
                         .now_ms = cx_wall_ms(),
                         .validity_ms = VALIDITY_MS};

    snprintf(spec.identity.cluster, sizeof spec.identity.cluster, "%s", manifest->cluster);
    snprintf(spec.identity.name, sizeof spec.identity.name, "%s", manifest->node_id);
    if (mkdir(folder, 0700) < 0 || chmod(folder, 0711) < 0)
        return cx_fail_errno(err, "make %s", folder);
    return cx_sans_add(&sans, "IP:127.0.0.1", err) && cx_key_generate(CX_KEY_P256, &ca_key, err) &&
           cx_key_generate(CX_KEY_P256, &key, err) &&
           cx_cert_make_ca(ca_key, manifest->cluster, spec.now_ms, VALIDITY_MS, &ca, err) &&
           cx_cert_issue(ca, ca_key, key, &spec, &cert, err) && cx_cert_to_pem(ca, &ca_pem, err) &&
           cx_cert_to_pem(cert, &cert_pem, err) && cx_key_to_pem(key, NULL, &key_pem, err) &&
           write_pem(folder, "ca.crt", &ca_pem, user, err) &&
           write_pem(folder, "node.crt", &cert_pem, user, err) &&
           write_pem(folder, "node.key", &key_pem, user, err);
}

bool drill_can_run_as(const char *name)
{
    CX_AUTO(cx_user_free) cx_user user = {0};
    cx_err ignored;

    return geteuid() == 0 || (cx_user_by_name(name, &user, &ignored) && user.uid == geteuid());
}

bool drill_is_reachable(const char *folder)
{
    CX_AUTO(cx_free) char *path = realpath(folder, NULL);
    struct stat info;

    for (; path != NULL && path[0] != '\0'; *strrchr(path, '/') = '\0')
        if (stat(path, &info) < 0 || (info.st_mode & S_IXOTH) == 0)
            return false;
    return path != NULL;
}

bool drill_open_scratch(const char *scratch, const cx_user *user, cx_err *err)
{
    return user->uid == geteuid() ||
           (chown(scratch, 0, user->gid) == 0 && chmod(scratch, 0710) == 0) ||
           cx_fail_errno(err, "set the permissions of %s", scratch);
}

bool drill_make_home(const char *scratch, const char *data, const cx_manifest *manifest,
                     const cx_user *user, cx_err *err)
{
    CX_AUTO(cx_free) char *home = cx_path_join(scratch, "node");
    CX_AUTO(cx_free) char *certs = cx_path_join(scratch, "certs");
    CX_AUTO(cx_fd_close) int home_fd = -1;

    /* The backup had a say in the owner and mode of `data`. */
    if ((user->uid != geteuid() && (chown(data, 0, 0) < 0 || chmod(data, 0700) < 0)) ||
        mkdir(home, 0700) < 0 || (home_fd = open(home, O_PATH | O_DIRECTORY | O_CLOEXEC)) < 0)
        return cx_fail_errno(err, "make %s", home);
    return take_databases(data, home, user, err) && make_certificates(certs, manifest, user, err) &&
           give_to(home, user, err) && restore_suspend_agents(home_fd, user, err) &&
           drill_open_scratch(scratch, user, err);
}
