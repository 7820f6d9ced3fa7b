/* Progress of long work on stderr: a bar on a terminal, NDJSON with --progress json, else nothing.
 * The caller passes the time, so drawing is bounded to a few lines a second.
 *
 * A script that hides a tool's stderr names an existing file in $CX_PROGRESS_FILE. That then has one line with the share and the
 * time left, and is empty when the work has ended. */
#pragma once

#include "base/err.h"

typedef enum cx_progress_kind {
    CX_PROGRESS_NONE,
    CX_PROGRESS_BAR,
    CX_PROGRESS_JSON
} cx_progress_kind;

typedef struct cx_progress {
    cx_progress_kind kind;
    const char *what; /* "reading", for the bar */
    const char *file; /* NULL: none */
    bool has_advised; /* to keep the terminal open */
    bool has_bar;     /* one is on the screen */
    int64_t total;    /* 0: unknown */
    int64_t done;
    int64_t started_ms, drawn_ms;
} cx_progress;

/* what lives as long as the progress and is a word of ours (no quotes in it). kind_text: NULL or "auto" (a bar when stderr is a terminal), "json", "none". */
cx_progress cx_progress_start(const char *kind_text, const char *what, int64_t total,
                              int64_t now_ms);
void cx_progress_set(cx_progress *progress, int64_t done, int64_t now_ms);
/* For a command that reads the file `fd`: the offset is what is done, and each pass over the file begins anew. The share stays
 * below 100%, since the command may work long after its last read. */
void cx_progress_follow(cx_progress *progress, int fd, int64_t now_ms);
/* Draws the last state; it draws nothing after that. */
void cx_progress_end(cx_progress *progress, int64_t now_ms);
/* Ends a step that leaves no line on the terminal. */
void cx_progress_erase(cx_progress *progress);
