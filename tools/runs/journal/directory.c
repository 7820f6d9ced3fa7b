#include "directory.h"

#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "base/user.h"
#include "config/workstation.h"
#include "runs/journal.h"
#include "runs/run.h"

enum {
    KEPT_DAYS = 400, /* as long as maintenance keeps its reports by default */
    UNBEGUN_KEPT_DAYS = 1,
    DAY_SECONDS = 86400,
    PID_FILE_MAX = 256,
};

/* run.json comes last: without it, the directory is no run. */
static const char *const file_names[] = {CX_JOURNAL_RECORDS, CX_JOURNAL_PARAMETERS};

/* --resume runs commands from run.json, so root uses no place that another user can change. */
static bool is_safe(const char *path)
{
    CX_AUTO(cx_changer_free) cx_changer changer = cx_who_can_change(path, NULL);

    return geteuid() != 0 || changer.kind == CX_ONLY_TRUSTED;
}

static bool can_take_run(const char *place)
{
    struct statvfs disk;
    cx_err ignored;

    if (!cx_make_folders(place, 0755 | CX_MODE_MASKED, NULL, &ignored) || access(place, W_OK) < 0)
        return false;
    return statvfs(place, &disk) < 0 ||
           (geteuid() == 0 ? disk.f_bfree : disk.f_bavail) * disk.f_frsize >= CX_RUN_FILE_MAX;
}

static void add_place(cx_list *places, const char *place)
{
    if (place != NULL && !cx_list_has(places, place) && is_safe(place))
        cx_list_add(places, place);
}

/* Returns NULL for a variable that is not set. */
static char *place_below(const char *base, const char *state, const char *cluster)
{
    if (base == NULL || base[0] == '\0')
        return NULL;
    return cx_format("%s%s/cx/runs/%s", base, state, cluster);
}

static void add_homes(cx_list *places, const char *cluster, bool is_host_root)
{
    CX_AUTO(cx_user_free) cx_user user = cx_user_by_id(geteuid(), getegid());
    CX_AUTO(cx_free) char *by_xdg = place_below(getenv("XDG_STATE_HOME"), "", cluster);
    CX_AUTO(cx_free) char *by_home = place_below(getenv("HOME"), "/.local/state", cluster);
    CX_AUTO(cx_free) char *by_account = cx_format("%s/.local/state/cx/runs/%s", user.home, cluster);
    /* The journals that releases up to 0.3.0 have stored without a $HOME are here. */
    CX_AUTO(cx_free) char *without_home = place_below("/.local/state", "", cluster);

    if (is_host_root) /* the unit that goes on after a boot has another environment */
        cx_list_add(places, by_account);
    add_place(places, by_xdg);
    add_place(places, by_home);
    if (!cx_list_has(places, by_account))
        cx_list_add(places, by_account);
    add_place(places, without_home);
}

cx_list journal_list_places(const char *config_path, const char *log_dir, const char *cluster)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_free) char *in_logs = NULL;
    const char *chosen = getenv("CX_RUNS");
    bool is_host = true;
    cx_list places = {0};
    cx_err ignored;

    if (chosen != NULL && chosen[0] != '\0') {
        cx_list_add(&places, chosen);
        return places;
    }
    if (cx_config_load_client(config_path, true, &config, &ignored)) {
        is_host = !cx_config_is_workstation(config);
        log_dir = log_dir != NULL ? log_dir : config->log_dir;
        cluster = cluster != NULL ? cluster : config->cluster;
    }
    if (is_host && log_dir != NULL)
        in_logs = cx_path_join(log_dir, "runs");
    if (in_logs != NULL && is_safe(in_logs) && can_take_run(in_logs))
        cx_list_add(&places, in_logs);
    add_homes(&places, cluster != NULL ? cluster : "",
              geteuid() == 0 && is_host && strcmp(config_path, cx_config_default) == 0);
    add_place(&places, in_logs);
    return places;
}

cx_list journal_list_names(const char *place, const char *procedure)
{
    CX_AUTO(cx_free) char *path = cx_path_join(place, procedure);
    CX_AUTO(cx_close_directory) DIR *directory = opendir(path);
    const struct dirent *entry;
    cx_list names = {0};

    while (directory != NULL && (entry = readdir(directory)) != NULL)
        if (entry->d_name[0] != '.')
            cx_list_add(&names, entry->d_name);
    return names;
}

