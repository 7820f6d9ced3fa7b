#include "repo/files/exclude.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"

const char cx_exclude_cache_tag[] = "CACHEDIR.TAG";

/* The last name of a path of so many bytes, and how many bytes come before it. */
static const char *last_name(const char *path, size_t size, size_t *before)
{
    size_t from = size;

    while (from > 0 && path[from - 1] != '/')
        from--;
    *before = from > 0 ? from - 1 : 0;
    return path + from;
}

static bool name_matches(const char *pattern, size_t pattern_size, const char *name,
                         size_t name_size)
{
    char pattern_text[NAME_MAX + 1], name_text[NAME_MAX + 1];

    if (pattern_size > NAME_MAX || name_size > NAME_MAX)
        return false;
    memcpy(pattern_text, pattern, pattern_size);
    memcpy(name_text, name, name_size);
    pattern_text[pattern_size] = name_text[name_size] = '\0';
    return fnmatch(pattern_text, name_text, 0) == 0;
}

/* From the end, since most patterns are a single name. */
static bool matches(const char *pattern, size_t pattern_size, const char *path, size_t path_size,
                    bool is_whole)
{
    size_t pattern_rest, path_rest;
    const char *word, *name;

    if (pattern_size == 0)
        return !is_whole || path_size == 0;
    word = last_name(pattern, pattern_size, &pattern_rest);
    name = last_name(path, path_size, &path_rest);
    if (pattern + pattern_size - word == 2 && memcmp(word, "**", 2) == 0)
        return matches(pattern, pattern_rest, path, path_size, is_whole) ||
               (path_size > 0 && matches(pattern, pattern_size, path, path_rest, is_whole));
    return path_size > 0 &&
           name_matches(word, (size_t)(pattern + pattern_size - word), name,
                        (size_t)(path + path_size - name)) &&
           matches(pattern, pattern_rest, path, path_rest, is_whole);
}

bool cx_exclude_matches(const char *pattern, const char *path, bool is_folder)
{
    bool is_whole = pattern[0] == '/';
    size_t size;

    pattern += is_whole;
    size = strlen(pattern);
    if (size > 0 && pattern[size - 1] == '/') {
        if (!is_folder)
            return false;
        size--;
    }
    if (size > 2 && memcmp(pattern + size - 3, "/**", 3) == 0)
        size--; /* all that is in the folder, not the folder itself */
    return size > 0 && matches(pattern, size, path, strlen(path), is_whole);
}

/* Tells whether a restore has made the directory: NAME.new-20270102T030405Z-1a2b for the next one after a cut, or
 * .cx-restore.old-20270102T030405Z-1a2b for what it has replaced. */
static bool is_of_restore(const char *path)
{
    const char *suffix = strrchr(path, '.'), *slash = strrchr(path, '/');
    int size = 0;

    return suffix != NULL &&
           (cx_starts_with(suffix, ".new-") ||
            (cx_starts_with(suffix, ".old-") &&
             cx_starts_with(slash != NULL ? slash + 1 : path, ".cx-restore"))) &&
           sscanf(suffix + strlen(".new-"), "%*8[0-9]T%*6[0-9]Z-%*4[0-9a-f]%n", &size) == 0 &&
           (size_t)size == strlen("20270102T030405Z-1a2b") &&
           suffix[strlen(".new-") + (size_t)size] == '\0';
}

/* Tells whether a restore keeps units from starting by this file: its note, its hold, or a drop-in for that. */
static bool is_hold(const char *path)
{
    const char *name = strstr(path, "/cx-restore.");

    return name != NULL && (fnmatch("/cx-restore.*.hold*", name, FNM_PATHNAME) == 0 ||
                            fnmatch("/cx-restore.unfinished*.json", name, FNM_PATHNAME) == 0);
}

