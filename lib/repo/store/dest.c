#include "repo/store/dest.h"

#include <assert.h>
#include <pthread.h>
#include <string.h>

#include "base/io.h"
#include "base/time.h"
#include "repo/store/dest_private.h"
#include "repo/store/downloads.h"
#include "repo/store/lanes.h"
#include "repo/store/rehearsal.h"
#include "repo/store/s3.h"
#include "repo/store/sftp.h"

enum {
    URGENT_MAX = 4096, /* such objects, like a backup's sign of life, don't queue behind the data */
    REMOVERS_MAX = 16,
    FOLDER_THREADS = 4,
};

static _Atomic int64_t requests;

struct cx_dest {
    const cx_dest_kind *kind;
    void *self;
    char *name, *text;
    bool may_be_new;
    atomic_bool is_writer, was_full;
    cx_pace upload, download;
    int64_t download_budget;
    cx_lanes up_lanes, down_lanes;
};

/* What a host remembers of a repository is filed under its name, so where the keys are is no part of the name. */
static char *name_of_bucket(const char *url)
{
    const char *option = strstr(url, "&credentials_file=");

    if (option == NULL)
        return cx_strdup(url);
    return cx_format("%.*s%s", (int)(option - url), url, option + 1 + strcspn(option + 1, "&"));
}

/* host:/folder, sftp:host:/folder, ssh://host/./folder and s3:host/bucket are how other programs name remote storage. */
static bool refuse_address(const char *text, cx_err *err)
{
    const char *url = strstr(text, "://"), *at = strrchr(text, '@');
    const char *server = cx_starts_with(text, "sftp:") ? text + 5 : text;
    const char *colon = strchr(server, ':');

    /* A URL may have a password. */
    if (url != NULL && at > url)
        cx_fail(err, CX_USAGE, "storage %.*s://…%s: no such kind", (int)(url - text), text, at);
    else
        cx_fail(err, CX_USAGE, "storage %s: cx does not know this kind of address", text);
    if (url != NULL || colon == NULL || cx_starts_with(text, "s3:"))
        return cx_hint(err, "a directory, sftp://user@host[:port]/path, or "
                            "s3://bucket/prefix?endpoint=URL&region=R&path_style=1");
    return cx_hint(err, "write sftp://%.*s%s%s, or ./NAME for a directory with a colon in its name",
                   (int)(colon - server), server,
                   colon[1] == '/'   ? ""
                   : colon[1] == '~' ? "/"
                                     : "/~/",
                   colon + 1);
}

/* A repository that 0.2.0 has made may be in a directory such as `daily:1`. One in `host:/folder` was a mistake: it is not off the host. */
static bool is_local_name(const char *text)
{
    return strstr(text, ":/") == NULL && strchr(text, '@') == NULL && cx_exists(text);
}

bool cx_dest_open(const char *text, cx_dest **dest, cx_err *err)
{
    bool is_s3 = cx_starts_with(text, "s3://"), is_sftp = cx_sftp_is_url(text);
    const cx_dest_kind *kind = is_s3     ? &cx_dest_s3_kind
                               : is_sftp ? &cx_dest_sftp_kind
                                         : &cx_dest_owned_dir_kind;
    void *self = NULL;

    if (is_sftp) {
        if (!cx_dest_sftp_open(text, &self, err))
            return cx_wrap(err, "storage " CX_SFTP_SCHEME "…");
    } else if (!is_s3 && (strstr(text, "://") != NULL ||
                          (text[strcspn(text, ":/")] == ':' && !is_local_name(text)))) {
        return refuse_address(text, err);
    } else if (is_s3 ? !cx_dest_s3_open(text, &self, err)
                     : !cx_dest_owned_dir_open(text, &self, err)) {
        return cx_wrap(err, "storage %s", text);
    }
    *dest = cx_alloc(1, sizeof **dest);
    **dest = (cx_dest){.kind = kind,
                       .self = self,
                       .text = cx_strdup(text),
                       .name = is_s3 ? name_of_bucket(text)
                                     : cx_strndup(text, strcspn(text, is_sftp ? "?" : ""))};
    cx_lanes_open(&(*dest)->up_lanes);
    cx_lanes_open(&(*dest)->down_lanes);
    return true;
}

