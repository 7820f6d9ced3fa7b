#include "repo/naming_keys.h"

#include <sodium.h>

#include "base/io.h"
#include "base/secret.h"
#include "base/text.h"

enum { NAMING_FILE_MAX = 256 };

const char cx_naming_file[] = "naming.key";
const char cx_names_file[] = "names.key";

static bool read_naming_key(const char *path, cx_naming *naming, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_free_secret) char *hex = NULL;
    cx_bytes line;
    bool is_right;

    if (!cx_read_secret_file(path, NAMING_FILE_MAX, &text, err))
        return false;
    line = cx_secret_line(cx_buffer_bytes(&text));
    hex = cx_strndup(line.size > 0 ? (const char *)line.data : "", line.size);
    is_right = cx_from_hex(hex, naming->key, sizeof naming->key, err);
    sodium_memzero(text.data, text.size);
    return is_right || cx_fail(err, CX_INVALID, "%s is not a naming key (64 hex digits)", path);
}

/* The secret is a signature of a fixed text. Only the owner of the key can make it, and it is
 * the same each time (Ed25519 is deterministic). */
void cx_naming_of_sign_key(const cx_minisign_secret *sign_key, cx_naming *naming)
{
    CX_AUTO(cx_free_secret)
    char *signature = cx_minisign_sign(sign_key, cx_bytes_of("cx naming key"), "cx naming key");

    cx_sha256(cx_bytes_of(signature), naming->key);
}

bool cx_naming_open(const char *folder, const cx_minisign_secret *sign_key, cx_naming *naming,
                    cx_naming *names, cx_err *err)
{
    CX_AUTO(cx_free) char *naming_path = cx_path_join(folder, cx_naming_file);
    CX_AUTO(cx_free) char *names_path = cx_path_join(folder, cx_names_file);

    if (!cx_exists(naming_path))
        cx_naming_of_sign_key(sign_key, naming);
    else if (!read_naming_key(naming_path, naming, err))
        return false;
    *names = *naming;
    return !cx_exists(names_path) || read_naming_key(names_path, names, err);
}
