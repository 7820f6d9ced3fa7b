#include "chain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/rights.h"
#include "base/time.h"

enum { FORMAT = 1, NUMBER_DIGITS = 9 }; /* more digits than a date in the name of somebody's copy */

struct node_chain {
    char *path, *rotating_path;
    int fd; /* -1 after a failure: the next line finds the end anew */
    off_t size;
    char previous[NODE_CHAIN_HASH_SIZE];
};

static char *copy_directory(const char *path)
{
    return cx_strndup(path, (size_t)(strrchr(path, '/') - path) + 1);
}

/* Sets chain->previous to the hash of the file's last line, and tells whether that line has no end. */
static bool read_last_line(node_chain *chain, const char *path, bool *is_torn, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    CX_AUTO(cx_free) uint8_t *data = cx_alloc(NODE_CHAIN_LINE_MAX, 1);
    struct stat about;
    ssize_t size;
    size_t first, last;

    if (fd < 0 || fstat(fd, &about) < 0)
        return cx_fail_errno(err, "open %s", path);
    size = pread(fd, data, NODE_CHAIN_LINE_MAX,
                 about.st_size > NODE_CHAIN_LINE_MAX ? about.st_size - NODE_CHAIN_LINE_MAX : 0);
    if (size <= 0)
        return size == 0 || cx_fail_errno(err, "read %s", path);
    *is_torn = data[size - 1] != '\n';
    last = (size_t)size - !*is_torn;
    for (first = last; first > 0 && data[first - 1] != '\n';)
        first--;
    node_chain_hash_line((cx_bytes){data + first, last - first}, chain->previous);
    return true;
}

/* Opens PATH, which a crash within a rotation leaves missing or empty. */
static bool open_current(node_chain *chain, cx_err *err)
{
    const char *path = chain->path;
    const bool is_new = !cx_exists(path);
    CX_AUTO(cx_free) char *directory = copy_directory(path);
    struct stat about;
    bool is_torn = false;

    chain->fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (chain->fd < 0 || fstat(chain->fd, &about) < 0)
        return cx_fail_errno(err, "open %s", path) || cx_advise_rights(err, path);
    if (is_new && (!cx_give_to_owner(chain->fd, path, err) || !cx_sync_folder(directory, err)))
        return false;
    (void)unlink(chain->rotating_path);
    memset(chain->previous, '0', NODE_CHAIN_HASH_SIZE - 1);
    if (!read_last_line(chain, path, &is_torn, err))
        return false;
    chain->size = about.st_size + is_torn;
    return !is_torn || cx_write_all(chain->fd, cx_bytes_of("\n"), path, err);
}

static char *format_line(const node_chain *chain, json_t *entry)
{
    json_object_set_new(entry, "prev", json_string(chain->previous));

    CX_AUTO(cx_free) char *text = cx_json_line(entry);

    return cx_format("%s\n", text);
}

/* Writes the whole line or, as on a full disk, nothing of it. */
static bool write_entry(node_chain *chain, json_t *entry, cx_err *err)
{
    CX_AUTO(cx_free) char *text = format_line(chain, entry);
    const cx_bytes line = cx_bytes_of(text);
    const off_t before = lseek(chain->fd, 0, SEEK_END);

    if (!cx_write_all(chain->fd, line, chain->path, err)) {
        (void)!ftruncate(chain->fd, before);
        return false;
    }
    chain->size = before + (off_t)line.size;
    node_chain_hash_line((cx_bytes){line.data, line.size - 1}, chain->previous);
    return fsync(chain->fd) == 0 || cx_fail_errno(err, "fsync %s", chain->path);
}

/* Makes the first line of a file. It has the fields of every other line, for programs that read them. */
static json_t *new_first_entry(const char *previous_file, int64_t oldest)
{
    return json_pack("{s:o, s:s, s:s, s:s, s:s, s:o, s:s, s:s, s:i, s:I}", "time",
                     cx_json_time(cx_wall_ms()), "who", "", "role", "", "from", "", "action",
                     NODE_CHAIN_CONTINUED, "target", cx_json_text(strrchr(previous_file, '/') + 1),
                     "result", "ok", "detail", "", "format", FORMAT, "oldest_file",
                     (json_int_t)oldest);
}

