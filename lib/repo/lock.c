#include "repo/lock.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"

enum {
    MARK_MAX = 16 * 1024,
    TOKEN_SIZE = 16,
    POLL_MS = 200,
    /* The pause after taking over the lock: another process that took it over at the same moment
     * has written its mark by then. */
    SETTLE_MS = 300,
    OPENING_MS = 60 * 1000, /* a guest waits so long for the first writer to let others in */
    HOST_MAX = 64,
};

struct cx_repo_lock {
    cx_repo *repo;
    char *key;
    char *text; /* the mark as it was written last */
    char *owner, *reason;
    char *token;
    int64_t acquired_ms; /* wall time, for people */
    int64_t renewed_ms;
    bool shares;  /* it lets others in, */
    bool is_open; /* and does so by now */
    bool is_guest;
};

static void close_lock(cx_repo_lock **owner)
{
    cx_repo_lock *lock = CX_TAKE(*owner);

    if (lock == NULL)
        return;
    cx_free(&lock->key);
    cx_free(&lock->text);
    cx_free(&lock->owner);
    cx_free(&lock->reason);
    cx_free(&lock->token);
    cx_free(&lock);
}

static void pause_ms(int64_t ms)
{
    struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    nanosleep(&time, NULL);
}

/* Processes of one machine may not see each other (containers): then a missing one proves nothing. */
static void pid_namespace(char text[64])
{
    ssize_t size = readlink("/proc/self/ns/pid", text, 63);

    text[size > 0 ? size : 0] = '\0';
}

static void host_name(char text[HOST_MAX + 1])
{
    if (gethostname(text, HOST_MAX) < 0)
        text[0] = '\0';
    text[HOST_MAX] = '\0';
}

/* ---- the mark */

static const char *name_of(const cx_repo *repo)
{
    return repo->name != NULL ? repo->name : "";
}

/* No name begins with an underscore. */
static char *guest_key(const cx_repo *repo)
{
    return cx_repo_key(repo, "locks/%s.json", repo->name != NULL ? repo->name : "_node");
}

static void write_mark(cx_repo_lock *lock)
{
    char boot_id[40], namespace[64], host[HOST_MAX + 1];
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(cx_free) char *line = NULL;

    cx_boot_id(boot_id);
    pid_namespace(namespace);
    host_name(host);
    json = json_pack("{s:o, s:o, s:s, s:I, s:o, s:I, s:o, s:o, s:i, s:s}", "owner",
                     cx_json_text(lock->owner), "host", cx_json_text(host), "boot_id", boot_id,
                     "pid", (json_int_t)getpid(), "pid_namespace", cx_json_text(namespace),
                     "started", (json_int_t)cx_process_started(getpid()), "reason",
                     cx_json_text(lock->reason), "acquired_at", cx_json_time(lock->acquired_ms),
                     "lease_seconds", CX_REPO_LEASE_MS / 1000, "token", lock->token);
    json_object_set_new(json, "shared", json_boolean(lock->is_open));
    if (lock->shares)
        json_object_set_new(json, "name", cx_json_text(name_of(lock->repo)));
    line = cx_json_line(json);
    cx_free(&lock->text);
    lock->text = cx_format("%s\n", line);
}

/* *mark is NULL when there is none. One that can't be read belongs to nobody we know. */
static bool read_mark(cx_repo *repo, const char *key, json_t **mark, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    *mark = NULL;
    if (!cx_dest_get(repo->dest, key, MARK_MAX, &text, err))
        return err->code == CX_NOT_FOUND;
    if (!cx_json_parse(cx_buffer_bytes(&text), MARK_MAX, key, mark, err) ||
        !json_is_object(*mark)) {
        cx_json_free(mark);
        *mark = json_object();
    }
    return true;
}

static bool process_is_gone(const json_t *mark)
{
    char boot_id[40], namespace[64], host[HOST_MAX + 1];
    int64_t pid = 0, started = 0;
    cx_err ignored;

    cx_boot_id(boot_id);
    pid_namespace(namespace);
    host_name(host);
    if (strcmp(cx_json_text_or_empty(mark, "host"), host) != 0)
        return false;
    if (strcmp(cx_json_text_or_empty(mark, "boot_id"), boot_id) != 0)
        return true; /* this host was started again since */
    if (strcmp(cx_json_text_or_empty(mark, "pid_namespace"), namespace) != 0 ||
        !cx_json_need_int(mark, "lock", "pid", 1, INT32_MAX, &pid, &ignored) ||
        !cx_json_need_int(mark, "lock", "started", 0, INT64_MAX, &started, &ignored))
        return false;
    return cx_process_started((pid_t)pid) != (uint64_t)started;
}

