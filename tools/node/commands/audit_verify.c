/* audit verify: is the audit log whole and unchanged? It is read as a stream, also while a node writes it. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/text.h"
#include "commands.h"
#include "config/config.h"
#include "node/store/audit.h"
#include "node/store/chain.h"

enum { TRIES = 10 }; /* to read all files between two rotations */

struct audit_options {
    const char *head;
};

static const cx_option options[] = {
    {"head", CX_TEXT(struct audit_options, head), "SHA256", NULL,
     "the `head` that an earlier verify printed: check that the log still has that line"},
    {0},
};

struct chain {
    const char *wanted; /* NULL: no head is looked for */
    bool found;
    char head[NODE_CHAIN_HASH_SIZE]; /* of the line that was read last */
    cx_list files;                   /* oldest first */
    const char *file;                /* the one that was read last, */
    int64_t lines;                   /* and its lines */
    int64_t entries;
    int64_t first_number; /* of the oldest full file; 0: there is none */
    int64_t oldest_kept;  /* what that should be, by the newest line that says so; 0: none does */
    int64_t cut;          /* lines that a crash cut off */
    bool is_cut;          /* the last line is one, as it seems */
    int64_t broken_at;    /* 0: nowhere */
    const char *problem;
};

static void free_chain(struct chain *chain)
{
    cx_list_free(&chain->files);
    *chain = (struct chain){0};
}

static bool fail_line(struct chain *chain, int64_t line, const char *problem)
{
    chain->broken_at = line;
    chain->problem = problem;
    return false;
}

static void look_for_wanted(struct chain *chain)
{
    chain->found |= chain->wanted != NULL && strcmp(chain->wanted, chain->head) == 0;
}

/* A line that a crash cut off is no document, but the next one, written after the restart, has its hash:
 * so had somebody changed a line into that, the chain would be broken all the same. False: broken. */
static bool take_line(struct chain *chain, cx_bytes text)
{
    CX_AUTO(cx_json_free) json_t *line = NULL;
    const char *prev = NULL;
    cx_err unused;
    bool is_entry = cx_json_parse(text, NODE_CHAIN_LINE_MAX, "audit.log", &line, &unused) &&
                    cx_json_need_text(line, "audit.log", "prev", &prev, &unused);

    const bool continues = is_entry && cx_json_has_text(line, "action", NODE_CHAIN_CONTINUED);

    chain->lines++;
    if (continues)
        chain->oldest_kept = cx_json_int_or_zero(line, "oldest_file");
    if (continues && chain->entries + chain->cut == 0 && chain->first_number > 1) {
        snprintf(chain->head, sizeof chain->head, "%s", prev); /* of a file that has made room */
        look_for_wanted(chain);
    }
    if (is_entry && strcmp(prev, chain->head) != 0)
        return fail_line(chain, chain->lines, "the line before it was changed, or is missing");
    if (!is_entry && chain->is_cut)
        return fail_line(chain, chain->lines > 1 ? chain->lines - 1 : 1, "the line is damaged");
    chain->is_cut = !is_entry;
    chain->cut += !is_entry;
    chain->entries += is_entry;
    node_chain_hash_line(text, chain->head);
    look_for_wanted(chain);
    return true;
}

/* The whole lines of what was read so far; the rest of it stays. */
static bool take_lines(struct chain *chain, cx_buffer *read)
{
    cx_bytes rest = cx_buffer_bytes(read);
    bool result = true;

    while (result && rest.size > 0) {
        const uint8_t *end = memchr(rest.data, '\n', rest.size);

        if (end == NULL)
            break;
        result = take_line(chain, (cx_bytes){rest.data, (size_t)(end - rest.data)});
        rest = (cx_bytes){end + 1, rest.size - (size_t)(end + 1 - rest.data)};
    }
    cx_buffer_consume(read, read->size - rest.size);
    if (result && rest.size > NODE_CHAIN_LINE_MAX)
        return fail_line(chain, chain->lines + 1, "the line is damaged");
    return result;
}

static bool read_file(const char *path, bool is_full, struct chain *chain, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    CX_AUTO(cx_buffer_free) cx_buffer read_bytes = {0};

    if (fd < 0)
        return cx_fail_errno(err, "open %s", path);
    chain->file = path;
    chain->lines = 0;
    for (;;) {
        uint8_t *to = cx_buffer_reserve(&read_bytes, NODE_CHAIN_LINE_MAX);
        ssize_t got = read(fd, to, NODE_CHAIN_LINE_MAX);

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return cx_fail_errno(err, "read %s", path);
        if (got == 0)
            break;
        read_bytes.size += (size_t)got;
        if (!take_lines(chain, &read_bytes))
            return true;
    }
    if (is_full && (read_bytes.size > 0 || chain->lines == 0))
        (void)fail_line(chain, chain->lines + 1, "the end of the file is missing");
    /* The node writes it now, or was killed while it did. */
    chain->cut += read_bytes.size > 0;
    return true;
}

