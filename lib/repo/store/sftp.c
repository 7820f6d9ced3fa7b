/* The connection through ssh: part of sftp.h. There is no thread of its own: one of the threads that wait for answers
 * moves the bytes of all. */
#include "repo/store/sftp.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <pwd.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "repo/store/rehearsal.h"

enum {
    PROTOCOL_VERSION = 3,
    PACKET_MAX = 256 * 1024,
    SMALL_BATCH_MAX = 32 * 1024, /* bytes of requests that go before the data of others */
    ERRORS_MAX = 8192,
    LOOK_MS = 200,
    LAST_WORDS_MS = 2000, /* what an interrupted program has for a request, such as to unlock */
};

struct waiter {
    cx_sftp_batch *batch;
    uint32_t first_id;
    size_t missing;
    pthread_cond_t woken; /* when it has its answers, or is to move the bytes */
    struct waiter *next;
};

struct cx_sftp {
    atomic_int owners;
    const cx_sftp_place *place;
    int64_t silence_ms;
    pid_t pid;
    int fd, errors_fd;
    int wake_fd; /* tells the thread that waits for the socket that there is more to send */
    cx_sftp_batch greeting;
    _Atomic int64_t round_trip_ms;

    pthread_mutex_t mutex; /* of all below */
    bool is_moving;        /* a thread waits for the socket */
    cx_buffer out, in;
    size_t sent; /* of out */
    uint32_t next_id;
    int64_t heard_ms;
    struct waiter *waiters;
    cx_err failure;
};

/* ---- ssh */

/* ssh would refuse the file of a secret of the settings, which has an access list. So it gets its key and the known hosts as
 * files that are on no disk. It closes the descriptors that it inherits, and may not open ours if this process has changed
 * its user. So a shell holds them: the known hosts as 3, and the key, which may be empty, as 4. */
static const char holder[] =
    "read -r pid rest </proc/self/stat || exit; "
    "[ ! -s /proc/$pid/fd/4 ] || set -- -oIdentityFile=/proc/$pid/fd/4 \"$@\"; "
    "ssh -oUserKnownHostsFile=/proc/$pid/fd/3 \"$@\"; exit";

/* Wipes the content. */
static bool make_memory_file(cx_buffer *content, int *fd, cx_err *err)
{
    bool is_made = ((*fd = memfd_create("ssh", MFD_CLOEXEC)) >= 0 && fchmod(*fd, 0600) == 0) ||
                   cx_fail_errno(err, "make a file for ssh");

    is_made = is_made && cx_write_all(*fd, cx_buffer_bytes(content), "a file for ssh", err);
    if (content->size > 0)
        explicit_bzero(content->data, content->size);
    return is_made;
}

static bool add_login(const cx_sftp_place *place, int *key_fd, cx_list *argv, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer key = {0};
    CX_AUTO(cx_list_free) cx_list files = {0};

    if (place->user != NULL)
        cx_list_take(argv, cx_format("-l%s", place->user));
    if (place->port != 0)
        cx_list_take(argv, cx_format("-p%u", place->port));
    /* A destination with its own key means the same for every user, and on the empty host of a recovery. */
    if (place->credentials_file != NULL) {
        cx_list_add(argv, "-Fnone");
        cx_list_add(argv, "-oIdentitiesOnly=yes");
        cx_list_add(argv,
                    "-oCiphers=^aes128-gcm@openssh.com"); /* the first choice costs more CPU */
        return cx_sftp_read_key(place->credentials_file, &key, err) &&
               make_memory_file(&key, key_fd, err);
    }
    cx_sftp_add_usual_keys(getenv("HOME"), &files);
    for (size_t i = 0; i < files.count; i++)
        cx_list_take(argv, cx_format("-i%s", files.items[i]));
    return make_memory_file(&key, key_fd, err);
}

