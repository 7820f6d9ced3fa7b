#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"

static const cx_level levels[] = {CX_DEBUG, CX_INFO, CX_WARN, CX_ERROR};

static const char *level_word(cx_level level)
{
    switch (level) {
    case CX_DEBUG: return "debug";
    case CX_INFO: return "info";
    case CX_WARN: return "warn";
    case CX_ERROR: return "error";
    }
    return NULL;
}

static json_t *new_line(const cx_log *log, cx_level level, const char *event)
{
    json_t *line = json_object();

    json_object_set_new(line, "time", cx_json_time(cx_wall_ms()));
    json_object_set_new(line, "level", json_string(level_word(level)));
    json_object_set_new(line, "program", cx_json_text(log->program));
    json_object_set_new(line, "event", cx_json_text(event));
    return line;
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

/* Returns the path that the kernel has for an open file, or NULL. */
static char *find_path(int fd)
{
    CX_AUTO(cx_free) char *link = cx_format("/proc/self/fd/%d", fd);
    char path[PATH_MAX];
    ssize_t size = readlink(link, path, sizeof path);

    return size > 0 && path[0] == '/' ? cx_strndup(path, (size_t)size) : NULL;
}

static void cut_suffix(char *text, const char *suffix)
{
    if (cx_ends_with(text, suffix))
        text[strlen(text) - strlen(suffix)] = '\0';
}

/* Goes on in a new file. Several daemons share one: the first renames it, and the others follow at their next line. */
static void leave_full_file(const cx_log *log, const struct stat *own)
{
    CX_AUTO(cx_free) char *place = find_path(log->fd);
    struct stat current;
    cx_err ignored; /* the next line tries again */

    if (place == NULL)
        return;
    cut_suffix(place, " (deleted)");
    cut_suffix(place, "-full");
    if (!cx_ends_with(place, ".log"))
        return;

    CX_AUTO(cx_free) char *full = cx_format("%s-full", place);
    CX_AUTO(cx_fd_close) int lock = open(place, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

    if (lock >= 0 && flock(lock, LOCK_EX | LOCK_NB) == 0 && stat(place, &current) == 0 &&
        is_same_file(own, &current))
        (void)rename(place, full);
    (void)!cx_log_reopen(log, place, &ignored);
}

/* In one write where the kernel allows it, so that lines of several processes don't mix. */
static void write_line(const cx_log *log, const json_t *line)
{
    CX_AUTO(cx_free) char *text = cx_json_line(line);
    size_t size = strlen(text);
    size_t done = 0;
    struct stat file;

    if (fstat(log->fd, &file) == 0 && S_ISREG(file.st_mode) && file.st_size >= CX_LOG_FILE_MAX)
        leave_full_file(log, &file);
    text[size++] = '\n'; /* in the place of the NUL */
    while (done < size) {
        ssize_t written = write(log->fd, text + done, size - done);

        if (written < 0 && errno != EINTR)
            return;
        if (written > 0)
            done += (size_t)written;
    }
}

/* ---- errors that repeat */

enum { ERRORS_MAX = 64 }; /* when all are in use, the oldest is replaced */

struct cx_log_memory {
    struct repeated_error {
        json_t *line;              /* NULL: free */
        int64_t written_ms, times; /* when it was last written, and how often it came since */
    } errors[ERRORS_MAX];
};

static void forget_error(struct repeated_error *error)
{
    cx_json_free(&error->line);
    *error = (struct repeated_error){0};
}

/* Writes the error again with the number of its repetitions, if there were any. */
static void write_times(const cx_log *log, struct repeated_error *error, int64_t now_ms)
{
    if (error->times == 0)
        return;
    json_object_set_new(error->line, "time", cx_json_time(cx_wall_ms()));
    json_object_set_new(error->line, "times", json_integer(error->times));
    write_line(log, error->line);
    error->times = 0;
    error->written_ms = now_ms;
}

static bool is_same_error(const json_t *a, const json_t *b)
{
    return json_equal(json_object_get(a, "event"), json_object_get(b, "event")) &&
           json_equal(json_object_get(a, "message"), json_object_get(b, "message"));
}

/* Whether the same error was written a moment ago. Then it is only counted. */
static bool is_repeated(const cx_log *log, json_t *line, int64_t now_ms)
{
    struct repeated_error *oldest = &log->memory->errors[0];

    for (size_t i = 0; i < ERRORS_MAX; i++) {
        struct repeated_error *each = &log->memory->errors[i];

        if (each->line != NULL && is_same_error(each->line, line)) {
            each->times++;
            return true;
        }
        if (each->written_ms < oldest->written_ms)
            oldest = each;
    }
    write_times(log, oldest, now_ms);
    forget_error(oldest);
    *oldest = (struct repeated_error){.line = json_incref(line), .written_ms = now_ms};
    return false;
}

/* Errors whose time is over: those that were repeated are written with their number, the others
 * are forgotten. */
static void write_repeated(const cx_log *log)
{
    int64_t now_ms = log->memory == NULL ? 0 : cx_now_ms();

    for (size_t i = 0; log->memory != NULL && i < ERRORS_MAX; i++) {
        struct repeated_error *each = &log->memory->errors[i];

        if (each->line == NULL || now_ms - each->written_ms < CX_LOG_REPEAT_MS)
            continue;
        if (each->times > 0)
            write_times(log, each, now_ms);
        else
            forget_error(each);
    }
}

void cx_log_write(const cx_log *log, cx_level level, const char *event, const char *format, ...)
{
    /* Packed even when the line is dropped: "s:o" gives references away. */
    CX_AUTO(cx_json_free) json_t *fields = NULL;
    bool packed = true;

    if (format != NULL) {
        va_list arguments;

        va_start(arguments, format);
        fields = json_vpack_ex(NULL, 0, format, arguments);
        va_end(arguments);
        packed = fields != NULL;
    }
    if (level < log->level)
        return;

    CX_AUTO(cx_json_free) json_t *line = new_line(log, level, event);

    if (fields != NULL)
        json_object_update_missing(line, fields);
    if (!packed)
        json_object_set_new(line, "fields_lost", json_true());
    write_repeated(log);
    write_line(log, line);
}

void cx_log_error(const cx_log *log, cx_level level, const char *event, const cx_err *err)
{
    if (level < log->level)
        return;

    CX_AUTO(cx_json_free) json_t *line = new_line(log, level, event);

    json_object_set_new(line, "code", json_string(cx_code_word(err->code)));
    json_object_set_new(line, "message", cx_json_text(err->message));
    if (err->hint[0] != '\0')
        json_object_set_new(line, "hint", cx_json_text(err->hint));
    write_repeated(log);
    if (log->memory == NULL || !is_repeated(log, line, cx_now_ms()))
        write_line(log, line);
}

cx_log_memory *cx_log_memory_open(void)
{
    return cx_alloc(1, sizeof(cx_log_memory));
}

void cx_log_memory_close(cx_log_memory **owner)
{
    if (*owner == NULL)
        return;
    for (size_t i = 0; i < ERRORS_MAX; i++)
        forget_error(&(*owner)->errors[i]);
    cx_free(owner);
}

/* systemd names the journal's end of a stream by device and inode. */
static bool is_journal(int fd)
{
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat info;

    if (stream == NULL || fstat(fd, &info) < 0)
        return false;

    CX_AUTO(cx_free)
    char *name = cx_format("%ju:%ju", (uintmax_t)info.st_dev, (uintmax_t)info.st_ino);

    return strcmp(stream, name) == 0;
}

int cx_log_fd(void)
{
    struct stat out;
    bool has_file = fstat(STDOUT_FILENO, &out) == 0 && S_ISREG(out.st_mode);

    return has_file && is_journal(STDERR_FILENO) ? STDOUT_FILENO : STDERR_FILENO;
}

char *cx_log_place(const cx_log *log)
{
    struct stat info;

    if (fstat(log->fd, &info) < 0 || !S_ISREG(info.st_mode) || info.st_nlink == 0)
        return NULL;

    char *place = find_path(log->fd);

    if (place != NULL && cx_ends_with(place, ".log-full"))
        cut_suffix(place, "-full");
    return place;
}

bool cx_log_reopen(const cx_log *log, const char *place, cx_err *err)
{
    struct stat old, current, out;

    if (place == NULL)
        return true;
    if (fstat(log->fd, &old) < 0)
        return cx_fail_errno(err, "the log");
    if (stat(place, &current) == 0 && is_same_file(&old, &current))
        return true;

    CX_AUTO(cx_fd_close)
    int fd = open(place, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_CLOEXEC,
                  old.st_mode & (S_IRWXU | S_IRWXG | S_IRWXO));

    if (fd < 0)
        return cx_fail_errno(err, "open %s", place);
    if (log->fd != STDOUT_FILENO && fstat(STDOUT_FILENO, &out) == 0 && is_same_file(&old, &out) &&
        dup2(fd, STDOUT_FILENO) < 0)
        return cx_fail_errno(err, "open %s", place);
    return dup2(fd, log->fd) >= 0 || cx_fail_errno(err, "open %s", place);
}

bool cx_level_parse(const char *text, cx_level *level, cx_err *err)
{
    for (size_t i = 0; i < CX_COUNT(levels); i++)
        if (strcmp(text, level_word(levels[i])) == 0) {
            *level = levels[i];
            return true;
        }
    cx_fail(err, CX_INVALID, "'%.64s' is not a log level", text);
    return cx_hint(err, "one of debug, info, warn, error");
}
