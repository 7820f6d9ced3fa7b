/* What a restore undoes: messages that the queues accepted after the backup. */
#include <fcntl.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "place.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "restore/host/apart.h"

enum { TIMEOUT_MS = 10 * 60 * 1000, OUTPUT_MAX = 1024 * 1024 };

static const char queues[] = "queues.db";

/* cx-node reads both queues, so it is not root. The stage stays closed to its user, who gets a room in it with a second name
 * of the restored queues. */
struct lending {
    cx_user user;
    bool reads_live; /* the user owns the old queues; else it gets a copy of them */
    char *room;
    int stage_fd, live_fd, queues_fd;
    int restored_fd, replaced_fd; /* in the room */
    struct stat queues;           /* as they were restored */
};

static void close_lending(struct lending *lending)
{
    cx_err ignored;

    if (lending->room != NULL)
        (void)!cx_remove_tree(lending->room, &ignored);
    cx_free(&lending->room);
    cx_user_free(&lending->user);
    cx_fd_close(&lending->stage_fd);
    cx_fd_close(&lending->live_fd);
    cx_fd_close(&lending->queues_fd);
    cx_fd_close(&lending->restored_fd);
    cx_fd_close(&lending->replaced_fd);
}

static bool open_folder(const char *path, int *fd, cx_err *err)
{
    *fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return *fd >= 0 || cx_fail_errno(err, "open directory %s", path);
}

static bool is_list_of_texts(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!json_is_string(json_array_get(list, i)))
            return false;
    return json_is_array(list);
}

/* The node's user can steer the process that has answered. */
static bool check_answer(json_t **answer, cx_err *err)
{
    if (json_is_boolean(json_object_get(*answer, "changed")) &&
        json_is_integer(json_object_get(*answer, "undone")) &&
        json_is_integer(json_object_get(*answer, "repeated")) &&
        is_list_of_texts(json_object_get(*answer, "undone_ids")) &&
        is_list_of_texts(json_object_get(*answer, "repeated_ids")))
        return true;
    cx_json_free(answer);
    return cx_fail(err, CX_PROTOCOL,
                   "cx-node keep-undone: its answer has fields of the wrong type");
}

static bool ask_node(int restored_fd, int replaced_fd, const cx_user *user, json_t **answer,
                     cx_err *err)
{
    /* That user may be unable to reach the two directories by their names. */
    static const char restored[] = "/proc/self/cwd", replaced[] = "/proc/self/fd/0/.";
    const char *const args[] = {"keep-undone", "--json", "--", restored, replaced, NULL};
    CX_AUTO(cx_free) char *folder = cx_beneath_path(restored_fd, NULL);
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list env = {0};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *error = NULL;

    cx_confined_command("cx-node", args, user, &argv, &env);
    if (!cx_proc_run(&(cx_proc_spec){.argv = (const char *const *)argv.items,
                                     .env = (const char *const *)env.items,
                                     .folder = folder,
                                     .input_fd = replaced_fd,
                                     .timeout_ms = TIMEOUT_MS,
                                     .output_max = OUTPUT_MAX},
                     &result, err))
        return false;
    if (result.status == 0)
        return cx_json_parse(cx_buffer_bytes(&result.output), OUTPUT_MAX, "cx-node", answer, err) &&
               check_answer(answer, err);
    if (result.timed_out ||
        !cx_json_parse(cx_buffer_bytes(&result.errors), OUTPUT_MAX, "cx-node", &error, err))
        return cx_fail(err, CX_UNAVAILABLE, "cx-node: exit status %d", result.status);
    cx_err_from_json(error, err);
    cx_beneath_explain(restored, "the restored data", err);
    cx_beneath_explain(replaced, "the old data", err);
    return false;
}

static void choose_user(struct lending *lending)
{
    struct stat folder, file;

    lending->reads_live = fstat(lending->live_fd, &folder) == 0 && folder.st_uid != 0 &&
                          fstatat(lending->live_fd, queues, &file, AT_SYMLINK_NOFOLLOW) == 0 &&
                          file.st_uid == folder.st_uid && lending->queues.st_uid == folder.st_uid;
    lending->user =
        lending->reads_live ? cx_user_by_id(folder.st_uid, folder.st_gid) : apart_user();
}

static bool make_in_room(const struct lending *lending, const char *name, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(lending->room, name);

    return cx_make_folders(path, 0700, NULL, err) && open_folder(path, fd, err);
}