static bool start_ssh(cx_sftp *sftp, cx_err *err)
{
    /* These win over ssh's configuration. Most of them close a way around the check of the host key. */
    static const char words[] =
        "sh -saxT -oBatchMode=yes -oLogLevel=ERROR -oClearAllForwardings=yes -oRemoteCommand=none "
        "-oPermitLocalCommand=no -oServerAliveInterval=30 -oUpdateHostKeys=no "
        "-oStrictHostKeyChecking=yes -oGlobalKnownHostsFile=/dev/null -oKnownHostsCommand=none "
        "-oControlPath=none -oVerifyHostKeyDNS=no -oNoHostAuthenticationForLocalhost=no";
    CX_AUTO(cx_free) char *copy = cx_strdup(words);
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_buffer_free) cx_buffer hosts = {0};
    CX_AUTO(cx_fd_close) int theirs = -1;
    CX_AUTO(cx_fd_close) int key_fd = -1;
    CX_AUTO(cx_fd_close) int hosts_fd = -1;
    CX_AUTO(cx_storage_leave_network) int own_network = -1;
    int pair[2];

    cx_list_add(&argv, "/bin/sh");
    cx_list_add(&argv, "-c");
    cx_list_add(&argv, holder);
    for (char *rest = copy; rest != NULL;)
        cx_list_add(&argv, strsep(&rest, " "));
    if (!add_login(sftp->place, &key_fd, &argv, err) ||
        !cx_sftp_read_known_hosts(sftp->place, getenv("HOME"), &hosts, err) ||
        !make_memory_file(&hosts, &hosts_fd, err))
        return false;
    cx_list_add(&argv, sftp->place->host);
    cx_list_add(&argv, "sftp");
    /* A file that can't grow: a server may write to ssh's stderr without end. */
    sftp->errors_fd = memfd_create("ssh-errors", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (sftp->errors_fd < 0 || ftruncate(sftp->errors_fd, ERRORS_MAX) < 0 ||
        fcntl(sftp->errors_fd, F_ADD_SEALS, F_SEAL_GROW) < 0 ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
        return cx_fail_errno(err, "start ssh");
    sftp->fd = pair[0];
    theirs = pair[1];
    if ((sftp->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0)
        return cx_fail_errno(err, "start ssh");
    return cx_storage_enter_network(&own_network, err) &&
           cx_proc_start((const char *const *)argv.items,
                         (int[]){theirs, theirs, sftp->errors_fd, hosts_fd, key_fd}, 5, &sftp->pid,
                         err);
}

static bool refuse_host_key(const cx_sftp_place *place, const char *errors, cx_err *err)
{
    const char *file = place->known_hosts_file ?: "~/.ssh/known_hosts";
    const unsigned port = place->port ?: 22;
    CX_AUTO(cx_free) char *name = cx_sftp_known_name(place);
    bool is_unknown = strstr(errors, "host key is known") != NULL;
    /* Under sudo or a timer, ~ is not the reader's. */
    const struct passwd *entry = getpwuid(geteuid());
    const char *user = entry != NULL ? entry->pw_name : "this user";

    cx_fail(err, CX_UNAUTHENTICATED, "the host key of %s %s", name,
            is_unknown ? "is not known"
                       : "is not the one that is known: the server has a new key, or it is another "
                         "server");
    if (place->host_keys.count > 0)
        return cx_hint(err,
                       "if its administrator confirms what `ssh-keyscan -p %u %s` prints, "
                       "make that the host_key",
                       port, place->host);
    if (!is_unknown)
        return cx_hint(err,
                       "if its administrator confirms a new key, remove the old one%s, as %s: "
                       "ssh-keygen -R '%s' -f %s",
                       place->known_hosts_file ? "" : " (also from /etc/ssh/ssh_known_hosts)", user,
                       name, file);
    return cx_hint(
        err,
        "give it as host_key; or run this as %s, and compare with the server's own keys: "
        "%sssh-keyscan -p %u %s | tee -a %s",
        user, place->known_hosts_file ? "" : "mkdir -p ~/.ssh && ", port, place->host, file);
}

/* Why ssh has ended. It has no exit statuses for that, and does not translate its messages. */
static bool explain_end(const cx_sftp *sftp, cx_err *err)
{
    char errors[ERRORS_MAX + 1] = "";

    (void)!pread(sftp->errors_fd, errors, ERRORS_MAX, 0);
    if (strstr(errors, "Host key verification failed") != NULL)
        return refuse_host_key(sftp->place, errors, err);
    for (size_t i = strlen(errors); i-- > 0;)
        if ((unsigned char)errors[i] < ' ')
            errors[i] = errors[i + 1] == '\0' ? '\0' : ' ';
    cx_fail(err, CX_UNAVAILABLE, "%.300s", errors[0] ? errors : "the connection has ended");
    if (strstr(errors, "Permission denied (") != NULL ||
        strstr(errors, "authentication failures") != NULL) {
        err->code = CX_UNAUTHENTICATED;
        return cx_hint(err,
                       "the account's .ssh/authorized_keys must have the public key of %s, "
                       "and the key no passphrase",
                       sftp->place->credentials_file ?: "a key in ~/.ssh");
    }
    if (strstr(errors, "ssh: not found") != NULL ||
        strstr(errors, "ssh: command not found") != NULL)
        return cx_fail(err, CX_CONFIG, "there is no program ssh") ||
               cx_hint(err, "SFTP needs the package openssh-client");
    if (strstr(errors, "subsystem request failed") != NULL)
        err->code = CX_PROTOCOL;
    return false;
}

/* ---- moving bytes; all of these have the mutex */

static void add_requests(cx_sftp *sftp, cx_sftp_batch *batch)
{
    if (sftp->out.size == 0) {
        cx_buffer_free(&sftp->out);
        sftp->out = batch->requests;
        batch->requests = (cx_buffer){0};
    } else {
        cx_buffer_reserve_raw(&sftp->out, batch->requests.size);
        cx_buffer_add(&sftp->out, batch->requests.data, batch->requests.size);
        cx_buffer_free(&batch->requests);
    }
}

/* Large batches wait their turn in their waiters, of which the oldest is the last. */
static void add_next_batch(cx_sftp *sftp)
{
    cx_sftp_batch *oldest = NULL;

    for (const struct waiter *waiter = sftp->waiters; waiter != NULL; waiter = waiter->next)
        if (waiter->batch->requests.size > 0)
            oldest = waiter->batch;
    if (oldest != NULL)
        add_requests(sftp, oldest);
}

static void send_some(cx_sftp *sftp)
{
    ssize_t size = sftp->sent == sftp->out.size
                       ? 0
                       : send(sftp->fd, sftp->out.data + sftp->sent, sftp->out.size - sftp->sent,
                              MSG_DONTWAIT | MSG_NOSIGNAL);

    sftp->sent += size > 0 ? (size_t)size : 0; /* an end is noticed by the reader */
    if (sftp->sent == sftp->out.size) {
        sftp->sent = sftp->out.size = 0;
        add_next_batch(sftp);
    }
}

/* A request to open or rename a file does not wait for all the data of other files: else they would all be at the same step, and
 * the line would rest between their turns. */
static void send_batch(cx_sftp *sftp, cx_sftp_batch *batch)
{
    uint8_t *data = batch->requests.data;

    for (size_t at = 0; at < batch->requests.size; at += 4 + cx_sftp_u32(data + at))
        cx_sftp_set_u32(data + at + 5, sftp->next_id++);
    if (batch->requests.size <= SMALL_BATCH_MAX)
        add_requests(sftp, batch);
    send_some(sftp);
    if (sftp->is_moving && sftp->out.size > 0)
        (void)eventfd_write(sftp->wake_fd, 1);
}

/* An answer for which nobody waits is dropped. */
static bool deliver_answer(cx_sftp *sftp, cx_bytes packet, cx_err *err)
{
    for (struct waiter *waiter = sftp->waiters; waiter != NULL; waiter = waiter->next) {
        uint32_t at = cx_sftp_u32(packet.data + 1) - waiter->first_id;

        if (at < waiter->batch->count && waiter->batch->answers[at].packet == NULL) {
            if (!cx_sftp_parse(packet, &waiter->batch->answers[at], err))
                return false;
            if (--waiter->missing == 0)
                pthread_cond_signal(&waiter->woken);
            sftp->heard_ms = cx_now_ms();
        }
    }
    return true;
}

static bool receive_some(cx_sftp *sftp, cx_err *err)
{
    cx_buffer *in = &sftp->in;
    ssize_t got = recv(sftp->fd, cx_buffer_reserve_raw(in, PACKET_MAX), PACKET_MAX, MSG_DONTWAIT);
    size_t at = 0;

    if (got <= 0)
        return (got < 0 && (errno == EAGAIN || errno == EINTR)) || explain_end(sftp, err);
    in->size += (size_t)got;
    while (in->size - at >= 4) {
        uint32_t size = cx_sftp_u32(in->data + at);

        if (size < 5 || size > PACKET_MAX)
            return cx_fail(err, CX_PROTOCOL, "the server's answer is not SFTP") ||
                   cx_hint(err, "the account's shell must print nothing at a login");
        if (in->size - at - 4 < size)
            break;
        if (!deliver_answer(sftp, (cx_bytes){in->data + at + 4, size}, err))
            return false;
        at += 4 + size;
    }
    cx_buffer_consume(in, at);
    return true;
}

static bool move_bytes(cx_sftp *sftp, cx_err *err)
{
    struct pollfd watched[] = {{sftp->fd, POLLIN | (sftp->out.size > 0 ? POLLOUT : 0), 0},
                               {sftp->wake_fd, POLLIN, 0}};

    sftp->is_moving = true;
    pthread_mutex_unlock(&sftp->mutex);
    poll(watched, CX_COUNT(watched), LOOK_MS);
    if (watched[1].revents != 0)
        (void)eventfd_read(sftp->wake_fd, &(eventfd_t){0});
    pthread_mutex_lock(&sftp->mutex);
    sftp->is_moving = false;
    send_some(sftp);
    return receive_some(sftp, err) &&
           (cx_now_ms() - sftp->heard_ms < sftp->silence_ms ||
            cx_fail(err, CX_TIMEOUT, "the server has not answered for %d s",
                    (int)(sftp->silence_ms / 1000)));
}

/* ---- public */

bool cx_sftp_exchange(cx_sftp *sftp, cx_sftp_batch *batch, cx_err *err)
{
    const int64_t began_ms = cx_now_ms();
    struct waiter waiter = {
        .batch = batch, .missing = batch->count, .woken = PTHREAD_COND_INITIALIZER};
    struct waiter **link = &sftp->waiters;
    cx_err failure;

    pthread_mutex_lock(&sftp->mutex);
    if (sftp->waiters == NULL)
        sftp->heard_ms = began_ms;
    waiter.first_id = sftp->next_id;
    waiter.next = sftp->waiters;
    // cppcheck-suppress autoVariables ; it leaves the list before this returns
    sftp->waiters = &waiter;
    if (sftp->failure.code == CX_OK)
        send_batch(sftp, batch);
    while (waiter.missing > 0 && sftp->failure.code == CX_OK) {
        if (cx_interrupted() && cx_now_ms() - began_ms > LAST_WORDS_MS)
            cx_fail(&sftp->failure, CX_INTERRUPTED, "interrupted");
        else if (sftp->is_moving)
            pthread_cond_wait(&waiter.woken, &sftp->mutex);
        else if (!move_bytes(sftp, &failure))
            sftp->failure = failure;
    }
    while (*link != &waiter)
        link = &(*link)->next;
    *link = waiter.next;
    /* The oldest has the least left to wait for, so the newest moves the bytes for longest. */
    if (sftp->waiters != NULL && !sftp->is_moving)
        pthread_cond_signal(&sftp->waiters->woken);
    if (waiter.missing > 0)
        *err = sftp->failure;
    else if (batch->count > 0 && cx_now_ms() - began_ms < sftp->round_trip_ms)
        sftp->round_trip_ms = cx_now_ms() - began_ms;
    pthread_mutex_unlock(&sftp->mutex);
    return waiter.missing == 0;
}

void cx_sftp_release(cx_sftp *sftp, const cx_sftp_answer *opened)
{
    CX_AUTO(cx_sftp_batch_free) cx_sftp_batch batch = {0};

    if (opened->type != CX_SFTP_HANDLE)
        return;
    cx_sftp_ask(&batch, CX_SFTP_CLOSE, "b", opened->bytes);
    pthread_mutex_lock(&sftp->mutex);
    send_batch(sftp, &batch);
    pthread_mutex_unlock(&sftp->mutex);
}

bool cx_sftp_connect(const cx_sftp_place *place, int64_t silence_ms, cx_sftp **connected,
                     cx_err *err)
{
    CX_AUTO(cx_sftp_close) cx_sftp *sftp = cx_alloc(1, sizeof *sftp);

    sftp->owners = 1;
    sftp->place = place;
    sftp->round_trip_ms = INT32_MAX;
    sftp->silence_ms = silence_ms;
    sftp->fd = sftp->errors_fd = sftp->wake_fd = -1;
    /* The first request and its answer have the version where all others have their id. */
    sftp->next_id = PROTOCOL_VERSION;
    pthread_mutex_init(&sftp->mutex, NULL);
    cx_sftp_ask(&sftp->greeting, CX_SFTP_INIT, "");
    if (!start_ssh(sftp, err) || !cx_sftp_exchange(sftp, &sftp->greeting, err) ||
        !cx_sftp_expect(sftp->greeting.answers, CX_SFTP_VERSION, "greet", place->host, err))
        return false;
    *connected = CX_TAKE(sftp);
    return true;
}

cx_sftp *cx_sftp_share(cx_sftp *sftp)
{
    sftp->owners++;
    return sftp;
}

void cx_sftp_log_out(cx_sftp *sftp)
{
    if (sftp != NULL)
        shutdown(sftp->fd, SHUT_WR);
}

void cx_sftp_close(cx_sftp **owner)
{
    cx_sftp *sftp = CX_TAKE(*owner);

    if (sftp == NULL || --sftp->owners > 0)
        return;
    if (sftp->pid > 0) {
        /* A moment to log out, so that the server does not log a broken connection. */
        cx_sftp_log_out(sftp);
        poll(&(struct pollfd){sftp->fd, 0, 0}, 1, sftp->failure.code == CX_OK ? LOOK_MS : 0);
        kill(-sftp->pid, SIGKILL);
        while (waitpid(sftp->pid, NULL, 0) < 0 && errno == EINTR)
            continue;
    }
    cx_fd_close(&sftp->fd);
    cx_fd_close(&sftp->errors_fd);
    cx_fd_close(&sftp->wake_fd);
    cx_sftp_batch_free(&sftp->greeting);
    cx_buffer_free(&sftp->out);
    cx_buffer_free(&sftp->in);
    pthread_mutex_destroy(&sftp->mutex);
    cx_free(&sftp);
}

int cx_sftp_count_owners(const cx_sftp *sftp)
{
    return sftp->owners;
}

int64_t cx_sftp_round_trip_ms(const cx_sftp *sftp)
{
    return sftp->round_trip_ms;
}

bool cx_sftp_offers(const cx_sftp *sftp, const char *extension)
{
    cx_bytes offered = sftp->greeting.answers[0].bytes;

    return memmem(offered.data, offered.size, extension, strlen(extension)) != NULL;
}