void cx_dest_close(cx_dest **owner)
{
    cx_dest *dest = CX_TAKE(*owner);

    if (dest == NULL)
        return;
    dest->kind->close(dest->self);
    cx_lanes_close(&dest->up_lanes);
    cx_lanes_close(&dest->down_lanes);
    cx_free(&dest->name);
    cx_free(&dest->text);
    cx_free(&dest);
}

const char *cx_dest_name(const cx_dest *dest)
{
    return dest->name;
}

const char *cx_dest_text(const cx_dest *dest)
{
    return dest->text;
}

const char *cx_dest_folder(const cx_dest *dest)
{
    return dest->kind == &cx_dest_owned_dir_kind ? dest->name : NULL;
}

const char *cx_dest_endpoint(const cx_dest *dest)
{
    if (dest->kind == &cx_dest_sftp_kind)
        return cx_dest_sftp_endpoint(dest->self);
    return dest->kind == &cx_dest_owned_dir_kind ? NULL : cx_s3_get_place(dest->self)->endpoint;
}

cx_s3 *cx_dest_bucket(const cx_dest *dest)
{
    return dest->kind == &cx_dest_s3_kind ? dest->self : NULL;
}

size_t cx_dest_count_threads(const cx_dest *dest)
{
    return cx_dest_folder(dest) != NULL ? FOLDER_THREADS : CX_LANES_MAX;
}

size_t cx_dest_ahead_bytes(const cx_dest *dest)
{
    return cx_dest_folder(dest) != NULL && dest->download.rate == 0
               ? SIZE_MAX
               : dest->down_lanes.count * CX_LANE_BYTES;
}

bool cx_dest_has_whole_seconds(const cx_dest *dest)
{
    return dest->kind == &cx_dest_sftp_kind;
}

/* Puts the destination's name before an error, so that people know which one failed. */
static bool name_failure(const cx_dest *dest, bool succeeded, cx_err *err)
{
    return succeeded || cx_wrap(err, "%s", dest->name);
}

static bool end_write(cx_dest *dest, bool succeeded, cx_err *err)
{
    if (!name_failure(dest, succeeded, err) && err->code == CX_IO &&
        cx_room_explain(dest, cx_dest_measure(dest), err))
        dest->was_full = true;
    return succeeded;
}

static bool end_listing(const cx_dest *dest, bool succeeded, cx_err *err)
{
    return name_failure(dest, succeeded || (dest->may_be_new && err->code == CX_NOT_FOUND), err);
}

void cx_dest_allow_new(cx_dest *dest)
{
    dest->may_be_new = true;
}

void cx_dest_set_timeout(cx_dest *dest, int64_t request_ms)
{
    if (dest->kind == &cx_dest_s3_kind)
        cx_s3_set_timeout(dest->self, request_ms);
    if (dest->kind == &cx_dest_sftp_kind)
        cx_dest_sftp_set_timeout(dest->self, request_ms);
}

bool cx_dest_limit(cx_dest *dest, const cx_dest_limits *given, const json_t *of_policy, cx_err *err)
{
    dest->upload.rate = cx_json_int_or_zero(of_policy, "limit_upload");
    dest->download.rate = cx_json_int_or_zero(of_policy, "limit_download");
    if (given->upload != NULL && !cx_rate_parse(given->upload, &dest->upload.rate, err))
        return cx_wrap(err, "--limit-upload");
    if (given->download != NULL && !cx_rate_parse(given->download, &dest->download.rate, err))
        return cx_wrap(err, "--limit-download");
    dest->download_budget = cx_json_int_or_zero(of_policy, "download_budget");
    cx_lanes_limit(&dest->up_lanes, dest->upload.rate);
    cx_lanes_limit(&dest->down_lanes, dest->download.rate);
    if (dest->kind->set_pace != NULL && (dest->upload.rate > 0 || dest->download.rate > 0))
        dest->kind->set_pace(dest->self, &dest->upload, &dest->download);
    return true;
}

