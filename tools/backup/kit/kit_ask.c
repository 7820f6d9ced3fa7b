/* The file and the passphrase of a new kit: part of kit.h. */
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "cli/ask.h"
#include "command/kit_keys.h"
#include "config/settings.h"
#include "kit.h"

enum { PASSPHRASE_MIN = 8 };

/* An earlier kit may be all that opens old backups, so only --output replaces one. */
bool kit_choose_output(const char **path, cx_err *err)
{
    if (*path != NULL)
        return true;
    *path = "recovery-kit.age";
    return !cx_exists(*path) || cx_fail(err, CX_USAGE, "%s exists", *path) ||
           cx_hint(err, "--output %s replaces it", *path);
}

bool kit_read_new_passphrase(cx_run *run, const char *path, char **passphrase, cx_err *err)
{
    CX_AUTO(cx_free_secret) char *again = NULL;

    if (path == NULL && cx_can_ask())
        cx_remark(run, "choose a passphrase for the new kit");
    if (!cx_kit_read_passphrase(path, passphrase, NULL, err))
        return false;
    /* Only a remark: scripts may seal their kits with a file of random bytes. */
    if (!cx_kit_is_utf8_text(*passphrase))
        cx_remark(run, "the passphrase is not UTF-8, so typing it will not open the kit");
    if (strlen(*passphrase) < PASSPHRASE_MIN)
        return cx_fail(err, CX_INVALID, "the passphrase has fewer than %d bytes", PASSPHRASE_MIN);
    if (path != NULL)
        return true;
    cx_remark(run, "type the same again");
    return cx_kit_read_passphrase(NULL, &again, NULL, err) &&
           (strcmp(*passphrase, again) == 0 ||
            cx_fail(err, CX_INVALID, "the two passphrases differ"));
}

bool kit_may_retire(const char *made_at)
{
    CX_AUTO(cx_free)
    char *question =
        cx_format("The backups can be encrypted for only %d kits. Retire the oldest, of %.10s?\n"
                  "It then opens only the backups made until now. All other kits keep working.",
                  CX_SETTINGS_RECOVERY_MAX, made_at);

    return cx_ask(question, true);
}

void kit_give_to_caller(const char *path)
{
    CX_AUTO(cx_free) char *copy = cx_strdup(path);
    const uid_t caller = (uid_t)strtoul(getenv("SUDO_UID") ?: "0", NULL, 10);
    struct stat directory;

    if (caller != 0 && stat(dirname(copy), &directory) == 0 && directory.st_uid == caller)
        (void)!lchown(path, caller, (gid_t)-1);
}
