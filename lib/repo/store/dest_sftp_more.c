/* Further connections to a distant SFTP server: part of dest.h.
 *
 * OpenSSH lets 2 MiB be under way on a connection, which at 40 ms is 50 MB a second, however fast the line is. Storage boxes
 * allow only a few connections. So a second one is opened only when the first is seen to be full, each further one only when the
 * one before has opened, and none after a failure. */
#include "base/time.h"
#include "repo/store/dest_sftp_private.h"

enum {
    FULL_BYTES = 1024 * 1024, /* on one connection in one round trip: half of its window */
    DISTANT_MS = 10,
    LOOK_ROUND_TRIPS = 2,
};

void cx_sftp_choose_connection(struct server *server, cx_sftp **sftp)
{
    cx_sftp *chosen = server->sftp;

    for (size_t i = 0; i < MORE_MAX; i++)
        if (server->more[i] != NULL &&
            cx_sftp_count_owners(server->more[i]) < cx_sftp_count_owners(chosen))
            chosen = server->more[i];
    *sftp = cx_sftp_share(chosen);
}

void cx_sftp_close_more(struct server *server)
{
    for (size_t i = 0; i < MORE_MAX; i++)
        cx_sftp_close(&server->more[i]);
    server->more_count = MORE_MAX;
    server->has_given_up_more = true;
}

/* Has the mutex. */
static bool is_first_full(struct server *server, size_t bytes)
{
    const int64_t now_ms = cx_now_ms(), elapsed_ms = now_ms - server->looked_ms;
    const int64_t trip_ms = server->sftp != NULL ? cx_sftp_round_trip_ms(server->sftp) : 0;

    server->moved_bytes += (int64_t)bytes;
    if (elapsed_ms > LOOK_ROUND_TRIPS * trip_ms) {
        server->looked_ms = now_ms;
        server->moved_bytes = 0;
    }
    return trip_ms >= DISTANT_MS && server->moved_bytes >= FULL_BYTES * LOOK_ROUND_TRIPS;
}

void cx_sftp_note_moved(struct server *server, size_t bytes)
{
    CX_AUTO(cx_sftp_close) cx_sftp *sftp = NULL;
    size_t at = MORE_MAX;
    cx_err ignored;

    pthread_mutex_lock(&server->mutex);
    if (server->more_count == 0
            ? is_first_full(server, bytes)
            : server->more_count < MORE_MAX && server->more[server->more_count - 1] != NULL)
        at = server->more_count++;
    pthread_mutex_unlock(&server->mutex);
    if (at == MORE_MAX)
        return;

    const bool is_open = cx_sftp_connect(&server->place, SILENCE_MS, &sftp, &ignored);

    pthread_mutex_lock(&server->mutex);
    if (!is_open)
        server->more_count = MORE_MAX;
    else if (!server->has_given_up_more)
        server->more[at] = CX_TAKE(sftp);
    pthread_mutex_unlock(&server->mutex);
}
