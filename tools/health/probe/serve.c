/* One process for many checks. Each has a thread, so one that hangs, even in the system's resolver or on the
 * disk of its headers, holds up no other. */
#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "probe.h"

enum {
    REQUEST_MAX = 1024 * 1024,
    READ_SIZE = 16 * 1024,
    STACK_SIZE = 1024 * 1024, /* small enough for glibc to keep those of a burst for the next */
};

/* They belong to the process, as its stdout does. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t all_ended = PTHREAD_COND_INITIALIZER;
static size_t running;

static void *answer_check(void *arg)
{
    CX_AUTO(cx_json_free) json_t *check = arg, *result = probe_run(check);
    CX_AUTO(cx_free) char *text = NULL, *line = NULL;
    cx_err err;

    json_object_set(result, "id", json_object_get(check, "id"));
    text = cx_json_line(result);
    line = cx_format("%s\n", text);
    pthread_mutex_lock(&lock);
    if (!cx_write_all(STDOUT_FILENO, cx_bytes_of(line), "stdout", &err))
        _exit(EX_IOERR); /* whoever asked has gone */
    if (--running == 0)
        pthread_cond_signal(&all_ended);
    pthread_mutex_unlock(&lock);
    return NULL;
}

static bool start_check(cx_bytes line, cx_err *err)
{
    json_t *check = NULL;
    pthread_attr_t attributes;
    pthread_t thread;

    if (!cx_json_parse(line, REQUEST_MAX, "stdin", &check, err))
        return false;
    pthread_mutex_lock(&lock);
    running++;
    pthread_mutex_unlock(&lock);
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_SIZE);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    if (pthread_create(&thread, &attributes, answer_check, check) != 0)
        answer_check(check);
    pthread_attr_destroy(&attributes);
    return true;
}

static bool read_checks(cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer input = {0};

    while (input.size <= REQUEST_MAX) {
        ssize_t size = read(STDIN_FILENO, cx_buffer_reserve_raw(&input, READ_SIZE), READ_SIZE);
        const uint8_t *end;

        if (size < 0)
            return cx_fail_errno(err, "read stdin");
        if (size == 0)
            return input.size == 0 || start_check(cx_buffer_bytes(&input), err);
        input.size += (size_t)size;
        while ((end = memchr(input.data, '\n', input.size)) != NULL) {
            cx_bytes line = {input.data, (size_t)(end - input.data)};

            if (!start_check(line, err))
                return false;
            cx_buffer_consume(&input, line.size + 1);
        }
    }
    return cx_fail(err, CX_TOO_LARGE, "stdin: a line is too long");
}

bool probe_serve(cx_err *err)
{
    bool is_read = read_checks(err);

    pthread_mutex_lock(&lock);
    while (running > 0)
        pthread_cond_wait(&all_ended, &lock);
    pthread_mutex_unlock(&lock);
    return is_read;
}