/* Links an empty PATH to the last full file. Old files are removed only when the chain says so. */
static bool begin_file(node_chain *chain, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list full = {0};
    bool is_torn = false;

    if (!node_chain_list_full(chain->path, &full, err))
        return false;
    if (full.count == 0)
        return true;

    const char *last = full.items[full.count - 1];
    const int64_t oldest = node_chain_file_number(last) + 2 - NODE_CHAIN_FILES;
    CX_AUTO(cx_json_free) json_t *entry = new_first_entry(last, oldest > 1 ? oldest : 1);

    if (!read_last_line(chain, last, &is_torn, err) || !write_entry(chain, entry, err))
        return false;
    for (size_t i = 0; node_chain_file_number(full.items[i]) < oldest; i++)
        if (unlink(full.items[i]) < 0)
            break; /* the next rotation tries again */
    return true;
}

static bool rotate(node_chain *chain, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list full = {0};

    if (!node_chain_list_full(chain->path, &full, err))
        return false;

    const long long last = full.count > 0 ? node_chain_file_number(full.items[full.count - 1]) : 0;
    CX_AUTO(cx_free) char *next = cx_format("%s.%0*lld", chain->path, NUMBER_DIGITS, last + 1);

    if (!cx_replace(chain->rotating_path, 0600, cx_bytes_of(""), err))
        return false;
    if (fsync(chain->fd) < 0 || (rename(chain->path, next) < 0 && errno != ENOENT))
        return cx_fail_errno(err, "rename %s", chain->path);
    cx_fd_close(&chain->fd);
    return open_current(chain, err);
}

static bool append_entry(node_chain *chain, json_t *entry, int64_t file_max_bytes, cx_err *err)
{
    CX_AUTO(cx_free) char *line = format_line(chain, entry);

    if (chain->fd < 0 && !open_current(chain, err))
        return false;
    if (chain->size > 0 && chain->size + (off_t)strlen(line) > file_max_bytes &&
        !rotate(chain, err))
        return false;
    return (chain->size > 0 || begin_file(chain, err)) && write_entry(chain, entry, err);
}

bool node_chain_open(const char *path, node_chain **result, cx_err *err)
{
    CX_AUTO(node_chain_close) node_chain *chain = cx_alloc(1, sizeof *chain);

    chain->path = cx_strdup(path);
    chain->rotating_path = cx_format("%s" NODE_CHAIN_ROTATING, path);
    if (!open_current(chain, err))
        return false;
    *result = CX_TAKE(chain);
    return true;
}

void node_chain_close(node_chain **owner)
{
    if (*owner == NULL)
        return;
    cx_fd_close(&(*owner)->fd);
    cx_free(&(*owner)->path);
    cx_free(&(*owner)->rotating_path);
    cx_free(owner);
}

bool node_chain_append(node_chain *chain, json_t *entry, int64_t max_bytes, cx_err *err)
{
    if (append_entry(chain, entry, max_bytes / NODE_CHAIN_FILES, err))
        return true;
    cx_fd_close(&chain->fd);
    return false;
}

bool node_chain_list_full(const char *path, cx_list *files, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = copy_directory(path);
    CX_AUTO(cx_free) char *prefix = cx_format("%s.", path + strlen(directory));
    CX_AUTO(cx_close_directory) DIR *entries = opendir(directory);

    if (entries == NULL)
        return cx_fail_errno(err, "open %s", directory);
    for (const struct dirent *entry; (errno = 0, entry = readdir(entries)) != NULL;) {
        const char *name = entry->d_name;

        if (cx_starts_with(name, prefix) && strlen(name) == strlen(prefix) + NUMBER_DIGITS &&
            strspn(name + strlen(prefix), "0123456789") == NUMBER_DIGITS)
            cx_list_take(files, cx_format("%s%s", directory, name));
    }
    if (errno != 0)
        return cx_fail_errno(err, "read %s", directory);
    cx_list_sort(files);
    return true;
}

int64_t node_chain_file_number(const char *file)
{
    return strtoll(strrchr(file, '.') + 1, NULL, 10);
}

void node_chain_hash_line(cx_bytes line, char hash[NODE_CHAIN_HASH_SIZE])
{
    uint8_t digest[CX_SHA256_SIZE];
    CX_AUTO(cx_free) char *hex = NULL;

    cx_sha256(line, digest);
    hex = cx_hex((cx_bytes){digest, sizeof digest});
    memcpy(hash, hex, NODE_CHAIN_HASH_SIZE);
}