/* Whether the host that this one has replaced left the mark. */
static bool is_of_lost_host(const cx_repo *repo, const json_t *mark, int64_t arrived_ms)
{
    char namespace[64], host[HOST_MAX + 1];
    bool is_older = false;

    pid_namespace(namespace);
    host_name(host);
    for (size_t i = 0; i < repo->earlier_count; i++)
        is_older |= arrived_ms <= repo->earlier_keys[i].replaced_ms;
    return is_older && (strcmp(cx_json_text_or_empty(mark, "host"), host) != 0 ||
                        strcmp(cx_json_text_or_empty(mark, "pid_namespace"), namespace) != 0);
}

static bool is_dead(cx_repo *repo, const char *key, const json_t *mark, bool *dead, cx_err *err)
{
    int64_t lease_seconds = CX_REPO_LEASE_MS / 1000;
    int64_t now_ms = 0;
    cx_object object;
    cx_err ignored;

    *dead = process_is_gone(mark);
    if (*dead)
        return true;
    if (!cx_json_get_int(mark, "lock", "lease_seconds", 1, 86400, &lease_seconds, &ignored))
        lease_seconds = CX_REPO_LEASE_MS / 1000;
    if (!cx_dest_stat(repo->dest, key, &object, err))
        return err->code == CX_NOT_FOUND; /* given back meanwhile: the next try shows it */
    if (!cx_dest_now(repo->dest, &now_ms, err))
        return false;
    *dead = now_ms - object.arrived_ms > lease_seconds * 1000 ||
            is_of_lost_host(repo, mark, object.arrived_ms);
    return true;
}

static bool fail_held(const json_t *mark, cx_err *err)
{
    int64_t pid = 0;
    cx_err ignored;

    if (!cx_json_get_int(mark, "lock", "pid", 0, INT32_MAX, &pid, &ignored))
        pid = 0;
    cx_fail(err, CX_BUSY,
            "the repository is locked by %.60s (process %" PRId64 " on %.60s since %.30s: %.80s)",
            cx_json_text_or_empty(mark, "owner"), pid, cx_json_text_or_empty(mark, "host"),
            cx_json_text_or_empty(mark, "acquired_at"), cx_json_text_or_empty(mark, "reason"));
    return cx_hint(err, "wait for it; if the holder is dead, its lock is taken over automatically");
}

static bool is_ours(const cx_repo_lock *lock, const json_t *mark)
{
    return mark != NULL && strcmp(cx_json_text_or_empty(mark, "token"), lock->token) == 0;
}

/* ---- taking */

static bool write_new(cx_repo_lock *lock, bool *done, cx_err *err)
{
    write_mark(lock);
    *done = cx_dest_put(lock->repo->dest, lock->key, cx_bytes_of(lock->text), CX_PUT_NEW, err);
    return *done || err->code == CX_EXISTS;
}

/* Takes over only if the mark is still the one that was found dead: another process may have
 * been faster. */
static bool take_over(cx_repo_lock *lock, const json_t *dead, bool *done, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *mark = NULL;
    CX_AUTO(cx_json_free) json_t *after = NULL;

    if (!read_mark(lock->repo, lock->key, &mark, err))
        return false;
    if (mark == NULL || !json_equal(mark, dead))
        return true;
    if (!cx_dest_remove(lock->repo->dest, lock->key, err) || !write_new(lock, done, err))
        return false;
    if (!*done)
        return true;
    pause_ms(SETTLE_MS);
    if (!read_mark(lock->repo, lock->key, &after, err))
        return false;
    *done = is_ours(lock, after);
    return true;
}

/* *holder is who has it, when it could not be had. */
static bool try_once(cx_repo_lock *lock, bool *done, json_t **holder, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *mark = NULL;
    bool dead = false;

    if (!write_new(lock, done, err))
        return false;
    if (*done)
        return true;
    if (!read_mark(lock->repo, lock->key, &mark, err))
        return false;
    if (mark == NULL)
        return true;
    /* The answer to our first try was lost. */
    *done = is_ours(lock, mark);
    if (*done)
        return true;
    if (!is_dead(lock->repo, lock->key, mark, &dead, err))
        return false;
    if (dead && !take_over(lock, mark, done, err))
        return false;
    *holder = CX_TAKE(mark);
    return true;
}

