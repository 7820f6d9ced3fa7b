#include "roster_watch.h"

#include <sys/stat.h>

#include "base/proc.h"
#include "base/time.h"
#include "docker.h"
#include "health/timers.h"
#include "roster.h"
#include "service/notes.h"
#include "texts.h"

enum { NOTE_VERSION = 1, DOCKER_MS = 30 * 1000, ASK_MS = 30 * 1000, TEXT_MAX = 16 * 1024 * 1024 };

struct roster_watch {
    const cx_config *config;
    int root_fd;
    host_roster units, containers;
    json_t *projects;   /* {CONTAINER: its project of Compose} */
    json_t *saved;      /* the note as it is on disk */
    json_t *active;     /* of the last look */
    json_t *properties; /* {UNIT: its properties}, kept so that an idle host starts no program */
    uint64_t files_stamp;
    int64_t docker_due_ms;
};

/* ---- units */

/* Each reload of systemd makes the generators' directory anew. */
static uint64_t stamp_unit_files(int root_fd)
{
    static const char *const paths[] = {"run/systemd/generator", "etc/systemd/system",
                                        "etc/systemd/system/multi-user.target.wants",
                                        "etc/systemd/system/timers.target.wants"};
    uint64_t stamp = 0;
    struct stat about;

    for (size_t i = 0; i < CX_COUNT(paths); i++)
        if (fstatat(root_fd, paths[i], &about, 0) == 0)
            stamp += (uint64_t)about.st_mtim.tv_sec * 1000000000 + (uint64_t)about.st_mtim.tv_nsec;
    return stamp;
}

/* Returns {UNIT: its properties} for the units that run or are on the roster; null where systemd must be asked. New reference. */
static json_t *recall_properties(const roster_watch *watch, json_t *active)
{
    json_t *units = json_copy(watch->units.faults), *value;
    const char *name;

    json_object_foreach (active, name, value)
        if (json_is_true(value))
            json_object_set(units, name, value);
    json_object_foreach (units, name, value) {
        json_t *known = json_object_get(watch->properties, name);
        bool is_settled = json_object_get(watch->units.doubts, name) == NULL &&
                          json_is_true(json_object_get(active, name)) ==
                              json_is_true(json_object_get(watch->active, name));

        json_object_set(units, name, known != NULL && is_settled ? known : json_null());
    }
    return units;
}

/* Replaces each null of `units`. A name that has become the alias of another unit keeps its null. */
static bool ask_properties(json_t *units, cx_err *err)
{
    CX_AUTO(cx_list_free)
    cx_list argv = host_split("systemctl show " LASTING_PROPERTIES " --", " ");
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *answers = NULL;
    cx_proc_spec spec = {.timeout_ms = ASK_MS, .output_max = TEXT_MAX};
    size_t command_size = argv.count, i;
    const char *name;
    json_t *unit;

    json_object_foreach (units, name, unit)
        if (json_is_null(unit))
            cx_list_add(&argv, name);
    if (argv.count == command_size)
        return true;
    spec.argv = (const char *const *)argv.items;
    if (!cx_proc_run(&spec, &result, err))
        return false;
    if (result.status != 0)
        return cx_fail(err, CX_UNAVAILABLE, "`systemctl show` fails");
    cx_buffer_add_text(&result.output, "");
    answers = cx_systemd_parse_units((const char *)result.output.data);
    json_array_foreach (answers, i, unit)
        json_object_set(units, cx_json_text_or_empty(unit, "Id"), unit);
    return true;
}

static bool look_at_units(roster_watch *watch, const char *listed, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *active = lasting_parse_active(listed), *units = NULL;
    uint64_t stamp = stamp_unit_files(watch->root_fd);
    const char *name;
    json_t *unit;

    if (stamp != watch->files_stamp)
        cx_json_free(&watch->properties);
    watch->files_stamp = stamp;
    units = recall_properties(watch, active);
    if (!ask_properties(units, err))
        return false;
    json_object_foreach (units, name, unit)
        roster_note(&watch->units, name, lasting_judge_unit(unit, active, cx_now_ms()),
                    cx_now_ms());
    cx_json_free(&watch->properties);
    cx_json_free(&watch->active);
    watch->properties = CX_TAKE(units);
    watch->active = CX_TAKE(active);
    return true;
}

/* ---- containers */