int64_t cx_dest_download_budget(const cx_dest *dest)
{
    return dest->download_budget;
}

static bool keep_pace(const cx_dest *dest, cx_pace *pace, size_t size, cx_err *err)
{
    return cx_pace_wait(pace, dest->kind->set_pace != NULL ? 0 : size, err);
}

bool cx_dest_prepare(cx_dest *dest, cx_err *err)
{
    dest->may_be_new = false;
    return end_write(dest, cx_storage_allow_change(err) && dest->kind->prepare(dest->self, err),
                     err);
}

bool cx_dest_says_full(const char *reason)
{
    static const char *const words[] = {"quota",
                                        "capacity",
                                        "cap exceeded",
                                        "CapExceeded",
                                        "cap_exceeded",
                                        "StorageFull",
                                        "is full",
                                        "disk full",
                                        "no space",
                                        "NoSpace",
                                        "InsufficientStorage",
                                        "insufficient storage",
                                        "storage limit",
                                        "StorageLimit"};

    for (size_t i = 0; i < CX_COUNT(words); i++)
        if (strcasestr(reason, words[i]) != NULL)
            return true;
    return false;
}

cx_room cx_dest_measure(cx_dest *dest)
{
    if (dest->kind == &cx_dest_sftp_kind)
        return cx_dest_sftp_measure(dest->self);
    return cx_dest_folder(dest) != NULL ? cx_room_of_directory(dest->name) : (cx_room){0};
}

bool cx_dest_was_full(const cx_dest *dest)
{
    return dest->was_full;
}

static bool put_object(cx_dest *dest, const char *key, cx_bytes bytes, cx_put how, cx_err *err)
{
    if (!cx_storage_allow_change(err))
        return false;
    dest->is_writer = true;
    requests++;
    if (!end_write(dest, dest->kind->put(dest->self, key, bytes, how, err), err))
        return false;
    return (how != CX_PUT_LATER && bytes.size <= URGENT_MAX) ||
           keep_pace(dest, &dest->upload, bytes.size, err);
}

bool cx_dest_put(cx_dest *dest, const char *key, cx_bytes bytes, cx_put how, cx_err *err)
{
    if (bytes.size < CX_LANES_LARGE || cx_dest_folder(dest) != NULL)
        return put_object(dest, key, bytes, how, err);

    const bool has_lane = cx_lanes_enter(&dest->up_lanes, err);
    const int64_t began_ms = cx_now_ms();
    const bool is_stored = has_lane && put_object(dest, key, bytes, how, err);

    if (is_stored)
        cx_lanes_note(&dest->up_lanes, bytes.size, cx_now_ms() - began_ms);
    cx_lanes_leave(&dest->up_lanes, is_stored ? NULL : err);
    return is_stored;
}

bool cx_dest_flush(cx_dest *dest, cx_err *err)
{
    return end_write(dest, dest->kind->flush(dest->self, err), err);
}

bool cx_dest_get(cx_dest *dest, const char *key, size_t size_max, cx_buffer *bytes, cx_err *err)
{
    const size_t before = bytes->size;
    const int64_t began_ms = cx_now_ms();

    requests++;
    if (!name_failure(dest, dest->kind->get(dest->self, key, size_max, bytes, err), err) ||
        !keep_pace(dest, &dest->download, bytes->size - before, err))
        return false;
    if (bytes->size - before >= CX_LANES_LARGE)
        cx_lanes_note(&dest->down_lanes, bytes->size - before, cx_now_ms() - began_ms);
    return true;
}

bool cx_dest_stat(cx_dest *dest, const char *key, cx_object *object, cx_err *err)
{
    requests++;
    return name_failure(dest, dest->kind->stat(dest->self, key, object, err), err);
}

bool cx_dest_remove(cx_dest *dest, const char *key, cx_err *err)
{
    return name_failure(
        dest, cx_storage_allow_change(err) && dest->kind->remove(dest->self, key, err), err);
}

struct removal {
    cx_dest *dest;
    const cx_list *keys;
    cx_dest_remover *remover;
    atomic_size_t next;
    atomic_bool has_failed;
    cx_err *err; /* gets the first failure */
};