static void check_ends(struct chain *chain)
{
    if (chain->first_number > 1 && chain->first_number > chain->oldest_kept) {
        chain->file = chain->files.items[0];
        (void)fail_line(chain, 1, "the file before it is missing");
    } else if (chain->wanted != NULL && !chain->found) {
        (void)fail_line(chain, chain->lines + 1,
                        chain->first_number > 1
                            ? "the line of --head is not there: it is older than "
                              "audit_max_megabytes keeps, or lines at the end are missing"
                            : "the line of --head is not there: lines at the end are missing");
    }
}

/* Reads chain->files, and then `path`. A crash within a rotation leaves only full files. */
static bool read_files(const char *path, struct chain *chain, cx_err *err)
{
    const size_t full_count = chain->files.count;
    CX_AUTO(cx_free) char *rotating_path = cx_format("%s" NODE_CHAIN_ROTATING, path);
    const bool is_rotating = cx_exists(rotating_path);

    chain->first_number = full_count > 0 ? node_chain_file_number(chain->files.items[0]) : 0;
    if (full_count == 0 || cx_exists(path))
        cx_list_add(&chain->files, path);
    memset(chain->head, '0', NODE_CHAIN_HASH_SIZE - 1);
    look_for_wanted(chain); /* the head of an empty log */
    for (size_t i = 0; i < chain->files.count && chain->broken_at == 0; i++)
        if (!read_file(chain->files.items[i], i < full_count, chain, err))
            return false;
    if (chain->broken_at == 0 && chain->files.count == full_count && !is_rotating)
        (void)fail_line(chain, chain->lines + 1, "the file after it is missing");
    if (chain->broken_at == 0)
        check_ends(chain);
    return true;
}

static bool has_rotated(const char *path, const json_t *full_before)
{
    CX_AUTO(cx_list_free) cx_list files = {0};
    CX_AUTO(cx_json_free) json_t *full = NULL;
    cx_err ignored;

    if (!node_chain_list_full(path, &files, &ignored))
        return false;
    full = cx_json_texts(&files);
    return !json_equal(full, full_before);
}

static bool read_chain(const char *path, const char *wanted, struct chain *chain, cx_err *err)
{
    for (int i = 0; i < TRIES; i++) {
        free_chain(chain);
        chain->wanted = wanted;
        if (!node_chain_list_full(path, &chain->files, err))
            return false;

        CX_AUTO(cx_json_free) json_t *full = cx_json_texts(&chain->files);
        const bool is_read = read_files(path, chain, err);

        if (!has_rotated(path, full))
            return is_read;
    }
    return cx_fail(err, CX_BUSY, "%s is rotated faster than it can be read", path);
}

/* Describes the audit log, and the fault of `judged`, if that has one. */
static json_t *describe_result(const struct chain *all, const struct chain *judged)
{
    const bool ok = judged->broken_at == 0;

    return json_pack(
        "{s:b, s:I, s:I, s:o, s:o, s:o, s:o, s:o}", "ok", ok, "entries", (json_int_t)all->entries,
        "cut_off", (json_int_t)all->cut, "head", cx_json_text(all->head), "broken_at",
        ok ? json_null() : json_integer(judged->broken_at), "problem",
        cx_json_text(judged->problem), "audit_log", cx_json_text(ok ? all->file : judged->file),
        "files", cx_json_texts(&all->files));
}

static bool audit_verify(cx_run *run, const void *parsed, cx_err *err)
{
    const struct audit_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_free) char *path = NULL, *operators_path = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *wanted = NULL;
    CX_AUTO(free_chain) struct chain all = {0}, of_operators = {0};
    uint8_t digest[CX_SHA256_SIZE];

    if (option->head != NULL && !cx_from_hex(option->head, digest, sizeof digest, err))
        return cx_fail(err, CX_USAGE, "--head: 64 hex digits, as an earlier verify printed them");
    if (!cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    path = cx_config_data(config, NODE_AUDIT_LOG);
    operators_path = cx_config_data(config, NODE_OPERATORS_LOG);
    wanted = option->head != NULL ? cx_hex((cx_bytes){digest, sizeof digest}) : NULL;
    if (!read_chain(path, wanted, &all, err))
        return false;
    /* The logs that releases up to 0.3.0 have stored are all in the first file. */
    if (!read_chain(operators_path, NULL, &of_operators, err) && err->code != CX_NOT_FOUND)
        return false;
    run->answer_no = all.broken_at != 0 || of_operators.broken_at != 0;
    document = describe_result(&all, all.broken_at != 0 ? &all : &of_operators);
    return cx_emit(run, document, err);
}

const cx_command node_audit_verify = {
    .name = "audit verify",
    .summary = "check that the node's audit log is complete and unchanged",
    .description =
        "Each line of data_dir/audit.log holds the SHA-256 of the one before it, also across "
        "its older files, audit.log.NUMBER. operators.log is checked in the same way. Exit status "
        "1 "
        "when a line or file was changed or is missing; a line that a crash cut off is counted "
        "(cut_off) "
        "and is no fault. To detect missing lines at the end, keep `head` elsewhere, and give it "
        "to the next run with --head. After a restore the log is as old as the backup. Nothing "
        "is changed, and the node may run.",
    .options = options,
    .options_size = sizeof(struct audit_options),
    .run = audit_verify,
};