static void look_at_containers(roster_watch *watch)
{
    CX_AUTO(cx_json_free) json_t *names = json_copy(watch->containers.faults);
    CX_AUTO(cx_json_free) json_t *found = docker_inspect_containers(watch->root_fd, names);
    const char *name;
    json_t *value;

    /* While Docker is away, its containers stay as they were. They go when it is disabled or removed. */
    if (found == NULL &&
        (json_object_get(watch->properties, "docker.service") != NULL ||
         json_object_get(watch->properties, "snap.docker.dockerd.service") != NULL)) {
        roster_excuse(&watch->containers);
        return;
    }
    json_object_update(names, found);
    json_object_clear(watch->projects);
    json_object_foreach (names, name, value) {
        const json_t *container = json_object_get(found, name);
        const json_t *labels = json_object_get(json_object_get(container, "Config"), "Labels");
        json_t *project = json_object_get(labels, "com.docker.compose.project");

        roster_note(&watch->containers, name, lasting_judge_container(container, cx_wall_ms()),
                    cx_now_ms());
        if (project != NULL && !cx_json_has_text(watch->containers.faults, name, ""))
            json_object_set(watch->projects, name, project);
    }
}

/* ---- both */

/* A full or read-only disk has its own alert, and the next look tries again. */
static void save_note(roster_watch *watch)
{
    CX_AUTO(cx_json_free)
    json_t *note =
        json_pack("{s:i, s:O, s:O, s:O}", "version", NOTE_VERSION, "units", watch->units.faults,
                  "containers", watch->containers.faults, "projects", watch->projects);
    cx_err ignored;

    if (json_equal(note, watch->saved))
        return;
    if (cx_note_write(watch->config, "roster", ".json", note, true, &ignored)) {
        cx_json_free(&watch->saved);
        watch->saved = json_deep_copy(note);
    }
}

/* The entry shares nothing with the watch, since another thread will use it. */
static void add_missed(json_t *missed, const char *kind, const char *name, const json_t *fault,
                       const char *detail_key, const json_t *detail)
{
    if (json_string_length(fault) > 0 && json_array_size(missed) < HOST_UNITS_MAX)
        json_array_append_new(missed, json_pack("{s:s, s:s, s:s, s:s*}", "kind", kind, "name", name,
                                                "fault", json_string_value(fault), detail_key,
                                                json_string_value(detail)));
}

roster_watch *roster_watch_open(const cx_config *config, int root_fd)
{
    roster_watch *watch = cx_alloc(1, sizeof *watch);
    json_t *saved = cx_note_read(config, "roster", ".json");

    if (cx_json_int_or_zero(saved, "version") != NOTE_VERSION)
        cx_json_free(&saved);
    *watch = (roster_watch){.config = config,
                            .root_fd = root_fd,
                            .units = roster_open(json_object_get(saved, "units")),
                            .containers = roster_open(json_object_get(saved, "containers")),
                            .projects = json_object(),
                            .saved = saved};
    json_object_update(watch->projects, json_object_get(saved, "projects"));
    return watch;
}

void roster_watch_close(roster_watch **owner)
{
    roster_watch *watch = *owner;

    if (watch == NULL)
        return;
    roster_close(&watch->units);
    roster_close(&watch->containers);
    cx_json_free(&watch->projects);
    cx_json_free(&watch->saved);
    cx_json_free(&watch->active);
    cx_json_free(&watch->properties);
    cx_free(owner);
}

bool roster_watch_look(roster_watch *watch, const char *listed, bool is_excused, cx_err *err)
{
    if (is_excused) {
        roster_excuse(&watch->units);
        roster_excuse(&watch->containers);
    }
    if (!look_at_units(watch, listed, err))
        return false;
    if (cx_now_ms() >= watch->docker_due_ms) {
        look_at_containers(watch);
        watch->docker_due_ms = cx_now_ms() + DOCKER_MS;
    }
    save_note(watch);
    return true;
}

json_t *roster_watch_describe(const roster_watch *watch)
{
    json_t *missed = json_array(), *fault;
    const char *name;

    json_object_foreach (watch->units.faults, name, fault)
        add_missed(missed, "unit", name, fault, "file_state",
                   json_object_get(json_object_get(watch->properties, name), "UnitFileState"));
    json_object_foreach (watch->containers.faults, name, fault)
        add_missed(missed, "container", name, fault, "project",
                   json_object_get(watch->projects, name));
    return missed;
}