bool cx_exclude_has(const cx_exclude *exclude, const char *path, bool is_folder)
{
    if (is_folder ? is_of_restore(path) : is_hold(path))
        return true;
    for (size_t i = exclude->patterns.count; i-- > 0;) {
        const char *pattern = exclude->patterns.items[i];

        if (cx_exclude_matches(pattern + (pattern[0] == '!'), path, is_folder))
            return pattern[0] != '!';
    }
    return false;
}

bool cx_exclude_is_cache(const cx_exclude *exclude, int folder)
{
    static const char signature[] = "Signature: 8a477f597d28d172789f06886806bc55";
    char start[sizeof signature - 1];
    struct stat info, directory;

    if (!exclude->caches || fstatat(folder, cx_exclude_cache_tag, &info, AT_SYMLINK_NOFOLLOW) < 0 ||
        !S_ISREG(info.st_mode))
        return false;
    if (exclude->doubts_tags && info.st_uid != 0 &&
        (fstat(folder, &directory) < 0 || directory.st_uid != info.st_uid))
        return false;

    CX_AUTO(cx_fd_close)
    int fd = openat(folder, cx_exclude_cache_tag,
                    O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

    return fd >= 0 && read(fd, start, sizeof start) == (ssize_t)sizeof start &&
           memcmp(start, signature, sizeof start) == 0;
}

void cx_exclude_add(cx_exclude *exclude, const char *pattern)
{
    cx_list_take(&exclude->patterns, cx_format("%s%s", pattern[0] == '!' ? "\\" : "", pattern));
}

static bool add_line(cx_exclude *exclude, const char *from, const char *end, cx_err *err)
{
    if (memchr(from, '\0', (size_t)(end - from)) != NULL)
        return cx_fail(err, CX_INVALID, "it has a NUL byte") ||
               cx_hint(err, "save the file as UTF-8 text");
    while (from < end && strchr(" \t\r", *from) != NULL)
        from++;
    while (from < end && strchr(" \t\r", end[-1]) != NULL)
        end--;
    if (from == end || *from == '#')
        return true;
    if (end - from > PATH_MAX)
        return cx_fail(err, CX_INVALID, "the pattern has more than %d bytes", PATH_MAX);
    if (end - from == 1 && *from == '!')
        return cx_fail(err, CX_INVALID, "no pattern follows the !");
    cx_list_take(&exclude->patterns, cx_strndup(from, (size_t)(end - from)));
    return true;
}

bool cx_exclude_add_file(cx_exclude *exclude, const char *path, cx_err *err)
{
    static const char bom[] = "\xef\xbb\xbf";
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const char *at, *end;

    if (!cx_read_file(path, CX_EXCLUDE_FILE_MAX, &text, err))
        return false;
    cx_buffer_add_text(&text, "\n");
    at = (const char *)text.data;
    end = at + text.size;
    if (cx_starts_with(at, bom))
        at += strlen(bom);
    for (size_t line = 1; at < end; line++) {
        const char *line_end = memchr(at, '\n', (size_t)(end - at));

        if (!add_line(exclude, at, line_end, err))
            return cx_wrap(err, "%s:%zu", path, line);
        at = line_end + 1;
    }
    return true;
}

bool cx_exclude_describe(cx_exclude *exclude, const json_t *backup, cx_err *err)
{
    const char *file = json_string_value(json_object_get(backup, "exclude_file"));
    bool is_read = file == NULL || cx_exclude_add_file(exclude, file, err);
    const json_t *pattern;
    size_t at;

    json_array_foreach (json_object_get(backup, "exclude"), at, pattern)
        cx_exclude_add(exclude, json_string_value(pattern));
    exclude->caches = json_is_true(json_object_get(backup, "exclude_caches"));
    exclude->mounts = json_is_true(json_object_get(backup, "one_file_system"));
    return is_read || cx_wrap(err, "backup.exclude_file");
}

void cx_exclude_free(cx_exclude *exclude)
{
    cx_list_free(&exclude->patterns);
    *exclude = (cx_exclude){0};
}
