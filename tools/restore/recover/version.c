#include "version.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "restore/host/host.h"

static const uint64_t fnv_start = UINT64_C(0xcbf29ce484222325), fnv_prime = UINT64_C(0x100000001b3);

static uint64_t add_number(uint64_t sum, uint64_t number)
{
    return (sum ^ number) * fnv_prime;
}

static uint64_t add_text(uint64_t sum, const char *text)
{
    for (; *text != '\0'; text++)
        sum = add_number(sum, (uint8_t)*text);
    return add_number(sum, 0);
}

restore_version restore_version_of(const cx_content_entry *entry)
{
    const cx_file_entry *listed = entry->listed;
    restore_version version = {0};

    if (listed == NULL)
        return version;
    version.content = entry->kind == CX_ENTRY_FILE     ? restore_shorten_digest(entry->sha256)
                      : entry->kind == CX_ENTRY_LINK   ? add_text(fnv_start, listed->target)
                      : entry->kind == CX_ENTRY_FOLDER ? RESTORE_CONTENT_OF_FOLDER
                                                       : RESTORE_CONTENT_OF_SPECIAL;
    version.rights = restore_digest_rights(listed->mode, (uid_t)listed->uid, (gid_t)listed->gid);
    version.rights = add_text(add_text(version.rights, listed->user ?: ""), listed->group ?: "");
    return version;
}

uint64_t restore_shorten_digest(const uint8_t sha256[32])
{
    uint64_t number = 0;

    for (size_t i = 0; i < sizeof number; i++)
        number = number << 8 | sha256[i];
    return number;
}

uint64_t restore_read_content(const char *live, mode_t mode)
{
    char target[PATH_MAX] = "";
    uint8_t sha256[32];
    cx_err ignored;

    if (S_ISLNK(mode))
        return readlink(live, target, sizeof target - 1) > 0 ? add_text(fnv_start, target) : 0;
    if (!S_ISREG(mode))
        return S_ISDIR(mode) ? RESTORE_CONTENT_OF_FOLDER : RESTORE_CONTENT_OF_SPECIAL;

    CX_AUTO(cx_fd_close) int fd = open(live, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

    return fd >= 0 && restore_read_digest(fd, live, sha256, &ignored)
               ? restore_shorten_digest(sha256)
               : 0;
}

uint64_t restore_digest_rights(mode_t mode, uid_t uid, gid_t gid)
{
    return add_number(add_number(add_number(fnv_start, mode & 07777), uid), gid);
}
