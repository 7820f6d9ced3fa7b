#include "rest_memo.h"

#include <glob.h>
#include <mntent.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "service/service.h"

enum { FORMAT = 1, MEMO_MAX = 256 * 1024 * 1024 };

/* The file has a line of JSON, and then the marked paths, each with a NUL at its end. */
static const char memo_file[] = "memo";

static const char watched_paths[] =
    "{/etc,/etc/ssh{,/sshd_config,/sshd_config.d},/etc/sudoers.d,/etc/nftables.conf,/etc/ufw,"
    "/etc/systemd/system{,/*.wants},/var/lib/dpkg/status,/var/lib/systemd/linger,"
    "/var/lib/docker/{containers,volumes,image/*}}";

static void add_times(cx_buffer *stamp)
{
    glob_t found = {0};
    struct stat info;

    (void)glob(watched_paths, GLOB_BRACE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        if (stat(found.gl_pathv[i], &info) == 0)
            cx_buffer_addf(stamp, " %lld.%ld", (long long)info.st_ctim.tv_sec,
                           info.st_ctim.tv_nsec);
    globfree(&found);
}

/* systemd has a link for each unit that runs. Those of cx and of logins come and go. */
static void add_units(cx_buffer *stamp)
{
    static const char prefix[] = "/run/systemd/units/invocation:";
    glob_t found = {0};

    (void)glob("/run/systemd/units/invocation:*.service", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *unit = found.gl_pathv[i] + strlen(prefix);

        if (!cx_starts_with(unit, "cx-") && !cx_starts_with(unit, "user") &&
            !cx_starts_with(unit, "ssh"))
            cx_buffer_addf(stamp, " %s", unit);
    }
    globfree(&found);
}

static void add_mounts(cx_buffer *stamp)
{
    FILE *table = setmntent("/proc/self/mounts", "re");

    for (struct mntent *mount; table != NULL && (mount = getmntent(table)) != NULL;)
        if (!cx_starts_with(mount->mnt_dir, "/run/"))
            cx_buffer_addf(stamp, " %s:%s", mount->mnt_dir, mount->mnt_type);
    if (table != NULL)
        endmntent(table);
}

char *backup_memo_stamp(const cx_config *config)
{
    const uint64_t of_services = cx_services_stamp(config);
    CX_AUTO(cx_buffer_free) cx_buffer stamp = {0};

    if (of_services == 0)
        return NULL;
    cx_buffer_addf(&stamp, "%llx", (unsigned long long)of_services);
    add_times(&stamp);
    add_units(&stamp);
    add_mounts(&stamp);
    return cx_buffer_take_text(&stamp);
}

json_t *backup_memo_read(const char *cache, const char *stamp, cx_packaged *packaged)
{
    static cx_packaged_file marked = {.is_marked = true};
    CX_AUTO(cx_free) char *path = cx_path_join(cache, memo_file);
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
    CX_AUTO(cx_json_free) json_t *head = NULL, *wanted = stamp != NULL ? cx_json_text(stamp) : NULL;
    cx_err ignored;

    cx_read_plain_file(path, MEMO_MAX, &bytes);

    const uint8_t *end = bytes.size > 0 ? memchr(bytes.data, '\n', bytes.size) : NULL;

    if (end == NULL ||
        !cx_json_parse((cx_bytes){bytes.data, (size_t)(end - bytes.data)}, MEMO_MAX, path, &head,
                       &ignored) ||
        cx_json_int_or_zero(head, "format") != FORMAT ||
        !json_equal(json_object_get(head, "stamp"), wanted) ||
        !json_is_object(json_object_get(head, "facts")))
        return NULL;
    packaged->files = cx_map_open();
    for (const uint8_t *at = end + 1, *stop = bytes.data + bytes.size;
         (end = memchr(at, '\0', (size_t)(stop - at))) != NULL; at = end + 1)
        cx_map_put(packaged->files, (const char *)at, &marked);
    return json_incref(json_object_get(head, "facts"));
}

void backup_memo_write(const char *cache, const char *stamp, const json_t *facts,
                       const cx_packaged *packaged)
{
    CX_AUTO(cx_free) char *path = cx_path_join(cache, memo_file);

    if (stamp == NULL || cx_interrupted() ||
        json_array_size(json_object_get(facts, "problems")) > 0) {
        (void)unlink(path); /* its marks are older than what this backup knows */
        return;
    }

    CX_AUTO(cx_json_free)
    json_t *head = json_pack("{s:i, s:o, s:O}", "format", FORMAT, "stamp", cx_json_text(stamp),
                             "facts", facts);
    CX_AUTO(cx_free) char *line = cx_json_line(head);
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
    const char *name;
    void *file;
    cx_err ignored;

    cx_buffer_addf(&bytes, "%s\n", line);
    for (size_t cursor = 0; cx_map_next(packaged->files, &cursor, &name, &file);)
        if (((const cx_packaged_file *)file)->is_marked)
            cx_buffer_add(&bytes, name, strlen(name) + 1);
    (void)!cx_replace(path, 0600, cx_buffer_bytes(&bytes), &ignored);
}
