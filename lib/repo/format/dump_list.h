/* The list of the databases in a dump, by which a restore of one leaves out the pieces of the others
 * (doc/contributing/backup-format.md).
 *
 * A span is the middle of one database's part: whole statements, without those that name the database or connect to it. So a dump
 * without some of its spans is still a dump of the same databases. Pure: no I/O. */
#pragma once

#include "repo/format/dump_scan.h"
#include "repo/format/pack.h"

enum { CX_DUMP_BEHIND_MAX = 4096 };

/* {0} at the start of any output. Only the dumps of cx get a list. */
typedef struct cx_dump_list {
    cx_buffer text; /* a line for each span */
    /* Private: */
    cx_dump_scan scan;
    char first[sizeof "-- cx dump of "];
    int64_t size;                 /* of the output so far */
    char name[CX_DUMP_START_MAX]; /* of the present database; empty: it gets no spans */
    bool is_other;                /* the output is no such dump */
    bool is_in_program;           /* of MariaDB */
    bool is_in_span;
    char span_name[CX_DUMP_START_MAX];
    int64_t span_at;
    size_t span_piece;
} cx_dump_list;

/* Makes sure that a piece ends at the offset `at`, and sets *piece_count to the number of pieces before it. */
typedef bool cx_dump_cut(void *arg, int64_t at, size_t *piece_count, cx_err *err);

/* Takes the next bytes. A cut lies at most CX_DUMP_BEHIND_MAX before them. */
CX_MUST_CHECK bool cx_dump_list_add(cx_dump_list *list, cx_bytes output, cx_dump_cut *cut,
                                    void *arg, cx_err *err);
void cx_dump_list_free(cx_dump_list *list);

/* Removes the spans of other databases from a dump's pieces, and lowers *count and *size. `wanted` may begin with a server, as in
 * 17/main/shop. The text is hostile: a line that does not fit ends the work. */
void cx_dump_list_narrow(const char *text, const char *wanted, cx_piece_id *pieces, size_t *count,
                         int64_t *size);
