#include "base/progress.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    BAR_EVERY_MS = 200,
    JSON_EVERY_MS = 1000,
    ESTIMATE_AFTER_MS = 2000,
    LONG_SECONDS = 30,
    BAR_WIDTH = 16,
    LINE_SIZE = 160,
};

/* Written in one call, so that lines of several programs on one terminal don't mix. Errors are
 * ignored: progress is only for watching. */
static void print_line(const char *line, int size)
{
    ssize_t ignored = write(STDERR_FILENO, line, size < LINE_SIZE ? (size_t)size : LINE_SIZE - 1);

    (void)ignored;
}

static int get_percent(const cx_progress *progress)
{
    if (progress->total <= 0)
        return 0;
    if (progress->done >= progress->total)
        return 100;
    return (int)((double)progress->done * 100.0 / (double)progress->total);
}

static double per_second(const cx_progress *progress, int64_t now_ms)
{
    int64_t elapsed_ms = now_ms - progress->started_ms;

    return elapsed_ms > 0 ? (double)progress->done * 1000.0 / (double)elapsed_ms : 0;
}

/* 1234567 as "1.2M" (powers of 1000: it counts anything) */
static const char *short_number(double value, char text[16])
{
    static const char units[] = " kMGTP";
    size_t unit = 0;

    while (value >= 1000 && unit < sizeof(units) - 2) {
        value /= 1000;
        unit++;
    }
    if (unit == 0)
        snprintf(text, 16, "%.0f", value);
    else
        snprintf(text, 16, "%.1f%c", value, units[unit]);
    return text;
}

/* A dump has no size before its end, so there may be more than the total. */
static bool has_total(const cx_progress *progress)
{
    return progress->total > 0 && progress->done <= progress->total;
}

/* By the mean rate so far; 0: not known. */
static double estimate_seconds(const cx_progress *progress, int64_t now_ms)
{
    if (!has_total(progress) || progress->done == 0 ||
        now_ms - progress->started_ms < ESTIMATE_AFTER_MS)
        return 0;
    return (double)(progress->total - progress->done) / per_second(progress, now_ms);
}

static const char *describe_time_left(double seconds, const char *before, char text[40])
{
    if (seconds < 1)
        return "";
    if (seconds < 100)
        snprintf(text, 40, "%s%.0f s left", before, seconds);
    else if (seconds < 100 * 60)
        snprintf(text, 40, "%s%.0f min left", before, seconds / 60);
    else
        snprintf(text, 40, "%s%.1f h left", before, seconds / 3600);
    return text;
}

static void draw_bar(cx_progress *progress, int64_t now_ms)
{
    static const char advice[] = "\rKeep this terminal open: closing it ends the command.\033[K\n";
    char done[16], total[16], rate[16], left[40], bar[BAR_WIDTH + 1], line[LINE_SIZE];
    const double seconds = estimate_seconds(progress, now_ms);
    int filled = get_percent(progress) * BAR_WIDTH / 100;
    int size;

    if (seconds > LONG_SECONDS && !progress->has_advised) {
        print_line(advice, sizeof advice - 1);
        progress->has_advised = true;
    }
    memset(bar, '-', BAR_WIDTH);
    memset(bar, '#', (size_t)filled);
    bar[BAR_WIDTH] = '\0';
    short_number((double)progress->done, done);
    short_number((double)progress->total, total);
    short_number(per_second(progress, now_ms), rate);
    if (has_total(progress))
        size = snprintf(line, sizeof(line), "\r%s [%s] %3d%%  %s/%s  %s/s%s\033[K", progress->what,
                        bar, get_percent(progress), done, total, rate,
                        describe_time_left(seconds, "  ", left));
    else
        size = snprintf(line, sizeof(line), "\r%s %s  %s/s\033[K", progress->what, done, rate);
    print_line(line, size);
    progress->has_bar = true;
}

/* The watcher makes the file, and removes it when it stops watching. */
static void tell_watcher(const cx_progress *progress, bool has_ended, int64_t now_ms)
{
    const int fd =
        progress->file == NULL
            ? -1
            : open(progress->file, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    char number[16], left[40];

    if (fd < 0)
        return;
    if (!has_ended && has_total(progress))
        dprintf(fd, "%s %d%% of %sB%s\n", progress->what, get_percent(progress),
                short_number((double)progress->total, number),
                describe_time_left(estimate_seconds(progress, now_ms), ", ", left));
    else if (!has_ended)
        dprintf(fd, "%s %s\n", progress->what, short_number((double)progress->done, number));
    close(fd);
}

static void draw_json(const cx_progress *progress, int64_t now_ms)
{
    char line[LINE_SIZE] = "", total[24] = "null";

    if (progress->total > 0)
        snprintf(total, sizeof(total), "%" PRId64, progress->total);
    print_line(line,
               snprintf(line, sizeof(line),
                        "{\"progress\":\"%s\",\"done\":%" PRId64
                        ",\"total\":%s,\"elapsed_ms\":%" PRId64 "}\n",
                        progress->what, progress->done, total, now_ms - progress->started_ms));
}

static void draw_progress(cx_progress *progress, int64_t now_ms)
{
    switch (progress->kind) {
    case CX_PROGRESS_NONE: break;
    case CX_PROGRESS_BAR: draw_bar(progress, now_ms); break;
    case CX_PROGRESS_JSON: draw_json(progress, now_ms); break;
    }
    progress->drawn_ms = now_ms;
}

cx_progress cx_progress_start(const char *kind_text, const char *what, int64_t total,
                              int64_t now_ms)
{
    cx_progress progress = {.what = what,
                            .file = getenv("CX_PROGRESS_FILE"),
                            .total = total,
                            .started_ms = now_ms,
                            .drawn_ms = now_ms};

    if (!kind_text || strcmp(kind_text, "auto") == 0)
        progress.kind = isatty(STDERR_FILENO) ? CX_PROGRESS_BAR : CX_PROGRESS_NONE;
    else if (strcmp(kind_text, "json") == 0)
        progress.kind = CX_PROGRESS_JSON;
    return progress;
}

void cx_progress_set(cx_progress *progress, int64_t done, int64_t now_ms)
{
    int64_t every_ms = progress->kind == CX_PROGRESS_JSON ? JSON_EVERY_MS : BAR_EVERY_MS;

    progress->done = done;
    if (now_ms - progress->drawn_ms < every_ms)
        return;
    draw_progress(progress, now_ms);
    tell_watcher(progress, false, now_ms);
}

void cx_progress_follow(cx_progress *progress, int fd, int64_t now_ms)
{
    const int64_t offset = lseek(fd, 0, SEEK_CUR);
    struct stat about;

    if (offset < 0 || fstat(fd, &about) < 0 || about.st_size == 0)
        return;
    if (offset < progress->done)
        progress->started_ms = now_ms;
    progress->total = about.st_size;
    cx_progress_set(progress, offset < about.st_size ? offset : about.st_size - 1, now_ms);
}

static void stop_drawing(cx_progress *progress, const char *last_text)
{
    if (progress->kind == CX_PROGRESS_BAR)
        print_line(last_text, (int)strlen(last_text));
    tell_watcher(progress, true, 0);
    progress->kind = CX_PROGRESS_NONE;
    progress->file = NULL;
}

void cx_progress_end(cx_progress *progress, int64_t now_ms)
{
    draw_progress(progress, now_ms);
    stop_drawing(progress, "\n");
}

void cx_progress_erase(cx_progress *progress)
{
    stop_drawing(progress, progress->has_bar ? "\r\033[K" : "");
}
