#include "directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"

static const char *const parts[] = {"policies", "services", "secrets", "files", NULL};
static const char *const leftovers[] = {".*",     "*~",    "#*#",   "*.sw[op]",
                                        "*.orig", "*.rej", "*.bak", NULL};
static const char *const documents[] = {"[Rr][Ee][Aa][Dd][Mm][Ee]*", "LICENSE*", "Makefile", "*.md",
                                        NULL};

struct reader {
    settings_reading reading;
    settings_files *files;
    size_t left_bytes;
};

static bool matches_any(const char *name, const char *const *patterns)
{
    while (*patterns != NULL && fnmatch(*patterns, name, 0) != 0)
        patterns++;
    return *patterns != NULL;
}

static void close_listing(DIR **owner)
{
    if (*owner != NULL)
        closedir(CX_TAKE(*owner));
}

static void clean_text(settings_file *file)
{
    cx_buffer *text = &file->content;
    size_t start = cx_starts_with((char *)text->data, "\xEF\xBB\xBF") ? 3 : 0, size = 0;
    bool is_program = cx_starts_with(file->path, "files/");
    bool is_script = is_program && cx_starts_with((char *)text->data + start, "#!");
    /* A script whose first line is right may hold CRLF on purpose. */
    bool has_crlf = !is_script || text->data[strcspn((char *)text->data, "\r\n")] == '\r';

    file->is_executable = is_script || (is_program && file->is_executable);
    if (settings_is_secret(file->path) || (is_program && !is_script))
        return;
    for (size_t i = start; i < text->size; i++)
        if (!has_crlf || text->data[i] != '\r' || text->data[i + 1] != '\n')
            text->data[size++] = text->data[i];
    text->data[text->size = size] = '\0';
}

static bool read_file(struct reader *reader, int parent_fd, const char *name, const char *path,
                      mode_t mode, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    enum { PIECE_BYTES = 8 * 1024 };

    if (!settings_check_path(path, err))
        return false;
    if (reader->files->count == SETTINGS_FILES_MAX)
        return cx_fail(err, CX_TOO_LARGE, "more than %d files", SETTINGS_FILES_MAX);
    fd = openat(parent_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return cx_fail_errno(err, "%s", path);

    settings_file *file = settings_files_add(reader->files, path);

    for (ssize_t size = 1; size > 0;) {
        size = read(fd, cx_buffer_reserve(&file->content, PIECE_BYTES), PIECE_BYTES);
        if (size < 0)
            return cx_fail_errno(err, "%s", path);
        if ((size_t)size > reader->left_bytes)
            return cx_fail(err, CX_TOO_LARGE, "with %s, the files have more than 4 MiB", path) ||
                   cx_hint(err, "install large files with apt or Ansible");
        reader->left_bytes -= (size_t)size;
        file->content.size += (size_t)size;
    }
    file->is_executable = (mode & S_IXUSR) != 0;
    clean_text(file);
    return true;
}

static bool fail_unknown(const char *name, cx_err *err)
{
    const char *nearest = cx_nearest(name, parts, CX_COUNT(parts) - 1);

    cx_fail(err, CX_INVALID, "%s is not policies/, services/, secrets/ or files/", name);
    return nearest != NULL ? cx_hint(err, "did you mean %s?", nearest)
                           : cx_hint(err, "move it, or begin its name with a dot to ignore it");
}

/* Whether the entry is no part of the settings. `prefix` is "" at the top, else the directory with its slash. */
static bool is_ignored(const struct reader *reader, const char *prefix, const char *name)
{
    if (strcmp(name, "..") == 0 || (matches_any(name, leftovers) && strstr(name, "..") == NULL))
        return true;
    if (prefix[0] != '\0')
        return false;
    if (matches_any(name, parts))
        return reader->reading.skips_secrets && strcmp(name, "secrets") == 0;
    return reader->reading.skips_unknown || matches_any(name, documents);
}

/* Closes fd. */
static bool read_directory(struct reader *reader, int fd, const char *prefix, cx_err *err)
{
    CX_AUTO(close_listing) DIR *listing = fd >= 0 ? fdopendir(fd) : NULL;
    const struct dirent *entry;

    while (listing != NULL && (errno = 0, entry = readdir(listing)) != NULL) {
        const char *name = entry->d_name;
        CX_AUTO(cx_free) char *path = cx_format("%s%s", prefix, name);
        CX_AUTO(cx_free) char *below = cx_format("%s/", path);
        bool is_directory = prefix[0] == '\0' || strcmp(path, "files/runbooks") == 0;
        struct stat info;

        if (is_ignored(reader, prefix, name))
            continue;
        if (prefix[0] == '\0' && !matches_any(name, parts))
            return fail_unknown(name, err);
        if (fstatat(fd, name, &info, AT_SYMLINK_NOFOLLOW) != 0)
            return cx_fail_errno(err, "%s", path);
        if (S_ISLNK(info.st_mode))
            return cx_fail(err, CX_INVALID, "%s is a link", path) ||
                   cx_hint(err, "put a copy in its place");
        if (is_directory ? !S_ISDIR(info.st_mode) : !S_ISREG(info.st_mode))
            return cx_fail(err, CX_INVALID, "%s is not a %s", path,
                           is_directory ? "directory" : "regular file");
        if (is_directory
                ? !read_directory(reader,
                                  openat(fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC),
                                  below, err)
                : !read_file(reader, fd, name, path, info.st_mode, err))
            return false;
    }
    return (listing != NULL && errno == 0) ||
           cx_fail_errno(err, "read %s", prefix[0] != '\0' ? prefix : "the directory");
}

bool settings_directory_read(const char *directory, settings_reading reading, settings_files *files,
                             cx_err *err)
{
    struct reader reader = {reading, files, SETTINGS_BYTES_MAX};

    return read_directory(&reader, open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), "", err) ||
           cx_wrap(err, "%s", directory);
}

bool settings_directory_write(const char *directory, const settings_file *file, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, file->path);
    CX_AUTO(cx_free) char *parent = cx_strndup(path, (size_t)(strrchr(path, '/') - path));
    bool is_secret = settings_is_secret(file->path);
    mode_t mode = (file->is_executable ? 0755 : 0644) | CX_MODE_MASKED;

    return cx_make_folders(parent, is_secret ? 0700 : 0755 | CX_MODE_MASKED, NULL, err) &&
           cx_replace(path, is_secret ? 0600 : mode, cx_buffer_bytes(&file->content), err);
}