static bool put_mark(cx_repo_lock *lock, cx_err *err)
{
    write_mark(lock);
    return cx_dest_put(lock->repo->dest, lock->key, cx_bytes_of(lock->text), CX_PUT_REPLACE, err);
}

/* If this fails, the mark that stays behind counts as dead once this process or its lease has ended. */
static void remove_mark(cx_repo_lock *lock)
{
    CX_AUTO(cx_json_free) json_t *mark = NULL;
    cx_err ignored;

    if (read_mark(lock->repo, lock->key, &mark, &ignored) && is_ours(lock, mark))
        (void)!cx_dest_remove(lock->repo->dest, lock->key, &ignored);
}

static bool can_share_with(const cx_repo_lock *lock, const json_t *mark)
{
    const char *name = json_string_value(json_object_get(mark, "name"));

    return lock->shares && name != NULL && strcmp(name, name_of(lock->repo)) != 0;
}

static bool add_key(const cx_object *object, void *arg, cx_err *err)
{
    (void)err;
    cx_list_add(arg, object->key);
    return true;
}

/* For the holder of lock.json: removes the marks of dead guests. *holder is a guest that it has to wait for. */
static bool check_guests(cx_repo_lock *lock, bool *is_alone, json_t **holder, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(lock->repo, "locks/");
    CX_AUTO(cx_list_free) cx_list keys = {0};

    *is_alone = true;
    if (!cx_dest_list(lock->repo->dest, prefix, add_key, &keys, err))
        return false;
    for (size_t i = 0; i < keys.count && *holder == NULL; i++) {
        CX_AUTO(cx_json_free) json_t *mark = NULL;
        bool dead = false;

        if (!read_mark(lock->repo, keys.items[i], &mark, err) ||
            (mark != NULL && !is_dead(lock->repo, keys.items[i], mark, &dead, err)) ||
            (dead && !cx_dest_remove(lock->repo->dest, keys.items[i], err)))
            return false;
        if (mark == NULL || dead)
            continue;
        *is_alone = false;
        if (!can_share_with(lock, mark))
            *holder = CX_TAKE(mark);
    }
    return true;
}

/* Others are let in only after the sweep, which would remove their unfinished objects. */
static bool begin_as_first(cx_repo_lock *lock, json_t **holder, cx_err *err)
{
    CX_AUTO(cx_free) char *prefix = cx_repo_key(lock->repo, "%s", "");
    bool is_alone;

    if (!check_guests(lock, &is_alone, holder, err) ||
        (is_alone && !cx_dest_sweep(lock->repo->dest, prefix, err)))
        return false;
    lock->is_open = lock->shares && *holder == NULL;
    return !lock->is_open || (cx_repo_lock_held(lock, err) && put_mark(lock, err));
}

/* *holder is the first writer; afterwards it is whom to wait for, or NULL. */
static bool try_as_guest(cx_repo_lock *lock, bool *done, json_t **holder, cx_err *err)
{
    CX_AUTO(cx_free) char *first_key = CX_TAKE(lock->key);
    CX_AUTO(cx_json_free) json_t *first = CX_TAKE(*holder);
    CX_AUTO(cx_json_free) json_t *after = NULL;
    bool is_read;

    lock->key = guest_key(lock->repo);
    lock->is_guest = true;
    if (!try_once(lock, done, holder, err))
        return false;
    if (!*done)
        return true;
    cx_json_free(holder);
    is_read = read_mark(lock->repo, first_key, &after, err);
    *done = json_equal(json_object_get(after, "token"), json_object_get(first, "token"));
    if (!*done)
        remove_mark(lock);
    return is_read;
}

static bool try_either(cx_repo_lock *lock, bool *done, json_t **holder, cx_err *err)
{
    bool has_begun;

    cx_free(&lock->key);
    lock->key = cx_repo_key(lock->repo, "lock.json");
    lock->is_guest = lock->is_open = false;
    if (!try_once(lock, done, holder, err))
        return false;
    if (!*done)
        return !can_share_with(lock, *holder) ||
               !json_is_true(json_object_get(*holder, "shared")) ||
               try_as_guest(lock, done, holder, err);
    cx_json_free(holder); /* a dead one */
    has_begun = begin_as_first(lock, holder, err);
    *done = has_begun && *holder == NULL;
    if (!*done)
        remove_mark(lock);
    return has_begun;
}

