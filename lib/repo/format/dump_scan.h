/* Finds the ends of the statements, lines and rows in a dump of PostgreSQL, as psql does. A dump of MariaDB or MySQL has only lines.
 *
 * Rows are nearly all of a dump, so they are neither copied nor cut into lines. Pure: no I/O. */
#pragma once

#include "base/mem.h"

typedef enum cx_dump_item {
    CX_DUMP_UNFINISHED, /* a line or statement goes on in the next data */
    CX_DUMP_LINE,       /* between statements: a comment, an empty line or a command of psql */
    CX_DUMP_STATEMENT,
    CX_DUMP_ROWS,      /* some bytes of the rows of a COPY */
    CX_DUMP_LAST_ROWS, /* the same, up to the end of the line that ends them */
} cx_dump_item;

enum { CX_DUMP_START_MAX = 200 };

/* {0} at the start of a dump of PostgreSQL. */
typedef struct cx_dump_scan {
    bool is_mariadb;
    /* Of the line or statement that has just ended: */
    char start[CX_DUMP_START_MAX + 1]; /* its first bytes, with a NUL */
    size_t size;                       /* with its last line feed */
    /* Private: */
    bool is_unfinished, is_in_statement, is_in_rows;
    size_t matched;  /* bytes of the line that ends the rows */
    cx_buffer line;  /* so far */
    cx_buffer quote; /* what will end the open string or name */
} cx_dump_scan;

/* Takes the first bytes of data, which is not empty, and returns how many. *item says what has ended with them. */
size_t cx_dump_scan_next(cx_dump_scan *scan, cx_bytes data, cx_dump_item *item);
void cx_dump_scan_free(cx_dump_scan *scan);