static bool lend_queues(struct lending *lending, const char *stage, cx_err *err)
{
    const cx_user *user = &lending->user;

    lending->queues_fd =
        openat(lending->stage_fd, queues, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (lending->queues_fd < 0 || fstat(lending->queues_fd, &lending->queues) < 0)
        return cx_fail_errno(err, "open the restored %s", queues);
    choose_user(lending);
    lending->room = cx_path_join(stage, ".cx-restore.undone");
    if (mkdir(lending->room, 0700) < 0) /* never one that the backup has brought */
        return cx_fail_errno(err, "make directory %s", lending->room);
    if (!make_in_room(lending, "restored", &lending->restored_fd, err) ||
        !make_in_room(lending, "replaced", &lending->replaced_fd, err) ||
        !apart_copy_journals(lending->stage_fd, lending->restored_fd, queues, user, err) ||
        (!lending->reads_live &&
         (!apart_copy(lending->live_fd, lending->replaced_fd, queues, "", user, err) ||
          !apart_copy_journals(lending->live_fd, lending->replaced_fd, queues, user, err))))
        return false;
    return (linkat(lending->stage_fd, queues, lending->restored_fd, queues, 0) == 0 &&
            fchown(lending->restored_fd, user->uid, user->gid) == 0 &&
            fchown(lending->replaced_fd, user->uid, user->gid) == 0 &&
            fchown(lending->queues_fd, user->uid, user->gid) == 0) ||
           cx_fail_errno(err, "give the restored %s to the user %u", queues, user->uid);
}

/* Also after a failure: the journals that cx-node has left belong to the file as it is now. */
static bool take_queues_back(const struct lending *lending, cx_err *err)
{
    const cx_user owner = {.uid = lending->queues.st_uid, .gid = lending->queues.st_gid};

    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *name = cx_format("%s%s", queues, cx_snapshot_companions[i]);

        (void)unlinkat(lending->stage_fd, name, 0);
    }
    if (fchown(lending->queues_fd, owner.uid, owner.gid) < 0 ||
        fchmod(lending->queues_fd, lending->queues.st_mode & 0777) < 0)
        return cx_fail_errno(err, "take the restored %s back", queues);
    return apart_copy_journals(lending->restored_fd, lending->stage_fd, queues, &owner, err) &&
           ((fsync(lending->queues_fd) == 0 && fsync(lending->stage_fd) == 0) ||
            cx_fail_errno(err, "sync the restored %s", queues));
}

/* *answer stays NULL, and `why` is set, when the queues can't be compared. False: the restored ones can't be used. */
static bool compare_queues(const char *stage, const char *live, json_t **answer, cx_err *why,
                           cx_err *err)
{
    CX_AUTO(close_lending)
    struct lending lending = {
        .stage_fd = -1, .live_fd = -1, .queues_fd = -1, .restored_fd = -1, .replaced_fd = -1};

    if (!open_folder(stage, &lending.stage_fd, why) || !open_folder(live, &lending.live_fd, why))
        return true;
    if (geteuid() != 0) {
        lending.user = apart_user();
        (void)!ask_node(lending.stage_fd, lending.live_fd, &lending.user, answer, why);
        return true;
    }
    if (!lend_queues(&lending, stage, why))
        return true;
    (void)!ask_node(lending.restored_fd, lending.reads_live ? lending.live_fd : lending.replaced_fd,
                    &lending.user, answer, why);
    return take_queues_back(&lending, err);
}

bool restore_keep_undone(restore_job *job, const restore_place *place, cx_err *err)
{
    const char *live = place->merged_into != NULL ? place->merged_into : place->path;
    CX_AUTO(cx_free) char *replaced = cx_path_join(live, queues);
    CX_AUTO(cx_free) char *restored = cx_path_join(place->inside, queues);
    cx_err why = {0};

    if (!place->is_data || place->prefix[0] != '\0' || !place->is_used ||
        !cx_list_has(&job->components, "message_queues") || !cx_exists(restored))
        return true;
    if (!cx_exists(replaced))
        cx_fail(&why, CX_NOT_FOUND, "the old queues are missing");
    else if (!compare_queues(place->inside, live, &job->messages, &why, err))
        return false;
    if (why.code == CX_INTERRUPTED)
        return *err = why, false;
    /* The old queues may be damaged, which may be the reason for the restore. Then it can't be
     * said which messages are missing. */
    if (job->messages == NULL)
        job->messages =
            json_pack("{s:n, s:n, s:o}", "undone", "repeated", "reason", cx_json_text(why.message));
    return true;
}

void restore_tell_undone(const cx_run *run, const restore_job *job)
{
    json_int_t undone = cx_json_int_or_zero(job->messages, "undone");
    const char *reason = cx_json_text_or_empty(job->messages, "reason");

    if (reason[0] != '\0')
        cx_remark(run,
                  "messages that were accepted after the backup are lost, and their number is not "
                  "known: %s",
                  reason);
    else if (undone > 0)
        cx_remark(run,
                  "%lld messages were accepted after the backup: they are kept as failed; `caxton "
                  "messages retry --failed` queues them again",
                  (long long)undone);
}