static void *remove_next_keys(void *arg)
{
    struct removal *removal = arg;
    cx_err err;

    for (size_t i; !removal->has_failed && (i = removal->next++) < removal->keys->count;)
        if (!removal->remover(removal->dest, removal->keys->items[i], &err) &&
            !atomic_exchange(&removal->has_failed, true))
            *removal->err = err;
    return NULL;
}

bool cx_dest_remove_with(cx_dest *dest, const cx_list *keys, cx_dest_remover *remover, cx_err *err)
{
    struct removal removal = {.dest = dest, .keys = keys, .remover = remover, .err = err};
    pthread_t threads[REMOVERS_MAX - 1];
    size_t count = 0;

    while (cx_dest_folder(dest) == NULL && count < CX_COUNT(threads) && count + 1 < keys->count &&
           pthread_create(&threads[count], NULL, remove_next_keys, &removal) == 0)
        count++;
    remove_next_keys(&removal);
    for (size_t i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    /* An SFTP server may allow only a few open handles. */
    if (removal.has_failed && count > 0 && err->code == CX_IO) {
        removal.next = 0;
        removal.has_failed = false;
        remove_next_keys(&removal);
    }
    return !removal.has_failed;
}

/* Single requests work with every server, which S3's DeleteObjects does not. */
bool cx_dest_remove_all(cx_dest *dest, const cx_list *keys, cx_err *err)
{
    return cx_dest_remove_with(dest, keys, cx_dest_remove, err);
}

struct errand_thread {
    cx_dest_errand errand;
    pthread_t thread;
    bool is_started, is_done;
    cx_err err;
};

static void *run_errand(void *arg)
{
    struct errand_thread *running = arg;

    running->is_done = running->errand.run(running->errand.arg, &running->err);
    return NULL;
}

bool cx_dest_run_errands(cx_dest *dest, const cx_dest_errand *errands, size_t count, cx_err *err)
{
    struct errand_thread threads[CX_DEST_ERRANDS_MAX] = {0};
    const bool is_ready =
        dest->kind->is_ready_for != NULL && dest->kind->is_ready_for(dest->self, count);
    bool is_done = true;

    assert(count <= CX_DEST_ERRANDS_MAX);
    for (size_t i = 0; i < count; i++) {
        threads[i].errand = errands[i];
        threads[i].is_started =
            is_ready && i > 0 &&
            pthread_create(&threads[i].thread, NULL, run_errand, &threads[i]) == 0;
    }
    for (size_t i = 0; i < count; i++) {
        if (threads[i].is_started)
            pthread_join(threads[i].thread, NULL);
        else if (is_done)
            run_errand(&threads[i]);
        if (is_done && !threads[i].is_done) {
            *err = threads[i].err;
            is_done = false;
        }
    }
    return is_done;
}

bool cx_dest_list(cx_dest *dest, const char *prefix, cx_object_each *each, void *arg, cx_err *err)
{
    requests++;
    return end_listing(dest, dest->kind->list(dest->self, prefix, each, arg, err), err);
}

bool cx_dest_folders(cx_dest *dest, const char *prefix, cx_list *names, cx_err *err)
{
    return end_listing(dest, dest->kind->folders(dest->self, prefix, names, err), err);
}

bool cx_dest_sweep(cx_dest *dest, const char *prefix, int64_t before_ms, cx_err *err)
{
    return name_failure(
        dest, cx_storage_allow_change(err) && dest->kind->sweep(dest->self, prefix, before_ms, err),
        err);
}

int64_t cx_dest_count_requests(void)
{
    return requests;
}

bool cx_dest_now(cx_dest *dest, int64_t *wall_ms, cx_err *err)
{
    *wall_ms = cx_wall_ms();
    if (dest->kind != &cx_dest_s3_kind && !dest->is_writer)
        return true;
    return name_failure(dest,
                        dest->kind->now(dest->self, wall_ms, err) || err->code == CX_IO ||
                            err->code == CX_PERMISSION,
                        err);
}