static bool take_lock(cx_repo *repo, const char *owner, const char *reason, bool shares,
                      int64_t wait_ms, cx_repo_lock **lock, cx_err *err)
{
    CX_AUTO(close_lock) cx_repo_lock *new_lock = cx_alloc(1, sizeof *new_lock);
    uint8_t token[TOKEN_SIZE];
    int64_t deadline_ms = cx_now_ms() + wait_ms;
    bool done = false;

    cx_random(token, sizeof token);
    *new_lock = (cx_repo_lock){.repo = repo,
                               .owner = cx_strdup(owner),
                               .reason = cx_strdup(reason),
                               .token = cx_hex((cx_bytes){token, sizeof token}),
                               .acquired_ms = cx_wall_ms(),
                               .shares = shares};
    for (int misses = 0;;) {
        CX_AUTO(cx_json_free) json_t *holder = NULL;

        if (!try_either(new_lock, &done, &holder, err))
            return cx_wrap(err, "lock the repository");
        if (done)
            break;
        /* No holder: the lock was released a moment ago, so try again at once. */
        misses = holder == NULL ? misses + 1 : 0;
        if ((holder != NULL || misses > 10) &&
            cx_now_ms() >= deadline_ms + (can_share_with(new_lock, holder) ? OPENING_MS : 0))
            return fail_held(holder, err);
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED,
                           "interrupted while waiting for the repository's lock");
        pause_ms(holder == NULL ? 1 : POLL_MS);
    }
    new_lock->renewed_ms = cx_now_ms();
    *lock = CX_TAKE(new_lock);
    return true;
}

bool cx_repo_lock_take(cx_repo *repo, const char *owner, const char *reason, int64_t wait_ms,
                       cx_repo_lock **lock, cx_err *err)
{
    return take_lock(repo, owner, reason, false, wait_ms, lock, err);
}

bool cx_repo_lock_share(cx_repo *repo, const char *owner, const char *reason, int64_t wait_ms,
                        cx_repo_lock **lock, cx_err *err)
{
    return take_lock(repo, owner, reason, true, wait_ms, lock, err);
}

bool cx_repo_lock_is_guest(const cx_repo_lock *lock)
{
    return lock != NULL && lock->is_guest;
}

/* Releases up to 0.2 do not look for guests, so a guest gives way to their prune. Their marks lack "shared". */
static bool check_no_old_prune(cx_repo_lock *lock, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_repo_key(lock->repo, "lock.json");
    CX_AUTO(cx_json_free) json_t *mark = NULL;

    if (!read_mark(lock->repo, key, &mark, err))
        return false;
    return json_object_get(mark, "shared") != NULL ||
           strcmp(cx_json_text_or_empty(mark, "owner"), "cx-backup prune") != 0 ||
           fail_held(mark, err);
}

bool cx_repo_lock_held(cx_repo_lock *lock, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *mark = NULL;

    if (!read_mark(lock->repo, lock->key, &mark, err))
        return cx_wrap(err, "read the repository's lock");
    if (is_ours(lock, mark))
        return !lock->is_guest || check_no_old_prune(lock, err);
    cx_fail(err, CX_BUSY, "the repository's lock was lost%s%.60s", mark == NULL ? "" : " to ",
            cx_json_text_or_empty(mark, "owner"));
    return cx_hint(err, "this run did not renew its lock in time; run it again");
}

bool cx_repo_lock_renew(cx_repo_lock *lock, int64_t now_ms, cx_err *err)
{
    if (now_ms - lock->renewed_ms < CX_REPO_LEASE_MS / 3)
        return true;
    if (!cx_repo_lock_held(lock, err))
        return false;
    if (!put_mark(lock, err))
        return cx_wrap(err, "renew the repository's lock");
    lock->renewed_ms = now_ms;
    return true;
}

void cx_repo_lock_release(cx_repo_lock **owner)
{
    if (*owner != NULL)
        remove_mark(*owner);
    close_lock(owner);
}

bool cx_repo_lock_show(cx_repo *repo, json_t **mark, cx_err *err)
{
    CX_AUTO(cx_free) char *key = guest_key(repo);
    CX_AUTO(cx_json_free) json_t *read = NULL;
    bool dead = false;

    *mark = NULL;
    if (!read_mark(repo, key, &read, err))
        return false;
    if (read == NULL) {
        cx_free(&key);
        key = cx_repo_key(repo, "lock.json");
        if (!read_mark(repo, key, &read, err))
            return false;
    }
    if (read == NULL)
        return true;
    if (!is_dead(repo, key, read, &dead, err))
        return false;
    json_object_del(read, "token");
    json_object_set_new(read, "alive", json_boolean(!dead));
    *mark = CX_TAKE(read);
    return true;
}
