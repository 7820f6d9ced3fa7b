/* Moves the messages of the embedded store to the shared store, oldest first. Done messages move too, so that their
 * ids stay known. A message is removed from queues.db only when the shared store has it. After a crash between
 * these two steps the message is sent again, and the shared store recognises its id. */
#include "loop/timer.h"
#include "node/store/queue_embedded.h"
#include "shared_private.h"

enum { AGAIN_MS = 1000 };

static void import_next(node_shared *shared);

static void import_later(node_shared *shared, const cx_err *err)
{
    if (shared->is_stopped)
        return;
    cx_log_error(shared->options.log, CX_ERROR, "hand_over_failed", err);
    cx_timer_set(shared->import_timer, AGAIN_MS);
}

static void on_imported(bool changed, const cx_err *err, void *arg)
{
    node_shared *shared = arg;

    (void)changed;
    if (err != NULL) /* the node is stopping */
        return;
    shared->imported_up_to = shared->exported_up_to;
    import_next(shared);
}

static void end_import(node_shared *shared)
{
    cx_log_write(shared->options.log, CX_INFO, "handed_over_to_store", "{s:I}", "messages",
                 (json_int_t)shared->imported);
    shared->is_importing = false;
    shared_tell_lanes(shared);
}

static void on_exported(const node_message *messages, size_t count, int64_t last, const cx_err *err,
                        void *arg)
{
    node_shared *shared = arg;

    if (err != NULL || shared->is_stopped) {
        import_later(shared, err);
        return;
    }
    shared->exported_up_to = last;
    if (count == 0) {
        end_import(shared);
        return;
    }
    shared->imported += (int64_t)count;
    shared_import(shared, messages, count, on_imported, shared);
}

static void import_next(node_shared *shared)
{
    node_embedded_export(shared->options.storage, shared->imported_up_to, on_exported, shared);
}

static void on_import_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    import_next(arg);
}

bool shared_import_open(node_shared *shared, cx_err *err)
{
    if (!node_embedded_has_messages(shared->options.storage, &shared->is_importing, err))
        return false;
    shared->import_timer = evtimer_new(shared->options.loop, on_import_timer, shared);
    if (shared->is_importing)
        cx_timer_set(shared->import_timer, 0);
    return true;
}

void shared_import_close(node_shared *shared)
{
    if (shared->import_timer != NULL)
        event_free(shared->import_timer);
}
