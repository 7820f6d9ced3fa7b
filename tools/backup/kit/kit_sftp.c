/* What an empty host needs to reach an SFTP server: the private key, and the server's host keys. */
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "backup/records/records.h"
#include "base/proc.h"
#include "kit.h"

enum { OUTPUT_MAX = 1024 * 1024, TIMEOUT_MS = 20000 };

/* ssh-keygen reads known_hosts as ssh does: with hashed names, patterns and ports. */
static bool find_host_keys(const cx_list *homes, cx_sftp_place *place, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_sftp_known_name(place);
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result found = {0};
    const char *const argv[] = {"ssh-keygen", "-F", name, "-f", "/dev/stdin", NULL};

    for (size_t i = 0; i < homes->count; i++)
        if (!cx_sftp_read_known_hosts(place, homes->items[i], &lines, err))
            return false;
    if (!cx_proc_run(&(cx_proc_spec){.argv = argv,
                                     .input = cx_buffer_bytes(&lines),
                                     .timeout_ms = TIMEOUT_MS,
                                     .output_max = OUTPUT_MAX},
                     &found, err))
        return false;
    for (char *rest = (char *)found.output.data, *line; (line = strsep(&rest, "\n")) != NULL;) {
        cx_err ignored;

        /* Not comments, @cert-authority and @revoked. */
        if (strchr("#@", line[0]) == NULL)
            (void)!cx_sftp_add_host_keys(line, &place->host_keys, &ignored);
    }
    return place->host_keys.count > 0 ||
           cx_fail(err, CX_NOT_FOUND, "the host key of %s is not known: give it as host_key", name);
}

/* Of the keys in ~/.ssh, only one that the server takes gets into the kit. */
static bool find_key(const cx_list *homes, cx_sftp_place *place, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list files = {0};

    for (size_t i = 0; i < homes->count; i++)
        cx_sftp_add_usual_keys(homes->items[i], &files);
    cx_fail(err, CX_NOT_FOUND, "there is no key in ~/.ssh: name one as credentials_file");
    for (size_t i = 0; i < files.count; i++) {
        CX_AUTO(cx_sftp_close) cx_sftp *sftp = NULL;

        place->credentials_file = cx_strdup(files.items[i]);
        if (cx_sftp_connect(place, TIMEOUT_MS, &sftp, err))
            return true;
        cx_free(&place->credentials_file);
    }
    return false;
}

char *kit_sftp_digest(const cx_sftp_place *place)
{
    CX_AUTO(cx_kit_wipe) cx_buffer text = {0};
    cx_err ignored;

    for (size_t i = 0; i < place->host_keys.count; i++)
        cx_buffer_addf(&text, "%s\n", place->host_keys.items[i]);
    return place->credentials_file != NULL &&
                   cx_sftp_read_key(place->credentials_file, &text, &ignored)
               ? record_digest(cx_buffer_bytes(&text))
               : NULL;
}

bool kit_add_sftp(const cx_config *config, const char *dest, kit_cluster *cluster, cx_buffer *repo,
                  cx_err *err)
{
    CX_AUTO(cx_sftp_place_free) cx_sftp_place place = {0};
    CX_AUTO(cx_list_free) cx_list homes = {0};
    CX_AUTO(cx_kit_wipe) cx_buffer key = {0};
    CX_AUTO(cx_free) char *name = cx_format("storage/credentials-%zu", cluster->repos.count + 1);
    CX_AUTO(cx_free) char *digest = NULL;
    struct stat data;
    /* The timers run as the node's user. */
    const struct passwd *user = stat(config->data_dir, &data) == 0 ? getpwuid(data.st_uid) : NULL;
    bool has_host_keys;

    if (user != NULL)
        cx_list_add(&homes, user->pw_dir);
    cx_list_add(&homes, getenv("HOME") ?: "/nonexistent");
    if (!cx_sftp_place_parse(dest, &place, err))
        return false;
    digest = kit_sftp_digest(&place);
    has_host_keys = place.host_keys.count > 0 || find_host_keys(&homes, &place, err);
    cx_buffer_add_text(repo, "?host_key=");
    for (size_t i = 0; i < place.host_keys.count; i++)
        cx_buffer_addf(repo, "%s%s", i > 0 ? "," : "", strchr(place.host_keys.items[i], ' ') + 1);
    if ((place.credentials_file == NULL && !(has_host_keys && find_key(&homes, &place, err))) ||
        !cx_sftp_read_key(place.credentials_file, &key, err))
        return false;
    cx_buffer_add(&cx_kit_add(&cluster->secrets, name)->content, key.data, key.size);
    cx_buffer_addf(repo, CX_KIT_CREDENTIALS "%s", name);
    if (digest != NULL && has_host_keys)
        cx_list_add(&cluster->storage_keys, digest);
    return has_host_keys;
}