bool journal_read_files(const char *directory, size_t size_max, json_t **result, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *files = json_object();

    for (size_t i = 0; i < CX_COUNT(file_names); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(directory, file_names[i]);
        CX_AUTO(cx_buffer_free) cx_buffer text = {0};

        if (!cx_read_file(path, size_max, &text, err))
            return false;
        json_object_set_new(
            files, file_names[i],
            cx_json_text_n(text.size > 0 ? (const char *)text.data : "", text.size));
    }
    *result = CX_TAKE(files);
    return true;
}

bool journal_write_files(const char *directory, const json_t *files, cx_err *err)
{
    if (!cx_make_folders(directory, 0700, NULL, err))
        return false;
    for (size_t i = 0; i < CX_COUNT(file_names); i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(directory, file_names[i]);

        if (!cx_replace(path, 0600, cx_bytes_of(cx_json_text_or_empty(files, file_names[i])), err))
            return false;
    }
    return true;
}

bool journal_create(const char *directory, const json_t *parameters, cx_err *err)
{
    CX_AUTO(cx_free) char *staged = cx_format("%s.new", directory);
    CX_AUTO(cx_free) char *copy = cx_strdup(directory);
    CX_AUTO(cx_free) char *line = cx_json_line(parameters);
    CX_AUTO(cx_json_free) json_t *files = json_pack("{s:s+}", CX_JOURNAL_PARAMETERS, line, "\n");
    const char *parent = dirname(copy);

    if (!cx_make_folders(parent, 0700, NULL, err))
        return false;
    if (mkdir(staged, 0700) < 0)
        return cx_fail_errno(err, "make %s", staged);
    if (!journal_write_files(staged, files, err))
        return false;
    if (rename(staged, directory) < 0)
        return cx_fail_errno(err, "make %s", directory);
    return cx_sync_folder(parent, err);
}

bool journal_append(const char *directory, const char *line, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, CX_JOURNAL_RECORDS);
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDWR | O_APPEND | O_CLOEXEC);
    CX_AUTO(cx_free) char *text = NULL;
    char last;
    bool is_cut_off;

    if (fd < 0)
        return cx_fail_errno(err, "open %s", path);
    is_cut_off = lseek(fd, -1, SEEK_END) >= 0 && read(fd, &last, 1) == 1 && last != '\n';
    text = cx_format("%s%s\n", is_cut_off ? "\n" : "", line);
    return cx_write_all(fd, cx_bytes_of(text), path, err) &&
           (fsync(fd) == 0 || cx_fail_errno(err, "sync %s", path));
}

bool journal_has_process(const char *directory)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, "pid");
    CX_AUTO(cx_buffer_free) cx_buffer written = {0};
    CX_AUTO(cx_free) char *alive = NULL;
    char boot_id[40];
    long pid;

    cx_read_plain_file(path, PID_FILE_MAX, &written);
    if (written.size == 0)
        return false;
    pid = strtol((const char *)written.data, NULL, 10);
    cx_boot_id(boot_id);
    alive = cx_format("%ld %llu %s\n", pid, (unsigned long long)cx_process_started((pid_t)pid),
                      boot_id);
    return cx_bytes_equal(cx_bytes_of(alive), cx_buffer_bytes(&written));
}

void journal_remove_old(const char *place, const char *procedure)
{
    CX_AUTO(cx_list_free) cx_list names = journal_list_names(place, procedure);

    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(cx_free) char *path = cx_format("%s/%s/%s", place, procedure, names.items[i]);
        int kept_days = cx_ends_with(path, ".new") ? UNBEGUN_KEPT_DAYS : KEPT_DAYS;
        struct stat status;
        cx_err ignored;

        if (lstat(path, &status) < 0 || !S_ISDIR(status.st_mode) || status.st_uid != geteuid())
            continue;
        if ((cx_wall_ms() / 1000 - status.st_mtime) / DAY_SECONDS > kept_days &&
            !journal_has_process(path))
            (void)!cx_remove_tree(path, &ignored); /* the next run tries again */
    }
}
