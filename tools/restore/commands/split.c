/* cx-restore split: prepares a dump of PostgreSQL for share/services/postgresql-dump.awk, which would be slow at its rows. */
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "commands.h"
#include "repo/format/dump_scan.h"

enum { READ_SIZE = 64 * 1024 }; /* mawk searches a longer record again and again */

struct splitting {
    cx_dump_scan scan;
    cx_buffer records;
    size_t ended_bytes; /* of these; the rest waits for its end */
};

static void free_splitting(struct splitting *splitting)
{
    cx_dump_scan_free(&splitting->scan);
    cx_buffer_free(&splitting->records);
}

static bool split_block(struct splitting *splitting, cx_bytes block, cx_err *err)
{
    cx_buffer *records = &splitting->records;

    if (memchr(block.data, '\0', block.size) != NULL)
        return cx_fail(err, CX_INVALID, "stdin is no dump: it has a NUL");
    for (size_t at = 0, size; at < block.size; at += size) {
        cx_dump_item item;

        size = cx_dump_scan_next(&splitting->scan, (cx_bytes){block.data + at, block.size - at},
                                 &item);
        cx_buffer_add(records, block.data + at, size);
        if (item == CX_DUMP_UNFINISHED)
            continue;
        if (item == CX_DUMP_LINE || item == CX_DUMP_STATEMENT)
            records->data[records->size - 1] = '\0';
        else
            cx_buffer_add(records, "\0", item == CX_DUMP_LAST_ROWS ? 2 : 1);
        splitting->ended_bytes = records->size;
    }
    if (!cx_write_all(STDOUT_FILENO, (cx_bytes){records->data, splitting->ended_bytes}, "stdout",
                      err))
        return false;
    cx_buffer_consume(records, splitting->ended_bytes);
    splitting->ended_bytes = 0;
    return true;
}

static bool split_dump(cx_run *run, const void *options, cx_err *err)
{
    CX_AUTO(free_splitting) struct splitting splitting = {0};
    uint8_t block[READ_SIZE];

    (void)run;
    (void)options;
    signal(SIGPIPE, SIG_DFL); /* psql has said why it stops */
    for (ssize_t size; (size = read(STDIN_FILENO, block, sizeof block)) != 0;) {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (size < 0 && errno != EINTR)
            return cx_fail_errno(err, "read stdin");
        if (size > 0 && !split_block(&splitting, (cx_bytes){block, (size_t)size}, err))
            return false;
    }
    return splitting.records.size == 0 || split_block(&splitting, cx_bytes_of("\n"), err);
}

const cx_command restore_split = {
    .name = "split",
    .summary = "print the statements of a dump of PostgreSQL, each ended by a NUL",
    .description =
        "The loaders of cx filter a dump through this. It reads stdin. A comment, an empty "
        "line or a command of psql counts as a statement. The rows of a COPY follow it in "
        "parts of any size, and then an empty part. A statement without an end is left out.",
    .run = split_dump,
};
